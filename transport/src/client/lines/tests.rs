//! When the driving task looks at its clients.

use synod_engine::client::{Session, SessionConfig};
use synod_engine::ids::{ClusterId, ReplicaSet, Time};
use synod_engine::wire::client::ReadMode;

use super::*;
use crate::client::connections::local;
use crate::client::dialling::Dialling;
use crate::client::member::Member;
use crate::client::orders::{Callee, Orders, Waiting};
use crate::client::search::Search;
use crate::client::tests::searching::config;
use crate::{Identity, MTU_MIN};

fn unconnected() -> (Lines, Arc<Shared>, Instant) {
    let search = Search::new(ReplicaSet::first(3), 1);
    let clients = Arc::new(Shared::new(search, Arc::default()));
    let paths = Paths::new(MTU_MIN, Arc::default(), |_| None);
    let now = Instant::now();
    (Lines::new((paths, false, None), MTU_MIN, now), clients, now)
}

#[test]
fn an_earlier_alarm_replaces_the_later_one() {
    let (mut lines, clients, now) = unconnected();
    let after = |ms| Some(now + Duration::from_millis(ms));
    for ms in [500, 20, 300, 10] {
        lines.schedule(&clients, after(ms));
    }
    assert_eq!((lines.deadline(), lines.alarms.len()), (after(10), 1));
}

#[test]
fn after_a_pause_nothing_times_out_before_its_answer_can_be_read() {
    let (mut lines, clients, now) = unconnected();
    let mut reader = Session::reader(SessionConfig {
        deadline_ns: 0,
        ..config(4, ReadMode::Stale)
    });
    reader.query(Time(0), vec![0; 4].into(), 1).unwrap();
    let at = clients.join(Member::new(reader, 4));
    let resumed = now + PAUSE_MIN;
    let turns = [resumed, resumed + GRACE / 2, resumed + GRACE].map(|now| {
        lines.begin(now);
        lines.attend(&clients);
        lines.process();
        let open = clients.lock().member(at).session.outstanding_queries();
        (open, lines.deadline())
    });
    let waits = (1, Some(resumed + GRACE));
    assert_eq!(turns, [waits, waits, (0, None)]);
}

/// It may have begun during an outage. Its next packet would leave hundreds of milliseconds after the news that the replica leads.
#[test]
fn a_first_call_that_is_not_answered_for_long_should_begin_again() {
    let (mut lines, clients, began) = unconnected();
    let (cluster, replica) = (ClusterId(1), ReplicaId(1));
    let dialling = Dialling::new(&Identity::for_test(cluster, replica)).expect("TLS");
    let (orders, mut ordered) = (Arc::new(Orders::default()), Waiting::default());
    let _calling = orders.call(Callee {
        replica,
        address: ([10, 0, 0, 1], 7_000).into(),
        config: dialling.handshake,
        clock: dialling.clock,
        local: local(cluster),
        from_other_port: false,
        clients: Arc::clone(&clients),
        held: tokio::sync::mpsc::channel(1).0,
    });
    orders.take(&mut ordered);
    lines.call(ordered.calls.remove(0), 0);
    let needs_call = [0, 80, 240].map(|ms| {
        lines.begin(began + Duration::from_millis(ms));
        lines.process();
        assert!(lines.transmit(&mut Vec::new()).is_some(), "at {ms} ms");
        while lines.transmit(&mut Vec::new()).is_some() {}
        clients.lock().replica(replica).needs_call()
    });
    assert_eq!(needs_call, [false, false, true]);
}
