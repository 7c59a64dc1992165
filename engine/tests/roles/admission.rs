//! The door: what is taken in, what is answered again, and what is refused with which reason.

mod connections;
mod fixture;
mod lowered;
mod quotas;
mod visitors;

use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::admission::{
    Admission, AttachVerdict, CloseVerdict, Counters, OpenVerdict, REPEATED_BYTES_PER_TURN_MAX,
    RequestVerdict,
};
use synod_engine::config::Limits;
use synod_engine::entry::Entry;
use synod_engine::ids::{ClientId, CommandNumber, Owner, ReplicaId, SessionId, Slot, Time};
use synod_engine::machine::LogMachine;
use synod_engine::reply::Scratch;
use synod_engine::sessions::{
    ApplyOutcome, SESSION_OUTSTANDING_MAX, SESSION_REPLY_BYTES_MAX, SESSIONS_MAX, Sessions,
    session_id,
};
use synod_engine::wire::client::{REQUEST_HEADER_BYTES, Reason, Request, ServerMessage};

use fixture::{Fixture, open, request};

const CLIENT: ClientId = ClientId(3);

fn refused(expected: u64, reason: Reason) -> RequestVerdict {
    let expected = CommandNumber(expected);
    RequestVerdict::Refuse { expected, reason }
}

#[test]
fn numbers_are_taken_in_one_after_the_other() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.admit(2, 1), refused(1, Reason::Gap));
    assert_eq!(fixture.admit(1, 2), fixture.admitted(1, 2));
    assert_eq!(fixture.admit(4, 1), refused(3, Reason::Gap));
    // Taken in and not executed yet: the reply comes in time.
    assert_eq!(fixture.admit(1, 2), RequestVerdict::Repeat(Vec::new()));
    assert_eq!(fixture.admit(1, 1), RequestVerdict::Repeat(Vec::new()));
    assert_eq!(fixture.admit(2, 3), fixture.admitted(3, 2));
    assert_eq!(fixture.admit(5, 1), fixture.admitted(5, 1));
    let counted = Counters {
        requests_admitted: 3,
        requests_repeated: 2,
        refused_gap: 2,
        ..Counters::default()
    };
    assert_eq!(fixture.admission.counters, counted);
    assert_eq!(fixture.admission.route(fixture.session), Some(CLIENT));
    assert_eq!(fixture.admission.route(SessionId(77)), None);
}

#[test]
fn what_has_executed_is_answered_from_the_table() {
    let mut fixture = Fixture::new();
    let (first, second) = (fixture.frame(1, 2), fixture.frame(3, 1));
    let both = vec![first, second.clone()];
    assert_eq!(fixture.admit(1, 3), RequestVerdict::Repeat(both.clone()));
    assert_eq!(
        fixture.admit(3, 1),
        RequestVerdict::Repeat(vec![second.clone()])
    );
    let rest = request(fixture.session, 4, 1, 1);
    assert_eq!(fixture.admit(2, 3), RequestVerdict::Partly(both, rest));
    let rest = request(fixture.session, 5, 2, 1);
    assert_eq!(
        fixture.admit(3, 4),
        RequestVerdict::Partly(vec![second], rest)
    );
    assert_eq!(fixture.admit(7, 1), fixture.admitted(7, 1));
    assert_eq!(fixture.admission.counters.requests_admitted, 3);
    assert_eq!(fixture.admission.counters.requests_repeated, 2);
}

#[test]
fn a_late_copy_of_what_its_client_has_replies_to_is_ignored() {
    let mut fixture = Fixture::new();
    fixture.frame(1, 2);
    let mut acknowledging = request(fixture.session, 3, 1, 1);
    acknowledging.acknowledged = CommandNumber(3);
    let ApplyOutcome::Executed(third) = fixture.execute(&acknowledging.clone().into()) else {
        panic!("command 3 is next");
    };
    assert_eq!(fixture.admit(1, 2), RequestVerdict::Repeat(Vec::new()));
    assert_eq!(
        fixture.admit(2, 2),
        RequestVerdict::Repeat(vec![third.clone()])
    );
    let rest = request(fixture.session, 4, 1, 1);
    assert_eq!(
        fixture.admit(2, 3),
        RequestVerdict::Partly(vec![third], rest)
    );
    // Whoever claims replies that do not exist yet loses nothing by it.
    let mut claiming = request(fixture.session, 5, 1, 1);
    claiming.acknowledged = CommandNumber(u64::MAX);
    fixture.execute(&request(fixture.session, 4, 1, 1).into());
    fixture.execute(&claiming.into());
    fixture.admission.forget_admitted();
    assert_eq!(fixture.admit(6, 1), fixture.admitted(6, 1));
}

