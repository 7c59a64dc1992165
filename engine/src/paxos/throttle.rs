//! A leader slows down for a replica that has come back and does not gain on it. See docs/decisions/62-throttling.md.
//!
//! Slots cost a replica that fetches them as much as they cost the others. So under full load it would stay behind, and the next
//! failure would stop the cluster until it has caught up. Nothing about safety depends on this: batches only leave later.

mod laggard;
mod volume;

use crate::config::Config;
use crate::ids::{ReplicaId, Time};

pub use laggard::{Distance, Standing};
use laggard::{Laggard, Verdict};
use volume::Volume;

const SECOND_NS: u128 = 1_000_000_000;
/// A batch waits for at most this part of an election timeout, however long the one before it was.
const WAIT_PART: u64 = 3;
/// The load may have grown since it was measured. So a limit is lifted after so many periods, and it is measured again.
const LIMIT_PERIODS: u64 = 16;

/// Which peers are catching up, and how fast this leader may propose meanwhile.
#[derive(Clone, Debug, Default)]
pub struct Throttle {
    /// Every peer that this leader has heard.
    peers: Vec<(ReplicaId, Laggard)>,
    volume: Volume,
    limit: Option<RateLimit>,
}

/// There is one at a time, so that the rate is never cut twice.
#[derive(Clone, Debug)]
struct RateLimit {
    peer: ReplicaId,
    pace: Pace,
    since: Time,
    not_before: Time,
    /// A batch waits for that time, and for nothing else.
    is_waiting: bool,
}

/// What a leader proposes while it is throttled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    pub bytes_per_s: u64,
    /// Batches that wait would grow. They have to stay about as long as they were, because progress is compared in slots.
    pub batch_bytes: usize,
}

impl Pace {
    /// How many bytes may be proposed within this time.
    pub fn bytes_within(&self, time_ns: u64) -> usize {
        let bytes = u128::from(self.bytes_per_s) * u128::from(time_ns) / SECOND_NS;
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }
}

impl Throttle {
    /// Takes in a heartbeat, and returns whether the leader begins to slow down for its sender.
    pub fn observe(
        &mut self,
        now: Time,
        peer: ReplicaId,
        standing: Standing,
        config: &Config,
    ) -> bool {
        self.expire(now, config);
        self.volume.mark(standing.commit_index);
        let Some((_, laggard)) = self.peers.iter_mut().find(|(known, _)| *known == peer) else {
            self.peers.push((peer, Laggard::new(now, standing)));
            return false;
        };
        let verdict = laggard.observe(now, standing, &self.volume, config);
        match (&self.limit, verdict) {
            (None, Verdict::NeedsHelp(pace)) => {
                self.limit = Some(RateLimit {
                    peer,
                    pace,
                    since: now,
                    not_before: now,
                    is_waiting: false,
                });
                return true;
            }
            (Some(limit), verdict) if limit.peer == peer && verdict != Verdict::Open => {
                laggard.end_help(now, config);
                self.lift();
            }
            _ => {}
        }
        false
    }

    /// Lifts the limit if it is old, or if its peer has fallen silent or stands still.
    fn expire(&mut self, now: Time, config: &Config) {
        let Some(limit) = &self.limit else {
            return;
        };
        let helped = self.peers.iter_mut().find(|(peer, _)| *peer == limit.peer);
        let (_, laggard) = helped.expect("its heartbeats have led to the limit");
        if laggard.stands_still(now, config) {
            laggard.end_help(now, config);
            self.lift();
        } else if now.since(limit.since) / LIMIT_PERIODS >= laggard.period_ns(config) {
            self.lift();
        }
    }

    fn lift(&mut self) {
        self.limit = None;
        // What was measured under the limit is not the rate of the load.
        for (_, laggard) in &mut self.peers {
            laggard.forget_period();
        }
    }

    /// This replica was suspended, so there may be heartbeats that it has not read yet.
    pub fn on_pause(&mut self, gap_ns: u64) {
        for (_, laggard) in &mut self.peers {
            laggard.on_pause(gap_ns);
        }
    }

    /// The present limit, if there is one.
    pub fn pace(&self) -> Option<Pace> {
        self.limit.as_ref().map(|limit| limit.pace)
    }

    /// The peer for which the leader has slowed down, if it has.
    pub fn peer(&self) -> Option<ReplicaId> {
        self.limit.as_ref().map(|limit| limit.peer)
    }

    /// Whether a batch that has room in the window is proposed now.
    pub fn lets_go(&mut self, now: Time, config: &Config) -> bool {
        self.expire(now, config);
        self.limit.as_mut().is_none_or(|limit| {
            limit.is_waiting = now < limit.not_before;
            !limit.is_waiting
        })
    }

    /// No batch waits until [`Throttle::lets_go`] is asked again. One that lacks room must not wake the leader.
    pub fn end_wait(&mut self) {
        if let Some(limit) = &mut self.limit {
            limit.is_waiting = false;
        }
    }

    /// When the batch that waits is due.
    pub fn deadline(&self) -> Option<Time> {
        let limit = self.limit.as_ref()?;
        limit.is_waiting.then_some(limit.not_before)
    }

    /// A value of so many bytes was proposed.
    pub fn on_proposed(&mut self, now: Time, bytes: usize, config: &Config) {
        self.volume.proposed_bytes += bytes as u64;
        let Some(limit) = &mut self.limit else {
            return;
        };
        let wait_max_ns = config.timers.election_timeout_ns / WAIT_PART;
        let cost_ns = bytes as u128 * SECOND_NS / u128::from(limit.pace.bytes_per_s.max(1));
        let cost_ns = cost_ns.min(wait_max_ns.into()) as u64;
        // Turns come late, and would lower the rate further. So the time of up to one heartbeat is made up for.
        let earliest = Time(now.0.saturating_sub(config.timers.heartbeat_ns));
        limit.not_before = limit.not_before.clamp(earliest, now).plus(cost_ns);
    }
}
