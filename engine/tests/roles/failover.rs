//! What keeps the time without a leader short. No election timeout runs out in these tests.

use synod_engine::ids::{Ballot, ReplicaId, Slot, Time};
use synod_engine::message::{HeartbeatRole, Message, Prepare, Value};
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;
use synod_engine::seams::RoundTrip;

use super::ballot;
use super::one::{
    MS, One, accept, chosen, config, fetch, heartbeat, leading, prepare, promise, reject, to,
};
use super::transfer::followed;

/// A replica without any slots, and what it sends besides its promise when replica 3 stands with so many.
fn asked_by_candidate(commit_index: u64) -> (One, Vec<Outgoing>) {
    let (mut one, ballot) = (One::new(config(3)), ballot(2, 3));
    one.receive(3, heartbeat(ballot, HeartbeatRole::Candidate, commit_index));
    let prepare = Prepare {
        ballot,
        commit_index: Slot(commit_index),
        successor_of: Ballot::ZERO,
    };
    let mut sent = one.receive(3, Message::Prepare(prepare));
    assert_eq!(sent.pop(), Some(to(&[3], promise(ballot, 0, &[]))));
    (one, sent)
}

/// The candidate may have them only in its WAL, and then sends this replica no Accept.
#[test]
fn an_acceptor_fetches_at_once_what_a_candidate_is_ahead_by() {
    assert_eq!(asked_by_candidate(0).1, []);
    assert_eq!(asked_by_candidate(2).1, [to(&[3], fetch(1, 2))]);
}

#[test]
fn it_says_at_once_that_it_has_caught_up() {
    let (mut one, _) = asked_by_candidate(2);
    one.receive(3, chosen(1, &["a", "b"]));
    assert_eq!(one.told.map(|told| told.commit_index), Some(Slot(2)));
}

#[test]
fn a_leader_that_was_rejected_stands_as_soon_as_its_followers_have_let_go() {
    let (mut one, own) = One::established(config(3));
    one.receive(2, heartbeat(own, HeartbeatRole::Follower, 1));
    one.receive(3, reject(ballot(5, 3)));
    one.at(1).tick();
    assert_eq!(one.role(), HeartbeatRole::Leaderless);
    one.receive(2, heartbeat(own, HeartbeatRole::Leaderless, 1));
    one.tick();
    assert_eq!(one.role(), HeartbeatRole::Candidate);
}

/// A candidate of five that lacks slot 1, which only replica 2 knows to be chosen. That has ended before it could send it.
fn behind_a_dead_peer() -> (One, Ballot) {
    let mut one = One::new(config(5));
    let own = one.stand();
    one.receive(2, promise(own, 1, &[]));
    one.receive(3, promise(own, 0, &[]));
    one.step(Input::PeerGone(ReplicaId(2)));
    (one, own)
}

#[test]
fn a_candidate_stands_again_when_its_only_source_is_gone_and_overdue() {
    let (mut one, own) = behind_a_dead_peer();
    let stands_again = [30, 60].map(|ms| {
        one.at(ms).tick();
        one.tick();
        one.replica.promised() > own
    });
    assert_eq!(stands_again, [false, true]);
}

#[test]
fn a_fetch_from_a_peer_that_is_gone_is_soon_repeated_elsewhere() {
    let (mut one, own) = behind_a_dead_peer();
    let mut alive = behind_a_dead_peer().0;
    alive
        .at(30)
        .receive(2, heartbeat(own, HeartbeatRole::Leaderless, 1));
    assert_eq!(alive.at(60).tick(), [], "the hint was false");
    one.at(60)
        .receive(3, heartbeat(own, HeartbeatRole::Leaderless, 1));
    assert_eq!(one.tick(), [to(&[3], fetch(1, 1))]);
}

#[test]
fn a_follower_too_turns_from_a_peer_that_is_gone_to_one_that_has_any_of_the_slots() {
    let mut one = One::new(config(3));
    one.receive(3, leading(ballot(2, 3), 3));
    assert_eq!(one.receive(3, chosen(1, &["a"])), [to(&[3], fetch(2, 3))]);
    one.step(Input::PeerGone(ReplicaId(3)));
    one.at(60)
        .receive(2, heartbeat(ballot(2, 3), HeartbeatRole::Follower, 2));
    assert_eq!(one.tick(), [to(&[2], fetch(2, 3))]);
}