#[test]
fn whose_reply_is_gone_must_not_believe_that_nothing_executed() {
    let mut fixture = Fixture::new();
    let run = SESSION_OUTSTANDING_MAX as u32;
    let mut first = 1;
    let mut cached = 0;
    while cached <= SESSION_REPLY_BYTES_MAX {
        cached += fixture.frame(first, run).len();
        first += u64::from(run);
    }
    let gone = |first, end| {
        let message = ServerMessage::Gone {
            session: session_id(Slot(1), 0),
            first: CommandNumber(first),
            end: CommandNumber(end),
        };
        message.encode()
    };
    for _ in 0..2 {
        assert_eq!(
            fixture.admit(1, 1),
            RequestVerdict::Repeat(vec![gone(1, 2)])
        );
    }
    // Of a request that is half gone, the other half is answered.
    let (one, two) = (CommandNumber(1), CommandNumber(2));
    let kept = fixture.sessions.cached(fixture.session, one, two);
    let kept = kept.expect("the session is open").from.0;
    let ask = |first, count| {
        let mut request = request(session_id(Slot(1), 0), first, count, 1);
        request.acknowledged = CommandNumber(first);
        request
    };
    let RequestVerdict::Repeat(frames) = fixture.offer(ask(kept - 2, 4)) else {
        panic!("all of it was executed");
    };
    assert_eq!(frames.len(), 2);
    assert_eq!(frames[0], gone(kept - 2, kept));
    let RequestVerdict::Partly(frames, fresh) = fixture.offer(ask(first - 1, 2)) else {
        panic!("half of it is new");
    };
    assert_eq!((frames.len(), fresh.first.0), (1, first));
}

#[test]
fn a_session_is_used_by_the_connection_that_knows_its_token_and_by_no_other() {
    let mut fixture = Fixture::new();
    let (session, other) = (fixture.session, ClientId(4));
    let frame = fixture.frame(1, 1);
    let mut acknowledging = request(session, 2, 1, 1);
    acknowledging.acknowledged = CommandNumber(u64::MAX);
    let admission = fixture.admission.clone();
    for (token, reason) in [(2, Reason::UnknownSession), (0, Reason::UnknownSession)] {
        assert_eq!(
            fixture.attach(other, session, token),
            AttachVerdict::Refused(reason)
        );
        let (sessions, limits) = (&fixture.sessions, &fixture.limits);
        for request in [acknowledging.clone(), request(session, 1, 1, 1)] {
            let admission = fixture
                .admission
                .admit(other, request.clone(), sessions, true, limits);
            assert_eq!(admission, refused(request.first.0, Reason::NotAttached));
        }
        let closing = fixture.admission.close(other, session, sessions);
        assert_eq!(closing, CloseVerdict::Refused(Reason::NotAttached));
    }
    // No route, no number and no reply went with that.
    fixture.admission.counters = admission.counters.clone();
    assert_eq!(format!("{:?}", fixture.admission), format!("{admission:?}"));
    assert_eq!(fixture.admit(1, 1), RequestVerdict::Repeat(vec![frame]));
    assert_eq!(fixture.admit(2, 1), fixture.admitted(2, 1));
    // Its own client over another connection takes it along.
    assert_eq!(fixture.attach(other, session, 1), AttachVerdict::Attached);
    assert_eq!(fixture.admit(3, 1), refused(3, Reason::NotAttached));
    assert_eq!(fixture.admission.route(session), Some(other));
    fixture.admission.client_gone(Time(0), CLIENT);
    assert_eq!(fixture.admission.route(session), Some(other));
}

