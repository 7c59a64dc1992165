//! The results of one turn of the core: plain data, reused from turn to turn.

use bytes::Bytes;

use crate::ids::{Ballot, Lsn, ReplicaId, ReplicaSet, Slot};
use crate::message::{Confirmation, Message, Record, SnapshotInfo, StateHash, Value};

/// Everything that the replica wants done after a turn. The driver does it and then calls [`Output::clear`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// Records to append to the WAL, in this order.
    pub records: Vec<(Lsn, Record)>,
    /// Messages to send now. Replies that have to wait for the disk are held by the acceptor instead.
    pub messages: Vec<Outgoing>,
    /// Where in `messages` the backlog of a peer begins. It may be long, and neither disk nor clients should wait for it.
    pub backlog_from: Option<usize>,
    /// Newly chosen values to apply, in slot order without gaps.
    pub chosen: Vec<(Slot, Value)>,
    /// Reads of chosen values that only the WAL still holds.
    pub reads: Vec<ReadForPeer>,
    /// How many of the messages answer a Fetch.
    pub fetches_answered: usize,
    /// How many answers to its own fetches this replica has learned from in this turn.
    pub answers_learned: usize,
    /// Whether a snapshot should begin as soon as the store is not writing another one.
    pub snapshot_due: bool,
    /// Parts of complete snapshots to send to peers.
    pub parts: Vec<PartForPeer>,
    /// Steps of receiving a snapshot from a peer, in order.
    pub incoming: Vec<Incoming>,
    /// A floor that has become durable. The WAL may free everything below it, and older snapshots may be deleted.
    pub trim: Option<Slot>,
    /// Snapshots of earlier slots are no longer needed.
    pub snapshots_from: Option<Slot>,
    /// State hashes received from peers, to be compared with this replica's own.
    pub hashes: Vec<(ReplicaId, StateHash)>,
    /// Set when the leadership to announce to clients has changed.
    pub leadership: Option<Leadership>,
    /// A quorum has confirmed this leader. Queries that wait for this confirmation or an earlier one may be answered when
    /// everything in `chosen` is applied.
    pub confirmed: Option<Confirmation>,
    /// Every voter holds every slot up to this one, which is not chosen yet.
    pub held: Option<Slot>,
    /// The leader has answered this question of [`crate::replica::Replica::next_read_question`], and all before it: queries that
    /// wait for them may be answered when everything up to this slot is applied.
    pub read_index: Option<(u64, Slot)>,
}

/// A message, encoded once for all recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// The recipients.
    pub to: ReplicaSet,
    /// The message.
    pub message: Message,
}

/// A read of chosen values from the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadForPeer {
    /// The peer that asked for them, or this replica itself.
    pub to: ReplicaId,
    /// The first slot.
    pub from: Slot,
    /// The last slot.
    pub through: Slot,
}

/// A read from a complete snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartForPeer {
    /// The peer that asked for it.
    pub to: ReplicaId,
    /// The snapshot.
    pub snapshot: SnapshotInfo,
    /// Where the part begins.
    pub offset: u64,
    /// The length of the part.
    pub bytes: usize,
}

/// A step of receiving a snapshot from a peer. When the snapshot is complete and durable, it replaces this replica's
/// state ([`crate::replica::Input::SnapshotInstalled`]); until then it has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incoming {
    /// A new snapshot begins.
    Begin(SnapshotInfo),
    /// The next bytes.
    Part(Bytes),
    /// Every byte has arrived.
    Complete,
    /// The snapshot will not be completed: discard it.
    Abandon,
}

/// The current leader, as far as this replica knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The highest ballot known to have had a leader.
    pub ballot: Ballot,
    /// The leader, or `None` if there is none at the moment.
    pub leader: Option<ReplicaId>,
}

/// How a leadership ended, as far as a replica knows: the leader itself, which knows why it gave up, or another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderEnd {
    /// It handed over to another replica, on request or because it ended.
    HandedOver,
    /// Its process has ended.
    ProcessEnded,
    /// It was not heard as a leader any more.
    Silent,
    /// Others promised a higher ballot.
    Outvoted,
    /// It was not connected to a quorum.
    Disconnected,
    /// Its disk completed nothing.
    DiskStalled,
    /// Its disk was slower than those of the others.
    DiskSlow,
    /// A quorum heard it, and yet nothing was chosen.
    NoProgress,
    /// It was removed from the cluster.
    Removed,
}

impl LeaderEnd {
    /// As logs have it.
    pub fn name(self) -> &'static str {
        match self {
            LeaderEnd::HandedOver => "handed-over",
            LeaderEnd::ProcessEnded => "process-ended",
            LeaderEnd::Silent => "not-heard",
            LeaderEnd::Outvoted => "outvoted",
            LeaderEnd::Disconnected => "no-quorum",
            LeaderEnd::DiskStalled => "disk-stalled",
            LeaderEnd::DiskSlow => "disk-slow",
            LeaderEnd::NoProgress => "no-progress",
            LeaderEnd::Removed => "removed",
        }
    }
}

impl Leadership {
    /// The state before anything is known.
    pub const UNKNOWN: Leadership = Leadership {
        ballot: Ballot::ZERO,
        leader: None,
    };
}

impl Output {
    /// Sends a message to one replica.
    pub fn send(&mut self, to: ReplicaId, message: Message) {
        self.broadcast(ReplicaSet::one(to), message);
    }

    /// Sends a message to a set of replicas.
    pub fn broadcast(&mut self, to: ReplicaSet, message: Message) {
        if !to.is_empty() {
            self.messages.push(Outgoing { to, message });
        }
    }

    /// Empties the output for the next turn.
    pub fn clear(&mut self) {
        self.records.clear();
        self.messages.clear();
        self.backlog_from = None;
        self.chosen.clear();
        self.reads.clear();
        self.fetches_answered = 0;
        self.answers_learned = 0;
        self.parts.clear();
        self.incoming.clear();
        self.hashes.clear();
        self.snapshot_due = false;
        self.trim = None;
        self.snapshots_from = None;
        self.leadership = None;
        self.confirmed = None;
        self.held = None;
        self.read_index = None;
    }
}
