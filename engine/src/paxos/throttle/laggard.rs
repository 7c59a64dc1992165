//! Whether a peer that was away gains on its leader.

use super::volume::Volume;
use super::{Pace, SECOND_NS};
use crate::config::Config;
use crate::ids::{Incarnation, Slot, Time};
use crate::paxos::round_trips::ROUND_TRIPS_IN_TIMEOUT;

/// Rates are measured over so many timeouts.
const PERIOD_TIMEOUTS: u64 = 3;
/// A peer gains if it stores more slots or more bytes than are chosen, by at least this part.
const GAIN_PART: u64 = 8;
/// Where replicas share disks, cores or links, a peer becomes faster when the leader slows down. It is not expected to become more
/// than so many times as fast.
const SPEED_UP_MAX: u64 = 2;
/// After each help, the pause before the next one is so many times as long. So a peer that keeps falling behind costs less and less.
const PAUSE_GROWTH: u64 = 4;
/// The longest pause, in periods.
const PAUSE_PERIODS_MAX: u64 = 1_024;
/// Earlier help is forgotten when a peer has not been far behind for so many periods.
const HEALTHY_PERIODS: u64 = 32;

/// The progress of one peer.
#[derive(Clone, Debug)]
pub struct Laggard {
    /// The last one for which it has awaited a vote.
    new_disk: Option<Incarnation>,
    stored: Slot,
    moved_at: Time,
    round_trip_ns: u64,
    /// It has stood still, and has not caught up since. A peer that is merely slow gets no help, or it would set the pace for good.
    was_away: bool,
    period: Option<Period>,
    pause_periods: u64,
    paused_until: Time,
    /// When it was last seen to be far behind.
    far_at: Time,
}

/// Where a peer stands beside its leader when its heartbeat arrives.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// Every slot up to this one is chosen and durable there.
    pub stored: Slot,
    /// That of the leader.
    pub commit_index: Slot,
    pub distance: Distance,
    /// The shortest one between the two.
    pub round_trip_ns: u64,
    /// The disk for which it awaits a vote, if it does.
    pub new_disk: Option<Incarnation>,
}

/// How far a peer is behind its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distance {
    /// It has come as far as the leader had at its previous heartbeat, or a round trip before that.
    KeepsUp,
    /// The leader can send it what it needs from memory.
    Near,
    /// It has to fetch that from a log.
    Far,
}

/// The beginning of a measurement.
#[derive(Clone, Copy, Debug)]
struct Period {
    began: Time,
    standing: Standing,
    proposed_bytes: u64,
}

/// What a heartbeat has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The peer gains, or it is too early to tell.
    Open,
    /// It does not gain, but might if the leader proposed no more than this.
    NeedsHelp(Pace),
    /// It has caught up, or is too slow to do so.
    NoHelp,
}

impl Laggard {
    /// A new leader does not know who was away, so it assumes that of all who are behind.
    pub fn new(now: Time, standing: Standing) -> Laggard {
        Laggard {
            new_disk: standing.new_disk,
            stored: standing.stored,
            moved_at: now,
            round_trip_ns: standing.round_trip_ns,
            was_away: standing.distance != Distance::KeepsUp,
            period: None,
            pause_periods: 1,
            paused_until: now,
            far_at: now,
        }
    }

