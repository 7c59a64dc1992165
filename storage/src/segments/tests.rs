//! Segments on a disk in memory.

use std::time::{Duration, Instant};

use synod_engine::ids::{ClusterId, ReplicaId};

use super::*;
use crate::directory::{initialise, read_identity};
use crate::memory::MemoryDisk;
use crate::recovery::recover;

fn options() -> Options {
    Options {
        cluster: ClusterId(1),
        replica: ReplicaId(2),
        machine: synod_engine::ids::MachineName::NONE,
        founders: 0,
        segment_bytes: 16 << 10,
        segments_ready: 2,
        segments_at_start: 0,
        segments_recycled_max: 6,
        writes_in_flight_max: 1,
        pending_bytes_max: crate::config::PENDING_BYTES_MAX_DEFAULT,
        seed: 7,
    }
}

fn initialised() -> MemoryDisk {
    let disk = MemoryDisk::new();
    initialise(&disk, &options()).unwrap();
    disk
}

/// With a signal, the allocator has a thread.
fn open(disk: &MemoryDisk, signal: Option<Signal>, options: &Options) -> Segments<MemoryDisk> {
    let identity = read_identity(disk).unwrap();
    let recovered = recover(disk, &identity, Slot::ZERO, &mut |_| {}).unwrap();
    let log = OperatorLog::default();
    Segments::new(disk.clone(), signal, options, &identity, &recovered, log).unwrap()
}

fn opened() -> Segments<MemoryDisk> {
    open(&initialised(), None, &options())
}

fn collect_until(segments: &mut Segments<MemoryDisk>, is_done: fn(&Segments<MemoryDisk>) -> bool) {
    let began = Instant::now();
    while !is_done(segments) {
        assert!(
            began.elapsed() < Duration::from_secs(20),
            "it never happens"
        );
        std::thread::sleep(Duration::from_millis(1));
        segments.collect().unwrap();
    }
}

#[test]
fn the_operator_is_told_if_a_segment_of_the_last_run_finds_no_room_for_its_header() {
    let disk = initialised();
    disk.copies_on_write(true);
    disk.fill(true);
    let mut segments = open(&disk, Some(Signal::new().unwrap()), &options());
    collect_until(&mut segments, Segments::is_full);
    assert_eq!((segments.log.take().len(), segments.prepared.len()), (1, 0));
    disk.fill(false);
    collect_until(&mut segments, |segments| segments.prepared.len() == 2);
    assert!(!segments.is_full());
}

/// Nothing tries again, so nothing would ever say that there is room.
#[test]
fn a_disk_does_not_count_as_full_while_the_log_has_all_that_it_needs() {
    let mut segments = opened();
    collect_until(&mut segments, |segments| segments.prepared.len() == 2);
    segments.preparing += 1;
    segments.note_full("one more for the start", true);
    assert!(!segments.is_full());
    assert!(segments.begin(Slot::ZERO));
    assert!(segments.is_full());
}

#[test]
fn the_log_goes_on_after_a_shortage_even_if_it_wants_no_more_than_the_reserve() {
    let options = Options {
        segments_ready: 1,
        segments_at_start: 3,
        ..options()
    };
    let mut segments = open(&initialised(), None, &options);
    collect_until(&mut segments, |segments| segments.prepared.len() == 3);
    segments.preparing += 1;
    segments.note_full("one more for the start", true);
    assert!(segments.begin(Slot::ZERO) && segments.begin(Slot::ZERO));
    assert!(segments.is_full());
    segments.collect().unwrap();
    assert!(segments.begin(Slot::ZERO));
}

/// It might get the identity that it has, and with it the groups that were cut off.
#[test]
fn an_empty_segment_whose_header_cannot_be_read_any_more_is_not_used() {
    let disk = initialised();
    let identity = read_identity(&disk).unwrap();
    let recovered = recover(&disk, &identity, Slot::ZERO, &mut |_| {}).unwrap();
    disk.make_unreadable(&Sequence::FIRST.segment_name(), 0);
    let log = OperatorLog::default();
    let segments = Segments::new(disk, None, &options(), &identity, &recovered, log);
    segments.unwrap().collect().unwrap_err();
}

#[test]
fn a_lack_of_file_handles_is_no_full_disk() {
    let mut segments = opened();
    segments.note_full("too many open files", false);
    assert!(!segments.is_full());
}

#[test]
fn the_keeper_is_told_what_the_log_does_and_when_to_stop() {
    let mut segments = opened();
    let hints = segments.hints.clone();
    let waiting = |hints: &Hints| hints.waiting.load(Ordering::Relaxed);
    assert!(!segments.begin(Slot::ZERO));
    assert!(!waiting(&hints), "nothing is written before the first one");
    segments.collect().unwrap();
    while segments.begin(Slot::ZERO) {}
    assert!(waiting(&hints));
    segments.advance(4096, Slot(1));
    assert_eq!(hints.written.load(Ordering::Relaxed), 4096);
    segments.collect().unwrap();
    assert!(segments.begin(Slot(1)));
    assert!(!waiting(&hints) && !hints.stop.load(Ordering::Relaxed));
    drop(segments);
    assert!(hints.stop.load(Ordering::Relaxed));
}

#[test]
fn a_reader_knows_at_once_what_a_trim_dropped() {
    let mut segments = opened();
    let live_from = segments.live_from();
    for slot in 1..=4 {
        segments.collect().unwrap();
        assert!(segments.begin(Slot(slot)));
    }
    assert_eq!(segments.active_sequence(), Sequence(4));
    assert!(segments.recycle(Slot(3), Sequence(4)));
    assert_eq!(live_from.load(Ordering::Acquire), 3);
    assert!(!segments.recycle(Slot(3), Sequence(4)));
    assert!(segments.recycle(Slot(9), Sequence(4)), "but not the newest");
    assert_eq!(live_from.load(Ordering::Acquire), 4);
}

#[test]
fn the_keepers_queue_never_overflows() {
    let mut segments = opened();
    for slot in 1..=300 {
        segments.collect().unwrap();
        assert!(segments.begin(Slot(slot)));
    }
    segments.collect().unwrap();
    assert!(segments.recycle(Slot(301), Sequence(300)));
    assert_eq!(segments.allocator_jobs, ALLOCATOR_JOBS_MAX);
    assert!(segments.begin(Slot(301)));
    assert_eq!(segments.allocator_jobs, ALLOCATOR_JOBS_MAX);
    assert!(!segments.recycle(Slot(301), Sequence(301)));
    assert_eq!((segments.prepared.len(), segments.preparing), (1, 0));
    segments.collect().unwrap();
    assert_eq!((segments.prepared.len(), segments.preparing), (1, 1));
}
