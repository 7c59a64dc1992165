use super::*;
use crate::seams::RoundTrip;

const PEER: ReplicaId = ReplicaId(3);

fn config() -> Config {
    let mut config = Config::new(ReplicaId(1), 3, 1);
    config.limits.snapshot_distance_bytes = 1_000;
    config.limits.log_kept_bytes = 2_000;
    config.limits.snapshot_pin_bytes_max = 5_000;
    config
}

fn info(slot: u64, bytes: u64) -> SnapshotInfo {
    SnapshotInfo {
        slot: Slot(slot),
        bytes,
        checksum: slot,
    }
}

fn start(complete: &[SnapshotInfo], replayed_bytes: u64) -> Retention {
    let found = Found {
        complete,
        segments: &[],
        floor: Slot(1),
        replayed_bytes,
    };
    Retention::new(&config(), &found)
}

/// After snapshots of these slots, each with little log behind it.
fn with(slots: &[u64]) -> Retention {
    let mut retention = start(&[], 0);
    for slot in slots {
        retention.taken(info(*slot, 100), &config().limits);
    }
    retention
}

/// `bytes` count from when the log was so long that snapshots alone decide.
fn floor(retention: &mut Retention, now: u64, bytes: u64) -> u64 {
    retention
        .floor(Time(now), &config(), &RoundTrips::default(), 2_000 + bytes)
        .0
}

fn newest() -> FetchSnapshot {
    FetchSnapshot {
        snapshot: None,
        offset: 0,
        bytes: 10,
    }
}

#[test]
fn the_floor_is_that_of_the_older_of_the_two_newest() {
    assert_eq!(floor(&mut with(&[]), 0, 0), 1);
    assert_eq!(floor(&mut with(&[5]), 0, 0), 1);
    assert_eq!(floor(&mut with(&[5, 9]), 0, 0), 6);
    assert_eq!(floor(&mut with(&[5, 9, 12]), 0, 0), 10);
    let mut lost = with(&[5, 9, 12]);
    lost.mark_unreadable(Slot(12));
    assert_eq!(floor(&mut lost, 0, 0), 6);
}

#[test]
fn the_log_keeps_its_length_though_snapshots_cover_it() {
    let mut retention = start(&[], 0);
    for (slot, bytes) in (1..=20).zip((250..).step_by(250)) {
        retention.begun(&config().limits, bytes);
        retention.taken(info(slot, 10), &config().limits);
        let floor = retention.floor(Time(0), &config(), &RoundTrips::default(), bytes);
        assert_eq!(floor.0, slot.saturating_sub(8) + 1, "at {bytes}");
        assert_eq!(retention.drop_old().0, (slot - 1).max(1));
        assert!(retention.complete.len() <= 2);
    }
}

/// Lives that are too short for two snapshots once left the floor where it was, because a replica gives its peers nothing
/// from below the snapshot of its start.
#[test]
fn short_lives_do_not_let_the_log_grow() {
    let (mut complete, mut segments, mut floor) = (Vec::new(), Vec::new(), Slot(1));
    for life in 1..=20 {
        let found = Found {
            complete: &complete,
            segments: &segments,
            floor,
            replayed_bytes: 0,
        };
        let mut retention = Retention::new(&config(), &found);
        retention.begun(&config().limits, 400);
        retention.taken(info(life, 10), &config().limits);
        retention.drop_old();
        let next = retention.floor(Time(0), &config(), &RoundTrips::default(), 500);
        if next > retention.recorded_floor() {
            retention.trimming(Lsn(life), next);
        }
        floor = retention.recorded_floor();
        complete = retention.complete;
        segments.push(SegmentEnd {
            slot_max: Slot(life),
            bytes: 500,
            unused_bytes: 0,
        });
        segments.retain(|segment| segment.slot_max >= floor);
        assert!(segments.len() <= 6, "{segments:?} after life {life}");
    }
    assert!(floor > Slot(10), "{floor:?}");
}

