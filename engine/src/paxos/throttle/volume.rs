//! How many bytes the slots of some range have, long after they have left memory.

use std::collections::VecDeque;

use crate::ids::Slot;

/// Together, these cover at least 16 GiB of values, in 64 KiB.
const STEP_BYTES_MIN: u64 = 4 << 20;
const MARKS_MAX: usize = 4_096;

/// What one leader has proposed.
#[derive(Clone, Debug, Default)]
pub struct Volume {
    pub proposed_bytes: u64,
    /// Earlier commit indexes, each with the bytes that were proposed by then.
    marks: VecDeque<(Slot, u64)>,
}

impl Volume {
    pub fn mark(&mut self, commit_index: Slot) {
        let is_due = self.marks.back().is_none_or(|(slot, bytes)| {
            commit_index > *slot && self.proposed_bytes >= bytes + STEP_BYTES_MIN
        });
        if is_due {
            if self.marks.len() == MARKS_MAX {
                self.marks.pop_front();
            }
            self.marks.push_back((commit_index, self.proposed_bytes));
        }
    }

    /// About how many bytes lie between two slots. Those that are older or newer than all marks don't count.
    pub fn bytes_between(&self, from: Slot, to: Slot) -> u64 {
        self.bytes_at(to).saturating_sub(self.bytes_at(from))
    }

    fn bytes_at(&self, slot: Slot) -> u64 {
        let next = self.marks.partition_point(|(marked, _)| *marked <= slot);
        let before = next.checked_sub(1).map(|at| self.marks[at]);
        match (before, self.marks.get(next).copied()) {
            (Some((low, low_bytes)), Some((high, high_bytes))) => {
                low_bytes + (high_bytes - low_bytes) / (high.0 - low.0) * (slot.0 - low.0)
            }
            (before, after) => before.or(after).map_or(0, |(_, bytes)| bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_knows_the_slots_between_its_oldest_and_its_newest_mark() {
        let mut volume = Volume::default();
        for slot in 0..=20_001 {
            volume.mark(Slot(slot));
            volume.proposed_bytes += 1 << 20;
        }
        let ranges = [(9_001, 9_007), (0, 3_630), (19_990, 30_000), (9_007, 9_001)];
        let mebibytes = ranges.map(|(from, to)| volume.bytes_between(Slot(from), Slot(to)) >> 20);
        assert_eq!(mebibytes, [6, 10, 10, 0]);
    }
}
