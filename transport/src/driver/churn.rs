//! Clients that connect, leave at once and come again.
//!
//! A crowd that returns is let in as fast as possible, because it is over soon. One that keeps coming would take the loop from the
//! clients that stay for as long as it likes, so its handshakes are spread out.
//!
//! The two look alike at first. So unless there is a reason for a crowd, its first handshakes are spread out a little, and if
//! most of these clients leave at once, that settles it.
//!
//! A network that causes this by itself is an *offender*. While callers flood the queue, those of an offender come last, and rarely.
//!
//! Nobody is held back while the replica is *idle*: while it has nothing to do except for newcomers.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use super::crowd::{Crowd, TRIAL};
use crate::handshake_limiter::network;

/// A connection is short if it ends within this time. It is also the period over which those are counted.
const PERIOD: Duration = Duration::from_secs(1);
/// Clients that search a leader leave some replicas again, but not so many in one period.
const SHORT_MAX: u32 = 32;
// Otherwise a storm would run at full speed between the end of its trial and being recognised.
const _: () = assert!(SHORT_MAX < TRIAL.end);
/// Between two handshakes while there are more. They then take about a tenth of the loop's time.
const SPACING: Duration = Duration::from_millis(10);
/// That does not apply for so long after a change of the leader or of the members. The clients that would stay are among the callers then.
const RETURN: Duration = Duration::from_secs(2);
/// Between the first handshakes of an unexpected crowd, so that a request meets one at most.
const TRIAL_SPACING: Duration = Duration::from_millis(4);
/// Between two handshakes with offenders. They then take a hundredth of the time, which hardly shows in a p99.
const OFFENDER_SPACING: Duration = Duration::from_millis(100);
/// An offender remains one while it has so many short connections in a period: most of those that it gets.
const OFFENDER_SHORT_MIN: u32 = 7;
/// A replica is idle after so long. Whoever asks it less often may have to wait for a handshake.
const IDLE_AFTER: Duration = Duration::from_millis(250);
/// Further networks are treated like any other.
pub const OFFENDERS_MAX: usize = 4;

pub struct Churn {
    /// When the current period began, and the short connections since.
    counted_from: Instant,
    short: u32,
    /// The same for each network. Every entry has taken a handshake, which limits their number.
    short_of: HashMap<IpAddr, u32>,
    /// From when and until when handshakes are spread out.
    from: Instant,
    until: Instant,
    next_at: Instant,
    crowd: Crowd,
    /// Each with the time until which it is one.
    offenders: HashMap<IpAddr, Instant>,
    next_offender_at: Instant,
    idle_from: Instant,
}

impl Churn {
    pub fn new(now: Instant) -> Churn {
        Churn {
            counted_from: now,
            short: 0,
            short_of: HashMap::new(),
            from: now,
            until: now,
            next_at: now,
            // A replica that starts expects one.
            crowd: Crowd::expected(now),
            offenders: HashMap::new(),
            next_offender_at: now,
            idle_from: now,
        }
    }

    /// Values have come from a peer, or requests from a client, with its address and the time when it was let in.
    pub fn note_work(&mut self, client: Option<(SocketAddr, Instant)>, now: Instant) {
        // After a failover all clients are new, but those of other networks have no part in an offender's storm.
        let is_bystander = |address| {
            self.offenders.values().any(|until| now < *until) && !self.is_offender(address, now)
        };
        if client.is_none_or(|(address, since)| now >= since + PERIOD || is_bystander(address)) {
            self.idle_from = now + IDLE_AFTER;
        }
    }

    pub fn is_idle(&self, now: Instant) -> bool {
        now >= self.idle_from
    }

    /// A client has left that was let in at `since`, while callers flood the queue or not.
    pub fn note_left(
        &mut self,
        address: SocketAddr,
        since: Instant,
        now: Instant,
        is_flooded: bool,
    ) {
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
        self.crowd.note_left(since);
        let short_min = match is_flooded && self.crowd.is_leaving() {
            true => OFFENDER_SHORT_MIN,
            false => SHORT_MAX,
        };
        self.offenders.retain(|_, until| now < *until);
        let from = network(address.ip());
        let short = self.short_of.entry(from).or_default();
        *short += 1;
        let is_offender = match self.offenders.contains_key(&from) {
            true => *short >= OFFENDER_SHORT_MIN,
            false => *short >= short_min && self.offenders.len() < OFFENDERS_MAX,
        };
        if is_offender {
            self.offenders.insert(from, until);
            self.until = until;
        }
    }

