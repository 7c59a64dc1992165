//! Entries of the replicated log. The value of a slot is a batch of entries, one after the other.
//!
//! Every entry has the layout of a client request ([`crate::wire::client`]), so that the commands of clients enter the
//! log exactly as they arrived. The other kinds are marked by field values that never occur in a client's request.
//! Only this file knows them:
//!
//! ```text
//!              session     first        acknowledged  count
//!   Commands   its own     number       number        1 or more, with the commands behind it
//!   Open       0           token        owner         0
//!   Close      its own     token        2^64 - 1      0
//!   Evict      its own     slot         2^64 - 2      0
//!   Readmit    2^64 - 1    incarnation  replica       0
//!   Add        2^64 - 1    incarnation  2^8 + replica 0
//!   Remove     2^64 - 1    0            2^9 + replica 0
//!   Lease      2^64 - 1    nanoseconds  2^10          0
//! ```

use bytes::{Bytes, BytesMut};

use crate::config::LEASE_HOLD_NS_MAX;
use crate::ids::{CommandNumber, Incarnation, Owner, REPLICAS_MAX, ReplicaId, SessionId, Slot};
use crate::message::Value;
use crate::wire::client::{REQUEST_HEADER_BYTES, Request};

/// No client has received so many replies.
const CLOSE: u64 = u64::MAX;
const EVICT: u64 = u64::MAX - 1;

/// What an entry about a replica does, above the eight bits of the replica's id.
const ADD: u64 = 1 << 8;
const REMOVE: u64 = 2 << 8;
/// This one is about no replica.
const LEASE: u64 = 4 << 8;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// Commands of a client, to be executed in its session.
    Commands(Request),
    /// Opens a session for the client that generated `token`.
    Open {
        /// The client's secret for this session.
        token: u64,
        /// The owner of the session, taken from the client's certificate.
        owner: Owner,
    },
    /// Closes a session. The token is included so that no other entry can be mistaken for this one.
    Close {
        /// The session to close.
        session: SessionId,
        /// The token that opened it.
        token: u64,
    },
    /// Ends a session to make room for another one, unless it has been active again.
    Evict {
        /// The session to end.
        session: SessionId,
        /// The slot in which it was last active.
        active: Slot,
    },
    /// Readmits a replica that lost its disk. Only valid as the sole entry of a slot.
    Readmit(Readmission),
    /// Changes who votes. Only valid as the sole entry of a slot.
    Change(VoterChange),
    /// Says how long a leader waits for the leases of those before it; see [`crate::paxos::lease`]. Only valid as the sole entry of a
    /// slot.
    Lease {
        /// In nanoseconds.
        hold_ns: u64,
    },
}

/// From the slot of this entry on, `replica` takes part as `incarnation`; see [`crate::members`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readmission {
    /// The replica to readmit.
    pub replica: ReplicaId,
    /// The incarnation of its new disk.
    pub incarnation: Incarnation,
}

/// A change of who votes, from the slot after this entry on; see [`crate::members`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// This replica votes as well, with its disk of this incarnation.
    Add(Readmission),
    /// This replica no longer votes.
    Remove(ReplicaId),
}

impl Entry {
    /// Encoded size in bytes.
    pub fn encoded_bytes(&self) -> usize {
        match self {
            Entry::Commands(request) => request.encoded_bytes(),
            Entry::Open { .. }
            | Entry::Close { .. }
            | Entry::Evict { .. }
            | Entry::Readmit(_)
            | Entry::Change(_)
            | Entry::Lease { .. } => REQUEST_HEADER_BYTES,
        }
    }

    /// The session that this entry concerns, if there is one already.
    pub fn session(&self) -> Option<SessionId> {
        match self {
            Entry::Commands(request) => Some(request.session),
            Entry::Close { session, .. } | Entry::Evict { session, .. } => Some(*session),
            Entry::Open { .. } | Entry::Readmit(_) | Entry::Change(_) | Entry::Lease { .. } => None,
        }
    }

