//! When a peer that lags is offered a snapshot, although the log still has its slots, and what it does with that.

use synod_engine::ids::{ReplicaId, ReplicaSet, Slot};
use synod_engine::message::{
    FetchSnapshot, HeartbeatRole, Message, SnapshotInfo, SnapshotPart, Value,
};
use synod_engine::metrics;
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;

use super::ballot;
use super::long_paths::measure;
use super::one::{MS, One, accept, chosen, config, fetch, heartbeat, leading, set};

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

/// A replica that lacks a thousand slots, which both peers have in their logs. It has asked replica 3 for the first ones.
fn lagging() -> One {
    let mut one = One::new(config(3));
    while one.count(metrics::FETCHES_SENT) == 0 {
        wait(&mut one, 50);
    }
    one
}

/// Time passes in which both peers are heard. Returns those that are asked for slots.
fn wait(one: &mut One, ms: u64) -> Vec<ReplicaSet> {
    let until = one.now / MS + ms;
    let mut sent = Vec::new();
    while one.now / MS < until {
        one.at(one.now / MS + 10);
        sent.extend(one.receive(2, leading(ballot(1, 2), 1_000)));
        sent.extend(one.receive(3, heartbeat(ballot(1, 2), HeartbeatRole::Follower, 1_000)));
        sent.extend(one.tick());
    }
    asked_for_slots(sent)
}

fn asked_for_slots(sent: Vec<Outgoing>) -> Vec<ReplicaSet> {
    let is_fetch = |each: &Outgoing| matches!(each.message, Message::Fetch(_));
    sent.into_iter().filter(is_fetch).map(|it| it.to).collect()
}

/// The first of several parts. Returns whether the rest is downloaded.
fn takes_offer(one: &mut One, from: u8) -> bool {
    let part_bytes = one.config.limits.snapshot_part_bytes as usize;
    let part = SnapshotPart {
        snapshot: SnapshotInfo {
            slot: Slot(1_000),
            bytes: 9 * part_bytes as u64,
            checksum: 0,
        },
        offset: 0,
        bytes: vec![0; part_bytes].into(),
    };
    one.receive(from, Message::SnapshotPart(part));
    one.replica.fetches_snapshot()
}

#[test]
fn an_optional_download_lasts_until_a_far_source_can_have_answered() {
    let mut one = lagging();
    measure(&mut one, 3, (250, 250));
    assert!(takes_offer(&mut one, 3));
    let lasts = [1_400, 200].map(|ms| {
        wait(&mut one, ms);
        one.replica.fetches_snapshot()
    });
    assert_eq!(lasts, [true, false]);
}

#[test]
fn an_optional_download_ends_with_its_source() {
    let mut one = lagging();
    assert!(takes_offer(&mut one, 3));
    let sent = one.step(Input::PeerGone(ReplicaId(3)));
    assert_eq!(asked_for_slots(sent), [set(&[2])]);
}

#[test]
fn a_source_whose_disk_hangs_is_waited_for_no_longer_than_with_a_fetch() {
    let mut one = lagging();
    assert!(takes_offer(&mut one, 3));
    assert_eq!(wait(&mut one, 190), []);
    assert_eq!(wait(&mut one, 10), [set(&[2])]);
}

#[test]
fn parts_may_wait_behind_slots_that_were_asked_for_before() {
    let mut one = lagging();
    assert!(takes_offer(&mut one, 3));
    for slot in 1..10 {
        assert_eq!(wait(&mut one, 150), []);
        one.receive(3, chosen(slot, &["v"]));
    }
    assert!(one.replica.fetches_snapshot());
    assert_eq!(one.count(metrics::SNAPSHOT_PARTS_ASKED), 4);
}

#[test]
fn after_a_failure_the_offers_of_all_peers_are_declined_for_a_while() {
    let mut one = lagging();
    assert!(takes_offer(&mut one, 3));
    one.step(Input::DownloadFailed);
    assert_eq!(wait(&mut one, 200), [set(&[2])]);
    one.receive(2, chosen(1, &["v"]));
    assert!(!takes_offer(&mut one, 2));
    wait(&mut one, 2_800);
    assert!(takes_offer(&mut one, 2));
}

/// The logs may be unreadable there, and the snapshot the only way.
#[test]
fn a_replica_that_gets_no_slots_either_has_patience_with_the_next_offer() {
    let mut one = lagging();
    assert!(takes_offer(&mut one, 3));
    wait(&mut one, 200);
    assert!(takes_offer(&mut one, 2));
    assert_eq!(wait(&mut one, 1_000), []);
}
