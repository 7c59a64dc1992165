//! Answers to queries that come before their turn.

use super::*;

#[test]
fn queries_are_repeated_once_however_many_answers_overtake_the_first() {
    let (mut client, now) = (reading(), Time(0));
    for _ in 2..=9 {
        client.query(now, ONE, 1).unwrap();
        sent(&mut client, now);
    }
    let mut repeats = |numbers: &[u64]| {
        let repeated = numbers.iter().filter(|number| {
            client.on_message(now, ReplicaId(2), answer(**number));
            !sent(&mut client, now).is_empty()
        });
        repeated.copied().collect::<Vec<_>>()
    };
    assert_eq!(repeats(&[2, 3, 4]), [2]);
    assert_eq!(repeats(&[2, 3, 4]), [2], "the repetition is overtaken too");
    assert_eq!(repeats(&[1, 2, 3, 4, 6, 7]), [6]);
}

#[test]
fn a_query_that_came_after_a_repetition_is_repeated_too_if_its_answer_was_dropped() {
    let (mut client, now) = (reading(), Time(0));
    for number in [2, 3] {
        client.query(now, ONE, 1).unwrap();
        sent(&mut client, now);
        client.on_message(now, ReplicaId(2), answer(number));
        sent(&mut client, now);
    }
    let repeats = [1, 2].map(|number| {
        client.on_message(now, ReplicaId(2), answer(number));
        sent(&mut client, now).len()
    });
    assert_eq!(repeats, [0, 1]);
}

#[test]
fn so_it_is_if_it_shared_that_answer_with_a_repeated_one() {
    let (mut client, now) = (reading(), Time(0));
    let mut shared = answer(3);
    if let ServerMessage::Answers(answers) = &mut shared {
        (answers.count, answers.replies) = (2, Bytes::from_static(&[0; 8]));
    }
    client.query(now, ONE, 1).unwrap();
    for overtaker in [answer(2), shared] {
        client.query(now, ONE, 1).unwrap();
        sent(&mut client, now);
        client.on_message(now, ReplicaId(2), overtaker);
    }
    let repeats = [1, 2, 3].map(|number| {
        client.on_message(now, ReplicaId(2), answer(number));
        sent(&mut client, now).len()
    });
    assert_eq!(repeats, [0, 0, 1]);
}
