//! When the clients that a full replica has turned away may call again, and when those whose frames it has skipped may send again.
//!
//! Each attempt costs the replica a handshake or a long frame, and only the replica knows how many clients are trying. So it gives each a time of its
//! own. For a call, the time is part of the reason for closing the connection, which operators read and older clients pass on.

use std::time::{Duration, Instant};

use synod_engine::client::BUSY_NS_MAX;

use crate::backoff::CLIENT_REFUSED_DELAY_MAX;
use crate::frame::SHORT_FRAME_BYTES_MAX;

/// The time between two clients that return.
const SPACING: Duration = Duration::from_millis(20);
/// Skipped frames come again at 125 MB/s, which leaves a core most of its time for others.
const SKIPPED_NS_PER_BYTE: u64 = 8;
const BEFORE_TIME: &str = ": try again in ";
const AFTER_TIME: &str = " ms";

#[derive(Default)]
pub struct ReturnTimes {
    /// The times that were given last.
    last_call: Option<Instant>,
    last_frame: Option<Instant>,
}

impl ReturnTimes {
    /// What to tell the next client for which there is no room.
    pub fn turn_away(&mut self, now: Instant, clients_max: usize) -> String {
        let ms = append(&mut self.last_call, now, SPACING, CLIENT_REFUSED_DELAY_MAX).as_millis();
        format!(
            "this replica serves {clients_max} clients already, its limit (clients_max){BEFORE_TIME}{ms}{AFTER_TIME}"
        )
    }

    /// After how many microseconds a skipped frame of this length should come again, at the earliest.
    pub fn skip(&mut self, now: Instant, bytes: usize) -> u32 {
        if bytes <= SHORT_FRAME_BYTES_MAX {
            return 0;
        }
        let spacing = Duration::from_nanos(bytes as u64 * SKIPPED_NS_PER_BYTE);
        let wait_max = Duration::from_nanos(BUSY_NS_MAX);
        append(&mut self.last_frame, now, spacing, wait_max).as_micros() as u32
    }
}

/// Gives out the time after the last one, and returns how long it is until then.
fn append(
    last: &mut Option<Instant>,
    now: Instant,
    spacing: Duration,
    wait_max: Duration,
) -> Duration {
    let taken = last.unwrap_or(now).saturating_duration_since(now);
    let wait = (taken + spacing).min(wait_max);
    *last = Some(now + wait);
    wait
}

/// How long a replica has asked a client to wait, if its reason says so.
pub fn wait_in(reason: &[u8]) -> Option<Duration> {
    let (_, time) = str::from_utf8(reason).ok()?.rsplit_once(BEFORE_TIME)?;
    let ms = time.strip_suffix(AFTER_TIME)?.parse().ok()?;
    Some(Duration::from_millis(ms).min(CLIENT_REFUSED_DELAY_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_call_together_return_one_after_the_other() {
        let (mut times, start) = (ReturnTimes::default(), Instant::now());
        let mut wait_at = |ms| {
            let reason = times.turn_away(start + Duration::from_millis(ms), 8);
            wait_in(reason.as_bytes()).unwrap().as_millis()
        };
        assert_eq!([0, 0, 0, 50, 900].map(&mut wait_at), [20, 40, 60, 30, 20]);
        assert_eq!([1_000; 5_000].map(&mut wait_at)[4_999], 30_000);
        assert_eq!(wait_at(31_000), 20, "a crowd is not remembered for longer");
    }

    #[test]
    fn skipped_frames_return_one_after_the_other_and_delay_no_call() {
        let (mut times, now) = (ReturnTimes::default(), Instant::now());
        let waits = [1_000_000, 1_000, 100_000, 1 << 30].map(|bytes| times.skip(now, bytes));
        assert_eq!(waits, [8_000, 0, 8_800, 4_000_000]);
        assert_eq!(wait_in(times.turn_away(now, 8).as_bytes()), Some(SPACING));
    }

    #[test]
    fn what_a_replica_says_is_checked() {
        let for_ever = format!(": try again in {} ms", u64::MAX);
        assert_eq!(wait_in(for_ever.as_bytes()), Some(CLIENT_REFUSED_DELAY_MAX));
        for reason in [&b"its limit"[..], b": try again in -1 ms", b"\xff"] {
            assert_eq!(wait_in(reason), None);
        }
    }
}
