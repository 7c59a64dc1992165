//! Spreads a window over a round trip, so that a burst does not overflow a queue on the way (RFC 9002, section 7.7).

use synod_engine::ids::Time;

/// A burst is what the path carries in this time, since a sleep can't be much shorter. These are its limits in packets.
/// After a pause, what is left of the last burst may leave as well.
const BURST_NS: f64 = 2_000_000.0;
const BURST_PACKETS_MIN: u64 = 10;
const BURST_PACKETS_MAX: u64 = 256;
/// The window leaves a little sooner than a round trip ends, so that the pacer never limits what the window allows.
const HASTE: f64 = 1.25;

#[derive(Default)]
pub struct Pacer {
    /// Bytes that may leave at once. They are only filled up when they run out, so a light connection rarely computes anything.
    credit: u64,
    filled_at: Option<Time>,
}

impl Pacer {
    /// When a packet of this size may leave, if not now.
    #[inline]
    pub fn delay(
        &mut self,
        now: Time,
        bytes: u64,
        window: u64,
        round_trip_ns: u64,
    ) -> Option<Time> {
        if self.credit >= bytes {
            return None;
        }
        let bytes_per_ns = HASTE * window as f64 / round_trip_ns.max(1) as f64;
        let burst = (bytes_per_ns * BURST_NS) as u64;
        let burst = burst.clamp(BURST_PACKETS_MIN * bytes, BURST_PACKETS_MAX * bytes);
        let earned = match self.filled_at {
            Some(at) => (now.since(at) as f64 * bytes_per_ns) as u64,
            None => burst,
        };
        let credit = self.credit.saturating_add(earned).min(burst);
        if credit < bytes {
            return Some(now.plus(((burst - credit) as f64 / bytes_per_ns) as u64 + 1));
        }
        (self.credit, self.filled_at) = (credit, Some(now));
        None
    }

    pub fn spend(&mut self, bytes: u64) {
        self.credit = self.credit.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_leaves_in_short_bursts_within_a_round_trip() {
        let (mut pacer, mut now, mut bursts) = (Pacer::default(), Time(0), vec![0]);
        for _ in 0..1_000 {
            while let Some(later) = pacer.delay(now, 1_000, 1_000_000, 100_000_000) {
                now = later;
                bursts.push(0);
            }
            pacer.spend(1_000);
            *bursts.last_mut().unwrap() += 1;
        }
        assert_eq!(bursts.iter().max(), Some(&25));
        assert!((75_000_000..85_000_000).contains(&now.0), "{}", now.0);
    }
}