#[test]
fn the_padding_of_earlier_lives_brings_a_snapshot_nearer() {
    let segments = [2, 4, 6, 8].map(|slot| SegmentEnd {
        slot_max: Slot(slot),
        bytes: 30,
        unused_bytes: 70,
    });
    let found = Found {
        complete: &[info(3, 10)],
        segments: &segments,
        floor: Slot(1),
        replayed_bytes: 20,
    };
    assert_eq!(Retention::new(&config(), &found).due_at_bytes, 250 - 200);
}

#[test]
fn snapshots_are_due_by_their_size() {
    let mut retention = with(&[]);
    assert!(!retention.due(249, Slot(4)));
    assert!(retention.due(250, Slot(4)));
    let mut take = |at, bytes| {
        retention.begun(&config().limits, at);
        retention.taken(info(at, bytes), &config().limits);
        retention.due_at_bytes - at
    };
    assert_eq!(take(300, 10), 250, "a small state");
    assert_eq!(take(600, 50), 400, "eight times its size");
    assert_eq!(take(1_000, 400), 1_000, "the configured distance");
    assert_eq!(take(2_000, 3_000), 3_000, "never more than the log");
    assert!(!retention.due(9_000, Slot(2_000)), "nothing is new");
    assert!(retention.due(5_000, Slot(2_001)) && !retention.due(4_999, Slot(2_001)));
    retention.failed(&config().limits, 5_100);
    assert!(retention.due(5_850, Slot(2_001)) && !retention.due(5_849, Slot(2_001)));
}

#[test]
fn a_snapshot_is_awaited_if_one_is_wanted_before_or_while_it_is_taken() {
    let mut retention = with(&[5]);
    retention.want(Slot(5));
    retention.begun(&config().limits, 0);
    assert!(!retention.is_awaited(), "there is one of that slot");
    retention.want(Slot(9));
    assert!(retention.is_awaited());
    retention.taken(info(7, 10), &config().limits);
    retention.begun(&config().limits, 0);
    assert!(retention.is_awaited());
    retention.taken(info(9, 10), &config().limits);
    retention.begun(&config().limits, 0);
    assert!(!retention.is_awaited());
}

#[test]
fn replicas_take_their_first_one_at_different_times() {
    let due = |replica, founders| {
        let mut config = config();
        config.replicas = founders;
        config.replica = ReplicaId(replica);
        let found = Found {
            complete: &[],
            segments: &[],
            floor: Slot(1),
            replayed_bytes: 0,
        };
        Retention::new(&config, &found).due_at_bytes
    };
    for founders in [1, 3] {
        assert_eq!([1, 2, 3].map(|id| due(id, founders)), [250, 333, 416]);
    }
    assert_eq!(start(&[info(3, 10)], 170).due_at_bytes, 80);
}

#[test]
fn trap_31_what_a_peer_needs_behind_its_snapshot_is_pinned_within_bounds() {
    let pinned = || {
        let mut retention = with(&[5, 9]);
        let part = retention.serve(Time(0), PEER, &newest(), 2_100);
        assert_eq!(part.map(|part| part.snapshot.slot), Some(Slot(9)));
        retention.taken(info(12, 100), &config().limits);
        retention.taken(info(15, 100), &config().limits);
        assert_eq!(floor(&mut retention, 1, 100), 10);
        retention
    };
    // It is given up if it is silent or too much WAL has accumulated.
    let timeout = config().timers.election_timeout_ns;
    assert_eq!(floor(&mut pinned(), PIN_TIMEOUTS * timeout, 100), 13);
    // A far one asks less often.
    let (mut far, later) = (RoundTrips::default(), Time(PIN_TIMEOUTS * timeout));
    far.set(PEER, RoundTrip::steady(2 * timeout));
    assert_eq!(pinned().floor(later, &config(), &far, 2_100), Slot(10));
    assert_eq!(floor(&mut pinned(), 2, 5_100), 10);
    let mut expired = pinned();
    assert_eq!(floor(&mut expired, 2, 5_101), 13);
    assert_eq!(expired.counters.pins_expired, 1);
    // The floor follows it while it catches up.
    let mut followed = pinned();
    followed.observe_peer(Time(2), PEER, Slot(10), true);
    assert_eq!(floor(&mut followed, 3, 100), 11);
    followed.observe_peer(Time(4), ReplicaId(2), Slot(99), true);
    assert_eq!(floor(&mut followed, 5, 100), 11);
    followed.observe_peer(Time(6), PEER, Slot(15), true);
    assert_eq!(floor(&mut followed, 7, 100), 13);
}

