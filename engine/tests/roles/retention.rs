//! How far the WAL goes, and what has to stand for it before it does.

use synod_engine::ids::{Ballot, Incarnation, Slot, Time};
use synod_engine::message::{FetchSnapshot, HeartbeatRole, Message, Record, SnapshotInfo};
use synod_engine::output::Output;
use synod_engine::replica::Input;

use super::following::with_chosen;
use super::one::{One, config, heartbeat, value};

fn snapshot(slot: u64) -> SnapshotInfo {
    SnapshotInfo {
        slot: Slot(slot),
        bytes: 10,
        checksum: slot,
    }
}

/// With five slots chosen, snapshots at 3 and 4, and the record of the floor on its way to the disk.
fn about_to_trim() -> One {
    let mut one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        for slot in 1..=5 {
            let (slot, value) = (Slot(slot), value("a"));
            replay.record(Record::Chosen { slot, value }, out);
        }
    });
    one.disk_hangs = true;
    for slot in [3, 4] {
        one.input(Input::SnapshotBegun);
        one.input(Input::SnapshotDurable(snapshot(slot)));
    }
    one.tick();
    assert_eq!(one.records, [Record::Trimmed { floor: Slot(4) }]);
    assert_eq!(one.trims, []);
    one
}

#[test]
fn the_wal_is_trimmed_once_the_record_of_the_floor_is_durable() {
    let mut one = about_to_trim();
    one.disk();
    assert_eq!(one.trims, [Slot(4)]);
    one.tick();
    assert_eq!(one.trims, [Slot(4)]);
}

#[test]
fn a_floor_whose_snapshot_is_lost_before_its_record_is_durable_trims_nothing_until_there_is_another()
 {
    let mut one = about_to_trim();
    for slot in [3, 4] {
        one.input(Input::SnapshotUnreadable(Slot(slot)));
    }
    one.disk();
    one.tick();
    assert_eq!(one.trims, [], "the WAL alone holds these slots");
    assert!(one.snapshot_due());
    one.input(Input::SnapshotBegun);
    one.input(Input::SnapshotDurable(snapshot(5)));
    one.tick();
    assert_eq!(one.trims, [Slot(4)]);
}

#[test]
fn one_of_two_snapshots_is_enough_to_trim() {
    for lost in [3, 4] {
        let mut one = about_to_trim();
        one.input(Input::SnapshotUnreadable(Slot(lost)));
        one.disk();
        assert_eq!(one.trims, [Slot(4)], "without {lost}");
    }
}

/// Returns from which slot on snapshots are kept.
fn take_snapshot(one: &mut One, slot: u64) -> Option<Slot> {
    let mut out = Output::default();
    for input in [Input::SnapshotBegun, Input::SnapshotDurable(snapshot(slot))] {
        one.replica.step(Time(one.now), input, &mut out);
    }
    out.snapshots_from
}

fn ask_for_snapshot(one: &mut One) {
    let fetch = FetchSnapshot {
        snapshot: None,
        offset: 0,
        bytes: 100,
    };
    one.receive(2, Message::FetchSnapshot(fetch));
}

/// Replica 2 receives the snapshot of slot 10, and two newer ones have been taken since.
fn source_of_snapshot() -> One {
    let mut one = with_chosen(100, 0);
    take_snapshot(&mut one, 10);
    ask_for_snapshot(&mut one);
    take_snapshot(&mut one, 50);
    assert_eq!(take_snapshot(&mut one, 60), Some(Slot(10)));
    one
}

#[test]
fn the_log_after_a_snapshot_stays_while_its_receiver_advances_with_or_without_a_vote() {
    let incarnation = Incarnation(7);
    for role in [
        HeartbeatRole::Leaderless,
        HeartbeatRole::Readmitting { incarnation },
        HeartbeatRole::Newcomer,
    ] {
        let mut one = source_of_snapshot();
        for second in 1..10 {
            let commit_index = 10 + second;
            one.at(second * 1_000)
                .receive(2, heartbeat(Ballot::ZERO, role, commit_index));
            assert!(
                one.replica.trim_floor() <= Slot(commit_index + 1),
                "{role:?} after {second} s"
            );
        }
        one.at(20_000).tick();
        assert_eq!(one.replica.trim_floor(), Slot(51), "it has stopped");
    }
}

#[test]
fn a_peer_that_has_installed_its_snapshot_holds_back_no_others_until_it_asks_again() {
    let mut one = source_of_snapshot();
    one.receive(2, heartbeat(Ballot::ZERO, HeartbeatRole::Leaderless, 11));
    assert_eq!(take_snapshot(&mut one, 70), Some(Slot(60)));
    ask_for_snapshot(&mut one);
    take_snapshot(&mut one, 80);
    assert_eq!(take_snapshot(&mut one, 90), Some(Slot(70)));
}
