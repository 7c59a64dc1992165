//! Which followers get their values from a *relay*, and when the leader asks for that. See docs/decisions/99-relays.md.
//!
//! A leader's interface carries a copy of each value for each follower, while those of the followers send next to nothing. So when that
//! interface is full, a follower that no quorum needs gets its values from one that has voted for them, once they are chosen ([`crate::paxos::relay`]).
//! Quorums take no detour, unlike those of PigPaxos (Charapko, Ailijiang, Demirbas, SIGMOD 2021).
//!
//! An acceptor takes slots only in order, and values on one way may overtake those on the other. So the first relayed value waits until the
//! direct ones are acknowledged, and when a route ends, the direct stream begins with the first value that is not.

use super::Leader;
use super::peer::Peer;
use super::pressure::Pressure;
use crate::config::Config;
use crate::ids::{ReplicaId, ReplicaSet, Slot, Time, earliest};
use crate::message::{Message, Relay};
use crate::output::Output;
use crate::paxos::relay::KEPT_HEARTBEATS;
use crate::paxos::round_trips::NEAR_NS;
use crate::paxos::slots::Slots;
use crate::paxos::thrift::Thrift;
use crate::quorum::Tally;

/// Routes last for so many of the times that a value usually takes, and for so many heartbeats at least. Then all followers compete again.
const LIFE_VALUES: u64 = 128;
const LIFE_HEARTBEATS: u64 = 8;
/// A route has failed when its follower has lacked a chosen value for more heartbeats than this. That is before it would fetch the value.
const LATE_HEARTBEATS: u64 = 2;
/// It has failed as well when so many in a row have delivered nothing until a value was overdue. A single one usually had a relay that stalled.
const FRUITLESS_ROUTES_MAX: u32 = 3;
/// After a failure, a follower gets no route for as long as one lasts at least. Each failure in a row doubles that, up to this power of two.
const PAUSE_DOUBLINGS_MAX: u32 = 8;
/// A failure that comes so many heartbeats after the last pause is the first of another row.
const FORGIVEN_HEARTBEATS: u64 = 32;

/// What decides whether routes may begin, and when all of them end.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    /// The followers whose votes chose the last value.
    pub voters: ReplicaSet,
    /// All followers compete for this slot, so no route begins until it is chosen.
    contested: Slot,
    /// Present since the first of the current routes began.
    ends_at: Option<Time>,
    pub pressure: Pressure,
    /// Routes that have failed since this was last taken.
    pub failures: u64,
}

/// The way of values to one follower.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    via: ReplicaId,
    /// The first slot that takes it.
    pub first: Slot,
    /// Of the values for which the relay has not been asked yet.
    bytes: usize,
    asked_at: Time,
    /// The relay has been told of it.
    is_announced: bool,
    /// The follower has reported a gap, or has received nothing for long.
    pub is_broken: bool,
}

/// What keeps a follower from having a route.
#[derive(Clone, Copy, Debug, Default)]
pub struct Obstacles {
    /// The replicas that it hears.
    pub heard: ReplicaSet,
    /// Routes that an overdue value has ended before they delivered anything, since the last one that did.
    fruitless_routes: u32,
    failures: u32,
    paused_until: Time,
    /// When a route last failed for which it was the relay. Either of the two may have been the cause.
    failed_as_relay_at: Time,
}

impl Leader {
    /// The value of `slot` is about to be sent. Routes begin with it, or all followers compete for it.
    pub(super) fn plan_routes(&mut self, now: Time, slot: Slot, bytes: usize, config: &Config) {
        let Some(thrift) = &self.thrift else {
            return;
        };
        let life_ns = (LIFE_VALUES * thrift.usual_ns()).max(life_ns_min(config));
        self.routes.pressure.on_proposed(now, bytes, config);
        let is_over = self.routes.ends_at.is_some_and(|at| at <= now);
        if is_over || !self.routes.pressure.wants_relays(config) {
            return self.end_routes(now);
        }
        let oldest = self.in_flight.front().map_or(slot, |open| open.slot);
        if oldest > self.routes.contested {
            while let Some((index, via)) = self.find_route(now) {
                self.peers[index].route = Some(Route::new(via, slot, now));
                self.routes.ends_at.get_or_insert(now.plus(life_ns));
            }
        }
        for route in self.peers.iter_mut().filter_map(|peer| peer.route.as_mut()) {
            route.bytes += bytes;
        }
    }

