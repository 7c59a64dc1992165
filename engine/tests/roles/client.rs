//! A client whose replicas send it away.

mod busy;
mod former_leaders;
mod held;
mod limits;
mod overtaking;
mod silence;

use std::collections::VecDeque;

use bytes::Bytes;
use synod_engine::client::{Session, SessionConfig};
use synod_engine::ids::{CommandNumber, ReplicaId, ReplicaSet, SessionId, Slot, Time};
use synod_engine::wire::client::{
    Answers, REQUEST_HEADER_BYTES, ReadMode, Reason, Refused, Replies, ServerMessage, Unanswered,
};

use super::ballot;

const MS: u64 = 1_000_000;
const TOKEN: u64 = 4;
const ONE: Bytes = Bytes::from_static(b"\x01\0\0\0x");

fn config(reads: ReadMode) -> SessionConfig {
    SessionConfig {
        replicas: ReplicaSet::first(5),
        token: TOKEN,
        reads,
        outstanding_max: 10,
        request_bytes_max: 1_000,
        retry_after_ns: 500 * MS,
        resend_delay_ns: 0,
        deadline_ns: 10_000 * MS,
    }
}

/// Its caller may have no room for the query, and would then call it again and again.
#[test]
fn a_pause_that_is_over_is_no_deadline_even_while_a_query_waits() {
    let (mut client, leader) = (Session::new(config(ReadMode::Quorum)), ReplicaId(1));
    let (start, session) = (Time(0), SessionId(9));
    client.on_connected(start, leader);
    let (ballot, token) = (ballot(1, 1), TOKEN);
    client.on_message(
        start,
        leader,
        ServerMessage::Leader {
            ballot,
            leader: Some(leader),
        },
    );
    client.on_message(start, leader, ServerMessage::Opened { token, session });
    client.submit(start, ONE, 1).unwrap();
    while client.poll(start).is_some() {}
    let busy = Refused {
        session,
        expected: CommandNumber(1),
        reason: Reason::Busy {
            retry_after_us: 2_000,
        },
    };
    client.on_message(start, leader, ServerMessage::Refused(busy));
    client.query(start, ONE, 1).unwrap();
    let now = client.deadline().unwrap();
    assert_eq!(now, Time(2 * MS));
    client.tick(now);
    assert_eq!(client.wants_to_send(now), Some(leader));
    assert!(client.deadline() > Some(now));
}

/// An open loop would refuse the commands of an outage, instead of measuring how long they wait.
#[test]
fn silence_leaves_the_room_for_commands_as_it_was() {
    let (mut client, leader) = (Session::new(config(ReadMode::Quorum)), ReplicaId(1));
    let (start, session, token) = (Time(0), SessionId(9), TOKEN);
    client.on_connected(start, leader);
    client.on_message(start, leader, ServerMessage::Opened { token, session });
    client.submit(start, ONE, 1).unwrap();
    client.tick(Time(500 * MS));
    assert_eq!((client.counters().retries, client.room()), (1, 9));
    assert!(client.take_wish_for_others());
}

#[test]
fn queries_that_a_minority_keeps_refusing_have_other_replicas_called_as_silence_would() {
    let mut client = Session::reader(config(ReadMode::Follower));
    for replica in [1, 2] {
        client.on_connected(Time(0), ReplicaId(replica));
    }
    let first = client.query(Time(0), ONE, 1).unwrap();
    let wishes = (0..=100).map(|nth| {
        let now = Time(nth * 10 * MS);
        client.tick(now);
        let (asked, _) = client.poll(now).expect("the pause is over");
        let (token, reason) = (TOKEN, Reason::NotCurrent);
        let refusal = ServerMessage::Unanswered(Unanswered {
            token,
            first,
            reason,
        });
        client.on_message(now, asked, refusal);
        client.take_wish_for_others()
    });
    assert!(wishes.eq((0..=100).map(|nth| nth == 50 || nth == 100)));
    assert_eq!(client.counters().retries, 0, "nothing timed out");
}

fn leads(round: u64, replica: u8) -> ServerMessage {
    ServerMessage::Leader {
        ballot: ballot(round, replica),
        leader: Some(ReplicaId(replica)),
    }
}

fn answer(number: u64) -> ServerMessage {
    ServerMessage::Answers(Answers {
        token: TOKEN,
        first: CommandNumber(number),
        applied: Slot(1),
        through: Slot(1),
        count: 1,
        replies: Bytes::from_static(&[0; 4]),
    })
}

/// To whom the client sends its next frames.
fn sent(client: &mut Session, now: Time) -> Vec<u8> {
    let frames = std::iter::from_fn(|| client.poll(now));
    frames.map(|(to, _)| to.0).collect()
}

