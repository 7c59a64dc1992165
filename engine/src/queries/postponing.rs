//! Queries wait while their client has a backlog of answers.
//!
//! A few short queries can ask for megabytes, which a replica makes much faster than any link carries them. Their client would be
//! disconnected as too slow, and ask for the same again.

use std::collections::HashSet;

use super::{QUERIES_WAITING_BYTES_MAX, QueryQueue, Run};
use crate::ids::{ClientId, Time};

/// Each turn looks at all runs that are postponed or ready, so none is postponed while there are more than this.
const RUNS_MAX: usize = 4_096;
/// Nor may they take the room of other clients' queries.
const BYTES_MAX: usize = QUERIES_WAITING_BYTES_MAX / 2;
/// After this time a run is answered all the same, so that a client that reads nothing is disconnected.
const WAIT_NS_MAX: u64 = 10_000_000_000;
/// Nothing tells the engine that a backlog has shrunk, so it looks this often.
const POLL_NS: u64 = 1_000_000;

impl QueryQueue {
    /// Decides anew which of the queries that could be answered wait for their clients. To be called before [`QueryQueue::answer`].
    pub fn postpone(&mut self, now: Time, has_backlog: impl Fn(ClientId) -> bool) {
        while let Some(run) = self.postponed.pop_back() {
            self.ready.push_front(run);
        }
        let waits = |run: &Run| {
            has_backlog(run.client)
                && run
                    .postponed_at
                    .is_none_or(|at| now.since(at) < WAIT_NS_MAX)
        };
        if self.ready.len() > RUNS_MAX || self.bytes > BYTES_MAX || !self.ready.iter().any(waits) {
            return;
        }
        // A backlog may end at any moment, and each client gets its answers in order.
        let mut waiting = HashSet::new();
        for mut run in std::mem::take(&mut self.ready) {
            if !waiting.contains(&run.client) && !waits(&run) {
                self.ready.push_back(run);
                continue;
            }
            if run.postponed_at.is_none() {
                run.postponed_at = Some(now);
                self.counters.postponed += u64::from(run.queries.count);
            }
            waiting.insert(run.client);
            self.postponed.push_back(run);
        }
    }

    /// When to decide again, if that was last done at `decided_at`.
    pub fn postponed_until(&self, decided_at: Time) -> Option<Time> {
        (!self.postponed.is_empty()).then(|| decided_at.plus(POLL_NS))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::ids::CommandNumber;
    use crate::queries::Wait;
    use crate::wire::client::{Queries, ReadMode};

    /// A run of one query of `bytes` for each of these clients. The queries are numbered from 1.
    fn queue_of(clients: &[u64], bytes: usize) -> QueryQueue {
        let mut queue = QueryQueue::default();
        for (first, client) in (1..).map(CommandNumber).zip(clients) {
            let queries = Queries {
                token: 1,
                first,
                mode: ReadMode::Stale,
                count: 1,
                queries: vec![0; bytes].into(),
            };
            queue
                .push(ClientId(*client), queries, Wait::Nothing)
                .expect("there is room");
        }
        queue
    }

    fn ready(queue: &QueryQueue) -> Vec<u64> {
        queue.ready.iter().map(|run| run.queries.first.0).collect()
    }

    #[test]
    fn only_the_client_with_a_backlog_waits_and_only_for_so_long() {
        for (now, has_backlog) in [(1, false), (WAIT_NS_MAX, true)] {
            let mut queue = queue_of(&[7, 8, 7], 4);
            queue.postpone(Time(0), |client| client.0 == 7);
            queue.postpone(Time(now - 1), |client| client.0 == 7);
            assert_eq!((ready(&queue), queue.counters.postponed), (vec![2], 2));
            assert_eq!(queue.postponed_until(Time(0)), Some(Time(POLL_NS)));
            queue.postpone(Time(now), |client| has_backlog && client.0 == 7);
            assert_eq!(
                (ready(&queue), queue.postponed_until(Time(now))),
                (vec![1, 3, 2], None)
            );
        }
    }

    #[test]
    fn a_backlog_that_ends_meanwhile_lets_no_query_overtake_another() {
        for looks_max in 0..4 {
            let (mut queue, looks) = (queue_of(&[7, 7], 4), Cell::new(0));
            queue.postpone(Time(0), |_| looks.replace(looks.get() + 1) < looks_max);
            assert_ne!(ready(&queue), [2]);
        }
    }

    #[test]
    fn too_many_do_not_wait() {
        for mut queue in [queue_of(&[7; RUNS_MAX + 1], 4), queue_of(&[7], BYTES_MAX)] {
            queue.postpone(Time(0), |_| true);
            assert!(queue.postponed.is_empty());
        }
    }
}
