//! Clients that connect, leave at once and come again.
//!
//! A crowd that returns is let in as fast as possible, because it is over soon. One that keeps coming would take the loop from the
//! clients that stay for as long as it likes, so its handshakes are spread out.
//!
//! A network that causes this by itself is a *source*. While callers flood the queue, those of a source come last, and rarely.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use crate::handshake_limiter::network;

/// A connection is short if it ends within this time. It is also the period over which those are counted.
const PERIOD: Duration = Duration::from_secs(1);
/// Clients that search a leader leave some replicas again, but not so many in one period.
const SHORT_MAX: u32 = 32;
/// Between two handshakes while there are more. They then take about a tenth of the loop's time.
const SPACING: Duration = Duration::from_millis(10);
/// Between two handshakes with sources. They then take a hundredth of the time, which hardly shows in a p99.
const SOURCE_SPACING: Duration = Duration::from_millis(100);
/// A source remains one while it has so many short connections in a period: most of those that it gets.
const SOURCE_SHORT_MIN: u32 = 7;
/// Further networks are treated like any other.
pub const SOURCES_MAX: usize = 4;

pub struct Churn {
    /// When the current period began, and the short connections since.
    counted_from: Instant,
    short: u32,
    /// The same for each network. Every entry has taken a handshake, which limits their number.
    short_of: HashMap<IpAddr, u32>,
    /// Until when handshakes are spread out.
    until: Instant,
    next_at: Instant,
    /// Each with the time until which it is one.
    sources: HashMap<IpAddr, Instant>,
    next_source_at: Instant,
}

impl Churn {
    pub fn new(now: Instant) -> Churn {
        Churn {
            counted_from: now,
            short: 0,
            short_of: HashMap::new(),
            until: now,
            next_at: now,
            sources: HashMap::new(),
            next_source_at: now,
        }
    }

    /// A client has left that was let in at `since`.
    pub fn note_left(&mut self, address: SocketAddr, since: Instant, now: Instant) {
        if now >= since + PERIOD {
            return;
        }
        if now >= self.counted_from + PERIOD {
            (self.counted_from, self.short) = (now, 0);
            self.short_of.clear();
        }
        self.short += 1;
        // The next period has the time to find as many again.
        let until = now + 2 * PERIOD;
        if self.short >= SHORT_MAX {
            self.until = until;
        }
        self.sources.retain(|_, until| now < *until);
        let from = network(address.ip());
        let short = self.short_of.entry(from).or_default();
        *short += 1;
        let is_source = match self.sources.contains_key(&from) {
            true => *short >= SOURCE_SHORT_MIN,
            false => *short >= SHORT_MAX && self.sources.len() < SOURCES_MAX,
        };
        if is_source {
            self.sources.insert(from, until);
            self.until = until;
        }
    }

    pub fn is_source(&self, address: SocketAddr, now: Instant) -> bool {
        let until = self.sources.get(&network(address.ip()));
        until.is_some_and(|until| now < *until)
    }

    /// Only callers of sources are left. Returns whether one of them has its turn. Either way, this counts as a handshake, so that the
    /// queue is not searched again at once.
    pub fn take_turn_of_sources(&mut self, now: Instant) -> bool {
        self.note_handshake(now);
        let is_due = now >= self.next_source_at;
        if is_due {
            self.next_source_at = now + SOURCE_SPACING;
        }
        is_due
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_networks_that_keep_leaving_are_sources_and_only_a_few() {
        let (now, host) = (Instant::now(), |host| {
            SocketAddr::from(([10, 0, 0, host], 1))
        });
        let mut churn = Churn::new(now);
        let mut sources_after = |periods: u32, short: [u32; 6]| {
            let now = now + periods * PERIOD;
            for (each, count) in (0..).zip(short) {
                (0..count).for_each(|_| churn.note_left(host(each), now, now));
            }
            Vec::from_iter((0..6).filter(|each| churn.is_source(host(*each), now)))
        };
        assert_eq!(sources_after(0, [31, 32, 32, 32, 32, 32]), [1, 2, 3, 4]);
        assert_eq!(sources_after(1, [7, 7, 6, 0, 0, 0]), [1, 2, 3, 4]);
        assert_eq!(sources_after(2, [0, 0, 7, 0, 0, 32]), [1, 5]);
    }
}