    /// Takes in a heartbeat.
    pub fn observe(
        &mut self,
        now: Time,
        standing: Standing,
        volume: &Volume,
        config: &Config,
    ) -> Verdict {
        if standing.new_disk.is_some() && standing.new_disk != self.new_disk {
            // The old one may have been replaced for the very reason that help was in vain.
            *self = Laggard::new(now, standing);
        }
        self.round_trip_ns = standing.round_trip_ns;
        if standing.distance == Distance::Far {
            self.far_at = now;
        } else if now.since(self.far_at) / HEALTHY_PERIODS >= self.period_ns(config) {
            (self.pause_periods, self.paused_until) = (1, now);
        }
        if standing.distance == Distance::KeepsUp {
            (self.stored, self.moved_at) = (standing.stored, now);
            (self.was_away, self.period) = (false, None);
            return Verdict::NoHelp;
        }
        if self.stands_still(now, config) {
            (self.was_away, self.period) = (true, None);
        }
        let has_moved = std::mem::replace(&mut self.stored, standing.stored) < standing.stored;
        if !has_moved {
            return Verdict::Open;
        }
        self.moved_at = now;
        let next = Period {
            began: now,
            standing,
            proposed_bytes: volume.proposed_bytes,
        };
        let period = *self.period.get_or_insert(next);
        if now.since(period.began) < self.period_ns(config) {
            return Verdict::Open;
        }
        self.period = Some(next);
        self.judge(period, next, volume, config)
    }

    fn judge(&mut self, from: Period, to: Period, volume: &Volume, config: &Config) -> Verdict {
        let chosen = to.standing.commit_index.0 - from.standing.commit_index.0;
        let stored = to.standing.stored.0.saturating_sub(from.standing.stored.0);
        // The slots that it has missed may be those of a heavier load, which are fewer and longer.
        let bytes = to.proposed_bytes - from.proposed_bytes;
        let stored_bytes = volume.bytes_between(from.standing.stored, to.standing.stored);
        if stored > chosen + chosen / GAIN_PART || stored_bytes > bytes + bytes / GAIN_PART {
            return Verdict::Open;
        }
        // At the far end of a long path, that is as near as a peer gets.
        self.was_away &= to.standing.distance == Distance::Far;
        let left_percent = 100 - config.limits.throttle_percent;
        let may_gain = left_percent < 100 && stored * SPEED_UP_MAX > chosen * left_percent / 100;
        if !self.was_away || !may_gain || to.began < self.paused_until {
            return Verdict::NoHelp;
        }
        let allowed = u128::from(bytes * left_percent / 100);
        let rate = allowed * SECOND_NS / u128::from(to.began.since(from.began));
        let slot_bytes = bytes / chosen.max(1);
        Verdict::NeedsHelp(Pace {
            bytes_per_s: u64::try_from(rate).unwrap_or(u64::MAX),
            // Requests rarely fill a batch exactly.
            batch_bytes: (slot_bytes + slot_bytes / 2) as usize,
        })
    }

    /// The leader was suspended, which is not the fault of this peer. Nor must it lower the rate that is measured.
    pub fn on_pause(&mut self, gap_ns: u64) {
        self.moved_at = self.moved_at.plus(gap_ns);
        if let Some(period) = &mut self.period {
            period.began = period.began.plus(gap_ns);
        }
    }

    /// Whether it has stored nothing for a timeout, or has not said so.
    pub fn stands_still(&self, now: Time, config: &Config) -> bool {
        now.since(self.moved_at) >= self.timeout_ns(config)
    }

    /// The next heartbeat begins a new measurement.
    pub fn forget_period(&mut self) {
        self.period = None;
    }

    /// The leader no longer slows down for it.
    pub fn end_help(&mut self, now: Time, config: &Config) {
        self.paused_until = now.plus(self.period_ns(config).saturating_mul(self.pause_periods));
        self.pause_periods = (self.pause_periods * PAUSE_GROWTH).min(PAUSE_PERIODS_MAX);
    }

    /// How long a measurement takes.
    pub fn period_ns(&self, config: &Config) -> u64 {
        PERIOD_TIMEOUTS.saturating_mul(self.timeout_ns(config))
    }

    /// The answers to its fetches may come together, once in a round trip. The deviation of round trips does not count here: it is
    /// highest just after the pause that is to be noticed.
    fn timeout_ns(&self, config: &Config) -> u64 {
        (ROUND_TRIPS_IN_TIMEOUT * self.round_trip_ns).max(config.timers.election_timeout_ns)
    }
}