/// A client that has sent a query to replica 2, while replica 1 leads.
fn reading() -> Session {
    reading_with(config(ReadMode::Stale))
}

fn reading_with(config: SessionConfig) -> Session {
    let mut client = Session::reader(config);
    for replica in [1, 2] {
        client.on_connected(Time(0), ReplicaId(replica));
    }
    client.on_message(Time(0), ReplicaId(1), leads(1, 1));
    client.query(Time(0), ONE, 1).unwrap();
    assert_eq!(sent(&mut client, Time(0)), [2]);
    client
}

#[test]
fn queries_leave_a_replica_whose_port_is_closed_until_it_is_connected_again() {
    let (mut client, now) = (reading(), Time(0));
    client.on_doubted(now, ReplicaId(2));
    assert_eq!(sent(&mut client, now), [1]);
    client.on_message(now, ReplicaId(1), leads(1, 1));
    assert_eq!(sent(&mut client, now), []);
    client.on_connected(now, ReplicaId(2));
    assert_eq!(sent(&mut client, now), [2]);
}

#[test]
fn a_new_leader_is_not_spared_in_favour_of_the_dead_one() {
    let (mut client, now) = (reading(), Time(0));
    client.on_doubted(now, ReplicaId(1));
    client.on_message(now, ReplicaId(2), leads(2, 2));
    assert_eq!(sent(&mut client, now), []);
}

#[test]
fn queries_do_not_return_to_a_silent_replica_before_it_has_answered() {
    let (mut client, now) = (reading(), Time(500 * MS));
    client.tick(now);
    assert_eq!(sent(&mut client, now), [1]);
    client.on_message(now, ReplicaId(1), leads(1, 1));
    assert_eq!(sent(&mut client, now), []);
    client.on_message(now, ReplicaId(2), answer(1));
    client.on_message(now, ReplicaId(1), leads(1, 1));
    client.query(now, ONE, 1).unwrap();
    assert_eq!(sent(&mut client, now), [2]);
}

#[test]
fn a_replica_that_was_silent_is_tried_again_after_a_while_unless_its_port_is_closed() {
    for (is_closed, expected) in [(false, 2), (true, 1)] {
        let (mut client, later) = (reading(), Time(10_500 * MS));
        client.tick(Time(500 * MS));
        assert_eq!(sent(&mut client, Time(500 * MS)), [1]);
        if is_closed {
            client.on_doubted(later, ReplicaId(2));
        }
        client.on_message(later, ReplicaId(1), answer(1));
        client.query(later, ONE, 1).unwrap();
        assert_eq!(sent(&mut client, later), [expected]);
    }
}

#[test]
fn queries_are_repeated_when_their_connection_is_replaced() {
    let mut client = reading();
    client.on_connected(Time(0), ReplicaId(2));
    assert_eq!(sent(&mut client, Time(0)), [2]);
}

/// The client ignores further refusals for the same reason while it believes that it is attaching.
#[test]
fn a_client_attaches_again_if_the_leader_was_too_busy_for_that() {
    let (mut client, leader) = (Session::new(config(ReadMode::Quorum)), ReplicaId(1));
    let (start, session, token) = (Time(0), SessionId(9), TOKEN);
    client.on_connected(start, leader);
    client.on_message(start, leader, leads(1, 1));
    client.on_message(start, leader, ServerMessage::Opened { token, session });
    client.submit(start, ONE, 1).unwrap();
    let busy = Reason::Busy {
        retry_after_us: 2_000,
    };
    for (expected, reason) in [(1, Reason::NotAttached), (0, busy)] {
        sent(&mut client, start);
        let refused = Refused {
            session,
            expected: CommandNumber(expected),
            reason,
        };
        client.on_message(start, leader, ServerMessage::Refused(refused));
    }
    client.tick(Time(2 * MS));
    assert_eq!(sent(&mut client, Time(2 * MS)), [1, 1], "and its request");
}

#[test]
fn a_silent_replica_gets_another_chance_if_the_others_keep_refusing() {
    let mut client = reading();
    let mut asked = (50..=101).map(|nth| {
        let now = Time(nth * 10 * MS);
        client.tick(now);
        let asked = sent(&mut client, now)[0];
        let refusal = ServerMessage::Unanswered(Unanswered {
            token: TOKEN,
            first: CommandNumber(1),
            reason: Reason::NotCurrent,
        });
        client.on_message(now, ReplicaId(asked), refusal);
        asked
    });
    assert_eq!(asked.position(|asked| asked == 2), Some(51));
}

