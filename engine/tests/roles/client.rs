//! A client whose replicas send it away.

use bytes::Bytes;
use synod_engine::client::{Session, SessionConfig};
use synod_engine::ids::{CommandNumber, ReplicaId, ReplicaSet, SessionId, Time};
use synod_engine::wire::client::{ReadMode, Reason, Refused, ServerMessage, Unanswered};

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
