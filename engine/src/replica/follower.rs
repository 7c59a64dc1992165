//! The replica as acceptor and learner, whoever leads.

use crate::config::FETCHES_PER_TURN_MAX;
use crate::ids::{Ballot, ReplicaId, Slot, Time};
use crate::message::{
    Accept, Chosen, Fetch, Heartbeat, HeartbeatRole, Message, Prepare, Record, Reject, unpinned,
};
use crate::output::{LeaderEnd, Output, ReadForPeer};
use crate::paxos::acceptor::{AcceptVerdict, AheadLimit, PrepareVerdict};
use crate::paxos::election::is_far_behind;
use crate::paxos::fetches::FETCH_SLOTS_MAX;

use super::{Replica, Role};

impl Replica {
    pub(super) fn on_prepare(
        &mut self,
        now: Time,
        from: ReplicaId,
        prepare: Prepare,
        out: &mut Output,
    ) {
        let ballot = prepare.ballot;
        self.see_ballot(ballot);
        if !self.may_promise() {
            self.acceptor.counters.votes_withheld += 1;
            return;
        }
        if ballot > self.acceptor.promised() && self.has_live_leader_besides(now, from, &prepare) {
            self.counters.candidates_ignored += 1;
            return;
        }
        if ballot > self.acceptor.promised() && !self.persist.has_room_for_promise() {
            // Each candidacy costs a record, and the disk is not accepting any.
            self.counters.promises_without_room += 1;
            return;
        }
        match self.acceptor.prepare(ballot) {
            PrepareVerdict::Reject => self.reject(from, out),
            PrepareVerdict::Promise => {
                self.note_candidate(&prepare);
                if prepare.successor_of != Ballot::ZERO && self.config.prefers(from) {
                    self.preference.note_attempt(now);
                }
                self.step_down_below(now, ballot);
                let lsn = self.persist.append(now, Record::Promised { ballot }, out);
                self.acceptor.hold_promise(from, lsn);
                self.election.defer_campaign(now, &self.config);
                // A leader streams only what it has in memory, and a follower keeps little there.
                if prepare.commit_index > self.slots.commit_index() {
                    self.fetch_if_behind(now, 0, prepare.commit_index, out);
                }
            }
            PrepareVerdict::Repeat => {
                if !self.acceptor.holds_promise_to(from) && !self.acceptor.is_promise_under_way(now)
                {
                    self.acceptor.hold_promise(from, self.persist.appended());
                }
                self.release(now, out);
            }
        }
    }

    /// Whether a candidacy comes too late: it was begun while nobody led, or by a replica that has gone deaf since, and a
    /// leader is at work. A candidate that has to replace this leader, because it promised a higher ballot, says so with a
    /// rejection (Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 4.2.3, on disruptive servers). So does one
    /// that the leader itself has asked to take over.
    fn has_live_leader_besides(&self, now: Time, candidate: ReplicaId, prepare: &Prepare) -> bool {
        match &self.role {
            Role::Leader(leader) => {
                leader.ballot != prepare.successor_of
                    && self.election.quorum_connected(now, &self.config)
            }
            Role::Candidate(_) => false,
            Role::Follower => {
                let leader = self.election.live_leader(now, &self.config);
                leader.is_some_and(|ballot| {
                    ballot.replica != candidate && ballot != prepare.successor_of
                })
            }
        }
    }

    /// Ends this replica's candidacy or leadership at a lower ballot.
    fn step_down_below(&mut self, now: Time, ballot: Ballot) {
        let own = match &self.role {
            Role::Follower => return,
            Role::Candidate(candidate) => candidate.ballot,
            Role::Leader(leader) => leader.ballot,
        };
        if own < ballot {
            self.step_down(now, LeaderEnd::Outvoted);
        }
    }

    pub(super) fn reject(&mut self, to: ReplicaId, out: &mut Output) {
        let promised = self.acceptor.promised();
        self.send(to, Message::Reject(Reject { promised }), out);
    }

