//! A client whose connections lose nothing, and whose leader is slow.

use super::*;

/// It has sent a command and a query to replica 1, which leads. Replica 2 is connected too.
fn waiting() -> Session {
    let mut client = opened(SessionConfig {
        resend_delay_ns: 1_800 * MS,
        ..config(ReadMode::Quorum)
    });
    client.on_connected(Time(0), ReplicaId(2));
    client.submit(Time(0), ONE, 1).unwrap();
    client.query(Time(0), ONE, 1).unwrap();
    assert_eq!(sent(&mut client, Time(0)), [1, 1]);
    client
}

/// The times in ms at which it asks for other replicas, up to the one at which it sends something.
fn until_resent(client: &mut Session) -> Vec<u64> {
    let mut times = Vec::new();
    loop {
        let now = client.deadline().unwrap();
        client.tick(now);
        assert!(client.take_wish_for_others());
        times.push(now.0 / MS);
        if !sent(client, now).is_empty() {
            return times;
        }
    }
}

fn not_attached(command: u64) -> ServerMessage {
    ServerMessage::Refused(Refused {
        session: SessionId(9),
        expected: CommandNumber(command),
        reason: Reason::NotAttached,
    })
}

fn nobody_leads() -> ServerMessage {
    let (ballot, leader) = (ballot(1, 1), None);
    ServerMessage::Leader { ballot, leader }
}

#[test]
fn silence_has_the_others_asked_long_before_anything_is_resent() {
    assert_eq!(
        until_resent(&mut waiting()),
        [500, 1_000, 1_500, 2_000, 2_300]
    );
}

#[test]
fn a_new_leader_gets_everything_at_once() {
    let (mut client, now) = (waiting(), Time(500 * MS));
    client.tick(now);
    client.on_message(now, ReplicaId(2), leads(2, 2));
    assert_eq!(sent(&mut client, now), [2, 2, 2]);
}

#[test]
fn a_leader_is_not_waited_for_if_something_may_be_lost() {
    for message in [
        None,
        Some(nobody_leads()),
        Some(not_attached(1)),
        Some(answer(2)),
    ] {
        let mut client = waiting();
        client.query(Time(0), ONE, 1).unwrap();
        match message.clone() {
            Some(message) => client.on_message(Time(0), ReplicaId(1), message),
            None => client.on_disconnected(ReplicaId(1)),
        }
        sent(&mut client, Time(0));
        assert_eq!(until_resent(&mut client), [500], "{message:?}");
    }
}

/// An Attach may still be on its way over each former connection.
#[test]
fn a_session_is_attached_again_each_time_that_another_connection_takes_it() {
    let mut client = waiting();
    let frames = [0, 1, 0, 1].map(|command| {
        client.on_message(Time(0), ReplicaId(1), not_attached(command));
        sent(&mut client, Time(0)).len()
    });
    assert_eq!(frames, [3, 0, 3, 0]);
}

#[test]
fn only_an_answer_of_the_target_shows_that_the_session_is_attached_there() {
    let (session, first, end) = (SessionId(9), CommandNumber(1), CommandNumber(2));
    let gone = ServerMessage::Gone {
        session,
        first,
        end,
    };
    for (message, senders, expected_ms) in [
        (reply(first), &[1][..], 2_300),
        (reply(first), &[2], 500),
        (reply(first), &[2, 1], 2_800),
        (gone.clone(), &[1], 2_300),
        (gone, &[2], 500),
    ] {
        let mut client = waiting();
        client.submit(Time(0), ONE, 1).unwrap();
        client.on_message(Time(0), ReplicaId(1), not_attached(1));
        sent(&mut client, Time(0));
        for from in senders {
            client.on_message(Time(0), ReplicaId(*from), message.clone());
        }
        let resent_ms = until_resent(&mut client).pop();
        assert_eq!(resent_ms, Some(expected_ms), "{message:?} of {senders:?}");
    }
}

/// It does so when a handover fails. A follower that misses it for a moment says the same, and that means nothing.
#[test]
fn a_leader_that_resigns_and_carries_on_gets_everything_again() {
    for (from, expected) in [(1, &[1, 1, 1][..]), (2, &[])] {
        let mut client = waiting();
        client.on_message(Time(0), ReplicaId(from), nobody_leads());
        client.on_message(Time(0), ReplicaId(from), leads(1, 1));
        assert_eq!(sent(&mut client, Time(0)), expected);
    }
}

