//! Requests for this replica's status. A request is a few bytes long, but the answer consists of over a hundred
//! values. To prevent abuse, each client can have only one request waiting, and all waiting clients get the same
//! answer, which is built at most once per interval.

use std::collections::BTreeSet;

use crate::ids::{ClientId, Time};

/// Minimum interval between answers.
pub const BUILD_EVERY_NS: u64 = 10_000_000;
/// Clients answered in one turn. The others wait for the next answer.
pub const ANSWERS_PER_TURN_MAX: usize = 256;

/// The clients waiting for this replica's status.
#[derive(Clone, Debug, Default)]
pub struct StatusQueue {
    waiting: BTreeSet<ClientId>,
    /// The first client for which there was no room in the last turn.
    passed_over: Option<ClientId>,
    next_at: Time,
    /// The number of answers built.
    pub built: u64,
    /// Repeated requests from clients that were already waiting.
    pub coalesced: u64,
}

impl StatusQueue {
    /// Adds a client that requests the status.
    pub fn ask(&mut self, client: ClientId) {
        if !self.waiting.insert(client) {
            self.coalesced += 1;
        }
    }

    /// Forgets a client that has disconnected.
    pub fn client_gone(&mut self, client: ClientId) {
        self.waiting.remove(&client);
    }

    /// When the next answer is due, if any client is waiting.
    pub fn deadline(&self) -> Option<Time> {
        (!self.waiting.is_empty()).then_some(self.next_at)
    }

    /// The clients to answer now. The caller builds one answer for all of them.
    pub fn take(&mut self, now: Time) -> Vec<ClientId> {
        if self.waiting.is_empty() || now < self.next_at {
            return Vec::new();
        }
        self.next_at = now.plus(BUILD_EVERY_NS);
        self.built += 1;
        let first = self.passed_over.unwrap_or(ClientId(0));
        let mut in_turn = self
            .waiting
            .range(first..)
            .chain(self.waiting.range(..first))
            .copied();
        let taken: Vec<ClientId> = in_turn.by_ref().take(ANSWERS_PER_TURN_MAX).collect();
        self.passed_over = in_turn.next();
        for client in &taken {
            self.waiting.remove(client);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lone_question_is_answered_at_once_and_a_flood_of_them_once_in_a_while() {
        let mut desk = StatusQueue::default();
        assert_eq!(desk.deadline(), None);
        for _ in 0..1_000 {
            desk.ask(ClientId(1));
        }
        assert_eq!(desk.take(Time(5)), [ClientId(1)]);
        desk.ask(ClientId(2));
        desk.ask(ClientId(1));
        let due = Time(5).plus(BUILD_EVERY_NS);
        assert_eq!(desk.take(Time(due.0 - 1)), []);
        assert_eq!(desk.deadline(), Some(due));
        assert_eq!(desk.take(due), [ClientId(1), ClientId(2)]);
        assert_eq!((desk.built, desk.coalesced), (2, 999));
    }

    #[test]
    fn so_many_are_answered_in_one_turn_and_who_left_is_not() {
        let mut desk = StatusQueue::default();
        for client in 0..=ANSWERS_PER_TURN_MAX as u64 + 1 {
            desk.ask(ClientId(client));
        }
        desk.client_gone(ClientId(0));
        assert_eq!(desk.take(Time(0)).len(), ANSWERS_PER_TURN_MAX);
        let last = ClientId(ANSWERS_PER_TURN_MAX as u64 + 1);
        assert_eq!(desk.take(Time(BUILD_EVERY_NS)), [last]);
        assert_eq!(desk.deadline(), None);
    }

    #[test]
    fn those_that_keep_asking_do_not_shut_out_a_later_one() {
        let (mut desk, later) = (StatusQueue::default(), ClientId(1_000));
        desk.ask(later);
        let answered = [0, BUILD_EVERY_NS].map(|ns| {
            (0..ANSWERS_PER_TURN_MAX as u64).for_each(|client| desk.ask(ClientId(client)));
            desk.take(Time(ns)).contains(&later)
        });
        assert_eq!(answered, [false, true]);
    }
}
