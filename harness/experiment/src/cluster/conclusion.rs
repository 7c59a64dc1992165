//! The end of a cluster: it is stopped, and what it acknowledged is checked.

use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use synod_engine::ids::{ReplicaSet, Slot};
use synod_process::progress::{Progress, counted, thousands};
use synod_records::full_disk::FullDisk;
use synod_records::load_result::{LoadResult, ReadBack};
use synod_records::verdict::{ClientAccount, Verdict};
use synod_verify::{Evidence, ReplicaEvidence};

use super::Cluster;
use super::software::Software;
use super::standing::{Standings, full_disks};
use crate::experiment::Plan;
use crate::fault::Fault;
use crate::layout::Layout;

/// What is known of a system when it is stopped.
pub struct Conclusion {
    pub verdict: Verdict,
    pub verify_seconds: f64,
    /// Replicas that did not recover, or did not stop cleanly.
    pub complaints: Vec<String>,
    /// Why replicas fell behind or stood still, if that was it.
    pub full_disks: Vec<FullDisk>,
}

impl Conclusion {
    /// Of a run that came to no end. Writes that its clients found missing are lost all the same.
    pub fn unchecked(read_back: Option<ReadBack>) -> Conclusion {
        Conclusion {
            verdict: Verdict {
                lost: read_back.map_or(0, |read_back| read_back.lost),
                ..Verdict::default()
            },
            verify_seconds: 0.0,
            complaints: vec!["nothing was checked from the disks".into()],
            full_disks: Vec::new(),
        }
    }
}

impl Cluster<'_> {
    /// After the load: stops the replicas and checks that everything acknowledged is there.
    pub async fn conclude(
        &mut self,
        load: &LoadResult,
        progress: &Arc<Progress>,
    ) -> anyhow::Result<Conclusion> {
        if let Software::Servers(_) = self.software {
            let started = Instant::now();
            // How a foreign server ends after SIGTERM is not checked.
            self.stop().await?;
            return Ok(Conclusion {
                verdict: read_back(load, progress)?,
                verify_seconds: started.elapsed().as_secs_f64(),
                complaints: Vec::new(),
                full_disks: Vec::new(),
            });
        }
        progress.step("the load has ended; waiting until all replicas have applied the same slots");
        let without_vote = match self.plan.faults.iter().any(Fault::waits_for_all) {
            true => self.expect_votes().await?,
            false => None,
        };
        let standings = self.settle().await?;
        let full_disks = full_disks(&standings, &self.data());
        let mut complaints = self.stop().await?;
        // A full disk is reason enough for a replica not to recover.
        complaints.extend(without_vote.filter(|_| full_disks.is_empty()));
        self.fetch(progress).await?;
        let clients = load.accounts.clone();
        let evidence = evidence(self.plan, self.layout, &standings, self.damaged, clients);
        let (verdict, verify_seconds) = check(evidence, progress).await?;
        progress.step(&format!(
            "checked {} commands from slot {} on in {verify_seconds:.1} s",
            thousands(verdict.executed),
            thousands(verdict.from_slot)
        ));
        Ok(Conclusion {
            verdict,
            verify_seconds,
            complaints,
            full_disks,
        })
    }
}

/// The clients themselves have read back what was acknowledged, while the cluster was there.
fn read_back(load: &LoadResult, progress: &Progress) -> anyhow::Result<Verdict> {
    let read_back = load
        .read_back
        .context("the load did not read its writes back")?;
    progress.step(&format!(
        "{} acknowledged writes were read back",
        thousands(read_back.checked)
    ));
    let mut verdict = Verdict {
        lost: read_back.lost,
        executed: read_back.checked,
        ..Verdict::default()
    };
    if read_back.repeated > 0 {
        verdict.finding(|| {
            format!(
                "{} writes were executed again on a retry, which this system allows",
                read_back.repeated
            )
        });
    }
    Ok(verdict)
}

/// What the stopped replicas left on their disks, and what they reported before.
pub fn evidence(
    plan: &Plan,
    layout: &Layout,
    standings: &Standings,
    damaged: ReplicaSet,
    clients: Vec<ClientAccount>,
) -> Evidence {
    let applied = standings.values().map(|standing| standing.applied);
    let replicas = standings.iter().map(|(replica, standing)| ReplicaEvidence {
        replica: *replica,
        directory: layout.replica_data(*replica),
        applied: standing.applied,
        state_hash: standing.state_hash,
    });
    Evidence {
        machine: plan.state_machine,
        commit_index: applied.max().unwrap_or_default(),
        quorum: layout.addresses.len() / 2 + 1,
        replicas: replicas.collect(),
        damaged,
        clients,
    }
}

/// On a thread of its own, so that a signal still ends the run. Returns how many seconds it took as well.
pub async fn check(evidence: Evidence, progress: &Arc<Progress>) -> anyhow::Result<(Verdict, f64)> {
    let started = Instant::now();
    let Slot(slots) = evidence.commit_index;
    progress.step(&format!(
        "checking {} on every disk",
        counted(slots, "slot")
    ));
    let progress = Arc::clone(progress);
    let checked = tokio::task::spawn_blocking(move || {
        synod_verify::check(&evidence, &mut |text| progress.live(&format!("  {text}")))
    });
    let verdict = checked.await.context("the check panicked")??;
    Ok((verdict, started.elapsed().as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_that_the_clients_saw_counts_without_a_check() {
        let read_back = ReadBack {
            checked: 9,
            lost: 2,
            repeated: 0,
        };
        assert_eq!(Conclusion::unchecked(Some(read_back)).verdict.lost, 2);
    }
}
