//! The traits that connect the engine to disk, network and application.

use bytes::{Bytes, BytesMut};

use crate::ids::{ClientId, Lsn, Owner, ReplicaId, ReplicaSet, Slot};
use crate::message::{Record, SnapshotInfo, Value};
use crate::metrics::Report;
use crate::reply::Reply;
use crate::wire::{Frame, Lane};

/// The append-only write-ahead log of one replica.
///
/// Appending never blocks: records are collected in memory until [`Wal::submit`] passes them to the disk, and become
/// durable in the order of their [`Lsn`]. A failed write or sync is final: every later call reports it, and the
/// process has to stop, because a successful fsync after a failed one proves nothing.
pub trait Wal {
    /// Appends a record. `lsn` must follow that of the previous record.
    fn append(&mut self, lsn: Lsn, record: &Record);

    /// The maximum number of bytes that may be appended but not durable, if there is a limit.
    fn pending_bytes_max(&self) -> usize {
        usize::MAX
    }

    /// Starts to write what was appended, as far as the limit on concurrent writes allows. The rest follows when
    /// earlier writes have completed. Called once per turn.
    fn submit(&mut self);

    /// Whether records wait until earlier writes have completed.
    fn has_backlog(&self) -> bool {
        false
    }

    /// The last durable record. Also handles completed writes.
    fn durable(&mut self) -> Result<Lsn, WalError>;

    /// Requests the values of consecutive slots from `from` to at most `through`: at least one value, and about
    /// `bytes_max` bytes in total. [`Wal::take_read`] returns the answer. Returns false if there are too many reads
    /// already.
    fn read(&mut self, from: Slot, through: Slot, bytes_max: usize) -> bool;

    /// The next completed read, in the order of the requests.
    fn take_read(&mut self) -> Result<Option<WalRead>, WalError>;

    /// Frees the segments whose slots are all below `floor`. The floor has been recorded durably before, as
    /// [`Record::Trimmed`].
    fn trim(&mut self, floor: Slot);

    /// Reports the values of its metrics.
    fn report_metrics(&self, report: &mut Report<'_>);
}

/// The newest record of each slot, from `from` on without gaps. Empty if `from` was not found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalRead {
    /// The slot of the first value.
    pub from: Slot,
    /// One value per slot.
    pub values: Vec<Value>,
}

/// The WAL has failed: what was being done to which file, and the error from the system.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the write-ahead log failed and the replica must stop: {0}")]
pub struct WalError(pub String);

/// Whether the WAL could replace a snapshot that gets lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// When the snapshot was completed, the WAL durably held everything that it covers.
    Replayable,
    /// The snapshot came from a peer, or was completed before the WAL was durable that far. For the slots it covers,
    /// the WAL may hold values that were never chosen, or nothing.
    Ahead,
}

/// A result from a [`SnapshotStore`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotEvent {
    /// The snapshot was written, synced and renamed, and the directory was synced: it survives a crash from now on.
    Durable(SnapshotInfo),
    /// The snapshot could not be written, and nothing of it remains. The replica continues and tries again later.
    Failed {
        /// The slot of the snapshot.
        slot: Slot,
        /// What went wrong, for the operator.
        why: String,
    },
    /// The answer to [`SnapshotStore::read`].
    Read {
        /// The slot of the snapshot.
        slot: Slot,
        /// The offset of the bytes.
        offset: u64,
        /// The bytes: fewer than requested only at the end of the snapshot.
        bytes: Bytes,
    },
    /// Part of the snapshot cannot be read, or not any more. It is no longer listed as complete.
    Unreadable {
        /// The slot of the snapshot.
        slot: Slot,
        /// What went wrong, for the operator.
        why: String,
    },
}

/// The snapshots of one replica. They are written in the background and exist completely or not at all.
///
/// No call blocks. At most one snapshot is written at a time, and the engine decides when complete ones are deleted.
pub trait SnapshotStore {
    /// The complete and durable snapshots, oldest first.
    fn complete(&self) -> &[SnapshotInfo];

    /// Begins a snapshot that covers every slot up to `slot`. Once complete, it replaces any earlier one of the same
    /// slot.
    fn begin(&mut self, slot: Slot);

    /// While a snapshot is urgent, it gets as much of the disk as the log does. Otherwise the log comes first.
    fn set_urgent(&mut self, _is_urgent: bool) {}

