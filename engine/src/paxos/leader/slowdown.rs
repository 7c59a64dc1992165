//! Whether the links of a leader have become much slower than they were. See docs/decisions/68-partial-failures.md.
//!
//! A full link looks the same from every leader, and so does one that has always been narrow. What tells a failure apart is that values
//! wait for the network, and yet far less is chosen than at a time when they did not. A successor has seen no such time, so it stays.
//! If clients get more than they did before values began to wait, that counts as if it were chosen: they would take the same room from a successor.

use super::Leader;
use crate::config::Config;
use crate::ids::Time;

/// The leader looks once in each heartbeat, and so many looks make a period.
const LOOKS: u32 = 16;
/// Values must have waited for most of so many periods in a row.
const PERIODS_MIN: u32 = 3;
/// The rate is that of at most so many, since a link may have been full for long before it fails.
const PERIODS_MAX: usize = 6;
/// The rate must have fallen by this factor.
const FACTOR: u64 = 2;

#[derive(Clone, Debug)]
pub struct Slowdown {
    /// Of all values of this leader.
    chosen_bytes: u64,
    /// The values that could have gone to all peers instead of this leader's replies, and the network's last total of those.
    displaced_bytes: u64,
    replied_bytes: Option<u64>,
    looked_at: Time,
    period: Period,
    /// The highest rate of a period in which values mostly did not wait.
    pub best_bytes_per_s: u64,
    /// What replies displaced in each of the last such periods. The latest ones may already have a part of a surge.
    usual_displaced_bytes_per_s: [u64; PERIODS_MAX],
    episode: Option<Episode>,
}

/// The totals at some time.
#[derive(Clone, Copy, Debug, Default)]
struct Mark {
    at: Time,
    chosen_bytes: u64,
    displaced_bytes: u64,
}

#[derive(Clone, Debug, Default)]
struct Period {
    began: Mark,
    looks: u32,
    waits: u32,
    /// The part of the chosen bytes that relays have carried.
    relayed_bytes: u64,
}

/// Periods in a row in which values mostly waited.
#[derive(Clone, Debug, Default)]
struct Episode {
    /// The ends of the last ones, oldest first. The first one itself may have begun at the old rate.
    ends: [Mark; PERIODS_MAX],
    periods: u32,
    is_noticed: bool,
}

impl Leader {
    /// Looks at the links if that is due, and returns whether they have slowed down. From then on, less is admitted and in flight.
    pub fn review_links(&mut self, now: Time, config: &Config) -> bool {
        if now.since(self.slowdown.looked_at) < config.timers.heartbeat_ns {
            return false;
        }
        let waits = self.waits_for_links(now, config);
        let Some(bytes_per_s) = self.slowdown.look(now, waits) else {
            return false;
        };
        if let Some(episode) = &mut self.slowdown.episode
            && !std::mem::replace(&mut episode.is_noticed, true)
        {
            self.flow.slowed_to(bytes_per_s);
        }
        true
    }

    /// Whether no quorum has reported the oldest open value as received, although there was time for that. Disks play no part in this.
    fn waits_for_links(&self, now: Time, config: &Config) -> bool {
        self.in_flight.front().is_some_and(|oldest| {
            let round_trips = self.peers.iter().map(|peer| peer.round_trip_ns);
            let due_ns = config.timers.heartbeat_ns + 2 * round_trips.max().unwrap_or(0);
            let have_it = self
                .peers
                .iter()
                .filter(|peer| peer.received >= oldest.slot);
            now.since(oldest.proposed_at) > due_ns
                && have_it.count() + 1 < config.quorums.accept.into()
        })
    }
}

impl Slowdown {
    pub fn new(now: Time) -> Slowdown {
        Slowdown {
            chosen_bytes: 0,
            displaced_bytes: 0,
            replied_bytes: None,
            looked_at: now,
            period: Period {
                began: Mark {
                    at: now,
                    ..Mark::default()
                },
                ..Period::default()
            },
            best_bytes_per_s: 0,
            usual_displaced_bytes_per_s: [0; PERIODS_MAX],
            episode: None,
        }
    }

    /// A value was chosen, which `routed` of the `peers` get from relays.
    pub fn on_chosen(&mut self, bytes: usize, routed: usize, peers: usize) {
        self.chosen_bytes += bytes as u64;
        self.period.relayed_bytes += (bytes * routed / peers.max(1)) as u64;
    }

    /// Clients have been sent `bytes` since this replica started.
    pub fn on_replied(&mut self, bytes: u64, peers: usize) {
        let before = self.replied_bytes.replace(bytes).unwrap_or(bytes);
        self.displaced_bytes += bytes.saturating_sub(before) / peers.max(1) as u64;
    }

    /// The time in which this replica was suspended does not lower the rate of its links.
    pub fn on_pause(&mut self, gap_ns: u64) {
        for Mark { at, .. } in self
            .episode
            .iter_mut()
            .flat_map(|episode| &mut episode.ends)
        {
            *at = at.plus(gap_ns);
        }
    }

