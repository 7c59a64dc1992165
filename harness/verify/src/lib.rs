//! Checks, from the disks and independently of the engine, that a run kept every promise.
//!
//! 1. Every slot up to the commit index has one value, on whatever disks it is: in WALs ([`slots`]), or as part of
//!    snapshots ([`snapshots`]). What is on fewer disks than a quorum is at risk, what is on none is gone ([`census`]).
//! 2. The slots are replayed in order, each from a WAL that has it ([`feed`]), through a naive session rule ([`sessions`])
//!    and a naive state machine ([`machine`]), written a second time for this. What is executed must be what the clients
//!    were told: each command once, in order, none missing ([`stamps`]), with the same answers ([`answers`]).
//! 3. The replay gives the hash that each replica reported of its state, and at the slot of each snapshot on any disk the
//!    state hash and the session table of that snapshot ([`replay`]).
//!
//! A replica that was behind when it stopped, because its disk was full or it had stood still, breaks no promise: it is checked
//! at the slot that it had reached, and what it lacks is reported separately.
//!
//! As long as the WALs together have every slot, the replay begins with slot 1 and proves everything. Once all have
//! trimmed theirs, it begins behind the oldest snapshot that still joins them ([`Verdict::from_slot`]). Then
//! - *proven* is: what was executed from there on, as above; that no command of before was executed again after it; that
//!   every replica went the same way from there on.
//! - *proven by the hashes* is: that all replicas that executed the slots before themselves executed the same commands in
//!   the same order. Both state machines chain their hash over all commands, so the replay ends with the replicas'
//!   hash only if the snapshot's state had theirs.
//! - *taken from the snapshot* is: that the commands up to the number in its session table were executed, each once
//!   ([`Verdict::vouched`] counts them). A client's commands above that number must be in the replay. So a command that
//!   was lost before the snapshot and still counted by the session table of every replica would go unnoticed; a run
//!   in which one log remains whole, and the simulator at any length, would show it.
//! - *not checked* are the values in a snapshot, but for the hash and for what later replies depend on. Nor is the state of a
//!   replica that stopped before the replay begins, nor a session that was closed or evicted before: its commands count as
//!   vouched for.
//!
//! Absent: the engine. Nothing of it is used but its formats, so that a mistake there is not repeated here. Begin with
//! [`check`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod answers;
mod census;
mod feed;
pub mod history;
pub mod machine;
mod replay;
mod sessions;
mod slots;
mod snapshot_body;
mod snapshots;
mod stamps;
mod steps;
mod store;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use anyhow::Context;
use synod_engine::ids::{ReplicaId, ReplicaSet, Slot};
use synod_node::choices::MachineChoice;
use synod_records::verdict::{ClientAccount, Verdict};

use census::Census;
use feed::Feed;
use replay::{Replay, Report};
use slots::Slots;
use snapshots::{Kept, Start};

pub use stamps::STAMP_BYTES;

/// What was promised, and where the evidence is.
pub struct Evidence {
    pub machine: MachineChoice,
    /// The highest commit index that a replica reported.
    pub commit_index: Slot,
    /// How many disks must have a slot before it counts as chosen.
    pub quorum: usize,
    pub replicas: Vec<ReplicaEvidence>,
    /// The replicas whose WALs were damaged on purpose. Their holes are no error, but a slot that was not repaired is no
    /// copy for the quorum, and counts as lacking.
    pub damaged: ReplicaSet,
    /// What each client submitted, and which replies it had.
    pub clients: Vec<ClientAccount>,
}

pub struct ReplicaEvidence {
    pub replica: ReplicaId,
    pub directory: PathBuf,
    /// The last slot that it had applied when it was asked, and the hash of its state there.
    pub applied: Slot,
    pub state_hash: u64,
}

/// Reads every WAL once, and those that the replay takes slots from twice. `progress` is told what is being done.
pub fn check(evidence: &Evidence, progress: &mut dyn FnMut(&str)) -> anyhow::Result<Verdict> {
    let mut verdict = Verdict {
        slots: evidence.commit_index.0,
        ..Verdict::default()
    };
    anyhow::ensure!(
        !evidence.replicas.is_empty(),
        "there is no surviving replica to check"
    );
    progress(&format!(
        "reading the WALs of {} replicas",
        evidence.replicas.len()
    ));
    let (tables, kept) = read_disks(evidence)?;
    let census = Census::take(&tables, evidence.quorum, &mut verdict);
    let start = start(evidence, &census, &kept)?;
    verdict.from_slot = start.slot.0 + 1;
    let replayed = start.slot..=evidence.commit_index;
    let compared = kept.iter().filter(|kept| replayed.contains(&kept.slot));
    verdict.snapshots = compared.count() as u64;
    progress(&format!(
        "replaying {} slots in order",
        evidence.commit_index.0.saturating_sub(start.slot.0)
    ));
    replay(evidence, &tables, &census, (start, kept), &mut verdict)?;
    Ok(verdict)
}

