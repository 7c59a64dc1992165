//! A replica that was suspended blames nobody else for that time.

use synod_engine::ids::ReplicaId;
use synod_engine::message::{HeartbeatRole, Message};
use synod_engine::metrics;
use synod_engine::replica::Input;

use super::one::{MS, One, accepted, config, request};
use super::transfer::{followed, follower, following, take_over};

fn pause(one: &mut One, ms: u64) {
    one.now += ms * MS;
    one.input(Input::Paused { gap_ns: ms * MS });
    one.tick();
}

#[test]
fn a_leader_that_was_idle_waits_for_a_value_from_before_its_pause() {
    let (mut one, _) = followed(config(3));
    one.at(10_000).hear_all();
    one.step(Input::Entry(request(1).into()));
    pause(&mut one, 3_000);
    assert!(one.replica.serves());
}

/// As when its control group is throttled. The followers still hear it, so they elect nobody else.
#[test]
fn a_leader_whose_turns_are_all_late_resends_and_then_gives_way() {
    let (mut one, own) = followed(config(3));
    one.step(Input::Entry(request(1).into()));
    let mut has_resent = false;
    let gives_way = (0..100).any(|_| {
        pause(&mut one, 100);
        for sent in [2, 3].map(|peer| one.receive(peer, following(own, 1))) {
            has_resent |= (sent.iter()).any(|each| matches!(each.message, Message::Accept(_)));
        }
        !one.replica.serves()
    });
    assert_eq!((has_resent, gives_way), (true, true));
}

#[test]
fn a_handover_outlasts_one_pause() {
    let (mut one, _) = followed(config(3));
    one.step(Input::HandOver(ReplicaId(2)));
    let failed = [1_000, 1_000].map(|ms| {
        one.hear_all();
        pause(&mut one, ms);
        one.count(metrics::TRANSFERS_FAILED)
    });
    assert_eq!(failed, [0, 1]);
}

#[test]
fn a_short_pause_does_not_take_the_excuse_of_a_long_one() {
    let (mut one, _) = followed(config(3));
    one.step(Input::Entry(request(1).into()));
    one.step(Input::HandOver(ReplicaId(2)));
    for ms in [70, 3_000] {
        pause(&mut one, ms);
    }
    assert_eq!(one.replica.hands_over_to(), Some(ReplicaId(2)));
}

#[test]
fn a_candidate_outlasts_one_pause() {
    let (mut one, leader) = follower();
    one.receive(2, take_over(leader, 1));
    let stands = [1_000, 1_000].map(|ms| {
        pause(&mut one, ms);
        one.role() == HeartbeatRole::Candidate
    });
    assert_eq!(stands, [true, false]);
}

#[test]
fn a_pause_of_the_leader_is_no_stall_of_other_disks() {
    let (mut one, _) = followed(config(3));
    one.at(500).step(Input::Paused { gap_ns: 500 * MS });
    one.step(Input::HandOver(ReplicaId(3)));
    assert_eq!(one.count(metrics::TRANSFERS), 1);
}

#[test]
fn a_hanging_disk_is_excused_after_a_pause_and_causes_one_attempt() {
    let (mut one, own) = followed(config(3));
    one.disk_hangs = true;
    one.step(Input::Entry(request(1).into()));
    one.receive(2, accepted(own, 2));
    one.receive(3, accepted(own, 2));
    one.at(1_100).step(Input::Paused { gap_ns: 100 * MS });
    let attempts = [1_100, 1_400, 1_700, 1_900].map(|ms| {
        for peer in [2, 3] {
            one.at(ms).receive(peer, following(own, 2));
        }
        one.tick();
        one.count(metrics::DISK_HANDOVERS)
    });
    assert_eq!(attempts, [0, 1, 1, 1]);
    assert!(one.replica.serves());
}
