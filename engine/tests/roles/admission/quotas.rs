//! What the clients of one identity may have on their way.

use super::*;

const OTHER: ClientId = ClientId(4);
const BYTES: usize = 1_000;

/// Two services whose clients have names, each with two sessions.
struct Services {
    fixture: Fixture,
    /// Each with its client.
    sessions: Vec<(SessionId, ClientId)>,
}

impl Services {
    fn new(identity_bytes_max: usize) -> Services {
        let mut fixture = Fixture::new();
        fixture.limits.identity_bytes_max = identity_bytes_max;
        let mut sessions = vec![(fixture.session, CLIENT)];
        for (token, client) in [(2, CLIENT), (3, OTHER), (4, OTHER)] {
            let ApplyOutcome::Opened(session) = fixture.execute(&open(token)) else {
                panic!("there is room");
            };
            fixture.attach(client, session, token);
            sessions.push((session, client));
        }
        for (client, name) in [(CLIENT, "billing"), (OTHER, "search")] {
            fixture.admission.name_client(client, Owner::named(name));
        }
        Services { fixture, sessions }
    }

    /// The command with this number, of a session.
    fn command(&self, session: usize, number: u64) -> Request {
        request(self.sessions[session].0, number, 1, BYTES)
    }

    /// Whether it was admitted. If not, its client is to come back.
    fn offer(&mut self, session: usize, number: u64) -> bool {
        let command = self.command(session, number);
        let Fixture {
            admission,
            sessions,
            limits,
            ..
        } = &mut self.fixture;
        let client = self.sessions[session].1;
        match admission.admit(client, command, sessions, true, limits) {
            RequestVerdict::Admit(_) => true,
            RequestVerdict::Refuse {
                reason: Reason::Busy { .. },
                expected,
            } if expected == CommandNumber(number) => false,
            other => panic!("{other:?}"),
        }
    }

    fn execute(&mut self, session: usize, number: u64) {
        let entry = self.command(session, number).into();
        let outcome = self.fixture.execute(&entry);
        self.fixture.admission.answer(&entry, outcome);
    }
}

#[test]
fn a_service_that_has_reached_its_quota_is_refused_and_others_notice_nothing() {
    let mut services = Services::new(2 * BYTES);
    assert!(services.offer(0, 1) && services.offer(1, 1));
    assert!(!services.offer(0, 2) && !services.offer(1, 2));
    assert!(services.offer(2, 1) && services.offer(3, 1) && !services.offer(2, 2));
    assert_eq!(services.fixture.admission.refused_over_quota(), 3);
    assert_eq!(services.fixture.admission.counters.refused_busy, 3);
    // The client has left, but what it sent is still on its way.
    let now = services.fixture.now;
    services.fixture.admission.client_gone(now, OTHER);
    services.execute(0, 1);
    assert!(services.offer(0, 2) && !services.offer(1, 2));
    for (session, number) in [(0, 2), (1, 1), (2, 1), (3, 1)] {
        services.execute(session, number);
    }
    assert!(services.offer(0, 3) && services.offer(1, 2));
    // A new leadership begins with nothing on its way.
    services.fixture.admission.forget_admitted();
    assert!(services.offer(0, 3) && services.offer(1, 2) && !services.offer(0, 4));
}

#[test]
fn a_command_above_the_quota_is_admitted_alone() {
    let mut services = Services::new(1);
    assert!(services.offer(0, 1) && !services.offer(1, 1));
    // What was admitted before by somebody else does not count.
    services.execute(3, 1);
    services.execute(0, 1);
    assert!(services.offer(1, 1) && !services.offer(0, 2));
}

/// A service that is never idle would otherwise never get a long request through.
#[test]
fn a_request_that_does_not_fit_what_is_left_of_the_quota_is_admitted() {
    let mut services = Services::new(BYTES + 100);
    assert!(services.offer(0, 1) && services.offer(1, 1) && !services.offer(0, 2));
}

#[test]
fn by_default_nobody_has_a_quota() {
    let default = Limits::default().identity_bytes_max;
    let mut services = Services::new(default);
    for number in 1..1_000 {
        assert!(services.offer(0, number));
    }
    assert_eq!(services.fixture.admission.refused_over_quota(), 0);
}
