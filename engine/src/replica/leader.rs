//! The replica as proposer: candidacy, Phase 1, and proposals.

use crate::entry::VoterChange;
use crate::ids::{Ballot, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{
    Accept, AcceptByReference, Accepted, Confirmation, Message, Prepare, Promise, Reject, Value,
    unpinned,
};
use crate::output::{LeaderEnd, Output};
use crate::paxos::candidate::{Candidate, Phase1};
use crate::paxos::election::Candidacy;
use crate::paxos::leader::Leader;
use crate::paxos::silence::Silence;

use super::{Replica, Role};

impl Replica {
    pub(super) fn campaign_if_due(&mut self, now: Time, out: &mut Output) {
        let is_voter = self.config.voters.contains(self.config.replica);
        if !is_voter || !self.may_promise() || self.is_downloading(now) {
            return self.election.defer_campaign_if_due(now, &self.config);
        }
        let candidacy = Candidacy {
            promised: self.acceptor.promised(),
            commit_index: self.slots.commit_index(),
            last: self.slots.last(),
            disk_stalled: self.disk_is_stalled(now),
        };
        if self.election.should_campaign(now, &self.config, candidacy) {
            self.campaign(now, Confirmation::default(), out);
        }
    }

    /// Whether this replica could not store its own promise either, so that the others would wait for it.
    pub(super) fn disk_is_stalled(&self, now: Time) -> bool {
        let patience_ns = self.config.timers.election_timeout_ns;
        self.persist.stalled(now, patience_ns) || !self.persist.has_room()
    }

    /// Becomes a candidate. The new ballot is first promised by this replica itself, and the others are asked only
    /// when that is durable, so that it cannot use the ballot again after a restart (phxpaxos#145). The leader of
    /// `successor_of`, if it is not zero, has asked for it, and has given up its lease as far as that says.
    pub(super) fn campaign(&mut self, now: Time, successor_of: Confirmation, out: &mut Output) {
        let seen = self.round_seen.max(self.acceptor.promised().round);
        // A far replica often stands before it can know of this one, and would then lead slowly for good.
        let rounds = 1 + self.election.round_trips.centrality(&self.config);
        // When all rounds are used up, there can be no more candidates: having no leader is better than using a ballot
        // twice.
        let Some(round) = seen.checked_add(rounds) else {
            return self.election.defer_campaign(now, &self.config);
        };
        self.counters.elections += 1;
        self.election.campaign_begun();
        let ballot = Ballot {
            round,
            replica: self.config.replica,
        };
        let mut candidate = Candidate::new(ballot, now);
        candidate.successor_of = successor_of;
        self.role = Role::Candidate(candidate);
        let prepare = Prepare {
            ballot,
            commit_index: self.slots.commit_index(),
            successor_of: successor_of.ballot,
        };
        self.to_self.push_back(Message::Prepare(prepare));
        self.deliver_to_self(now, out);
    }

    pub(super) fn on_promise(
        &mut self,
        now: Time,
        from: ReplicaId,
        promise: Promise,
        out: &mut Output,
    ) {
        match &mut self.role {
            Role::Candidate(candidate) if candidate.ballot == promise.ballot => {
                if !candidate.can_do_without_omitted(&promise, self.slots.commit_index()) {
                    return self.counters.references_unknown += 1;
                }
                if from == self.config.replica && !candidate.announced {
                    candidate.announced = true;
                    candidate.wait = Silence::since(now);
                }
                self.learner.observe_commit_index(
                    now,
                    promise.commit_index,
                    self.slots.commit_index(),
                );
                self.election
                    .observe_promise(from, promise.commit_index, promise.trim_floor);
                let omitted = promise.omitted;
                candidate.on_promise(now, from, promise);
                if let Some(prefix) = omitted {
                    self.learn_from_prefix(now, prefix, out);
                }
                self.ask_for_promises(now, out);
                self.continue_phase1(now, out);
            }
            Role::Leader(leader) if leader.ballot == promise.ballot => {
                // Too late for the quorum, but it shows what this peer holds, and where its stream has to start.
                leader.references.on_late_promise(from, &promise);
                let next = promise.commit_index.next();
                if next >= self.slots.base() && !leader.streams_to(from) {
                    leader.stream_from(now, from, next);
                }
            }
            Role::Follower | Role::Candidate(_) | Role::Leader(_) => {}
        }
    }

    /// Sends the Prepare to everyone who has not answered, once this replica's own promise is durable.
    fn ask_for_promises(&mut self, now: Time, out: &mut Output) {
        let peers = self.voting_peers();
        let Role::Candidate(candidate) = &mut self.role else {
            return;
        };
        if !candidate.announced || now < candidate.ask_at {
            return;
        }
        // Not with every heartbeat: a promise contains everything open, and repeated ones would queue up on a slow
        // connection.
        candidate.ask_at = now.plus(self.config.timers.retransmit_ns);
        self.send_prepare(peers, out);
    }

    /// Sends the Prepare to those of `peers` that have not answered.
    pub(super) fn send_prepare(&self, peers: ReplicaSet, out: &mut Output) {
        let Role::Candidate(candidate) = &self.role else {
            return;
        };
        let prepare = Prepare {
            ballot: candidate.ballot,
            commit_index: self.slots.commit_index(),
            successor_of: candidate.successor_of.ballot,
        };
        let promised = candidate.promised(self.slots.members());
        let missing = peers
            .iter()
            .filter(|peer| !promised.contains(*peer))
            .collect();
        self.send_holdings(prepare.ballot, missing, out);
        out.broadcast(missing, Message::Prepare(prepare));
    }

    pub(super) fn continue_phase1(&mut self, now: Time, out: &mut Output) {
        let Role::Candidate(candidate) = &mut self.role else {
            return;
        };
        let commit_index = self.slots.commit_index();
        match candidate.progress(self.config.quorums, self.slots.members(), commit_index) {
            Phase1::Waiting => {}
            Phase1::Behind { .. } => {
                self.fetch_if_behind(now, 0, Slot(u64::MAX), out);
                self.after_answers(now, commit_index, out);
            }
            Phase1::BelowTrimFloor => {
                // Trap 7: nothing may be proposed without those slots. Another replica may lead while the snapshot
                // arrives.
                self.counters.prepare_below_trim_floor += 1;
                self.fetch_if_behind(now, 0, Slot(u64::MAX), out);
                self.step_down(now, LeaderEnd::Outvoted);
                self.election.defer_campaign(now, &self.config);
            }
            Phase1::Recovered(values) => self.lead(now, values, out),
        }
    }

    /// Phase 1 is complete. Proposes everything that may have been chosen, fills the gaps, and finishes with a no-op.
    /// Once that no-op is chosen, this replica has everything that earlier leaders chose. Behind a change of voters there
    /// is no no-op: nothing above it can have been chosen, and a replica that it adds votes only when it is chosen itself.
    fn lead(&mut self, now: Time, mut values: Vec<Value>, out: &mut Output) {
        let Role::Candidate(mut candidate) = std::mem::replace(&mut self.role, Role::Follower)
        else {
            unreachable!("only a candidate becomes leader");
        };
        self.counters.leaderships += 1;
        self.counters.take_overs += u64::from(candidate.successor_of.ballot != Ballot::ZERO);
        self.end_download(out);
        self.fetches.clear();
        let commit_index = self.slots.commit_index();
        let last = Slot(commit_index.0 + values.len() as u64);
        (candidate.references).restrict(commit_index, last, self.learner.by_leader());
        if values.last().and_then(VoterChange::decode).is_none() {
            values.push(Value::new());
        }
        self.wait_for_leases(now, &candidate, &values);
        let next = commit_index.next();
        let barrier = Slot(next.0 + values.len() as u64 - 1);
        let mut leader = Leader::new(candidate.ballot, &self.config, now, next, barrier);
        for (replica, promised_at) in candidate.commit_indexes(self.slots.members()) {
            // It may have caught up since its promise.
            let reported = self.peer_commit_indexes.reported(replica).min(commit_index);
            let mut firsts = [promised_at, reported].map(Slot::next).into_iter();
            if let Some(first) = firsts.find(|first| *first >= self.slots.base()) {
                leader.stream_from(now, replica, first);
            }
        }
        leader.follow_round_trips(now, &self.election.round_trips, &self.config);
        leader.slowdown.best_bytes_per_s = std::mem::take(&mut self.preference.best_bytes_per_s);
        leader.recovered = values.into_iter().map(unpinned).collect();
        leader.references = candidate.references;
        let ballot = leader.ballot;
        self.role = Role::Leader(leader);
        if self.awaits_leases() {
            self.record_leader(ballot, Some(self.config.replica));
        }
        self.propose_recovered(now, out);
    }

    /// Proposes what Phase 1 found, up to the next change of voters that is not chosen yet. It waits for the disk like any other
    /// value: earlier leaders may have had far wider windows.
    pub(super) fn propose_recovered(&mut self, now: Time, out: &mut Output) {
        while let Role::Leader(leader) = &mut self.role
            && self.persist.has_room()
            && !leader.awaits_change()
            && let Some(value) = leader.recovered.pop_front()
        {
            self.propose(now, value, out);
        }
    }

    /// Whether anything depends on the disk of this replica. A leader that is ahead of the others needs theirs first.
    pub fn awaits_disk(&self) -> bool {
        let Role::Leader(leader) = &self.role else {
            return true;
        };
        let commit_index = self.slots.commit_index();
        !self.persist.has_room() || leader.waits_for_itself(&self.config, commit_index)
    }

    pub(super) fn propose(&mut self, now: Time, value: Value, out: &mut Output) {
        let Role::Leader(leader) = &mut self.role else {
            unreachable!("only a leader proposes");
        };
        self.counters.proposals += 1;
        self.counters.no_ops += u64::from(value.is_empty());
        let (slot, to) = leader.propose(now, value.len(), &self.config);
        let accept = Accept {
            ballot: leader.ballot,
            slot,
            commit_index: self.slots.commit_index(),
            value,
        };
        if VoterChange::decode(&accept.value).is_some() {
            leader.note_change();
        }
        out.broadcast(to, Message::Accept(accept.clone()));
        self.to_self.push_back(Message::Accept(accept));
        self.deliver_to_self(now, out);
    }

    #[inline(never)]
    pub(super) fn propose_batches(&mut self, now: Time, out: &mut Output) {
        while let Role::Leader(leader) = &mut self.role {
            let is_overdue = leader.end_waits(now, &self.batcher);
            self.counters.gather_timeouts += u64::from(is_overdue);
            if !self.persist.has_room() {
                if self.batcher.bytes() > 0 {
                    self.tenure.throttled(now, leader.in_flight_slots() == 0);
                }
                return;
            }
            self.tenure.has_room(now);
            if !leader.has_room_for(self.batcher.next_bytes(), &self.config) {
                if self.batcher.bytes() > 0 {
                    leader.note_full(now);
                }
                return;
            }
            self.batcher.aim_at(leader.batch_bytes(&self.config));
            self.batcher.divide_at(leader.part_bytes(&self.config));
            if self.batcher.bytes() > 0 && !leader.lets_go(now, &self.batcher, &self.config) {
                return;
            }
            let Some(value) = self.batcher.take() else {
                return;
            };
            self.propose(now, value, out);
        }
    }

    /// Sends peers the values they lack, because they lag or because these were withheld, as far as each one's window allows.
    pub(super) fn serve_lagging(&mut self, now: Time, out: &mut Output) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        // Those who wait until every replica holds their commands, or for a successor, would wait for what is withheld.
        let needs_all =
            leader.held.is_wanted(self.slots.commit_index()) || leader.handover.is_some();
        if needs_all {
            leader.release(now, self.config.voters, &self.config);
        }
        let is_timeout = leader.release_due(now, &self.slots, &self.config, out);
        self.counters.thrift_timeouts += u64::from(is_timeout);
        self.counters.routes_failed += std::mem::take(&mut leader.routes.failures);
        while let Some((to, slot)) = leader.next_for(&self.config, &self.slots) {
            let entry = self
                .slots
                .get(slot)
                .expect("a streaming peer's next slot is in memory");
            let (ballot, commit_index) = (leader.ballot, self.slots.commit_index());
            if let Some(accepted_at) = leader.references.take(to, slot) {
                let reference = AcceptByReference {
                    ballot,
                    slot,
                    commit_index,
                    accepted_at,
                };
                leader.sent(now, to, slot, 0);
                self.counters.accepts_by_reference += 1;
                out.send(to, Message::AcceptByReference(reference));
                continue;
            }
            let accept = Accept {
                ballot,
                slot,
                commit_index,
                value: entry.value.clone(),
            };
            let is_repeated = leader.sent(now, to, slot, accept.value.len());
            self.counters.accepts_resent += u64::from(is_repeated);
            out.backlog_from.get_or_insert(out.messages.len());
            out.send(to, Message::Accept(accept));
        }
    }

    #[inline(never)]
    pub(super) fn on_accepted(
        &mut self,
        now: Time,
        from: ReplicaId,
        accepted: Accepted,
        out: &mut Output,
    ) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if accepted.ballot != leader.ballot || accepted.through >= leader.next() {
            return;
        }
        if !self.slots.members().is_current(from, accepted.member_since) {
            self.counters.former_lives_ignored += 1;
            return;
        }
        let chosen = leader.on_accepted(now, from, accepted.through, &self.config);
        self.choose(now, chosen, out);
    }

    /// A quorum has accepted every slot up to this one. They do not count as chosen as long as an earlier leader may answer
    /// queries without knowing of them.
    pub(super) fn choose(&mut self, now: Time, chosen: Slot, out: &mut Output) {
        if chosen > self.slots.commit_index()
            && self.leases.others_until().is_none()
            && let Role::Leader(leader) = &mut self.role
        {
            let ballot = leader.ballot;
            self.slots.advance(chosen, out);
            self.learner.progressed(now, chosen);
            if let Some(took_ns) = leader.on_chosen(now, chosen) {
                self.tenure.succeeded(took_ns);
                self.election.succeeded();
            }
            self.follow_voters(now);
            if self.serves() {
                self.record_leader(ballot, Some(self.config.replica));
            }
            self.answer_waiting_reads(out);
        }
    }

    pub(super) fn on_reject(&mut self, now: Time, reject: Reject) {
        self.see_ballot(reject.promised);
        let own = match &self.role {
            Role::Follower => return,
            Role::Candidate(candidate) => candidate.ballot,
            Role::Leader(leader) => leader.ballot,
        };
        if reject.promised > own {
            let is_by_successor = self.hands_over_to() == Some(reject.promised.replica);
            self.step_down(now, LeaderEnd::Outvoted);
            if is_by_successor {
                self.election.defer_campaign(now, &self.config);
            }
        }
    }

    pub(super) fn on_candidate_deadline(&mut self, now: Time, out: &mut Output) {
        let Role::Candidate(candidate) = &self.role else {
            return;
        };
        let promised = candidate.promised(self.slots.members());
        let fetching = promised.len() >= usize::from(self.config.quorums.prepare);
        if fetching
            && self
                .election
                .has_lost_source(now, &self.config, self.slots.commit_index())
        {
            // Another round gets promises from the living only, and these list what it lacks.
            self.step_down(now, LeaderEnd::Outvoted);
            return self.election.hasten_campaign(now, &self.config);
        }
        let timers = &self.config.timers;
        let hopeless = if fetching {
            // The first answer has to wait until its link has grown.
            let cold_ns = self.election.round_trips.longest_cold_ns(&self.config);
            self.learner.behind_ns(now) >= self.timeout_ns() + cold_ns
        } else if candidate.announced {
            candidate.wait.ns(now) >= self.election.patience_ns(&self.config)
        } else {
            // Its own promise is not durable yet.
            candidate.wait.ns(now) >= timers.disk_stall_ns
        };
        if hopeless {
            return self.step_down(now, LeaderEnd::Outvoted);
        }
        self.ask_for_promises(now, out);
        self.continue_phase1(now, out);
    }

    /// A leader must hear a quorum, its disk must make progress, it must get established, and its proposals must get
    /// chosen. It has been waiting for the latter for `waiting_ns`.
    pub(super) fn on_leader_deadline(&mut self, now: Time, established: bool, waiting_ns: u64) {
        let first_ns = self.config.timers.disk_stall_ns;
        let round_trips = &self.election.round_trips;
        let progress_ns = round_trips.progress_ns(&self.config);
        let patience_ns = self.tenure.patience_ns(now, progress_ns);
        if self.persist.unsynced_bytes() < self.config.limits.unsynced_bytes_max / 2 {
            self.tenure.kept_up();
        }
        if self.persist.stalled(now, first_ns) {
            self.counters.disk_stalls += 1;
            self.step_down(now, LeaderEnd::DiskStalled);
            self.election.defer_campaign(now, &self.config);
        } else if !self.election.quorum_connected(now, &self.config) && !self.hears_quorum_soon(now)
        {
            self.step_down(now, LeaderEnd::Disconnected);
        } else if !established
            && self
                .election
                .is_outvoted(now, &self.config, self.promised())
        {
            // If its values were lost, no Reject tells it so. It would ignore every candidate until its patience is over.
            self.step_down(now, LeaderEnd::Outvoted);
        } else if !established && waiting_ns >= patience_ns {
            self.retire(now, LeaderEnd::NoProgress);
        } else if established && waiting_ns >= patience_ns {
            // A quorum hears it, and yet its values are not chosen. Another leader may have more success.
            self.counters.progress_stalls += 1;
            self.retire(now, LeaderEnd::NoProgress);
        } else if self.tenure.holds_others_up(now, patience_ns) && self.others_keep_up(now) {
            self.counters.disk_handovers += 1;
            self.retire(now, LeaderEnd::DiskSlow);
        }
    }

    /// A voter has come as far as `reached`. If no quorum can do without those who are catching up, their progress is this leader's:
    /// another one would have to wait for them too, and each election interrupts them.
    pub(super) fn wait_for_laggard(&mut self, now: Time, peer: ReplicaId, reached: Slot) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let (config, known) = (&self.config, &self.peer_commit_indexes);
        let commit_index = self.slots.commit_index();
        let gains = known.reported(peer) < reached && reached < commit_index;
        let is_current = |id: &_| *id == config.replica || known.reported(*id) >= commit_index;
        let writing = self.election.voters_with_disks(config);
        let current = writing.iter().filter(is_current).collect();
        if gains
            && config.voters.contains(peer)
            && !self.election.others_hear_more(now, config)
            && self.election.count_connected(now, config, current) < config.quorums.accept.into()
        {
            leader.note_progress(now);
        }
    }

    /// How far a peer that keeps up is known to be, if that news takes so many `exchanges`: a round trip and a heartbeat each.
    pub(super) fn expected_of(&self, peer: ReplicaId, exchanges: u64) -> Slot {
        let commit_index = self.slots.commit_index();
        let Role::Leader(leader) = &self.role else {
            return commit_index;
        };
        let exchange_ns = self.election.round_trips.ns(peer) + self.config.timers.heartbeat_ns;
        (leader.slot_rate).earlier(commit_index, exchanges * exchange_ns)
    }

    /// Steps down in favour of any other replica that can lead.
    fn retire(&mut self, now: Time, why: LeaderEnd) {
        self.step_down(now, why);
        let progress_ns = self.election.round_trips.progress_ns(&self.config);
        self.tenure.gave_way(now, progress_ns);
        self.election.retire(now, &self.config);
    }
}
