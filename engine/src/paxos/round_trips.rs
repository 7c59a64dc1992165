//! How far away the peers are. See docs/decisions/67-uneven-clusters.md.
//!
//! Nothing about safety depends on this. It only decides whom to ask, how much delay to expect, and who wins a tie.

use crate::config::Config;
use crate::ids::{REPLICAS_MAX, ReplicaId};

/// Shorter round trips limit no transfer, and on a busy machine their differences are mostly noise.
const NEAR_NS: u64 = 5_000_000;
/// No path on which a cluster works is longer.
const LONGEST_NS: u64 = 10_000_000_000;

/// The shortest round trip to each peer, as the network has last reported it. One that it has never reported is zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundTrips([u64; REPLICAS_MAX as usize + 1]);

impl RoundTrips {
    pub fn set(&mut self, peer: ReplicaId, round_trip_ns: u64) {
        self.0[usize::from(peer.0)] = round_trip_ns.min(LONGEST_NS);
    }

    pub fn ns(&self, peer: ReplicaId) -> u64 {
        self.0[usize::from(peer.0)]
    }

    /// Whether this peer is not much farther away than the nearest of `all`.
    pub fn is_near(&self, peer: ReplicaId, all: impl Iterator<Item = ReplicaId>) -> bool {
        let nearest_ns = all.map(|each| self.ns(each)).min();
        self.ns(peer) <= NEAR_NS + 2 * nearest_ns.unwrap_or(0)
    }

    /// Whether some voters are far away, and this replica has a quorum without them. Those that are down count, since they usually return.
    pub fn is_central(&self, config: &Config) -> bool {
        let peers = config.voters.without(config.replica);
        let all = || peers.iter().map(|peer| self.ns(peer));
        let near = all().filter(|ns| (1..=NEAR_NS).contains(ns)).count();
        near + 1 >= config.quorums.connected() && all().any(|ns| ns > NEAR_NS)
    }
}
