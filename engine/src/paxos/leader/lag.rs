//! Whether the stream to a peer is too slow for it. See docs/decisions/68-partial-failures.md.
//!
//! A follower fetches only when nothing arrives. While its stream trickles, it falls behind by all that the leader has in memory, however
//! good its other links are. So the leader pauses such a stream, and the follower turns to a neighbour.

use crate::config::Config;
use crate::ids::{Slot, Time};
use crate::message::Heartbeat;

/// What is chosen has to arrive within the time after which the peer would fetch it, two round trips, and so many heartbeats.
const SPARE_HEARTBEATS: u64 = 6;

#[derive(Clone, Debug, Default)]
pub struct Lag {
    /// An earlier commit index of the leader, and for how long the peer has lacked it.
    goal: Slot,
    lacked_ns: u64,
    heard_at: Time,
    is_too_long: bool,
}

impl Lag {
    /// For how long the peer's heartbeats have shown that it lacks a slot which was chosen before them.
    pub fn lacked_ns(&self) -> u64 {
        self.lacked_ns
    }

    /// Takes in a heartbeat of the peer, and returns whether it had better fetch. The leader's oldest open value has waited for `waited_ns`.
    pub fn observe(
        &mut self,
        now: Time,
        heartbeat: &Heartbeat,
        (commit_index, waited_ns): (Slot, u64),
        round_trip_ns: u64,
        config: &Config,
    ) -> bool {
        let interval_ns = config.timers.heartbeat_ns;
        // The time for which it was away says nothing about its link.
        self.lacked_ns += now.since(self.heard_at).min(interval_ns);
        self.heard_at = now;
        let fetch_ns = config.timers.retransmit_ns + 2 * round_trip_ns;
        let is_late = self.lacked_ns > fetch_ns + SPARE_HEARTBEATS * interval_ns;
        if heartbeat.received >= self.goal {
            self.is_too_long &= is_late && heartbeat.received < commit_index;
            (self.goal, self.lacked_ns) = (commit_index, 0);
        } else {
            // Another source does not help if its disk is the cause.
            self.is_too_long |= is_late && heartbeat.unsynced_bytes == 0;
        }
        // A cluster that stands still may need this peer, and its neighbour may be gone.
        self.is_too_long &= waited_ns < 2 * (interval_ns + round_trip_ns);
        self.is_too_long
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Ballot, ReplicaId, ReplicaSet};
    use crate::message::HeartbeatRole;

    const MS: u64 = 1_000_000;

    /// The first heartbeat, out of 30, after which a peer that receives nothing had better fetch.
    fn paused_at(
        every_ms: u64,
        unsynced_bytes: u32,
        waited_ms: u64,
        round_trip_ms: u64,
    ) -> Option<u64> {
        let (mut lag, config) = (Lag::default(), Config::new(ReplicaId(1), 3, 0));
        let heartbeat = Heartbeat {
            ballot: Ballot::ZERO,
            role: HeartbeatRole::Follower,
            member_since: Slot::ZERO,
            heard_from: ReplicaSet::first(3),
            commit_index: Slot::ZERO,
            received: Slot::ZERO,
            stored: Slot::ZERO,
            unsynced_bytes,
            trim_floor: Slot::ZERO,
        };
        (0..30).find(|nth| {
            let (now, own) = (Time(nth * every_ms * MS), (Slot(nth + 1), waited_ms * MS));
            lag.observe(now, &heartbeat, own, round_trip_ms * MS, &config)
        })
    }

    #[test]
    fn a_stream_is_paused_only_if_it_is_the_cause_and_nobody_waits_for_it() {
        assert_eq!(paused_at(30, 0, 0, 0), Some(13));
        assert_eq!(paused_at(30, 0, 0, 90), Some(19), "a far peer");
        assert_eq!(paused_at(5_000, 0, 0, 0), Some(13), "one that was away");
        assert_eq!(paused_at(30, 4_096, 0, 0), None, "a busy disk");
        assert_eq!(paused_at(30, 0, 60, 0), None, "nothing is chosen");
    }
}
