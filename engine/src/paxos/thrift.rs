//! Under steady load, only as many followers as a quorum needs get each value at once. The others get several values together.
//!
//! A follower pays for being woken, for a packet in each direction and for a sync, however little it is sent, and the leader pays for
//! these packets too. To ask only a quorum is known as being thrifty (Moraru, Andersen, Kaminsky, "There is more consensus in
//! egalitarian parliaments", SOSP 2013, section 6.2). Here the others are merely asked later, so they stay ready to step in. They are
//! asked early when a value takes longer than usual (Dean, Barroso, "The tail at scale", CACM 2013, on hedged requests).
//!
//! What they get together is a *backlog*. Under a heavy load, it is as long as the links carry while a value waits for disks, and it leaves
//! in that time. See docs/decisions/44-thrift.md.
//!
//! Nothing about safety depends on this: a value that is withheld is a message that is delayed.

use crate::config::Config;
use crate::ids::{ReplicaId, ReplicaSet, Slot, Time, earliest};

/// So much may be withheld however slow the links are, if the leader has the memory.
const BACKLOG_BYTES_MIN: usize = 256 << 10;
/// To wait for more than this saves next to nothing.
const BACKLOG_BYTES_MAX: usize = 1 << 20;
/// A new value has the leader and its links to itself for this part of the usual time. A long backlog has the rest.
const HEAD_START_PART: u64 = 3;
/// A value is overdue when it has taken this many times as long as usual.
const OVERDUE_TIMES: u64 = 2;
/// The usual time moves by this part of its difference from each new one.
const SMOOTHING: u64 = 8;

/// What a leader withholds, and from whom.
#[derive(Clone, Debug)]
pub struct Thrift {
    /// How often the others get values while they keep coming. No value is withheld for more than twice this time.
    interval_ns: u64,
    /// A head start needs as fine a timer as a batch that gathers, so it has the same limit.
    head_start_max_ns: u64,
    /// Those that get each value at once, because the last one was chosen by their votes. `None`: everybody does.
    prompt: Option<ReplicaSet>,
    /// Everybody may be sent the slots up to this one.
    released: Slot,
    released_at: Time,
    withheld: Option<Withheld>,
    /// From the proposal of a value until it is chosen.
    usual_ns: u64,
    /// Of a backlog.
    usual_bytes: u64,
    /// With so many bytes, one is complete before the interval has passed.
    backlog_bytes_max: usize,
    /// What has left the leader's memory would have to be fetched from its log.
    room_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Withheld {
    through: Slot,
    bytes: usize,
    /// Present if it is complete, and only waits for the head start of a value.
    leaves_at: Option<Time>,
}

/// When what is withheld has to leave.
#[derive(Clone, Copy, Debug)]
pub struct ReleaseTime {
    /// It leaves in the first turn from this time on.
    pub due: Time,
    /// There has to be a turn by this time. A deadline before the kernel's next tick would make each sleep set a hardware timer twice.
    pub deadline: Time,
    /// It leaves because a value takes too long, or because no new one comes.
    pub is_timeout: bool,
}

impl Thrift {
    /// `None` if it is turned off. Nothing is withheld for longer than a heartbeat, or followers would begin to fetch it.
    pub fn new(config: &Config, now: Time) -> Option<Thrift> {
        let (timers, room_bytes) = (&config.timers, config.limits.cache_bytes_max / 2);
        let interval_ns = timers.thrift_ns.min(timers.heartbeat_ns / 2);
        (interval_ns > 0).then_some(Thrift {
            interval_ns,
            head_start_max_ns: timers.gather_ns,
            prompt: None,
            released: Slot::ZERO,
            released_at: now,
            withheld: None,
            usual_ns: 0,
            usual_bytes: 0,
            backlog_bytes_max: BACKLOG_BYTES_MIN.min(room_bytes),
            room_bytes,
        })
    }

    /// Whether `peer` may be sent `slot` now.
    pub fn allows(&self, peer: ReplicaId, slot: Slot) -> bool {
        slot <= self.released || self.prompt.is_none_or(|prompt| prompt.contains(peer))
    }

