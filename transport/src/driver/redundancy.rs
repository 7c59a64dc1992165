//! When a connection sends its packets twice.
//!
//! A lost packet holds up everything behind it in its stream for a round trip. Between continents, with 1 % of loss and a thousand
//! packets a second, that happens to most commands. QUIC drops a packet that it already has (RFC 9000, section 12.3), so a copy
//! costs only its bytes, and both are lost a hundred times less often than one. See docs/decisions/20-random-loss.md.

use std::time::{Duration, Instant};

/// On a shorter path a retransmission takes no longer than a write to a disk may.
pub const ROUND_TRIP_MIN: Duration = Duration::from_millis(10);
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// A connection that sends more than this between two looks, half a megabyte a second, makes no copies: they might take room
/// that it needs.
const LIGHT_BYTES_MAX: usize = 128 * 1024;
/// One loss is an accident. The path is lossy if another one follows within this time.
const LOSSES_APART_MAX: Duration = Duration::from_secs(10);
/// Copies hide the losses, so whether they are still needed only shows when they end.
const COPIES_FOR: Duration = Duration::from_secs(60);
/// Losses behind a queue are congestion, which copies would make worse. None are made for this long after one was seen.
const PAUSE: Duration = Duration::from_secs(5);

/// What QUIC knows about a path.
#[derive(Clone, Copy)]
pub struct PathState {
    /// Since the connection began.
    pub lost_packets: u64,
    pub round_trip: Duration,
    pub round_trip_min: Duration,
}

/// Of one connection over a long path.
#[derive(Default)]
pub struct Redundancy {
    look_at: Option<Instant>,
    lost_packets: u64,
    lost_at: Option<Instant>,
    lossy_until: Option<Instant>,
    paused_until: Option<Instant>,
    /// Since the last look, without the copies.
    sent_bytes: usize,
    is_copying: bool,
}

impl Redundancy {
    /// So many bytes are sent. Returns whether to send them once more. `path` is rarely asked.
    pub fn copies(&mut self, now: Instant, bytes: usize, path: impl FnOnce() -> PathState) -> bool {
        if self.look_at.is_none_or(|at| at <= now) {
            self.look(now, path());
        }
        self.sent_bytes += bytes;
        self.is_copying && self.sent_bytes <= LIGHT_BYTES_MAX
    }

    fn look(&mut self, now: Instant, path: PathState) {
        self.look_at = Some(now + LOOK_EVERY);
        let lost = path.lost_packets - std::mem::replace(&mut self.lost_packets, path.lost_packets);
        let was_light = std::mem::take(&mut self.sent_bytes) <= LIGHT_BYTES_MAX;
        if path.round_trip > path.round_trip_min * 5 / 4 + ROUND_TRIP_MIN {
            self.paused_until = Some(now + PAUSE);
        } else if lost > 0 {
            let before = self.lost_at.replace(now);
            if lost > 1 || before.is_some_and(|before| now - before <= LOSSES_APART_MAX) {
                self.lossy_until = Some(now + COPIES_FOR);
            }
        }
        let lasts = |until: Option<Instant>| until.is_some_and(|until| now < until);
        self.is_copying = was_light && lasts(self.lossy_until) && !lasts(self.paused_until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A second of a connection: packets lost, the round trip in milliseconds, of 100 at least, and kilobytes sent.
    type Second = (u64, u64, usize);

    const CALM: Second = (0, 100, 100);
    const LOSS: Second = (1, 100, 100);

    /// The seconds in which anything is copied.
    fn copying(seconds: &[Second]) -> Vec<usize> {
        let (mut redundancy, origin, mut lost_packets) = (Redundancy::default(), Instant::now(), 0);
        let mut found = Vec::new();
        for (nth, (lost, round_trip_ms, kilobytes)) in seconds.iter().enumerate() {
            lost_packets += lost;
            let path = PathState {
                lost_packets,
                round_trip: Duration::from_millis(*round_trip_ms),
                round_trip_min: Duration::from_millis(100),
            };
            let times =
                (0..1_000).map(|ms| origin + Duration::from_millis(1_000 * nth as u64 + ms));
            if times
                .filter(|now| redundancy.copies(*now, *kilobytes, || path))
                .count()
                > 0
            {
                found.push(nth);
            }
        }
        found
    }

    #[test]
    fn copies_begin_with_the_second_loss_and_last_a_minute() {
        let seconds = [&[CALM, LOSS, CALM, LOSS][..], &[CALM; 70]].concat();
        assert_eq!(copying(&seconds), (3..63).collect::<Vec<_>>());
    }

    #[test]
    fn rare_losses_lead_to_none() {
        let seconds = [&[LOSS][..], &[CALM; 11]].concat().repeat(3);
        assert_eq!(copying(&seconds), [0; 0]);
    }

    #[test]
    fn a_queue_ends_them_and_its_losses_begin_none() {
        assert_eq!(
            copying(&[&[(20, 150, 100); 3][..], &[CALM; 10]].concat()),
            [0; 0]
        );
        let seconds = [&[LOSS, LOSS, (0, 150, 100)][..], &[CALM; 6]].concat();
        assert_eq!(copying(&seconds), [1, 7, 8]);
    }

    #[test]
    fn a_connection_that_sends_much_makes_none() {
        assert_eq!(
            copying(&[(0, 100, 600), (5, 100, 600), (5, 100, 600), CALM]),
            [3]
        );
    }
}
