//! The reads in a client's load: how many there are among the next operations, those that go past the log, and whether they find
//! their keys.

use std::collections::VecDeque;
use std::ops::Range;

use synod_engine::random::SplitMix64;
use synod_engine::wire::client::{Answers, Replies, runs};
use synod_node::choices::Consistency;
use synod_records::load_result::READ_PROBLEM;
use synod_records::mix::Mix;

use crate::Shared;
use crate::in_flight::{InFlight, Start};
use crate::operation_log::{Kind, OperationRecorder};

/// What a reply of the key-value store begins with if the key has a value.
const VALUE: u8 = 1;

pub struct Reads {
    mix: Mix,
    random: SplitMix64,
    /// Queries without an answer, which are numbered apart from commands.
    queries: InFlight,
    /// The number of the next query, from 1.
    next: u64,
    answered: u64,
    /// The commands of the session that read and have to find a value, until they are answered.
    in_log: VecDeque<Range<u64>>,
    /// Whether reads came first the last time.
    were_first: bool,
}

/// The reads of a client that were no commands of its session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueryTotals {
    pub submitted: u64,
    pub answered: u64,
}

impl Reads {
    pub fn new(mix: Mix, seed: u64) -> Reads {
        Reads {
            mix,
            random: SplitMix64::new(!seed),
            queries: InFlight::default(),
            next: 1,
            answered: 0,
            in_log: VecDeque::new(),
            were_first: false,
        }
    }

    /// What a run of reads consists of.
    pub fn kind(&self) -> Kind {
        match self.mix.consistency.read_mode() {
            Some(_) => Kind::Queries,
            None => Kind::Reads,
        }
    }

    /// The next `count` operations, in the order in which they are submitted. If each has its own intended start, the first
    /// ones have waited longer, so the kinds take turns.
    pub fn divide(&mut self, count: u32, is_scheduled: bool) -> [(Kind, u32); 2] {
        let drawn = self.draw(count);
        // Without any run of reads, a history would wait for ever for the place of its next one.
        let others = match self.mix.reads > 0.0 {
            true => Kind::Writes,
            false => Kind::Any,
        };
        let (reads, writes) = ((self.kind(), drawn), (others, count - drawn));
        self.were_first ^= is_scheduled && count > 0;
        match self.were_first {
            true => [reads, writes],
            false => [writes, reads],
        }
    }

    /// How many of the next `count` operations read.
    fn draw(&mut self, count: u32) -> u32 {
        const PARTS: u64 = 1 << 32;
        let reading = (self.mix.reads * PARTS as f64) as u64;
        let drawn = (0..count).filter(|_| self.random.below(PARTS) < reading);
        drawn.count() as u32
    }

    pub fn next_query(&self) -> u64 {
        self.next
    }

    pub fn queries_under_way(&self) -> u64 {
        self.queries.commands()
    }

    pub fn sent(&mut self, count: u32, start: Start) {
        self.queries.sent_reads(self.next, count, start);
        self.next += u64::from(count);
    }

    /// These commands of the session read keys that had a value before the load began.
    pub fn expect_values(&mut self, commands: Range<u64>) {
        self.in_log.push_back(commands);
    }

    /// Takes the replies to all commands of the session, in their order.
    pub fn note_replies(&mut self, replies: &Replies) -> anyhow::Result<()> {
        for (number, reply) in (replies.first.0..).zip(runs(&replies.replies)) {
            while self.in_log.front().is_some_and(|it| it.end <= number) {
                self.in_log.pop_front();
            }
            let Some(reads) = self.in_log.front() else {
                break;
            };
            // A reply that found no room is empty, and says nothing about its key.
            anyhow::ensure!(
                !reads.contains(&number) || matches!(reply, [] | [VALUE, ..]),
                "{READ_PROBLEM} in command {number}, although every key had a value before"
            );
        }
        Ok(())
    }

    /// Takes answers. Every key had a value before the load began, except those of the history. An old state may lack it.
    pub fn note(
        &mut self,
        answers: &Answers,
        operations: Option<&mut OperationRecorder>,
        shared: &Shared,
    ) -> anyhow::Result<()> {
        let now_ns = shared.now_ns();
        let mut of_history = None;
        if let Some(operations) = operations {
            of_history = operations.query_in_flight();
            operations.note_answers(answers, now_ns, &mut shared.log.borrow_mut())?;
        }
        let may_be_old = self.mix.consistency == Consistency::Stale;
        for (number, answer) in (answers.first.0..).zip(runs(&answers.replies)) {
            anyhow::ensure!(
                answer.first() == Some(&VALUE) || of_history == Some(number) || may_be_old,
                "{READ_PROBLEM} after slot {}, although every key had a value before",
                answers.applied
            );
        }
        self.answered += u64::from(answers.count);
        let recorder = &mut shared.recorder.borrow_mut();
        self.queries
            .acknowledged(answers.first.0, answers.count, now_ns, recorder)?;
        Ok(())
    }

    pub fn totals(&self) -> QueryTotals {
        QueryTotals {
            submitted: self.next - 1,
            answered: self.answered,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_read_as_were_asked_for() {
        for (reads, expected) in [(0.0, 0..1), (0.95, 94_500..95_500), (1.0, 100_000..100_001)] {
            let mix = Mix {
                reads,
                ..Mix::default()
            };
            let drawn = Reads::new(mix, 3).draw(100_000);
            assert!(expected.contains(&drawn), "{reads}: {drawn}");
        }
    }

    #[test]
    fn neither_kind_always_has_the_earlier_starts() {
        let mix = Mix {
            reads: 0.5,
            ..Mix::default()
        };
        let mut reads = Reads::new(mix, 3);
        let writes_first =
            [9, 0, 9, 9].map(|count| matches!(reads.divide(count, true), [(Kind::Writes, _), _]));
        assert_eq!(writes_first, [false, false, true, false]);
    }
}
