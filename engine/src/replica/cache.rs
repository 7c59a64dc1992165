//! Freeing chosen values ([`crate::paxos::cache`]).

use crate::ids::{ReplicaId, Slot, Time};

use super::{Replica, Role};

impl Replica {
    /// Frees the chosen values that no peer is likely to fetch, and those for which there is no room.
    pub(super) fn evict(&mut self, now: Time) {
        let known = &self.peer_commit_indexes;
        let acknowledged = |peer| match &self.role {
            Role::Leader(leader) => leader.acknowledged_by(peer),
            Role::Follower | Role::Candidate(_) => Slot::ZERO,
        };
        // A peer that is away and lacks more than memory has will begin with the WAL anyway.
        let may_ask = |peer: &ReplicaId| {
            known.reported(*peer).max(acknowledged(*peer)).next() >= self.slots.base()
                || !known.is_away(now, *peer, &self.config)
        };
        let nonvoters = self.nonvoters.heard(now, &self.config);
        let peers = self
            .voting_peers()
            .iter()
            .chain(nonvoters.iter())
            .filter(may_ask)
            .collect();
        let slots_max = known.slots_to_keep(peers, self.slots.commit_index(), acknowledged);
        let bytes_max = match &self.role {
            // What a candidate learns after its Prepare is not fetched by the others, so it has to stream that.
            Role::Leader(_) | Role::Candidate(_) => self.config.limits.cache_bytes_max,
            Role::Follower => {
                (known.follower_bytes_max(now, peers, &self.config)).max(self.relay_bytes(now))
            }
        };
        self.slots
            .evict(bytes_max, slots_max, self.persist.durable());
    }
}