#[test]
fn that_a_session_is_over_is_said_only_if_the_log_says_so() {
    let mut fixture = Fixture::new();
    let never = session_id(Slot(1), 7);
    let over = AttachVerdict::Refused(Reason::UnknownSession);
    assert_eq!(fixture.attach(CLIENT, never, 1), over);
    // A later leader may have opened it already.
    let later = session_id(Slot(2), 0);
    assert_eq!(fixture.attach(CLIENT, later, 1), AttachVerdict::Unknown);
    assert_eq!(
        fixture.attach(CLIENT, SessionId::MEMBERS, 1),
        AttachVerdict::Unknown
    );
    assert_eq!(fixture.attach(CLIENT, SessionId::NONE, 0), over);
}

#[test]
fn a_session_is_closed_once_and_its_client_is_told() {
    let mut fixture = Fixture::new();
    let session = fixture.session;
    let close = |fixture: &mut Fixture| fixture.admission.close(CLIENT, session, &fixture.sessions);
    assert_eq!(close(&mut fixture), CloseVerdict::New(1));
    assert_eq!(close(&mut fixture), CloseVerdict::UnderWay);
    // Under another token it would be somebody else's.
    assert_eq!(
        fixture.execute(&Entry::Close { session, token: 2 }),
        ApplyOutcome::Skipped
    );
    let end = Entry::Close { session, token: 1 };
    let applied = fixture.execute(&end);
    assert_eq!(applied, ApplyOutcome::Closed);
    let closed = ServerMessage::Closed { session }.encode();
    assert_eq!(
        fixture.admission.answer(&end, applied),
        Some((CLIENT, closed))
    );
    assert_eq!(fixture.execute(&end), ApplyOutcome::Unknown);
    assert_eq!(fixture.admission.route(session), None);
    assert_eq!(fixture.sessions.counters.sessions_closed, 1);
    assert!(fixture.sessions.is_empty());
    let over = AttachVerdict::Refused(Reason::UnknownSession);
    assert_eq!(fixture.attach(CLIENT, session, 1), over);
}

#[test]
fn without_room_only_repeats_are_answered() {
    let mut fixture = Fixture::new();
    fixture.frame(1, 1);
    fixture.has_room = false;
    for count in 1..=2 {
        match fixture.admit(2, 1) {
            RequestVerdict::Refuse { expected, reason } => {
                assert_eq!(expected, CommandNumber(2));
                assert!(matches!(reason, Reason::Busy { retry_after_us } if retry_after_us > 0));
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(fixture.admission.counters.refused_busy, count);
    }
    assert!(matches!(fixture.admit(1, 1), RequestVerdict::Repeat(frames) if frames.len() == 1));
    fixture.has_room = true;
    assert_eq!(fixture.admit(2, 1), fixture.admitted(2, 1));
}

#[test]
fn requests_and_commands_have_limits_in_bytes() {
    let mut fixture = Fixture::new();
    fixture.limits.request_bytes_max = 1_000;
    fixture.limits.command_bytes_max = 400;
    let over = |limit| refused(1, Reason::OverLimit { limit });
    let mut offer = |count, bytes| fixture.offer(request(fixture.session, 1, count, bytes));
    // Two commands and their lengths, and the header.
    let largest = (1_000 - REQUEST_HEADER_BYTES) / 2 - 4;
    assert_eq!(offer(2, largest + 1), over(1_000));
    assert_eq!(offer(2, largest), over(400));
    assert_eq!(offer(1, 401), over(400));
    assert_eq!(offer(2, 401), over(400));
    assert_eq!(fixture.admission.counters.refused_over_limit, 4);
    // The command before it is not to blame, and may still come.
    let early = request(fixture.session, 2, 1, 401);
    assert_eq!(fixture.offer(early), refused(1, Reason::Gap));
    let fits = request(fixture.session, 1, 2, 400);
    assert_eq!(fixture.offer(fits.clone()), RequestVerdict::Admit(fits));
    // Commands that make exactly the limit of a request.
    fixture.limits.command_bytes_max = 1_000;
    let fits = request(fixture.session, 3, 2, largest);
    assert_eq!(fixture.offer(fits.clone()), RequestVerdict::Admit(fits));
    assert_eq!(fixture.admission.counters.refused_over_limit, 4);
}

#[test]
fn so_many_commands_may_be_outstanding_and_no_more() {
    let mut fixture = Fixture::new();
    let most = SESSION_OUTSTANDING_MAX as u32;
    let mut outstanding = request(fixture.session, 1, most, 0);
    outstanding.acknowledged = CommandNumber(1);
    let mut more = request(fixture.session, 1, most + 1, 0);
    more.acknowledged = CommandNumber(1);
    let limit = Reason::OverLimit { limit: most };
    assert_eq!(fixture.offer(more), refused(1, limit));
    assert_eq!(
        fixture.offer(outstanding.clone()),
        RequestVerdict::Admit(outstanding)
    );
}

/// The session of `token` is open: who is told.
fn opened(admission: &mut Admission, token: u64) -> Option<ClientId> {
    let session = session_id(Slot(1_000), token as usize);
    let answer = admission.answer(&open(token), ApplyOutcome::Opened(session));
    answer.map(|(client, _)| client)
}

#[test]
fn a_token_opens_one_session_for_one_client() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.open(7, ClientId(1)), OpenVerdict::New);
    assert_eq!(fixture.open(7, ClientId(1)), OpenVerdict::UnderWay);
    assert_eq!(fixture.open(7, ClientId(2)), OpenVerdict::Refused);
    assert_eq!(opened(&mut fixture.admission, 7), Some(ClientId(1)));
    assert_eq!(opened(&mut fixture.admission, 7), None);
    assert_eq!(fixture.open(7, ClientId(2)), OpenVerdict::New);
}

