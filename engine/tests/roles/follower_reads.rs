//! Queries at replicas that do not lead: what they ask the leader, what it answers, and how long queries wait.

use bytes::Bytes;

use synod_engine::ids::{Ballot, ClientId, CommandNumber, Incarnation, ReplicaId, Slot, Time};
use synod_engine::message::{Confirmation, Confirmed, Message, ReadIndex, ReadQuestion};
use synod_engine::metrics;
use synod_engine::output::Output;
use synod_engine::queries::{Following, QueryQueue, Wait};
use synod_engine::replica::Input;
use synod_engine::wire::client::{Queries, ReadMode, Reason, ServerMessage};

use super::ballot;
use super::one::{One, accept, config, leading, to, value};

/// That of [`config`].
fn life() -> u64 {
    config(3).life
}

pub fn question(life: u64, number: u64) -> Message {
    Message::ReadQuestion(ReadQuestion { life, number })
}

pub fn read_index(life: u64, number: u64, ballot: Ballot, commit_index: u64) -> Message {
    Message::ReadIndex(ReadIndex {
        question: ReadQuestion { life, number },
        ballot,
        commit_index: Slot(commit_index),
    })
}

pub fn confirmed(ballot: Ballot, number: u64) -> Message {
    Message::Confirmed(Confirmed {
        confirmation: Confirmation { ballot, number },
        member_since: Slot::ZERO,
    })
}

/// What a turn with this message says about questions to the leader.
fn learns(one: &mut One, from: u8, message: Message) -> Option<(u64, Slot)> {
    let mut out = Output::default();
    let from = ReplicaId(from);
    let input = Input::Message { from, message };
    one.replica.step(Time(one.now), input, &mut out);
    one.replica.flush(Time(one.now), &mut out);
    out.read_index
}

/// A follower of replica 2.
fn follower() -> (One, Ballot) {
    let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
    one.receive(2, leading(leader, 0));
    (one, leader)
}

#[test]
fn queries_of_one_turn_share_a_question_and_only_two_are_open() {
    let (mut one, leader) = follower();
    let next = |one: &One| one.replica.next_read_question(Time(one.now));
    assert_eq!(next(&one), Some(1));
    one.input(Input::QueryOfFollower);
    assert_eq!(next(&one), Some(1));
    let asked = one.step(Input::QueryOfFollower);
    assert_eq!(asked, [to(&[2], question(life(), 1))]);
    assert_eq!(
        next(&one),
        Some(2),
        "the leader may not know what comes now"
    );
    let asked = one.step(Input::QueryOfFollower);
    assert_eq!(asked, [to(&[2], question(life(), 2))]);
    assert_eq!(one.step(Input::QueryOfFollower), []);
    let asked = one.receive(2, read_index(life(), 1, leader, 0));
    assert_eq!(asked, [to(&[2], question(life(), 3))]);
    assert_eq!(one.count(metrics::READ_INDEXES), 3);
}

#[test]
fn a_question_goes_to_the_next_leader_if_there_is_another() {
    let (mut one, _) = follower();
    one.step(Input::QueryOfFollower);
    let next = ballot(4, 3);
    let asked = one.at(10).receive(3, leading(next, 0));
    assert_eq!(asked, [to(&[3], question(life(), 1))]);
    assert_eq!(one.receive(3, leading(next, 0)), []);
    assert_eq!(one.at(60).tick(), asked, "it may have been lost");
    assert_eq!(
        learns(&mut one, 3, read_index(life(), 1, next, 0)),
        Some((1, Slot::ZERO))
    );
}

#[test]
fn answers_to_another_life_or_to_nothing_do_not_count() {
    let (mut one, leader) = follower();
    one.step(Input::QueryOfFollower);
    for (life, number) in [(life() + 1, 1), (life(), 0), (life(), 2)] {
        let answer = read_index(life, number, leader, 0);
        assert_eq!(learns(&mut one, 2, answer), None, "{life} {number}");
    }
    let answer = read_index(life(), 1, leader, 7);
    assert_eq!(learns(&mut one, 2, answer.clone()), Some((1, Slot(7))));
    assert_eq!(learns(&mut one, 2, answer), None, "it came before");
}

#[test]
fn an_answer_says_what_is_chosen_before_any_heartbeat_does() {
    let (mut one, leader) = follower();
    one.receive(2, accept(leader, 1, 0, value("a")));
    assert_eq!(one.replica.commit_index(), Slot::ZERO);
    one.step(Input::QueryOfFollower);
    one.receive(2, read_index(life(), 1, leader, 1));
    assert_eq!(one.replica.commit_index(), Slot(1));
}

