//! The way back of a replica that lost some of its records.

use synod_engine::ids::{Ballot, Incarnation, ReplicaSet, Slot};
use synod_engine::message::{Accept, HeartbeatRole, Record};
use synod_engine::metrics;
use synod_engine::output::{Output, ReadForPeer};
use synod_engine::replica::{Input, Replay};

use super::ballot;
use super::one::{
    ME, One, accept, accepted, chosen, config, fetch, heartbeat, leading, prepare, promise, to,
    value,
};
use super::readmission::{NEW, OLD, learn};

fn accept_record(
    replay: &mut Replay,
    out: &mut Output,
    slot: u64,
    commit: u64,
    text: &'static str,
) {
    let accept = Accept {
        ballot: OLD,
        slot: Slot(slot),
        commit_index: Slot(commit),
        value: value(text),
    };
    replay.record(Record::Accepted(accept), out);
}

/// Written once a leader of [`NEW`] has settled what the hole may have held.
const SETTLED: Record = Record::Settled {
    ballot: NEW,
    chosen: Slot(1),
};

/// Restarted with slot 1 applied, the record of slot 2 lost, those of 3 and 4 at hand, and 5 accepted and open.
pub(super) fn with_a_hole() -> One {
    One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        replay.promise(OLD);
        replay.hole(Slot(2));
        accept_record(replay, out, 3, 1, "c");
        learn(replay, out, 4, value("d"));
        accept_record(replay, out, 5, 4, "e");
    })
}

fn read(from: u64, through: u64) -> ReadForPeer {
    ReadForPeer {
        to: ME,
        from: Slot(from),
        through: Slot(through),
    }
}

fn recall(one: &mut One, from: u64, texts: &[&'static str]) {
    let values = texts.iter().map(|text| value(text)).collect();
    let from = Slot(from);
    one.step(Input::ReadBack { from, values });
}

/// Fetches the slot that is missing, so that the rest is at hand.
fn fetch_the_missing_slot(one: &mut One) {
    one.receive(2, leading(OLD, 4));
    assert_eq!(one.at(200).tick(), [to(&[2], fetch(2, 2))]);
    one.receive(2, chosen(2, &["b"]));
}

#[test]
fn what_is_missing_is_fetched_and_the_rest_read_back() {
    let mut one = with_a_hole();
    assert_eq!(one.chosen, [(Slot(1), value("a"))]);
    assert_eq!(
        (
            one.replica.slots_missing(),
            one.count(metrics::SLOTS_MISSING)
        ),
        (1, 1)
    );
    assert_eq!(
        (one.replica.may_promise(), one.count(metrics::VOTING)),
        (false, 0)
    );
    fetch_the_missing_slot(&mut one);
    assert_eq!(one.reads, [read(3, 4)]);
    // One question at a time.
    one.at(600).tick();
    assert_eq!(one.reads.len(), 1);
    assert!(one.replica.deadline().0 > one.now, "it sleeps meanwhile");
    assert!(!one.replica.may_promise());
    recall(&mut one, 3, &["c", "d"]);
    let values: Vec<_> = ["a", "b", "c", "d"].map(value).into();
    let applied: Vec<_> = one.chosen.iter().map(|(_, value)| value.clone()).collect();
    assert_eq!(applied, values);
    assert_eq!(
        (
            one.count(metrics::SLOTS_RECALLED),
            one.count(metrics::SLOTS_UNREADABLE)
        ),
        (2, 0)
    );
    // What was read back is durable where it stands; only what was fetched is written.
    let written = Record::Chosen {
        slot: Slot(2),
        value: value("b"),
    };
    assert_eq!(one.records, [written]);
    // It votes again, and tells what it accepted.
    assert!(one.replica.may_promise());
    let tells = [to(&[3], promise(NEW, 4, &[(5, OLD, "e")]))];
    assert_eq!(one.receive(3, prepare(NEW)), tells);
}

/// Slots 2 and 3 were accepted, and then again at a higher ballot. The record that did so for slot 2 is lost.
#[test]
fn what_was_accepted_before_a_hole_is_not_told_any_more() {
    let mut one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        accept_record(replay, out, 2, 1, "old");
        accept_record(replay, out, 3, 1, "old");
        replay.hole(Slot(2));
        let newer = Accept {
            ballot: NEW,
            slot: Slot(3),
            commit_index: Slot(1),
            value: value("new"),
        };
        replay.record(Record::Accepted(newer), out);
    });
    one.receive(2, leading(NEW, 2));
    one.at(200).tick();
    one.receive(2, chosen(2, &["b"]));
    let next = ballot(NEW.round + 1, 3);
    one.receive(2, heartbeat(NEW, HeartbeatRole::Leaderless, 2));
    let told = one.at(900).receive(3, prepare(next));
    assert_eq!(told, [to(&[3], promise(next, 2, &[(3, NEW, "new")]))]);
}

