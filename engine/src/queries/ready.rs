//! Queries that may be answered. Their clients take turns, and one that has a backlog of answers is passed over.
//!
//! A few short queries can ask for megabytes. In a single line, all other clients would wait for those, take the silence for a loss and
//! ask again. And a replica makes answers faster than any link carries them, so their client would be disconnected as too slow.

use std::collections::{LinkedList, VecDeque};

use super::Run;
use crate::ids::{ClientId, IdMap, Time};

/// A backlog that lasts this long without a break is ignored, so that a client that reads nothing gives back the room of its queries.
const WAIT_NS_MAX: u64 = 10_000_000_000;
/// Nothing tells the engine that a backlog has shrunk, so it looks this often.
const POLL_NS: u64 = 1_000_000;

#[derive(Debug, Default)]
pub(super) struct ReadyQueries {
    /// None of them is empty.
    lines: IdMap<ClientId, Line>,
    /// Each client with a line is in one of these two. Those that have left are removed when it is their turn.
    turns: VecDeque<ClientId>,
    postponed: Vec<ClientId>,
}

#[derive(Debug, Default)]
struct Line {
    /// Oldest first. Unlike a queue, a list does not keep the room that it once needed.
    runs: LinkedList<Run>,
    postponed_at: Option<Time>,
}

impl ReadyQueries {
    pub fn push(&mut self, run: Run) {
        let line = self.lines.entry(run.client).or_default();
        if line.runs.is_empty() {
            self.turns.push_back(run.client);
        }
        line.runs.push_back(run);
    }

    pub fn is_due(&self) -> bool {
        !self.turns.is_empty()
    }

    /// When to [`ReadyQueries::resume`], if that was last done at `resumed_at`.
    pub fn postponed_until(&self, resumed_at: Time) -> Option<Time> {
        (!self.postponed.is_empty()).then(|| resumed_at.plus(POLL_NS))
    }

    /// Gives another turn to the clients that were passed over.
    pub fn resume(&mut self) {
        if !self.postponed.is_empty() {
            self.turns.extend(self.postponed.drain(..));
        }
    }

    /// The oldest run of the client whose turn it is. `waits` counts the clients that begin to wait instead.
    pub fn current(
        &mut self,
        now: Time,
        has_backlog: impl Fn(ClientId) -> bool,
        waits: &mut u64,
    ) -> Option<&mut Run> {
        while let Some(&client) = self.turns.front() {
            if let Some(line) = self.lines.get_mut(&client) {
                if !has_backlog(client) {
                    line.postponed_at = None;
                    break;
                }
                *waits += u64::from(line.postponed_at.is_none());
                if now.since(*line.postponed_at.get_or_insert(now)) >= WAIT_NS_MAX {
                    break;
                }
                self.postponed.push(client);
            }
            self.turns.pop_front();
        }
        self.lines.get_mut(self.turns.front()?)?.runs.front_mut()
    }

    /// Ends the turn of that client, and removes its run if nothing is left of it. Returns the room that this frees.
    pub fn advance(&mut self) -> usize {
        let client = self.turns.pop_front().expect("it has its turn");
        let line = self.lines.get_mut(&client).expect("it has a line");
        let finished = match line.runs.front() {
            Some(run) if run.queries.count == 0 => line.runs.pop_front(),
            _ => None,
        };
        if line.runs.is_empty() {
            self.lines.remove(&client);
        } else {
            self.turns.push_back(client);
        }
        finished.map_or(0, |run| run.bytes)
    }

    /// Removes the runs of a client, and returns the room that this frees.
    pub fn remove(&mut self, client: ClientId) -> usize {
        let line = self.lines.remove(&client).unwrap_or_default();
        line.runs.iter().map(|run| run.bytes).sum()
    }
}
