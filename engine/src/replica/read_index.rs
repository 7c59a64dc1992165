//! Queries that any replica answers, on the side that asks and on that of the leader ([`crate::paxos::read_index`]).

use crate::ids::{ReplicaId, ReplicaSet, Time};
use crate::message::{Message, ReadIndex, ReadQuestion};
use crate::output::Output;
use crate::paxos::read_index::PendingRead;

use super::{Replica, Role};

impl Replica {
    /// Whether the state of this replica is worth reading. While the replica comes back from the loss of its disk, or is not a
    /// member yet, everything may be missing.
    pub fn has_state(&self) -> bool {
        self.is_member()
    }

    /// The question that a query has to wait for if this replica takes it in now. `None` if there is no leader to ask, or if
    /// this replica has no vote: it then gets no values by itself, and would keep the query waiting until it fetches them.
    pub fn next_read_question(&self, now: Time) -> Option<u64> {
        let leader = self.leader_to_ask(now).filter(|_| self.has_state());
        leader.map(|_| self.read_questions.next())
    }

    fn leader_to_ask(&self, now: Time) -> Option<ReplicaId> {
        match &self.role {
            Role::Follower => {
                let leader = self.election.live_leader(now, &self.config);
                leader.map(|ballot| ballot.replica)
            }
            Role::Candidate(_) => None,
            // It has taken the queries in before it led, or it hands over.
            Role::Leader(leader) => leader
                .established(self.slots.commit_index())
                .then_some(self.config.replica),
        }
    }

    /// Asks once for all queries that were taken in during this turn.
    pub(super) fn ask_for_read_index(&mut self, now: Time, out: &mut Output) {
        self.read_questions.pace.end_wait();
        // The leader's quorum is taken to be as far from it as this replica's is from here.
        let (round_trips, config) = (&self.election.round_trips, &self.config);
        let answer_ns =
            |leader| round_trips.ns(leader) + round_trips.quorum_ns(config.voters, config);
        if self.read_questions.is_wanted()
            && let Some(leader) = self.leader_to_ask(now)
            && let Some(number) = self.read_questions.ask(now, answer_ns(leader), config)
        {
            self.counters.read_indexes_asked += 1;
            self.send_read_question(leader, number, out);
        }
    }

    pub(super) fn repeat_read_question(&mut self, now: Time, out: &mut Output) {
        if let Some(number) = self.read_questions.open()
            && let Some(leader) = self.leader_to_ask(now)
        {
            self.send_read_question(leader, number, out);
        }
    }

    fn send_read_question(&mut self, leader: ReplicaId, number: u64, out: &mut Output) {
        let life = self.config.life;
        let question = Message::ReadQuestion(ReadQuestion { life, number });
        self.send(leader, question, out);
    }

    /// Who does not lead says nothing: the question is repeated, and goes to the next leader by then.
    pub(super) fn on_read_question(&mut self, now: Time, from: ReplicaId, question: ReadQuestion) {
        let commit_index = self.slots.commit_index();
        if let Role::Leader(leader) = &mut self.role
            && leader.established(commit_index)
        {
            // It cannot answer before it has what is chosen.
            leader.release(now, ReplicaSet::one(from), &self.config);
            let read = PendingRead {
                from,
                question,
                commit_index: commit_index.max(leader.held.told()),
                confirmation: leader.confirmations.next(),
            };
            if leader.confirmations.reads.push(read) {
                leader.confirmations.want();
            }
        }
    }

    /// More is chosen, for which confirmed questions may have waited.
    pub(super) fn answer_waiting_reads(&mut self, out: &mut Output) {
        if let Role::Leader(leader) = &self.role
            && !leader.confirmations.reads.is_empty()
        {
            let confirmed = leader.confirmations.confirmed(&self.config);
            self.answer_read_questions(confirmed, out);
        }
    }

    pub(super) fn answer_read_questions(&mut self, confirmed: u64, out: &mut Output) {
        let commit_index = self.slots.commit_index();
        while let Role::Leader(leader) = &mut self.role
            && let Some(read) = leader.confirmations.reads.pop(confirmed, commit_index)
        {
            let read_index = ReadIndex {
                question: read.question,
                ballot: leader.ballot,
                commit_index: read.commit_index,
            };
            self.send(read.from, Message::ReadIndex(read_index), out);
        }
    }

    pub(super) fn on_read_index(&mut self, now: Time, answer: ReadIndex, out: &mut Output) {
        let ReadIndex {
            question,
            ballot,
            commit_index,
        } = answer;
        if question.life != self.config.life || !self.read_questions.on_answer(question.number) {
            return;
        }
        out.read_index = Some((question.number, commit_index));
        // Without this, the newest slots would only be applied after the next Accept or heartbeat.
        if matches!(self.role, Role::Follower) && ballot >= self.acceptor.promised() {
            self.learn_from_leader(now, ballot, commit_index, out);
        }
    }
}
