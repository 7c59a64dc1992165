//! A limit on stateless resets (RFC 9000, section 10.3).
//!
//! Whoever knows one id of a connection can have them sent to any address, and each costs two keyed hashes. Quinn's own limit is a time
//! between two of them. That would allow one in a turn, while all clients of a replica that has restarted need theirs at once.

use std::time::Instant;

use crate::endpoint::RESET_INTERVAL;

/// The most that are sent at once, after a quiet time.
pub const BURST_MAX: u32 = 1_000;

#[derive(Default)]
pub struct ResetLimit {
    /// When the next one would be due if each had waited for its interval.
    due: Option<Instant>,
}

impl ResetLimit {
    pub fn is_reached(&self, now: Instant) -> bool {
        self.due
            .is_some_and(|due| due >= now + BURST_MAX * RESET_INTERVAL)
    }

    pub fn note_sent(&mut self, now: Instant) {
        self.due = Some(self.due.map_or(now, |due| due.max(now)) + RESET_INTERVAL);
    }
}
