//! Telling the protocol how far away its peers are.

use super::Driver;
use crate::ids::{REPLICAS_MAX, ReplicaSet, Time};
use crate::replica::Input;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Asks the network, once for each heartbeat.
    pub(super) fn take_round_trips(&mut self, now: Time) {
        if now < self.round_trips_at {
            return;
        }
        let config = self.replica.config();
        self.round_trips_at = now.plus(config.timers.heartbeat_ns);
        for peer in ReplicaSet::first(REPLICAS_MAX)
            .without(config.replica)
            .iter()
        {
            if let Some(time_ns) = self.network.round_trip_ns(peer) {
                let input = Input::RoundTrip { peer, time_ns };
                self.replica.step(now, input, &mut self.out);
            }
        }
    }
}
