//! The leader slows down for a peer that would not catch up otherwise; see [`crate::paxos::throttle`].

use crate::ids::{Incarnation, ReplicaId, Time};
use crate::message::{Heartbeat, HeartbeatRole};
use crate::paxos::round_trips::NEAR_NS;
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
        let round_trip_ns = self.election.round_trips.ns(peer);
        // The news of a far peer is older than its previous heartbeat.
        let is_far_and_current =
            round_trip_ns > NEAR_NS && heartbeat.commit_index >= self.expected_of(peer, 1);
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        // One that was removed learns of that only at the end of its way. With a new disk, it may be waiting to be added again.
        let new_disk = match heartbeat.role {
            HeartbeatRole::Readmitting { incarnation } if incarnation != Incarnation::FOUNDING => {
                Some(incarnation)
            }
            _ => None,
        };
        if self.slots.members().has_left(peer) && new_disk.is_none() {
            return;
        }
        let distance = if is_far_and_current {
            Distance::KeepsUp
        } else if heartbeat.received.next() < self.slots.base() {
            // After a long silence, it may seem to keep up although it is far behind.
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
            round_trip_ns,
            new_disk,
        };
        let begins = leader.throttle.observe(now, peer, standing, &self.config);
        self.counters.throttles += u64::from(begins);
    }
}
