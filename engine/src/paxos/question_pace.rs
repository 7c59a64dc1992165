//! When the next question on behalf of queries is asked. See docs/decisions/76-far-reads-and-returns.md.
//!
//! A query needs a question that is asked after it came. If that had to wait for an earlier answer, the query would take up to two round
//! trips. So on a long path, questions follow each other at even intervals. On a short one, two are open, and many queries share each.

use crate::config::Config;
use crate::ids::Time;

/// One is answered while the next one travels.
const OPEN_MIN: u64 = 2;
/// At most so many are asked in the time that an answer takes.
const PER_ANSWER_MAX: u64 = 16;
/// Answers may take half as long again as expected.
pub const OPEN_MAX: u64 = PER_ANSWER_MAX * 3 / 2;

#[derive(Clone, Debug, Default)]
pub struct QuestionPace {
    next_at: Time,
    /// Whether a question waits for nothing but that time.
    is_waiting: bool,
}

impl QuestionPace {
    /// Whether a question is asked now, beside so many `open` ones. The network needs at least `answer_ns` for each.
    pub fn lets_go(&mut self, now: Time, open: u64, answer_ns: u64, config: &Config) -> bool {
        let interval_ns = (answer_ns / PER_ANSWER_MAX).max(config.timers.slot_pace_ns);
        let has_room = open < OPEN_MAX.min(answer_ns * 3 / 2 / interval_ns.max(1));
        let goes = open < OPEN_MIN || (has_room && now >= self.next_at);
        self.is_waiting = has_room && !goes;
        if goes {
            self.next_at = now.plus(interval_ns);
        }
        goes
    }

    /// There is no deadline until [`QuestionPace::lets_go`] is asked again.
    pub fn end_wait(&mut self) {
        self.is_waiting = false;
    }

    pub fn deadline(&self) -> Option<Time> {
        self.is_waiting.then_some(self.next_at)
    }
}
