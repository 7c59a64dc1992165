//! Queries: when a leader is certain that it still leads, and what it answers then.

use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, ClientId, CommandNumber, Incarnation, ReplicaId, Slot, Time};
use synod_engine::machine::kv::{KvCommand, KvMachine, KvReply, Step, Steps, UnixMs};
use synod_engine::memory::Outbox;
use synod_engine::message::{Confirmation, Confirmed, Message};
use synod_engine::metrics;
use synod_engine::output::Output;
use synod_engine::queries::{
    Following, QUERIES_PER_TURN_MAX, QUERIES_WAITING_BYTES_MAX, QUERY_COST_BYTES, QueryQueue, Wait,
};
use synod_engine::replica::Input;
use synod_engine::reply::Reply;
use synod_engine::seams::StateMachine;
use synod_engine::state::State;
use synod_engine::wire::client::{
    Answers, ClientMessage, Queries, ReadMode, Reason, ServerMessage,
};

use super::ballot;
use super::lone::Lone;
use super::one::{One, accepted, config, leading, prepare, promise, reject, to};

fn confirm(ballot: Ballot, number: u64) -> Message {
    Message::Confirm(Confirmation { ballot, number })
}

fn confirmed(ballot: Ballot, number: u64) -> Message {
    Message::Confirmed(Confirmed {
        confirmation: Confirmation { ballot, number },
        member_since: Slot::ZERO,
    })
}

/// What a turn with this message confirms.
fn confirms(one: &mut One, from: u8, message: Message) -> Option<u64> {
    let mut out = Output::default();
    let from = ReplicaId(from);
    let input = Input::Message { from, message };
    one.replica.step(Time(one.now), input, &mut out);
    one.replica.flush(Time(one.now), &mut out);
    out.confirmed.map(|confirmation| confirmation.number)
}

#[test]
fn queries_of_one_turn_are_confirmed_by_one_question_that_is_asked_after_them() {
    let mut one = One::new(config(5));
    let own = one.stand();
    for peer in [2, 3] {
        one.receive(peer, promise(own, 0, &[]));
    }
    for peer in [2, 3] {
        one.receive(peer, accepted(own, 1));
    }
    let next = |one: &One| one.replica.next_confirmation().map(|next| next.number);
    assert_eq!(next(&one), Some(1));
    one.input(Input::Query);
    assert_eq!(next(&one), Some(1));
    assert_eq!(one.step(Input::Query), [to(&[2, 3, 4, 5], confirm(own, 1))]);
    // Whatever comes now may be newer than what the others have seen when they answer.
    assert_eq!(next(&one), Some(2));
    assert_eq!(one.count(metrics::CONFIRMATIONS), 1);
    assert_eq!(confirms(&mut one, 2, confirmed(own, 1)), None);
    assert_eq!(
        confirms(&mut one, 2, confirmed(own, 1)),
        None,
        "it counts once"
    );
    assert_eq!(confirms(&mut one, 3, confirmed(own, 1)), Some(1));
    assert_eq!(
        confirms(&mut one, 4, confirmed(own, 1)),
        None,
        "it is known"
    );
}

#[test]
fn a_question_is_asked_again_until_it_is_answered() {
    let (mut one, own) = One::established(config(3));
    let question = to(&[2, 3], confirm(own, 1));
    assert_eq!(one.step(Input::Query), std::slice::from_ref(&question));
    // It was lost, and so was the next one.
    assert!(one.at(40).tick().contains(&question));
    assert!(one.at(80).tick().contains(&question));
    one.receive(2, confirmed(own, 1));
    assert!(!one.at(120).tick().contains(&question));
}

#[test]
fn a_question_answers_those_before_it_and_only_two_are_open() {
    let (mut one, own) = One::established(config(3));
    assert_eq!(one.step(Input::Query), [to(&[2, 3], confirm(own, 1))]);
    assert_eq!(one.step(Input::Query), [to(&[2, 3], confirm(own, 2))]);
    assert_eq!(one.step(Input::Query), []);
    assert_eq!(one.step(Input::Query), []);
    let asked = one.receive(3, confirmed(own, 2));
    assert_eq!(asked, [to(&[2, 3], confirm(own, 3))]);
    assert_eq!(confirms(&mut one, 2, confirmed(own, 3)), Some(3));
    // Nobody waits for anything.
    assert_eq!(one.step(Input::Durable(one.replica.durable())), []);
}

#[test]
fn a_question_is_repeated_with_each_heartbeat_until_a_quorum_has_answered() {
    let (mut one, own) = One::established(config(3));
    one.at(10).step(Input::Query);
    assert_eq!(one.at(20).tick(), []);
    assert_eq!(one.at(40).tick(), [to(&[2, 3], confirm(own, 1))]);
    assert_eq!(one.at(80).tick(), [to(&[2, 3], confirm(own, 1))]);
    one.receive(2, confirmed(own, 1));
    assert_eq!(one.at(120).tick(), []);
}

