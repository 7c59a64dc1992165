//! Ranges that are asked for, in and out of order.

use std::collections::BTreeMap;

use proptest::prelude::*;

use synod_engine::config::Config;
use synod_engine::ids::{ReplicaId, Slot, Time};
use synod_engine::message::{HeartbeatRole, Message, Value};
use synod_engine::metrics;
use synod_engine::paxos::fetches::{FetchRange, Fetches};
use synod_engine::replica::Input;

use super::ballot;
use super::one::{MS, One, accept, chosen, config, heartbeat, leading, prepare, promise, value};

const FULL: usize = 1_000;
const RETRY_NS: u64 = 40;
const TWO: ReplicaId = ReplicaId(2);

/// Asks as often as there is something to ask.
fn ask(fetches: &mut Fetches, now: u64, held: u64, goal: u64, max: usize) -> Vec<(u64, u64)> {
    let mut asked = Vec::new();
    while let Some(question) = fetches.next(Time(now), Slot(held), Slot(goal), max) {
        fetches.asked(question, TWO, Time(now + RETRY_NS));
        asked.push((question.from.0, question.through.0));
    }
    asked
}

fn values(count: u64, bytes: usize) -> Vec<Value> {
    vec![Value::from(vec![7; bytes]); count as usize]
}

/// Knows that four slots about fill an answer.
fn measured() -> Fetches {
    let mut fetches = Fetches::new();
    assert_eq!(ask(&mut fetches, 0, 0, 1_000, 4), [(1, 256)]);
    assert_eq!(fetches.answered(Slot(1), values(6, 150), FULL), Ok(()));
    assert_eq!(fetches.take(Slot(0)), Some((Slot(1), values(6, 150))));
    fetches
}

#[test]
fn one_question_finds_out_how_much_fits_an_answer_and_then_several_are_under_way() {
    let mut fetches = measured();
    let asked = ask(&mut fetches, 1, 6, 1_000, 3);
    assert_eq!(asked, [(7, 10), (11, 14), (15, 18)]);
    // One out of order is kept, and asked for are those that nobody was asked for.
    assert_eq!(fetches.answered(Slot(11), values(4, 150), FULL), Ok(()));
    assert_eq!(fetches.take(Slot(6)), None);
    assert_eq!(ask(&mut fetches, 2, 6, 1_000, 3), [(19, 22)]);
    assert_eq!(fetches.answered(Slot(15), values(4, 150), FULL), Ok(()));
    assert_eq!(ask(&mut fetches, 2, 6, 1_000, 3), [], "too many wait");
    // The first ends early. The rest of it is the lowest, so it is asked for however many wait for it.
    assert_eq!(fetches.answered(Slot(7), values(2, 600), FULL), Ok(()));
    assert_eq!(fetches.take(Slot(6)), Some((Slot(7), values(2, 600))));
    assert_eq!(ask(&mut fetches, 3, 8, 1_000, 1), [(9, 10)]);
    assert_eq!(fetches.take(Slot(8)), None);
}

/// The round trips in which slots of these lengths are fetched, sixteen ranges at a time.
fn round_trips(lengths: &[usize]) -> usize {
    let (mut fetches, mut held, goal) = (Fetches::new(), 0, lengths.len() as u64);
    let mut asked = ask(&mut fetches, 0, held, goal, 16);
    let mut count = 0;
    while held < goal {
        count += 1;
        for (from, through) in std::mem::take(&mut asked) {
            let mut bytes = 0;
            let fitting = lengths[from as usize - 1..through as usize]
                .iter()
                .take_while(|length| {
                    bytes += **length;
                    bytes <= FULL
                });
            let answer = fitting.flat_map(|length| values(1, *length)).collect();
            assert_eq!(fetches.answered(Slot(from), answer, FULL), Ok(()));
            while let Some((_, taken)) = fetches.take(Slot(held)) {
                held += taken.len() as u64;
            }
            asked.extend(ask(&mut fetches, 0, held, goal, 16));
        }
    }
    count
}

