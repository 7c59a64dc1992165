//! How a replica that does not lead learns up to where it has to apply before it answers queries.
//!
//! It asks the leader, which treats the question like a query of its own: it notes its commit index, makes sure that it still
//! leads ([`crate::paxos::confirmations`]), and only then answers with that index. Whatever any client had been told when the
//! question came lies at or below it. So a replica that has applied that far may answer every query that it took in before it
//! asked, whoever leads by then.
//!
//! The replica's own commit index would not do, however new it seems: who is cut off knows nothing of what was chosen since.

use std::collections::VecDeque;

use crate::config::Config;
use crate::ids::{ReplicaId, Slot, Time};
use crate::message::ReadQuestion;
use crate::paxos::question_pace::{OPEN_MAX, QuestionPace};

/// The questions that this replica asks, numbered from 1.
#[derive(Clone, Debug, Default)]
pub struct ReadQuestions {
    /// The last question asked, and the last one answered, which answers the earlier ones as well.
    asked: u64,
    answered: u64,
    /// Whether something waits for the next one.
    is_wanted: bool,
    pub pace: QuestionPace,
}

impl ReadQuestions {
    /// The first question that is asked after now.
    pub fn next(&self) -> u64 {
        self.asked + 1
    }

    /// Something waits for the next question.
    pub fn want(&mut self) {
        self.is_wanted = true;
    }

    pub fn is_wanted(&self) -> bool {
        self.is_wanted
    }

    /// Asks the next question, unless it has to wait. The network needs `answer_ns` for it.
    pub fn ask(&mut self, now: Time, answer_ns: u64, config: &Config) -> Option<u64> {
        let open = self.asked - self.answered;
        if !self.pace.lets_go(now, open, answer_ns, config) {
            return None;
        }
        self.is_wanted = false;
        self.asked += 1;
        Some(self.asked)
    }

    /// The last question, if it is still open. It or its answer may be lost, or the leader may have changed.
    pub fn open(&self) -> Option<u64> {
        (self.answered < self.asked).then_some(self.asked)
    }

    /// Records an answer. Returns whether it is one to an open question.
    pub fn on_answer(&mut self, number: u64) -> bool {
        let is_open = number > self.answered && number <= self.asked;
        if is_open {
            self.answered = number;
        }
        is_open
    }
}

/// The questions of others that a leader will answer when it is confirmed, oldest first.
#[derive(Clone, Debug, Default)]
pub struct PendingReads(VecDeque<PendingRead>);

/// A question that a leader has taken in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingRead {
    /// Who asked.
    pub from: ReplicaId,
    /// What it asked.
    pub question: ReadQuestion,
    /// The commit index when the question came, or the last slot of which clients had been told before it was chosen
    /// ([`crate::paxos::held`]).
    pub commit_index: Slot,
    /// The confirmation that the leader needs before it answers.
    pub confirmation: u64,
}

impl PendingReads {
    /// Takes a question in, unless it is a repetition. Of each replica only the newest ones are kept.
    pub fn push(&mut self, read: PendingRead) -> bool {
        let of_sender = |known: &&PendingRead| known.from == read.from;
        let mut known = self.0.iter().filter(of_sender);
        if known.any(|known| known.question == read.question) {
            return false;
        }
        if self.0.iter().filter(of_sender).count() >= OPEN_MAX as usize {
            let oldest = self.0.iter().position(|known| known.from == read.from);
            self.0.remove(oldest.expect("just counted"));
        }
        self.0.push_back(read);
        true
    }

    /// Whether nobody waits.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The next question that may be answered after this confirmation, when everything up to `commit_index` is chosen.
    pub fn pop(&mut self, confirmed: u64, commit_index: Slot) -> Option<PendingRead> {
        let oldest = self.0.front()?;
        let may_be_answered =
            oldest.confirmation <= confirmed && oldest.commit_index <= commit_index;
        may_be_answered.then(|| self.0.pop_front())?
    }
}