    /// A follower that no quorum needs, by its place among the peers, and a relay for it. No relay serves two: it would be the next bottleneck.
    fn find_route(&self, now: Time) -> Option<(usize, ReplicaId)> {
        let is_fit = |peer: &Peer| {
            peer.is_streaming() && peer.route.is_none() && peer.round_trip_ns <= NEAR_NS
        };
        let is_taken = |replica| self.peers.iter().any(|peer| peer.via() == Some(replica));
        let voters = self.routes.voters;
        let idle = self.peers.iter().enumerate().filter(|(_, peer)| {
            is_fit(peer)
                && !voters.contains(peer.replica)
                && !is_taken(peer.replica)
                && now >= peer.obstacles.paused_until
                && peer.lag.lacked_ns() == 0
        });
        let mut found = idle.filter_map(|(index, peer)| {
            let relays = self.peers.iter().filter(|relay| {
                is_fit(relay)
                    && voters.contains(relay.replica)
                    && !is_taken(relay.replica)
                    && relay.obstacles.heard.contains(peer.replica)
                    && peer.obstacles.heard.contains(relay.replica)
            });
            let relay = relays.min_by_key(|relay| relay.obstacles.failed_as_relay_at)?;
            Some((index, relay.replica))
        });
        found.next()
    }

    /// Ends the routes that do not work, and asks the relays of the others for what is due. Returns whether all have ended because a value is overdue.
    pub(super) fn serve_routes(
        &mut self,
        now: Time,
        slots: &Slots,
        config: &Config,
        out: &mut Output,
    ) -> bool {
        let (Some(thrift), Some(_)) = (&self.thrift, self.routes.ends_at) else {
            return false;
        };
        let oldest = self.in_flight.front();
        if oldest.is_some_and(|open| now.since(open.proposed_at) > thrift.overdue_ns()) {
            self.review_routes(now, |peer| peer.review_short_route(now, config));
            self.end_routes(now);
            return true;
        }
        self.review_routes(now, |peer| peer.review_route(now, slots, config));
        self.ask_relays(now, slots, config, out);
        if self.routed().is_empty() {
            self.routes.ends_at = None;
        }
        false
    }

    /// `review` is called for each follower with a route, and returns whether that has failed.
    fn review_routes(&mut self, now: Time, mut review: impl FnMut(&mut Peer) -> bool) {
        for index in 0..self.peers.len() {
            if let Some(via) = self.peers[index].via()
                && review(&mut self.peers[index])
            {
                self.routes.failures += 1;
                if let Some(relay) = self.peer_mut(via) {
                    relay.obstacles.failed_as_relay_at = now;
                }
            }
        }
    }

    fn ask_relays(&mut self, now: Time, slots: &Slots, config: &Config, out: &mut Output) {
        let Some(thrift) = &mut self.thrift else {
            return;
        };
        // The question then travels with the new value, and the relay sends while it waits for its disk.
        let has_proposed = (self.in_flight.back()).is_some_and(|open| open.proposed_at == now);
        for peer in &mut self.peers {
            if let Some(route) = peer.route
                && let through = route.through(slots.commit_index(), &self.tally)
                && let Some(from) =
                    peer.take_backlog((now, has_proposed), through, thrift, slots, config)
            {
                let relay = Relay {
                    ballot: self.ballot,
                    to: peer.replica,
                    kept_from: peer.first_unacknowledged().max(route.first).min(from),
                    from,
                    count: peer.next.0.saturating_sub(from.0) as u32,
                };
                out.send(route.via, Message::Relay(relay));
            }
        }
    }

    /// When [`Leader::serve_routes`] has something to do although nothing arrives.
    pub(super) fn routes_deadline(&self, commit_index: Slot, config: &Config) -> Option<Time> {
        let thrift = self.thrift.as_ref()?;
        self.routes.ends_at?;
        // As in thrift, a value that is overdue sooner is not worth a timer.
        let patience_ns = (thrift.overdue_ns() + 1).max(thrift.interval_ns());
        let oldest = self.in_flight.front();
        let waiting = self.peers.iter().filter_map(|peer| {
            let route = peer.route?;
            let through = route.through(commit_index, &self.tally);
            (peer.can_be_relayed(through, config)).then_some(route.asked_at)
        });
        earliest(&[
            oldest.map(|open| open.proposed_at.plus(patience_ns)),
            waiting.min().map(|at| at.plus(2 * thrift.interval_ns())),
        ])
    }

    /// Somebody waits for what these followers hold, and will probably do so again.
    pub(super) fn pause_routes(&mut self, now: Time, awaited: ReplicaSet, config: &Config) {
        for peer in &mut self.peers {
            if awaited.contains(peer.replica) {
                peer.obstacles.pause(now, config);
                peer.end_route(now);
            }
        }
    }

    /// Every follower is sent its values directly, at least until all that are proposed now are chosen.
    pub(super) fn end_routes(&mut self, now: Time) {
        if self.routes.ends_at.take().is_some() {
            self.routes.contested = self.next.previous();
            self.peers.iter_mut().for_each(|peer| peer.end_route(now));
        }
    }

    /// The followers that have a route.
    pub(super) fn routed(&self) -> ReplicaSet {
        let routed = self.peers.iter().filter(|peer| peer.route.is_some());
        routed.map(|peer| peer.replica).collect()
    }
}

impl Route {
    /// The last slot that its relay can send. In a larger cluster, values may be chosen before the relay has them.
    fn through(&self, commit_index: Slot, tally: &Tally) -> Slot {
        commit_index.min(tally.through(self.via))
    }

