//! The window of Cubic (RFC 9438), in bytes.

use synod_engine::ids::Time;

use crate::paths::ETHERNET_MTU;

/// The standard begins with 12,000 bytes for any MTU, which is less than two packets of 8,952 bytes.
const INITIAL_WINDOW_BYTES: f64 = 1024.0 * 1024.0;
const PACKETS_MIN: f64 = 2.0;
/// After an outage, a connection may send as much as a new one would on an Ethernet. The two packets of the standard take several more round trips.
pub const RESTART_BYTES: u64 = super::PACKETS_FIRST * ETHERNET_MTU as u64;
/// The standard grows by packets. Ours are up to 44 times as large as those of an Ethernet, and would overflow a queue that much more often.
const STEP_BYTES_MAX: f64 = ETHERNET_MTU as f64;
/// What remains of the window after a loss, how fast it then grows, and the growth that makes it as fair as Reno.
const BETA: f64 = 0.7;
const C: f64 = 0.4;
const ALPHA: f64 = 3.0 * (1.0 - BETA) / (1.0 + BETA);
/// From this multiple of its peak on, the window of an empty path grows by this share in each round trip.
const HASTE_FROM_PEAKS: f64 = 1.5;
const HASTE: f64 = 0.25;
/// If the window has not grown for so many round trips, it was not the limit.
const PAUSE_ROUND_TRIPS: u64 = 4;

#[derive(Clone)]
pub struct Cubic {
    window: f64,
    /// Below this, it doubles with each round trip.
    threshold: f64,
    /// The window at which the last loss happened, and the time at which it is to be reached again.
    peak: f64,
    peak_at: Time,
    changed_at: Time,
    /// What Reno would have by now.
    reno: f64,
}

impl Default for Cubic {
    fn default() -> Cubic {
        Cubic {
            window: INITIAL_WINDOW_BYTES,
            threshold: f64::INFINITY,
            peak: 0.0,
            peak_at: Time(0),
            changed_at: Time(0),
            reno: 0.0,
        }
    }
}

impl Cubic {
    pub fn window(&self, mtu: u64) -> u64 {
        (self.window as u64).max(PACKETS_MIN as u64 * mtu)
    }

    /// Bytes were acknowledged that were sent after the last reduction, while the window was the limit.
    pub fn grow(&mut self, now: Time, bytes: u64, round_trip_ns: u64, mtu: u64) {
        self.window = self.window(mtu) as f64 + self.window.fract();
        let (bytes, mtu) = (bytes as f64, (mtu as f64).min(STEP_BYTES_MAX));
        // A pause shows nothing about the path, so the curve stands still in it (RFC 9438, section 5.8).
        let unchanged_ns = now.since(std::mem::replace(&mut self.changed_at, now));
        let pause_ns = unchanged_ns.saturating_sub(PAUSE_ROUND_TRIPS * round_trip_ns);
        self.peak_at = self.peak_at.plus(pause_ns);
        if self.window < self.threshold {
            self.window += bytes;
            return;
        }
        let seconds = (now.plus(round_trip_ns).0 as f64 - self.peak_at.0 as f64) / 1e9;
        let target = self.peak + C * seconds.powi(3) * mtu;
        let share = bytes / self.window;
        self.reno += ALPHA * mtu * share;
        self.window += (target - self.window).clamp(0.0, self.window / 2.0) * share;
        self.window = self.window.max(self.reno);
    }

    /// The same bytes have met no queue. Far beyond the last peak, that shows that its cause is gone, and Cubic alone would need tens of
    /// seconds to fill a long path again. YeAH-TCP (Baiocchi et al., 2007) has such a fast mode too.
    pub fn hasten(&mut self, bytes: u64) {
        if self.window > self.threshold.max(HASTE_FROM_PEAKS * self.peak) {
            self.window += HASTE * bytes as f64;
        }
    }

    /// If the window has not been the limit for long, what once reduced it is probably gone. Slow start finds that out, as for a new connection.
    #[inline]
    pub fn age(&mut self, now: Time) {
        if now.since(self.changed_at) >= super::CONGESTED_NS {
            self.window = self.window.max(RESTART_BYTES as f64);
            self.threshold = f64::INFINITY;
        }
    }

    /// The window is at most this, and doubles from there up to the threshold.
    pub fn restart_from(&mut self, bytes: u64) {
        self.window = self.window.min(bytes as f64);
    }

    /// A queue was full. If nothing has arrived for long, slow start begins again.
    pub fn reduce(&mut self, now: Time, is_persistent: bool, mtu: u64) {
        let mtu = mtu as f64;
        // A loss before the former peak means that somebody else needs room.
        self.peak = match self.window < self.peak {
            true => self.window * (1.0 + BETA) / 2.0,
            false => self.window,
        };
        self.threshold = (self.window * BETA).max(PACKETS_MIN * mtu);
        let seconds = ((self.peak - self.threshold).max(0.0) / mtu.min(STEP_BYTES_MAX) / C).cbrt();
        self.peak_at = now.plus((seconds * 1e9) as u64);
        (self.reno, self.changed_at) = (self.threshold, now);
        self.window = match is_persistent {
            true => (RESTART_BYTES as f64)
                .min(self.threshold / 2.0)
                .max(PACKETS_MIN * mtu),
            false => self.threshold,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MTU: u64 = 1_000;
    const ROUND_TRIP_NS: u64 = 100_000_000;

    /// The window in packets after each of so many seconds in which it is used up.
    fn windows(cubic: &mut Cubic, seconds: u64) -> Vec<u64> {
        let mut after_round = |round| {
            for _ in 0..cubic.window(MTU) / MTU {
                cubic.grow(Time(round * ROUND_TRIP_NS), MTU, ROUND_TRIP_NS, MTU);
            }
            cubic.window(MTU) / MTU
        };
        let all: Vec<u64> = (0..10 * seconds).map(&mut after_round).collect();
        all.into_iter().skip(9).step_by(10).collect()
    }

    /// With these figures, the standard's K is 9.2 seconds.
    #[test]
    fn the_window_returns_quickly_lingers_at_its_peak_and_then_explores() {
        let mut cubic = Cubic::default();
        cubic.reduce(Time(0), false, MTU);
        assert_eq!(cubic.window(MTU) / MTU, 734);
        let windows = windows(&mut cubic, 18);
        assert!((1_000..1_030).contains(&windows[4]), "{windows:?}");
        assert!((1_046..=1_049).contains(&windows[8]), "{windows:?}");
        assert!((1_290..1_330).contains(&windows[17]), "{windows:?}");
    }

    #[test]
    fn after_a_dead_path_the_window_doubles_up_to_its_threshold() {
        let mut cubic = Cubic::default();
        cubic.reduce(Time(0), true, MTU);
        assert_eq!(cubic.window(MTU), RESTART_BYTES);
        assert!((734..850).contains(&windows(&mut cubic, 1)[0]));
    }
}
