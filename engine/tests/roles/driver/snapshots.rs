//! What the event loop makes of the news of its store of snapshots.

use synod_engine::message::{FetchSnapshot, SnapshotInfo};
use synod_engine::replica::Input;
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};
use synod_engine::sessions::Sessions;
use synod_engine::state::State;

use super::*;
use crate::following::{snapshot, with_chosen};

/// Every read of it fails.
#[derive(Default)]
struct Rotten {
    failed: Option<Slot>,
}

impl SnapshotStore for Rotten {
    fn complete(&self) -> &[SnapshotInfo] {
        &[]
    }

    fn begin(&mut self, _slot: Slot) {}

    fn append(&mut self, _bytes: Bytes) {}

    fn backlog(&self) -> usize {
        0
    }

    fn finish(&mut self, _checksum: u64, _origin: Origin) {}

    fn origin(&self, _slot: Slot) -> Origin {
        Origin::Replayable
    }

    fn abandon(&mut self) {}

    fn read(&mut self, slot: Slot, _offset: u64, _bytes_max: usize) -> bool {
        self.failed = Some(slot);
        true
    }

    fn poll(&mut self) -> Option<SnapshotEvent> {
        let (slot, why) = (self.failed.take()?, "bit rot".to_owned());
        Some(SnapshotEvent::Unreadable { slot, why })
    }

    fn drop_below(&mut self, _slot: Slot) {}

    fn report_metrics(&self, _report: &mut Report<'_>) {}
}

#[test]
fn a_snapshot_that_could_not_be_read_is_not_offered_again() {
    let mut one = with_chosen(5, 0);
    one.input(Input::SnapshotBegun);
    one.input(Input::SnapshotDurable(snapshot(3)));
    one.tick();
    let state = State::at(Slot(5), LogMachine::default(), Sessions::default());
    let world = Handle::default();
    world.0.borrow_mut().durable = one.replica.durable().0;
    let mut driver = Driver::new(one.replica, state, world.clone(), world, Rotten::default());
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
