//! A handle that is kept open shows how far a file had been shortened.

use std::cell::RefCell;
use std::fs::{self, File};

use super::*;
use crate::disk::{OpenMode, RealDisk};
use crate::memory::{Fault, MemoryDisk};

const STEP: u64 = RealDisk::FREED_BYTES_MAX;
const BYTES: u64 = 3 * STEP + 5;
/// The name, the directory's sync, and three steps with their syncs.
const CALLS: usize = 8;

fn large_file(disk: &RealDisk, name: &str) -> File {
    let file = File::create(disk.path(name)).unwrap();
    file.set_len(BYTES).unwrap();
    file
}

/// A disk with a durable file that takes three steps, and the contents of that file.
fn memory_disk() -> (MemoryDisk, Vec<u8>) {
    let disk = MemoryDisk::new();
    let contents = vec![7; 3 * MemoryDisk::FREED_BYTES_MAX as usize + 5];
    let file = disk.open("old", OpenMode::Create).unwrap();
    disk.write_at(&file, 0, &contents).unwrap();
    (disk.copy(), contents)
}

#[test]
fn a_file_loses_its_name_first_and_its_space_in_steps_until_something_waits() {
    for (waits_from, steps) in [(9, 3), (2, 1)] {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path(), false, true);
        let (file, lengths) = (large_file(&disk, "old"), RefCell::new(Vec::new()));
        let length = || file.metadata().unwrap().len();
        let is_waiting = || {
            assert_eq!(disk.list().unwrap(), []);
            lengths.borrow_mut().push(length());
            lengths.borrow().len() >= waits_from
        };
        remove_gradually(&disk, "old", true, is_waiting).unwrap();
        assert_eq!(lengths.borrow()[..2], [BYTES, BYTES - STEP]);
        assert_eq!(length(), BYTES - steps * STEP);
    }
}

#[test]
fn a_file_that_has_another_name_stays_whole() {
    for link in [fs::hard_link, std::os::unix::fs::symlink] {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path(), false, true);
        large_file(&disk, "backup");
        link(disk.path("backup"), disk.path("old")).unwrap();
        remove_gradually(&disk, "old", true, || false).unwrap();
        assert_eq!(disk.list().unwrap(), [("backup".to_string(), BYTES)]);
    }
}

#[test]
fn a_file_is_whole_or_gone_whenever_the_power_fails() {
    let survives = (1..=CALLS as u64).map(|call| {
        let (disk, contents) = memory_disk();
        disk.power_off_at(call);
        assert!(remove_gradually(&disk, "old", false, || false).is_err());
        let after = disk.crash(|_| true, |_| false);
        let survives = !after.list().unwrap().is_empty();
        assert!(!survives || after.contents("old") == contents, "{call}");
        survives
    });
    assert_eq!(survives.filter(|survives| *survives).count(), 2);
}

#[test]
fn each_step_is_synced_and_nothing_is_when_something_waits() {
    for (is_waiting, calls) in [(false, CALLS), (true, 1)] {
        let (disk, _) = memory_disk();
        remove_gradually(&disk, "old", false, || is_waiting).unwrap();
        assert_eq!(disk.changes() as usize, calls);
    }
}

/// A file system that copies on write needs space to shorten a file.
#[test]
fn a_full_disk_ends_the_steps_and_only_a_broken_one_is_an_error() {
    for (fault, succeeds) in [(Fault::Full, true), (Fault::Io, false)] {
        for call in 1..CALLS {
            let (disk, _) = memory_disk();
            disk.inject(&[vec![Fault::None; call], vec![fault]].concat());
            let removed = remove_gradually(&disk, "old", false, || false);
            assert_eq!(removed.is_ok(), succeeds, "{fault:?} at call {call}");
            assert_eq!(disk.changes() as usize, call + 1);
            assert_eq!(disk.list().unwrap(), []);
        }
    }
}
