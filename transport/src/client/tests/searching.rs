//! Clients among several replicas, none of which exists.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_engine::client::{Session, SessionConfig};
use synod_engine::ids::{Ballot, ReplicaId, ReplicaSet, Time};
use synod_engine::wire::client::{ReadMode, Reason, ServerMessage, Unanswered};

use super::{MTU_MIN, REPLICA, Search, Shared, calling, identities};
use crate::client::member::Member;
use crate::client::network::ClientNetwork;
use crate::client::orders::Orders;
use crate::client::refusal::Refusal;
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

#[test]
fn queries_that_a_minority_keeps_refusing_have_the_others_called() {
    let (orders, all, token) = (Arc::new(Orders::default()), ReplicaSet::first(5), 4);
    let clients = Arc::new(Shared::new(Search::new(all, 0), Arc::clone(&orders)));
    orders.siblings.join(&clients);
    let id = quinn_proto::StreamId::new(quinn_proto::Side::Client, quinn_proto::Dir::Bi, 0);
    for replica in [1, 2] {
        clients.connected(
            ReplicaId(replica),
            replica.into(),
            OutStream::new(id, 1_000, None),
        );
    }
    let mut reader = Session::reader(SessionConfig {
        replicas: all,
        token,
        reads: ReadMode::Follower,
        outstanding_max: 1,
        request_bytes_max: 1_000,
        retry_after_ns: 0,
        resend_delay_ns: 0,
        deadline_ns: u64::MAX / 2,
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
    assert_eq!(clients.lock().search.sought(), all);
}
