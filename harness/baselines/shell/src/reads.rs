//! Queries: reads without an entry in the log. The library says when this replica may answer them from its state, and is asked as
//! often as Synod's own leader asks the others.

use bytes::Bytes;
use synod_engine::ids::{Ballot, ClientId, Time};
use synod_engine::message::Confirmation;
use synod_engine::queries::{QueryQueue, Wait};
use synod_engine::seams::{Network, StateMachine};
use synod_engine::state::State;
use synod_engine::wire::client::{Queries, Reason};

/// Questions that may be open: as many as in Synod.
const OPEN_MAX: u64 = 2;

#[derive(Default)]
pub struct Reads {
    queue: QueryQueue,
    /// The number of the last question, and of the last one that is not open any more.
    asked: u64,
    settled: u64,
    /// Whether queries wait for the next one.
    is_wanted: bool,
    answered_at: Time,
}

impl Reads {
    /// Takes queries in, or returns why not.
    pub fn take(&mut self, client: ClientId, queries: Queries) -> Result<(), Bytes> {
        self.is_wanted = true;
        let wait = Wait::Confirmation(question(self.asked + 1));
        self.queue.push(client, queries, wait)
    }

    pub fn refuse(&mut self, queries: &Queries) -> Bytes {
        self.queue.refuse(queries, Reason::NotLeader)
    }

    /// The question to ask the library now, if there is one.
    pub fn next_question(&mut self) -> Option<u64> {
        if !self.is_wanted || self.asked - self.settled >= OPEN_MAX {
            return None;
        }
        self.is_wanted = false;
        self.asked += 1;
        Some(self.asked)
    }

    /// The library has answered this question, and everything that was chosen before it is applied.
    pub fn confirm(&mut self, confirmed: u64) {
        self.settled = self.settled.max(confirmed);
        self.queue.confirm(question(self.settled));
        self.queue.release();
    }

    /// Answers what is confirmed, also if this replica has ceased to lead since.
    pub fn answer<M: StateMachine>(
        &mut self,
        now: Time,
        state: &State<M>,
        network: &mut impl Network,
    ) {
        self.queue.answer(now, state, network);
        self.answered_at = now;
    }

    pub fn client_gone(&mut self, client: ClientId) {
        self.queue.client_gone(client);
    }

    /// This replica does not lead any more, and gets no answers.
    pub fn give_up(&mut self, send: impl FnMut(ClientId, Bytes)) {
        self.settled = self.asked;
        self.queue.give_up(send);
    }

    /// When to answer again.
    pub fn deadline(&self) -> Option<Time> {
        let at_once = self.queue.is_due().then(Time::default);
        at_once.or(self.queue.postponed_until(self.answered_at))
    }

    pub fn answered(&self) -> u64 {
        self.queue.counters.answered
    }
}

fn question(number: u64) -> Confirmation {
    let ballot = Ballot::ZERO;
    Confirmation { ballot, number }
}
