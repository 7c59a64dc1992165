//! Clients among several replicas, none of which exists.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_engine::client::{Session, SessionConfig};
use synod_engine::ids::{Ballot, ReplicaId, ReplicaSet, SessionId, Time};
use synod_engine::wire::client::{ReadMode, Reason, ServerMessage, Unanswered};

use super::{MTU_MIN, REPLICA, Search, Shared, calling, identities};
use crate::client::member::Member;
use crate::client::network::ClientNetwork;
use crate::client::orders::Orders;
use crate::client::refusal::Refusal;
use crate::client::shared::QUEUE_BYTES_LIMIT;
use crate::driver::streams::OutStream;

/// The time for a spare connection has long come when the task learns that one is missing, and nothing else wakes it.
#[tokio::test]
async fn the_driving_task_does_not_sleep_through_a_deadline_that_has_passed() {
    let [_, identity] = identities();
    let network = ClientNetwork::start(&calling(identity, MTU_MIN)).expect("sockets");
    let search = Search::new(ReplicaSet::first(3), 1);
    let clients = Arc::new(Shared::new(search, Arc::clone(&network.orders)));
    tokio::time::sleep(Duration::from_millis(20)).await;
    clients.change(|core| {
        core.search.announced(Ballot::ZERO, REPLICA);
        core.search.connected(REPLICA);
    });
    let mut sought = clients.sought();
    let has_spare = sought.wait_for(|sought| sought.len() == 2);
    let waited = tokio::time::timeout(Duration::from_secs(20), has_spare).await;
    assert!(waited.is_ok(), "it sleeps for ever");
}

#[test]
fn clients_are_refused_for_good_only_when_nobody_is_left_to_try() {
    let search = Search::new(ReplicaSet::first(3), 1);
    let clients = Arc::new(Shared::new(search, Arc::default()));
    clients.search();
    let refusals = [Refusal::Lasting, Refusal::None, Refusal::Lasting];
    let all = ReplicaSet::first(3);
    let verdicts = all.iter().zip(refusals).map(|(replica, refusal)| {
        clients.disconnected(replica, "it is so".to_owned(), refusal);
        clients.lock().is_refused_for_good()
    });
    assert!(verdicts.eq([false, false, true]));
}

/// Those that search among five replicas, and have connections to the first two.
fn connected_to_two() -> Arc<Shared> {
    let orders = Arc::new(Orders::default());
    let clients = Arc::new(Shared::new(
        Search::new(ReplicaSet::first(5), 0),
        Arc::clone(&orders),
    ));
    orders.siblings.join(&clients);
    for replica in [1, 2] {
        clients.connected(ReplicaId(replica), replica.into(), empty_queue());
    }
    clients
}

pub fn empty_queue() -> OutStream {
    let id = quinn_proto::StreamId::new(quinn_proto::Side::Client, quinn_proto::Dir::Bi, 0);
    OutStream::new(id, QUEUE_BYTES_LIMIT, None)
}

pub fn config(token: u64, reads: ReadMode) -> SessionConfig {
    SessionConfig {
        replicas: ReplicaSet::first(5),
        token,
        reads,
        outstanding_max: 100,
        request_bytes_max: 1 << 20,
        retry_after_ns: u64::MAX / 64,
        resend_delay_ns: 0,
        deadline_ns: u64::MAX / 2,
    }
}

/// The spare may have died as well. Nothing is sent to it, so nothing would tell.
#[test]
fn another_replica_is_called_as_soon_as_the_leaders_port_refuses_a_packet() {
    let clients = connected_to_two();
    clients.hear(Ballot::ZERO, REPLICA);
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(2));
    clients.doubt(REPLICA);
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(3));
    clients.connected(REPLICA, 7, empty_queue());
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(2));
}

#[test]
fn two_replicas_that_know_no_leader_are_not_the_last_word_for_who_inquires() {
    let clients = connected_to_two();
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(2));
    clients.inquire();
    clients.drive(|_| {});
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(5));
}

/// The answers may come to other connections of the process, or never.
#[test]
fn replicas_that_know_no_other_leader_yet_stay_connected_for_a_while() {
    let clients = connected_to_two();
    clients.hear(Ballot::ZERO, REPLICA);
    clients.lose_leader();
    for other in 3..=5 {
        clients.connected(ReplicaId(other), other.into(), empty_queue());
        let (ballot, leader) = (Ballot::ZERO, Some(REPLICA));
        let mut said = vec![ServerMessage::Leader { ballot, leader }];
        clients.received(ReplicaId(other), &mut said, |_| {});
    }
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(5));
    assert!(clients.drive(|_| {}).is_some());
    clients.lock().expire(clients.now().plus(1_000_000_000));
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(2));
    assert!(clients.drive(|_| {}).is_none());
}