    #[inline(never)]
    pub(super) fn on_accept(
        &mut self,
        now: Time,
        from: ReplicaId,
        mut accept: Accept,
        out: &mut Output,
    ) {
        let (ballot, commit_index) = (accept.ballot, accept.commit_index);
        self.see_ballot(ballot);
        if !self.is_member() {
            self.acceptor.counters.votes_withheld += 1;
            self.election.on_leader(now, ballot, &self.config);
            return self.learn_from_leader(now, ballot, commit_index, out);
        }
        let own = from == self.config.replica;
        let ahead = if own {
            AheadLimit::NONE
        } else {
            let repair = self.repair.as_ref();
            let is_taken = repair.is_some_and(|repair| repair.has_chosen_record(accept.slot));
            let has_room = self.persist.has_room() && !is_taken;
            AheadLimit::of(&self.config, has_room)
        };
        let promised = self.acceptor.promised();
        if !own && ballot > promised && !self.persist.has_room_for_promise() {
            self.counters.promises_without_room += 1;
            return;
        }
        let appended = self.persist.appended();
        // Whatever raises the promise gets the next record, so that no acknowledgement at that ballot is sent before
        // it.
        let after = if ballot > promised {
            appended.next()
        } else {
            appended
        };
        let verdict = self.acceptor.accept(&accept, &self.slots, after, ahead);
        if verdict == AcceptVerdict::Reject {
            return self.reject(from, out);
        }
        if !own && from == ballot.replica {
            self.step_down_below(now, ballot);
            self.election.on_leader(now, ballot, &self.config);
        }
        if verdict != AcceptVerdict::Accept && ballot > promised {
            // The promise was raised without a value whose record would carry it.
            self.persist.append(now, Record::Promised { ballot }, out);
        }
        if verdict == AcceptVerdict::Accept && !own {
            accept.value = unpinned(accept.value);
        }
        self.answer_accept(now, verdict, accept, out);
        if !own {
            self.learn_from_leader(now, ballot, commit_index, out);
        }
    }

    /// Writes an accepted value, and repeats the previous acknowledgement.
    fn answer_accept(
        &mut self,
        now: Time,
        verdict: AcceptVerdict,
        accept: Accept,
        out: &mut Output,
    ) {
        match verdict {
            AcceptVerdict::Accept => {
                let (slot, ballot, value) = (accept.slot, accept.ballot, accept.value.clone());
                // The earlier slots are chosen, or accepted at this ballot, so the leader's word holds for them. Changes of the
                // voters rely on this record saying so (`crate::members`, rule 3).
                let told = accept.commit_index.min(slot.previous());
                let record = Record::Accepted(Accept {
                    commit_index: self.slots.commit_index().max(told),
                    ..accept
                });
                let lsn = self.persist.append(now, record, out);
                self.slots.accept(slot, ballot, value, lsn);
                self.acceptor.hold_accepted(slot, lsn);
                // Even if a later leader is known: no slot that the record calls chosen may be written again.
                self.advance_to(now, told, out);
            }
            AcceptVerdict::Duplicate => {
                self.release(now, out);
                if let Some((to, message)) = self.acceptor.acknowledgement(&self.slots) {
                    self.send(to, message, out);
                }
            }
            // What is missing is reported at the end of the turn.
            AcceptVerdict::OutOfOrder
            | AcceptVerdict::TooFarAhead
            | AcceptVerdict::NoRoom
            | AcceptVerdict::Reject => {}
        }
    }

    /// Values accepted at the leader's ballot, up to the slot that the leader reports as chosen, are the chosen
    /// values.
    pub(super) fn learn_from_leader(
        &mut self,
        now: Time,
        ballot: Ballot,
        chosen: Slot,
        out: &mut Output,
    ) {
        let commit_index = self.slots.commit_index();
        self.learner
            .observe_leader_commit(now, ballot, chosen, commit_index);
        self.advance_by_leader(now, out);
    }

    pub(super) fn advance_by_leader(&mut self, now: Time, out: &mut Output) {
        let commit_index = self.slots.commit_index();
        let (ballot, chosen) = self.learner.by_leader();
        let through = chosen.min(self.acceptor.received(ballot, commit_index));
        self.advance_to(now, through, out);
    }

    fn advance_to(&mut self, now: Time, through: Slot, out: &mut Output) {
        if through > self.slots.commit_index() {
            self.slots.advance(through, out);
            self.learner.progressed(now, through);
            self.follow_voters(now);
            self.end_repair();
        }
    }

