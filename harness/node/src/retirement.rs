//! A leader that was told to end stays until its clients know who leads now.

use synod_engine::ids::{ReplicaId, Time};
use synod_engine::replica::Replica;

/// The name of the successor needs this time to leave and to be read. What is unread when a connection closes is lost.
const ANNOUNCEMENT_NS: u64 = 10_000_000;

/// How far a replica has come that was told to end while it led.
#[derive(Clone, Copy, Debug)]
pub struct Retirement {
    /// The replica that it has asked to take over. If that one fails to, one other is tried.
    first_successor: Option<ReplicaId>,
    /// Known when the handover is over.
    ends_at: Option<Time>,
}

impl Retirement {
    /// Without a `first_successor`, no other one is tried.
    pub fn new(first_successor: Option<ReplicaId>) -> Retirement {
        Retirement {
            first_successor,
            ends_at: None,
        }
    }

    /// Looks at the replica when a turn has ended. Returns whether it should hand over once more.
    pub fn observe(&mut self, now: Time, replica: &Replica) -> bool {
        self.ends_at = match (replica.leads(), replica.leader()) {
            (true, _) => replica.hands_over_to().is_none().then_some(now),
            (false, Some(_)) => self.ends_at.or(Some(now.plus(ANNOUNCEMENT_NS))),
            (false, None) => None,
        };
        let failed = self.first_successor.take_if(|_| replica.serves());
        failed.is_some_and(|failed| (replica.successor(now, None)).is_ok_and(|next| next != failed))
    }

    pub fn ends_at(self) -> Option<Time> {
        self.ends_at
    }
}