#[test]
fn what_turns_out_to_be_unreadable_is_fetched_as_well() {
    let mut one = with_a_hole();
    fetch_the_missing_slot(&mut one);
    recall(&mut one, 3, &[]);
    assert_eq!(one.count(metrics::SLOTS_UNREADABLE), 1);
    // After a restart, its record may be readable again, and must still be the newest.
    let written = one.records.len();
    one.receive(2, accept(OLD, 3, 2, value("stale")));
    assert_eq!(one.records.len(), written);
    one.at(400).receive(2, leading(OLD, 4));
    assert_eq!(one.tick(), [to(&[2], fetch(3, 3))]);
    one.receive(2, chosen(3, &["c"]));
    assert_eq!(one.reads, [read(3, 4), read(4, 4)]);
    recall(&mut one, 4, &["d"]);
    assert!(one.replica.may_promise());
    assert_eq!(
        (
            one.count(metrics::SLOTS_RECALLED),
            one.replica.commit_index()
        ),
        (1, Slot(4))
    );
}

#[test]
fn a_part_that_was_read_back_is_followed_by_the_next() {
    let mut one = with_a_hole();
    fetch_the_missing_slot(&mut one);
    recall(&mut one, 3, &["c"]);
    assert_eq!(one.reads, [read(3, 4), read(4, 4)]);
    // More than was asked for: what is not known to be chosen is not taken for chosen.
    recall(&mut one, 4, &["d", "e"]);
    assert_eq!(one.replica.commit_index(), Slot(4));
    assert_eq!(one.count(metrics::SLOTS_RECALLED), 2);
}

#[test]
fn what_came_from_a_peer_meanwhile_is_passed_over() {
    for answer in [&["c", "d"][..], &[]] {
        let mut one = with_a_hole();
        fetch_the_missing_slot(&mut one);
        one.receive(2, chosen(3, &["c"]));
        recall(&mut one, 3, answer);
        let through = if answer.is_empty() { 3 } else { 4 };
        assert_eq!(one.replica.commit_index(), Slot(through));
        // Slot 3 could not be read, and need not be any more.
        assert_eq!(one.count(metrics::SLOTS_UNREADABLE), 0);
    }
}

#[test]
fn an_answer_that_nobody_waits_for_is_ignored() {
    let mut one = One::new(config(3));
    recall(&mut one, 1, &["a"]);
    assert_eq!(one.replica.commit_index(), Slot(0));
}

#[test]
fn every_missing_slot_is_counted() {
    let one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        replay.hole(Slot(9));
        accept_record(replay, out, 5, 1, "e");
    });
    // Slots 2 to 4 and 6 to 9.
    assert_eq!(one.replica.slots_missing(), 7);
}

#[test]
fn what_the_present_leader_sent_meanwhile_is_newer_than_what_was_open() {
    let mut one = with_a_hole();
    one.receive(3, accept(NEW, 2, 1, value("b")));
    one.receive(3, accept(NEW, 3, 2, value("c")));
    one.at(200).tick();
    recall(&mut one, 3, &["c", "d"]);
    // The leader may need this replica to choose them again.
    let repeated = one.receive(3, accept(NEW, 3, 2, value("c")));
    assert!(
        repeated.contains(&to(&[3], accepted(NEW, 4))),
        "{repeated:?}"
    );
    one.receive(3, accept(NEW, 5, 4, value("new")));
    assert!(one.replica.may_promise());
    let newest = ballot(3, 2);
    one.at(600);
    let tells = [to(&[2], promise(newest, 4, &[(5, NEW, "new")]))];
    assert_eq!(one.receive(2, prepare(newest)), tells);
}

/// Slots 2 to 4 were chosen at a ballot that this replica never promised, so it still accepts what a deposed leader sends.
#[test]
fn the_record_of_a_chosen_slot_is_not_replaced_before_it_is_read_back() {
    let mut one = with_a_hole();
    one.receive(2, accept(OLD, 2, 1, value("stale")));
    let sent = one.receive(2, accept(OLD, 3, 1, value("stale")));
    assert_eq!(sent, [], "it is not asked for again");
    assert_eq!(one.records.len(), 1, "only that of the missing slot");
    one.receive(3, chosen(2, &["b"]));
    one.at(200).tick();
    assert_eq!(one.reads, [read(3, 4)]);
}

#[test]
fn a_value_that_replaced_a_chosen_one_counts_after_a_restart_only_if_it_was_chosen_too() {
    let missing = |commit_index| {
        let one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
            learn(replay, out, 1, value("a"));
            replay.promise(OLD);
            replay.hole(Slot(2));
            learn(replay, out, 3, value("c"));
            learn(replay, out, 4, value("d"));
            accept_record(replay, out, 2, 1, "again");
            accept_record(replay, out, 3, 1, "again");
            accept_record(replay, out, 4, commit_index, "again");
        });
        one.replica.slots_missing()
    };
    assert_eq!([1, 2, 3].map(missing), [3, 2, 1]);
}

