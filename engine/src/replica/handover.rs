//! Handing leadership over, on both sides ([`crate::paxos::handover`]).

use std::cmp::Reverse;

use crate::ids::{ReplicaId, ReplicaSet, Time};
use crate::message::{Confirmation, Message, TakeOver};
use crate::output::Output;
use crate::paxos::handover::{Handover, YIELD_AFTER_NS, has_caught_up, owes_nothing, suits};
use crate::paxos::leader::Leader;
use crate::wire::client::TransferRefusal;

use super::{Replica, Role};

impl Replica {
    /// The replica that would lead next if this leader handed over now: `to`, or the most suitable one.
    pub fn successor(
        &self,
        now: Time,
        to: Option<ReplicaId>,
    ) -> Result<ReplicaId, TransferRefusal> {
        let commit_index = self.slots.commit_index();
        let leader = match &self.role {
            Role::Leader(leader) if leader.established(commit_index) => leader,
            Role::Leader(_) | Role::Candidate(_) | Role::Follower => {
                return Err(TransferRefusal::NotLeader);
            }
        };
        if leader.handover.is_some() {
            return Err(TransferRefusal::UnderWay);
        }
        let suits = |peer| {
            let place = (leader.ballot, self.expected_of(peer, 1));
            // Where disks are the limit, none is idle. One that keeps up will be idle once the open values are chosen.
            let carries_load = self.carries_load(now, leader, peer);
            match suits(peer, &self.election, now, &self.config, place, carries_load) {
                Ok(()) if self.lags(peer) => Err(TransferRefusal::Behind),
                verdict => verdict,
            }
        };
        match to {
            Some(to) if to == self.config.replica => Err(TransferRefusal::Leads),
            Some(to) if !self.voting_peers().contains(to) => Err(TransferRefusal::Unknown),
            _ if !self.could_elect(now) => Err(TransferRefusal::Nobody),
            Some(to) => suits(to).map(|()| to),
            None => {
                let suitable = self
                    .voting_peers()
                    .iter()
                    .filter(|peer| suits(*peer).is_ok());
                // Of those that are the first to acknowledge, the fastest.
                let best = suitable.max_by_key(|peer| {
                    let is_preferred = self.config.prefers(*peer)
                        && self.preference.delay_ns() == 0
                        && self.disk_works(now, leader, *peer);
                    let held = leader.acknowledged_by(*peer).min(commit_index);
                    let missed_at = self.election.missed_at(*peer, &self.config);
                    let is_on_time =
                        missed_at.is_some_and(|at| now.since(at) < self.config.timers.heartbeat_ns);
                    (
                        is_on_time,
                        // Heartbeats don't show every obstacle, such as a log that is being repaired.
                        !leader.failed_successors.contains(*peer),
                        is_preferred,
                        held,
                        Reverse(leader.latency_ns(*peer)),
                    )
                });
                best.ok_or(TransferRefusal::Nobody)
            }
        }
    }

    /// Whether enough replicas could store a promise. Fewer may be enough to choose values, and a candidate would put an end to that.
    fn could_elect(&self, now: Time) -> bool {
        self.count_writing(now, self.config.voters) >= self.config.quorums.prepare.into()
    }

    /// How many of these voters are connected and have a disk that works.
    pub(super) fn count_writing(&self, now: Time, of: ReplicaSet) -> usize {
        let config = &self.config;
        let mut writing = self.election.voters_with_disks(config).intersection(of);
        for gone in config
            .voters
            .iter()
            .filter(|voter| self.election.is_gone(*voter))
        {
            writing.remove(gone);
        }
        if self.persist.stalled(now, config.timers.election_timeout_ns) {
            writing.remove(config.replica);
        }
        self.election.count_connected(now, config, writing)
    }

    pub(super) fn begin_handover(&mut self, now: Time, to: ReplicaId) {
        if self.successor(now, Some(to)).is_err() {
            return;
        }
        if let Role::Leader(leader) = &mut self.role {
            leader.handover = Some(Handover::new(now, to));
            leader.yields_at = now.plus(YIELD_AFTER_NS);
            self.counters.handovers += 1;
        }
    }

