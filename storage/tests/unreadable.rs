//! A real disk reports most damage as an error of the read, and not as other bytes.

use synod_engine::ids::Slot;
use synod_engine::seams::Wal;
use synod_storage::format::PAGE;
use synod_storage::memory::{MemoryBackend, MemoryDisk};

use crate::common::{accepted, options, scan_holes, trimmed};
use crate::holes::{SEGMENT_BYTES, in_a_row, lost, refusal, segment};

fn spoil(disk: &MemoryDisk, number: u64, page: u64) {
    disk.make_unreadable(&segment(number), page * PAGE as u64);
}

#[test]
fn a_group_that_cannot_be_read_is_a_hole_if_others_follow() {
    // A segment has seven groups behind its header.
    for (number, page, hole) in [
        (1, 3, (3, 3)),
        (1, 0, (1, 7)),
        (2, 1, (8, 8)),
        (2, 3, (10, 10)),
    ] {
        let (disk, _, history) = in_a_row(12);
        spoil(&disk, number, page);
        let what = format!("segment {number}, page {page}");
        assert_eq!(lost(&disk, &history.records, &what), [hole], "{what}");
    }
}

/// Zeros in such a place would be cut off as never written.
#[test]
fn what_cannot_be_read_at_the_end_may_have_been_acknowledged() {
    for (records, number, page) in [(6, 1, 6), (6, 1, 7), (8, 2, 1), (6, 2, 0), (6, 2, 2)] {
        let (disk, _, _) = in_a_row(records);
        spoil(&disk, number, page);
        let said = refusal(&disk);
        let place = format!("{}, offset {}", segment(number), page * PAGE as u64);
        assert!(
            said.contains(&place) && said.contains("cannot be read"),
            "{said}"
        );
    }
}

#[test]
fn a_file_with_a_page_that_cannot_be_read_is_not_used_again() {
    let (disk, _, mut history) = in_a_row(12);
    spoil(&disk, 1, 3);
    let (mut wal, _) = MemoryBackend::open(&disk, options(SEGMENT_BYTES), &mut |_| {}).unwrap();
    history.write(&mut wal, trimmed(12));
    wal.trim(Slot(12));
    for slot in 13..40 {
        history.write(&mut wal, accepted(slot, 3000));
        scan_holes(&disk).unwrap_or_else(|error| panic!("after slot {slot}: {error}"));
    }
}
