//! What the event loop makes of the news of its store of snapshots.

use synod_engine::message::FetchSnapshot;
use synod_engine::replica::Input;
use synod_engine::seams::Origin;
use synod_engine::sessions::Sessions;
use synod_engine::state::State;

use super::*;
use crate::following::{snapshot, with_chosen};
use crate::listed_snapshot::ListedSnapshot;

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