#[test]
fn only_so_many_sessions_wait_to_be_opened() {
    let mut fixture = Fixture::new();
    let waiting = (0..9_000).take_while(|token| fixture.open(*token, CLIENT) == OpenVerdict::New);
    assert_eq!(waiting.count(), 4_096);
    // One that waits already is no further one.
    assert_eq!(fixture.open(0, CLIENT), OpenVerdict::UnderWay);
    opened(&mut fixture.admission, 0);
    assert_eq!(fixture.open(9_998, CLIENT), OpenVerdict::New);
    assert_eq!(fixture.open(9_999, CLIENT), OpenVerdict::Refused);
}

#[test]
fn a_client_that_is_gone_waits_for_nothing() {
    let mut fixture = Fixture::new();
    fixture.admit(1, 1);
    fixture.open(7, CLIENT);
    fixture.open(8, ClientId(4));
    fixture.admission.client_gone(Time(0), ClientId(4));
    assert_eq!(fixture.admission.route(fixture.session), Some(CLIENT));
    assert_eq!(opened(&mut fixture.admission, 8), None);
    assert_eq!(fixture.open(7, CLIENT), OpenVerdict::UnderWay);
    fixture.admission.client_gone(Time(0), CLIENT);
    assert_eq!(fixture.admission.route(fixture.session), None);
    assert_eq!(opened(&mut fixture.admission, 7), None);
}

#[test]
fn a_new_leadership_starts_from_what_has_executed() {
    let mut fixture = Fixture::new();
    fixture.frame(1, 1);
    fixture.admit(2, 3);
    fixture.open(7, CLIENT);
    fixture.admission.forget_admitted();
    assert_eq!(opened(&mut fixture.admission, 7), None);
    assert_eq!(fixture.admit(2, 1), fixture.admitted(2, 1));
    // Where replies go is known still.
    assert_eq!(fixture.admission.route(fixture.session), Some(CLIENT));
}

#[test]
fn what_was_forgotten_and_executes_later_is_not_waited_for() {
    let mut fixture = Fixture::new();
    fixture.frame(1, 1);
    assert_eq!(fixture.admit(2, 2), fixture.admitted(2, 2));
    // A value that was no batch is nothing, and with it what was admitted there; 2 and 3 are on their way in the next one.
    fixture.admission.forget_admitted();
    assert!(matches!(fixture.admit(1, 1), RequestVerdict::Repeat(frames) if frames.len() == 1));
    fixture.frame(2, 2);
    // Their client has the replies and goes on.
    assert_eq!(fixture.admit(4, 1), fixture.admitted(4, 1));
    assert_eq!(fixture.admit(5, 1), fixture.admitted(5, 1));
    assert_eq!(fixture.admission.counters.refused_gap, 0);
}

#[test]
fn a_session_that_goes_while_it_is_being_closed_leaves_nothing_behind() {
    let mut fixture = Fixture::new();
    let session = fixture.session;
    let before = format!("{:?}", Admission::default());
    let closing = fixture.admission.close(CLIENT, session, &fixture.sessions);
    assert_eq!(closing, CloseVerdict::New(1));
    // It was evicted on the way.
    fixture
        .admission
        .answer(&Entry::Close { session, token: 1 }, ApplyOutcome::Unknown);
    assert_eq!(format!("{:?}", fixture.admission), before);
}