#[test]
fn what_was_open_before_the_hole_is_forgotten() {
    let one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        accept_record(replay, out, 2, 1, "b");
        accept_record(replay, out, 3, 1, "c");
        replay.hole(Slot(3));
    });
    assert_eq!(one.replica.slots_missing(), 2);
    let mut one = one;
    // Its record may have been replaced by a lost one, so the leader's word alone does not make it chosen.
    one.receive(2, leading(OLD, 2));
    assert_eq!(one.replica.commit_index(), Slot(1));
}

/// Restarted with slot 1 applied, and a hole that may have held slot 2.
fn with_a_question() -> One {
    One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        replay.promise(OLD);
        replay.hole(Slot(2));
    })
}

#[test]
fn a_new_leader_that_says_what_is_chosen_settles_the_question() {
    let settled = |leader, chosen| {
        let mut one = with_a_question();
        assert_eq!(one.replica.slots_missing(), 1);
        one.receive(
            leader,
            leading(ballot(u64::from(leader) - 1, leader), chosen),
        );
        one
    };
    // The leader of the ballot that was promised before may still propose what was lost.
    assert!(!settled(2, 1).replica.may_promise());
    // Slot 2 is chosen, and not held here.
    assert!(!settled(3, 2).replica.may_promise());
    let one = settled(3, 1);
    assert!(one.replica.may_promise());
    // From here on it accepts nothing below.
    assert_eq!(one.records, [SETTLED]);
    assert_eq!(one.replica.promised(), NEW);
    assert_eq!(one.replica.slots_missing(), 0);
}

#[test]
fn a_settled_question_is_not_asked_again_after_another_restart() {
    let again = |records: &[Record]| {
        One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
            learn(replay, out, 1, value("a"));
            replay.promise(OLD);
            replay.hole(Slot(2));
            for record in records {
                replay.record(record.clone(), out);
            }
        })
    };
    assert!(
        !again(&[Record::Promised { ballot: NEW }])
            .replica
            .may_promise()
    );
    assert!(again(&[SETTLED]).replica.may_promise());
    // Nothing that the settling leader proposes is lost, neither before nor after it settles the question.
    let record = |slot, text| {
        Record::Accepted(Accept {
            ballot: NEW,
            slot: Slot(slot),
            commit_index: Slot(1),
            value: value(text),
        })
    };
    let mut one = again(&[record(2, "b"), SETTLED, record(3, "c")]);
    one.at(300);
    let newest = ballot(3, 2);
    let told = promise(newest, 1, &[(2, NEW, "b"), (3, NEW, "c")]);
    assert_eq!(one.receive(2, prepare(newest)), [to(&[2], told)]);
}

/// The second hole may hold what the settling leader proposed, which still counts.
#[test]
fn a_later_hole_is_not_settled_together_with_an_earlier_one() {
    let one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        replay.promise(OLD);
        replay.hole(Slot(2));
        replay.promise(NEW);
        replay.hole(Slot(2));
        replay.record(SETTLED, out);
    });
    assert_eq!(one.replica.slots_missing(), 1);
    assert!(!one.replica.may_promise());
}

#[test]
fn a_leader_that_lags_behind_what_is_known_to_be_chosen_settles_nothing() {
    let mut one = with_a_hole();
    one.receive(3, leading(NEW, 1));
    assert!(!one.replica.may_promise());
    assert_eq!(one.records, []);
}

#[test]
fn a_question_is_settled_at_a_ballot_that_was_promised_before() {
    let mut one = with_a_question();
    // Out of order, so nothing is accepted, but its ballot is promised.
    one.receive(3, accept(NEW, 5, 1, value("e")));
    assert_eq!(one.records, [Record::Promised { ballot: NEW }]);
    one.receive(3, leading(NEW, 1));
    assert!(one.replica.may_promise());
    assert_eq!(one.records, [Record::Promised { ballot: NEW }, SETTLED]);
    assert_eq!(one.replica.promised(), NEW);
}

#[test]
fn a_replica_that_mends_is_heard_but_does_not_stand() {
    let mut one = with_a_question();
    one.at(1_000).hear_all();
    one.at(1_030).tick();
    assert_eq!(
        (one.count(metrics::ELECTIONS), one.role()),
        (0, HeartbeatRole::Leaderless)
    );
    let heard_from = one.told.as_ref().map(|told| told.heard_from);
    assert_eq!(heard_from, Some(ReplicaSet::first(3)));
}

#[test]
fn who_has_no_vote_yet_promises_nothing_when_its_question_is_settled() {
    let mut one = One::restarted(config(3), Incarnation(7), |replay, out| {
        learn(replay, out, 1, value("a"));
        replay.hole(Slot(2));
    });
    one.receive(3, leading(NEW, 1));
    assert_eq!(one.records, []);
    assert_eq!(one.replica.promised(), Ballot::ZERO);
    assert!(!one.replica.may_promise());
}
