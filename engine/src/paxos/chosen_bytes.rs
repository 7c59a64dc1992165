//! How many bytes were chosen between two recent slots. A slot has a few bytes or a mebibyte, so their number does not say how long a
//! replica needs to fetch them.

use std::collections::VecDeque;

use crate::ids::Slot;

/// The accuracy of all answers, unless a slot is longer.
const MARK_BYTES: u64 = 256 << 10;
/// Together they cover 256 MiB or more.
const MARKS_MAX: usize = 1_024;

#[derive(Clone, Debug, Default)]
pub struct ChosenBytes {
    /// Oldest first.
    marks: VecDeque<Mark>,
    total: u64,
    next_mark_at: u64,
}

/// What was chosen before this slot, since the replica started.
#[derive(Clone, Copy, Debug)]
struct Mark {
    slot: Slot,
    bytes: u64,
}

impl ChosenBytes {
    pub fn note(&mut self, slot: Slot, bytes: usize) {
        if self.total >= self.next_mark_at {
            if self.marks.len() == MARKS_MAX {
                self.marks.pop_front();
            }
            let bytes = self.total;
            self.marks.push_back(Mark { slot, bytes });
            self.next_mark_at = self.total + MARK_BYTES;
        }
        self.total += bytes as u64;
    }

    /// A lower bound for the bytes of the slots after `held` and up to `through`.
    pub fn between(&self, held: Slot, through: Slot) -> u64 {
        let first = self.marks.partition_point(|mark| mark.slot <= held);
        let end = (self.marks).partition_point(|mark| mark.slot <= through.next());
        match first < end {
            true => self.marks[end - 1].bytes - self.marks[first].bytes,
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const LONGEST: usize = 1 << 20;

    proptest! {
        #[test]
        fn it_is_never_too_high_and_misses_only_the_ends(
            lengths in vec(prop_oneof![0..200usize, 0..=LONGEST], 100),
            held in 0..=100usize,
            through in 0..=100usize,
        ) {
            let mut chosen = ChosenBytes::default();
            for (slot, bytes) in (1..).zip(&lengths) {
                chosen.note(Slot(slot), *bytes);
            }
            let exact = lengths[held.min(through)..through].iter().sum::<usize>() as u64;
            let bound = chosen.between(Slot(held as u64), Slot(through as u64));
            prop_assert!(bound <= exact && exact - bound <= 2 * (MARK_BYTES + LONGEST as u64));
        }
    }

    #[test]
    fn only_the_newest_marks_are_kept() {
        let mut chosen = ChosenBytes::default();
        for slot in 1..=5_000 {
            chosen.note(Slot(slot), MARK_BYTES as usize);
        }
        let known = chosen.between(Slot::ZERO, Slot(5_000));
        assert_eq!(known, (MARKS_MAX as u64 - 1) * MARK_BYTES);
    }
}
