//! What each call of the snapshot store does and answers, also when the disk fails or is full.

use crate::common::snapshots::{
    OWNER, append, body, checksum, counter, info, restored, store, temporary_files, two, write,
};
use bytes::Bytes;
use synod_engine::ids::Slot;
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};
use synod_storage::config::SNAPSHOT_READS_MAX;
use synod_storage::disk::{Disk, RealDisk, UNSYNCED_BYTES_MAX};
use synod_storage::format::SECTOR;
use synod_storage::memory::Fault;
use synod_storage::metrics;
use synod_storage::snapshot::Snapshots;
use synod_storage::snapshot::format::{CHUNK_BODY, name};

/// Trap 32, and any other failure: it costs the attempt, leaves nothing behind, and the next one works.
#[test]
fn a_failure_at_any_call_costs_the_attempt_only() {
    let content = body(30, CHUNK_BODY + 100);
    for fault in [Fault::Io, Fault::Full, Fault::Short(512)] {
        // Make, header, chunk, chunk, footer, sync, rename, directory sync.
        for call in 0..8 {
            let (disk, bodies) = two();
            let mut store = store(&disk);
            let mut faults = vec![Fault::None; call];
            faults.push(fault);
            disk.inject(&faults);
            let event = write(&mut store, 30, &content);
            let what = format!("{fault:?} at call {call}");
            let Some(SnapshotEvent::Failed { slot, why }) = event else {
                panic!("{what}: {event:?}");
            };
            assert!(
                slot == Slot(30) && why.contains("/memory/snap-new.tmp"),
                "{why}"
            );
            assert_eq!(store.poll(), None, "{what}");
            assert_eq!(store.backlog(), 0, "{what}");
            assert_eq!(disk.list().unwrap().len(), 2, "{what}");
            assert_eq!(store.complete().len(), 2, "{what}");
            assert_eq!(counter(&store, metrics::SNAPSHOT_FILES_FAILED), 1);
            assert_eq!(store.operator_log().take().len(), 1);
            assert!(
                restored(&mut crate::common::snapshots::store(&disk))
                    == Some((20, bodies[1].clone()))
            );
            let event = write(&mut store, 31, &content);
            assert_eq!(
                event,
                Some(SnapshotEvent::Durable(info(31, &content))),
                "{what}"
            );
        }
    }
}

#[test]
fn little_of_a_snapshot_is_ever_unsynced() {
    let (disk, _) = two();
    let mut store = store(&disk);
    store.begin(Slot(30));
    for chunk in body(30, 19 * CHUNK_BODY).chunks(CHUNK_BODY) {
        append(&mut store, chunk);
        assert_eq!(store.poll(), None);
        let unsynced = (disk.at_risk().0 * SECTOR) as u64;
        assert!(unsynced < UNSYNCED_BYTES_MAX, "{unsynced}");
    }
}

/// A later sync may succeed although these chunks are lost.
#[test]
fn a_failed_sync_between_chunks_fails_the_snapshot() {
    let (disk, _) = two();
    let mut store = store(&disk);
    // Make, header, four chunks, sync.
    disk.inject(&[vec![Fault::None; 6], vec![Fault::Io]].concat());
    let event = write(&mut store, 30, &body(30, 6 * CHUNK_BODY));
    let Some(SnapshotEvent::Failed { why, .. }) = event else {
        panic!("{event:?}");
    };
    assert!(why.starts_with("syncing /memory/snap-new.tmp"), "{why}");
    assert_eq!(temporary_files(&disk), 0);
}

#[test]
fn an_urgent_snapshot_has_fewer_calls_and_the_same_contents() {
    let content = body(30, 19 * CHUNK_BODY + 100);
    let calls = [0..0, 0..20, 3..6, 17..20].map(|urgent| {
        let (disk, _) = two();
        let (mut store, before) = (store(&disk), disk.changes());
        store.begin(Slot(30));
        for (nth, chunk) in content.chunks(CHUNK_BODY).enumerate() {
            store.set_urgent(urgent.contains(&nth));
            append(&mut store, chunk);
        }
        store.finish(checksum(&content), Origin::Replayable);
        assert_eq!(
            store.poll(),
            Some(SnapshotEvent::Durable(info(30, &content)))
        );
        let mut again = crate::common::snapshots::store(&disk.crash(|_| false, |_| false));
        assert!(
            restored(&mut again) == Some((30, content.clone())),
            "{urgent:?}"
        );
        disk.changes() - before
    });
    assert_eq!(calls.map(|each| calls[0] - each), [0, 22, 4, 3]);
}