    /// Appends to the current snapshot. Ignored after a failure.
    fn append(&mut self, bytes: Bytes);

    /// Bytes appended that wait for the disk. It falls to zero without further calls.
    fn backlog(&self) -> usize;

    /// Completes the current snapshot with its checksum and origin, and makes it durable. The result is `Durable` or
    /// `Failed`.
    fn finish(&mut self, checksum: u64, origin: Origin);

    /// The origin of the complete snapshot at `slot`.
    fn origin(&self, slot: Slot) -> Origin;

    /// Discards the current snapshot. Nothing more is reported about it.
    fn abandon(&mut self);

    /// Requests up to `bytes_max` bytes of a complete snapshot; fewer are returned only at its end. Returns false if
    /// there are too many reads already.
    fn read(&mut self, slot: Slot, offset: u64, bytes_max: usize) -> bool;

    /// The next result, in the order in which the operations ended.
    fn poll(&mut self) -> Option<SnapshotEvent>;

    /// Complete snapshots at slots below `slot` are no longer needed.
    fn drop_below(&mut self, slot: Slot);

    /// Reports the values of its metrics.
    fn report_metrics(&self, report: &mut Report<'_>);
}

/// Something that arrived from the network. Frames are still encoded and have no length prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// A frame from another replica.
    Peer {
        /// The sender.
        from: ReplicaId,
        /// The frame.
        frame: Bytes,
    },
    /// The process of a peer has probably ended: it said goodbye, or its port refused a packet. Anyone can forge the
    /// latter.
    PeerGone {
        /// The peer.
        peer: ReplicaId,
    },
    /// A link takes frames again after it may have lost some: it has a new connection, or its queue of values was full and is empty
    /// now. This precedes the frames of a new connection.
    LinkReady {
        /// The peer.
        peer: ReplicaId,
    },
    /// A frame from a client.
    Client {
        /// The sender.
        client: ClientId,
        /// The frame.
        frame: Bytes,
    },
    /// The owner of a client. This precedes the first frame of a client whose certificate has a name.
    ClientNamed {
        /// The connection.
        client: ClientId,
        /// The owner according to the certificate.
        owner: Owner,
    },
    /// A client's connection has ended.
    ClientGone {
        /// The connection.
        client: ClientId,
    },
}

/// Connections to peers and clients. The network may drop frames (because a queue is full or a connection broke; these
/// are counted) but never reorders them within a lane. It may wait until [`Network::flush`], called once per turn,
/// before it sends anything.
pub trait Network {
    /// Sends a frame to another replica.
    fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame);

    /// Sends a frame, including its length prefix, to a client if it is still connected.
    fn reply(&mut self, client: ClientId, frame: Bytes);

    /// Disconnects a client that violates the protocol. Frames it has already sent may still arrive.
    fn expel(&mut self, client: ClientId);

    /// Whether so many replies wait for this client that further answers to its queries had better not be made yet.
    fn has_reply_backlog(&self, _client: ClientId) -> bool {
        false
    }

    /// Sends a frame to every connected client, and to every client that connects later as its first frame, until the
    /// next announcement.
    fn announce(&mut self, frame: Bytes);

    /// Where these replicas are found, as `HOST:PORT`, as far as that is known. Those in `later` were added or readmitted, so the
    /// configuration may have the address of an earlier machine.
    fn addresses(&self, _of: ReplicaSet, _later: ReplicaSet) -> Vec<(ReplicaId, String)> {
        Vec::new()
    }

    /// What has been measured of the path to a connected peer. Without it, all peers count as equally near, and the timers have to suit the network.
    fn round_trip(&self, _peer: ReplicaId) -> Option<RoundTrip> {
        None
    }

    /// At least so many bytes of the data lane have not left for this peer yet. Without it, values that a peer has fetched
    /// elsewhere can fill the queue of a narrow link.
    fn unsent_bytes(&self, _peer: ReplicaId) -> usize {
        0
    }

    /// The bytes of all frames for clients so far. Without it, a leader whose clients fill its interface takes that for a failure of its links.
    fn replied_bytes(&self) -> u64 {
        0
    }

    /// The bytes that were sent and still wait for this machine's interface. Without it, a leader uses no [relay](crate::paxos::relay) by default.
    fn interface_bytes(&self) -> usize {
        0
    }

    /// Sends what has been collected for peers without waiting for the end of the turn, if that is possible. Their part of the
    /// work on a slot takes longest, and so it runs beside what this replica writes and applies.
    fn flush_peers(&mut self) {}

    /// Sends everything collected during this turn.
    fn flush(&mut self);

    /// Reports the values of its metrics.
    fn report_metrics(&self, report: &mut Report<'_>);
}

