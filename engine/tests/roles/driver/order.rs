//! The order of the work within a turn.

use synod_engine::sessions::Sessions;
use synod_engine::state::State;

use super::*;
use crate::one::{One, accept, accepted, leading, promise, request};

/// A thrifty leader of three. Its disk has finished slot 2 while it slept, and then both followers have answered, replica 2 first.
fn thrifty() -> (Fixture, Ballot) {
    let mut config = config(3);
    config.timers.thrift_ns = 4 * MS;
    let (mut one, own) = One::established(config);
    one.receive(3, promise(own, 0, &[]));
    let mut fixture = around(one);
    fixture.turn(0, Vec::new());
    assert_eq!(recipients(&mut fixture, 0, vec![open(1)]), [2, 3]);
    let answers = [2, 3].map(|from| arrival(from, &accepted(own, 2)));
    recipients(&mut fixture, 1, answers.into());
    (fixture, own)
}

/// The event loop around a replica whose chosen slots hold no commands.
pub fn around(one: One) -> Fixture {
    let applied = one.replica.commit_index();
    let state = State::at(applied, LogMachine::default(), Sessions::default());
    let world = Handle::default();
    let (wal, network) = (world.clone(), world.clone());
    let driver = Driver::new(one.replica, state, wal, network, NoSnapshots::default());
    Fixture { driver, world }
}

pub fn open(token: u64) -> Arrival {
    Arrival::Client {
        client: ClientId(1),
        frame: ClientMessage::Open { token }.encode().slice(4..),
    }
}

/// To whom messages go in a turn, before which the disk has finished everything.
fn recipients(fixture: &mut Fixture, ms: u64, arrivals: Vec<Arrival>) -> Vec<u8> {
    fixture.world.0.replace(World {
        durable: fixture.driver.replica().appended().0,
        ..World::default()
    });
    fixture.turn(ms, arrivals);
    let world = fixture.world.0.borrow();
    world.sent.iter().map(|(to, _)| to.0).collect()
}

#[test]
fn messages_for_peers_leave_before_the_disk_is_written() {
    let mut fixture = Fixture::with_two_slots();
    fixture.world.0.borrow_mut().calls.clear();
    // Heartbeats are due.
    fixture.turn(100, Vec::new());
    assert_eq!(fixture.world.0.borrow().calls, ["flush_peers", "submit"]);
}

#[test]
fn a_write_that_was_slept_through_counts_before_the_answers_of_followers() {
    let (mut fixture, _) = thrifty();
    assert_eq!(recipients(&mut fixture, 2, vec![open(2)]), [2]);
}

#[test]
fn a_backlog_leaves_after_the_write_and_the_replies() {
    let (mut fixture, own) = thrifty();
    recipients(&mut fixture, 3, vec![open(2)]);
    let arrivals = vec![arrival(2, &accepted(own, 3)), open(3)];
    assert_eq!(recipients(&mut fixture, 4, arrivals), [2, 3, 3]);
    let expected = ["send", "flush_peers", "submit", "reply", "send", "send"];
    assert_eq!(fixture.world.0.borrow().calls, expected);
}

/// Until then, its table lacks the sessions and commands of the slots that it has recovered.
#[test]
fn a_new_leader_admits_nothing_before_it_has_applied_what_is_chosen() {
    let (one, own) = One::elected(config(3));
    let mut fixture = around(one);
    let established = vec![arrival(2, &accepted(own, 1)), open(1)];
    assert_eq!(recipients(&mut fixture, 0, established), [0; 0]);
    assert!(fixture.driver.replica().serves());
    assert_eq!(recipients(&mut fixture, 1, vec![open(1)]), [2]);
}

#[test]
fn a_long_value_is_checked_on_arrival_and_a_malformed_one_still_does_nothing() {
    let mut fixture = Fixture::with_two_slots();
    let (leader, long) = (crate::ballot(1, 3), Value::from(no_command().repeat(1_000)));
    let values = [(3, long.slice(1..)), (4, long.clone())];
    let accepts = values.map(|(slot, value)| arrival(3, &accept(leader, slot, 2, value)));
    fixture.turn(1, accepts.into());
    let counts = |fixture: &Fixture| {
        [metrics::VALUES_CHECKED_BYTES, metrics::VALUES_MALFORMED].map(|it| fixture.count(it))
    };
    assert_eq!(counts(&fixture), [long.len() as u64, 0]);
    fixture.turn(2, vec![arrival(3, &leading(leader, 4))]);
    assert_eq!(fixture.driver.state().applied(), Slot(4));
    assert_eq!(counts(&fixture), [0, 1]);
}

/// A client keeps that connection as its spare, and would get every reply twice.
#[test]
fn a_former_leader_replies_only_until_its_clients_have_had_time_to_move() {
    let (mut fixture, _) = thrifty();
    let ServerMessage::Opened { session, .. } = fixture.world.0.borrow().replies[0] else {
        panic!("no session was opened");
    };
    let successor = crate::ballot(9, 2);
    let replies = [(1, 10), (2, 200), (3, 400)].map(|(number, ms)| {
        let (mut request, mut value) = (request(4), BytesMut::new());
        (request.session, request.first.0, request.count) = (session, number, 1);
        request.put(&mut value);
        let slot = 2 + number;
        let messages = [
            accept(successor, slot, slot - 1, value.freeze()),
            leading(successor, slot),
        ];
        recipients(&mut fixture, ms, messages.map(|it| arrival(2, &it)).into());
        assert_eq!(fixture.driver.state().applied(), Slot(slot));
        fixture.world.0.borrow().replies.len()
    });
    assert_eq!(replies, [1, 1, 0]);
}
