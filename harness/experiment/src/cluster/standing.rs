//! How far the replicas of a cluster are, and waiting until it has a leader or all of them are equally far.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::{ReplicaId, Slot};
use synod_node::choices::Acknowledgement;
use synod_node::metrics;
use synod_process::failure::DiskFailed;
use synod_process::progress::Progress;
use synod_records::full_disk::FullDisk;
use tokio::time::Instant;

use super::counters::Status;
use super::observer::Observer;
use super::{Cluster, full_disk};

const LEADER_MAX: Duration = Duration::from_secs(15);
/// All replicas reach the same commit index within this time after a load.
const SETTLE_MAX: Duration = Duration::from_secs(30);
/// What one replica lost is there again within this time, unless the network is in the way.
const CONVERGE_MAX: Duration = Duration::from_secs(20);
/// The load may go on meanwhile, so the replicas are asked more rarely.
const CONVERGE_POLL: Duration = Duration::from_millis(100);
/// The files of the logs are ready within this time, or the load begins without them.
const SEGMENTS_MAX: Duration = Duration::from_secs(60);
/// A disk that has just taken all those files stalls for a moment longer. A warm-up covers that, if there is one.
const DISK_REST: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(20);

/// What a replica reported when it was asked last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    pub commit_index: Slot,
    /// Behind this slot its state had that hash.
    pub applied: Slot,
    pub state_hash: u64,
    /// Its disk has no room now.
    pub is_full: bool,
    /// It had none at some time since the replica was started.
    pub was_full: bool,
}

pub type Standings = BTreeMap<ReplicaId, Standing>;

impl Standing {
    fn of(status: &Status) -> Standing {
        let is_above_zero = |metric| status.metrics.get(metric) > Some(0);
        let is_full = is_above_zero(metrics::WAL_DISK_FULL);
        Standing {
            commit_index: status.commit_index,
            applied: status.applied,
            state_hash: status.state_hash,
            is_full,
            was_full: is_full
                || is_above_zero(metrics::WAL_WRITE_FULL_TRIES)
                || is_above_zero(metrics::WAL_DISK_FULL_TRIES),
        }
    }
}