    pub(super) fn on_heartbeat(
        &mut self,
        now: Time,
        from: ReplicaId,
        heartbeat: Heartbeat,
        out: &mut Output,
    ) {
        let ballot = heartbeat.ballot;
        let commit_index = heartbeat.commit_index;
        self.see_ballot(ballot);
        self.tell_of_removal(now, from, &heartbeat, out);
        self.note_standing(now, from, &heartbeat);
        match heartbeat.role {
            // It has no vote and no connection that a leader could rely on.
            HeartbeatRole::Readmitting { incarnation } => {
                if commit_index < self.slots.members().since(from) {
                    self.nonvoters.note_fetching(now, from, incarnation);
                }
                self.tell_of_addition(now, from, commit_index, out);
                return self.readmit(now, from, incarnation, commit_index, out);
            }
            HeartbeatRole::Newcomer => return self.answer_newcomer(from, out),
            HeartbeatRole::Leader
            | HeartbeatRole::Follower
            | HeartbeatRole::Candidate
            | HeartbeatRole::Elected
            | HeartbeatRole::Leaderless => {}
        }
        self.check_only_founder(now, from, heartbeat.member_since);
        if self.slots.members().is_former(from, heartbeat.member_since) {
            // It finds out through what it fetches.
            self.counters.former_lives_ignored += 1;
            return;
        }
        if let Role::Leader(leader) = &mut self.role {
            leader.on_heartbeat(now, from, &heartbeat, &self.slots, &self.config);
            self.send_unstreamed(from, out);
        }
        self.learner
            .observe_commit_index(now, commit_index, self.slots.commit_index());
        let (role, led_at) = (heartbeat.role, self.election.led_at(from));
        self.counters.heartbeats_late += u64::from(self.election.is_late(now, from, &self.config));
        self.election.on_heartbeat(now, from, heartbeat);
        if role == HeartbeatRole::Leaderless {
            self.repeat_ignored_prepare(now, from, ballot, out);
        }
        if role != HeartbeatRole::Leader {
            return self.note_role(now, from, (role, ballot), commit_index);
        }
        self.on_leader_heartbeat(now, from, ballot, commit_index, out);
        if led_at != Some(ballot) {
            // Until it was established, it ignored such questions.
            self.repeat_read_question(now, out);
        }
    }

    /// What follows from the role of a peer that is no established leader.
    fn note_role(
        &mut self,
        now: Time,
        from: ReplicaId,
        (role, ballot): (HeartbeatRole, Ballot),
        commit_index: Slot,
    ) {
        match role {
            // There is a leader at a higher ballot, so any leadership of this replica has ended, whether or not it was
            // told.
            HeartbeatRole::Follower => self.step_down_below(now, ballot),
            HeartbeatRole::Candidate if self.is_in_the_way(now, from, commit_index) => {}
            HeartbeatRole::Candidate if ballot >= self.acceptor.promised() => {
                self.election.defer_campaign(now, &self.config);
            }
            // Clients are sent there, because it answers queries already. It sends no values while it waits, for longer than an election
            // timeout if leases are long, and whoever replaced it would have to wait again.
            HeartbeatRole::Elected if ballot >= self.acceptor.promised() => {
                if ballot >= self.leadership.ballot {
                    self.step_down_below(now, ballot);
                    self.election.on_leader(now, ballot, &self.config);
                }
                self.election.defer_campaign(now, &self.config);
                self.record_leader(ballot, Some(from));
            }
            HeartbeatRole::Leaderless => {
                let promised = self.acceptor.promised();
                (self.election).on_leaderless(now, (from, ballot), promised, &self.config);
            }
            HeartbeatRole::Leader
            | HeartbeatRole::Candidate
            | HeartbeatRole::Elected
            | HeartbeatRole::Readmitting { .. }
            | HeartbeatRole::Newcomer => {}
        }
    }

    /// Notes how far a peer has come, whether or not it has a vote.
    fn note_standing(&mut self, now: Time, from: ReplicaId, heartbeat: &Heartbeat) {
        let (commit_index, own) = (heartbeat.commit_index, self.slots.commit_index());
        self.wait_for_laggard(now, from, commit_index);
        self.peer_commit_indexes
            .observe(now, from, commit_index, own);
        // A replica that is being added has no vote until it has fetched what follows its snapshot.
        let keeps_up =
            self.peer_commit_indexes.keeps_up(from) || !self.is_long_to_fetch(commit_index, own);
        self.retention
            .observe_peer(now, from, commit_index, keeps_up);
        self.review_throttle(now, from, heartbeat);
        if !self.config.voters.contains(from) {
            self.nonvoters.on_heartbeat(now, from, heartbeat);
        }
    }

    /// Whether a candidate has to fetch for longer than the others need to elect one of themselves.
    fn is_in_the_way(&self, now: Time, candidate: ReplicaId, commit_index: Slot) -> bool {
        let config = &self.config;
        let others = self.election.voters_with_disks(config).without(candidate);
        let own = self.slots.commit_index();
        (is_far_behind(commit_index, own, config) || self.is_long_to_fetch(commit_index, own))
            && self.election.count_connected(now, config, others) >= config.quorums.connected()
    }