#[test]
fn nothing_more_is_fetched_while_the_stream_delivers() {
    let (mut one, leader) = (One::new(config(3)), ballot(2, 3));
    one.receive(3, leading(leader, 2));
    assert_eq!(one.receive(3, chosen(1, &["a"])), [to(&[3], fetch(2, 2))]);
    one.receive(3, accept(leader, 2, 1, "b".into()));
    one.at(30).receive(3, leading(leader, 9));
    assert_eq!(one.tick(), []);
}

#[test]
fn a_heartbeat_that_is_a_little_late_does_not_change_the_successor() {
    let mut config = config(3);
    config.preferred_leader = Some(ReplicaId(2));
    let (mut one, own) = followed(config);
    one.at(50)
        .receive(3, heartbeat(own, HeartbeatRole::Follower, 1));
    assert_eq!(one.replica.successor(Time(one.now), None), Ok(ReplicaId(2)));
}

#[test]
fn a_prepare_is_repeated_for_a_peer_that_has_not_promised_after_a_round_trip() {
    let mut one = One::new(config(5));
    let (peer, round_trip) = (ReplicaId(2), RoundTrip::steady(50 * MS));
    one.step(Input::RoundTrip { peer, round_trip });
    let own = one.stand();
    let sent = [(40, Ballot::ZERO), (70, Ballot::ZERO), (100, own)].map(|(ms, promised)| {
        one.at(ms)
            .receive(2, heartbeat(promised, HeartbeatRole::Leaderless, 0))
    });
    assert_eq!(sent, [vec![], vec![to(&[2], prepare(own))], vec![]]);
}

#[test]
fn a_false_hint_about_a_candidate_lasts_only_until_its_next_heartbeat() {
    let roles = [true, false].map(|is_alive| {
        let (mut one, _) = asked_by_candidate(0);
        one.receive(2, heartbeat(ballot(2, 3), HeartbeatRole::Leaderless, 0));
        one.step(Input::PeerGone(ReplicaId(3)));
        one.at(30).tick();
        if is_alive {
            one.receive(3, heartbeat(ballot(2, 3), HeartbeatRole::Candidate, 0));
        }
        one.at(60).tick();
        one.role()
    });
    assert_eq!(roles, [HeartbeatRole::Leaderless, HeartbeatRole::Candidate]);
}

#[test]
fn no_successor_is_chosen_that_is_gone_or_overdue_while_another_one_is_there() {
    for (lost, other) in [(2, 3), (3, 2)] {
        let (mut one, own) = followed(config(3));
        let (lost, expected) = (ReplicaId(lost), Ok(ReplicaId(other)));
        one.at(100)
            .receive(other, heartbeat(own, HeartbeatRole::Follower, 1));
        assert_eq!(one.replica.successor(Time(one.now), None), expected);
        one.receive(lost.0, heartbeat(own, HeartbeatRole::Follower, 1));
        one.step(Input::PeerGone(lost));
        assert_eq!(one.replica.successor(Time(one.now), None), expected);
        assert!(one.replica.successor(Time(one.now), Some(lost)).is_err());
    }
}

/// The successor rejects its heartbeats while it is still writing its own promise.
#[test]
fn a_leader_does_not_stand_against_the_successor_that_it_has_asked() {
    let (mut one, own) = followed(config(3));
    one.step(Input::HandOver(ReplicaId(3)));
    one.receive(3, heartbeat(ballot(5, 3), HeartbeatRole::Candidate, 1));
    one.receive(3, reject(ballot(5, 3)));
    one.receive(2, heartbeat(own, HeartbeatRole::Leaderless, 1));
    one.at(20).tick();
    assert_eq!(one.role(), HeartbeatRole::Leaderless);
}

#[test]
fn a_new_leader_streams_to_a_follower_that_has_caught_up_since_its_promise() {
    let mut one = One::new(config(5));
    let own = one.stand();
    one.receive(3, chosen(1, &["a"]));
    one.receive(2, promise(own, 0, &[]));
    for peer in 2..=5 {
        one.receive(peer, heartbeat(own, HeartbeatRole::Leaderless, 1));
    }
    let sent = one.receive(3, promise(own, 1, &[]));
    assert_eq!(sent, [to(&[2, 3], accept(own, 2, 1, Value::new()))]);
}
