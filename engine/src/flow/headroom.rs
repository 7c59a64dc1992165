//! What single round trips have shown that a path can hold.
//!
//! If some bytes were under way together and all arrived within half of the time that they may take, twice as many would have been in
//! time too. That needs neither a full path nor a lasting load. It is the rule of FAST TCP (Wei et al., 2006) with a limit on latency.

use crate::ids::Time;

/// No more is concluded from one round trip, since a shaper lets a short burst pass faster than a long one.
const GAIN_MAX: u64 = 4;

#[derive(Clone, Debug, Default)]
pub struct Headroom {
    bytes: u64,
    round: Round,
}

/// Deliveries of bytes that were all under way when the first of them arrived.
#[derive(Clone, Debug, Default)]
struct Round {
    began: Time,
    bytes: u64,
    longest_ns: u64,
}

impl Headroom {
    /// So many bytes may be under way. A light load leaves that as it is, and only a late delivery takes it back.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// `bytes` have been acknowledged after `latency_ns`. Nothing should take longer than `horizon_ns`.
    pub fn delivered(&mut self, now: Time, bytes: u64, latency_ns: u64, horizon_ns: u64) {
        if now > self.round.began && now.since(self.round.began) >= latency_ns {
            self.round = Round {
                began: now,
                ..Round::default()
            };
        }
        let round = &mut self.round;
        round.bytes += bytes;
        round.longest_ns = round.longest_ns.max(latency_ns);
        if round.longest_ns > horizon_ns {
            self.bytes = 0;
        } else if GAIN_MAX * round.bytes > self.bytes {
            let in_time = round.bytes.saturating_mul(horizon_ns) / round.longest_ns.max(1);
            self.bytes = self.bytes.max(in_time.min(GAIN_MAX * round.bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_follows_from_what_was_under_way_together_until_something_is_late() {
        let mut headroom = Headroom::default();
        for (now, bytes, latency_ns, expected) in [
            (10, 100, 10, 400),
            // One after the other, and then two together.
            (20, 100, 10, 400),
            (25, 100, 10, 800),
            (100, 1_000, 40, 1_250),
            (9_000, 1, 10, 1_250),
            (9_100, 1, 51, 0),
            // It has only been reported together with the late one.
            (9_100, 1_000, 10, 0),
            (9_110, 1_000, 10, 4_000),
        ] {
            headroom.delivered(Time(now), bytes, latency_ns, 50);
            assert_eq!(headroom.bytes(), expected, "at {now}");
        }
    }
}
