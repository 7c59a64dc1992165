//! Everything that can happen to a replica.

use crate::entry::{Entry, VoterChange};
use crate::ids::{Lsn, ReplicaId, Slot};
use crate::members::Members;
use crate::message::{Message, SnapshotInfo, Value};
use crate::seams::RoundTrip;
#[cfg(doc)]
use crate::{output::Output, replica::Replica};

/// Everything that can happen to a replica.
#[derive(Clone, Debug)]
pub enum Input {
    /// An entry was admitted to the log. Only valid while [`Replica::serves`].
    Entry(Entry),
    /// Who votes is to change. Only valid if [`Replica::change_of_voters`] returned it in this turn.
    Change(VoterChange),
    /// A client wants to read the state. It may be answered once [`Output::confirmed`] reaches what was
    /// [`Replica::next_confirmation`] before this input. Only valid if there was one.
    Query,
    /// A client wants to read the state of a replica that does not lead. It may be answered once [`Output::read_index`] reaches
    /// what was [`Replica::next_read_question`] before this input.
    QueryOfFollower,
    /// The client of the last entry wants to know as soon as every voter holds it: [`Output::held`] says so.
    WantHeld,
    /// A peer sent a message.
    Message {
        /// The sender.
        from: ReplicaId,
        /// The message.
        message: Message,
    },
    /// Every record up to this one is durable.
    Durable(Lsn),
    /// The WAL has answered a read that this replica requested for itself.
    ReadBack {
        /// The slot of the first value.
        from: Slot,
        /// The values of consecutive slots, or none if they cannot be read.
        values: Vec<Value>,
    },
    /// The WAL no longer contains the slots that a peer requested.
    NothingToRead {
        /// The peer.
        to: ReplicaId,
        /// The first slot requested.
        from: Slot,
    },
    /// An operator wants a snapshot now, however little has been written since the last one.
    WantSnapshot,
    /// The snapshot that was due has begun.
    SnapshotBegun,
    /// The snapshot being taken is complete and durable.
    SnapshotDurable(SnapshotInfo),
    /// The snapshot being taken could not be written, or was abandoned.
    SnapshotFailed,
    /// The complete snapshot at this slot has become unreadable.
    SnapshotUnreadable(Slot),
    /// Whether the store has room for more of the snapshot being downloaded.
    StoreHasRoom(bool),
    /// The downloaded snapshot is durable and has replaced the state. Only valid if [`Replica::may_install`] allowed
    /// it.
    SnapshotInstalled {
        /// The snapshot.
        snapshot: SnapshotInfo,
        /// The membership stored in it.
        members: Box<Members>,
    },
    /// The downloaded snapshot is invalid or could not be made durable.
    DownloadFailed,
    /// Hands leadership over to this replica, if [`Replica::successor`] allows it.
    HandOver(ReplicaId),
    /// The process of this peer is said to have ended. Nothing relies on that: a leader that is still heard stays.
    PeerGone(ReplicaId),
    /// Messages to or from this peer may have been lost, and its link takes them again.
    LinkReady(ReplicaId),
    /// The network has measured the path to a peer.
    RoundTrip {
        /// The peer.
        peer: ReplicaId,
        /// The result.
        round_trip: RoundTrip,
    },
    /// Clients were sent something, which may have taken the room of values on the way out.
    Replied {
        /// Of all frames for clients since this replica started.
        bytes: u64,
    },
    /// Packets wait for the interface of this machine.
    Interface {
        /// Their length.
        bytes: usize,
    },
    /// Values wait for the link to a peer.
    Unsent {
        /// The peer.
        peer: ReplicaId,
        /// The length of their frames.
        bytes: usize,
    },
    /// This process was suspended until now.
    Paused {
        /// For how many nanoseconds.
        gap_ns: u64,
    },
    /// [`Replica::deadline`] has come.
    Deadline,
}