/// The way of a packet to a peer and of its acknowledgement back. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundTrip {
    /// The length of the path without its queues.
    pub shortest_ns: u64,
    /// The mean of the latest ones, with their time in queues.
    pub usual_ns: u64,
    /// What is rarely exceeded at present: the mean and four times the mean deviation, as in RFC 6298.
    pub overdue_ns: u64,
    /// The bytes that congestion control allows in one round trip, or zero if that is not known.
    pub window_bytes: usize,
}

impl RoundTrip {
    /// One that always takes the same time.
    pub fn steady(time_ns: u64) -> RoundTrip {
        RoundTrip {
            shortest_ns: time_ns,
            usual_ns: time_ns,
            overdue_ns: time_ns,
            window_bytes: 0,
        }
    }
}

/// How many commands or queries a state machine is told of in advance. Their entries have to stay in the cache until it is their turn.
pub const PREFETCH_MAX: usize = 16;

/// The replicated application. It must be deterministic: equal sequences of commands give equal replies and hashes.
///
/// Snapshots are taken in steps while commands continue to execute. [`StateMachine::begin_snapshot`] determines the
/// state that the snapshot contains, and whatever a later command changes must still be written as it was then.
/// [`crate::snapshot::SnapshotWalk`] does this for any collection, and [`crate::machine::SmallState`] avoids it for
/// small states.
pub trait StateMachine {
    /// Executes one command and writes its reply, which may be empty. [`StateMachine::hash`] may only depend on the
    /// part of the reply that is kept, because that part is bounded and equal on all replicas.
    fn apply(&mut self, command: &[u8], reply: &mut Reply<'_>);

    /// Answers a query: a command that only reads, and is executed by the leader alone, outside of the log. As a default,
    /// the reply is empty: the machine knows no queries.
    fn query(&self, _query: &[u8], _reply: &mut Reply<'_>) {}

    /// The part of the state that a command or query concerns, as any number that stands for it: in no state does a command change
    /// the answer to a query that concerns another part. `None` stands for everything, which is the default. A new leader
    /// answers many queries sooner if it can tell them apart ([`crate::paxos::lease`]).
    fn part(&self, _command: &[u8]) -> Option<u64> {
        None
    }

    /// Tells which commands or queries come next, at most [`PREFETCH_MAX`]. A machine that keeps much in memory can load what they
    /// concern for all of them together, instead of waiting for the memory at each. This changes no state.
    fn prefetch<'a>(&self, _next: impl Iterator<Item = &'a [u8]>)
    where
        Self: Sized,
    {
    }

    /// A hash of the effects of all commands so far.
    fn hash(&self) -> u64;

    /// An empty machine, to be filled from a snapshot.
    fn empty(&self) -> Self
    where
        Self: Sized;

    /// Begins a snapshot of the current state, and abandons any previous one. This must not take longer than a
    /// command.
    fn begin_snapshot(&mut self);

    /// Appends the next piece of the snapshot to `out`, about `bytes_max` bytes. Returns whether there are more.
    fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool;

    /// Memory held for the current snapshot: overwritten data that has not been written to it yet.
    fn snapshot_bytes(&self) -> usize;

    /// The current snapshot will be abandoned if [`StateMachine::snapshot_bytes`] exceeds `bytes_max` before its next piece. So what is
    /// overwritten beyond that need only be counted ([`crate::snapshot::SnapshotWalk::limit`]). By default this does nothing, and
    /// one turn may copy the whole state.
    fn limit_snapshot(&mut self, _bytes_max: usize) {}

    /// Abandons the current snapshot, if any.
    fn end_snapshot(&mut self);

    /// Restores one piece written by [`StateMachine::write_snapshot`]. The pieces arrive in order. Returns false if a
    /// piece is malformed.
    fn restore(&mut self, piece: &[u8]) -> bool;
}