#[test]
fn there_is_nobody_to_ask_without_a_leader() {
    let one = One::new(config(3));
    assert_eq!(one.replica.next_read_question(Time(one.now)), None);
}

#[test]
fn a_replica_with_a_new_disk_takes_no_queries_in() {
    let mut one = One::restarted(config(3), Incarnation(77), |_, _| {});
    one.receive(2, leading(ballot(3, 2), 0));
    assert_eq!(one.replica.next_read_question(Time(one.now)), None);
}

#[test]
fn a_leader_answers_once_it_is_confirmed_and_with_its_commit_index_of_before() {
    let (mut one, own) = One::established(config(3));
    let commit_index = one.replica.commit_index().0;
    let confirm = |number| {
        let ballot = own;
        Message::Confirm(Confirmation { ballot, number })
    };
    let asked = one.receive(3, question(5, 1));
    assert_eq!(asked, [to(&[2, 3], confirm(1))]);
    assert_eq!(one.receive(3, question(5, 1)), [], "it is a repetition");
    let answered = one.receive(2, confirmed(own, 1));
    assert_eq!(answered, [to(&[3], read_index(5, 1, own, commit_index))]);
    // The answer was lost.
    assert_eq!(one.receive(3, question(5, 1)), [to(&[2, 3], confirm(2))]);
}

#[test]
fn a_leader_does_not_answer_with_what_was_confirmed_for_earlier_queries() {
    let (mut one, own) = One::established(config(3));
    let commit_index = one.replica.commit_index().0;
    one.step(Input::Query);
    one.receive(3, question(5, 1));
    assert_eq!(one.receive(2, confirmed(own, 1)), []);
    let answered = one.receive(2, confirmed(own, 2));
    assert_eq!(answered, [to(&[3], read_index(5, 1, own, commit_index))]);
}

#[test]
fn a_leader_keeps_the_newest_questions_of_each_replica() {
    let (mut one, own) = One::established(config(3));
    for number in 1..=26 {
        one.receive(3, question(5, number));
    }
    one.receive(2, question(6, 1));
    let mut answered = one.receive(2, confirmed(own, 2));
    answered.extend(one.receive(2, confirmed(own, 3)));
    let commit_index = one.replica.commit_index().0;
    for (to_whom, life, number) in [(3, 5, 3), (3, 5, 26), (2, 6, 1)] {
        let answer = to(&[to_whom], read_index(life, number, own, commit_index));
        assert!(answered.contains(&answer), "{answered:?}");
    }
    let old = |answer: &&_| **answer == to(&[3], read_index(5, 2, own, commit_index));
    assert_eq!(answered.iter().find(old), None);
}

fn queries(token: u64) -> Queries {
    Queries {
        mode: ReadMode::Follower,
        token,
        first: CommandNumber(1),
        count: 1,
        queries: Bytes::from_static(b"\x01\0\0\0x"),
    }
}

fn following(question: u64, since: u64) -> Wait {
    Wait::ReadIndex(Following {
        question,
        index: None,
        since: Time(since),
    })
}

#[test]
fn queries_wait_for_the_answer_and_until_that_much_is_applied() {
    let mut queue = QueryQueue::default();
    for (question, since) in [(1, 10), (1, 11), (2, 12)] {
        let pushed = queue.push(ClientId(1), queries(question), following(question, since));
        pushed.expect("there is room");
    }
    queue.note_applied(Slot(9));
    assert!(!queue.is_due(), "the leader has not answered");
    queue.note_index(1, Slot(10));
    queue.note_applied(Slot(9));
    assert!(!queue.is_due(), "one slot is missing");
    queue.note_applied(Slot(10));
    assert!(queue.is_due());
    // Two were answered in time.
    let mut refused = Vec::new();
    queue.expire(Time(21), || 10, |_, frame| refused.push(frame));
    assert_eq!(refused.len(), 0);
    queue.expire(Time(22), || 10, |_, frame| refused.push(frame));
    let [refused] = &refused[..] else {
        panic!("{refused:?}");
    };
    let refused = ServerMessage::decode(refused.slice(4..));
    let Ok(ServerMessage::Unanswered(refused)) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!((refused.token, refused.reason), (2, Reason::NotCurrent));
}
