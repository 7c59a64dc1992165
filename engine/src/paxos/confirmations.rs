//! How a leader makes sure that it still leads, so that it can answer queries from its own state. It asks all acceptors
//! whether they have promised a higher ballot. This takes neither a slot, nor a disk, nor a clock.
//!
//! Let a quorum of acceptors, as large as one that accepts a value, answer that they have not. Every later leader needs
//! promises from a quorum that intersects it. So one of these acceptors gives its promise after its answer, and nothing
//! was chosen at a higher ballot before the question was asked. What was chosen at this ballot or below was known to this
//! leader by then, or no client had been told. (Of what this leader has told clients before it was chosen, queries wait:
//! [`crate::paxos::held`].) Therefore its state is recent enough for every query that was taken in
//! before the question.
//!
//! Queries that come together share one question, and only so many are asked ([`crate::paxos::question_pace`]). So the
//! more queries there are, the less each of them costs.

use crate::config::Config;
use crate::ids::{REPLICAS_MAX, ReplicaId, ReplicaSet, Time};
use crate::paxos::question_pace::{OPEN_MAX, QuestionPace};
use crate::paxos::read_index::PendingReads;
use crate::paxos::round_trips::RoundTrips;
use crate::quorum::highest;

/// The questions of one leader, numbered from 1.
#[derive(Clone, Debug, Default)]
pub struct Confirmations {
    /// The last question asked.
    asked: u64,
    /// Whether something waits for the next one.
    is_wanted: bool,
    pub pace: QuestionPace,
    /// The last question that each replica has answered, which answers the earlier ones as well.
    answered: [u64; REPLICAS_MAX as usize + 1],
    /// When those questions were asked first that may be open.
    pub asked_at: [Time; OPEN_MAX as usize],
    /// When the newest question was asked that has given this leader a lease ([`crate::paxos::lease`]).
    lease_since: Option<Time>,
    /// Answers to questions up to this one give none any more.
    void_through: u64,
    /// The questions of other replicas that wait for these.
    pub reads: PendingReads,
}

impl Confirmations {
    /// The first question that is asked after now.
    pub fn next(&self) -> u64 {
        self.asked + 1
    }

    /// Something waits for the next question.
    pub fn want(&mut self) {
        self.is_wanted = true;
    }

    /// The question to ask now, if there is one.
    pub fn ask(&mut self, now: Time, round_trips: &RoundTrips, config: &Config) -> Option<u64> {
        if !self.is_wanted {
            return None;
        }
        let open = self.asked - self.confirmed(config);
        let answer_ns = round_trips.quorum_ns(self.answering(config), config);
        if !self.pace.lets_go(now, open, answer_ns, config) {
            return None;
        }
        self.is_wanted = false;
        self.asked += 1;
        self.asked_at[(self.asked % OPEN_MAX) as usize] = now;
        Some(self.asked)
    }

    /// Those who have answered the last confirmed question. If a near acceptor is down, a far one is among them.
    fn answering(&self, config: &Config) -> ReplicaSet {
        let confirmed = self.confirmed(config);
        let has_answered = |voter: &ReplicaId| self.answered[usize::from(voter.0)] >= confirmed;
        config.voters.iter().filter(has_answered).collect()
    }

    /// A quorum has answered this question. The lease counts from when it was asked, not from now: the answers may have been under
    /// way for long.
    pub fn renew_lease(&mut self, confirmed: u64) {
        if confirmed > self.void_through && confirmed + OPEN_MAX > self.asked {
            self.lease_since = Some(self.asked_at[(confirmed % OPEN_MAX) as usize]);
        }
    }

    /// Since when this leader has a lease, if it has one. It may have ended.
    pub fn lease_since(&self) -> Option<Time> {
        self.lease_since
    }

    /// Gives the lease up, and whatever answers to earlier questions would still give.
    pub fn void_lease(&mut self) {
        self.lease_since = None;
        self.void_through = self.asked;
    }

    /// The last question that gives no lease any more.
    pub fn void_through(&self) -> u64 {
        self.void_through
    }

    /// The last question, if it is still open. It or its answers may be lost, so it is asked again with every heartbeat.
    pub fn open(&self, config: &Config) -> Option<u64> {
        (self.confirmed(config) < self.asked).then_some(self.asked)
    }

    /// Records an answer. Returns whether it was to a question that has been asked.
    pub fn on_answer(&mut self, from: ReplicaId, number: u64) -> bool {
        let was_asked = number <= self.asked;
        if was_asked {
            let known = &mut self.answered[usize::from(from.0)];
            *known = number.max(*known);
        }
        was_asked
    }

    /// The last question that a quorum has answered, as large as one that accepts a value.
    pub fn confirmed(&self, config: &Config) -> u64 {
        let answered = |replica: ReplicaId| self.answered[usize::from(replica.0)];
        highest(config.voters, config.quorums.accept, answered)
    }
}
