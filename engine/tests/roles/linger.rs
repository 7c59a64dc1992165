//! Batches that wait for some time after the one before them.

use synod_engine::ids::{Ballot, SessionId, Time};
use synod_engine::metrics;
use synod_engine::replica::Input;
use synod_engine::wire::client::Request;

use super::one::{MS, One, accepted, config, request};

/// A leader whose batches linger for 5 ms, and that has proposed slot 2 at once at 1 ms.
fn lingering() -> (One, Ballot) {
    let mut config = config(3);
    config.timers.linger_ns = 5 * MS;
    let (mut one, own) = One::established(config);
    assert_eq!(proposed(&mut one, 1, 10), 1);
    (one, own)
}

/// How many slots are proposed when a request of so many bytes arrives.
fn proposed(one: &mut One, at_ms: u64, bytes: usize) -> u64 {
    let before = one.count(metrics::PROPOSALS);
    // Each is of another session, since a long queue of one would have to take turns.
    let request = Request {
        session: SessionId(at_ms * 10_000 + bytes as u64),
        ..request(bytes)
    };
    one.at(at_ms).step(Input::Entry(request.into()));
    one.count(metrics::PROPOSALS) - before
}

#[test]
fn what_arrives_within_the_time_leaves_together_at_its_end() {
    let (mut one, _) = lingering();
    assert_eq!([2, 3, 4].map(|ms| proposed(&mut one, ms, 10)), [0; 3]);
    assert_eq!(one.replica.deadline(), Time(6 * MS));
    one.at(6).tick();
    assert_eq!(one.replica.intake_bytes(), 0);
    assert_eq!(one.replica.in_flight_slots(), 2);
    assert!(one.replica.deadline() > Time(11 * MS), "nothing waits");
}

#[test]
fn a_full_batch_does_not_wait() {
    let (mut one, _) = lingering();
    // A new leader aims at batches of 16 KiB.
    let slots: Vec<u64> = (0..20)
        .map(|nth| proposed(&mut one, 2, 1_000 + nth))
        .collect();
    assert_eq!(slots.iter().position(|slots| *slots > 0), Some(15));
}

#[test]
fn a_batch_that_lacks_room_waits_for_that_and_not_for_the_time() {
    let (mut one, own) = lingering();
    assert_eq!(proposed(&mut one, 6, 10), 1);
    assert_eq!(proposed(&mut one, 7, 10), 0);
    assert!(one.replica.deadline() > Time(11 * MS));
    one.disk();
    one.at(8).receive(2, accepted(own, 2));
    assert_eq!(one.replica.deadline(), Time(11 * MS));
}
