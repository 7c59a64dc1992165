//! What the event loop makes of the news of its store of snapshots.

use std::sync::atomic::{AtomicU64, Ordering};

use synod_engine::message::{FetchSnapshot, SnapshotInfo, SnapshotPart};
use synod_engine::replica::Input;
use synod_engine::seams::Origin;
use synod_engine::sessions::Sessions;
use synod_engine::state::State;

use super::*;
use crate::following::{snapshot, with_chosen};
use crate::listed_snapshot::ListedSnapshot;
use crate::one::{One, leading};

#[test]
fn a_snapshot_that_could_not_be_read_is_not_offered_again() {
    let mut one = with_chosen(5, 0);
    one.input(Input::SnapshotBegun);
    one.input(Input::SnapshotDurable(snapshot(3)));
    one.tick();
    let state = State::at(Slot(5), LogMachine::default(), Sessions::default());
    let world = Handle::default();
    world.0.borrow_mut().durable = one.replica.durable().0;
    let store = ListedSnapshot::new(snapshot(3), Origin::Replayable);
    let mut driver = Driver::new(one.replica, state, world.clone(), world, store);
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
    let (world, state) = (Handle::default(), State::new(LogMachine::default()));
    let store = ListedSnapshot::new(snapshot(3), Origin::Replayable);
    let mut driver = Driver::new(
        One::new(config(3)).replica,
        state,
        world.clone(),
        world,
        store,
    );
    driver.dispose_of_states_with(|_| _ = DISPOSED.fetch_add(1, Ordering::Relaxed));
    let Message::Heartbeat(mut trimmed) = leading(crate::ballot(1, 2), 99) else {
        unreachable!("it is a heartbeat");
    };
    trimmed.trim_floor = Slot(90);
    let garbage = SnapshotPart {
        snapshot: SnapshotInfo {
            bytes: 100,
            ..snapshot(95)
        },
        offset: 0,
        bytes: vec![0; 100].into(),
    };
    for message in [Message::Heartbeat(trimmed), Message::SnapshotPart(garbage)] {
        let turned = driver.turn(Time(MS), &mut vec![arrival(2, &message)]);
        turned.expect("the log does not fail");
    }
    assert_eq!(DISPOSED.load(Ordering::Relaxed), 1);
    // Nor does the state of a replica that ends delay its farewell.
    drop(driver.into_parts());
    assert_eq!(DISPOSED.load(Ordering::Relaxed), 2);
}
