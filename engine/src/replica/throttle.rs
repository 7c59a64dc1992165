//! The leader slows down for a peer that would not catch up otherwise; see [`crate::paxos::throttle`].

use crate::ids::{Incarnation, ReplicaId, Time};
use crate::message::{Heartbeat, HeartbeatRole};
use crate::paxos::throttle::{Distance, Standing};

use super::{Replica, Role};

impl Replica {
    /// The peer for whose sake this leader proposes less than it could, if there is one.
    pub fn throttled_for(&self) -> Option<ReplicaId> {
        match &self.role {
            Role::Leader(leader) => leader.throttle.peer(),
            Role::Follower | Role::Candidate(_) => None,
        }
    }

    /// Peers without a vote count too: they get one only when they have caught up.
    pub(super) fn review_throttle(&mut self, now: Time, peer: ReplicaId, heartbeat: &Heartbeat) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        // One that was removed learns of that only at the end of its way. With a new disk, it may be waiting to be added again.
        let has_new_disk = matches!(
            heartbeat.role,
            HeartbeatRole::Readmitting { incarnation } if incarnation != Incarnation::FOUNDING
        );
        if self.slots.members().has_left(peer) && !has_new_disk {
            return;
        }
        // After a long silence, a peer may seem to keep up although it is far behind.
        let distance = if heartbeat.received.next() < self.slots.base() {
            Distance::Far
        } else if self.peer_commit_indexes.keeps_up(peer) {
            Distance::KeepsUp
        } else {
            Distance::Near
        };
        let commit_index = self.slots.commit_index();
        let standing = Standing {
            stored: heartbeat.stored.min(commit_index),
            commit_index,
            distance,
        };
        let begins = leader.throttle.observe(now, peer, standing, &self.config);
        self.counters.throttles += u64::from(begins);
    }
}
