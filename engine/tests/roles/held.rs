//! Commands that all replicas hold: who is asked, what counts, and what clients are told.

use bytes::Bytes;

use synod_engine::ids::{Ballot, CommandNumber, ReplicaId, SessionId, Slot, Time};
use synod_engine::machine::kv::KvCommand;
use synod_engine::message::{HeartbeatRole, Held, Message};
use synod_engine::metrics;
use synod_engine::output::Output;
use synod_engine::replica::Input;
use synod_engine::wire::client::{ClientMessage, Queries, ReadMode, Request, ServerMessage};

use super::ballot;
use super::follower_reads::{confirmed, question, read_index};
use super::lone::Lone;
use super::one::{MS, One, accept, accepted, config, heartbeat, promise, request, to, value};

pub fn held(ballot: Ballot, through: u64) -> Message {
    Message::Held(Held {
        ballot,
        through: Slot(through),
        member_since: Slot::ZERO,
    })
}

/// What a turn with this input tells of the slots that all hold.
fn tells(one: &mut One, input: Input) -> Option<u64> {
    let mut out = Output::default();
    one.replica.step(Time(one.now), input, &mut out);
    one.replica.flush(Time(one.now), &mut out);
    out.held.map(|through| through.0)
}

fn hears(one: &mut One, from: u8, message: Message) -> Option<u64> {
    let from = ReplicaId(from);
    tells(one, Input::Message { from, message })
}

/// A leader whose disk hangs, and which has proposed a value in slot 2 for a client that does not want to wait for that.
fn proposing(replicas: u8) -> (One, Ballot) {
    let (mut one, own) = match replicas {
        3 => One::established(config(3)),
        _ => {
            let mut one = One::new(config(replicas));
            let own = one.stand();
            for peer in 2..=replicas / 2 + 1 {
                one.receive(peer, promise(own, 0, &[]));
            }
            for peer in 2..=replicas / 2 + 1 {
                one.receive(peer, accepted(own, 1));
            }
            (one, own)
        }
    };
    one.disk_hangs = true;
    one.input(Input::Entry(request(10).into()));
    let sent = one.step(Input::WantHeld);
    let peers: Vec<u8> = (2..=replicas).collect();
    assert_eq!(sent.last(), Some(&to(&peers, Message::AskHeld(own))));
    assert!(matches!(sent[0].message, Message::Accept(_)), "it is first");
    (one, own)
}

#[test]
fn nobody_is_asked_unless_a_client_wants_to_know() {
    let (mut one, own) = One::established(config(3));
    let sent = one.step(Input::Entry(request(10).into()));
    assert!(!sent.contains(&to(&[2, 3], Message::AskHeld(own))));
    assert_eq!(hears(&mut one, 2, held(own, 2)), None);
    assert_eq!(hears(&mut one, 3, held(own, 2)), None);
}

#[test]
fn a_value_is_told_when_every_voter_holds_it_and_is_not_chosen_by_that() {
    let (mut one, own) = proposing(5);
    assert_eq!(hears(&mut one, 2, held(own, 2)), None);
    assert_eq!(hears(&mut one, 3, held(own, 2)), None, "three of five");
    // What is on a disk is held as well.
    assert_eq!(hears(&mut one, 4, accepted(own, 2)), None);
    assert_eq!(hears(&mut one, 5, held(own, 1)), None, "the slot before");
    assert_eq!(hears(&mut one, 5, held(own, 2)), Some(2));
    assert_eq!(hears(&mut one, 5, held(own, 2)), None, "it is known");
    assert_eq!(one.replica.commit_index(), Slot(1));
    assert_eq!(one.replica.told(), Slot(2));
}

#[test]
fn answers_to_other_leaders_and_about_what_was_never_proposed_do_not_count() {
    let (mut one, own) = proposing(3);
    assert_eq!(hears(&mut one, 2, held(own, 2)), None);
    let earlier = ballot(own.round - 1, 1);
    assert_eq!(hears(&mut one, 3, held(earlier, 2)), None);
    assert_eq!(hears(&mut one, 3, held(own, 3)), None);
    assert_eq!(hears(&mut one, 3, held(own, 2)), Some(2));
}

#[test]
fn an_acceptor_says_what_it_holds_before_its_disk_has_it() {
    let mut one = One::new(config(3));
    let (leader, next) = (ballot(3, 2), ballot(4, 3));
    one.disk_hangs = true;
    one.receive(2, accept(leader, 1, 0, value("a")));
    one.receive(2, accept(leader, 3, 0, value("c")));
    let answered = one.receive(2, Message::AskHeld(leader));
    assert_eq!(answered, [to(&[2], held(leader, 1))], "slot 2 is missing");
    one.receive(3, accept(next, 1, 0, value("a")));
    assert_eq!(one.receive(2, Message::AskHeld(leader)), []);
}

#[test]
fn another_replica_reads_only_when_what_clients_know_is_chosen() {
    let (mut one, own) = proposing(3);
    for peer in [2, 3] {
        hears(&mut one, peer, held(own, 2));
    }
    one.receive(3, question(5, 1));
    let answered = one.receive(2, confirmed(own, 1));
    assert_eq!(answered, [], "slot 2 could still be lost");
    let answered = one.receive(3, accepted(own, 2));
    assert_eq!(answered, [], "one disk of three has it");
    let answered = one.receive(2, accepted(own, 2));
    let answer = to(&[3], read_index(5, 1, own, 2));
    assert!(answered.contains(&answer), "{answered:?}");
}

