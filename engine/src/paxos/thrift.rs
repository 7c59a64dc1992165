//! Under steady load, only as many followers as a quorum needs get each value at once. The others get several values together.
//!
//! A follower pays for being woken, for a packet in each direction and for a sync, however little it is sent, and the leader pays for
//! these packets too. To ask only a quorum is known as being thrifty (Moraru, Andersen, Kaminsky, "There is more consensus in
//! egalitarian parliaments", SOSP 2013, section 6.2). Here the others are merely asked later, so they stay ready to step in. They are
//! asked early when a value takes longer than usual (Dean, Barroso, "The tail at scale", CACM 2013, on hedged requests).
//!
//! Nothing about safety depends on this: a value that is withheld is a message that is delayed.

use crate::config::Timers;
use crate::ids::{ReplicaId, ReplicaSet, Slot, Time};

/// To send more than this together saves next to nothing.
const WITHHELD_BYTES_MAX: usize = 256 << 10;
/// A value is overdue when it has taken this many times as long as usual.
const OVERDUE_TIMES: u64 = 2;
/// The usual time moves by this part of its difference from each new one.
const SMOOTHING: u64 = 8;

/// What a leader withholds, and from whom.
#[derive(Clone, Debug)]
pub struct Thrift {
    /// How often the others get values while they keep coming. No value is withheld for more than twice this time.
    interval_ns: u64,
    /// Those that get each value at once, because the last one was chosen by their votes. `None`: everybody does.
    prompt: Option<ReplicaSet>,
    /// Everybody may be sent the slots up to this one.
    released: Slot,
    released_at: Time,
    withheld: Option<Withheld>,
    /// From the proposal of a value until it is chosen.
    usual_ns: u64,
}

#[derive(Clone, Copy, Debug)]
struct Withheld {
    through: Slot,
    bytes: usize,
}

/// When what is withheld has to leave.
#[derive(Clone, Copy, Debug)]
pub struct ReleaseTime {
    /// It leaves in the first turn from this time on.
    pub due: Time,
    /// There has to be a turn by this time. A deadline before the kernel's next tick would make each sleep set a hardware timer twice.
    pub deadline: Time,
}

impl Thrift {
    /// `None` if it is turned off. Nothing is withheld for longer than a heartbeat, or followers would begin to fetch it.
    pub fn new(timers: &Timers, now: Time) -> Option<Thrift> {
        let interval_ns = timers.thrift_ns.min(timers.heartbeat_ns / 2);
        (interval_ns > 0).then_some(Thrift {
            interval_ns,
            prompt: None,
            released: Slot::ZERO,
            released_at: now,
            withheld: None,
            usual_ns: 0,
        })
    }

    /// Whether `peer` may be sent `slot` now.
    pub fn allows(&self, peer: ReplicaId, slot: Slot) -> bool {
        slot <= self.released || self.prompt.is_none_or(|prompt| prompt.contains(peer))
    }

    /// What was withheld leaves together with a new value, if it is time. So all followers compete for that value, and a
    /// faster one takes the place of a slower one. A value that follows a pause is never withheld.
    pub fn on_proposed(&mut self, now: Time, slot: Slot, bytes: usize) {
        let bytes = bytes + self.withheld.map_or(0, |withheld| withheld.bytes);
        self.withheld = Some(Withheld {
            through: slot,
            bytes,
        });
        let is_time = now.since(self.released_at) >= self.interval_ns;
        if self.prompt.is_none() || is_time || bytes >= WITHHELD_BYTES_MAX {
            self.release(now);
        }
    }

    /// A value was chosen after `took_ns`, when the followers in `voters` had accepted it; `None` if all had. Where values take longer
    /// than the interval, too few of them would be sent together.
    pub fn on_chosen(&mut self, now: Time, took_ns: u64, voters: Option<ReplicaSet>) {
        self.usual_ns = match self.usual_ns {
            0 => took_ns,
            usual_ns => usual_ns - usual_ns / SMOOTHING + took_ns / SMOOTHING,
        };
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
        }
    }

    /// When to [`Thrift::release`], if anything is withheld. `open` has the slots that are not chosen yet in their order, each with the
    /// time of its proposal.
    pub fn release_time(
        &self,
        mut open: impl Iterator<Item = (Slot, Time)>,
    ) -> Option<ReleaseTime> {
        self.withheld?;
        let latest = self.released_at.plus(2 * self.interval_ns);
        let oldest = open.find(|(slot, _)| *slot > self.released);
        let after = |ns| oldest.map_or(latest, |(_, at)| at.plus(ns).min(latest));
        let overdue_ns = OVERDUE_TIMES * self.usual_ns;
        Some(ReleaseTime {
            due: after(overdue_ns),
            deadline: after(overdue_ns.max(self.interval_ns)),
        })
    }
}
