//! What one client of an open loop offers: which commands are due, and which of them were refused.
//!
//! A command that finds no room is not forgotten and does not start later than it was meant to: it waits for
//! [`PATIENCE_NS`] and is refused then, by this process, because the system under test has not taken in those before it.
//! So a system that can't keep up costs the generator no memory, what it did take in is measured from the intended
//! start, and what it did not is counted.

use std::ops::Range;

use crate::Shared;
use crate::schedule::Schedule;

/// How long a command waits for room before it counts as refused.
const PATIENCE_NS: u64 = 100_000_000;

pub struct OpenLoop {
    schedule: Schedule,
    /// Commands of the schedule that were submitted or refused.
    resolved: u64,
    /// Those that are meant to start in the measured window.
    window: Range<u64>,
    refused: u64,
    /// Up to which command the punctuality of this process is recorded.
    looked: u64,
    backlog_max: u64,
}

/// How many commands were meant to start in the measured window, and how many of them were never submitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offered {
    pub offered: u64,
    pub refused: u64,
    /// The most commands that were due at once and had no room.
    pub backlog_max: u64,
}

impl OpenLoop {
    pub fn new(schedule: Schedule, window_start_ns: u64, window_end_ns: u64) -> OpenLoop {
        // Without a warm-up, the very first command is part of the window.
        let before_window = window_start_ns.checked_sub(1);
        OpenLoop {
            window: before_window.map_or(0, |ns| schedule.due(ns))..schedule.due(window_end_ns - 1),
            schedule,
            resolved: 0,
            refused: 0,
            looked: 0,
            backlog_max: 0,
        }
    }

    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// The places in the schedule of the commands to submit now, for which there is so much room. Of the others, those that have waited
    /// too long are refused. The clients of every system go through here, so that all are cut off by one rule.
    pub fn take_due(&mut self, shared: &Shared, room: u64, now_ns: u64) -> Range<u64> {
        let (seen, due) = (self.seen(now_ns), self.due(now_ns));
        let mut punctuality = shared.punctuality.borrow_mut();
        punctuality.look(&self.schedule, &mut self.looked, seen, now_ns);
        self.note_backlog(seen, room);
        let count = due.min(room);
        let first = self.submit(count);
        if self.refuse(now_ns) > 0 {
            shared.recorder.borrow_mut().refused(now_ns);
        }
        first..first + count
    }

    /// Of the first `seen` commands, so many more find room. Those of the warm-up that wait don't count.
    fn note_backlog(&mut self, seen: u64, room: u64) {
        let first = self.resolved.saturating_add(room).max(self.window.start);
        self.backlog_max = self.backlog_max.max(seen.saturating_sub(first));
    }

    /// Commands that are due and undecided. Those meant to start after the window belong to nobody.
    fn due(&self, now_ns: u64) -> u64 {
        self.seen(now_ns).saturating_sub(self.resolved)
    }

    /// How many are due, decided or not.
    fn seen(&self, now_ns: u64) -> u64 {
        self.schedule.due(now_ns).min(self.window.end)
    }

    /// When the next one is due.
    pub fn next_ns(&self) -> u64 {
        self.schedule.intended_ns(self.resolved)
    }

    /// The next `count` are submitted; returns the first one's place in the schedule.
    fn submit(&mut self, count: u64) -> u64 {
        let first = self.resolved;
        self.resolved += count;
        first
    }

    /// Refuses what has waited for too long; returns how many those are.
    fn refuse(&mut self, now_ns: u64) -> u64 {
        let count = match now_ns.checked_sub(PATIENCE_NS) {
            Some(before_ns) => self.due(before_ns),
            None => 0,
        };
        self.refuse_next(count);
        count
    }

    /// The load is over: what was not submitted won't be. If its window ended early, nothing was offered after `end_ns`.
    pub fn finish(&mut self, end_ns: u64) -> Offered {
        let due = self
            .schedule
            .due(end_ns.saturating_sub(1))
            .max(self.resolved);
        self.window.end = due.clamp(self.window.start, self.window.end);
        self.refuse_next(self.window.end.saturating_sub(self.resolved));
        Offered {
            offered: self.window.end - self.window.start,
            refused: self.refused,
            backlog_max: self.backlog_max,
        }
    }

    fn refuse_next(&mut self, count: u64) {
        let first = self.submit(count);
        let before_window = self.window.start.saturating_sub(first);
        self.refused += count.saturating_sub(before_window);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// A thousand commands per second, one second of warm-up, two seconds of window.
    fn open_loop() -> OpenLoop {
        OpenLoop::new(Schedule::new(0, 1_000, 1, 0), 1_000 * MS, 3_000 * MS)
    }

    #[test]
    fn who_waits_too_long_is_refused_and_the_rest_keeps_its_start() {
        let mut open_loop = open_loop();
        assert_eq!(open_loop.due(1_500 * MS), 1_501);
        open_loop.submit(1_100);
        assert_eq!(open_loop.refuse(1_500 * MS), 301);
        assert_eq!(open_loop.refuse(1_500 * MS), 0);
        assert_eq!(open_loop.due(1_500 * MS), 100);
        assert_eq!(open_loop.next_ns(), 1_401 * MS);
        let first = open_loop.submit(open_loop.due(1_500 * MS));
        assert_eq!(open_loop.schedule().intended_ns(first), 1_401 * MS);
        // Everything from 1.501 s on is left undecided.
        let offered = open_loop.finish(3_000 * MS);
        assert_eq!(offered.offered, 2_000);
        assert_eq!(offered.refused, 301 + 1_499);
    }

    #[test]
    fn without_a_warm_up_the_first_command_counts() {
        let mut open_loop = OpenLoop::new(Schedule::new(0, 1_000, 1, 0), 0, 2_000 * MS);
        assert_eq!(open_loop.finish(3_000 * MS).offered, 2_000);
    }

    #[test]
    fn what_is_refused_before_the_window_is_not_counted() {
        let mut open_loop = open_loop();
        open_loop.refuse(1_200 * MS);
        assert_eq!(open_loop.refused, 101);
        open_loop.submit(open_loop.due(9_000 * MS));
        let offered = open_loop.finish(3_000 * MS);
        assert_eq!((offered.offered, offered.refused), (2_000, 101));
    }

    #[test]
    fn what_waits_before_the_window_is_no_backlog() {
        let mut open_loop = open_loop();
        open_loop.note_backlog(900, 100);
        assert_eq!(open_loop.backlog_max, 0);
        open_loop.note_backlog(1_030, 100);
        assert_eq!(open_loop.backlog_max, 30);
    }

    #[test]
    fn what_was_not_due_when_a_load_was_stopped_is_neither_offered_nor_refused() {
        let mut open_loop = open_loop();
        open_loop.submit(1_400);
        let offered = open_loop.finish(1_500 * MS);
        assert_eq!((offered.offered, offered.refused), (500, 100));
    }
}
