//! The unanswered queries of a client. A query that is sent twice does no harm, so whatever may be lost is sent again.

use bytes::Bytes;

use crate::ids::{CommandNumber, Time};
use crate::wire::Frame;
use crate::wire::client::{Answers, ReadMode};

use super::runs::{Runs, skip_items};

pub struct PendingQueries {
    /// Queries are numbered apart from commands.
    runs: Runs,
    /// The next query to send to the target.
    cursor: CommandNumber,
    /// The last answer that came before those that precede it, as long as they are missing.
    overtaker: Option<CommandNumber>,
    /// The number after the last query whose answer was dropped for that reason.
    dropped_below: CommandNumber,
    /// The queries from this one on had not been sent yet when the others were last repeated because of that.
    repeated_below: CommandNumber,
    paused_until: Option<Time>,
    /// The last time that answers came back, or when sending started, or starts again.
    waiting_since: Time,
    /// When queries were last given up.
    expired_at: Time,
    /// Since when replicas have said that they are not current, and none has answered.
    refused_since: Option<Time>,
}

impl PendingQueries {
    pub fn new(request_bytes_max: usize) -> PendingQueries {
        let first = CommandNumber(1);
        PendingQueries {
            runs: Runs::new(first, request_bytes_max),
            cursor: first,
            overtaker: None,
            dropped_below: first,
            repeated_below: first,
            paused_until: None,
            waiting_since: Time::default(),
            expired_at: Time::default(),
            refused_since: None,
        }
    }

    pub fn runs(&self) -> &Runs {
        &self.runs
    }

    pub fn submit(&mut self, now: Time, queries: Bytes, count: u32) -> CommandNumber {
        if self.runs.is_empty() {
            // The time for which earlier ones waited in vain counts, or a short deadline would hide every silence.
            let waited_ns = self.expired_at.since(self.waiting_since);
            self.wait_from(Time(now.0.saturating_sub(waited_ns)));
            self.expired_at = Time::default();
        }
        self.runs.append(now, queries, count)
    }

    /// Sends everything again, to whichever replica is now the target.
    pub fn restart(&mut self, now: Time) {
        self.cursor = self.runs.acknowledged();
        (self.overtaker, self.dropped_below) = (None, self.cursor);
        self.paused_until = None;
        self.waiting_since = now;
    }

    pub fn clear(&mut self) {
        self.runs.clear();
        self.cursor = self.runs.next();
    }

    pub fn has_frame(&mut self, now: Time) -> bool {
        if self.paused_until.is_some_and(|until| now < until) {
            return false;
        }
        self.paused_until = None;
        self.cursor < self.runs.next()
    }

    pub fn next_frame(&mut self, mode: ReadMode, token: u64) -> Frame {
        let (frame, count) = self.runs.queries(mode, token, self.cursor);
        self.cursor = self.cursor.plus(count);
        frame
    }

    /// What is new in these answers. They are passed on in order. If earlier ones are missing, all are asked for again: they may be
    /// lost, or overtaken. A leader with a new lease, for instance, answers at once, while earlier queries still wait to be confirmed.
    pub fn on_answers(&mut self, now: Time, mut answers: Answers) -> Option<Answers> {
        let acknowledged = self.runs.acknowledged();
        let end = answers.first.plus(answers.count);
        if end <= acknowledged || end > self.runs.next() {
            return None;
        }
        if answers.first > acknowledged {
            self.dropped_below = self.dropped_below.max(end);
            // Answers with rising numbers belong to one round of queries, and that is repeated only once.
            let before = self.overtaker.replace(answers.first);
            if before.is_none_or(|before| answers.first <= before) {
                self.repeat();
            }
            return None;
        }
        let seen = (acknowledged.0 - answers.first.0) as u32;
        skip_items(&mut answers.replies, seen);
        answers.first = acknowledged;
        answers.count -= seen;
        self.runs.note_answer(now);
        self.forget(end);
        self.wait_from(now);
        self.refused_since = None;
        Some(answers)
    }

    /// Whether an answer was dropped because it came before its turn.
    pub fn are_overtaken(&self) -> bool {
        self.runs.acknowledged() < self.dropped_below
    }

    /// The target has sent these answers. If they are known already, it is working through what was sent twice, and is not silent.
    pub fn note_repeated(&mut self, now: Time, answers: &Answers) {
        if answers.first.plus(answers.count) <= self.runs.acknowledged() {
            self.wait_from(now);
        }
    }

    /// The time for an answer begins. A replica owes none during a pause that it has asked for.
    fn wait_from(&mut self, now: Time) {
        self.waiting_since = self.paused_until.map_or(now, |until| until.max(now));
    }

    /// The target is busy: it refused the queries from `first` on, and gets them again after a pause.
    pub fn on_busy(&mut self, now: Time, first: CommandNumber, pause_ns: u64) {
        self.cursor = self.cursor.min(first).max(self.runs.acknowledged());
        // Whoever is impatient would otherwise turn to the next replica before this one was asked.
        self.waiting_since = now.plus(pause_ns);
        self.paused_until = Some(self.waiting_since);
    }

    /// A replica is not current. Returns true once in each `patience_ns` for which none has been.
    pub fn on_not_current(&mut self, now: Time, patience_ns: u64) -> bool {
        let is_over = |since: &mut Time| now.since(*since) >= patience_ns;
        let is_lost = self.refused_since.take_if(is_over).is_some();
        self.refused_since.get_or_insert(now);
        is_lost
    }

    /// The next queries whose deadline has passed. They are given up.
    pub fn expire(&mut self, now: Time, deadline_ns: u64) -> Option<(CommandNumber, u32)> {
        let (first, count) = self.runs.expire(now, deadline_ns)?;
        self.expired_at = now;
        self.forget(first.plus(count));
        Some((first, count))
    }

    fn forget(&mut self, end: CommandNumber) {
        self.runs.acknowledge(end);
        self.cursor = self.cursor.max(end);
        self.overtaker.take_if(|number| *number < end);
        if self.are_overtaken() && end >= self.repeated_below {
            // That query was sent only once, so no second answer will come.
            self.repeat();
        }
    }

    fn repeat(&mut self) {
        self.repeated_below = self.repeated_below.max(self.cursor);
        self.cursor = self.runs.acknowledged();
    }

    /// When the next deadline or pause ends.
    pub fn deadline(&self, deadline_ns: u64) -> Option<Time> {
        let expiry = self.runs.expires_at(deadline_ns);
        self.paused_until.into_iter().chain(expiry).min()
    }

    /// Since when nothing has come back, if something is missing.
    pub fn waiting_since(&self) -> Option<Time> {
        (!self.runs.is_empty()).then_some(self.waiting_since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Slot;

    #[test]
    fn answers_to_earlier_queries_do_not_turn_a_pause_into_silence() {
        let mut queries = PendingQueries::new(1_000);
        queries.submit(Time(0), Bytes::from_static(&[0; 8]), 2);
        queries.on_busy(Time(1), CommandNumber(2), 1_000);
        let answers = Answers {
            token: 4,
            first: CommandNumber(1),
            applied: Slot(1),
            through: Slot(1),
            count: 1,
            replies: Bytes::from_static(&[0; 4]),
        };
        assert!(queries.on_answers(Time(2), answers).is_some());
        assert_eq!(queries.waiting_since(), Some(Time(1_001)));
    }
}
