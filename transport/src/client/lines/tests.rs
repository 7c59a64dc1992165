//! When the driving task looks at its clients.

use synod_engine::client::{Session, SessionConfig};
use synod_engine::ids::{ReplicaSet, Time};
use synod_engine::wire::client::ReadMode;

use super::*;
use crate::MTU_MIN;
use crate::client::member::Member;
use crate::client::search::Search;
use crate::client::tests::searching::config;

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
