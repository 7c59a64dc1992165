//! Catching up with chosen slots from peers that hold them.

use crate::ids::{ReplicaId, Slot, Time};
use crate::message::{Chosen, Fetch, HeartbeatRole, Message, Record, Value, unpinned};
use crate::output::Output;
use crate::paxos::fetches::FetchRange;

use super::{Replica, Role};

impl Replica {
    pub(super) fn on_chosen(
        &mut self,
        now: Time,
        from: ReplicaId,
        chosen: Chosen,
        out: &mut Output,
    ) {
        if self.leads() {
            return;
        }
        if let Some(download) = &mut self.download {
            download.note_slots(now, from);
        }
        let before = self.slots.commit_index();
        let bytes_max = self.config.limits.fetch_bytes_max;
        let bytes = chosen.values.iter().map(Value::len).sum();
        let asked = match self.fetches.answered(chosen.from, chosen.values, bytes_max) {
            Ok(()) => true,
            Err(values) => {
                self.learn(now, chosen.from, values, out);
                false
            }
        };
        self.fetches.note_answer(now, bytes, &self.config);
        self.take_answers(now, before, out);
        if asked {
            let round_trip_ns = self.election.round_trips.ns(from);
            self.fetches.count_answer(now, round_trip_ns);
        }
        // Still behind: the next part is requested at once, and answers that are left over wait only for the disk.
        let commit_index = self.slots.commit_index();
        if asked || commit_index > before || self.fetches.has_next(commit_index) {
            self.catch_up(now, 0, out);
        }
        self.after_answers(now, before, out);
    }

    /// Continues what has waited for slots above `before`.
    pub(super) fn after_answers(&mut self, now: Time, before: Slot, out: &mut Output) {
        let commit_index = self.slots.commit_index();
        if commit_index > before {
            self.continue_phase1(now, out);
            // The leader may be waiting to learn where the stream for this replica can begin.
            let has_caught_up = commit_index >= self.learner.known();
            if has_caught_up
                && matches!(
                    self.heartbeat_role(now),
                    HeartbeatRole::Leaderless | HeartbeatRole::Follower
                )
            {
                self.election.hasten_heartbeat(now);
            }
        }
    }

    /// Applies answers that have arrived and continues after the commit index, which was `before` when the current
    /// step began.
    fn take_answers(&mut self, now: Time, before: Slot, out: &mut Output) {
        while self.persist.has_room()
            && out.answers_learned < self.config.limits.fetches_max
            && let Some((from, values)) = self.fetches.take(self.slots.commit_index())
        {
            out.answers_learned += 1;
            self.learn(now, from, values, out);
        }
        self.advance_by_leader(now, out);
        let commit_index = self.slots.commit_index();
        if commit_index > before {
            self.learner.progressed(now, commit_index);
            self.end_repair();
        }
    }

    fn learn(&mut self, now: Time, from: Slot, values: Vec<Value>, out: &mut Output) {
        let mut slot = from;
        for value in values.into_iter().map(unpinned) {
            if !self.persist.has_room() {
                self.counters.chosen_without_room += 1;
                break;
            }
            if slot == self.slots.commit_index().next() {
                let record = Record::Chosen {
                    slot,
                    value: value.clone(),
                };
                let lsn = self.persist.append(now, record, out);
                self.slots.choose(slot, value, lsn, out);
                self.acceptor.caught_up(slot, lsn);
                self.counters.slots_fetched += 1;
            }
            slot = slot.next();
        }
        self.follow_voters(now);
    }

