//! Whom a leader asks to take over when disks are busy, and after a handover has failed.

use synod_engine::ids::{Ballot, ReplicaId, Time};
use synod_engine::message::Message;
use synod_engine::replica::Input;
use synod_engine::wire::client::TransferRefusal;

use super::one::{MS, One, accepted, config, promise, request, set, to};
use super::transfer::{followed, following, take_over};

const BEHIND: Option<TransferRefusal> = Some(TransferRefusal::Behind);

/// The heartbeat of a follower whose disk has much to write.
fn busy(ballot: Ballot, commit_index: u64) -> Message {
    let mut message = following(ballot, commit_index);
    if let Message::Heartbeat(heartbeat) = &mut message {
        heartbeat.unsynced_bytes = 4 << 20;
    }
    message
}

/// Why replicas 2 and 3 could not take over if their disks are busy.
fn refusals(one: &mut One, own: Ballot) -> [Option<TransferRefusal>; 2] {
    [2, 3].map(|peer| {
        one.receive(peer, busy(own, one.replica.commit_index().0));
        let to = Some(ReplicaId(peer));
        one.replica.successor(Time(one.now), to).err()
    })
}

#[test]
fn a_successor_has_to_hear_its_leader_and_a_quorum() {
    let unreachable = Some(TransferRefusal::Unreachable);
    for (heard, expected) in [
        (&[1, 2][..], None),
        (&[2, 3], unreachable),
        (&[1], unreachable),
    ] {
        let (mut one, own) = followed(config(3));
        let mut message = following(own, 1);
        if let Message::Heartbeat(heartbeat) = &mut message {
            heartbeat.heard_from = set(heard);
        }
        one.receive(2, message);
        let found = one.replica.successor(Time(one.now), Some(ReplicaId(2)));
        assert_eq!(found.err(), expected, "{heard:?}");
    }
}

#[test]
fn a_successor_is_asked_when_it_has_fetched_everything_and_not_when_another_one_has() {
    let (mut one, own) = followed(config(3));
    one.step(Input::Entry(request(1).into()));
    one.receive(3, accepted(own, 2));
    one.receive(3, following(own, 2));
    let asked = to(&[2], take_over(own, 2));
    assert!(!one.step(Input::HandOver(ReplicaId(2))).contains(&asked));
    assert!(one.receive(2, following(own, 2)).contains(&asked));
}

#[test]
fn a_busy_disk_is_no_obstacle_while_it_stores_as_fast_as_values_are_chosen() {
    let (mut one, own) = followed(config(3));
    assert_eq!(refusals(&mut one, own), [BEHIND, BEHIND]);
    for slot in 2..20 {
        one.at(10 * slot).step(Input::Entry(request(1).into()));
        one.receive(2, accepted(own, slot));
        one.receive(3, accepted(own, slot / 2));
        one.tick();
    }
    assert_eq!(refusals(&mut one, own), [None, BEHIND]);
}

#[test]
fn a_disk_that_stores_less_than_a_value_in_a_heartbeat_keeps_up_if_none_is_faster() {
    let (mut one, own) = followed(config(3));
    for slot in 2..6 {
        one.at(50 * slot).receive(2, accepted(own, slot - 1));
        one.step(Input::Entry(request(1).into()));
        one.tick();
    }
    assert_eq!(refusals(&mut one, own), [None, BEHIND]);
    one.now += 200 * MS;
    assert_eq!(refusals(&mut one, own), [BEHIND, BEHIND]);
}

/// To give up would refuse clients for nothing, and each further attempt would meet the same backlog.
#[test]
fn a_backlog_that_outlasts_two_timeouts_is_left_to_a_successor_that_keeps_up() {
    for (successor, expected) in [(3, Some(600 * MS)), (2, None)] {
        let (mut one, own) = followed(config(3));
        for _ in 0..20 {
            one.step(Input::Entry(request(200_000).into()));
        }
        one.step(Input::HandOver(ReplicaId(successor)));
        let began = one.now;
        let asked_after = (2..8).find_map(|slot| {
            one.now += 200 * MS;
            one.receive(3, busy(own, slot - 1));
            one.receive(2, following(own, 1));
            let sent = one.tick();
            one.receive(3, accepted(own, slot));
            let asks = sent.contains(&to(&[successor], take_over(own, slot - 1)));
            asks.then_some(one.now - began)
        });
        assert_eq!(asked_after, expected);
    }
}

#[test]
fn after_a_handover_that_failed_another_successor_is_chosen() {
    let (mut one, own) = followed(config(3));
    let first = one
        .replica
        .successor(Time(one.now), None)
        .expect("both suit");
    one.step(Input::HandOver(first));
    while one.replica.hands_over_to().is_some() {
        one.at(one.now / MS + 30).tick();
        one.receive(2, following(own, 1));
        one.receive(3, following(own, 1));
    }
    let second = one.replica.successor(Time(one.now), None);
    assert_eq!(second, Ok(ReplicaId(5 - first.0)));
    // It is still better than one that has fallen silent.
    one.at(one.now / MS + 150)
        .receive(first.0, following(own, 1));
    assert_eq!(one.replica.successor(Time(one.now), None), Ok(first));
}

#[test]
fn successors_that_fail_take_turns() {
    let mut one = One::new(config(5));
    let own = one.stand();
    for message in [promise(own, 0, &[]), accepted(own, 1), following(own, 1)] {
        (2..=5).for_each(|peer| _ = one.receive(peer, message.clone()));
    }
    let asked = [(); 8].map(|()| {
        let next = one
            .replica
            .successor(Time(one.now), None)
            .expect("all suit");
        one.step(Input::HandOver(next));
        while one.replica.hands_over_to().is_some() {
            one.at(one.now / MS + 30).tick();
            (2..=5).for_each(|peer| _ = one.receive(peer, following(own, 1)));
        }
        next.0
    });
    assert_eq!(asked, [5, 4, 3, 2, 5, 4, 3, 2]);
}
