//! Large files are freed in steps. A handle that is kept open shows how far a file had been shortened.

use std::cell::RefCell;
use std::fs::{self, File};
use std::path::Path;

use crate::common::snapshots::{OWNER, body, checksum};
use bytes::Bytes;
use synod_engine::ids::Slot;
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};
use synod_storage::disk::{Disk, FREED_BYTES_MAX as STEP, RealDisk};
use synod_storage::snapshot::Snapshots;
use synod_storage::snapshot::format::name;

const BYTES: u64 = 3 * STEP + 5;

fn large_file(path: &Path) -> File {
    let file = File::create(path).unwrap();
    file.set_len(BYTES).unwrap();
    file
}

fn length(file: &File) -> u64 {
    file.metadata().unwrap().len()
}

#[test]
fn a_file_loses_its_name_first_and_its_space_in_steps_until_something_waits() {
    for (waits_from, steps) in [(9, 3), (2, 1)] {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path(), false, true);
        let (file, lengths) = (large_file(&disk.path("old")), RefCell::new(Vec::new()));
        let is_waiting = || {
            assert_eq!(disk.list().unwrap(), []);
            lengths.borrow_mut().push(length(&file));
            lengths.borrow().len() >= waits_from
        };
        disk.remove_gradually("old", is_waiting).unwrap();
        assert_eq!(lengths.borrow()[..2], [BYTES, BYTES - STEP]);
        assert_eq!(length(&file), BYTES - steps * STEP);
    }
}

#[test]
fn a_file_that_has_another_name_stays_whole() {
    for link in [fs::hard_link, std::os::unix::fs::symlink] {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path(), false, true);
        large_file(&disk.path("backup"));
        link(disk.path("backup"), disk.path("old")).unwrap();
        disk.remove_gradually("old", || false).unwrap();
        assert_eq!(disk.list().unwrap(), [("backup".to_string(), BYTES)]);
    }
}

#[test]
fn old_and_abandoned_snapshots_are_freed_in_steps_even_if_they_were_urgent() {
    let content = Bytes::from(body(30, STEP as usize));
    for finishes in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path(), false, true);
        let mut store = Snapshots::open(disk.clone(), OWNER, 7, None).unwrap();
        store.begin(Slot(30));
        store.set_urgent(true);
        store.append(content.clone());
        let file = File::open(disk.path(&disk.list().unwrap()[0].0)).unwrap();
        if finishes {
            store.finish(checksum(&content), Origin::Replayable);
            assert!(matches!(store.poll(), Some(SnapshotEvent::Durable(_))));
            assert!(disk.path(&name(Slot(30))).exists());
            store.drop_below(Slot(31));
        } else {
            store.abandon();
        }
        assert_eq!(disk.list().unwrap(), []);
        assert!(length(&file) < STEP, "{finishes}");
    }
}