    /// Requests chosen slots up to `through` from peers if they have not arrived on their own for `patience_ns`.
    pub(super) fn fetch_if_behind(
        &mut self,
        now: Time,
        patience_ns: u64,
        through: Slot,
        out: &mut Output,
    ) {
        if self.download.is_some() {
            return self.continue_download(now, out);
        }
        let held = self.slots.commit_index();
        if held >= self.learner.known() {
            return self.fetches.caught_up(now);
        }
        let heard = self.election.worth_waiting_for(now, &self.config, held);
        if !self.learner.is_impatient(now, patience_ns) && !self.fetches.waits_in_vain(held, heard)
        {
            return;
        }
        let own = self.config.replica;
        let look_again_at = now.plus(self.config.timers.heartbeat_ns);
        // Earlier answers may have waited for the disk, or for what the stream has delivered since.
        self.take_answers(now, held, out);
        let held = self.slots.commit_index();
        // What is too much for one turn follows when the disk reports on the rest.
        if !self.persist.has_room() || self.fetches.has_next(held) {
            return self.fetches.pause_for_disk(own, look_again_at);
        }
        let goal = through.min(self.learner.known());
        let ranges_max = self.fetches.ranges_max(now, &self.config);
        let (election, config) = (&self.election, &self.config);
        if election
            .best_source(now, config, held, goal, None)
            .is_some()
        {
            self.fetches.expire_unheard(now, heard);
        }
        // Limits the number of requests at a time, however short the timers are.
        for _ in 0..ranges_max {
            let Some(question) = self.fetches.next(now, held, goal, ranges_max) else {
                break;
            };
            if self.ask(now, question, out) {
                continue;
            }
            if question.from > held.next() {
                // The slots before it are already requested.
                return;
            }
            let source = self
                .election
                .snapshot_source(now, &self.config, held, question.except);
            if let Some(source) = source {
                self.fetches.clear();
                return self.begin_download(now, source, out);
            }
            if matches!(self.role, Role::Follower) {
                let known = self.election.highest_commit_index(now, &self.config);
                self.learner.lower(known, held);
            }
            return self.fetches.pause(own, look_again_at);
        }
        if !self.fetches.waits() && !self.fetches.is_paused(now) {
            // Nothing can be requested and nothing will arrive, so the replica must not keep waking up.
            self.fetches.pause(own, look_again_at);
        }
    }

    /// The disk was behind. Without this, each part of a long way would end with a wait for the next timeout.
    pub(super) fn fetch_after_disk(&mut self, now: Time, out: &mut Output) {
        if self.persist.has_much_room() && self.fetches.disk_caught_up() {
            let before = self.slots.commit_index();
            self.take_answers(now, before, out);
            self.fetch_at_once(now, out);
            self.after_answers(now, before, out);
        }
    }

    /// Requests to this peer, or its answers, may be lost.
    pub(super) fn fetch_again(&mut self, now: Time, peer: ReplicaId, out: &mut Output) {
        if self.fetches.expire(now, peer) || self.download.is_some() {
            self.fetch_at_once(now, out);
        }
    }

    fn fetch_at_once(&mut self, now: Time, out: &mut Output) {
        match self.role {
            Role::Follower => self.catch_up(now, 0, out),
            Role::Candidate(_) => self.continue_phase1(now, out),
            Role::Leader(_) => {}
        }
    }

    /// Sends a request to the most suitable peer. Returns false if there is none, or if the candidates do not
    /// hear or never answer this replica while another peer has a snapshot of the missing slots.
    fn ask(&mut self, now: Time, question: FetchRange, out: &mut Output) -> bool {
        let FetchRange {
            from,
            through,
            except,
        } = question;
        if let Some(source) = except {
            self.election.note_asked_in_vain(now, source);
        }
        let best = |except| {
            self.election
                .best_source(now, &self.config, from.previous(), through, except)
        };
        let Some(source) = best(except).or_else(|| best(None)) else {
            return false;
        };
        if from == self.slots.commit_index().next()
            && !self.election.is_heard_by(now, &self.config, source)
        {
            let snapshot = self
                .election
                .snapshot_source(now, &self.config, from.previous(), None);
            if snapshot.is_some_and(|peer| self.election.is_heard_by(now, &self.config, peer)) {
                return false;
            }
        }
        let is_hopeless = except.is_some() && self.fetches.is_hopeless(now, &self.config);
        if is_hopeless && from == self.slots.commit_index().next() {
            let held = from.previous();
            if self
                .election
                .snapshot_source(now, &self.config, held, except)
                .is_some()
            {
                return false;
            }
        }
        let earliest = now.plus(self.election.round_trips.cold_ns(source));
        let until = self.fetches.wait(now, &self.config).max(earliest);
        self.fetches.asked(question, source, until);
        self.counters.fetches_sent += 1;
        out.send(source, Message::Fetch(Fetch { from, through }));
        true
    }
}