#[test]
fn chunks_that_fail_together_fail_their_snapshot_and_no_other() {
    let content = body(30, 10 * CHUNK_BODY);
    // Make, header, eight chunks, the other two.
    for call in [2, 3] {
        let (disk, _) = two();
        let mut store = store(&disk);
        store.set_urgent(true);
        disk.inject(&[vec![Fault::None; call], vec![Fault::Io]].concat());
        let event = write(&mut store, 30, &content);
        assert!(
            matches!(event, Some(SnapshotEvent::Failed { .. })),
            "{event:?}"
        );
        write(&mut store, 31, &content);
        assert!(restored(&mut store) == Some((31, content.clone())));
    }
}

/// The engine appends nothing more while the backlog is at its limit, which may be less than a chunk.
#[test]
fn what_waits_for_its_chunk_to_fill_is_no_backlog() {
    let (disk, _) = two();
    let mut store = store(&disk);
    store.begin(Slot(30));
    append(&mut store, &body(30, CHUNK_BODY + 100));
    assert_eq!((store.poll(), store.backlog()), (None, 0));
}

#[test]
fn a_full_disk_is_met_again_and_again_until_there_is_room() {
    let (disk, bodies) = two();
    let mut store = store(&disk);
    disk.fill(true);
    for slot in 30..40 {
        store.begin(Slot(slot));
        append(&mut store, &bodies[0]);
        assert!(matches!(store.poll(), Some(SnapshotEvent::Failed { .. })));
        append(&mut store, &bodies[0]);
        store.finish(1, Origin::Replayable);
        assert_eq!((store.poll(), store.backlog()), (None, 0));
        assert_eq!(disk.list().unwrap().len(), 2);
    }
    disk.fill(false);
    let event = write(&mut store, 40, &bodies[0]);
    assert_eq!(event, Some(SnapshotEvent::Durable(info(40, &bodies[0]))));
}

/// A name that is not durable may hold the old one after a crash or the new one; both are of that slot.
#[test]
fn a_replacement_that_fails_at_the_last_call_leaves_one_of_the_two() {
    let (disk, bodies) = two();
    let mut store = store(&disk);
    let newer = body(99, 5000);
    let mut faults = vec![Fault::None; 6];
    faults.push(Fault::Io);
    disk.inject(&faults);
    let event = write(&mut store, 20, &newer);
    assert!(
        matches!(event, Some(SnapshotEvent::Failed { .. })),
        "{event:?}"
    );
    assert_eq!(store.complete(), [info(10, &bodies[0]), info(20, &newer)]);
    for keep in [false, true] {
        let crashed = disk.crash(|_| false, |_| keep);
        let expected = if keep { &newer } else { &bodies[1] };
        assert!(
            restored(&mut crate::common::snapshots::store(&crashed))
                == Some((20, expected.clone()))
        );
    }
}

#[test]
fn an_abandoned_snapshot_is_gone_without_a_word() {
    let (disk, bodies) = two();
    let mut store = store(&disk);
    for _ in 0..3 {
        store.begin(Slot(30));
        append(&mut store, &bodies[0]);
        store.abandon();
        assert_eq!((store.poll(), store.backlog()), (None, 0));
        assert_eq!(temporary_files(&disk), 0);
    }
    store.begin(Slot(30));
    disk.inject(&[Fault::Io]);
    append(&mut store, &bodies[0]);
    store.abandon();
    assert_eq!(store.poll(), None, "nor is its failure told");
    assert_eq!(counter(&store, metrics::SNAPSHOT_FILES_ABANDONED), 4);
    let event = write(&mut store, 30, &bodies[0]);
    assert_eq!(event, Some(SnapshotEvent::Durable(info(30, &bodies[0]))));
    store.abandon();
    assert_eq!(store.complete().len(), 3);
}