#[test]
fn slots_whose_lengths_change_keep_the_window_a_third_full_at_least() {
    for (run, short, long) in [(1, 30, 30), (20, 10, 50), (500, 20, 40), (5_000, 2, 100)] {
        let lengths = (0..20_000).map(|nth| [short, long][nth / run % 2]);
        let lengths: Vec<usize> = lengths.collect();
        let percent = 100 * lengths.iter().sum::<usize>() / (round_trips(&lengths) * 16 * FULL);
        assert!(percent > 33, "{percent} % with runs of {run}");
    }
}

#[test]
fn the_rest_of_an_answer_that_ended_with_its_sources_log_is_requested_in_parts() {
    let mut fetches = Fetches::new();
    assert_eq!(ask(&mut fetches, 0, 0, 300, 4), [(1, 256)]);
    assert_eq!(fetches.answered(Slot(1), values(100, 1), FULL), Ok(()));
    assert_eq!(
        ask(&mut fetches, 1, 100, 400, 4),
        [(101, 356)],
        "not at first"
    );
    assert_eq!(fetches.answered(Slot(101), values(100, 1), FULL), Ok(()));
    assert_eq!(ask(&mut fetches, 2, 200, 400, 4), [(201, 300), (301, 400)]);
}

#[test]
fn the_window_grows_only_on_a_path_that_is_long_and_wide() {
    for (round_trip_ms, every_ms, expected) in
        [(100, 5, 16), (100, 50, 6), (100, 800, 4), (1, 5, 4)]
    {
        let (mut fetches, mut now) = (Fetches::new(), Time(0));
        for _ in 0..40 {
            now = now.plus(every_ms * MS);
            fetches.count_answer(now, round_trip_ms * MS);
        }
        assert_eq!(fetches.ranges_max(now, &config(3)), expected);
    }
}

#[test]
fn what_got_no_answer_is_asked_of_somebody_else() {
    let mut fetches = measured();
    ask(&mut fetches, 1, 6, 14, 4);
    assert_eq!(fetches.deadline(), Time(1 + RETRY_NS));
    let next = |fetches: &mut Fetches, at| fetches.next(Time(at), Slot(6), Slot(14), 4);
    assert_eq!(next(&mut fetches, RETRY_NS), None);
    let again = next(&mut fetches, 1 + RETRY_NS).expect("it is due");
    let (from, through) = (Slot(7), Slot(10));
    let except = Some(TWO);
    assert_eq!(
        again,
        FetchRange {
            from,
            through,
            except
        }
    );
    // A late answer counts for whoever is asked now, a second one for nobody.
    fetches.asked(again, ReplicaId(3), Time(500));
    assert_eq!(fetches.answered(from, values(4, 1), FULL), Ok(()));
    assert!(fetches.answered(from, values(4, 1), FULL).is_err());
    assert!(fetches.answered(Slot(99), values(1, 1), FULL).is_err());
    assert!(fetches.answered(Slot(11), Vec::new(), FULL).is_err());
}

#[test]
fn during_a_pause_nothing_is_asked() {
    let mut fetches = measured();
    fetches.pause(TWO, Time(100));
    assert_eq!(ask(&mut fetches, 99, 6, 14, 4), []);
    assert_eq!(fetches.deadline(), Time(100));
    let question = fetches.next(Time(100), Slot(6), Slot(14), 4);
    assert_eq!(question.map(|question| question.except), Some(Some(TWO)));
    fetches.clear();
    assert_eq!(ask(&mut fetches, 5, 6, 8, 4), [(7, 8)]);
}

