//! Several sessions over one connection.

use super::*;

fn frame(fixture: &mut Fixture, session: SessionId) -> Option<ClientId> {
    let request: Entry = request(session, 1, 1, 1).into();
    let applied = fixture.execute(&request);
    let answer = fixture.admission.answer(&request, applied);
    answer.map(|(client, _)| client)
}

#[test]
fn each_session_of_a_connection_is_answered_there_and_moves_alone() {
    let mut fixture = Fixture::new();
    let other = ClientId(4);
    let sessions: Vec<SessionId> = (2..5)
        .map(|token| match fixture.execute(&open(token)) {
            ApplyOutcome::Opened(session) => session,
            outcome => panic!("{outcome:?}"),
        })
        .collect();
    for (session, token) in sessions.iter().zip(2..) {
        let attached = fixture.attach(CLIENT, *session, token);
        assert_eq!(attached, AttachVerdict::Attached);
    }
    let first = fixture.session;
    assert_eq!(frame(&mut fixture, first), Some(CLIENT));
    assert_eq!(frame(&mut fixture, sessions[0]), Some(CLIENT));
    fixture.attach(other, sessions[1], 3);
    assert_eq!(frame(&mut fixture, sessions[1]), Some(other));
    // What ends with a connection is what it had at that moment.
    fixture.admission.client_gone(Time(0), CLIENT);
    assert_eq!(frame(&mut fixture, sessions[2]), None);
    assert_eq!(fixture.admission.route(sessions[1]), Some(other));
    assert_eq!(fixture.admission.routed_sessions(), 1);
}

#[test]
fn a_connection_that_opens_sessions_without_end_is_remembered_for_those_that_exist() {
    let mut fixture = Fixture::new();
    for token in 1..=3 * SESSIONS_MAX as u64 {
        if let ApplyOutcome::Opened(session) = fixture.execute(&open(token)) {
            fixture.attach(CLIENT, session, token);
        }
        fixture.end_turn();
        assert!(fixture.admission.routed_sessions() <= 2 * SESSIONS_MAX);
    }
    assert_eq!(fixture.sessions.len(), SESSIONS_MAX);
}

/// The news that a session is closed would overtake the last replies of the new leader.
#[test]
fn a_former_leader_says_nothing_of_what_it_applies_until_it_leads_again() {
    for (leaders, answers) in [([2, 2, 2], false), ([2, 2, 1], true)] {
        let mut fixture = Fixture::new();
        fixture.admit(1, 1);
        for (second, leader) in (0..).zip(leaders) {
            let now = Time(second * 1_000_000_000);
            (fixture.admission).note_leader(now, Some(ReplicaId(leader)), ReplicaId(1));
        }
        let session = fixture.session;
        for (entry, outcome) in [
            (
                request(session, 1, 1, 1).into(),
                ApplyOutcome::Executed(Bytes::new()),
            ),
            (Entry::Close { session, token: 0 }, ApplyOutcome::Closed),
        ] {
            assert_eq!(fixture.admission.answer(&entry, outcome).is_some(), answers);
        }
        assert_eq!(fixture.admission.route(session), None);
    }
}
