//! How new files are filled with zeros.

use super::*;
use crate::disk::RealDisk;
use crate::format::SECTOR;
use crate::memory::{Fault, MemoryDisk};

const SEGMENT_BYTES: u64 = 3 * UNSYNCED_BYTES_MAX;

fn allocator<D: Disk>(disk: D) -> SegmentAllocator<D> {
    SegmentAllocator {
        disk,
        cluster: ClusterId(1),
        replica: ReplicaId(2),
        segment_bytes: SEGMENT_BYTES,
        seed: 3,
        next: Sequence(1),
        ready_files: VecDeque::new(),
        ready_files_max: 1,
        unreadable: BTreeSet::new(),
        hints: Hints::default(),
        throttled: false,
        lacked_room: false,
        retries: Retries::default(),
        log: OperatorLog::default(),
    }
}

/// Each call fails in turn, which shows what the disk had at that moment.
#[test]
fn few_zeros_are_ever_unsynced_and_no_failure_is_ignored() {
    let mut whole = allocator(MemoryDisk::new());
    whole.prepare().expect("there is room");
    let unsynced = (0..whole.disk.changes() as usize).map(|call| {
        let mut allocator = allocator(MemoryDisk::new());
        let faults = [vec![Fault::None; call], vec![Fault::Io]].concat();
        allocator.disk.inject(&faults);
        assert!(allocator.prepare().is_err(), "call {call}");
        (allocator.disk.at_risk().0 * SECTOR) as u64
    });
    assert_eq!(unsynced.max(), Some(UNSYNCED_BYTES_MAX));
}

#[test]
fn a_log_that_waits_gets_its_file_without_zeros() {
    for (waiting, origin) in [(false, Origin::Filled), (true, Origin::Preallocated)] {
        let directory = tempfile::tempdir().unwrap();
        let mut allocator = allocator(RealDisk::new(directory.path(), false, true));
        allocator.hints.waiting.store(waiting, Ordering::Relaxed);
        let prepared = allocator.prepare().expect("there is room");
        assert_eq!(prepared.origin, origin);
        let path = directory.path().join(Sequence(1).segment_name());
        let file = std::fs::read(path).unwrap();
        assert_eq!(file.len() as u64, SEGMENT_BYTES);
        let header = SegmentHeader::decode(&file[..PAGE]).expect("a header");
        assert_eq!(header.identity, prepared.identity);
        assert!(file[PAGE..].iter().all(|byte| *byte == 0));
    }
}

#[test]
fn a_surplus_file_is_freed_in_steps_unless_the_log_waits() {
    for (waiting, steps_left) in [(false, 1), (true, 3)] {
        let directory = tempfile::tempdir().unwrap();
        let mut allocator = allocator(RealDisk::new(directory.path(), false, true));
        allocator.ready_files_max = 0;
        allocator.hints.waiting.store(waiting, Ordering::Relaxed);
        let path = allocator.disk.path(&Sequence(1).segment_name());
        let file = std::fs::File::create(path).unwrap();
        file.set_len(3 * RealDisk::FREED_BYTES_MAX).unwrap();
        assert_eq!(allocator.recycle(Sequence(1)).unwrap().deleted, 1);
        let bytes = file.metadata().unwrap().len();
        assert_eq!(bytes, steps_left * RealDisk::FREED_BYTES_MAX);
    }
}

#[test]
fn zeros_come_from_a_huge_page() {
    let zeros = zeros().expect("memory");
    assert!(zeros.as_ref().len() >= ZERO_BYTES);
    zeros.assert_in_huge_pages();
}

#[test]
fn zeros_are_given_up_when_the_log_is_faster() {
    let hints = Hints::default();
    hints.written.store(5 + AHEAD_BYTES, Ordering::Relaxed);
    assert!(!hints.forbid_zeros(5, 0));
    assert!(hints.forbid_zeros(4, 0));
    assert!(!hints.forbid_zeros(4, 1));
}