proptest! {
    /// Whatever order answers come in, however much each holds, and whichever get lost: every slot is learned once, in
    /// order, and what is under way stays bounded.
    #[test]
    fn everything_comes_in_order_whatever_the_network_does(
        goal in 1u64..120,
        ranges_max in 1usize..6,
        choices in proptest::collection::vec((any::<u16>(), 1u64..9, any::<u8>()), 0..400),
    ) {
        let mut fetches = Fetches::new();
        let (mut held, mut now) = (0, 0);
        let mut on_the_way: BTreeMap<u64, u64> = BTreeMap::new();
        let turns = choices.len();
        let gentle = (0..2_000).map(|_| (0, 8, 1));
        for (turn, (which, length, luck)) in choices.into_iter().chain(gentle).enumerate() {
            now += if turn < turns { 5 } else { RETRY_NS + 1 };
            for (from, through) in ask(&mut fetches, now, held, goal, ranges_max) {
                prop_assert!(held < from && from <= through && through <= goal);
                on_the_way.insert(from, through);
            }
            prop_assert!(held == goal || fetches.deadline() > Time(now), "it would spin");
            let Some((from, through)) = on_the_way
                .iter()
                .nth(usize::from(which) % on_the_way.len().max(1))
                .map(|(from, through)| (*from, *through)) else { continue };
            on_the_way.remove(&from);
            if luck % 4 == 0 {
                continue;
            }
            let count = length.min(through - from + 1);
            let answer = (from..from + count).map(|slot| Value::from(vec![slot as u8; 200])).collect();
            let _ = fetches.answered(Slot(from), answer, FULL);
            while let Some((from, values)) = fetches.take(Slot(held)) {
                for (slot, value) in (from.0..).zip(values) {
                    prop_assert_eq!(value[0], slot as u8);
                    held = held.max(if slot == held + 1 { slot } else { held });
                }
            }
        }
        prop_assert_eq!(held, goal);
    }
}

#[test]
fn a_replica_far_behind_has_several_fetches_under_way_and_none_at_the_leader() {
    let mut config = config(3);
    config.limits.fetch_bytes_max = 8;
    let mut one = One::new(config);
    one.receive(2, heartbeat(ballot(1, 2), HeartbeatRole::Leader, 5_000));
    one.receive(3, heartbeat(ballot(1, 2), HeartbeatRole::Follower, 5_000));
    one.at(200);
    one.receive(2, heartbeat(ballot(1, 2), HeartbeatRole::Leader, 5_000));
    one.receive(3, heartbeat(ballot(1, 2), HeartbeatRole::Follower, 5_000));
    assert_eq!(one.tick().len(), 1);
    let asked = one.receive(3, chosen(1, &["four", "more", "make", "full"]));
    let fetches_max = one.config.limits.fetches_max;
    assert_eq!(asked.len(), fetches_max);
    for outgoing in asked {
        assert!(outgoing.to.contains(ReplicaId(3)), "the leader is asked");
        assert!(matches!(outgoing.message, Message::Fetch(_)));
    }
    assert_eq!(one.replica.commit_index(), Slot(4));
}

#[test]
fn what_had_to_wait_for_the_disk_is_fetched_as_soon_as_it_has_caught_up() {
    let mut config = config(3);
    config.limits.unsynced_bytes_max = 8;
    let mut one = One::new(config);
    let hear_both = |one: &mut One| {
        one.receive(2, heartbeat(ballot(1, 2), HeartbeatRole::Leader, 100));
        one.receive(3, heartbeat(ballot(1, 2), HeartbeatRole::Follower, 100));
    };
    hear_both(&mut one);
    one.at(200);
    hear_both(&mut one);
    one.disk_hangs = true;
    assert_eq!(one.tick().len(), 1);
    assert!(one.receive(3, chosen(1, &["four", "more"])).is_empty());
    let asked = one.disk();
    assert!(
        matches!(&asked[..], [outgoing] if matches!(outgoing.message, Message::Fetch(_))),
        "{asked:?}"
    );
}

#[test]
fn so_it_is_if_another_answer_has_come_meanwhile() {
    let mut config = config(3);
    config.limits.unsynced_bytes_max = 1_000;
    config.limits.fetch_bytes_max = 2;
    let mut one = One::new(config);
    for ms in [0, 200] {
        one.at(ms);
        one.receive(2, heartbeat(ballot(1, 2), HeartbeatRole::Leader, 100));
        one.receive(3, heartbeat(ballot(1, 2), HeartbeatRole::Follower, 100));
    }
    one.disk_hangs = true;
    one.tick();
    one.receive(3, chosen(1, &["a", "b"]));
    for slot in 3..=6 {
        one.receive(3, chosen(slot, &["x"]));
    }
    // Now it has room, but not much.
    one.step(Input::Durable(one.replica.durable().next()));
    assert_eq!(one.receive(3, chosen(7, &["x"])), []);
    let asked = one.disk();
    assert!(
        asked
            .iter()
            .any(|each| matches!(each.message, Message::Fetch(_)))
    );
}

