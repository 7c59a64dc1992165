//! On a long path, a query does not wait for the answer to an earlier question.

use synod_engine::ids::Time;
use synod_engine::replica::Input;

use crate::ballot;
use crate::follower_reads::confirmed;
use crate::long_paths::measure;
use crate::one::{MS, One, config, leading};

fn with_round_trips(mut one: One, ms: [u64; 2]) -> One {
    measure(&mut one, 2, (ms[0], ms[0]));
    measure(&mut one, 3, (ms[1], ms[1]));
    one
}

fn leader(ms: [u64; 2]) -> One {
    with_round_trips(One::established(config(3)).0, ms)
}

fn follower(ms: [u64; 2]) -> One {
    let mut one = One::new(config(3));
    one.receive(2, leading(ballot(3, 2), 0));
    with_round_trips(one, ms)
}

fn query(one: &mut One) {
    one.step(match one.replica.serves() {
        true => Input::Query,
        false => Input::QueryOfFollower,
    });
}

fn questions(one: &One) -> u64 {
    let own = one.replica.next_confirmation().map(|next| next.number);
    let next = own.or(one.replica.next_read_question(Time(one.now)));
    next.expect("there is a leader") - 1
}

/// When questions are asked if a query comes every millisecond, and no answer.
fn asked_at(mut one: One, until_ms: u64) -> Vec<u64> {
    let asks = |ms: &u64| {
        let before = questions(&one);
        query(one.at(*ms));
        questions(&one) > before
    };
    (0..until_ms).filter(asks).collect()
}

#[test]
fn questions_are_spread_over_the_time_that_an_answer_takes() {
    assert_eq!(asked_at(leader([80, 160]), 22), [0, 1, 6, 11, 16, 21]);
    assert_eq!(asked_at(follower([80, 80]), 22), [0, 1, 11, 21]);
    assert_eq!(asked_at(leader([0, 80]), 22), [0, 1], "a near quorum");
    assert_eq!(asked_at(leader([80, 80]), 250).len(), 24);
}

#[test]
fn a_quorum_is_as_far_away_as_those_who_answer() {
    let mut one = leader([0, 80]);
    query(&mut one);
    one.receive(3, confirmed(one.replica.promised(), 1));
    assert_eq!(asked_at(one, 12), [0, 1, 6, 11]);
}

#[test]
fn the_last_query_of_a_burst_needs_no_other_to_wake_the_replica() {
    for (mut one, ms) in [(leader([80, 80]), 5), (follower([80, 80]), 10)] {
        one.tick();
        (0..3).for_each(|_| query(&mut one));
        assert_eq!(
            (questions(&one), one.replica.deadline()),
            (2, Time(ms * MS))
        );
        one.at(ms).tick();
        assert_eq!(questions(&one), 3);
        assert!(one.replica.deadline() > Time(2 * ms * MS));
    }
}
