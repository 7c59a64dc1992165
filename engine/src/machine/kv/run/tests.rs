use proptest::prelude::*;

use super::super::{KvCommand, KvReply, Outcome, StepsReply};
use super::*;
use crate::machine::check_state_machine;
use crate::seams::StateMachine;

const A: &[u8] = b"a";
const B: &[u8] = b"b";

fn put<'a>(key: &'a [u8], value: &'a [u8], lifetime: Lifetime) -> Step<'a> {
    Step::Put {
        key,
        value,
        lifetime,
    }
}

fn when<'a>(key: &'a [u8], condition: Condition<'a>, steps: u32) -> Step<'a> {
    Step::When {
        key,
        condition,
        steps,
    }
}

fn command(now: u64, steps: &[Step<'_>]) -> Vec<u8> {
    let command = Steps::encode(UnixMs(now), steps);
    command.expect("the keys are short").to_vec()
}

fn apply(machine: &mut KvMachine, command: &[u8]) -> Vec<u8> {
    let mut reply = Vec::new();
    machine.apply(command, &mut Reply::new(&mut reply, 1 << 20));
    reply
}

fn ask(machine: &KvMachine, now: u64, steps: &[Step<'_>]) -> Vec<u8> {
    let mut reply = Vec::new();
    machine.query(&command(now, steps), &mut Reply::new(&mut reply, 1 << 20));
    reply
}

/// Executes steps and compares what comes of each.
fn expect(machine: &mut KvMachine, now: u64, cases: &[(Step<'_>, Outcome<'_>)]) {
    let steps: Vec<_> = cases.iter().map(|(step, _)| *step).collect();
    let expected: Vec<_> = cases.iter().map(|(_, outcome)| *outcome).collect();
    let reply = apply(machine, &command(now, &steps));
    assert_eq!(outcomes(&reply), expected, "{steps:?}");
}

fn outcomes(reply: &[u8]) -> Vec<Outcome<'_>> {
    match StepsReply::decode(reply) {
        Some(StepsReply::Outcomes(outcomes)) => outcomes.collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_counter_counts_and_what_is_no_number_remains() {
    let mut machine = KvMachine::default();
    let add = |key, amount| Step::Add { key, amount };
    expect(
        &mut machine,
        1,
        &[
            (add(A, 5), Outcome::Number(5)),
            (add(A, -7), Outcome::Number(-2)),
            (Step::Get { key: A }, Outcome::Value(b"-2")),
            (add(A, i64::MIN), Outcome::OutOfRange),
            (Step::Get { key: A }, Outcome::Value(b"-2")),
        ],
    );
    for text in [
        "",
        " 1",
        "+1",
        "01",
        "-0",
        "1.0",
        "9223372036854775808",
        "-",
        "x",
    ] {
        let value = text.as_bytes();
        expect(
            &mut machine,
            1,
            &[
                (put(B, value, Lifetime::Endless), Outcome::Done),
                (add(B, 1), Outcome::NoNumber),
                (Step::Get { key: B }, Outcome::Value(value)),
            ],
        );
    }
}

#[test]
fn the_longest_numbers_are_numbers() {
    for longest in [i64::MIN, i64::MAX] {
        assert_eq!(number(longest.to_string().as_bytes()), Some(longest));
    }
}

#[test]
fn steps_below_a_condition_that_does_not_hold_are_skipped_and_those_behind_it_are_not() {
    let mut machine = KvMachine::default();
    let endless = Lifetime::Endless;
    expect(
        &mut machine,
        1,
        &[
            (when(A, Condition::Absent, 1), Outcome::Done),
            (put(A, b"1", endless), Outcome::Done),
            (when(A, Condition::Absent, 2), Outcome::Skipped),
            (when(A, Condition::Present, 9), Outcome::Skipped),
            (put(A, b"2", endless), Outcome::Skipped),
            (when(A, Condition::Equal(b"1"), 1), Outcome::Done),
            (put(A, b"3", endless), Outcome::Done),
            (when(A, Condition::Equal(b"1"), u32::MAX), Outcome::Skipped),
            (Step::Delete { key: A }, Outcome::Skipped),
        ],
    );
    assert_eq!(
        outcomes(&ask(&machine, 1, &[Step::Get { key: A }])),
        [Outcome::Value(b"3")]
    );
}

#[test]
fn a_key_ends_when_time_has_come_and_for_everybody_at_once() {
    let mut machine = KvMachine::default();
    expect(
        &mut machine,
        1_000,
        &[(put(A, b"1", Lifetime::For(100)), Outcome::Done)],
    );
    // Whoever is behind sees no more of it than there is left.
    let left = ask(&machine, 10, &[Step::Lifetime { key: A }]);
    assert_eq!(outcomes(&left), [Outcome::Number(100)]);
    let left = ask(
        &machine,
        1_099,
        &[Step::Lifetime { key: A }, Step::Get { key: A }],
    );
    assert_eq!(outcomes(&left), [Outcome::Number(1), Outcome::Value(b"1")]);
    // A query hides nothing by itself: the command that follows removes the key for all.
    assert_eq!(ask(&machine, 1_100, &[Step::Get { key: A }]), [OVERDUE]);
    assert_eq!(
        outcomes(&ask(&machine, 1_099, &[Step::Get { key: A }])),
        [Outcome::Value(b"1")]
    );
    expect(
        &mut machine,
        1_100,
        &[(Step::Get { key: A }, Outcome::Absent)],
    );
    assert_eq!(
        outcomes(&ask(&machine, 10, &[Step::Get { key: A }])),
        [Outcome::Absent]
    );
    assert!(machine.is_empty());
}

#[test]
fn a_clock_that_is_behind_neither_moves_time_nor_shortens_a_life() {
    let mut machine = KvMachine::default();
    let of_b = put(B, b"", Lifetime::For(100));
    expect(&mut machine, 5_000, &[(Step::Time, Outcome::Number(5_000))]);
    expect(
        &mut machine,
        1,
        &[(of_b, Outcome::Done), (Step::Time, Outcome::Number(5_000))],
    );
    expect(
        &mut machine,
        5_099,
        &[(Step::Lifetime { key: B }, Outcome::Number(1))],
    );
    expect(
        &mut machine,
        5_100,
        &[(Step::Lifetime { key: B }, Outcome::Absent)],
    );
}

#[test]
fn a_new_value_has_a_life_of_its_own() {
    let mut machine = KvMachine::default();
    let for_100 = Lifetime::For(100);
    let life = Step::Lifetime { key: A };
    let expire = |lifetime| Step::Expire { key: A, lifetime };
    expect(
        &mut machine,
        1_000,
        &[
            (expire(for_100), Outcome::Absent),
            (put(A, b"1", for_100), Outcome::Done),
            (Step::Add { key: A, amount: 1 }, Outcome::Number(2)),
            (
                Step::Append {
                    key: A,
                    bytes: b"0",
                },
                Outcome::Number(2),
            ),
            (life, Outcome::Number(100)),
            (put(A, b"2", Lifetime::AsBefore), Outcome::Done),
            (life, Outcome::Number(100)),
            (put(A, b"2", Lifetime::Endless), Outcome::Done),
            (life, Outcome::Done),
            (expire(Lifetime::Endless), Outcome::Absent),
            (expire(Lifetime::Until(UnixMs(1_200))), Outcome::Done),
            (life, Outcome::Number(200)),
            (expire(Lifetime::Endless), Outcome::Done),
            (expire(for_100), Outcome::Done),
        ],
    );
    // So does one that a command without a time has put there.
    let plain = KvCommand::Put {
        key: A,
        value: b"3",
    };
    let reply = apply(&mut machine, &plain.encode().unwrap());
    assert_eq!(KvReply::decode(reply.into()), Some(KvReply::Done));
    expect(&mut machine, 9_000, &[(life, Outcome::Done)]);
}

#[test]
fn keys_whose_time_is_over_go_although_nobody_asks_for_them() {
    let mut machine = KvMachine::default();
    for key in 0..100_u8 {
        let life = Lifetime::For(10);
        expect(
            &mut machine,
            1_000,
            &[(put(&[key], b"", life), Outcome::Done)],
        );
    }
    let most = 100 - 10 * OVERDUE_PER_STEP;
    for _ in 0..10 {
        expect(
            &mut machine,
            2_000,
            &[(Step::Get { key: b"other" }, Outcome::Absent)],
        );
    }
    assert_eq!(machine.len(), most);
}

#[test]
fn no_command_copies_without_end() {
    let mut machine = KvMachine::default();
    let long = vec![7; VALUE_BYTES_MAX - 40];
    let append = Step::Append {
        key: A,
        bytes: b"x",
    };
    apply(
        &mut machine,
        &command(1, &[put(A, &long, Lifetime::Endless)]),
    );
    let reply = apply(&mut machine, &command(1, &[append; 100]));
    let longest = i64::try_from(VALUE_BYTES_MAX).unwrap();
    assert_eq!(
        outcomes(&reply)[39..41],
        [Outcome::Number(longest), Outcome::TooLong]
    );
    apply(
        &mut machine,
        &command(1, &[put(A, &long[80..], Lifetime::Endless)]),
    );
    let done = outcomes(&apply(&mut machine, &command(1, &[append; 100])))
        .iter()
        .filter(|outcome| **outcome != Outcome::TooLong)
        .count();
    assert_eq!(done, COPIED_BYTES_MAX / VALUE_BYTES_MAX);
}

#[test]
fn a_short_append_rarely_moves_a_long_value() {
    let mut machine = KvMachine::default();
    apply(
        &mut machine,
        &command(1, &[put(A, &[7; 100_000], Lifetime::Endless)]),
    );
    let append = command(
        1,
        &[Step::Append {
            key: A,
            bytes: b"x",
        }],
    );
    let mut place = std::ptr::null();
    let moves = (0..1_000).filter(|_| {
        apply(&mut machine, &append);
        let now = machine.values.get(A).unwrap().as_ptr();
        std::mem::replace(&mut place, now) != now
    });
    assert!(moves.count() < 100);
}

#[test]
fn what_changes_something_is_no_query_and_what_has_no_end_no_command() {
    let machine = KvMachine::default();
    let delete = Step::Delete { key: A };
    assert_eq!(
        ask(&machine, 1, &[Step::Get { key: A }, delete]),
        [MALFORMED]
    );
    let mut whole = command(1, &[delete]);
    assert!(Steps::decode(&whole).is_some());
    whole.push(1);
    assert_eq!(Steps::decode(&whole), None);
    assert_eq!(Steps::decode(&command(1, &[])), None);
    assert_eq!(Steps::decode(&command(u64::MAX, &[delete])), None);
    let long = vec![0; 1 << 16];
    assert_eq!(Steps::encode(UnixMs(1), &[Step::Get { key: &long }]), None);
}

/// From drawn bytes, so that cases are small and shrink well.
fn step<'a>(bytes: &'a [u8; 4]) -> Step<'a> {
    let [kind, key, value, time] = bytes;
    let key = std::slice::from_ref(key);
    let value = std::slice::from_ref(value);
    let ms = u64::from(*time);
    let lifetime = match time % 4 {
        0 => Lifetime::Endless,
        1 => Lifetime::AsBefore,
        2 => Lifetime::For(ms),
        _ => Lifetime::Until(UnixMs(ms)),
    };
    match kind % 11 {
        0 => Step::Get { key },
        1 => Step::Length { key },
        2 => Step::Lifetime { key },
        3 => Step::Delete { key },
        4 | 5 => put(key, value, lifetime),
        6 => Step::Add {
            key,
            amount: i64::from(*time) - 100,
        },
        7 => Step::Append { key, bytes: value },
        8 => Step::Expire { key, lifetime },
        9 => when(
            key,
            match time % 5 {
                0 => Condition::Absent,
                1 => Condition::Present,
                2 => Condition::Endless,
                3 => Condition::Ending,
                _ => Condition::Equal(value),
            },
            u32::from(time % 4),
        ),
        _ => Step::Time,
    }
}

fn drawn() -> impl Strategy<Value = (u64, Vec<[u8; 4]>)> {
    let step = (0u8..11, 0u8..4, b'0'..b'4', any::<u8>()).prop_map(|(a, b, c, d)| [a, b, c, d]);
    (0u64..300, proptest::collection::vec(step, 1..6))
}

/// The steps that only read. The time is left out, because a command moves the time that it returns.
fn query(drawn: &[[u8; 4]]) -> Vec<Step<'_>> {
    let is_asked = |step: &Step| step.only_reads() && *step != Step::Time;
    drawn.iter().map(step).filter(is_asked).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn steps_are_deterministic_and_their_state_is_in_snapshots(
        drawn in proptest::collection::vec(drawn(), 0..14),
    ) {
        let commands: Vec<_> = drawn
            .iter()
            .map(|(now, bytes)| {
                let steps: Vec<_> = bytes.iter().map(step).collect();
                let encoded = command(*now, &steps);
                let decoded = Steps::decode(&encoded).expect("it was just encoded");
                assert_eq!(decoded.iter().collect::<Vec<_>>(), steps);
                encoded
            })
            .collect();
        check_state_machine(KvMachine::default, &commands);
    }

    #[test]
    fn a_query_answers_like_a_command(
        before in proptest::collection::vec(drawn(), 0..10),
        (now, asked) in drawn().prop_filter("a query", |(_, asked)| !query(asked).is_empty()),
    ) {
        let mut machine = KvMachine::default();
        for (now, bytes) in &before {
            let steps: Vec<_> = bytes.iter().map(step).collect();
            apply(&mut machine, &command(*now, &steps));
        }
        let steps = query(&asked);
        let answer = ask(&machine, now, &steps);
        if answer != [OVERDUE] {
            prop_assert_eq!(answer, apply(&mut machine, &command(now, &steps)));
        }
    }

    #[test]
    fn any_bytes_are_an_outcome_or_refused(bytes in proptest::collection::vec(0u8..9, 0..30)) {
        let _ = StepsReply::decode(&bytes);
    }
}
