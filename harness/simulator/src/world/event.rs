//! What happens, and when.

use std::cmp::Ordering;

use bytes::Bytes;

use synod_engine::ids::{ClientId, ReplicaId, Slot};
use synod_engine::seams::Arrival;

use crate::faults::Fault;
use crate::transports::Host;

use super::hidden::Hidden;
use super::newest::Stranded;

pub enum Event {
    /// Comes in at the transport of a host.
    Datagram {
        from: Host,
        to: Host,
        bytes: Bytes,
    },
    /// The socket of a replica reports that the port of a peer is closed.
    Refusal {
        at: ReplicaId,
        life: u64,
        peer: ReplicaId,
    },
    /// A timer of the clients that use the production library.
    CallersDue,
    /// A timer of QUIC.
    TransportDue {
        at: ReplicaId,
        life: u64,
    },
    Deliver {
        to: ReplicaId,
        life: u64,
        arrival: Arrival,
    },
    Turn {
        at: ReplicaId,
        life: u64,
    },
    Wake {
        at: ReplicaId,
        life: u64,
    },
    Written {
        at: ReplicaId,
        life: u64,
        write: u64,
    },
    /// A read of the WAL has ended.
    Read {
        at: ReplicaId,
        life: u64,
    },
    /// The place of snapshots finished something.
    Stored {
        at: ReplicaId,
        life: u64,
    },
    ToClient {
        connection: ClientId,
        frame: Bytes,
    },
    Client {
        index: usize,
    },
    Connect {
        client: usize,
        replica: ReplicaId,
    },
    Start {
        replica: ReplicaId,
        life: u64,
    },
    Resume {
        replica: ReplicaId,
    },
    Strike {
        fault: Fault,
    },
    Mend {
        mending: Mending,
    },
}

/// How a condition ends.
pub enum Mending {
    Links(Vec<(ReplicaId, ReplicaId)>),
    Slow(ReplicaId, ReplicaId),
    /// Paths carry large datagrams again.
    Mtu(Vec<(ReplicaId, ReplicaId)>),
    /// Data lanes.
    Data(Vec<(ReplicaId, ReplicaId)>),
    /// A disk is fast again.
    Limp(ReplicaId),
    /// A flapping link goes up or down once more.
    Flap {
        from: ReplicaId,
        to: ReplicaId,
        is_cut: bool,
        left: u64,
    },
    Room(ReplicaId),
    /// The snapshot at `slot`, with which a replica was ahead of its WAL, gets lost.
    SnapshotAhead {
        replica: ReplicaId,
        slot: Slot,
    },
    /// The only replica that received what its leader proposed loses some of it.
    Stranded(Stranded),
    /// The replicas that a leader can't reach had time enough to elect another one.
    Divided,
    /// A replica is told that the process of a peer has ended, which is not true. Nobody says so once a quorum is healed.
    Told {
        told: ReplicaId,
        peer: ReplicaId,
    },
    /// Clients go on to ask a leader that others have lost.
    Hidden(Hidden),
    /// It is on its way back; so often is looked how far it came.
    Bereaved {
        replica: ReplicaId,
        left: u64,
    },
    /// A crowd of new sessions goes on to come, in so many bursts.
    Crowd {
        left: u64,
    },
}

/// Events are taken in the order of their time, and in the order they were scheduled where that is the same.
pub struct Entry {
    pub at: u64,
    pub sequence: u64,
    pub event: Event,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Entry {}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Entry) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The earliest is the greatest: what a heap gives first.
impl Ord for Entry {
    fn cmp(&self, other: &Entry) -> Ordering {
        (other.at, other.sequence).cmp(&(self.at, self.sequence))
    }
}