#[test]
fn queries_that_are_sent_back_to_a_silent_leader_wait_longer() {
    let (mut client, now) = (waiting(), Time(2_300 * MS));
    until_resent(&mut client);
    let refusal = ServerMessage::Unanswered(Unanswered {
        token: TOKEN,
        first: CommandNumber(1),
        reason: Reason::NotLeader,
    });
    client.on_message(now, ReplicaId(2), refusal);
    assert_eq!(client.deadline(), Some(now.plus(1_000 * MS)));
}

#[test]
fn queries_stay_with_a_replica_while_bytes_come_from_it_but_not_for_ever() {
    for (sender, until_ms, expected_ms) in [(1, 9_000, 500), (2, 700, 1_200), (2, 9_000, 2_300)] {
        let mut client = reading_with(SessionConfig {
            resend_delay_ns: 1_800 * MS,
            ..config(ReadMode::Stale)
        });
        let left_at = (0..9_000).step_by(100).find(|ms| {
            client.note_arrivals(|id| Time(u64::from(id.0 == sender) * until_ms.min(*ms) * MS));
            client.tick(Time(ms * MS));
            sent(&mut client, Time(ms * MS)) == [1]
        });
        assert_eq!(left_at, Some(expected_ms));
    }
}

#[test]
fn a_follower_that_takes_long_to_refuse_is_avoided_like_a_silent_one() {
    for (refused_ms, expected) in [(600, [1]), (100, [2])] {
        let mut client = reading_with(config(ReadMode::Follower));
        let refusal = ServerMessage::Unanswered(Unanswered {
            token: TOKEN,
            first: CommandNumber(1),
            reason: Reason::NotCurrent,
        });
        let (now, later) = (Time(refused_ms * MS), Time((refused_ms + 100) * MS));
        client.on_message(now, ReplicaId(2), refusal);
        client.on_message(later, ReplicaId(1), leads(1, 1));
        assert_eq!(sent(&mut client, later), expected);
    }
}

#[test]
fn a_query_that_a_follower_has_dropped_says_nothing_about_the_leader() {
    let mut client = opened(SessionConfig {
        resend_delay_ns: 1_800 * MS,
        ..config(ReadMode::Stale)
    });
    client.on_connected(Time(0), ReplicaId(2));
    client.submit(Time(0), ONE, 1).unwrap();
    assert_eq!(sent(&mut client, Time(0)), [1]);
    for _ in 0..2 {
        client.query(Time(400 * MS), ONE, 1).unwrap();
        assert_eq!(sent(&mut client, Time(400 * MS)), [2]);
    }
    client.on_message(Time(400 * MS), ReplicaId(2), answer(2));
    client.tick(Time(500 * MS));
    assert_eq!(client.counters().retries, 0);
}

#[test]
fn queries_that_expire_before_they_are_overdue_add_up_to_a_silence_and_idle_time_does_not() {
    for reads in [ReadMode::Stale, ReadMode::Quorum] {
        let mut client = opened(SessionConfig {
            deadline_ns: 200 * MS,
            ..config(reads)
        });
        let wishes = [1, 2, 3].map(|second| {
            let now = Time(second * 1_000 * MS);
            client.query(now, ONE, 1).unwrap();
            sent(&mut client, now);
            client.tick(now.plus(150 * MS));
            client.tick(now.plus(200 * MS));
            client.take_wish_for_others()
        });
        assert_eq!(wishes, [false, false, true], "{reads:?}");
    }
}

#[test]
fn commands_go_out_together_once_a_silent_leader_has_answered_queries() {
    let mut client = opened(config(ReadMode::Quorum));
    client.query(Time(0), ONE, 1).unwrap();
    sent(&mut client, Time(0));
    let now = Time(until_resent(&mut client)[0] * MS);
    client.on_message(now, ReplicaId(1), answer(1));
    for _ in 0..2 {
        client.submit(now, ONE, 1).unwrap();
        assert_eq!(sent(&mut client, now), [1]);
    }
}