#[test]
fn a_peer_that_catches_up_is_given_up_by_what_it_lacks_and_not_by_what_was_written() {
    let (config, mut retention) = (config(), start(&[], 0));
    // A slot has 100 bytes. The peer is 40 slots behind until it stops at slot 160.
    for slot in (10..=220_u64).step_by(10) {
        let (now, appended) = (Time(slot), slot * 100);
        retention.begun(&config.limits, appended);
        retention.taken(info(slot, 100), &config.limits);
        if slot == 10 {
            retention.serve(now, PEER, &newest(), appended);
        }
        let held = Slot(slot.saturating_sub(40).min(160));
        retention.observe_peer(now, PEER, held, true);
        let floor = retention.floor(now, &config, &RoundTrips::default(), appended);
        assert_eq!(
            floor <= held.max(Slot(10)).next(),
            slot <= 210,
            "{floor} at {slot}"
        );
    }
}

#[test]
fn a_peer_gets_the_part_it_asks_for_or_the_beginning_of_the_newest() {
    let mut retention = with(&[5, 9]);
    let ask = |snapshot, offset| FetchSnapshot {
        snapshot,
        offset,
        bytes: 10,
    };
    let mut serve = |fetch| {
        let part = retention.serve(Time(0), PEER, &fetch, 0)?;
        Some((part.snapshot.slot.0, part.offset, part.bytes))
    };
    assert_eq!(serve(ask(Some(info(5, 100)), 40)), Some((5, 40, 10)));
    assert_eq!(serve(ask(Some(info(5, 99)), 40)), Some((9, 0, 10)));
    assert_eq!(serve(ask(Some(info(4, 100)), 40)), Some((9, 0, 10)));
    assert_eq!(serve(ask(Some(info(9, 100)), 100)), None);
    assert_eq!(with(&[]).serve(Time(0), PEER, &newest(), 0), None);
}

#[test]
fn a_floor_is_reported_once_when_its_record_is_durable() {
    let mut retention = with(&[5, 9]);
    retention.trimming(Lsn(4), Slot(6));
    assert!(retention.is_trimming());
    assert_eq!(retention.trimmed(Lsn(3)), None);
    assert_eq!(retention.trimmed(Lsn(4)), Some(Slot(6)));
    assert_eq!(retention.trimmed(Lsn(5)), None);
    assert!(!retention.is_trimming());
}

#[test]
fn the_log_is_kept_for_a_peer_that_has_only_just_installed_the_newest_snapshot() {
    let mut retention = with(&[5, 9]);
    retention.serve(Time(0), PEER, &newest(), 2_100);
    retention.observe_peer(Time(1), PEER, Slot(9), false);
    retention.taken(info(12, 100), &config().limits);
    retention.observe_peer(Time(2), PEER, Slot(10), false);
    retention.taken(info(15, 100), &config().limits);
    assert_eq!(floor(&mut retention, 3, 100), 11);
}

#[test]
fn one_pause_of_this_replica_is_no_silence_of_the_peer() {
    let mut retention = with(&[5, 9]);
    retention.serve(Time(0), PEER, &newest(), 2_100);
    retention.taken(info(12, 100), &config().limits);
    retention.taken(info(15, 100), &config().limits);
    let gap_ns = PIN_TIMEOUTS * config().timers.election_timeout_ns;
    for (pauses, expected) in [(1, 10), (2, 13)] {
        retention.on_pause(gap_ns);
        assert_eq!(floor(&mut retention, pauses * gap_ns, 100), expected);
    }
}
