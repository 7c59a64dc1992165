//! A full session table: who has to go for whom, and what it costs to find out.

use synod_engine::admission::ABSENCE_NS;

use super::*;

/// Everything that the leader admits for a client that opens a session, applied. Returns which session had to go.
fn visit(fixture: &mut Fixture, token: u64, client: ClientId) -> Option<SessionId> {
    let evicted = match fixture.open(token, client) {
        OpenVerdict::New => None,
        OpenVerdict::InsteadOf(rank) => {
            let (session, active) = (rank.session, rank.active);
            let eviction = Entry::Evict { session, active };
            let applied = fixture.execute(&eviction);
            fixture.admission.answer(&eviction, applied);
            Some(session)
        }
        other => panic!("visitor {token}: {other:?}"),
    };
    let opening = open(token);
    let applied = fixture.execute(&opening);
    assert!(matches!(applied, ApplyOutcome::Opened(_)), "{applied:?}");
    fixture.admission.answer(&opening, applied);
    fixture.end_turn();
    evicted
}

/// As many visitors as there is room for, who stay.
fn fill(fixture: &mut Fixture, client: impl Fn(u64) -> ClientId) {
    for visitor in 1..SESSIONS_MAX as u64 {
        assert_eq!(visit(fixture, visitor, client(visitor)), None);
    }
}

#[test]
fn who_is_connected_is_kept_though_it_says_nothing_and_others_come_and_go() {
    let mut fixture = Fixture::new();
    let quiet = fixture.session;
    for visitor in 0..2 * SESSIONS_MAX as u64 {
        let client = ClientId(100 + visitor);
        visit(&mut fixture, visitor, client);
        fixture.admission.client_gone(fixture.now, client);
        fixture.now = fixture.now.plus(ABSENCE_NS);
    }
    assert_eq!(fixture.sessions.len(), SESSIONS_MAX);
    assert_eq!(fixture.sessions.last(quiet), Some(CommandNumber(0)));
    // Once it has left, it is the first to go, but not at once.
    fixture.admission.client_gone(fixture.now, CLIENT);
    assert!(visit(&mut fixture, 1, ClientId(7)).is_some_and(|gone| gone != quiet));
    fixture.now = fixture.now.plus(ABSENCE_NS);
    assert_eq!(visit(&mut fixture, 2, ClientId(8)), Some(quiet));
}

#[test]
fn a_table_full_of_connected_clients_has_no_room_until_some_have_left() {
    let mut fixture = Fixture::new();
    fill(&mut fixture, |visitor| match visitor % 1_000 {
        0 => ClientId(9),
        _ => CLIENT,
    });
    for again in 0..1_000 {
        fixture.now = fixture.now.plus(ABSENCE_NS / 100);
        assert_eq!(fixture.open(again, ClientId(7)), OpenVerdict::Refused);
        fixture.end_turn();
    }
    assert_eq!(fixture.admission.counters.refused_crowded, 1_000);
    fixture.admission.client_gone(fixture.now, ClientId(9));
    fixture.now = fixture.now.plus(ABSENCE_NS);
    // Sixteen places, for whoever comes at once.
    let verdicts = (0..20).map(|token| fixture.open(token, ClientId(7)));
    let verdicts: Vec<OpenVerdict> = verdicts.collect();
    let (places, refusals) = verdicts.split_at(16);
    assert!(
        places
            .iter()
            .all(|verdict| matches!(verdict, OpenVerdict::InsteadOf(_)))
    );
    assert!(
        refusals
            .iter()
            .all(|verdict| *verdict == OpenVerdict::Refused)
    );
}

#[test]
fn a_new_leader_gives_the_clients_time_to_come() {
    let mut fixture = Fixture::new();
    fill(&mut fixture, ClientId);
    for visitor in 0..=SESSIONS_MAX as u64 {
        fixture
            .admission
            .client_gone(fixture.now, ClientId(visitor));
    }
    fixture.now = fixture.now.plus(10 * ABSENCE_NS);
    // They may have worked with another leader since they left this replica.
    fixture.admission.forget_admitted();
    let mut open_after = |ns| {
        fixture.now = fixture.now.plus(ns);
        fixture
            .admission
            .end_turn(fixture.now, 0, &fixture.sessions);
        fixture.open(1, ClientId(7))
    };
    assert_eq!(open_after(0), OpenVerdict::Refused);
    let verdict = open_after(ABSENCE_NS);
    assert!(matches!(verdict, OpenVerdict::InsteadOf(_)), "{verdict:?}");
}

#[test]
fn that_time_counts_from_the_election_and_not_from_the_first_that_finds_no_room() {
    let mut fixture = Fixture::new();
    fill(&mut fixture, ClientId);
    fixture.admission = Admission::default();
    fixture
        .admission
        .end_turn(fixture.now, 0, &fixture.sessions);
    fixture.now = fixture.now.plus(ABSENCE_NS);
    let verdict = fixture.open(1, ClientId(7));
    assert!(matches!(verdict, OpenVerdict::InsteadOf(_)), "{verdict:?}");
}

#[test]
fn the_owner_with_the_most_sessions_loses_one_though_all_its_clients_are_connected() {
    let mut fixture = Fixture::new();
    fill(&mut fixture, |_| CLIENT);
    fixture.admission.name_client(ClientId(7), Owner(1));
    for token in 0..3 {
        let verdict = fixture.open(token, ClientId(7));
        assert!(matches!(verdict, OpenVerdict::InsteadOf(_)), "{verdict:?}");
    }
}

#[test]
fn an_owner_that_opens_many_sessions_at_once_gets_no_more_than_its_half() {
    let mut fixture = Fixture::new();
    for token in 1..SESSIONS_MAX as u64 {
        let owner = Owner(if token < 8_200 { 0 } else { 1 });
        fixture.execute(&Entry::Open { token, owner });
    }
    fixture.admission.name_client(ClientId(7), Owner(1));
    let verdicts = (20_000..20_100).map(|token| fixture.open(token, ClientId(7)));
    let evictions = verdicts.filter(|verdict| matches!(verdict, OpenVerdict::InsteadOf(_)));
    assert_eq!(evictions.count(), 8);
}

#[test]
fn a_session_that_was_active_again_is_not_evicted() {
    let mut fixture = Fixture::new();
    let (session, active) = (fixture.session, Slot(1));
    fixture.execute(&request(session, 1, 1, 1).into());
    let eviction = Entry::Evict { session, active };
    assert_eq!(fixture.execute(&eviction), ApplyOutcome::Skipped);
    let active = Slot(2);
    let eviction = Entry::Evict { session, active };
    assert_eq!(fixture.execute(&eviction), ApplyOutcome::Unknown);
    assert_eq!(fixture.sessions.last(session), None);
    // Its client has come back meanwhile.
    let (client, frame) = fixture
        .admission
        .answer(&eviction, ApplyOutcome::Unknown)
        .expect("it is told");
    assert_eq!(client, CLIENT);
    match ServerMessage::decode(frame.slice(4..)) {
        Ok(ServerMessage::Refused(refused)) => assert_eq!(refused.reason, Reason::UnknownSession),
        other => panic!("{other:?}"),
    }
}