/// It has slots 1 and 2, and keeps an answer for each slot from 4 to 8. Its disk hangs.
fn keeping_answers(mut config: Config, role: HeartbeatRole) -> One {
    config.limits.fetch_bytes_max = 2;
    let mut one = One::new(config);
    if role == HeartbeatRole::Candidate {
        let ballot = one.stand();
        one.receive(2, promise(ballot, 8, &[]));
    } else {
        one.receive(2, leading(ballot(1, 2), 8));
        one.at(200).receive(2, leading(ballot(1, 2), 8));
        one.tick();
    }
    one.receive(2, chosen(1, &["a", "b"]));
    one.disk_hangs = true;
    for slot in 4..=8 {
        one.receive(2, chosen(slot, &["x"]));
    }
    one
}

#[test]
fn answers_that_are_too_many_for_one_turn_follow_with_the_next_sync() {
    // Nobody waits for the second one any more.
    for (missing, reached) in [(chosen(3, &["x"]), 6), (chosen(2, &["b", "x"]), 7)] {
        let mut one = keeping_answers(config(3), HeartbeatRole::Follower);
        one.receive(2, missing);
        assert_eq!(one.replica.commit_index(), Slot(reached));
        one.disk();
        assert_eq!(one.replica.commit_index(), Slot(8));
    }
}

#[test]
fn a_candidate_leads_as_soon_as_it_has_learned_from_those() {
    let mut one = keeping_answers(config(3), HeartbeatRole::Candidate);
    one.receive(2, chosen(3, &["x"]));
    assert_eq!(one.count(metrics::LEADERSHIPS), 0);
    one.disk();
    assert_eq!(one.count(metrics::LEADERSHIPS), 1);
}

#[test]
fn answers_are_kept_while_the_disk_has_no_room_for_them() {
    let mut config = config(3);
    config.limits.unsynced_bytes_max = 400;
    let mut one = keeping_answers(config, HeartbeatRole::Follower);
    one.receive(2, chosen(3, &["x"]));
    assert!(one.replica.commit_index() < Slot(6));
    one.disk_hangs = false;
    assert_eq!(one.disk(), []);
    assert_eq!(one.replica.commit_index(), Slot(8));
}

#[test]
fn slots_that_were_fetched_are_not_counted_as_fenced_votes() {
    let mut one = One::new(config(3));
    one.receive(2, prepare(ballot(1, 2)));
    one.receive(2, chosen(1, &["a", "b"]));
    assert_eq!(one.replica.commit_index(), Slot(2));
    assert_eq!(one.count(metrics::REPLIES_FENCED), 0);
}

#[test]
fn an_answer_that_waits_for_what_the_stream_brings_is_taken_then() {
    let mut config = config(3);
    config.limits.fetch_bytes_max = 2;
    let mut one = One::new(config);
    let leader = ballot(1, 2);
    let hear_both = |one: &mut One| {
        one.receive(2, heartbeat(leader, HeartbeatRole::Leader, 6));
        one.receive(3, heartbeat(leader, HeartbeatRole::Follower, 6));
    };
    hear_both(&mut one);
    one.at(200);
    hear_both(&mut one);
    one.tick();
    one.receive(3, chosen(1, &["a", "b"]));
    // Slots 3 to 6 are asked for one by one; all but the first of them are answered, and that one comes by itself.
    for slot in 4..=6 {
        one.receive(3, chosen(slot, &["x"]));
    }
    assert_eq!(one.replica.commit_index(), Slot(2));
    one.receive(2, accept(leader, 3, 3, value("c")));
    for ms in 0..500 {
        one.at(300 + ms);
        hear_both(&mut one);
        one.tick();
        assert!(
            one.replica.deadline() > Time(one.now),
            "it spins at {ms} ms"
        );
    }
    assert_eq!(one.replica.commit_index(), Slot(6));
}