    /// Asks the successor to take over as soon as everything is chosen and it holds all of it, or at once if that is urgent.
    pub(super) fn continue_handover(&mut self, now: Time, out: &mut Output) {
        // What a hanging disk keeps from being proposed, its clients send to the successor.
        let hangs = self
            .persist
            .stalled(now, self.config.timers.election_timeout_ns);
        let nothing_waits = self.batcher.bytes() == 0 || hangs && !self.persist.has_room();
        let commit_index = self.slots.commit_index();
        let has_fetched = |to| has_caught_up(to, &self.election, now, &self.config, commit_index);
        let is_ready = |leader: &Leader, to| {
            nothing_waits
                && leader.in_flight_slots() == 0
                && (leader.acknowledged_by(to) >= commit_index || has_fetched(to))
        };
        if let Role::Leader(leader) = &mut self.role
            && let Some(handover) = leader.handover
            && !handover.is_asked
            && (handover.is_urgent || is_ready(leader, handover.to))
        {
            let handover = leader.handover.as_mut().expect("it was just seen");
            handover.ask(now);
            leader.confirmations.void_lease();
            self.repeat_take_over(out);
        }
    }

    /// The message may be lost, so it is sent again with each heartbeat.
    pub(super) fn repeat_take_over(&self, out: &mut Output) {
        if let Role::Leader(leader) = &self.role
            && let Some(handover) = leader.handover
            && handover.is_asked
        {
            let take_over = TakeOver {
                ballot: leader.ballot,
                commit_index: self.slots.commit_index(),
                lease_void_through: leader.confirmations.void_through(),
            };
            out.send(handover.to, Message::TakeOver(take_over));
        }
    }

    /// The replica to which this leader is handing over.
    pub fn hands_over_to(&self) -> Option<ReplicaId> {
        match &self.role {
            Role::Leader(leader) => leader.handover.map(|handover| handover.to),
            Role::Candidate(_) | Role::Follower => None,
        }
    }

