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

#[test]
fn the_leader_is_asked_when_two_others_keep_refusing() {
    let mut client = reading();
    client.on_connected(Time(0), ReplicaId(3));
    let mut asked = ReplicaId(2);
    let refusals = (0..100).position(|nth| {
        let refusal = ServerMessage::Unanswered(Unanswered {
            token: TOKEN,
            first: CommandNumber(1),
            reason: Reason::NotCurrent,
        });
        client.on_message(Time(nth * 10 * MS), asked, refusal);
        let now = Time((nth + 1) * 10 * MS);
        client.tick(now);
        (asked, _) = client.poll(now).expect("the pause is over");
        asked == ReplicaId(1)
    });
    assert_eq!(refusals, Some(50));
}
