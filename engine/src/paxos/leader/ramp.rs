//! Keeps a long link supplied while its own window grows.
//!
//! Meanwhile values wait for that window, so they look late, and the leader's window would hardly grow. The link in turn only grows by what
//! it is given. It protects the queues of the network by itself, so the leader stays ahead of it until it grows no more.

use crate::ids::Time;
use crate::paxos::round_trips::NEAR_NS;
use crate::seams::RoundTrip;

/// A window that grows doubles within a round trip, and the leader learns of that up to a heartbeat later.
const WINDOWS_AHEAD: usize = 3;
/// It has stopped growing if it has not gained a quarter in so many round trips, as in the start-up of BBR.
const ROUND_TRIPS: u64 = 3;
/// A window that has shrunk by this factor has met an outage, or is being drained.
const COLLAPSE: usize = 8;

#[derive(Clone, Debug, Default)]
pub struct Ramp {
    window_bytes: usize,
    grew_at: Time,
    /// The first window that is seen may have been as large for long.
    has_grown: bool,
    has_collapsed: bool,
}

impl Ramp {
    /// Returns how many bytes may be under way in any case.
    pub fn observe(&mut self, now: Time, path: RoundTrip) -> usize {
        if path.window_bytes < self.window_bytes / COLLAPSE {
            (self.window_bytes, self.has_collapsed) = (path.window_bytes, true);
        } else if path.window_bytes > self.window_bytes + self.window_bytes / 4 {
            let before = std::mem::replace(&mut self.window_bytes, path.window_bytes);
            // One that was drained comes back at one stroke, and its link is full.
            let is_back = std::mem::take(&mut self.has_collapsed)
                && path.window_bytes > before * COLLAPSE / 2;
            if !is_back {
                (self.has_grown, self.grew_at) = (before > 0, now);
            }
        }
        let grows = now.since(self.grew_at) / ROUND_TRIPS < path.shortest_ns;
        match grows && path.shortest_ns > NEAR_NS {
            true if self.has_grown => WINDOWS_AHEAD * path.window_bytes,
            true => path.window_bytes,
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_stays_ahead_only_of_a_long_link_that_reaches_new_heights() {
        let path = |ms: u64, window_bytes| RoundTrip {
            window_bytes,
            ..RoundTrip::steady(ms * 1_000_000)
        };
        let mut ramp = Ramp::default();
        for (ms, window_bytes, expected) in [
            (0, 100, 100),
            (100, 200, 600),
            (399, 240, 720),
            (400, 240, 0),
            (500, 10, 0),
            (600, 200, 0),
            (700, 400, 1_200),
            (2_000, 10, 0),
            (2_100, 20, 60),
        ] {
            let bytes = ramp.observe(Time(ms * 1_000_000), path(100, window_bytes));
            assert_eq!(bytes, expected, "at {ms} ms");
        }
        assert_eq!(Ramp::default().observe(Time(0), path(1, 100)), 0);
    }
}
