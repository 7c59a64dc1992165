//! Clients that connect, leave at once and come again.
//!
//! A crowd that returns is let in as fast as possible, because it is over soon. One that keeps coming would take the loop from the
//! clients that stay for as long as it likes, so its handshakes are spread out.

use std::time::{Duration, Instant};

/// A connection is short if it ends within this time. It is also the period over which those are counted.
const PERIOD: Duration = Duration::from_secs(1);
/// Clients that search a leader leave some replicas again, but not so many in one period.
const SHORT_MAX: u32 = 32;
/// Between two handshakes while there are more. They then take about a tenth of the loop's time.
const SPACING: Duration = Duration::from_millis(10);

pub struct Churn {
    /// When the current period began, and the short connections since.
    counted_from: Instant,
    short: u32,
    /// Until when handshakes are spread out.
    until: Instant,
    next_at: Instant,
}

impl Churn {
    pub fn new(now: Instant) -> Churn {
        Churn {
            counted_from: now,
            short: 0,
            until: now,
            next_at: now,
        }
    }

    /// A client has left that was let in at `since`.
    pub fn note_left(&mut self, since: Instant, now: Instant) {
        if now >= since + PERIOD {
            return;
        }
        if now >= self.counted_from + PERIOD {
            (self.counted_from, self.short) = (now, 0);
        }
        self.short += 1;
        if self.short >= SHORT_MAX {
            // The next period has the time to find as many again.
            self.until = now + 2 * PERIOD;
        }
    }

    pub fn note_handshake(&mut self, now: Instant) {
        if now < self.until {
            self.next_at = now + SPACING;
        }
    }

    /// When the next handshake with a client may begin, unless it may now.
    pub fn holds_until(&self, now: Instant) -> Option<Instant> {
        (now < self.next_at).then_some(self.next_at)
    }
}
