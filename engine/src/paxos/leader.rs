//! Phase 2 on the leader's side: the window, what was sent to each peer, and what a quorum has acknowledged.

mod backlogs;
mod lag;
mod patience;
mod peer;
mod pressure;
mod ramp;
mod routes;
mod slowdown;
mod streams;

use std::collections::VecDeque;

use crate::batch::Batcher;
use crate::config::Config;
use crate::entry::{Readmission, VoterChange};
use crate::flow::Flow;
use crate::ids::{Ballot, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::Value;
use crate::paxos::confirmations::Confirmations;
use crate::paxos::gathering::Gathering;
use crate::paxos::handover::{Handover, YIELD_AFTER_NS};
use crate::paxos::held::HeldByAll;
use crate::paxos::linger::Linger;
use crate::paxos::references::References;
use crate::paxos::round_trips::RoundTrips;
use crate::paxos::silence::Silence;
use crate::paxos::slot_rate::SlotRate;
use crate::paxos::thrift::Thrift;
use crate::paxos::throttle::Throttle;
use crate::quorum::Tally;
use peer::Peer;
use routes::Routes;
use slowdown::Slowdown;

/// A batch has at most this part of what may be in flight, so that several are, and each arrives soon.
const BATCHES_IN_FLIGHT: usize = 4;
/// Requests are admitted for about this long ahead of the proposals, once the rate is known.
const INTAKE_NS: u64 = 250_000_000;
/// As many bytes of them may wait in any case, so that a burst after a quiet time is not refused.
const INTAKE_BYTES_MIN: usize = 256 << 10;

#[derive(Clone, Debug)]
pub struct Leader {
    pub ballot: Ballot,
    /// The next slot to propose.
    next: Slot,
    /// The slot of this leader's first no-op. Once it is chosen, everything before it is chosen as well, and clients
    /// are served.
    barrier: Slot,
    /// What this leader recovered and has not proposed yet, because it waits for a change of voters or for its disk.
    pub recovered: VecDeque<Value>,
    pub references: References,
    /// The slot of a change of voters that is proposed and not chosen yet. Nothing is proposed above it.
    change: Option<Slot>,
    tally: Tally,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    peers: Vec<Peer>,
    /// From proposal to choice.
    flow: Flow,
    pub slowdown: Slowdown,
    thrift: Option<Thrift>,
    pub routes: Routes,
    /// The time since something was last chosen, a replica that is needed came closer, or this leadership began.
    silence: Silence,
    pub slot_rate: SlotRate,
    pub gathering: Gathering,
    pub linger: Linger,
    pub throttle: Throttle,
    pub confirmations: Confirmations,
    pub held: HeldByAll,
    /// A change of voters that waits until every slot is chosen ([`crate::members`], rule 1).
    pub waiting_change: Option<VoterChange>,
    /// A readmission that waits likewise, and the commit index of its replica.
    pub readmission: Option<(Readmission, Slot)>,
    /// Present while this leader hands over and takes nothing in.
    pub handover: Option<Handover>,
    /// When it gives way to the preferred leader, if that is another one.
    pub yields_at: Time,
    /// Before this time, it does not hand over because of its disk or its links.
    pub excused_until: Time,
    /// The replicas that were to take over and did not.
    pub failed_successors: ReplicaSet,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    slot: Slot,
    bytes: usize,
    proposed_at: Time,
}

impl Leader {
    /// A leader that proposes from slot `next` on and is established once `barrier` is chosen.
    pub fn new(ballot: Ballot, config: &Config, now: Time, next: Slot, barrier: Slot) -> Leader {
        let peers = config.voters.without(config.replica);
        Leader {
            ballot,
            next,
            barrier,
            recovered: VecDeque::new(),
            references: References::default(),
            change: None,
            tally: Tally::default(),
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            peers: peers.iter().map(Peer::new).collect(),
            flow: Flow::default(),
            slowdown: Slowdown::new(now),
            thrift: Thrift::new(config, now),
            routes: Routes::default(),
            silence: Silence::since(now),
            slot_rate: SlotRate::new(now, next.previous()),
            gathering: Gathering::new(&config.timers),
            linger: Linger::default(),
            throttle: Throttle::default(),
            confirmations: Confirmations::default(),
            held: HeldByAll::default(),
            waiting_change: None,
            readmission: None,
            handover: None,
            yields_at: now.plus(YIELD_AFTER_NS),
            excused_until: now,
            failed_successors: ReplicaSet::EMPTY,
        }
    }

    pub fn progress_at(&self) -> Time {
        self.silence.began_at()
    }

    pub fn note_progress(&mut self, now: Time) {
        if now >= self.progress_at() {
            self.silence = Silence::since(now);
        }
    }

    /// How long values have been in flight without any being chosen.
    pub fn stuck_ns(&self, now: Time) -> u64 {
        self.in_flight.front().map_or(0, |oldest| {
            now.since(oldest.proposed_at.max(self.progress_at()))
        })
    }

    /// This replica was suspended, so there may be acknowledgements that it has not read yet.
    pub fn on_pause(&mut self, gap_ns: u64) {
        // After an idle time, the wait began with the proposal.
        if let Some(oldest) = self.in_flight.front() {
            self.note_progress(oldest.proposed_at);
        }
        self.silence.excuse(gap_ns);
        if let Some(handover) = &mut self.handover {
            handover.on_pause(gap_ns);
        }
        self.throttle.on_pause(gap_ns);
        self.slowdown.on_pause(gap_ns);
        for peer in &mut self.peers {
            peer.silence.excuse(gap_ns);
        }
    }

    pub fn next(&self) -> Slot {
        self.next
    }

    pub fn established(&self, commit_index: Slot) -> bool {
        commit_index >= self.barrier
    }

    pub fn in_flight_slots(&self) -> u64 {
        self.in_flight.len() as u64
    }

    /// Every slot up to this one is durable at this replica.
    pub fn acknowledged_by(&self, replica: ReplicaId) -> Slot {
        self.tally.through(replica)
    }

    /// How long the last value took that this peer has acknowledged.
    pub fn latency_ns(&self, peer: ReplicaId) -> u64 {
        let mut peers = self.peers.iter();
        let found = peers.find(|known| known.replica == peer);
        found.map_or(u64::MAX, |peer| peer.patience.latency_ns)
    }

    /// Whether another value may be proposed. This is self-clocking: with few slots in flight, batches leave
    /// immediately and grow while they wait, so that throughput comes from batch size and not from depth
    /// (hashicorp/raft#541). The depth follows the length of the path, and the bytes in flight follow its rate.
    pub fn has_room(&self, config: &Config) -> bool {
        self.has_room_for(0, config)
    }

    /// The same for a value of this length. A long one has no need to grow, and only waits for room in bytes.
    pub fn has_room_for(&self, bytes: usize, config: &Config) -> bool {
        // Clients that were told of a slot do not wait for the disks, so their next commands should not either.
        let told = self.in_flight.front().map_or(0, |oldest| {
            self.held.told().next().0.saturating_sub(oldest.slot.0)
        });
        let slots =
            (self.flow.window_slots(bytes, config) + told).min(config.limits.window_slots_max);
        let bytes_max = config.limits.window_bytes_max;
        !self.is_draining()
            && self.change.is_none()
            && self.in_flight_slots() < slots
            && self.flow.has_room(self.in_flight_bytes, bytes_max)
    }

    /// No batch has a deadline until [`Leader::lets_go`] is asked again. Returns whether one has waited in vain for the rest of a burst.
    pub fn end_waits(&mut self, now: Time, batcher: &Batcher) -> bool {
        self.linger.end_wait();
        self.throttle.end_wait();
        self.gathering.observe(now, batcher, self.in_flight_bytes)
    }

    /// Whether what is waiting is proposed now if it has room. It may wait for more requests, or for a peer that catches up.
    pub fn lets_go(&mut self, now: Time, batcher: &Batcher, config: &Config) -> bool {
        // During a handover, all clients wait until the intake is empty.
        if self.handover.is_none() && !self.throttle.lets_go(now, config) {
            return false;
        }
        let is_full = batcher.is_full();
        // The wait is short only compared with a sync, and a client that does not wait for one may be the very one whose request seems to be missing.
        let has_gathered = is_full
            || self.held.is_waiting()
            || self.gathering.lets_go(now, batcher, self.in_flight_bytes);
        has_gathered && self.linger.lets_go(now, config.timers.linger_ns, is_full)
    }

    /// Whether a value about the members waits for the open slots. No further one is opened meanwhile, or it might wait for ever.
    pub fn is_draining(&self) -> bool {
        self.waiting_change.is_some() || self.readmission.is_some()
    }

    /// Whether a change of voters is proposed and not chosen yet.
    pub fn awaits_change(&self) -> bool {
        self.change.is_some()
    }

    /// The value just proposed changes who votes.
    pub fn note_change(&mut self) {
        self.change = Some(self.next.previous());
    }

    /// The voters have changed. Who has left gets no more values from here; who is new gets them when its heartbeats
    /// show where to begin.
    pub fn follow_voters(&mut self, now: Time, config: &Config) {
        // Another quorum may be slower for any leader.
        self.slowdown = Slowdown::new(now);
        let peers = config.voters.without(config.replica);
        self.peers.retain(|peer| peers.contains(peer.replica));
        for replica in peers.iter() {
            if self.peers.iter().all(|peer| peer.replica != replica) {
                self.peers.push(Peer::new(replica));
            }
        }
        if let Some(thrift) = &mut self.thrift {
            thrift.on_new_voters();
        }
        self.end_routes(now);
        self.routes.voters = ReplicaSet::EMPTY;
    }

    pub fn follow_round_trips(&mut self, now: Time, round_trips: &RoundTrips, config: &Config) {
        for peer in &mut self.peers {
            peer.round_trip_ns = round_trips.ns(peer.replica);
            peer.flow.ramp_bytes = peer.ramp.observe(now, round_trips.get(peer.replica));
        }
        // Values are chosen at the pace of the farthest link that a quorum needs.
        let mut streams: Vec<&Peer> = self
            .peers
            .iter()
            .filter(|peer| peer.is_streaming())
            .collect();
        let queues = streams
            .iter()
            .filter_map(|peer| round_trips.queue_ns(peer.replica));
        if let (Some(thrift), Some(queue_ns)) = (&mut self.thrift, queues.max()) {
            thrift.follow_queue(queue_ns);
            self.routes.pressure.queue_ns = queue_ns;
        }
        streams.sort_by_key(|peer| peer.round_trip_ns);
        let needed = streams.len().min(usize::from(config.quorums.accept) - 1);
        let ramp_bytes = needed.checked_sub(1).and_then(|last| {
            // One that is hardly farther may do that sooner, as when the other one has had an outage.
            let limit_ns = streams[last].round_trip_ns + streams[last].round_trip_ns / 4;
            let equals = streams[last..]
                .iter()
                .filter(|peer| peer.round_trip_ns <= limit_ns);
            equals.map(|peer| peer.flow.ramp_bytes).max()
        });
        self.flow.ramp_bytes = ramp_bytes.unwrap_or(0);
    }

    fn window_bytes(&self, config: &Config) -> usize {
        self.flow.window_bytes(config.limits.window_bytes_max)
    }

    /// The length of a batch at which it is better to begin another one.
    pub fn batch_bytes(&self, config: &Config) -> usize {
        let bytes = self.window_bytes(config) / BATCHES_IN_FLIGHT;
        let pace = self.throttle.pace();
        pace.map_or(bytes, |pace| bytes.min(pace.batch_bytes.max(1)))
    }

    /// The length at which a heavy burst is divided. Batches that linger are not: each part would wait by itself, and a queue would form.
    pub fn part_bytes(&self, config: &Config) -> usize {
        match config.timers.linger_ns {
            0 => self.gathering.part_bytes(),
            _ => config.limits.batch_bytes_max,
        }
    }

    /// How many bytes of admitted requests should wait at most.
    pub fn intake_bytes(&self, config: &Config) -> usize {
        let intake_bytes_max = config.limits.intake_bytes_max;
        let bytes = match self.throttle.pace() {
            Some(pace) => Some(pace.bytes_within(INTAKE_NS)),
            None => self.flow.bytes_within(INTAKE_NS),
        };
        // While a long link grows, its rate says little about what it will carry in a moment.
        let least = match self.flow.ramp_bytes {
            0 => INTAKE_BYTES_MIN,
            _ => INTAKE_BYTES_MIN.max(config.limits.window_bytes_max),
        };
        bytes.map_or(intake_bytes_max, |bytes| {
            bytes.max(least).min(intake_bytes_max)
        })
    }

    /// Requests wait because enough is in flight.
    pub fn note_full(&mut self, now: Time) {
        self.flow.note_full(now);
    }

    /// Records a proposal and returns the peers that get it now. The others get it later: they have fallen behind, are
    /// not needed for a quorum, or may need only a reference.
    pub fn propose(&mut self, now: Time, bytes: usize, config: &Config) -> (Slot, ReplicaSet) {
        let slot = self.next;
        self.next = slot.next();
        let has_holder = slot <= self.barrier && self.references.has_holder(slot);
        // What does not travel says nothing about the rate of the path.
        let bytes = if has_holder { 0 } else { bytes };
        self.in_flight.push_back(InFlight {
            slot,
            bytes,
            proposed_at: now,
        });
        self.in_flight_bytes += bytes;
        self.gathering.on_proposed(now);
        self.throttle.on_proposed(now, bytes, config);
        if let Some(thrift) = &mut self.thrift {
            thrift.on_proposed(now, slot, bytes);
        }
        self.plan_routes(now, slot, bytes, config);
        let mut to = ReplicaSet::EMPTY;
        for peer in &mut self.peers {
            if has_holder || peer.is_withheld(self.thrift.as_ref()) {
                continue;
            }
            if peer.is_full(config) {
                peer.flow.note_full(now);
            }
            if peer.is_streaming() && peer.next == slot && peer.has_room(config) {
                peer.sent(slot, bytes, now);
                to.insert(peer.replica);
            }
        }
        (slot, to)
    }

    /// Records a cumulative acknowledgement and returns the resulting commit index.
    pub fn on_accepted(
        &mut self,
        now: Time,
        from: ReplicaId,
        through: Slot,
        config: &Config,
    ) -> Slot {
        assert!(
            through < self.next,
            "{from} acknowledged {through}, but {} is the next to propose",
            self.next
        );
        self.tally.acknowledge(from, through);
        if let Some(peer) = self.peer_mut(from) {
            peer.acknowledged(now, through);
            // It has fetched the others.
            peer.next = peer.next.max(through.next());
        }
        self.tally.chosen(config.voters, config.quorums.accept)
    }

    /// Whether something would be chosen if this replica had accepted everything.
    pub fn waits_for_itself(&self, config: &Config, commit_index: Slot) -> bool {
        let (voters, quorum) = (config.voters, config.quorums.accept);
        self.tally.chosen_with(config.replica, voters, quorum) > commit_index
    }

    /// Frees the window up to the commit index, and measures the length of the path. Returns how long the newest value
    /// took, if it is one that was proposed after this leader was established.
    pub fn on_chosen(&mut self, now: Time, commit_index: Slot) -> Option<u64> {
        self.silence = Silence::since(now);
        self.change.take_if(|slot| *slot <= commit_index);
        let (mut took_ns, routed) = (None, self.routed());
        let direct = self.peers.len() - routed.len();
        while let Some(front) = self.in_flight.front().copied() {
            if front.slot > commit_index {
                break;
            }
            self.in_flight.pop_front();
            self.in_flight_bytes -= front.bytes;
            (self.slowdown).on_chosen(front.bytes, routed.len(), self.peers.len());
            let latency_ns = now.since(front.proposed_at);
            self.flow.delivered(now, front.bytes, latency_ns);
            let shortest_ns = self.flow.shortest_latency_ns();
            (self.gathering.byte_time).note(front.bytes, latency_ns, shortest_ns);
            took_ns = (front.slot > self.barrier).then_some(latency_ns);
        }
        let took_ns = took_ns?;
        self.gathering.on_chosen(took_ns);
        if let Some(thrift) = &mut self.thrift {
            let peers = self.peers.iter().map(|peer| peer.replica);
            let voters = peers.filter(|peer| self.tally.through(*peer) >= commit_index);
            let voters: ReplicaSet = voters.collect();
            // One that has got a route since can't be counted on for the next value.
            let are_direct = voters.iter().all(|voter| !routed.contains(voter));
            self.routes.voters = if are_direct {
                voters
            } else {
                ReplicaSet::EMPTY
            };
            let are_some = are_direct && voters.iter().count() < direct;
            thrift.on_chosen(now, took_ns, are_some.then_some(voters));
        }
        Some(took_ns)
    }

    fn peer_mut(&mut self, replica: ReplicaId) -> Option<&mut Peer> {
        self.peers.iter_mut().find(|peer| peer.replica == replica)
    }

    /// The window extends from the commit index to the next slot, without gaps.
    pub fn check(&self, commit_index: Slot) {
        let last = Slot(commit_index.0 + self.in_flight_slots());
        assert_eq!(
            self.next,
            last.next(),
            "{} slots are in flight above the commit index {commit_index}",
            self.in_flight_slots()
        );
        assert!(
            self.in_flight
                .front()
                .is_none_or(|front| front.slot == commit_index.next()),
            "the window does not start after the commit index {commit_index}"
        );
    }
}

#[cfg(test)]
mod tests;
