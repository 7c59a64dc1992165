//! Which chosen values stay in memory: those that some peer may still ask for.
//!
//! The others are freed long before the cache is full. Their memory then takes the next values while the processor still has it at
//! hand. Nothing about safety depends on this: the WAL has them all.

use crate::ids::{REPLICAS_MAX, ReplicaId, ReplicaSet, Slot};

/// Chosen values kept in memory for lagging peers, regardless of their size.
pub const CACHE_SLOTS_MAX: u64 = 65_536;

/// The commit index in the last heartbeat of each peer. It goes back when a peer has restarted or lost its disk.
#[derive(Clone, Debug, Default)]
pub struct PeerCommitIndexes([Slot; REPLICAS_MAX as usize + 1]);

impl PeerCommitIndexes {
    pub fn observe(&mut self, peer: ReplicaId, commit_index: Slot) {
        self.0[usize::from(peer.0)] = commit_index;
    }

    /// How many of the slots up to `commit_index` are worth keeping for these peers. One that is silent holds on to everything
    /// after its last heartbeat.
    pub fn slots_to_keep(&self, peers: ReplicaSet, commit_index: Slot) -> u64 {
        let known = peers.iter().map(|peer| self.0[usize::from(peer.0)]);
        let lowest = known.fold(commit_index, Slot::min);
        (commit_index.0 - lowest.0).min(CACHE_SLOTS_MAX)
    }
}
