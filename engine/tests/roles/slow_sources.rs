//! A replica catches up over a narrow or a long link, which no fixed time or window allows for. As in QUIC, whatever is sent waits and arrives.

use std::collections::{HashSet, VecDeque};

use synod_engine::ids::{ReplicaId, Slot};
use synod_engine::message::{Chosen, Message, SnapshotInfo, SnapshotPart, Value};
use synod_engine::replica::Input;
use synod_engine::seams::RoundTrip;

use crate::ballot;
use crate::one::{MS, One, config, leading};

const BYTES_PER_MS: u64 = 125;
const VALUE_BYTES: u64 = 50_000;
const SNAPSHOT: SnapshotInfo = SnapshotInfo {
    slot: Slot(9_000),
    bytes: 1 << 30,
    checksum: 1,
};

/// Where the answer to a request begins, its length, and the answer.
fn answer(request: &Message) -> Option<(u64, u64, Message)> {
    match request {
        Message::Fetch(fetch) => {
            let (from, count) = (fetch.from, (fetch.through.0 + 1 - fetch.from.0).min(20));
            let values = vec![Value::from(vec![0; VALUE_BYTES as usize]); count as usize];
            Some((
                from.0,
                count * VALUE_BYTES,
                Message::Chosen(Chosen { from, values }),
            ))
        }
        Message::FetchSnapshot(fetch) => {
            let part = SnapshotPart {
                snapshot: SNAPSHOT,
                offset: fetch.offset,
                bytes: vec![0; fetch.bytes as usize].into(),
            };
            Some((
                fetch.offset,
                fetch.bytes.into(),
                Message::SnapshotPart(part),
            ))
        }
        _ => None,
    }
}

/// The heartbeat of replica 2, which is far ahead.
fn source(trim_floor: Slot) -> Message {
    let mut heartbeat = leading(ballot(1, 2), 10_000);
    if let Message::Heartbeat(heartbeat) = &mut heartbeat {
        heartbeat.trim_floor = trim_floor;
    }
    heartbeat
}

/// How many answers that are sent in three minutes are new, and how many are copies.
fn answers(mut one: One, from_ms: u64, trim_floor: Slot) -> (usize, usize) {
    let heartbeat = source(trim_floor);
    let (mut link, mut busy_until) = (VecDeque::new(), 0);
    let (mut seen, mut copies) = (HashSet::new(), 0);
    for ms in (from_ms..from_ms + 180_000).step_by(30) {
        let mut sent = one.at(ms).receive(2, heartbeat.clone());
        if link.front().is_some_and(|(at, _)| *at <= ms) {
            sent.extend(one.receive(2, link.pop_front().unwrap().1));
        }
        sent.extend(one.tick());
        for (start, bytes, message) in sent.iter().filter_map(|each| answer(&each.message)) {
            copies += usize::from(!seen.insert(start));
            busy_until = busy_until.max(ms) + bytes / BYTES_PER_MS;
            link.push_back((busy_until, message));
        }
    }
    (seen.len(), copies)
}

#[test]
fn only_the_first_fetch_brings_copies() {
    let (new, copies) = answers(One::new(config(3)), 0, Slot(1));
    assert!(new > 20 && copies <= 6, "{new} new, {copies} copies");
}

#[test]
fn a_later_catch_up_brings_as_few_copies_as_the_first() {
    let (mut one, heartbeat) = (One::new(config(3)), leading(ballot(1, 2), 20));
    let mut answered = 0;
    for ms in (0..3_000).step_by(30) {
        let mut sent = one.at(ms).receive(2, heartbeat.clone());
        sent.extend(one.tick());
        for (.., message) in sent.iter().filter_map(|each| answer(&each.message)) {
            one.receive(2, message);
            answered += 1;
        }
    }
    assert_eq!(answered, 1);
    let (new, copies) = answers(one, 3_000, Slot(1));
    assert!(new > 20 && copies <= 6, "{new} new, {copies} copies");
}

#[test]
fn only_the_first_part_of_a_snapshot_brings_copies() {
    let (new, copies) = answers(One::new(config(3)), 0, SNAPSHOT.slot);
    assert!(new > 80 && copies <= 2, "{new} new, {copies} copies");
}

/// The most parts of a snapshot that are under way at once, on a link with a round trip of 100 ms on which a part takes so long.
fn parts_under_way(part_ms: u64) -> usize {
    let (mut one, heartbeat) = (One::new(config(3)), source(SNAPSHOT.slot));
    let round_trip = RoundTrip::steady(100 * MS);
    one.input(Input::RoundTrip {
        peer: ReplicaId(2),
        round_trip,
    });
    let (mut link, mut busy_until, mut most) = (VecDeque::new(), 0, 0);
    for ms in 0..1_000 + 20 * part_ms {
        let mut sent = one.at(ms).receive(2, heartbeat.clone());
        if link.front().is_some_and(|(at, _)| *at <= ms) {
            sent.extend(one.receive(2, link.pop_front().unwrap().1));
        }
        sent.extend(one.tick());
        for (.., message) in sent.iter().filter_map(|each| answer(&each.message)) {
            busy_until = busy_until.max(ms + 100) + part_ms;
            link.push_back((busy_until, message));
        }
        most = most.max(link.len());
    }
    most
}

#[test]
fn many_parts_are_under_way_only_if_a_long_link_is_wide() {
    assert_eq!([1, 200].map(parts_under_way), [48, 4]);
}
