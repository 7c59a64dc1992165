//! How long the preferred leader has to wait after it has failed as leader.
//!
//! As a follower it looks healthy even if its values reach nobody or only slowly, and each attempt holds up the cluster until it has given up.

use crate::ids::Time;
use crate::paxos::handover::YIELD_AFTER_NS;

/// Each failure in a row multiplies the time until the next attempt by this.
const FACTOR: u64 = 4;
/// That makes about ten minutes.
const FAILURES_MAX: u32 = 3;

/// Every acceptor keeps count, since any of them may lead next.
#[derive(Clone, Copy, Debug, Default)]
pub struct Preference {
    attempts: u32,
    attempted_at: Time,
    /// At the preferred replica: what its links carried before they slowed down. It would otherwise take them for normal when it leads again.
    pub best_bytes_per_s: u64,
}

impl Preference {
    /// The preferred replica stands because a leader has asked it to, or has left that request unanswered.
    pub fn note_attempt(&mut self, now: Time) {
        self.attempted_at = now;
        self.attempts = (self.attempts + 1).min(FAILURES_MAX);
    }

    /// It is heard as the leader. That is a success once it has lasted.
    pub fn note_leading(&mut self, now: Time) {
        if now.since(self.attempted_at) >= YIELD_AFTER_NS {
            self.forget_attempts();
        }
    }

    /// Also when its process has ended, since it may be repaired.
    pub fn forget_attempts(&mut self) {
        self.attempts = 0;
    }

    /// How much later than usual a leader gives way to it.
    pub fn delay_ns(&self) -> u64 {
        (FACTOR.pow(self.attempts) - 1) * YIELD_AFTER_NS
    }
}
