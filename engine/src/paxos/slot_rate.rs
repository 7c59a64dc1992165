//! How fast slots are chosen. That tells how far behind a peer seems to be only because its news is old.

use crate::ids::{Slot, Time};

/// The rate is taken over at least this time.
const PERIOD_NS: u64 = 100_000_000;

#[derive(Clone, Debug)]
pub struct SlotRate {
    /// When the current period began, and the commit index then.
    began: (Time, Slot),
    /// In the period before.
    slots_per_s: u64,
}

impl SlotRate {
    pub fn new(now: Time, commit_index: Slot) -> SlotRate {
        SlotRate {
            began: (now, commit_index),
            slots_per_s: 0,
        }
    }

    /// This has to be called while nothing is chosen, too.
    pub fn observe(&mut self, now: Time, commit_index: Slot) {
        let (at, from) = self.began;
        if now.since(at) >= PERIOD_NS {
            let slots = commit_index.0 - from.0;
            self.slots_per_s = slots.saturating_mul(1_000_000_000) / now.since(at);
            self.began = (now, commit_index);
        }
    }

    /// About where the commit index was so long ago.
    pub fn earlier(&self, commit_index: Slot, time_ns: u64) -> Slot {
        let slots = self.slots_per_s.saturating_mul(time_ns) / 1_000_000_000;
        Slot(commit_index.0.saturating_sub(slots))
    }
}
