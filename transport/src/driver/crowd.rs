//! Handshakes that follow each other closely.

use std::ops::Range;
use std::time::{Duration, Instant};

/// A crowd is over when no handshake has begun for so long.
const GAP: Duration = Duration::from_millis(50);
/// How long a crowd is expected once clients have a reason to come.
const EXPECTED_FOR: Duration = Duration::from_secs(1);
/// The handshakes of an unexpected crowd that show whether its clients stay. A process with the usual four connections is no crowd.
pub const TRIAL: Range<u32> = 4..40;

pub struct Crowd {
    handshakes: u32,
    /// How many of its clients have left again.
    left: u32,
    /// The time in which handshakes belong to it.
    time: Range<Instant>,
}

impl Crowd {
    /// One that has a reason to come, and so needs no trial.
    pub fn expected(now: Instant) -> Crowd {
        Crowd {
            handshakes: TRIAL.end,
            left: 0,
            time: now..now + EXPECTED_FOR,
        }
    }

    /// After a pause, this begins a new crowd.
    pub fn note_handshake(&mut self, now: Instant) {
        if now >= self.time.end {
            (self.handshakes, self.left, self.time.start) = (0, 0, now);
        }
        self.handshakes = self.handshakes.saturating_add(1);
        self.time.end = self.time.end.max(now + GAP);
    }

    /// A client has left that was let in at `since`.
    pub fn note_left(&mut self, since: Instant) {
        if since >= self.time.start {
            self.left = self.left.saturating_add(1);
        }
    }

    pub fn is_on_trial(&self) -> bool {
        TRIAL.contains(&self.handshakes)
    }

    /// Whether it is on trial, and three quarters of its clients are gone again.
    pub fn is_leaving(&self) -> bool {
        self.is_on_trial() && self.left >= self.handshakes - self.handshakes / 4
    }
}
