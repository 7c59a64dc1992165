//! How much of the log follows which slot.

use std::collections::VecDeque;

use crate::disk_summary::SegmentEnd;
use crate::ids::Slot;

/// Positions in the log, in bytes from the beginning of its oldest segment at the start.
#[derive(Clone, Debug, Default)]
pub struct LogExtent {
    /// Oldest first.
    marks: VecDeque<Mark>,
    /// What the log had at the start, and what was unused in its files.
    found_bytes: u64,
    unused_bytes: u64,
}

/// All records of the slots up to `slot` lie before the position `at`.
#[derive(Clone, Copy, Debug)]
struct Mark {
    slot: Slot,
    at: u64,
    /// The same position with what is unused in the files before it.
    on_disk_at: u64,
}

impl LogExtent {
    /// The segments that were found at the start, oldest first.
    pub fn new(found: &[SegmentEnd]) -> LogExtent {
        let mut extent = LogExtent::default();
        for segment in found {
            extent.found_bytes += segment.bytes;
            extent.unused_bytes += segment.unused_bytes;
            extent.marks.push_back(extent.mark(segment.slot_max, 0));
        }
        extent
    }

    fn mark(&self, slot: Slot, appended_bytes: u64) -> Mark {
        let at = self.found_bytes + appended_bytes;
        Mark {
            slot,
            at,
            on_disk_at: at + self.unused_bytes,
        }
    }

    /// All records of the slots up to `slot` were among the first `appended_bytes` since the start.
    pub fn note(&mut self, slot: Slot, appended_bytes: u64) {
        if self.marks.back().is_none_or(|last| last.slot < slot) {
            self.marks.push_back(self.mark(slot, appended_bytes));
        }
    }

    /// About how much of the log begins with the slot `from`, if it ends with `last`. The slots between two marks are taken to be of
    /// equal length.
    pub fn bytes_from(&self, from: Slot, last: Slot, appended_bytes: u64) -> u64 {
        let end = self.mark(last, appended_bytes);
        let mut before = (Slot::ZERO, 0);
        for &Mark { slot, at, .. } in self.marks.iter().chain([&end]) {
            if slot >= from && slot > before.0 {
                let slot_bytes = at.saturating_sub(before.1) / (slot.0 - before.0.0);
                return end.at - at + slot_bytes * (slot.0 - from.0.max(1) + 1);
            }
            before = (slot.max(before.0), at);
        }
        0
    }

    /// The last known slot that is followed by at least `bytes` of files, or zero. Later calls may only ask for the same or a
    /// later one. What is known of earlier slots is forgotten, except from `pinned` on.
    pub fn last_before(&mut self, bytes: u64, appended_bytes: u64, pinned: Option<Slot>) -> Slot {
        let end = self.mark(Slot::ZERO, appended_bytes).on_disk_at;
        let is_before = |mark: &Mark| end - mark.on_disk_at >= bytes;
        let is_unpinned = |mark: &Mark| pinned.is_none_or(|pinned| mark.slot <= pinned);
        while self
            .marks
            .get(1)
            .is_some_and(|next| is_before(next) && is_unpinned(next))
        {
            self.marks.pop_front();
        }
        let last = self.marks.iter().take_while(|mark| is_before(mark)).last();
        last.map_or(Slot::ZERO, |mark| mark.slot)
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
            bytes: bytes - 40,
            unused_bytes: 40,
        });
        let mut extent = LogExtent::new(&found);
        assert_eq!(extent.bytes_from(Slot(5), Slot(9), 0), 10);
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

    #[test]
    fn what_begins_with_a_pinned_slot_stays_known() {
        let mut extent = LogExtent::default();
        for (slot, bytes) in [(2, 10), (4, 1_000), (6, 1_010), (8, 1_020)] {
            extent.note(Slot(slot), bytes);
        }
        assert_eq!(extent.last_before(0, 1_020, Some(Slot(4))), Slot(8));
        assert_eq!(extent.bytes_from(Slot(5), Slot(8), 1_020), 20);
        assert_eq!(extent.marks.len(), 3);
    }
}
