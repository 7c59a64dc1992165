//! What time it is for the store.
//!
//! The latest time that a command has brought counts for everybody ([`synod_engine::machine::kv`]). If the clock of this
//! machine is behind it, keys would end late for the clients of this gateway. So it goes on from the latest time that it
//! has heard of.

use std::sync::{Mutex, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use synod_engine::machine::kv::UnixMs;

/// A difference that is worth a warning: far more than a question to the cluster takes.
const DIFFERENCE_MS: u64 = 1_000;
/// What was heard goes on more slowly than this machine's clock by one part in so many, which is more than clocks usually differ by.
/// Otherwise gateways would always follow the one that is faster at the moment, and get ever further ahead of all their clocks.
const SLOWER_PART: u32 = 1_000;

#[derive(Debug)]
pub struct Clock {
    heard: Mutex<Heard>,
}

/// A time that the store has told, and when.
#[derive(Clone, Copy, Debug)]
struct Heard {
    time: UnixMs,
    at: Instant,
    is_warned: bool,
}

impl Heard {
    fn time_at(&self, now: Instant) -> UnixMs {
        let since = now.saturating_duration_since(self.at);
        let since = (since - since / SLOWER_PART).as_millis();
        UnixMs(self.time.0 + u64::try_from(since).unwrap_or(0))
    }
}

impl Clock {
    pub fn new() -> Clock {
        Clock {
            heard: Mutex::new(Heard {
                time: UnixMs(0),
                at: Instant::now(),
                is_warned: false,
            }),
        }
    }

    pub fn now(&self) -> UnixMs {
        self.time_at(system_time(), Instant::now())
    }

    fn time_at(&self, system: UnixMs, now: Instant) -> UnixMs {
        // Any client of the cluster can set the time to its limit, and the store refuses all commands beyond it.
        system.max(self.heard().time_at(now)).min(UnixMs::MAX)
    }

    /// The store says that a command has brought this time.
    pub fn hear(&self, time: UnixMs) {
        self.hear_at(time, system_time(), Instant::now());
    }

    fn hear_at(&self, time: UnixMs, system: UnixMs, now: Instant) {
        let mut heard = self.heard();
        if time <= heard.time_at(now) {
            return;
        }
        let ahead_ms = time.0.saturating_sub(system.0);
        let is_far = ahead_ms > DIFFERENCE_MS;
        if is_far && !heard.is_warned {
            tracing::warn!(
                ahead_ms,
                "the time of the store is ahead of this machine's clock: some gateway's clock is or was wrong, and keys \
                 that end at a certain time end too early"
            );
        }
        *heard = Heard {
            time,
            at: now,
            is_warned: is_far,
        };
    }

    /// How far the store is ahead of the clock of this machine, in milliseconds.
    pub fn ahead_ms(&self) -> u64 {
        // Read once: it goes on between two readings.
        let system = system_time();
        let time = self.time_at(system, Instant::now());
        time.0.saturating_sub(system.0)
    }

    fn heard(&self) -> std::sync::MutexGuard<'_, Heard> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn system_time() -> UnixMs {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    UnixMs(since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use synod_engine::machine::kv::{Step, Steps};

    use super::*;

    #[test]
    fn clocks_that_overtake_each_other_do_not_push_the_time_ever_further_ahead() {
        let (clocks, start) = ([Clock::new(), Clock::new()], Instant::now());
        let mut store = UnixMs(0);
        for second in 0..3_600_u64 {
            // NTP corrects a machine's monotonic clock together with its time of day.
            let swing_ms = (second % 200).abs_diff(100) / 10;
            for (clock, error_ms) in clocks.iter().cycle().zip([5, swing_ms, 5]) {
                let ms = 1_000 * second + error_ms;
                let (system, now) = (UnixMs(ms), start + Duration::from_millis(ms));
                store = store.max(clock.time_at(system, now));
                clock.hear_at(store, system, now);
            }
            assert!(store.0 <= 1_000 * second + 10, "{store:?}");
        }
    }

    #[test]
    fn time_never_passes_what_the_store_accepts() {
        let (clock, start) = (Clock::new(), Instant::now());
        clock.hear_at(UnixMs::MAX, UnixMs(1), start);
        let time = clock.time_at(UnixMs(1), start + Duration::from_secs(1));
        let command = Steps::encode(time, &[Step::Time]).unwrap();
        assert!(Steps::decode(&command).is_some());
    }

    #[test]
    fn a_clock_that_is_behind_goes_on_from_what_the_store_says() {
        let (clock, start) = (Clock::new(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(clock.time_at(UnixMs(5_000), start), UnixMs(5_000));
        clock.hear_at(UnixMs(3_600_000), UnixMs(6_000), after(1));
        assert_eq!(clock.time_at(UnixMs(7_000), after(2)), UnixMs(3_600_999));
        // What it says itself comes back to it, and stops nothing.
        clock.hear_at(UnixMs(3_600_999), UnixMs(8_000), after(3));
        assert_eq!(clock.time_at(UnixMs(9_000), after(4)), UnixMs(3_602_997));
        // The machine's clock was set right: that one counts.
        assert_eq!(
            clock.time_at(UnixMs(9_000_000), after(5)),
            UnixMs(9_000_000)
        );
    }
}