    /// Returns the new rate if the links have slowed down. A leader that gets nothing chosen at all steps down by another rule.
    fn look(&mut self, now: Time, waits: bool) -> Option<u64> {
        self.looked_at = now;
        self.period.looks += 1;
        self.period.waits += u32::from(waits);
        if self.period.looks == LOOKS {
            self.end_period(now);
        }
        let episode = self.episode.as_ref()?;
        let (bytes_per_s, displaced) = self.rates_since(now, episode.ends[0]);
        let usual = self.usual_displaced_bytes_per_s.into_iter().min()?;
        let carried = bytes_per_s + displaced.saturating_sub(usual);
        // The first value after a standstill is no measure of anything.
        let has_moved = self.period.began.chosen_bytes > episode.ends[0].chosen_bytes;
        let is_low = has_moved && carried < self.best_bytes_per_s / FACTOR;
        (waits && is_low && episode.periods >= PERIODS_MIN).then_some(bytes_per_s)
    }

    fn end_period(&mut self, now: Time) {
        let ended = std::mem::take(&mut self.period);
        let end = Mark {
            at: now,
            chosen_bytes: self.chosen_bytes,
            displaced_bytes: self.displaced_bytes,
        };
        self.period.began = end;
        if 2 * ended.waits > LOOKS {
            let episode = self.episode.get_or_insert(Episode {
                ends: [end; PERIODS_MAX],
                ..Episode::default()
            });
            episode.ends.rotate_left(1);
            episode.ends[PERIODS_MAX - 1] = end;
            episode.periods = episode.periods.saturating_add(1);
        } else {
            self.episode = None;
            // The links have not failed if they merely cannot do without relays what they did with them.
            let mut began = ended.began;
            began.chosen_bytes += ended.relayed_bytes;
            let (chosen, displaced) = self.rates_since(now, began);
            self.best_bytes_per_s = self.best_bytes_per_s.max(chosen);
            self.usual_displaced_bytes_per_s.rotate_right(1);
            self.usual_displaced_bytes_per_s[0] = displaced;
        }
    }

    /// The bytes per second that were chosen, and those that were displaced.
    fn rates_since(&self, now: Time, mark: Mark) -> (u64, u64) {
        let rate = |bytes: u64| (bytes as f64 * 1e9 / now.since(mark.at).max(1) as f64) as u64;
        (
            rate(self.chosen_bytes - mark.chosen_bytes),
            rate(self.displaced_bytes - mark.displaced_bytes),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each phase has so many looks, with so many bytes chosen before each, and values that wait or don't.
    fn is_noticed(phases: &[(u32, u64, bool)]) -> bool {
        let (mut slowdown, mut now) = (Slowdown::new(Time(0)), Time(0));
        phases.iter().any(|&(looks, bytes, waits)| {
            (0..looks).any(|_| {
                now = now.plus(30_000_000);
                slowdown.chosen_bytes += bytes;
                slowdown.look(now, waits).is_some()
            })
        })
    }

    #[test]
    fn relays_that_begin_or_end_are_no_slowdown() {
        // The bytes and the followers with a relay, first without a wait and then with one.
        let is_noticed = |phases: [(usize, usize); 2]| {
            let mut slowdown = Slowdown::new(Time(0));
            (1..200).any(|look| {
                let (bytes, routed) = phases[usize::from(look > 64)];
                slowdown.on_chosen(bytes, routed, 2);
                slowdown.look(Time(look * 30_000_000), look > 64).is_some()
            })
        };
        assert!(!is_noticed([(1_000, 0), (900, 1)]));
        assert!(!is_noticed([(1_000, 1), (450, 0)]));
        assert!(is_noticed([(1_000, 1), (200, 0)]));
    }

    #[test]
    fn only_a_lasting_fall_of_the_rate_with_waiting_values_counts() {
        let good = (35, 1_000, false);
        assert!(is_noticed(&[good, (48, 400, true)]));
        assert!(is_noticed(&[good, (500, 0, false), (64, 400, true)]));
        assert!(is_noticed(&[good, (5_000, 2_000, true), (100, 100, true)]));
        for (what, phases) in [
            ("a lighter load", vec![good, (200, 10, false)]),
            ("a full link", vec![good, (200, 600, true)]),
            ("a standstill", vec![good, (200, 0, true), (2, 1_000, true)]),
            (
                "bad from the start",
                vec![(48, 1_000, true), (500, 10, true)],
            ),
            ("short", vec![good, (32, 10, true), good, (32, 10, true)]),
            ("just over", vec![good, (43, 10, true), (9, 10, false)]),
        ] {
            assert!(!is_noticed(&phases), "{what}");
        }
    }

    #[test]
    fn replies_excuse_the_links_only_as_far_as_they_have_grown() {
        for (replies, expected) in [([0, 1_000], false), ([0, 600], true), ([5_000; 2], true)] {
            let (mut slowdown, mut replied) = (Slowdown::new(Time(0)), 1 << 40);
            let is_noticed = (1..400).any(|look| {
                let waits = look > 200;
                // At first, clients only write.
                replied += replies[usize::from(waits)] * u64::from(look > 50);
                slowdown.on_replied(replied, 2);
                slowdown.chosen_bytes += if waits { 100 } else { 1_000 };
                slowdown.look(Time(look * 30_000_000), waits).is_some()
            });
            assert_eq!(is_noticed, expected, "{replies:?}");
        }
    }

    #[test]
    fn a_pause_does_not_make_a_full_link_slow() {
        let (mut slowdown, mut now) = (Slowdown::new(Time(0)), Time(0));
        for look in 0..200 {
            now = now.plus(30_000_000);
            if look == 100 {
                now = now.plus(5_000_000_000);
                slowdown.on_pause(5_000_000_000);
            }
            slowdown.chosen_bytes += 1_000;
            assert_eq!(slowdown.look(now, look > 35), None);
        }
    }
}