    pub fn is_offender(&self, address: SocketAddr, now: Instant) -> bool {
        let until = self.offenders.get(&network(address.ip()));
        until.is_some_and(|until| now < *until)
    }

    /// Only callers of offenders are left. Returns whether one of them has its turn. Either way, this counts as a handshake, so that the
    /// queue is not searched again at once.
    pub fn take_turn_of_offenders(&mut self, now: Instant) -> bool {
        self.crowd.note_handshake(now);
        self.next_at = now + SPACING;
        let is_due = now >= self.next_offender_at;
        if is_due {
            self.next_offender_at = now + OFFENDER_SPACING;
        }
        is_due
    }

    /// Clients have a reason to come now.
    pub fn expect_crowd(&mut self, now: Instant) {
        (self.crowd, self.from) = (Crowd::expected(now), now + RETURN);
    }

    pub fn note_handshake(&mut self, now: Instant) {
        self.crowd.note_handshake(now);
        if (self.from..self.until).contains(&now) {
            self.next_at = now + SPACING;
        } else if self.crowd.is_on_trial() {
            self.next_at = now + TRIAL_SPACING;
        }
    }

    /// When the next handshake with a client may begin, unless it may now.
    pub fn holds_until(&self, now: Instant) -> Option<Instant> {
        (now < self.next_at && !self.is_idle(now)).then_some(self.next_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_networks_that_keep_leaving_are_offenders_and_only_a_few() {
        let (now, host) = (Instant::now(), |host| {
            SocketAddr::from(([10, 0, 0, host], 1))
        });
        let mut churn = Churn::new(now);
        let mut offenders_after = |periods: u32, short: [u32; 6]| {
            let now = now + periods * PERIOD;
            for (each, count) in (0..).zip(short) {
                (0..count).for_each(|_| churn.note_left(host(each), now, now, true));
            }
            Vec::from_iter((0..6).filter(|each| churn.is_offender(host(*each), now)))
        };
        assert_eq!(offenders_after(0, [31, 32, 32, 32, 32, 32]), [1, 2, 3, 4]);
        assert_eq!(offenders_after(1, [7, 7, 6, 0, 0, 0]), [1, 2, 3, 4]);
        assert_eq!(offenders_after(2, [0, 0, 7, 0, 0, 32]), [1, 5]);
    }

    #[test]
    fn a_few_short_connections_are_enough_only_if_an_unexpected_crowd_leaves_during_a_flood() {
        let (start, host) = (Instant::now(), SocketAddr::from(([10, 0, 0, 1], 1)));
        let is_offender = |now, handshakes, is_flooded| {
            let mut churn = Churn::new(start);
            (0..handshakes).for_each(|_| churn.note_handshake(now));
            (0..OFFENDER_SHORT_MIN).for_each(|_| churn.note_left(host, now, now, is_flooded));
            churn.is_offender(host, now)
        };
        let later = start + 10 * PERIOD;
        assert!(is_offender(later, 9, true));
        assert!(!is_offender(later, 9, false), "without a flood");
        assert!(!is_offender(later, 10, true), "three of ten stay");
        assert!(!is_offender(start, 9, true), "just after the start");
    }

    #[test]
    fn a_storm_does_not_slow_down_the_clients_that_follow_a_new_leader() {
        let (start, host) = (Instant::now(), SocketAddr::from(([10, 0, 0, 1], 1)));
        let mut churn = Churn::new(start);
        churn.expect_crowd(start);
        let is_held = [start, start + RETURN / 2, start + RETURN].map(|now| {
            churn.note_work(None, now);
            (0..SHORT_MAX).for_each(|_| churn.note_left(host, now, now, true));
            churn.note_handshake(now);
            let after_other = churn.holds_until(now).is_some();
            churn.take_turn_of_offenders(now);
            (after_other, churn.holds_until(now).is_some())
        });
        assert_eq!(is_held, [(false, true), (false, true), (true, true)]);
    }

    #[test]
    fn a_new_client_is_protected_from_the_storm_of_another_network() {
        let now = Instant::now();
        let [offender, other] = [1, 2].map(|host| SocketAddr::from(([10, 0, 0, host], 1)));
        let is_idle =
            [(0, other), (SHORT_MAX, offender), (SHORT_MAX, other)].map(|(short, from)| {
                let mut churn = Churn::new(now);
                (0..short).for_each(|_| churn.note_left(offender, now, now, true));
                churn.note_work(Some((from, now)), now);
                churn.is_idle(now)
            });
        assert_eq!(is_idle, [true, true, false]);
    }
}
