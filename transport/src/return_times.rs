//! When the clients that a full replica has turned away may call again.
//!
//! Each attempt costs the replica a handshake, and only the replica knows how many clients are trying. So it gives each a time of its
//! own. The time is part of the reason for closing the connection, which operators read and older clients pass on.

use std::time::{Duration, Instant};

use crate::backoff::CLIENT_REFUSED_DELAY_MAX;

/// The time between two clients that return.
const SPACING: Duration = Duration::from_millis(20);
const BEFORE_TIME: &str = ": try again in ";
const AFTER_TIME: &str = " ms";

#[derive(Default)]
pub struct ReturnTimes {
    /// The time that was given last.
    last: Option<Instant>,
}

impl ReturnTimes {
    /// What to tell the next client for which there is no room.
    pub fn turn_away(&mut self, now: Instant, clients_max: usize) -> String {
        let taken = self.last.unwrap_or(now).saturating_duration_since(now);
        let wait = (taken + SPACING).min(CLIENT_REFUSED_DELAY_MAX);
        self.last = Some(now + wait);
        let ms = wait.as_millis();
        format!(
            "this replica serves {clients_max} clients already, its limit (clients_max){BEFORE_TIME}{ms}{AFTER_TIME}"
        )
    }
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
    fn what_a_replica_says_is_checked() {
        let for_ever = format!(": try again in {} ms", u64::MAX);
        assert_eq!(wait_in(for_ever.as_bytes()), Some(CLIENT_REFUSED_DELAY_MAX));
        for reason in [&b"its limit"[..], b": try again in -1 ms", b"\xff"] {
            assert_eq!(wait_in(reason), None);
        }
    }
}