    /// What was withheld leaves with a new value if it is time, or after that value's head start. So all followers compete for it, and one that is
    /// faster in spite of its backlog takes the place of a slower one. A value that follows a pause waits for no further one.
    pub fn on_proposed(&mut self, now: Time, slot: Slot, bytes: usize) {
        let earlier_bytes = self.withheld.map_or(0, |withheld| withheld.bytes);
        let bytes = earlier_bytes + bytes;
        let is_complete = self.is_complete(now.since(self.released_at), bytes);
        let planned = self.withheld.and_then(|withheld| withheld.leaves_at);
        let leaves_at = is_complete.then(|| now.plus(self.head_start_ns(earlier_bytes)));
        let leaves_at = earliest(&[planned, leaves_at]);
        self.withheld = Some(Withheld {
            through: slot,
            bytes,
            leaves_at,
        });
        if self.prompt.is_none() || leaves_at.is_some_and(|at| at <= now) {
            self.release(now);
        }
    }

    /// Whether a backlog of this age and length leaves with the next value.
    pub fn is_complete(&self, age_ns: u64, bytes: usize) -> bool {
        age_ns >= self.interval_ns || bytes >= self.backlog_bytes_max
    }

    pub fn interval_ns(&self) -> u64 {
        self.interval_ns
    }

    pub fn usual_ns(&self) -> u64 {
        self.usual_ns
    }

    pub fn overdue_ns(&self) -> u64 {
        OVERDUE_TIMES * self.usual_ns
    }

    /// How long a backlog waits if it has so many bytes before the new value. To seal a long one keeps the leader's core from the kernel, which
    /// has a write to finish. Where the links set the pace, there is no time to lose.
    fn head_start_ns(&self, earlier_bytes: usize) -> u64 {
        match earlier_bytes >= BACKLOG_BYTES_MIN && self.backlog_bytes_max > BACKLOG_BYTES_MIN {
            true => self.head_start_max_ns.min(self.usual_ns / HEAD_START_PART),
            false => 0,
        }
    }

    /// Packets usually take `queue_ns` longer than they would on idle links. Most of that is taken to be the time for a usual backlog. A longer one
    /// would still fill the leader's interface when the next value is to leave.
    pub fn follow_queue(&mut self, queue_ns: u64) {
        let spare_ns = self.usual_ns - self.usual_ns / HEAD_START_PART;
        let bytes = self.usual_bytes.saturating_mul(spare_ns) / queue_ns.max(1);
        let bytes = (bytes as usize).clamp(BACKLOG_BYTES_MIN, BACKLOG_BYTES_MAX);
        self.backlog_bytes_max = bytes.min(self.room_bytes);
    }

    /// A value was chosen after `took_ns`, when the followers in `voters` had accepted it; `None` if all had. Where values take longer
    /// than the interval, too few of them would be sent together.
    pub fn on_chosen(&mut self, now: Time, took_ns: u64, voters: Option<ReplicaSet>) {
        self.usual_ns = smoothed(self.usual_ns, took_ns);
        self.prompt = voters.filter(|_| self.usual_ns < self.interval_ns);
        if self.prompt.is_none() {
            self.release(now);
        }
    }

    /// Those who chose the last value may not be a quorum of the new voters.
    pub fn on_new_voters(&mut self) {
        self.prompt = None;
    }

    /// Everybody may be sent everything that has been proposed.
    pub fn release(&mut self, now: Time) {
        if let Some(withheld) = self.withheld.take() {
            (self.released, self.released_at) = (withheld.through, now);
            if self.prompt.is_some() {
                self.note_backlog(withheld.bytes);
            }
        }
    }

    /// One of this length has left, from the leader or from a relay.
    pub fn note_backlog(&mut self, bytes: usize) {
        self.usual_bytes = smoothed(self.usual_bytes, bytes as u64);
    }

    /// When to [`Thrift::release`], if anything is withheld. `open` has the slots that are not chosen yet in their order, each with the
    /// time of its proposal.
    pub fn release_time(
        &self,
        mut open: impl Iterator<Item = (Slot, Time)>,
    ) -> Option<ReleaseTime> {
        let planned = self.withheld?.leaves_at.unwrap_or(Time(u64::MAX));
        let latest = self.released_at.plus(2 * self.interval_ns);
        let oldest = open.find(|(slot, _)| *slot > self.released);
        let after = |ns| oldest.map_or(latest, |(_, at)| at.plus(ns).min(latest));
        let overdue_ns = self.overdue_ns();
        Some(ReleaseTime {
            due: after(overdue_ns).min(planned),
            deadline: after(overdue_ns.max(self.interval_ns)).min(planned),
            is_timeout: after(overdue_ns) < planned,
        })
    }
}

/// Zero means that nothing is usual yet.
fn smoothed(usual: u64, latest: u64) -> u64 {
    match usual {
        0 => latest,
        _ => usual - usual / SMOOTHING + latest / SMOOTHING,
    }
}
