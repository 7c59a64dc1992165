//! Queries from clients: taken in, and answered once what they wait for has come ([`crate::queries`]).

use bytes::Bytes;

use super::Driver;
use crate::ids::{ClientId, Time};
use crate::queries::{Following, Wait};
use crate::replica::Input;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::wire::client::{Queries, ReadMode, Reason};

/// A replica that does not lead keeps queries for so many election timeouts at most. That is enough to ask the next leader.
const PATIENCE_TIMEOUTS: u64 = 2;
/// While a new leader does not know its voters, its clients repeat their queries after this time.
const VOTERS_RETRY_US: u32 = 10_000;

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    #[inline(never)]
    pub(super) fn take_queries(&mut self, now: Time, client: ClientId, queries: Queries) {
        let wait = match self.wait_of(now, queries.mode) {
            Ok(wait) => wait,
            Err(reason) => {
                let refusal = self.queries.refuse(&queries, reason);
                return self.network.reply(client, refusal);
            }
        };
        let mode = queries.mode;
        let queries = Queries {
            // They would keep the whole buffer in which they came.
            queries: Bytes::copy_from_slice(&queries.queries),
            ..queries
        };
        let is_leased = mode == ReadMode::Lease && matches!(wait, Wait::Nothing | Wait::Apply);
        if is_leased {
            self.queries.counters.leased += u64::from(queries.count);
        }
        self.queries.told = self.replica.told();
        if let Err(refusal) = self.queries.push(client, queries, wait) {
            return self.network.reply(client, refusal);
        }
        let input = match wait {
            // The next queries find a new lease before this one ends.
            _ if is_leased && self.replica.lease_is_old(now) => Input::Query,
            Wait::Nothing | Wait::Apply => return,
            Wait::Confirmation(_) => Input::Query,
            Wait::ReadIndex(_) => Input::QueryOfFollower,
        };
        self.replica.step(now, input, &mut self.out);
    }

    /// What queries have to wait for that are taken in now, or why they are refused. `now` was read after they had arrived, which
    /// leases rely on.
    fn wait_of(&self, now: Time, mode: ReadMode) -> Result<Wait, Reason> {
        if mode == ReadMode::Stale {
            let has_state = self.replica.has_state();
            return has_state.then_some(Wait::Nothing).ok_or(Reason::NotCurrent);
        }
        let confirmation = self.replica.next_confirmation();
        let is_for_leader = !mode.is_for_any_replica();
        if is_for_leader && self.replica.awaits_voters() {
            let retry_after_us = VOTERS_RETRY_US;
            return Err(Reason::Busy { retry_after_us });
        }
        let may_answer = self.serves() || is_for_leader && self.replica.awaits_leases();
        if let Some(confirmation) = confirmation.filter(|_| may_answer) {
            let has_seen_all = self.replica.told() <= self.state.applied();
            if mode == ReadMode::Lease && self.replica.has_lease(now) {
                return Ok(match has_seen_all {
                    true => Wait::Nothing,
                    false => Wait::Apply,
                });
            }
            return Ok(Wait::Confirmation(confirmation));
        }
        if !mode.is_for_any_replica() {
            return Err(Reason::NotLeader);
        }
        let question = self.replica.next_read_question(now);
        let question = question.ok_or(Reason::NotCurrent)?;
        Ok(Wait::ReadIndex(Following {
            question,
            index: None,
            since: now,
        }))
    }

    /// A leader that serves has applied everything that was chosen when the queries came, because it is applied in the turn in which
    /// it is chosen.
    #[inline(never)]
    pub(super) fn answer_queries(&mut self, now: Time) {
        if let Some(confirmation) = self.out.confirmed {
            self.queries.confirm(confirmation);
        }
        if let Some((question, index)) = self.out.read_index {
            self.queries.note_index(question, index);
        }
        self.queries.note_applied(self.state.applied());
        if self.replica.serves() {
            self.queries.release();
            self.end_early_answers();
        } else if self.replica.awaits_leases() {
            self.answer_early();
        } else {
            self.give_up_queries();
        }
        let network = &mut self.network;
        self.queries.answer(now, &self.state, network);
        let patience_ns = || PATIENCE_TIMEOUTS * self.replica.timeout_ns();
        self.queries.expire(now, patience_ns, |client, frame| {
            network.reply(client, frame);
        });
    }

    fn give_up_queries(&mut self) {
        let network = &mut self.network;
        self.queries
            .give_up(|client, frame| network.reply(client, frame));
    }
}