    fn on_leader_heartbeat(
        &mut self,
        now: Time,
        from: ReplicaId,
        ballot: Ballot,
        commit_index: Slot,
        out: &mut Output,
    ) {
        // Whoever has led had the promises of a quorum. If that was a peer's mistake, this replica would wait for a leader that does
        // not exist, until an election goes beyond its ballot.
        let promised = self.acceptor.promised().max(self.leadership.ballot);
        if ballot < promised {
            // It does not know that it has been deposed.
            return self.send(from, Message::Reject(Reject { promised }), out);
        }
        self.step_down_below(now, ballot);
        self.election.on_leader(now, ballot, &self.config);
        self.record_leader(ballot, Some(ballot.replica));
        if self.config.prefers(from) {
            self.preference.note_leading(now);
        }
        self.learn_from_leader(now, ballot, commit_index, out);
        self.start_voting(now, ballot, commit_index, out);
        self.settle_repair(now, ballot, commit_index, out);
    }

    pub(super) fn on_fetch(&mut self, now: Time, from: ReplicaId, fetch: Fetch, out: &mut Output) {
        let through = fetch.through.min(self.slots.commit_index());
        let first = fetch.from.max(Slot(1));
        if first > through {
            return;
        }
        if first < self.acceptor.trim_floor() {
            return self.offer_snapshot(now, from, first, out);
        }
        if out.fetches_answered >= FETCHES_PER_TURN_MAX {
            // Each is a few bytes, and asks for a megabyte. Its sender will ask again.
            self.counters.fetches_dropped += 1;
            return;
        }
        self.counters.fetches_served += 1;
        if first < self.slots.base() {
            // Only slots that left memory, and are therefore durable. For later slots the WAL may hold an older value
            // that was accepted but never chosen.
            out.reads.push(ReadForPeer {
                to: from,
                from: first,
                through: through.min(self.slots.base().previous()),
            });
            return self.offer_if_far_behind(now, from, first, out);
        }
        let bytes_max = self.config.limits.fetch_bytes_max;
        let last = through.min(Slot(first.0 + FETCH_SLOTS_MAX - 1));
        let values = self.slots.run(first, last, bytes_max);
        out.fetches_answered += 1;
        out.send(
            from,
            Message::Chosen(Chosen {
                from: first,
                values,
            }),
        );
    }

    pub(super) fn heartbeat_role(&self, now: Time) -> HeartbeatRole {
        match &self.role {
            Role::Leader(leader) if leader.established(self.slots.commit_index()) => {
                HeartbeatRole::Leader
            }
            Role::Leader(_) if self.awaits_leases() => HeartbeatRole::Elected,
            Role::Leader(_) | Role::Candidate(_) => HeartbeatRole::Candidate,
            Role::Follower if self.newcomer.is_some() => HeartbeatRole::Newcomer,
            Role::Follower if !self.is_member() => HeartbeatRole::Readmitting {
                incarnation: self.readmission_incarnation(),
            },
            Role::Follower if self.election.live_leader(now, &self.config).is_some() => {
                HeartbeatRole::Follower
            }
            Role::Follower => HeartbeatRole::Leaderless,
        }
    }

    pub(super) fn heartbeat(&self, now: Time, role: HeartbeatRole) -> Heartbeat {
        let ballot = match (&self.role, self.election.live_leader(now, &self.config)) {
            (Role::Leader(leader), _) => leader.ballot,
            (Role::Candidate(candidate), _) => candidate.ballot,
            (Role::Follower, Some(leader)) => leader,
            (Role::Follower, None) => self.acceptor.promised(),
        };
        let commit_index = self.slots.commit_index();
        Heartbeat {
            ballot,
            role,
            member_since: self.acceptor.member_since(&self.slots),
            heard_from: self.election.heard_from(now, &self.config),
            commit_index,
            received: self.acceptor.received(ballot, commit_index),
            stored: self.slots.stored(),
            unsynced_bytes: u32::try_from(self.persist.unsynced_bytes()).unwrap_or(u32::MAX),
            trim_floor: self.acceptor.trim_floor(),
        }
    }

    pub(super) fn send_heartbeat(&mut self, now: Time, out: &mut Output) {
        let role = self.heartbeat_role(now);
        if !self.election.heartbeat_due(now, role, &self.config) {
            return;
        }
        let heartbeat = self.heartbeat(now, role);
        out.broadcast(self.audience(now), Message::Heartbeat(heartbeat));
        self.repeat_confirmation(out);
        self.repeat_read_question(now, out);
        self.repeat_take_over(out);
        // Nothing follows a lost last acknowledgement that would make up for it, so it is repeated.
        let acknowledgement = self.acceptor.acknowledgement(&self.slots);
        if let (Role::Follower, Some((to, message))) = (&self.role, acknowledgement) {
            self.send(to, message, out);
        }
        self.election.heartbeat_sent(now, role, &self.config);
    }
}
