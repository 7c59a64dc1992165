//! What the network knows about the links to the peers: how long they are, and what waits for them.

use super::Driver;
use crate::ids::{REPLICAS_MAX, ReplicaSet, Time};
use crate::replica::Input;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Asks the network, once for each heartbeat.
    pub(super) fn look_at_links(&mut self, now: Time) {
        if now < self.links_at {
            return;
        }
        let config = self.replica.config();
        self.links_at = now.plus(config.timers.heartbeat_ns);
        for peer in ReplicaSet::first(REPLICAS_MAX)
            .without(config.replica)
            .iter()
        {
            if let Some(round_trip) = self.network.round_trip(peer) {
                let input = Input::RoundTrip { peer, round_trip };
                self.replica.step(now, input, &mut self.out);
            }
            if self.replica.leads() && self.replica.config().voters.contains(peer) {
                let bytes = self.network.unsent_bytes(peer);
                self.replica
                    .step(now, Input::Unsent { peer, bytes }, &mut self.out);
            }
        }
        if self.replica.leads() {
            let bytes = self.network.replied_bytes();
            (self.replica).step(now, Input::Replied { bytes }, &mut self.out);
            let bytes = self.network.interface_bytes();
            (self.replica).step(now, Input::Interface { bytes }, &mut self.out);
        }
    }
}