#[test]
fn what_belongs_to_sessions_that_are_gone_is_dropped_once_it_is_the_larger_part() {
    let mut fixture = Fixture::new();
    let opened = |fixture: &mut Fixture| {
        if fixture.sessions.len() == SESSIONS_MAX {
            fixture.evict_first();
        }
        match fixture.execute(&open(1)) {
            ApplyOutcome::Opened(session) => {
                fixture.attach(CLIENT, session, 1);
                session
            }
            other => panic!("{other:?}"),
        }
    };
    fixture.offer(request(fixture.session, 1, 1, 1));
    while fixture.admission.tracked_sessions() < 2 * SESSIONS_MAX {
        let session = opened(&mut fixture);
        fixture.offer(request(session, 1, 1, 1));
    }
    fixture.end_turn();
    assert_eq!(fixture.admission.tracked_sessions(), 2 * SESSIONS_MAX);
    let one = opened(&mut fixture);
    fixture.offer(request(one, 1, 1, 1));
    fixture.end_turn();
    assert_eq!(fixture.admission.tracked_sessions(), SESSIONS_MAX);
    assert_eq!(fixture.admission.route(one), Some(CLIENT));
    // What was taken in of the sessions that are still there is known.
    let again = request(one, 1, 1, 1);
    assert_eq!(fixture.offer(again), RequestVerdict::Repeat(Vec::new()));
}

#[test]
fn requests_that_come_again_after_a_reconnect_cost_one_frame_each() {
    const REQUESTS: u64 = 2_000;
    let mut fixture = Fixture::new();
    for number in 1..=REQUESTS {
        fixture.frame(number, 1);
    }
    for number in 1..=REQUESTS {
        match fixture.admit(number, 1) {
            RequestVerdict::Repeat(frames) => assert_eq!(frames.len(), 1),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(fixture.admission.counters.replies_repeated, REQUESTS);
}

#[test]
fn so_many_bytes_are_sent_again_in_one_turn_and_the_rest_comes_back_later() {
    let mut fixture = Fixture::new();
    // One frame of 200 KB, as the replies to that many commands.
    let frame = fixture.frame(1, 50_000);
    let mut sent = 0;
    // Four mebibytes of short requests: each asks for a frame that is thousands of times as long.
    for _ in 0..100_000 {
        match fixture.admit(1, 1) {
            RequestVerdict::Repeat(frames) => sent += frames.iter().map(Bytes::len).sum::<usize>(),
            RequestVerdict::Refuse { expected, reason } => {
                assert_eq!(expected, CommandNumber(1));
                assert!(matches!(reason, Reason::Busy { .. }));
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(sent < REPEATED_BYTES_PER_TURN_MAX + frame.len(), "{sent}");
    fixture.end_turn();
    assert!(matches!(fixture.admit(1, 1), RequestVerdict::Repeat(_)));
}

#[test]
fn who_finds_no_room_among_active_sessions_is_told_to_come_back() {
    let mut fixture = Fixture::new();
    fixture.open(7, CLIENT);
    let opening = open(7);
    let (client, frame) = fixture
        .admission
        .answer(&opening, ApplyOutcome::Crowded)
        .expect("it waits");
    assert_eq!(client, CLIENT);
    match ServerMessage::decode(frame.slice(4..)) {
        Ok(ServerMessage::Refused(refused)) => {
            assert_eq!(refused.session, SessionId::NONE);
            assert!(matches!(refused.reason, Reason::Busy { .. }));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(fixture.open(7, CLIENT), OpenVerdict::New);
}

/// Its client would otherwise wait for those replies, and have no room to send anything else.
#[test]
fn a_refusal_includes_the_commands_whose_replies_were_not_repeated() {
    let mut fixture = Fixture::new();
    fixture.frame(1, 2);
    fixture.has_room = false;
    let verdict = fixture.admit(1, 3);
    assert!(
        matches!(
            verdict,
            RequestVerdict::Refuse {
                expected: CommandNumber(1),
                ..
            }
        ),
        "{verdict:?}"
    );
}