    /// Appends the encoded entry to a value.
    pub fn put(&self, out: &mut BytesMut) {
        let (session, first, acknowledged) = match self {
            Entry::Commands(request) => return request.put(out),
            Entry::Open { token, owner } => (SessionId::NONE, *token, owner.0),
            Entry::Close { session, token } => (*session, *token, CLOSE),
            Entry::Evict { session, active } => (*session, active.0, EVICT),
            Entry::Readmit(readmission) => readmission.fields(0),
            Entry::Change(VoterChange::Add(readmission)) => readmission.fields(ADD),
            Entry::Change(VoterChange::Remove(replica)) => {
                (SessionId::MEMBERS, 0, REMOVE | u64::from(replica.0))
            }
            Entry::Lease { hold_ns } => (SessionId::MEMBERS, *hold_ns, LEASE),
        };
        let request = Request {
            session,
            first: CommandNumber(first),
            acknowledged: CommandNumber(acknowledged),
            count: 0,
            commands: Bytes::new(),
        };
        request.put(out);
    }

    /// A value that consists of this entry alone.
    pub fn alone(&self) -> Value {
        let mut value = BytesMut::new();
        self.put(&mut value);
        value.freeze()
    }

    /// How long leaders have to wait according to this value, if it is about that. For most values this costs one comparison.
    pub fn lease_hold_ns(value: &Value) -> Option<u64> {
        // A faulty peer must not make all later leaders wait for ever.
        Some(lease_of(&about_member(value)?)?.min(LEASE_HOLD_NS_MAX))
    }
}

/// Interprets the fields of a request.
impl From<Request> for Entry {
    fn from(request: Request) -> Entry {
        let (session, first) = (request.session, request.first.0);
        match session {
            SessionId::NONE => Entry::Open {
                token: first,
                owner: Owner(request.acknowledged.0),
            },
            SessionId::MEMBERS => match (VoterChange::of(&request), Readmission::of(&request)) {
                (Some(change), _) => Entry::Change(change),
                (None, Some(readmission)) => Entry::Readmit(readmission),
                (None, None) => match lease_of(&request) {
                    Some(hold_ns) => Entry::Lease { hold_ns },
                    None => Entry::Commands(request),
                },
            },
            _ if request.count > 0 => Entry::Commands(request),
            _ => match (first, request.acknowledged.0) {
                (token, CLOSE) => Entry::Close { session, token },
                (active, EVICT) => Entry::Evict {
                    session,
                    active: Slot(active),
                },
                _ => Entry::Commands(request),
            },
        }
    }
}

impl Readmission {
    /// A value that consists of this entry alone.
    pub fn encode(&self) -> Value {
        Entry::Readmit(*self).alone()
    }

    /// The incarnation that a value gives to a replica, by readmitting or adding it. For most values this costs one
    /// comparison.
    pub fn decode(value: &Value) -> Option<Readmission> {
        Readmission::of(&about_member(value)?)
    }

    fn of(request: &Request) -> Option<Readmission> {
        let replica = replica_of(request, 0).or_else(|| replica_of(request, ADD))?;
        Some(Readmission {
            replica,
            incarnation: Incarnation(request.first.0),
        })
    }

    fn fields(&self, kind: u64) -> (SessionId, u64, u64) {
        let replica = u64::from(self.replica.0);
        (SessionId::MEMBERS, self.incarnation.0, kind | replica)
    }
}

impl VoterChange {
    /// A value that consists of this entry alone.
    pub fn encode(&self) -> Value {
        Entry::Change(*self).alone()
    }

    /// The change in a value, if it is one. For most values this costs one comparison.
    pub fn decode(value: &Value) -> Option<VoterChange> {
        VoterChange::of(&about_member(value)?)
    }

