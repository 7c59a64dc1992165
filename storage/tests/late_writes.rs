//! The write of a killed process may reach the disk after the next process has recovered without it. Only the first group
//! of the next segment then shows that it is dead.

use synod_engine::ids::Lsn;
use synod_storage::format::PAGE;
use synod_storage::memory::MemoryDisk;

use crate::common::{accepted, open, options, scan_holes};
use crate::holes::{SEGMENT_BYTES, in_a_row, lost, refusal, segment, zero};

/// A disk on which so many `dead` groups came late, from lsn 3 on, and which has lost that first group. Each of the later `lives` has
/// written so many groups, to a segment of its own.
fn damaged(dead: u64, lives: &[usize]) -> MemoryDisk {
    let (disk, _, mut history) = in_a_row(2 + dead);
    let mut late = Vec::new();
    disk.tamper(&segment(1), |bytes| {
        late = bytes.clone();
        bytes[3 * PAGE..].fill(0);
    });
    history.records.truncate(2);
    for groups in lives {
        let (mut wal, _, _) = open(&disk, options(SEGMENT_BYTES)).unwrap();
        (0..*groups).for_each(|_| history.write(&mut wal, accepted(100, 3000)));
    }
    disk.tamper(&segment(1), |bytes| *bytes = late);
    assert_eq!(lost(&disk, &history.records, "undamaged"), []);
    zero(&disk, 2, 1);
    disk
}

#[test]
fn a_dead_group_does_not_hide_the_loss_of_a_live_one_with_the_same_lsn() {
    for lives in [&[3][..], &[1, 2]] {
        let holes = scan_holes(&damaged(1, lives)).unwrap().1.into_iter();
        let holes: Vec<_> = holes.map(|hole| (hole.first, hole.next)).collect();
        assert_eq!(holes, [(Lsn(3), Lsn(4))], "{lives:?}");
    }
}

#[test]
fn dead_groups_that_reach_as_far_as_all_live_ones_do_not_replace_them() {
    let said = refusal(&damaged(2, &[2]));
    assert!(said.contains(&segment(2)), "{said}");
}
