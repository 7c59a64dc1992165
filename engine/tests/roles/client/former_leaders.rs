//! Queries that any replica may answer, after a leader has fallen silent. Its connection lasts for seconds.

use super::*;

#[test]
fn queries_go_to_a_former_leader_only_once_it_has_said_that_it_no_longer_leads() {
    let (mut client, now) = (reading(), Time(0));
    client.on_message(now, ReplicaId(2), leads(2, 2));
    assert_eq!(sent(&mut client, now), []);
    client.on_message(now, ReplicaId(1), leads(2, 2));
    assert_eq!(sent(&mut client, now), [1]);
}

#[test]
fn a_former_leader_is_not_tried_when_late_followers_are() {
    let (mut client, later) = (reading(), Time(20_000 * MS));
    client.on_message(later, ReplicaId(2), leads(2, 2));
    client.on_message(later, ReplicaId(2), answer(1));
    client.query(later, ONE, 1).unwrap();
    assert_eq!(sent(&mut client, later), [2]);
}

#[test]
fn queries_that_are_refused_during_an_election_do_not_go_to_the_former_leader() {
    let (mut client, later) = (reading_with(config(ReadMode::Follower)), Time(10 * MS));
    let (ballot, leader) = (ballot(2, 2), None);
    client.on_message(
        Time(0),
        ReplicaId(2),
        ServerMessage::Leader { ballot, leader },
    );
    client.on_message(Time(0), ReplicaId(2), not_current());
    assert_eq!(sent(&mut client, later), [2]);
}

#[test]
fn queries_that_the_leader_had_taken_over_leave_it_when_it_is_replaced() {
    let (mut client, now) = (reading(), Time(0));
    client.on_disconnected(ReplicaId(2));
    assert_eq!(sent(&mut client, now), [1]);
    client.on_message(now, ReplicaId(3), leads(2, 3));
    client.on_connected(now, ReplicaId(3));
    assert_eq!(sent(&mut client, now), [3]);
}

#[test]
fn a_leader_that_only_seems_to_be_replaced_is_asked_when_the_others_keep_refusing() {
    let config = config(ReadMode::Follower);
    let later = Time(config.retry_after_ns);
    let mut client = reading_with(config);
    client.on_message(Time(0), ReplicaId(2), leads(2, 2));
    for (now, asked) in [(Time(0), 2), (later, 1)] {
        client.on_message(now, ReplicaId(2), not_current());
        assert_eq!(sent(&mut client, Time(now.0 + 10 * MS)), [asked]);
    }
}

fn not_current() -> ServerMessage {
    ServerMessage::Unanswered(Unanswered {
        token: TOKEN,
        first: CommandNumber(1),
        reason: Reason::NotCurrent,
    })
}

/// A client whose queries replicas 2 and 3 have refused every 10 ms, until it asked the leader at the time that is returned.
fn refused_by_both_followers() -> (Session, Time) {
    let mut client = reading();
    client.on_connected(Time(0), ReplicaId(3));
    let (mut asked, mut now) = (ReplicaId(2), Time(0));
    while asked != ReplicaId(1) && now < Time(1_000 * MS) {
        client.on_message(now, asked, not_current());
        now = now.plus(10 * MS);
        client.tick(now);
        (asked, _) = client.poll(now).expect("the pause is over");
    }
    (client, now)
}

#[test]
fn the_leader_is_asked_when_two_others_keep_refusing() {
    assert_eq!(refused_by_both_followers().1, Time(510 * MS));
}

#[test]
fn a_silent_leader_and_a_follower_that_refuses_do_not_hide_the_other_follower() {
    let (mut client, mut now) = refused_by_both_followers();
    let mut asked = Vec::new();
    while asked.len() < 2 && now < Time(3_000 * MS) {
        now = now.plus(10 * MS);
        client.tick(now);
        for replica in sent(&mut client, now) {
            asked.push(replica);
            client.on_message(now, ReplicaId(2), not_current());
        }
    }
    assert_eq!(asked, [2, 3]);
}