#[test]
fn answers_to_other_leaders_and_to_what_was_never_asked_confirm_nothing() {
    let (mut one, own) = One::established(config(3));
    one.step(Input::Query);
    let earlier = ballot(own.round - 1, 1);
    assert_eq!(confirms(&mut one, 2, confirmed(earlier, 1)), None);
    assert_eq!(confirms(&mut one, 2, confirmed(own, 2)), None);
    assert_eq!(confirms(&mut one, 2, confirmed(own, 1)), Some(1));
}

#[test]
fn an_acceptor_confirms_whom_it_has_promised_and_nobody_below() {
    let mut one = One::new(config(3));
    let (old, new) = (ballot(3, 2), ballot(4, 3));
    // Its log has no vote of it yet, and nothing that forbids one.
    assert_eq!(
        one.receive(2, confirm(old, 7)),
        [to(&[2], confirmed(old, 7))]
    );
    one.receive(3, prepare(new));
    assert_eq!(one.receive(2, confirm(old, 8)), [to(&[2], reject(new))]);
    assert_eq!(
        one.receive(3, confirm(new, 1)),
        [to(&[3], confirmed(new, 1))]
    );
}

#[test]
fn a_replica_that_lost_its_disk_confirms_nobody() {
    let mut one = One::restarted(config(3), Incarnation(5), |_, _| {});
    one.receive(2, leading(ballot(3, 2), 0));
    assert_eq!(one.receive(2, confirm(ballot(3, 2), 1)), []);
    assert_eq!(one.count(metrics::VOTES_WITHHELD), 1);
}

#[test]
fn only_an_established_leader_takes_queries_in() {
    let (mut one, own) = One::elected(config(3));
    assert_eq!(one.replica.next_confirmation(), None);
    one.receive(2, accepted(own, 1));
    assert!(one.replica.next_confirmation().is_some());
    one.receive(3, reject(ballot(own.round + 1, 3)));
    assert_eq!(one.replica.next_confirmation(), None);
}

#[test]
fn an_accept_quorum_is_enough_if_quorums_are_flexible() {
    let mut config = config(4);
    config.quorums.prepare = 3;
    config.quorums.accept = 2;
    let mut one = One::new(config);
    let own = one.stand();
    one.receive(2, promise(own, 0, &[]));
    one.receive(3, promise(own, 0, &[]));
    one.receive(2, accepted(own, 1));
    one.step(Input::Query);
    assert_eq!(confirms(&mut one, 4, confirmed(own, 1)), Some(1));
}

fn queries(first: u64, commands: &[KvCommand<'_>]) -> ClientMessage {
    let mut run = BytesMut::new();
    for command in commands {
        let command = command.encode().expect("the key is short");
        run.put_u32_le(command.len() as u32);
        run.put_slice(&command);
    }
    ClientMessage::Queries(Queries {
        mode: ReadMode::Quorum,
        token: 9,
        first: CommandNumber(first),
        count: commands.len() as u32,
        queries: run.freeze(),
    })
}

fn replies(messages: &[ServerMessage]) -> Vec<(u64, KvReply)> {
    let answers = messages.iter().flat_map(|message| match message {
        ServerMessage::Answers(answers) => numbered(answers),
        other => panic!("not answered: {other:?}"),
    });
    answers.collect()
}

fn numbered(answers: &Answers) -> Vec<(u64, KvReply)> {
    assert_eq!(answers.token, 9);
    let decoded = answers
        .iter()
        .map(|reply| KvReply::decode(Bytes::copy_from_slice(reply)).expect("a reply of the store"));
    (answers.first.0..).zip(decoded).collect()
}

#[test]
fn a_leader_answers_from_its_state_without_a_slot_and_others_refuse() {
    let get = KvCommand::Get { key: b"k" };
    let put = KvCommand::Put {
        key: b"k",
        value: b"v",
    };
    let refused = Lone::new().turn(vec![queries(1, std::slice::from_ref(&get))]);
    let [ServerMessage::Unanswered(refused)] = &refused[..] else {
        panic!("{refused:?}");
    };
    assert_eq!((refused.token, refused.reason), (9, Reason::NotLeader));
    let mut lone = Lone::established();
    let slots = lone.driver.state().applied();
    let answered = lone.turn(vec![queries(3, &[get.clone(), put]), queries(5, &[get])]);
    let expected = [
        (3, KvReply::NotFound),
        (4, KvReply::Malformed),
        (5, KvReply::NotFound),
    ];
    assert_eq!(replies(&answered), expected);
    assert_eq!(lone.driver.state().applied(), slots);
    assert_eq!(lone.driver.state().machine.len(), 0);
    assert_eq!(lone.count(metrics::QUERIES_ANSWERED), 3);
}

#[test]
fn one_turn_answers_only_so_many_queries_and_the_next_one_follows_at_once() {
    let mut lone = Lone::established();
    let get = KvCommand::Get { key: b"" };
    let run = vec![get; 10_000];
    let each = run.len() as u64;
    let mut got = replies(&lone.turn(vec![
        queries(1, &run),
        queries(1 + each, &run),
        queries(1 + 2 * each, &run),
    ]));
    assert_eq!(got.len(), QUERIES_PER_TURN_MAX as usize);
    while lone.driver.deadline() == Time(0) {
        got.extend(replies(&lone.turn(Vec::new())));
    }
    let numbers: Vec<u64> = got.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, (1..=3 * each).collect::<Vec<_>>());
}