    fn of(request: &Request) -> Option<VoterChange> {
        let removed = replica_of(request, REMOVE).map(VoterChange::Remove);
        removed.or_else(|| {
            replica_of(request, ADD)?;
            Readmission::of(request).map(VoterChange::Add)
        })
    }

    /// The replica that begins or ceases to vote.
    pub fn replica(&self) -> ReplicaId {
        match self {
            VoterChange::Add(readmission) => readmission.replica,
            VoterChange::Remove(replica) => *replica,
        }
    }
}

fn lease_of(request: &Request) -> Option<u64> {
    let is_one = request.count == 0 && request.acknowledged.0 == LEASE;
    is_one.then_some(request.first.0)
}

/// The sole entry of a value, if it is one about the members.
fn about_member(value: &Value) -> Option<Request> {
    if !value.starts_with(&SessionId::MEMBERS.0.to_le_bytes()) {
        return None;
    }
    let mut rest = value.clone();
    let request = Request::take(&mut rest).ok()?;
    rest.is_empty().then_some(request)
}

/// The replica that an entry of this kind is about.
fn replica_of(request: &Request, kind: u64) -> Option<ReplicaId> {
    let replica = u8::try_from(request.acknowledged.0.checked_sub(kind)?).ok()?;
    let is_one = request.count == 0 && (1..=REPLICAS_MAX).contains(&replica);
    is_one.then_some(ReplicaId(replica))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_readmission_survives_its_encoding_and_nothing_else_passes_for_one() {
        let readmission = Readmission {
            replica: ReplicaId(3),
            incarnation: Incarnation(77),
        };
        let value = readmission.encode();
        assert_eq!(Readmission::decode(&value), Some(readmission));
        assert_eq!(Readmission::decode(&Value::new()), None);
        assert_eq!(Readmission::decode(&value.slice(..9)), None);
        let stranger = Readmission {
            replica: ReplicaId(200),
            incarnation: Incarnation(1),
        };
        assert_eq!(Readmission::decode(&stranger.encode()), None);
    }

    #[test]
    fn a_change_of_voters_is_told_from_a_readmission() {
        let readmission = Readmission {
            replica: ReplicaId(4),
            incarnation: Incarnation(9),
        };
        let (add, remove) = (
            VoterChange::Add(readmission),
            VoterChange::Remove(ReplicaId(4)),
        );
        for (value, change, gives) in [
            (readmission.encode(), None, Some(readmission)),
            (add.encode(), Some(add), Some(readmission)),
            (remove.encode(), Some(remove), None),
            (VoterChange::Remove(ReplicaId(16)).encode(), None, None),
        ] {
            assert_eq!(VoterChange::decode(&value), change);
            assert_eq!(Readmission::decode(&value), gives);
        }
    }

    #[test]
    fn every_kind_of_entry_survives_its_encoding() {
        let session = SessionId(7 << 16);
        let commands = Request {
            session,
            first: CommandNumber(1),
            acknowledged: CommandNumber(1),
            count: 1,
            commands: Bytes::from_static(&[1, 0, 0, 0, b'x']),
        };
        let readmission = Readmission {
            replica: ReplicaId(3),
            incarnation: Incarnation(77),
        };
        for entry in [
            Entry::Commands(commands),
            Entry::Open {
                token: 5,
                owner: Owner(6),
            },
            Entry::Close { session, token: 5 },
            Entry::Evict {
                session,
                active: Slot(7),
            },
            Entry::Readmit(readmission),
            Entry::Change(VoterChange::Add(readmission)),
            Entry::Change(VoterChange::Remove(ReplicaId(15))),
            Entry::Lease { hold_ns: 7 },
        ] {
            let mut value = BytesMut::new();
            entry.put(&mut value);
            assert_eq!(value.len(), entry.encoded_bytes());
            let request = Request::take(&mut value.freeze()).expect("well-formed");
            assert_eq!(Entry::from(request), entry);
        }
    }
}
