//! Snapshots are freed in steps. A handle that is kept open shows how far a file had been shortened.

use std::fs::File;
use std::path::Path;

use crate::common::snapshots::{OWNER, body, checksum};
use bytes::Bytes;
use synod_engine::ids::Slot;
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};
use synod_storage::disk::{Disk, RealDisk};
use synod_storage::snapshot::file::SnapshotFile;
use synod_storage::snapshot::format::{CHUNK_BODY, name};
use synod_storage::snapshot::{Body, Snapshots};

const STEP: u64 = RealDisk::FREED_BYTES_MAX;

fn length(file: &File) -> u64 {
    file.metadata().unwrap().len()
}

fn open_files(directory: &Path) -> usize {
    let handles = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let files = handles.filter_map(|handle| handle.path().read_link().ok());
    let ours = directory.canonicalize().unwrap();
    files.filter(|file| file.starts_with(&ours)).count()
}

/// A store with a snapshot of slot 30, whose body this is.
fn with_snapshot(disk: &RealDisk, content: &[u8]) -> Snapshots<RealDisk> {
    let mut store = Snapshots::open(disk.clone(), OWNER, 7, None).unwrap();
    store.begin(Slot(30));
    store.append(Bytes::copy_from_slice(content));
    store.finish(checksum(content), Origin::Replayable);
    assert!(matches!(store.poll(), Some(SnapshotEvent::Durable(_))));
    store
}

#[test]
fn a_snapshot_that_is_being_saved_stays_whole_when_its_replica_removes_it() {
    let directory = tempfile::tempdir().unwrap();
    let disk = RealDisk::new(directory.path(), false, true);
    let content = body(30, STEP as usize);
    let mut store = with_snapshot(&disk, &content);
    let mut saved = Body::new(SnapshotFile::open(&disk, OWNER, Slot(30)).unwrap());
    store.drop_below(Slot(31));
    assert_eq!(disk.list().unwrap(), []);
    let parts: Vec<Bytes> = saved.by_ref().collect();
    saved.finish().unwrap();
    assert!(parts.concat() == content);
}

#[test]
fn a_removal_does_not_wait_for_an_urgent_snapshot_that_is_already_written() {
    let directory = tempfile::tempdir().unwrap();
    let disk = RealDisk::new(directory.path(), false, true);
    let mut store = with_snapshot(&disk, &body(30, STEP as usize));
    store.begin(Slot(40));
    store.set_urgent(true);
    store.finish(0, Origin::Replayable);
    store.drop_below(Slot(31));
    assert!(matches!(store.poll(), Some(SnapshotEvent::Durable(_))));
    assert_eq!(open_files(directory.path()), 0);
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

/// A store that writes an urgent snapshot, and has begun to remove two old ones of three steps each.
fn with_two_removals(disk: &RealDisk) -> (Snapshots<RealDisk>, [File; 2]) {
    let mut store = Snapshots::open(disk.clone(), OWNER, 7, None).unwrap();
    let old = [20, 30].map(|slot| {
        store.begin(Slot(slot));
        store.finish(0, Origin::Replayable);
        assert!(matches!(store.poll(), Some(SnapshotEvent::Durable(_))));
        let path = disk.path(&name(Slot(slot)));
        let file = File::options().write(true).open(path).unwrap();
        file.set_len(3 * STEP).unwrap();
        file
    });
    store.begin(Slot(40));
    store.set_urgent(true);
    store.drop_below(Slot(31));
    assert_eq!(disk.list().unwrap().len(), 1, "only the new one has a name");
    (store, old)
}

#[test]
fn old_snapshots_are_freed_between_the_writes_of_an_urgent_one() {
    let directory = tempfile::tempdir().unwrap();
    let (mut store, old) = with_two_removals(&RealDisk::new(directory.path(), false, true));
    let steps_left = [(); 6].map(|()| {
        let before = old.iter().map(length).sum::<u64>() / STEP;
        store.append(Bytes::from(body(40, 8 * CHUNK_BODY)));
        assert_eq!(store.poll(), None);
        before
    });
    assert_eq!(steps_left, [6, 5, 4, 3, 2, 2]);
}

#[test]
fn what_is_left_of_old_snapshots_is_freed_when_the_urgent_one_ends() {
    for finishes in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let (mut store, _) = with_two_removals(&RealDisk::new(directory.path(), false, true));
        assert_eq!(open_files(directory.path()), 3);
        match finishes {
            true => store.finish(0, Origin::Replayable),
            false => store.abandon(),
        }
        assert_eq!(open_files(directory.path()), 0, "{finishes}");
    }
}
