//! When a client shows that it is alive, and when it gives up a replica that is silent.
//!
//! Each sign of life costs the replica as much as a command. So a replica that has many clients announces a long idle timeout, and
//! these need few signs. What a client has sent must be answered soon all the same.

use std::time::{Duration, Instant};

use crate::endpoint::{CLIENT_KEEP_ALIVE, CROWD_IDLE_TIMEOUT};
use crate::quic::Connection;

/// The time between two looks at a connection.
pub const LOOK_EVERY: Duration = CLIENT_KEEP_ALIVE;
/// The connections of a process are looked at together, at such intervals: to wake a process costs more than a sign of life does.
const TICK: Duration = Duration::from_millis(50);
/// A replica is given up at this look, counted from the first at which it owed an answer.
const UNANSWERED_LOOKS_MAX: u32 = 4;

pub struct KeepAlive {
    /// After so many looks without anything from the replica, it is sent a sign of life.
    quiet_looks_max: u32,
    quiet_looks: u32,
    unanswered_looks: u32,
    /// Datagrams until the last look at which the replica had been heard.
    received: u64,
    sent: u64,
}

/// What follows from a look.
#[derive(Debug, PartialEq, Eq)]
pub enum Due {
    Nothing,
    Ping,
    /// The replica is silent.
    End,
}

impl KeepAlive {
    /// For a connection whose handshake is done.
    pub fn of(quic: &Connection) -> KeepAlive {
        let announced = quic.remote_idle_timeout().unwrap_or(CROWD_IDLE_TIMEOUT);
        KeepAlive::within(announced.min(CROWD_IDLE_TIMEOUT))
    }

    /// Most of the timeout is left for QUIC to repeat a sign that is lost.
    fn within(idle_timeout: Duration) -> KeepAlive {
        KeepAlive {
            quiet_looks_max: (idle_timeout / 3).div_duration_f32(LOOK_EVERY) as u32,
            quiet_looks: 0,
            unanswered_looks: 0,
            received: 0,
            sent: 0,
        }
    }

    /// Is told how many datagrams the connection has received and sent in all.
    pub fn look(&mut self, received: u64, sent: u64) -> Due {
        if received > self.received {
            (self.received, self.sent) = (received, sent);
            (self.quiet_looks, self.unanswered_looks) = (0, 0);
        }
        self.quiet_looks += 1;
        self.unanswered_looks += u32::from(sent > self.sent);
        if self.unanswered_looks >= UNANSWERED_LOOKS_MAX {
            return Due::End;
        }
        // What was sent may have been an acknowledgement, which needs no answer. A sign of life does.
        match self.unanswered_looks > 0 || self.quiet_looks >= self.quiet_looks_max {
            true => Due::Ping,
            false => Due::Nothing,
        }
    }
}

/// The last tick that is not after `time`, of those that began at `origin`.
pub fn on_tick(origin: Instant, time: Instant) -> Instant {
    let since_tick = (time - origin).as_nanos() % TICK.as_nanos();
    time - Duration::from_nanos(since_tick as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_that_are_almost_together_come_together_and_keep_their_distance() {
        let (origin, ms) = (Instant::now(), Duration::from_millis);
        let next = |now_ms| on_tick(origin, origin + ms(now_ms) + LOOK_EVERY) - origin;
        assert_eq!(
            [100, 101, 149, 150].map(next),
            [1_600, 1_600, 1_600, 1_650].map(ms)
        );
    }

    #[test]
    fn an_acknowledgement_without_an_answer_ends_nothing() {
        let mut alive = KeepAlive::within(CROWD_IDLE_TIMEOUT);
        assert_eq!(alive.look(5, 5), Due::Nothing);
        assert_eq!(alive.look(5, 6), Due::Ping);
        let later: Vec<Due> = (0..12).map(|_| alive.look(6, 7)).collect();
        assert!(later.iter().all(|due| *due == Due::Nothing), "{later:?}");
        assert_eq!(alive.look(6, 7), Due::Ping);
    }
}