#[test]
fn a_slot_that_all_hold_makes_room_for_the_next_one() {
    let (mut one, own) = proposing(3);
    let slots_max = one.config.limits.window_slots_max;
    for slot in 1..slots_max + 10 {
        one.input(Input::Entry(request(10).into()));
        one.step(Input::WantHeld);
        for peer in [2, 3] {
            one.receive(peer, held(own, slot));
        }
        assert_eq!(one.count(metrics::PROPOSALS), (slot + 2).min(1 + slots_max));
    }
}

/// A client with a session.
fn client() -> (Lone, SessionId) {
    let mut config = config(1);
    config.timers.lease.interval_ns = 100 * MS;
    let mut lone = Lone::with(config).until_established();
    lone.turn(vec![ClientMessage::Open { token: 5 }]);
    match lone.turn(Vec::new())[..] {
        [ServerMessage::Opened { session, .. }] => (lone, session),
        ref other => panic!("{other:?}"),
    }
}

/// Puts `v`, and asks when all hold that.
fn put(session: SessionId) -> [ClientMessage; 2] {
    let first = CommandNumber(1);
    let request = Request {
        session,
        first,
        acknowledged: first,
        count: 1,
        commands: run(&KvCommand::Put {
            key: b"k",
            value: b"v",
        }),
    };
    let end = first.plus(1);
    [
        ClientMessage::Request(request),
        ClientMessage::AskHeld { session, end },
    ]
}

fn get(mode: ReadMode) -> ClientMessage {
    ClientMessage::Queries(Queries {
        mode,
        token: 9,
        first: CommandNumber(1),
        count: 1,
        queries: run(&KvCommand::Get { key: b"k" }),
    })
}

fn run(command: &KvCommand<'_>) -> Bytes {
    let command = command.encode().expect("the key is short");
    let length = (command.len() as u32).to_le_bytes();
    [&length[..], &command].concat().into()
}

#[test]
fn a_client_is_told_before_the_disk_has_it_and_its_query_waits_for_that() {
    let (mut lone, own) = client();
    let told = lone.turn(put(own).to_vec());
    let [ServerMessage::Held { session, end, slot }] = told[..] else {
        panic!("{told:?}");
    };
    assert_eq!((session, end), (own, CommandNumber(2)));
    assert_eq!(slot, lone.driver.state().applied().next());
    assert_eq!(lone.driver.state().machine.len(), 0);
    lone.disk_hangs = true;
    assert_eq!(lone.turn(vec![get(ReadMode::Quorum)]), []);
    lone.disk_hangs = false;
    let answers = lone.turn(Vec::new());
    let [ServerMessage::Replies(_), ServerMessage::Answers(answers)] = &answers[..] else {
        panic!("{answers:?}");
    };
    assert_eq!(answers.applied, slot);
}

#[test]
fn with_a_lease_such_a_query_needs_no_confirmation() {
    let (mut lone, session) = client();
    lone.turn(vec![get(ReadMode::Lease)]);
    lone.turn(put(session).to_vec());
    lone.disk_hangs = true;
    assert_eq!(lone.turn(vec![get(ReadMode::Lease)]), []);
    lone.disk_hangs = false;
    assert_eq!(lone.turn(Vec::new()).len(), 2);
    assert_eq!(lone.count(metrics::CONFIRMATIONS), 1);
}

#[test]
fn nothing_is_told_of_a_session_that_ends_before_its_command() {
    let (mut lone, session) = client();
    let [request, question] = put(session);
    let told = lone.turn(vec![ClientMessage::Close { session }, request, question]);
    assert_eq!(told, []);
    let told = lone.turn(Vec::new());
    assert_eq!(told[0], ServerMessage::Closed { session });
    assert_eq!(lone.count(metrics::HELD_NOTICES), 0);
}

#[test]
fn nor_of_one_that_ends_in_an_earlier_slot_which_is_not_chosen_yet() {
    let (mut lone, session) = client();
    let [request, question] = put(session);
    lone.disk_hangs = true;
    let close = ClientMessage::Close { session };
    assert_eq!(lone.turn(vec![request, question, close]).len(), 1);
    let [ClientMessage::Request(first), _] = put(session) else {
        unreachable!("that comes first");
    };
    let second = Request {
        first: first.end(),
        ..first
    };
    let end = second.end();
    let question = ClientMessage::AskHeld { session, end };
    let told = lone.turn(vec![ClientMessage::Request(second), question]);
    assert_eq!(told, []);
    assert_eq!(lone.count(metrics::HELD_NOTICES), 1);
}

/// No answer could come early, and the questions would keep batches short.
#[test]
fn nobody_is_asked_while_a_voter_is_away() {
    let (mut one, own) = One::established(config(3));
    let asks = [2, 3].map(|peer| {
        one.at(400)
            .receive(peer, heartbeat(own, HeartbeatRole::Follower, 1));
        one.input(Input::Entry(request(10).into()));
        one.step(Input::WantHeld)
            .contains(&to(&[2, 3], Message::AskHeld(own)))
    });
    assert_eq!(asks, [false, true]);
}
