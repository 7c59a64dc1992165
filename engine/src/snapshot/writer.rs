//! A snapshot being taken, step by step between turns.

use bytes::Bytes;

use crate::config::Limits;
use crate::ids::{Lsn, Slot};
use crate::members::Members;
use crate::seams::{Origin, SnapshotStore, StateMachine};
use crate::state::State;

use super::body::{Kind, Writer};

/// Maximum size of one append.
const APPEND_BYTES_MAX: usize = 1 << 20;
/// A snapshot is urgent while more than this fraction of what may be kept for it is waiting.
const URGENT_PART: usize = 4;
/// Its steps then grow by the excess, up to about as much as a turn applies under full load.
pub(crate) const STEP_GROWTH_BYTES_MAX: usize = 2 << 20;

/// Writes one snapshot of the state in steps, between which commands continue to execute.
pub struct SnapshotWriter {
    slot: Slot,
    /// Once the WAL is durable up to this record, it contains everything that the snapshot covers.
    covered_by: Lsn,
    writer: Writer,
    phase: Phase,
    /// Of all pieces so far.
    bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Sessions,
    Machine,
}

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteProgress {
    /// There is more to write.
    More,
    /// Everything has been passed to the store.
    Written,
    /// Commands have overwritten more than may be kept for the snapshot, so it was abandoned.
    OverLimit,
}

impl SnapshotWriter {
    /// Begins a snapshot of the current state. This costs about as much as one command.
    pub fn begin<M: StateMachine>(
        state: &mut State<M>,
        members: &Members,
        appended: Lsn,
        store: &mut impl SnapshotStore,
    ) -> SnapshotWriter {
        let slot = state.applied();
        state.sessions.begin_snapshot();
        state.machine.begin_snapshot();
        let (writer, header) = Writer::new(slot, members);
        store.begin(slot);
        store.append(header);
        SnapshotWriter {
            slot,
            covered_by: appended,
            writer,
            phase: Phase::Sessions,
            bytes: 0,
        }
    }

    /// The snapshot covers every slot up to this one.
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// How many bytes of the state have been passed to the store.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Passes about `bytes_max` more bytes to the store, if the store keeps up. Data that commands have overwritten in
    /// the meantime is kept here, up to its limit. If that accumulates, the step is longer and the store hurries.
    pub fn step<M: StateMachine>(
        &mut self,
        state: &mut State<M>,
        store: &mut impl SnapshotStore,
        bytes_max: usize,
        limits: &Limits,
        durable: Lsn,
    ) -> WriteProgress {
        if kept_bytes(state) > limits.snapshot_kept_bytes_max {
            return WriteProgress::OverLimit;
        }
        // A few commands can overwrite gigabytes before the next step.
        state
            .sessions
            .limit_snapshot(limits.snapshot_kept_bytes_max);
        state.machine.limit_snapshot(limits.snapshot_kept_bytes_max);
        let excess = kept_bytes(state).saturating_sub(limits.snapshot_kept_bytes_max / URGENT_PART);
        store.set_urgent(excess > 0);
        let bytes_max = bytes_max.saturating_add(excess.min(STEP_GROWTH_BYTES_MAX));
        if store.backlog() >= limits.snapshot_backlog_bytes_max {
            return WriteProgress::More;
        }
        let mut more = false;
        let piece = match self.phase {
            Phase::Sessions => self.writer.piece(Kind::Sessions, |piece| {
                more = state.sessions.write_snapshot(bytes_max, piece);
            }),
            Phase::Machine => self.writer.piece(Kind::Machine, |piece| {
                more = state.machine.write_snapshot(bytes_max, piece);
            }),
        };
        self.bytes += piece.len() as u64;
        append(store, piece);
        match (more, self.phase) {
            (true, _) => WriteProgress::More,
            (false, Phase::Sessions) => {
                self.phase = Phase::Machine;
                WriteProgress::More
            }
            (false, Phase::Machine) => {
                let (end, checksum) = self.writer.end();
                store.append(end);
                // Does not wait for the WAL, which may itself be waiting for the room that this snapshot frees.
                let is_ahead = durable < self.covered_by;
                store.finish(
                    checksum,
                    if is_ahead {
                        Origin::Ahead
                    } else {
                        Origin::Replayable
                    },
                );
                WriteProgress::Written
            }
        }
    }
}

/// Memory held for the current snapshot.
pub fn kept_bytes<M: StateMachine>(state: &State<M>) -> usize {
    state.sessions.snapshot_bytes() + state.machine.snapshot_bytes()
}

fn append(store: &mut impl SnapshotStore, mut piece: Bytes) {
    while piece.len() > APPEND_BYTES_MAX {
        store.append(piece.split_to(APPEND_BYTES_MAX));
    }
    store.append(piece);
}
