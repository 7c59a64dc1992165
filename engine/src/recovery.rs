//! Recovery of a replica from its newest snapshot and the records of its WAL.

use crate::config::Config;
use crate::driver::Driver;
use crate::ids::{Ballot, Lsn, Slot, Time};
use crate::message::Record;
use crate::output::Output;
use crate::replica::Replay;
use crate::seams::{Network, Origin, SnapshotStore, StateMachine, Wal};
use crate::snapshot::RestoredState;
use crate::state::State;

pub use crate::disk_summary::{DiskSummary, SegmentEnd};

/// Takes the records of a WAL in order and applies everything that they prove to be chosen, so that memory use does
/// not grow with the length of the WAL.
pub struct Recovery<M> {
    replay: Replay,
    state: State<M>,
    out: Output,
    last: Lsn,
}

/// Records that were durable but can no longer be read, followed by intact ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The first record after the hole.
    pub next: Lsn,
    /// The highest promise made before that record.
    pub promised: Ballot,
    /// The highest trim floor before that record.
    pub trim_floor: Slot,
    /// The highest slot of any record before that one.
    pub slot_max: Slot,
}

/// Why a replica cannot be started from its disk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryError {
    /// Slots are missing and there is no peer to fetch them from.
    #[error(
        "the WAL begins at {floor}, but the newest intact snapshot ends at {covers}, and a cluster of one replica has \
         nobody to fetch what lies between from: keep this directory, and if a snapshot was refused, correct what its warning \
         names; otherwise begin a new cluster from a backup"
    )]
    Trimmed {
        /// The first slot in the WAL.
        floor: Slot,
        /// The last slot covered by the snapshot.
        covers: Slot,
    },
}

impl<M: StateMachine> Recovery<M> {
    /// Recovers from the WAL alone, which must contain every slot.
    pub fn new(config: Config, machine: M) -> Recovery<M> {
        Recovery {
            replay: Replay::new(config),
            state: State::new(machine),
            out: Output::default(),
            last: Lsn::ZERO,
        }
    }

    /// Recovers from a snapshot. The WAL only has to provide the records of slots above [`Recovery::covers`].
    pub fn from_snapshot(config: Config, restored: RestoredState<M>) -> Recovery<M> {
        let covers = restored.state.applied();
        Recovery {
            replay: Replay::from_snapshot(config, covers, restored.members),
            state: restored.state,
            out: Output::default(),
            last: Lsn::ZERO,
        }
    }

    /// The last slot covered by the snapshot, or zero without one.
    pub fn covers(&self) -> Slot {
        self.replay.covers()
    }

    /// Processes the next record of the WAL.
    pub fn visit(&mut self, lsn: Lsn, record: Record) {
        assert!(lsn > self.last, "{lsn:?} came after {:?}", self.last);
        self.last = lsn;
        self.replay.record(record, &mut self.out);
        for (slot, value) in self.out.chosen.drain(..) {
            self.state.apply(slot, value, |_, _| {});
        }
    }

    /// Reports that the records up to `hole.next` are lost. Whatever they may have contained is fetched from peers
    /// before this replica makes another promise; see `paxos::repair`.
    pub fn hole(&mut self, hole: Hole) {
        assert!(hole.next > self.last, "a hole ends before {:?}", self.last);
        self.last = Lsn(hole.next.0 - 1);
        self.replay.promise(hole.promised);
        self.replay.trim(hole.trim_floor);
        self.replay.hole(hole.slot_max);
    }

    /// Completes the recovery at the end of the WAL. Slots that neither the snapshot nor the WAL contains are fetched
    /// from a peer.
    pub fn start<W: Wal, N: Network, S: SnapshotStore>(
        mut self,
        now: Time,
        mut wal: W,
        network: N,
        mut snapshots: S,
        mut disk: DiskSummary,
    ) -> Result<Driver<W, N, M, S>, RecoveryError> {
        disk.last = disk.last.max(self.last);
        self.replay.promise(disk.promised);
        self.replay.trim(disk.trim_floor);
        let (floor, covers) = (self.replay.trim_floor(), self.replay.covers());
        let has_one_voter = self.replay.has_one_voter();
        if self.replay.is_alone() && floor > covers.next() {
            return Err(RecoveryError::Trimmed { floor, covers });
        }
        // The replica may have crashed between the record of the floor and the actual trimming. If the snapshot that
        // justified the floor is damaged, the WAL may still hold what an older snapshot lacks, and must keep it.
        wal.trim(floor.min(covers.next()));
        snapshots.drop_below(floor.previous().min(covers));
        let complete = snapshots.complete();
        let mut replica = self.replay.finish(now, &disk, complete);
        let is_ahead = covers > Slot::ZERO && snapshots.origin(covers) == Origin::Ahead;
        // A lone replica may have nothing but its WAL if the snapshot is lost, unless that is empty: then a backup was restored.
        let has_others = !has_one_voter || disk.last == Lsn::ZERO;
        if is_ahead && floor <= covers && has_others {
            replica.started_ahead(now, covers, &mut self.out);
            for (lsn, record) in self.out.records.drain(..) {
                wal.append(lsn, &record);
            }
        }
        replica.begin_as_newcomer(now);
        Ok(Driver::new(replica, self.state, wal, network, snapshots))
    }
}