    fn new(via: ReplicaId, first: Slot, now: Time) -> Route {
        Route {
            via,
            first,
            bytes: 0,
            asked_at: now,
            is_broken: false,
            is_announced: false,
        }
    }
}

impl Obstacles {
    fn pause(&mut self, now: Time, config: &Config) {
        self.paused_until = self.paused_until.max(now.plus(life_ns_min(config)));
    }

    fn note_failure(&mut self, now: Time, config: &Config) {
        if now.since(self.paused_until) > FORGIVEN_HEARTBEATS * config.timers.heartbeat_ns {
            self.failures = 0;
        }
        let doublings = self.failures.min(PAUSE_DOUBLINGS_MAX);
        self.paused_until = now.plus(life_ns_min(config) << doublings);
        self.failures = doublings + 1;
        self.fruitless_routes = 0;
    }
}

impl Peer {
    fn via(&self) -> Option<ReplicaId> {
        self.route.map(|route| route.via)
    }

    /// Ends its route if that is of no use any more. Returns whether it has failed.
    fn review_route(&mut self, now: Time, slots: &Slots, config: &Config) -> bool {
        let Some(route) = self.route else {
            return false;
        };
        let heartbeat_ns = config.timers.heartbeat_ns;
        let lacks_values = route.is_broken
            || self.lag.lacked_ns() > LATE_HEARTBEATS * heartbeat_ns
            || self.next < slots.base();
        // If its disk has no room, the relay is not even asked.
        let is_owed = route.is_broken || self.received.next() < self.next || self.has_room(config);
        let has_failed = lacks_values && is_owed && self.has_all_before(&route);
        // The relay is about to forget it.
        let is_idle = now.since(route.asked_at) > KEPT_HEARTBEATS / 2 * heartbeat_ns;
        if has_failed {
            self.obstacles.note_failure(now, config);
        } else if lacks_values {
            self.obstacles.pause(now, config);
        }
        if lacks_values || is_idle || !self.is_streaming() {
            self.end_route(now);
        }
        has_failed
    }

    /// Its route is about to end because a value is overdue, maybe too soon for its heartbeats to show a lag. Returns whether it has failed.
    fn review_short_route(&mut self, now: Time, config: &Config) -> bool {
        let is_fruitless = self.route.is_some_and(|route| {
            route.first < self.next && self.first_unacknowledged() <= route.first
        });
        self.obstacles.fruitless_routes += u32::from(is_fruitless);
        let has_failed = self.obstacles.fruitless_routes >= FRUITLESS_ROUTES_MAX;
        if has_failed {
            self.obstacles.note_failure(now, config);
        }
        has_failed
    }

    fn end_route(&mut self, now: Time) {
        let Some(route) = self.route.take() else {
            return;
        };
        let first = self.first_unacknowledged();
        if first > route.first {
            self.obstacles.fruitless_routes = 0;
        }
        // What only waits for its disk may have left memory here, which would end the stream.
        let lacked = first.max(self.received.next());
        if self.is_streaming() && route.first.max(lacked) < self.next {
            self.rewind(now, lacked);
        }
    }

    /// Whether its next value is not beyond `through`, has room, and cannot overtake one that was sent directly.
    fn can_be_relayed(&self, through: Slot, config: &Config) -> bool {
        self.route.is_some_and(|route| {
            self.has_all_before(&route) && self.next <= through && self.has_room(config)
        })
    }

    /// Whether it has acknowledged all values that were sent directly. Until then, the relay is not to blame for what it lacks.
    fn has_all_before(&self, route: &Route) -> bool {
        self.first_unacknowledged() >= route.first
    }

    /// Counts the values that are due as sent, and returns the first of their slots. A new route begins without any, so that the relay keeps them.
    fn take_backlog(
        &mut self,
        (now, has_proposed): (Time, bool),
        through: Slot,
        thrift: &mut Thrift,
        slots: &Slots,
        config: &Config,
    ) -> Option<Slot> {
        let mut route = self.route?;
        let waited_ns = now.since(route.asked_at);
        let is_due = has_proposed && thrift.is_complete(waited_ns, route.bytes)
            || waited_ns >= 2 * thrift.interval_ns();
        let (from, mut backlog_bytes) = (self.next.max(route.first), 0);
        while is_due && self.can_be_relayed(through, config) {
            let bytes = slots.get(self.next).map_or(0, |entry| entry.value.len());
            backlog_bytes += bytes;
            self.sent(self.next, bytes, now);
        }
        if self.is_full(config) {
            self.flow.note_full(now);
        }
        if self.next > from {
            thrift.note_backlog(backlog_bytes);
        } else if route.is_announced {
            return None;
        }
        route.bytes = route.bytes.saturating_sub(backlog_bytes);
        (route.asked_at, route.is_announced) = (now, true);
        self.route = Some(route);
        Some(from)
    }
}

fn life_ns_min(config: &Config) -> u64 {
    LIFE_HEARTBEATS * config.timers.heartbeat_ns
}
