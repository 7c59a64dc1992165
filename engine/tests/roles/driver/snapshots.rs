//! What the event loop makes of the news of its store of snapshots.

use std::sync::atomic::{AtomicU64, Ordering};

use synod_engine::message::{FetchSnapshot, SnapshotInfo, SnapshotPart};
use synod_engine::replica::Input;
use synod_engine::seams::Origin;
use synod_engine::sessions::Sessions;
use synod_engine::snapshot::RestoreError;
use synod_engine::state::State;

use super::*;
use crate::following::{snapshot, with_chosen};
use crate::listed_snapshot::ListedSnapshot;
use crate::one::{One, leading};

type Listing = Driver<Handle, Handle, LogMachine, ListedSnapshot>;

fn driver_of(one: One) -> Listing {
    let (machine, world) = (LogMachine::default(), Handle::default());
    let state = State::at(one.replica.commit_index(), machine, Sessions::default());
    world.0.borrow_mut().durable = one.replica.durable().0;
    let store = ListedSnapshot::new(snapshot(3), Origin::Replayable);
    Driver::new(one.replica, state, world.clone(), world, store)
}

/// A leader that has trimmed what the replica lacks sends these parts, which arrive together.
fn offer(driver: &mut Listing, parts: &[Message]) {
    let Message::Heartbeat(mut trimmed) = leading(crate::ballot(1, 2), 99) else {
        unreachable!("it is a heartbeat");
    };
    trimmed.trim_floor = Slot(90);
    for messages in [&[Message::Heartbeat(trimmed)], parts] {
        let mut arrivals = messages.iter().map(|each| arrival(2, each)).collect();
        let turned = driver.turn(Time(MS), &mut arrivals);
        turned.expect("the log does not fail");
    }
}

fn first_part(slot: u64, of_bytes: u64, bytes: Vec<u8>) -> Message {
    Message::SnapshotPart(SnapshotPart {
        snapshot: SnapshotInfo {
            bytes: of_bytes,
            ..snapshot(slot)
        },
        offset: 0,
        bytes: bytes.into(),
    })
}

#[test]
fn a_snapshot_that_could_not_be_read_is_not_offered_again() {
    let mut one = with_chosen(5, 0);
    one.input(Input::SnapshotBegun);
    one.input(Input::SnapshotDurable(snapshot(3)));
    one.tick();
    let mut driver = driver_of(one);
    let newest = Message::FetchSnapshot(FetchSnapshot {
        snapshot: None,
        offset: 0,
        bytes: 100,
    });
    for ms in [1, 11, 21, 31] {
        let turned = driver.turn(Time(ms * MS), &mut vec![arrival(2, &newest)]);
        turned.expect("the log does not fail");
    }
    let readings = Readings::of(|report| driver.report_metrics(report));
    assert_eq!(readings.get(metrics::SNAPSHOTS_UNREADABLE), Some(1));
}

#[test]
fn what_a_failed_download_has_built_is_not_dropped_within_the_turn() {
    static DISPOSED: AtomicU64 = AtomicU64::new(0);
    let mut driver = driver_of(One::new(config(3)));
    driver.dispose_of_states_with(|_| _ = DISPOSED.fetch_add(1, Ordering::Relaxed));
    offer(&mut driver, &[first_part(95, 100, vec![0; 100])]);
    assert_eq!(DISPOSED.load(Ordering::Relaxed), 1);
    // Nor does the state of a replica that ends delay its farewell.
    drop(driver.into_parts());
    assert_eq!(DISPOSED.load(Ordering::Relaxed), 2);
}

#[test]
fn the_reason_for_refusing_a_download_is_told_once() {
    let mut driver = driver_of(One::new(config(3)));
    let newer = [&b"SYNOSNAP\x63\0\0\0"[..], &[0; 88]].concat();
    offer(&mut driver, &[first_part(95, 100, newer)]);
    let told = [(); 2].map(|()| driver.take_snapshot_refusal());
    assert_eq!(told, [Some(RestoreError::Version { found: 99 }), None]);
}

/// As long as the store receives, the replica takes no snapshot of its own.
#[test]
fn the_store_receives_nothing_of_a_download_that_has_failed_within_the_turn() {
    static DISPOSED: AtomicU64 = AtomicU64::new(0);
    let mut config = config(3);
    config.limits.snapshot_part_bytes = 40;
    // The beginning of a header, of which more is needed.
    let begun = first_part(96, 999, [&b"SYNOSNAP\x05\0\0\0"[..], &[3; 28]].concat());
    let parts = [first_part(95, 999, vec![0; 40]), begun];
    let disposed = [&parts[1..], &parts].map(|parts| {
        DISPOSED.store(0, Ordering::Relaxed);
        let mut driver = driver_of(One::new(config.clone()));
        driver.dispose_of_states_with(|_| _ = DISPOSED.fetch_add(1, Ordering::Relaxed));
        offer(&mut driver, parts);
        DISPOSED.load(Ordering::Relaxed)
    });
    assert_eq!(disposed, [0, 2]);
}

/// The next attempt then follows soon, and `synod admin snapshot` asks again.
#[test]
fn a_snapshot_that_gives_way_to_a_download_counts_as_failed() {
    let mut one = with_chosen(5, 0);
    one.input(Input::WantSnapshot);
    let mut driver = driver_of(one);
    offer(&mut driver, &[first_part(95, 100, vec![0; 100])]);
    let readings = Readings::of(|report| driver.report_metrics(report));
    assert_eq!(readings.get(metrics::SNAPSHOTS_FAILED), Some(1));
}