#[test]
fn reads_are_bounded_and_damage_ends_them() {
    let (disk, bodies) = two();
    let mut store = store(&disk);
    for _ in 0..SNAPSHOT_READS_MAX {
        assert!(store.read(Slot(10), 5, 100));
    }
    assert!(!store.read(Slot(10), 5, 100));
    assert_eq!(counter(&store, metrics::SNAPSHOT_READS_REFUSED), 1);
    let expected = Bytes::copy_from_slice(&bodies[0][5..105]);
    for _ in 0..SNAPSHOT_READS_MAX {
        let event = store.poll();
        assert!(matches!(event, Some(SnapshotEvent::Read { bytes, .. }) if bytes == expected));
    }
    assert!(store.read(Slot(11), 0, 10));
    assert!(matches!(
        store.poll(),
        Some(SnapshotEvent::Unreadable { slot: Slot(11), .. })
    ));
    assert_eq!(store.operator_log().take().len(), 0);
    // The second chunk is damaged: what is before it can still be read.
    disk.tamper(&name(Slot(20)), |bytes| bytes[4096 + (256 << 10) + 50] ^= 1);
    assert!(store.read(Slot(20), 0, CHUNK_BODY));
    assert!(matches!(store.poll(), Some(SnapshotEvent::Read { .. })));
    assert!(store.read(Slot(20), 0, CHUNK_BODY + 1));
    assert!(matches!(
        store.poll(),
        Some(SnapshotEvent::Unreadable { slot: Slot(20), .. })
    ));
    assert_eq!(store.complete(), [info(10, &bodies[0])]);
    let notes = store.operator_log().take();
    assert!(
        notes.len() == 1 && notes[0].contains("offset 266240"),
        "{notes:?}"
    );
}

/// A transfer that goes on while its snapshot is replaced must not be given a mixture.
#[test]
fn a_read_is_of_the_snapshot_that_is_listed() {
    let (disk, bodies) = two();
    let mut store = store(&disk);
    assert!(store.read(Slot(20), 0, 10));
    let newer = body(77, 3 * CHUNK_BODY);
    write(&mut store, 20, &newer);
    while store.poll().is_some() {}
    assert!(store.read(Slot(20), 0, 10));
    let Some(SnapshotEvent::Read { bytes, .. }) = store.poll() else {
        panic!("it can be read");
    };
    assert_eq!(bytes, newer[..10]);
    assert_ne!(bytes, bodies[1][..10]);
    // Replaced, and that is not known here yet: the read is of one that is gone, and costs the new one nothing.
    store.begin(Slot(20));
    append(&mut store, &bodies[1]);
    store.finish(checksum(&bodies[1]), Origin::Replayable);
    assert!(store.read(Slot(20), 10, 10));
    assert_eq!(
        store.poll(),
        Some(SnapshotEvent::Durable(info(20, &bodies[1])))
    );
    assert!(matches!(
        store.poll(),
        Some(SnapshotEvent::Unreadable { slot: Slot(20), .. })
    ));
    assert_eq!(store.complete().len(), 2);
    assert!(restored(&mut store) == Some((20, bodies[1].clone())));
}

/// It would keep its space on the disk when it is removed.
#[test]
fn a_transfer_that_is_given_up_leaves_no_file_open() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap();
    std::fs::write(path.join(name(Slot(10))), two().0.contents(&name(Slot(10)))).unwrap();
    let mut store = Snapshots::open(RealDisk::new(&path, false, false), OWNER, 7, None).unwrap();
    assert!(store.read(Slot(10), 0, 10));
    assert!(matches!(store.poll(), Some(SnapshotEvent::Read { .. })));
    let open = std::fs::read_dir("/proc/self/fd").unwrap();
    let mut open = open.filter_map(|each| std::fs::read_link(each.ok()?.path()).ok());
    assert_eq!(open.find(|file| file.starts_with(&path)), None);
}

#[test]
fn only_what_is_below_is_dropped() {
    let (disk, _) = two();
    let mut store = store(&disk);
    for (below, left) in [(10, 2), (11, 1), (11, 1), (20, 1), (21, 0), (21, 0)] {
        store.drop_below(Slot(below));
        assert_eq!((store.complete().len(), store.poll()), (left, None));
        assert_eq!(disk.list().unwrap().len(), left);
    }
    assert_eq!(counter(&store, metrics::SNAPSHOT_FILES_REMOVED), 2);
}

/// A file that can't be removed now goes with the next removal.
#[test]
fn a_removal_that_fails_is_tried_again() {
    let (disk, _) = two();
    let mut store = store(&disk);
    disk.inject(&[Fault::Io]);
    store.drop_below(Slot(20));
    assert_eq!((store.poll(), store.complete().len()), (None, 1));
    assert_eq!(disk.list().unwrap().len(), 2);
    store.drop_below(Slot(20));
    assert_eq!(disk.list().unwrap().len(), 1);
}