#[test]
fn a_session_that_had_to_wait_to_be_opened_has_its_full_room() {
    let (mut client, leader) = (Session::new(config(ReadMode::Quorum)), ReplicaId(1));
    client.on_connected(Time(0), leader);
    client.on_message(Time(0), leader, leads(1, 1));
    let busy = Refused {
        session: SessionId::NONE,
        expected: CommandNumber(0),
        reason: Reason::Busy { retry_after_us: 1 },
    };
    client.on_message(Time(0), leader, ServerMessage::Refused(busy));
    assert_eq!((client.counters().busy, client.room()), (1, 10));
}

/// A client with a session at replica 1.
fn opened(config: SessionConfig) -> Session {
    let (mut client, leader) = (Session::new(config), ReplicaId(1));
    let (now, session, token) = (Time(0), SessionId(9), TOKEN);
    client.on_connected(now, leader);
    client.on_message(now, leader, leads(1, 1));
    client.on_message(now, leader, ServerMessage::Opened { token, session });
    client
}

fn reply(first: CommandNumber) -> ServerMessage {
    ServerMessage::Replies(Replies {
        session: SessionId(9),
        first,
        count: 1,
        replies: ONE,
    })
}

/// A replica would end the session for a longer one.
#[test]
fn no_request_exceeds_the_limit_by_its_header_or_by_merging() {
    let (mut client, now) = (opened(config(ReadMode::Quorum)), Time(0));
    let longest = 1_000 - REQUEST_HEADER_BYTES;
    let are_taken = [longest + 1, longest, 500, 500].map(|bytes| {
        let mut run = (bytes as u32 - 4).to_le_bytes().to_vec();
        run.resize(bytes, 0);
        client.submit(now, run.into(), 1).is_ok()
    });
    assert_eq!(are_taken, [false, true, true, true]);
    assert_eq!(sent(&mut client, now).len(), 3);
}

/// As over a satellite, where each command was sent twice and had the other replicas called.
#[test]
fn a_leader_that_is_always_a_little_late_is_waited_for() {
    let (mut client, mut now) = (opened(config(ReadMode::Quorum)), Time(0));
    let retries = [600, 600, 0, 600, 300, 300, 600].map(|latency_ms| {
        let first = client.submit(now, ONE, 1).unwrap();
        sent(&mut client, now);
        now = now.plus(latency_ms * MS);
        client.tick(now);
        client.on_message(now, ReplicaId(1), reply(first));
        client.counters().retries
    });
    assert_eq!(retries, [1, 1, 1, 1, 1, 1, 2]);
}

#[test]
fn queries_return_to_a_follower_that_was_late_and_later_each_time() {
    let mut client = reading();
    client.on_message(Time(0), ReplicaId(2), answer(1));
    let tried = (1..215).filter(|second| {
        let now = Time(second * 1_000 * MS);
        let number = client.query(now, ONE, 1).unwrap();
        let asked = sent(&mut client, now)[0];
        let is_late = asked == 2 && !(77..200).contains(second);
        let now = now.plus(if is_late { 500 * MS } else { MS });
        client.tick(now);
        sent(&mut client, now);
        client.on_message(now, ReplicaId(asked), answer(number.0));
        is_late
    });
    // Two good minutes make up for that.
    assert_eq!(tried.collect::<Vec<_>>(), [1, 13, 35, 200, 212]);
}

#[test]
fn one_late_command_does_not_make_queries_patient_for_good() {
    let (mut client, later) = (opened(config(ReadMode::Quorum)), Time(5_000 * MS));
    let first = client.submit(Time(0), ONE, 1).unwrap();
    sent(&mut client, Time(0));
    client.on_message(Time(600 * MS), ReplicaId(1), reply(first));
    client.query(later, ONE, 1).unwrap();
    sent(&mut client, later);
    assert_eq!(client.deadline(), Some(later.plus(500 * MS)));
}

#[test]
fn no_more_commands_are_taken_than_a_replica_allows() {
    let mut client = opened(SessionConfig {
        outstanding_max: 100_000,
        ..config(ReadMode::Quorum)
    });
    assert_eq!(client.room(), 65_536);
    let taken = std::iter::from_fn(|| client.submit(Time(0), ONE, 1).ok());
    assert_eq!(taken.count(), 65_536);
}