/// Where the replay begins: as early as the disks allow.
fn start(evidence: &Evidence, census: &Census, kept: &[Kept]) -> anyhow::Result<Start> {
    let starts = kept.iter().map(|kept| kept.slot);
    let slot = census
        .earliest_start(
            std::iter::once(Slot::ZERO).chain(starts),
            evidence.commit_index,
        )
        .context("no replica has a snapshot from which the WALs go on without a gap")?;
    let Some(kept) = kept.iter().find(|kept| kept.slot == slot) else {
        return Ok(Start::nothing(evidence.machine));
    };
    let mut replicas = evidence.replicas.iter();
    let replica = replicas.find(|replica| replica.replica == kept.replica);
    let replica = replica.context("a snapshot is of no replica")?;
    Start::read(evidence.machine, &replica.directory, slot)
}

fn replay(
    evidence: &Evidence,
    tables: &[Slots],
    census: &Census,
    (start, kept): (Start, Vec<Kept>),
    verdict: &mut Verdict,
) -> anyhow::Result<()> {
    let from = start.slot;
    let reports = evidence.replicas.iter().map(|replica| Report {
        replica: replica.replica,
        slot: replica.applied,
        state_hash: replica.state_hash,
    });
    let mut replay = Replay::new(start, &evidence.clients, kept, reports.collect());
    let slots = || (from.0 + 1..=evidence.commit_index.0).map(Slot);
    let mut gives = vec![false; tables.len()];
    for place in slots().filter_map(|slot| census.source(slot)) {
        gives[place] = true;
    }
    std::thread::scope(|scope| {
        let each = evidence.replicas.iter().zip(tables).zip(&gives).enumerate();
        let mut feeds: Vec<Option<Feed>> = each
            .map(|(place, ((replica, table), gives))| {
                gives.then(|| Feed::start(scope, &replica.directory, (place, table), census, from))
            })
            .collect();
        replay.follow(&mut feeds, census, evidence.commit_index)
    })
    .context("replaying the WALs")?;
    replay.finish(verdict);
    Ok(())
}

/// The slots that each WAL still has, and all snapshots.
fn read_disks(evidence: &Evidence) -> anyhow::Result<(Vec<Slots>, Vec<Kept>)> {
    let disks = read_each(evidence)?;
    let (tables, kept): (Vec<_>, Vec<_>) = disks.into_iter().unzip();
    Ok((tables, kept.into_iter().flatten().collect()))
}

/// One thread per replica: the disk is idle by now, and hashing keeps a core busy.
fn read_each(evidence: &Evidence) -> anyhow::Result<Vec<(Slots, Vec<Kept>)>> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = evidence
            .replicas
            .iter()
            .map(|replica| {
                scope.spawn(move || {
                    read_disk(evidence, replica).with_context(|| {
                        format!("checking the disk of replica {}", replica.replica.0)
                    })
                })
            })
            .collect();
        threads
            .into_iter()
            .map(|thread| match thread.join() {
                Ok(table) => table,
                Err(_) => anyhow::bail!("a checking thread panicked"),
            })
            .collect()
    })
}

fn read_disk(evidence: &Evidence, replica: &ReplicaEvidence) -> anyhow::Result<(Slots, Vec<Kept>)> {
    let (id, directory) = (replica.replica, &replica.directory);
    let holes = evidence.damaged.contains(id);
    let kept = snapshots::read(evidence.machine, id, directory)?;
    let covered = kept.last().map_or(Slot::ZERO, |newest| newest.slot);
    let slots = Slots::read(id, directory, evidence.commit_index, holes, covered)?;
    anyhow::ensure!(
        slots.floor <= covered.next(),
        "it has trimmed the slots below {}, and has no snapshot that stands for them",
        slots.floor.0
    );
    Ok((slots, kept))
}