/// Nothing else would make its port refuse a packet.
#[test]
fn a_leader_is_pinged_less_and_less_often_while_it_owes_an_answer() {
    let clients = connected_to_two();
    clients.hear(Ballot::ZERO, REPLICA);
    let pings_ms = |from: Time| {
        let (mut now, mut pings, mut core) = (from, Vec::new(), clients.lock());
        while now.since(from) < 500_000_000
            && let Some(wait) =
                core.ping_late_leader(now, |_| pings.push(now.since(from) / 1_000_000))
        {
            now = now.plus(wait.as_nanos() as u64);
        }
        pings
    };
    assert!(pings_ms(clients.now()).is_empty());
    clients.join(Member::new(Session::new(config(1, ReadMode::Quorum)), 1));
    clients.drive(|_| {});
    let heard_at = clients.now().plus(1_000_000_000);
    clients.lock().replica(REPLICA).heard_at = heard_at;
    assert_eq!(pings_ms(heard_at), [30, 60, 120, 240, 480]);
    clients.doubt(REPLICA);
    assert!(pings_ms(heard_at).is_empty());
}

/// Sessions that wait cause inquiries. To pass each answer on to 10,000 connections took a third of their thread.
#[test]
fn siblings_hear_of_the_same_leader_again_only_if_it_was_away() {
    let (orders, follower) = (Arc::new(Orders::default()), ReplicaId(2));
    let [searching, told] = [0, 1].map(|seed| {
        let search = Search::new(ReplicaSet::first(3), seed);
        let clients = Arc::new(Shared::new(search, Arc::clone(&orders)));
        orders.siblings.join(&clients);
        clients
    });
    let is_passed_on = |from| {
        told.disconnected(REPLICA, "it is so".to_owned(), Refusal::None);
        let (ballot, leader) = (Ballot::ZERO, Some(REPLICA));
        searching.received(
            from,
            &mut vec![ServerMessage::Leader { ballot, leader }],
            |_| {},
        );
        told.lock().replica(REPLICA).is_wanted
    };
    searching.connected(REPLICA, 1, empty_queue());
    assert_eq!(
        [follower, follower, REPLICA].map(is_passed_on),
        [true, false, true]
    );
    searching.doubt(REPLICA);
    assert!(is_passed_on(follower));
}

#[test]
fn a_report_about_the_port_of_a_follower_does_not_close_its_connection() {
    let clients = connected_to_two();
    clients.hear(Ballot::ZERO, REPLICA);
    clients.doubt(ReplicaId(2));
    assert_eq!(*clients.sought().borrow(), ReplicaSet::first(3));
}

#[test]
fn a_session_with_a_backlog_leaves_the_others_their_turns_in_a_full_queue() {
    let (clients, now) = (connected_to_two(), Time(0));
    clients.hear(Ballot::ZERO, REPLICA);
    let command = Bytes::from([&600_000_u32.to_le_bytes()[..], &[0; 600_000]].concat());
    let [heavy, light] = [(1, 50), (2, 1)].map(|(token, commands)| {
        let mut own = Session::new(config(token, ReadMode::Quorum));
        own.on_message(
            now,
            REPLICA,
            ServerMessage::Opened {
                token,
                session: SessionId(token),
            },
        );
        (0..commands).for_each(|_| _ = own.submit(now, command.clone(), 1).unwrap());
        clients.join(Member::new(own, token))
    });
    for still_waits in [true, false] {
        // To submit more does not make it the first.
        for _ in 0..2 {
            clients.change(|core| core.note(heavy));
            clients.drive(|_| {});
        }
        let mut core = clients.lock();
        assert_eq!(core.member(light).is_blocked, still_waits);
        core.replica(REPLICA).up = Some((1, empty_queue()));
    }
}

#[test]
fn queries_that_a_minority_keeps_refusing_have_the_others_called() {
    let (clients, token) = (connected_to_two(), 4);
    let mut reader = Session::reader(SessionConfig {
        retry_after_ns: 0,
        ..config(token, ReadMode::Follower)
    });
    let first = reader
        .query(Time(0), Bytes::from_static(&[0; 4]), 1)
        .unwrap();
    clients.join(Member::new(reader, token));
    assert_eq!(clients.lock().search.sought().len(), 2);
    for replica in [1, 2, 1, 2] {
        let reason = Reason::NotCurrent;
        let refusal = ServerMessage::Unanswered(Unanswered {
            token,
            first,
            reason,
        });
        clients.received(ReplicaId(replica), &mut vec![refusal], |_| {});
    }
    assert_eq!(clients.lock().search.sought().len(), 5);
}
