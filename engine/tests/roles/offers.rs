//! When a peer that lags is offered a snapshot, although the log still has its slots.

use synod_engine::ids::Slot;
use synod_engine::message::{FetchSnapshot, Message, SnapshotInfo, Value};
use synod_engine::metrics;
use synod_engine::replica::Input;

use super::ballot;
use super::one::{One, accept, config, fetch, leading};

/// What a slot takes in the log, roughly.
const SLOT_BYTES: u64 = 10_000;

/// A follower that has slots 1 to 100 in its WAL, and none in memory. A lag of twenty slots is worth a snapshot to it.
fn source() -> One {
    let mut config = config(3);
    config.limits.cache_bytes_max = 0;
    config.limits.snapshot_distance_bytes = 16 * 20 * SLOT_BYTES;
    config.limits.log_kept_bytes = u64::MAX;
    config.block_bytes = 1;
    let mut one = One::new(config);
    choose_through(&mut one, 100);
    one
}

fn choose_through(one: &mut One, last: u64) {
    let leader = ballot(1, 2);
    for slot in one.replica.commit_index().next().0..=last {
        let value = Value::from(vec![0; SLOT_BYTES as usize]);
        one.receive(2, accept(leader, slot, slot - 1, value));
    }
    one.receive(2, leading(leader, last));
}

fn take_snapshot(one: &mut One, bytes: u64) -> SnapshotInfo {
    let snapshot = SnapshotInfo {
        slot: one.replica.commit_index(),
        bytes,
        checksum: 0,
    };
    one.step(Input::SnapshotBegun);
    one.step(Input::SnapshotDurable(snapshot));
    snapshot
}

/// Replica 3 asks for a slot, which it always gets.
fn is_offered_one(one: &mut One, from: u64) -> bool {
    let (offers, reads) = (one.count(metrics::SNAPSHOTS_OFFERED), one.reads.len());
    one.receive(3, fetch(from, from));
    assert_eq!(one.reads.len(), reads + 1);
    let offered = one.count(metrics::SNAPSHOTS_OFFERED);
    assert_eq!(offered, one.count(metrics::SNAPSHOTS_PREFERRED));
    offered > offers
}

#[test]
fn a_peer_far_behind_gets_a_snapshot_that_was_taken_for_it() {
    let mut one = source();
    take_snapshot(&mut one, 100);
    choose_through(&mut one, 110);
    assert!(!one.snapshot_due());
    assert!(!is_offered_one(&mut one, 1));
    assert!(one.snapshot_due());
    assert!(!is_offered_one(&mut one, 2));
    take_snapshot(&mut one, 100);
    // Under load, no snapshot is of the newest slot.
    choose_through(&mut one, 112);
    assert!(is_offered_one(&mut one, 3));
    assert!(!one.snapshot_due());
}

#[test]
fn a_short_lag_is_not_worth_a_snapshot() {
    let mut one = source();
    take_snapshot(&mut one, 100);
    choose_through(&mut one, 101);
    assert!(!is_offered_one(&mut one, 83));
    assert!(!one.snapshot_due());
    assert!(!is_offered_one(&mut one, 82));
    assert!(one.snapshot_due());
}

#[test]
fn a_snapshot_is_offered_only_if_it_is_much_smaller_than_the_lag() {
    let mut one = source();
    assert!(!is_offered_one(&mut one, 51));
    // The state turns out to be large.
    take_snapshot(&mut one, 10 * SLOT_BYTES);
    choose_through(&mut one, 101);
    assert!(!is_offered_one(&mut one, 23));
    assert!(!one.snapshot_due());
    assert!(is_offered_one(&mut one, 22));
}

/// Its disk may have room for the log and none for snapshots.
#[test]
fn a_peer_that_could_not_use_a_snapshot_is_left_to_fetch_for_a_while() {
    let mut one = source();
    let snapshot = take_snapshot(&mut one, 100);
    assert!(is_offered_one(&mut one, 1));
    let part = FetchSnapshot {
        snapshot: Some(snapshot),
        offset: 50,
        bytes: 50,
    };
    one.at(2_000).receive(3, Message::FetchSnapshot(part));
    assert!(!is_offered_one(one.at(4_999), 2));
    assert!(is_offered_one(one.at(5_000), 3));
}

#[test]
fn a_peer_that_has_used_one_and_lags_again_gets_another() {
    let mut one = source();
    take_snapshot(&mut one, 100);
    assert!(is_offered_one(&mut one, 1));
    choose_through(&mut one, 130);
    assert!(!is_offered_one(&mut one, 101));
    assert!(one.snapshot_due());
    assert_eq!(take_snapshot(&mut one, 100).slot, Slot(130));
    assert!(is_offered_one(&mut one, 102));
}

#[test]
fn what_was_planned_for_an_earlier_lag_does_not_count() {
    let mut one = source();
    assert!(!is_offered_one(&mut one, 1));
    choose_through(&mut one, 102);
    take_snapshot(&mut one, 100);
    choose_through(&mut one, 130);
    assert!(!is_offered_one(&mut one, 101));
    assert!(one.snapshot_due());
}
