//! A client whose leader takes in only a part of what it has.

use super::*;

/// The leader has room for one run of 160 commands, and the client always has two.
#[test]
fn a_long_run_is_not_sent_because_there_is_room_for_its_first_command() {
    let mut client = opened(SessionConfig {
        outstanding_max: 320,
        ..config(ReadMode::Quorum)
    });
    let (now, leader, session) = (Time(0), ReplicaId(1), SessionId(9));
    let (count, run) = (160, Bytes::from(ONE.repeat(160)));
    while client.poll(now).is_some() {}
    let mut first = client.submit(now, run.clone(), count).unwrap();
    for _ in 0..30 {
        let expected = client.submit(now, run.clone(), count).unwrap();
        if std::iter::from_fn(|| client.poll(now)).count() > 1 {
            let reason = Reason::Busy { retry_after_us: 0 };
            let busy = Refused {
                session,
                expected,
                reason,
            };
            client.on_message(now, leader, ServerMessage::Refused(busy));
        }
        let replies = Replies {
            session,
            first,
            count,
            replies: run.clone(),
        };
        client.on_message(now, leader, ServerMessage::Replies(replies));
        first = expected;
    }
    assert_eq!(client.counters().resent, 2 * 160);
}
