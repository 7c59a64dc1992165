//! Replicas that lack so many bytes that nobody should be made to wait for them, however few slots that is.

use crate::ids::{ReplicaId, Slot, Time};

use super::{Replica, Role};

/// That is 16 MiB by default. Up to three windows may be on their way to a replica that keeps up.
const LAG_WINDOWS_MAX: u64 = 4;
/// A replica without a vote hears of slots and asks for them, and then it is heard to have them until it has the next ones.
pub(super) const FETCH_EXCHANGES: u64 = 3;

impl Replica {
    /// Whether a peer of this leader is that far behind one that keeps up. It may or may not have a vote.
    pub(super) fn lags(&self, peer: ReplicaId) -> bool {
        let exchanges = match self.config.voters.contains(peer) {
            true => 1,
            false => FETCH_EXCHANGES,
        };
        self.is_long_to_fetch(self.held_by(peer), self.expected_of(peer, exchanges))
    }

    /// Whether the others could elect a leader and choose values without this replica's disk, and are idle.
    pub(super) fn others_keep_up(&self, now: Time) -> bool {
        let peers = self.voting_peers().iter();
        let near = peers.filter(|peer| !self.lags(*peer)).collect();
        let expected = |peer| self.expected_of(peer, 1);
        let quick = self
            .election
            .count_keeping_up(now, &self.config, near, expected);
        quick >= self.config.quorums.connected()
    }

    /// The voters that had been silent for long at the last heartbeat of this replica. One that is being readmitted is heard.
    pub(super) fn count_unheard(&self) -> usize {
        let at = self.election.heartbeat_sent_at();
        let is_away = |peer: &ReplicaId| self.peer_commit_indexes.is_away(at, *peer, &self.config);
        self.voting_peers().iter().filter(is_away).count()
    }

    /// How far a peer is known to have come.
    pub(super) fn held_by(&self, peer: ReplicaId) -> Slot {
        let reported = self.peer_commit_indexes.reported(peer);
        match &self.role {
            Role::Leader(leader) if self.config.voters.contains(peer) => {
                reported.max(leader.acknowledged_by(peer))
            }
            Role::Leader(_) | Role::Candidate(_) | Role::Follower => reported,
        }
    }

    /// Whether the slots after `held` and up to `through` are that much, or are only left as a snapshot.
    pub(super) fn is_long_to_fetch(&self, held: Slot, through: Slot) -> bool {
        let bytes_max = LAG_WINDOWS_MAX * self.config.limits.window_bytes_max as u64;
        held.next() < self.trim_floor() || self.slots.bytes_between(held, through) > bytes_max
    }
}
