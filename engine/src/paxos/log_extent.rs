//! How much of the log follows which slot.

use std::collections::VecDeque;

use crate::disk_summary::SegmentEnd;
use crate::ids::Slot;

/// Positions in the log, in bytes from the beginning of its oldest segment at the start.
#[derive(Clone, Debug, Default)]
pub struct LogExtent {
    /// All records of the slots up to this one lie before this position. Oldest first.
    marks: VecDeque<(Slot, u64)>,
    /// What the log had at the start.
    found_bytes: u64,
}

impl LogExtent {
    /// The segments that were found at the start, oldest first.
    pub fn new(found: &[SegmentEnd]) -> LogExtent {
        let mut extent = LogExtent::default();
        for segment in found {
            extent.found_bytes += segment.bytes;
            let end = (segment.slot_max, extent.found_bytes);
            extent.marks.push_back(end);
        }
        extent
    }

    /// All records of the slots up to `slot` were among the first `appended_bytes` since the start.
    pub fn note(&mut self, slot: Slot, appended_bytes: u64) {
        let at = self.found_bytes + appended_bytes;
        if self.marks.back().is_none_or(|(last, _)| *last < slot) {
            self.marks.push_back((slot, at));
        }
    }

    /// About how much of the log begins with the slot `from`, if it ends with `last`. The slots between two marks are taken to be of
    /// equal length.
    pub fn bytes_from(&self, from: Slot, last: Slot, appended_bytes: u64) -> u64 {
        let end = (last, self.found_bytes + appended_bytes);
        let mut before = (Slot::ZERO, 0);
        for &(slot, at) in self.marks.iter().chain([&end]) {
            if slot >= from && slot > before.0 {
                let slot_bytes = at.saturating_sub(before.1) / (slot.0 - before.0.0);
                return end.1 - at + slot_bytes * (slot.0 - from.0.max(1) + 1);
            }
            before = (slot.max(before.0), at);
        }
        0
    }

    /// The last known slot that is followed by at least `bytes` of log, or zero. Later calls may only ask for the same or a
    /// later one. What is known of earlier slots is forgotten, except from `pinned` on.
    pub fn last_before(&mut self, bytes: u64, appended_bytes: u64, pinned: Option<Slot>) -> Slot {
        let end = self.found_bytes + appended_bytes;
        let is_before = |mark: &(Slot, u64)| end - mark.1 >= bytes;
        let is_unpinned = |mark: &(Slot, u64)| pinned.is_none_or(|pinned| mark.0 <= pinned);
        while self
            .marks
            .get(1)
            .is_some_and(|next| is_before(next) && is_unpinned(next))
        {
            self.marks.pop_front();
        }
        let last = self.marks.iter().take_while(|mark| is_before(mark)).last();
        last.map_or(Slot::ZERO, |(slot, _)| *slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_begins_with_a_slot_is_estimated_from_the_marks_around_it() {
        let mut extent = LogExtent::default();
        assert_eq!(extent.bytes_from(Slot(3), Slot(4), 100), 50);
        extent.note(Slot(4), 100);
        extent.note(Slot(14), 120);
        let bytes = |from| extent.bytes_from(Slot(from), Slot(16), 1_120);
        let found = [1, 4, 5, 14, 15, 16, 17].map(bytes);
        assert_eq!(found, [1_120, 1_045, 1_020, 1_002, 1_000, 500, 0]);
    }

    #[test]
    fn a_slot_is_known_by_what_follows_it_across_restarts() {
        let found = [(4, 100), (9, 50)].map(|(slot, bytes)| SegmentEnd {
            slot_max: Slot(slot),
            bytes,
        });
        let mut extent = LogExtent::new(&found);
        assert_eq!(extent.last_before(51, 0, None), Slot::ZERO);
        assert_eq!(extent.last_before(50, 0, None), Slot(4));
        extent.note(Slot(12), 30);
        extent.note(Slot(12), 35);
        assert_eq!(extent.last_before(50, 49, None), Slot(4));
        assert_eq!(extent.last_before(50, 50, None), Slot(9));
        assert_eq!(extent.last_before(50, 79, None), Slot(9));
        assert_eq!(extent.last_before(50, 80, None), Slot(12));
        assert_eq!(extent.last_before(50, 500, None), Slot(12));
        assert_eq!(extent.marks.len(), 1);
    }
}
