//! A batch that is not full may wait until some time has passed since the last one. See docs/decisions/45-lingering.md.
//!
//! Under an open load, a leader otherwise proposes as often as disks and processors allow, however few commands each slot then has.

use crate::ids::Time;

/// When the next batch may leave.
#[derive(Clone, Debug, Default)]
pub struct Linger {
    not_before: Time,
    /// A batch waits for that time, and for nothing else.
    is_waiting: bool,
}

impl Linger {
    /// Whether a batch that has room in the window is proposed now. After a pause, or if it is full, it does not wait.
    pub fn lets_go(&mut self, now: Time, linger_ns: u64, is_full: bool) -> bool {
        self.is_waiting = !is_full && now < self.not_before;
        if !self.is_waiting {
            self.not_before = now.plus(linger_ns);
        }
        !self.is_waiting
    }

    /// No batch waits until [`Linger::lets_go`] is asked again. One that lacks room must not wake the leader.
    pub fn end_wait(&mut self) {
        self.is_waiting = false;
    }

    /// When the batch that waits is due.
    pub fn deadline(&self) -> Option<Time> {
        self.is_waiting.then_some(self.not_before)
    }
}