impl Cluster<'_> {
    /// Waits until there is a leader; fails if a member ends.
    pub async fn wait_for_leader(&mut self) -> anyhow::Result<ReplicaId> {
        let ids = self.ids();
        if let Observer::Adapter { .. } = self.observer {
            let why = "the cluster serves, but names no leader";
            // Whatever the adapter complains about, it is no fault of the user's command line.
            let leader = self.observer.leader(&ids).await;
            return leader
                .map_err(|error| anyhow::anyhow!("{why}: {error:#}"))?
                .context(why);
        }
        let deadline = Instant::now() + LEADER_MAX;
        loop {
            self.check().await?;
            if let Ok(Some(leader)) = self.observer.leader(&ids).await {
                return Ok(leader);
            }
            if Instant::now() < deadline {
                tokio::time::sleep(POLL).await;
                continue;
            }
            let waited = LEADER_MAX.as_secs();
            let (standings, reason) = match self.statuses(&ids).await {
                Ok(statuses) => (standings(&statuses), String::new()),
                // Such as that a replica was built from another release.
                Err(error) => (Standings::new(), format!(" ({error:#})")),
            };
            if let Some(disk) = full_disks(&standings, &self.data()).first() {
                return Err(DiskFailed(format!("no leader within {waited} s: {disk}")).into());
            }
            anyhow::bail!(
                "no leader within {waited} s{reason}: the logs of the replicas are in {}; with --network or --loss, all \
                 replicas must still be able to exchange packets",
                self.layout.results.display()
            );
        }
    }

    /// Waits until every replica has prepared the files that its log will need.
    pub async fn wait_for_segments(&mut self, progress: &Progress) -> anyhow::Result<()> {
        let speed = self.layout.disk_speed;
        let wanted = self.plan.segments_awaited(speed, self.layout.free_bytes);
        if wanted < self.plan.segments_awaited(speed, None) {
            progress.step(&format!(
                "{} has too little room for all files that the logs may need; --data chooses another disk",
                self.layout.data.display()
            ));
        }
        let Some(wanted) = wanted else {
            return Ok(());
        };
        let deadline = Instant::now() + SEGMENTS_MAX;
        let mut told = false;
        loop {
            self.check().await?;
            let statuses = self.statuses(&self.ids()).await?;
            let is_behind = |status: &Status| {
                // Servers of other projects do not tell, and a full disk will not get any further.
                let ready = status.metrics.get(metrics::WAL_SEGMENTS_READY);
                let refused = status.metrics.get(metrics::WAL_DISK_FULL_TRIES);
                // The first one is in use.
                ready.is_some_and(|ready| ready + 1 < wanted as u64) && refused == Some(0)
            };
            if !statuses.values().any(is_behind) {
                self.write_back(progress).await;
                if self.plan.warmup_s == 0 {
                    tokio::time::sleep(DISK_REST).await;
                }
                return Ok(());
            }
            if Instant::now() > deadline {
                progress.step(
                    "the disks are slow: the load begins before the logs have all files that they will need",
                );
                return Ok(());
            }
            if !told {
                progress.step(&format!(
                    "preparing {wanted} files for each log, as a cluster has them that is in use"
                ));
                told = true;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Without syncs, the zeros of the new files stay in the page cache. The kernel would write gigabytes of them beside some loads, and
    /// not beside others.
    async fn write_back(&self, progress: &Progress) {
        if self.plan.durability != Acknowledgement::None || self.plan.subject.system.is_external() {
            return;
        }
        progress.step("waiting for the files of the logs to reach the disk");
        for (id, member) in &self.members {
            let data = self.layout.replica_data(*id);
            if let Err(error) = member.place.write_back(data).await {
                progress.step(&format!("warning: the kernel may write the files of replica {} beside the load: {error:#}", id.0));
            }
        }
    }

    /// Waits until all replicas have applied the same slots. One whose disk is full may never come so far: it is not waited
    /// for.
    pub async fn settle(&mut self) -> anyhow::Result<Standings> {
        let deadline = Instant::now() + SETTLE_MAX;
        loop {
            self.check().await?;
            let statuses = self.statuses(&self.ids()).await?;
            let standings = standings(&statuses);
            if are_equal(&standings) {
                return Ok(standings);
            }
            anyhow::ensure!(
                Instant::now() < deadline,
                "the replicas did not reach the same slot within {} s after the load: {}",
                SETTLE_MAX.as_secs(),
                describe(&statuses)
            );
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits until every replica has applied what any of them had when this was asked, and has a vote: if a second one lost its
    /// disk before the first was readmitted, nobody could ever lead again, which is no fault of the cluster. Returns
    /// whether they got there in time.
    pub async fn converge(&mut self) -> anyhow::Result<bool> {
        let since = Instant::now();
        let mut goal = Slot::ZERO;
        while since.elapsed() < CONVERGE_MAX {
            self.check().await?;
            if let Ok(statuses) = self.observer.statuses(&self.ids()).await {
                if goal == Slot::ZERO {
                    let commit_indices = statuses.values().map(|status| status.commit_index);
                    goal = commit_indices.max().unwrap_or_default();
                }
                let votes = |status: &Status| status.metrics.get(metrics::VOTING) == Some(1);
                let mut each = statuses.values();
                if each.all(|status| status.applied >= goal && votes(status)) {
                    return Ok(true);
                }
            }
            tokio::time::sleep(CONVERGE_POLL).await;
        }
        Ok(false)
    }

    /// After faults: waits for [`Cluster::converge`], and returns a complaint if that is in vain.
    pub async fn expect_votes(&mut self) -> anyhow::Result<Option<String>> {
        let complaint = "a replica has not caught up, or has not got its vote back";
        Ok((!self.converge().await?).then(|| complaint.to_owned()))
    }
}

fn are_equal(standings: &Standings) -> bool {
    let mut able = standings.values().filter(|standing| !standing.is_full);
    let Some(first) = able.next() else {
        return true;
    };
    let equal = |one: &Standing| one.commit_index == first.applied && one.applied == first.applied;
    first.applied > Slot::ZERO && equal(first) && able.all(equal)
}

fn standings(statuses: &BTreeMap<ReplicaId, Status>) -> Standings {
    let each = statuses.iter();
    each.map(|(id, status)| (*id, Standing::of(status)))
        .collect()
}

/// The disks that ran full under these replicas, whose data are at `places`.
pub fn full_disks(standings: &Standings, places: &BTreeMap<ReplicaId, PathBuf>) -> Vec<FullDisk> {
    let full = standings.iter().filter(|(_, standing)| standing.was_full);
    full_disk::find(full.filter_map(|(id, _)| Some((*id, places.get(id)?.clone()))))
}

fn describe(statuses: &BTreeMap<ReplicaId, Status>) -> String {
    let each = statuses.iter().map(|(id, status)| {
        let leader = status.leader.map_or(0, |leader| leader.0);
        format!(
            "replica {}: commit index {}, applied {}, leader {leader}",
            id.0, status.commit_index.0, status.applied.0
        )
    });
    each.collect::<Vec<_>>().join("; ")
}