/// Each reply takes so long to arrive, and the leader repeats it for each copy of its request.
#[test]
fn copies_of_slow_replies_do_not_pile_up() {
    for (reply_ms, answered_min) in [(800, 70), (3_000, 4)] {
        let (mut client, mut path) = (opened(config(ReadMode::Quorum)), VecDeque::new());
        client.on_connected(Time(0), ReplicaId(2));
        let mut number = CommandNumber(0);
        for ms in (0..60_000).step_by(100) {
            let now = Time(ms * MS);
            if path.front().is_some_and(|(due, _)| *due <= ms) {
                client.on_message(now, ReplicaId(1), reply(path.pop_front().unwrap().1));
            }
            if client.outstanding() == 0 {
                number = client.submit(now, ONE, 1).unwrap();
            }
            client.tick(now);
            match sent(&mut client, now).last() {
                Some(1) => {
                    let free_at = path.back().map_or(ms, |(due, _)| *due);
                    path.push_back((free_at + reply_ms, number));
                }
                Some(_) => {
                    let refused = Refused {
                        session: SessionId(9),
                        expected: number,
                        reason: Reason::NotLeader,
                    };
                    client.on_message(now, ReplicaId(2), ServerMessage::Refused(refused));
                }
                None => {}
            }
        }
        assert!(
            number.0 > answered_min && path.len() < 8,
            "{number:?}, {path:?}"
        );
    }
}

#[test]
fn replies_to_another_session_answer_nothing() {
    let mut client = opened(config(ReadMode::Quorum));
    let mut other = reply(client.submit(Time(0), ONE, 1).unwrap());
    sent(&mut client, Time(0));
    if let ServerMessage::Replies(replies) = &mut other {
        replies.session = SessionId(8);
    }
    client.on_message(Time(0), ReplicaId(1), other);
    assert_eq!(client.outstanding(), 1);
}

/// Sends three commands at a time, or three queries in this mode. Returns whether it grew impatient before each group was answered.
fn impatience<const N: usize>(reads: Option<ReadMode>, latencies_ms: [u64; N]) -> [bool; N] {
    let mut client = opened(config(reads.unwrap_or(ReadMode::Quorum)));
    let mut now = Time(0);
    latencies_ms.map(|latency_ms| {
        now = now.plus(60_000 * MS);
        let answers = [(); 3].map(|()| match reads {
            Some(_) => answer(client.query(now, ONE, 1).unwrap().0),
            None => reply(client.submit(now, ONE, 1).unwrap()),
        });
        sent(&mut client, now);
        let before = client.counters().retries;
        now = now.plus(latency_ms * MS);
        client.tick(now);
        for answer in answers {
            client.on_message(now, ReplicaId(1), answer);
        }
        client.counters().retries > before
    })
}

#[test]
fn patience_follows_the_time_that_answers_take() {
    for reads in [None, Some(ReadMode::Quorum), Some(ReadMode::Follower)] {
        let long_path = impatience(reads, [1_200, 1_200, 1_200, 2_399, 2_400]);
        assert_eq!(long_path, [true, true, false, false, true], "{reads:?}");
        let outage = impatience(reads, [1, 3_000, 500]);
        assert_eq!(outage, [false, true, true], "{reads:?}");
        let short_again = impatience(reads, [1_200, 1_200, 1, 500]);
        assert_eq!(short_again, [true, true, false, true], "{reads:?}");
        let longest = impatience(reads, [9_000, 9_000, 3_999, 4_000]);
        assert_eq!(longest, [true, true, false, true], "{reads:?}");
    }
}

#[test]
fn a_replica_that_was_slow_and_has_fallen_silent_is_left_although_queries_expire_first() {
    let mut client = opened(SessionConfig {
        deadline_ns: 2_000 * MS,
        ..config(ReadMode::Stale)
    });
    let wishes = [1, 2, 3, 4].map(|number| {
        let now = Time(number * 2_000 * MS);
        client.tick(now);
        client.query(now, ONE, 1).unwrap();
        sent(&mut client, now);
        let later = now.plus(1_500 * MS);
        client.tick(later);
        if number <= 2 {
            client.on_message(later, ReplicaId(1), answer(number));
        }
        client.take_wish_for_others()
    });
    assert_eq!(wishes, [true, true, false, true]);
}

/// Long requests wait in the connection, so those behind a refused one are still refused long after the pause.
#[test]
fn one_resend_makes_up_for_a_gap_however_many_earlier_commands_are_answered_meanwhile() {
    let (mut client, session) = (opened(config(ReadMode::Quorum)), SessionId(9));
    for _ in 0..5 {
        client.submit(Time(0), ONE, 1).unwrap();
        sent(&mut client, Time(0));
    }
    let mut sends_after = |message| {
        client.on_message(Time(0), ReplicaId(1), message);
        !sent(&mut client, Time(0)).is_empty()
    };
    let (expected, reason) = (CommandNumber(3), Reason::Gap);
    let gap = ServerMessage::Refused(Refused {
        session,
        expected,
        reason,
    });
    assert!(sends_after(gap.clone()));
    for first in [1, 2].map(CommandNumber) {
        let end = first.plus(1);
        assert!(!sends_after(ServerMessage::Gone {
            session,
            first,
            end
        }));
        assert!(!sends_after(gap.clone()));
    }
}
