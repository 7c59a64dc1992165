//! What is left of a run is written down, and checked from the clients' side and from the disks.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::Context as _;
use synod_engine::ids::ReplicaId;
use synod_linearizability::{CheckError, Checked, Operation};
use synod_process::progress::{Progress, thousands};
use synod_records::verdict::ClientAccount;
use synod_records::{file, names};
use synod_verify::history;

use super::client::ClientTotals;
use super::load::{Context, Settled};
use super::outcome::Measured;
use super::timeline::Timeline;
use crate::cluster::conclusion::{check, evidence};

impl Context<'_> {
    pub async fn verify(
        &self,
        settled: anyhow::Result<Settled>,
    ) -> anyhow::Result<(Measured, Timeline)> {
        let Context {
            chaos,
            layout,
            progress,
            shared,
        } = self;
        // What was seen is written down however it ended.
        let history = shared.history.take();
        history::write(&layout.results.join(names::HISTORY), &history)?;
        let timeline = Timeline::new(&history, shared.end_ms);
        let mut faults = shared.reports.take();
        for fault in &mut faults {
            let gap_ms = timeline.longest_gap_ms(fault.began_at_ms, fault.ended_at_ms);
            fault.gap_ms = Some(gap_ms);
        }
        let leaders = shared.leaders.take();
        let csv = file::csv(timeline.rows(&faults, &leaders))?;
        let path = layout.results.join(names::TIMELINE);
        std::fs::write(&path, csv).with_context(|| format!("{}: not written", path.display()))?;
        let settled = settled?;
        let clients = accounts(&settled.clients);
        let evidence = evidence(
            &chaos.plan,
            layout,
            &settled.standings,
            settled.damaged,
            clients,
        );
        let (verdict, verify_seconds) = check(evidence, progress).await?;
        let keys: BTreeSet<&[u8]> = history.iter().map(|it| &it.key[..]).collect();
        let (operations, keys) = (history.len() as u64, keys.len() as u64);
        let (checked, check_seconds) = check_history(history, progress).await?;
        let measured = Measured {
            backend: settled.backend,
            faults,
            leader_changes: leader_changes(&leaders),
            clients: settled.clients,
            operations,
            keys,
            checked,
            check_seconds,
            verdict,
            verify_seconds,
            complaints: settled.complaints,
        };
        Ok((measured, timeline))
    }
}

/// How often another replica led than before.
fn leader_changes(leaders: &[(u64, Option<ReplicaId>)]) -> u64 {
    let mut known: Vec<ReplicaId> = leaders.iter().filter_map(|(_, leader)| *leader).collect();
    known.dedup();
    known.len().saturating_sub(1) as u64
}

fn accounts(clients: &[ClientTotals]) -> Vec<ClientAccount> {
    let accounts = clients.iter().flat_map(|totals| totals.accounts.iter());
    accounts.cloned().collect()
}

/// On a thread of its own, so that a signal still ends the run.
async fn check_history(
    history: Vec<Operation>,
    progress: &Progress,
) -> anyhow::Result<(Result<Checked, CheckError>, f64)> {
    progress.step(&format!(
        "checking whether {} operations are linearizable",
        thousands(history.len() as u64)
    ));
    let started = Instant::now();
    let checked = tokio::task::spawn_blocking(move || synod_linearizability::check(&history))
        .await
        .context("the check panicked")?;
    Ok((checked, started.elapsed().as_secs_f64()))
}