    /// The successor did not take over, so this leader goes on.
    pub(super) fn abandon_handover(&mut self) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(Handover { to, .. }) = leader.handover.take()
        {
            if leader.failed_successors.contains(to) {
                // The others have had their turn, and get another.
                leader.failed_successors = ReplicaSet::EMPTY;
            }
            leader.failed_successors.insert(to);
            let ballot = leader.ballot;
            self.counters.handovers_failed += 1;
            self.record_leader(ballot, Some(self.config.replica));
        }
    }

    /// Goes on to lead if the successor takes too long, and gives way if its own disk hangs, its links are slow, or the preferred leader is ready.
    pub(super) fn review_leadership(&mut self, now: Time, has_slow_links: bool) {
        let Role::Leader(leader) = &self.role else {
            return;
        };
        if let Some(handover) = leader.handover {
            if handover.is_overdue(now, leader.progress_at(), self.timeout_ns()) {
                if handover.is_asked && self.config.prefers(handover.to) {
                    self.preference.note_attempt(now);
                }
                self.abandon_handover();
            } else if handover.is_held_up(now, self.timeout_ns()) {
                self.leave_backlog_to(now, handover.to);
            }
        } else if now >= leader.excused_until && self.only_own_disk_hangs(now, leader) {
            self.counters.disk_handovers += u64::from(self.give_way(now, false));
        } else if now >= leader.excused_until && has_slow_links && self.others_keep_up(now) {
            self.counters.link_handovers += u64::from(self.give_way(now, true));
        } else if now >= leader.yields_at.plus(self.preference.delay_ns())
            && let Some(preferred) = self.config.preferred_leader
            && self.disk_works(now, leader, preferred)
        {
            self.begin_handover(now, preferred);
        }
    }

    /// Whether the disk of a peer is idle, or keeps up with a load. One that hangs would interrupt the clients in vain.
    fn disk_works(&self, now: Time, leader: &Leader, peer: ReplicaId) -> bool {
        self.carries_load(now, leader, peer)
            || owes_nothing(peer, &self.election, now, &self.config)
    }

    /// Whether values are being chosen, and a peer stores them as fast.
    fn carries_load(&self, now: Time, leader: &Leader, peer: ReplicaId) -> bool {
        let expected = self.expected_of(peer, 1);
        // Slow disks store less than one long value between two heartbeats.
        let is_choosing =
            leader.in_flight_slots() > 0 && leader.stuck_ns(now) < self.timeout_ns() / 2;
        let has_load = is_choosing || expected < self.slots.commit_index();
        has_load && leader.acknowledged_by(peer) >= expected
    }

    /// Whether this leader will soon have to stop proposing or to step down, while the others choose values without its disk.
    fn only_own_disk_hangs(&self, now: Time, leader: &Leader) -> bool {
        let timers = &self.config.timers;
        let patience_ns = match self.persist.has_much_room() {
            true => timers.election_timeout_ns.max(timers.disk_stall_ns / 2),
            false => timers.election_timeout_ns,
        };
        self.persist.stalled(now, patience_ns)
            && leader.acknowledged_by(self.config.replica) < self.slots.commit_index()
            && leader.stuck_ns(now) < patience_ns / 2
            && self.others_keep_up(now)
    }

    /// Makes the handover urgent, unless it is the successor that holds it up.
    fn leave_backlog_to(&mut self, now: Time, to: ReplicaId) {
        let (expected, could_elect) = (self.expected_of(to, 1), self.could_elect(now));
        let (election, config) = (&self.election, &self.config);
        if let Role::Leader(leader) = &mut self.role
            && could_elect
            && leader.in_flight_slots() > 0
            && leader.acknowledged_by(to) >= expected
            && suits(to, election, now, config, (leader.ballot, expected), true).is_ok()
            && let Some(handover) = &mut leader.handover
        {
            handover.is_urgent = true;
        }
    }

    pub(super) fn on_replied(&mut self, bytes: u64) {
        if let Role::Leader(leader) = &mut self.role {
            let peers = self.config.voters.without(self.config.replica);
            leader.slowdown.on_replied(bytes, peers.len());
        }
    }

    /// Begins to hand over to the most suitable replica, and returns whether there is one.
    fn give_way(&mut self, now: Time, is_urgent: bool) -> bool {
        let Ok(to) = self.successor(now, None) else {
            return false;
        };
        self.begin_handover(now, to);
        if let Role::Leader(leader) = &mut self.role
            && let Some(handover) = &mut leader.handover
        {
            handover.is_urgent = is_urgent;
            if is_urgent && self.config.prefers(self.config.replica) {
                self.preference.best_bytes_per_s = leader.slowdown.best_bytes_per_s;
            }
            leader.excused_until = now.plus(YIELD_AFTER_NS);
        }
        true
    }

    /// The leader asks this replica to take over. Whatever usually keeps it from standing while a leader is heard does not
    /// apply, but it must be able to lead.
    pub(super) fn on_take_over(&mut self, now: Time, take_over: TakeOver, out: &mut Output) {
        let TakeOver {
            ballot,
            commit_index,
            lease_void_through: number,
        } = take_over;
        // A replica that has fetched everything may have had no Accept, and so have promised the leader nothing.
        let promised = self.acceptor.promised();
        let is_heard = self.election.live_leader(now, &self.config) == Some(ballot);
        let is_current = promised == ballot || (promised < ballot && is_heard);
        let follows = matches!(self.role, Role::Follower) && is_current;
        if !follows || !self.may_promise() {
            return;
        }
        self.learn_from_leader(now, ballot, commit_index, out);
        // It may just have learned that it was removed.
        if self.config.voters.contains(self.config.replica)
            && !self.is_downloading(now)
            && !self.disk_is_stalled(now)
            && self.election.quorum_connected(now, &self.config)
        {
            self.campaign(now, Confirmation { ballot, number }, out);
        }
    }
}
