//! Spreads a window over a round trip, so that a burst does not overflow a queue on the way (RFC 9002, section 7.7).

use synod_engine::ids::Time;

const BURST_PACKETS_MAX: u64 = 256;
/// The window leaves a little sooner than a round trip ends, so that the pacer never limits what the window allows.
const HASTE: f64 = 1.25;

#[derive(Default)]
pub struct Pacer {
    /// Bytes that may leave at once. They are only filled up when they run out, so a light connection rarely computes anything.
    credit: u64,
    filled_at: Option<Time>,
    /// A packet is being held back.
    is_waiting: bool,
}

/// How much leaves at once: what the path carries in some time. After a pause, what is left of the last burst may leave as well.
#[derive(Clone, Copy)]
pub struct Burst {
    time_ns: f64,
    packets_min: u64,
}

impl Pacer {
    /// When a packet of this size may leave, if not now.
    #[inline]
    pub fn delay(
        &mut self,
        now: Time,
        bytes: u64,
        (window, round_trip_ns): (u64, u64),
        burst: Burst,
    ) -> Option<Time> {
        if self.credit >= bytes {
            return None;
        }
        let bytes_per_ns = HASTE * window as f64 / round_trip_ns.max(1) as f64;
        let burst = burst.bytes(bytes_per_ns, bytes);
        let earned = match self.filled_at {
            Some(at) => (now.since(at) as f64 * bytes_per_ns) as u64,
            None => burst,
        };
        // A client's timer is coarse, so it has to make up for what it has overslept.
        let credit_max = match self.is_waiting {
            true => Burst::LONG.bytes(bytes_per_ns, bytes),
            false => burst,
        };
        let credit = self.credit.saturating_add(earned).min(credit_max);
        self.is_waiting = credit < bytes;
        if self.is_waiting {
            return Some(now.plus(((burst - credit) as f64 / bytes_per_ns) as u64 + 1));
        }
        (self.credit, self.filled_at) = (credit, Some(now));
        None
    }

    pub fn spend(&mut self, bytes: u64) {
        self.credit = self.credit.saturating_sub(bytes);
    }
}

impl Burst {
    /// Few sleeps and long trains.
    pub const LONG: Burst = Burst {
        time_ns: 2_000_000.0,
        packets_min: 10,
    };
    /// For a path whose queue may not hold that much.
    pub const SHORT: Burst = Burst {
        time_ns: 500_000.0,
        packets_min: 4,
    };

    fn bytes(self, bytes_per_ns: f64, packet_bytes: u64) -> u64 {
        let bytes = (bytes_per_ns * self.time_ns) as u64;
        bytes.clamp(
            self.packets_min * packet_bytes,
            BURST_PACKETS_MAX * packet_bytes,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_leaves_in_short_bursts_within_a_round_trip() {
        for (burst, overslept_ns, packets) in [
            (Burst::LONG, 0, 25),
            (Burst::SHORT, 0, 6),
            (Burst::SHORT, 1_000_000, 18),
        ] {
            let (mut pacer, mut now, mut bursts) = (Pacer::default(), Time(0), vec![0]);
            for _ in 0..1_000 {
                while let Some(later) = pacer.delay(now, 1_000, (1_000_000, 100_000_000), burst) {
                    now = later.plus(overslept_ns);
                    bursts.push(0);
                }
                pacer.spend(1_000);
                *bursts.last_mut().unwrap() += 1;
            }
            assert_eq!(bursts.iter().max(), Some(&packets));
            assert!((75_000_000..85_000_000).contains(&now.0), "{}", now.0);
        }
    }
}
