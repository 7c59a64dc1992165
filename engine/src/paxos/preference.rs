//! How long the preferred leader has to wait after it has failed to take over.
//!
//! As a follower it looks healthy even if its values reach nobody, and each attempt stops the cluster until it has given up.

use crate::paxos::handover::YIELD_AFTER_NS;

/// Each failure in a row multiplies the time until the next attempt by this.
const FACTOR: u64 = 4;
/// That makes about ten minutes.
const FAILURES_MAX: u32 = 3;

/// Every acceptor keeps count, since any of them may lead next.
#[derive(Clone, Copy, Debug, Default)]
pub struct Preference {
    attempts: u32,
}

impl Preference {
    /// The preferred replica stands because a leader has asked it to.
    pub fn note_attempt(&mut self) {
        self.attempts = (self.attempts + 1).min(FAILURES_MAX);
    }

    /// It leads, or its process has ended and may be repaired.
    pub fn forget_attempts(&mut self) {
        self.attempts = 0;
    }

    /// How much later than usual a leader gives way to it.
    pub fn delay_ns(&self) -> u64 {
        (FACTOR.pow(self.attempts) - 1) * YIELD_AFTER_NS
    }
}
