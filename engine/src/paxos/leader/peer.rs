//! The stream of values from a leader to one of its peers.

use std::collections::VecDeque;

use super::lag::Lag;
use super::patience::Patience;
use super::ramp::Ramp;
use super::routes::{Obstacles, Route};
use crate::config::Config;
use crate::flow::Flow;
use crate::ids::{ReplicaId, Slot, Time};
use crate::paxos::round_trips::NEAR_NS;
use crate::paxos::silence::Silence;
use crate::paxos::thrift::Thrift;

/// More than the frames of one slot add to its value.
const FRAMING_BYTES: usize = 128;
/// So much that is of no use may wait for a link. It is soon gone.
const STALE_BYTES_MAX: usize = 32 << 10;
/// More for a near peer would only wait for its disk, and leave the caches meanwhile.
const NEAR_BYTES_MAX: usize = 4 << 20;

/// What was sent to one peer.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    pub replica: ReplicaId,
    /// The next slot to send, if it is streaming.
    pub next: Slot,
    pub stream: Stream,
    /// Every slot below this one was sent at least once.
    pub sent_below: Slot,
    /// What was sent but not acknowledged.
    unacknowledged: VecDeque<Sent>,
    unacknowledged_bytes: usize,
    pub flow: Flow,
    pub ramp: Ramp,
    /// That of the network, or zero.
    pub round_trip_ns: u64,
    pub patience: Patience,
    pub lag: Lag,
    /// Present while another follower passes values on to it.
    pub route: Option<Route>,
    pub obstacles: Obstacles,
    /// The slot that its last heartbeat reported as received, and for how long that has not changed.
    pub received: Slot,
    pub silence: Silence,
    /// So much is waiting for its disk that nothing more is sent.
    pub disk_is_behind: bool,
    /// The same for its link.
    link_is_behind: bool,
}

/// Whether a peer gets Accepts. Otherwise it fetches values, and its heartbeats show when it has caught up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stream {
    Flowing,
    /// It may still be waiting for this slot, which was not sent. Zero: nothing is under way.
    EndedAt(Slot),
    #[default]
    Paused,
}

/// A value that was sent to a peer.
#[derive(Clone, Copy, Debug)]
struct Sent {
    slot: Slot,
    bytes: usize,
    at: Time,
    /// The latency of the peer at that time.
    expected_ns: u64,
}

impl Peer {
    pub fn new(replica: ReplicaId) -> Peer {
        Peer {
            replica,
            ..Peer::default()
        }
    }

    pub fn is_streaming(&self) -> bool {
        self.stream == Stream::Flowing
    }

    /// The maximum number of bytes that a slow peer may occupy in the leader's queues.
    pub fn has_room(&self, config: &Config) -> bool {
        !self.disk_is_behind
            && !self.link_is_behind
            && !self.is_full(config)
            && self.unacknowledged.len() < config.peer_slots_max()
    }

    /// Whether its next slot has to wait, so that it gets several at once, or gets it from a relay.
    pub fn is_withheld(&self, thrift: Option<&Thrift>) -> bool {
        match self.route {
            Some(route) => self.next >= route.first,
            None => thrift.is_some_and(|thrift| !thrift.allows(self.replica, self.next)),
        }
    }

    pub fn first_unacknowledged(&self) -> Slot {
        (self.unacknowledged.front()).map_or(self.next, |sent| sent.slot)
    }

    pub fn is_full(&self, config: &Config) -> bool {
        let bytes_max = match self.round_trip_ns > NEAR_NS {
            true => config.limits.peer_bytes_max,
            false => config.limits.peer_bytes_max.min(NEAR_BYTES_MAX),
        };
        !self.flow.has_room(self.unacknowledged_bytes, bytes_max)
    }

    pub fn sent(&mut self, slot: Slot, bytes: usize, now: Time) {
        assert_eq!(slot, self.next, "a peer is sent slots in order");
        // What only waits for its disk does not make this one late.
        if self.unacknowledged.is_empty() || slot == self.received.next() {
            self.silence = Silence::since(now);
        }
        self.next = slot.next();
        self.sent_below = self.sent_below.max(self.next);
        self.unacknowledged.push_back(Sent {
            slot,
            bytes,
            at: now,
            expected_ns: self.patience.latency_ns,
        });
        self.unacknowledged_bytes += bytes;
    }

    pub fn acknowledged(&mut self, now: Time, through: Slot) {
        while let Some(sent) = self.unacknowledged.front().copied() {
            if sent.slot > through {
                break;
            }
            self.unacknowledged.pop_front();
            self.unacknowledged_bytes -= sent.bytes;
            self.silence = Silence::since(now);
            // What the peer has fetched meanwhile seems to have arrived sooner than anything can.
            let latency_ns = now.since(sent.at).max(self.round_trip_ns);
            self.patience.latency_ns = latency_ns;
            self.patience.expected_ns = sent.expected_ns;
            self.flow.delivered(now, sent.bytes, latency_ns);
        }
    }

    /// So many bytes wait for its link. What it fetches elsewhere frees its window, although the same values still wait there. Without
    /// this limit they would pile up, and when the peer is needed, nothing new would reach it for seconds.
    pub fn note_unsent(&mut self, bytes: usize) {
        let needed = self.unacknowledged_bytes + FRAMING_BYTES * self.unacknowledged.len();
        self.link_is_behind = bytes > needed + STALE_BYTES_MAX;
        if self.link_is_behind {
            // That rate was not the link's.
            self.flow = Flow::default();
        }
    }

    pub fn rewind(&mut self, now: Time, next: Slot) {
        if let Some(route) = &mut self.route {
            route.is_broken = true;
        }
        self.next = next;
        self.stream = Stream::Flowing;
        self.unacknowledged.clear();
        self.unacknowledged_bytes = 0;
        self.silence = Silence::since(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_far_peer_gets_more_than_the_window_of_the_leader() {
        let config = Config::new(ReplicaId(1), 3, 0);
        let mebibytes = [NEAR_NS, NEAR_NS + 1].map(|round_trip_ns| {
            let mut peer = Peer {
                round_trip_ns,
                ..Peer::default()
            };
            peer.flow.ramp_bytes = 1 << 30;
            while peer.has_room(&config) {
                peer.sent(peer.next, 1 << 20, Time(0));
            }
            peer.next.0
        });
        assert_eq!(mebibytes, [4, 12]);
    }
}