#[test]
fn a_turn_ends_after_queries_that_take_long_and_have_short_answers() {
    let mut state = State::new(KvMachine::default());
    let (key, value) = (&b""[..], &[7; 250 << 10][..]);
    let put = KvCommand::Put { key, value }.encode().unwrap();
    state
        .machine
        .apply(&put, &mut Reply::new(&mut Vec::new(), 1));
    let too_long_together = Steps::encode(UnixMs(1), &[Step::Get { key }; 17]).unwrap();
    let long_itself = KvCommand::Get { key: &[7; 65_535] }.encode().unwrap();
    for (query, expected) in [(too_long_together, 1), (long_itself, 64)] {
        let mut queue = QueryQueue::default();
        let one = [&(query.len() as u32).to_le_bytes()[..], &query].concat();
        for run in 0..20 {
            let queries = Queries {
                mode: ReadMode::Stale,
                token: 9,
                first: CommandNumber(1 + 4 * run),
                count: 4,
                queries: one.repeat(4).into(),
            };
            queue.push(ClientId(1), queries, Wait::Nothing).unwrap();
        }
        queue.answer(Time(0), &state, &mut Outbox::default());
        assert_eq!(queue.counters.answered, expected);
        assert!(queue.is_due());
    }
}

#[test]
fn only_so_many_queries_wait_and_the_others_are_told_to_come_back() {
    let mut lone = Lone::established();
    let run = vec![KvCommand::Get { key: b"" }; 10_000];
    let cost = run.len() * (QUERY_COST_BYTES + 7);
    // The other half is left to other clients.
    let room = (QUERIES_WAITING_BYTES_MAX / 2).div_ceil(cost);
    let messages = (0..room + 3).map(|_| queries(1, &run)).collect();
    let answers = lone.turn(messages);
    let busy = answers.iter().filter(|answer| {
        matches!(answer, ServerMessage::Unanswered(refused) if matches!(refused.reason, Reason::Busy { .. }))
    });
    assert_eq!(busy.count(), 3);
    assert_eq!(lone.count(metrics::QUERIES_REFUSED), 30_000);
}

#[test]
fn a_burst_that_waits_for_a_quorum_leaves_room_to_other_clients() {
    let ClientMessage::Queries(run) = queries(1, &vec![KvCommand::Get { key: b"" }; 10_000]) else {
        unreachable!("it makes queries");
    };
    let (mut queue, ballot) = (QueryQueue::default(), ballot(1, 1));
    let wait = Wait::Confirmation(Confirmation { ballot, number: 1 });
    let fill = |queue: &mut QueryQueue, client| {
        let mut push = || queue.push(ClientId(client), run.clone(), wait).ok();
        std::iter::from_fn(&mut push).count()
    };
    let taken = [1, 2, 3].map(|client| fill(&mut queue, client));
    assert_eq!(taken, [22, 11, 6]);
    queue.give_up(|_, _| ());
    assert_eq!(fill(&mut queue, 1), 22, "all room is given back");
}

#[test]
fn queries_that_a_follower_has_given_up_leave_their_room() {
    let ClientMessage::Queries(run) = queries(1, &vec![KvCommand::Get { key: b"" }; 10_000]) else {
        unreachable!("it makes queries");
    };
    let wait = Wait::ReadIndex(Following {
        question: 1,
        index: None,
        since: Time(0),
    });
    let mut queue = QueryQueue::default();
    for _ in 0..2 {
        let push = || queue.push(ClientId(1), run.clone(), wait).ok();
        assert_eq!(std::iter::from_fn(push).count(), 22);
        queue.expire(Time(1), || 1, |_, _| ());
    }
}

#[test]
fn a_long_run_of_queries_gets_in_whenever_a_short_one_would() {
    let mut lone = Lone::established();
    let key = [7; 1_000];
    let short = vec![KvCommand::Get { key: &key }; 10];
    let long = vec![KvCommand::Get { key: &key }; 400];
    let cost = short.len() * (QUERY_COST_BYTES + 7 + key.len());
    let crowd = (1..QUERIES_WAITING_BYTES_MAX / 2 / cost).map(|_| queries(1, &short));
    let last = [queries(1, &long), queries(1, &short)];
    lone.turn(crowd.chain(last).collect());
    assert_eq!(lone.count(metrics::QUERIES_REFUSED), short.len() as u64);
}

#[test]
fn a_query_is_confirmed_although_its_quorum_shrinks_meanwhile() {
    let (mut one, own) = One::established(config(2));
    one.step(Input::Change(VoterChange::Remove(ReplicaId(2))));
    one.step(Input::Query);
    assert!(confirms(&mut one, 2, accepted(own, 2)) >= Some(1));
}
