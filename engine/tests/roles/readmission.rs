//! The way back of a replica that lost its whole disk.

use synod_engine::config::UNSYNCED_BYTES_MAX;
use synod_engine::entry::Readmission;
use synod_engine::ids::{Ballot, Incarnation, ReplicaId, Slot};
use synod_engine::message::{HeartbeatRole, Message, Record, Value};
use synod_engine::metrics;
use synod_engine::output::Output;
use synod_engine::replica::{Input, Replay};

use super::ballot;
use super::one::{
    One, accept, accepted, config, fetch, heartbeat, leading, prepare, promise, request, set, to,
    value,
};

pub(super) const OLD: Ballot = Ballot {
    round: 1,
    replica: ReplicaId(2),
};
pub(super) const NEW: Ballot = Ballot {
    round: 2,
    replica: ReplicaId(3),
};

pub(super) fn learn(replay: &mut Replay, out: &mut Output, slot: u64, value: Value) {
    let slot = Slot(slot);
    replay.record(Record::Chosen { slot, value }, out);
}

pub(super) fn readmission(replica: u8, incarnation: u64) -> Readmission {
    Readmission {
        replica: ReplicaId(replica),
        incarnation: Incarnation(incarnation),
    }
}

/// Replica 1 of three as `own`, whose log readmits it as `readmitted`.
pub(super) fn of_incarnation(own: u64, readmitted: Option<u64>, promised: Ballot) -> One {
    One::restarted(config(3), Incarnation(own), |replay, out| {
        learn(replay, out, 1, value("a"));
        learn(replay, out, 2, value("b"));
        if let Some(readmitted) = readmitted {
            learn(replay, out, 3, readmission(1, readmitted).encode());
        }
        replay.promise(promised);
    })
}

#[test]
fn only_the_life_that_the_log_knows_takes_part_and_only_with_a_ballot() {
    for (own, readmitted, promised, admitted, superseded) in [
        (0, None, Ballot::ZERO, true, false),
        (0, None, OLD, true, false),
        (5, None, Ballot::ZERO, false, false),
        (5, Some(5), Ballot::ZERO, false, false),
        (5, Some(5), OLD, true, false),
        // Only the log says which is later, whatever the numbers are.
        (7, Some(5), Ballot::ZERO, false, false),
        (5, Some(7), Ballot::ZERO, false, false),
        (7, Some(5), OLD, false, true),
        (5, Some(7), OLD, false, true),
        (0, Some(6), Ballot::ZERO, false, true),
        (0, Some(6), OLD, false, true),
    ] {
        let mut one = of_incarnation(own, readmitted, promised);
        let case = format!("{own} {readmitted:?} {promised}");
        assert_eq!(one.replica.may_promise(), admitted, "{case}");
        assert_eq!(one.replica.is_superseded(), superseded, "{case}");
        assert_eq!(one.replica.incarnation(), Incarnation(own), "{case}");
        one.tick();
        // A remnant asks for nothing: zero is what no leader readmits.
        let readmission_incarnation = Incarnation(if superseded { 0 } else { own });
        let asks = HeartbeatRole::Readmitting {
            incarnation: readmission_incarnation,
        };
        assert_eq!(one.role() == asks, !admitted, "{case}");
        // Without a vote it answers nothing, and does not stand either.
        let answers = one.receive(3, prepare(NEW));
        assert_eq!(!answers.is_empty(), admitted, "{case}");
        assert_eq!(
            one.count(metrics::VOTES_WITHHELD),
            u64::from(!admitted),
            "{case}"
        );
        one.at(1_000).hear_all();
        one.tick();
        assert_eq!(one.count(metrics::ELECTIONS), u64::from(admitted), "{case}");
    }
}

#[test]
fn without_a_vote_it_accepts_nothing_but_hears_what_is_chosen() {
    let mut one = One::restarted(config(3), Incarnation(5), |_, _| {});
    for _ in 0..2 {
        assert_eq!(one.receive(2, accept(OLD, 1, 4, value("a"))), []);
    }
    assert_eq!(one.count(metrics::VOTES_WITHHELD), 2);
    assert_eq!(
        (one.records.len(), one.replica.promised()),
        (0, Ballot::ZERO)
    );
    one.at(200)
        .receive(2, heartbeat(OLD, HeartbeatRole::Follower, 4));
    assert_eq!(one.tick(), [to(&[2], fetch(1, 4))]);
}

#[test]
fn it_takes_part_from_the_word_of_a_leader_that_its_readmission_is_chosen() {
    let mut one = of_incarnation(7, Some(7), Ballot::ZERO);
    one.receive(3, leading(NEW, 2));
    assert!(!one.replica.may_promise());
    one.receive(3, leading(NEW, 3));
    assert!(one.replica.may_promise());
    let records = [Record::Promised { ballot: NEW }];
    assert_eq!(one.records, records);
    assert_eq!(one.replica.promised(), NEW);
    // That was it: the next leader's ballot is promised when it is asked for.
    one.receive(2, leading(ballot(5, 2), 3));
    assert_eq!(one.records, records);
}

#[test]
fn nobody_else_starts_with_a_leaders_ballot() {
    for (own, readmitted) in [(0, None), (7, None), (7, Some(8)), (0, Some(8))] {
        let mut one = of_incarnation(own, readmitted, Ballot::ZERO);
        one.receive(3, leading(NEW, 3));
        assert_eq!(one.records, [], "{own} {readmitted:?}");
        assert_eq!(one.replica.promised(), Ballot::ZERO);
    }
}

/// Of replica 3 or another, which holds every slot up to `held`.
fn readmitting_at(incarnation: u64, held: u64) -> Message {
    let incarnation = Incarnation(incarnation);
    heartbeat(
        Ballot::ZERO,
        HeartbeatRole::Readmitting { incarnation },
        held,
    )
}

fn readmitting(incarnation: u64) -> Message {
    readmitting_at(incarnation, 0)
}

#[test]
fn a_readmission_under_the_number_of_a_clock_of_2099_locks_nobody_out() {
    let (mut one, own) = One::established(config(3));
    let microseconds_in_2099 = 4_070_908_800_000_000;
    for (index, incarnation) in [microseconds_in_2099, 5, u64::MAX, 1]
        .into_iter()
        .enumerate()
    {
        let slot = index as u64 + 2;
        let value = readmission(3, incarnation).encode();
        assert_eq!(
            one.receive(3, readmitting_at(incarnation, slot - 1)),
            [to(&[2], accept(own, slot, slot - 1, value))]
        );
        one.receive(2, accepted(own, slot));
    }
    assert_eq!(one.count(metrics::READMISSIONS_PROPOSED), 4);
}

#[test]
fn a_late_question_of_a_former_life_readmits_nobody() {
    let (mut one, own) = One::established(config(3));
    assert_eq!(one.receive(3, readmitting(9)).len(), 1);
    // Not while another one is open.
    assert_eq!(one.receive(3, readmitting(7)), []);
    one.receive(2, accepted(own, 2));
    // Not without the slot that readmitted the present life.
    assert_eq!(one.receive(3, readmitting_at(7, 1)), []);
    assert_eq!(one.receive(3, readmitting_at(9, 2)), []);
    // A new disk gets that slot first, and then asks again.
    assert_eq!(one.receive(3, readmitting_at(7, 2)).len(), 1);
}

#[test]
fn one_that_has_to_get_back_to_its_own_readmission_is_not_superseded() {
    let lost_slot_3 = |own| {
        One::restarted(config(3), Incarnation(own), |replay, out| {
            learn(replay, out, 1, value("a"));
            learn(replay, out, 2, readmission(1, 5).encode());
            replay.promise(OLD);
            replay.hole(Slot(3));
        })
    };
    let mut one = lost_slot_3(7);
    assert!(!one.replica.is_superseded());
    one.tick();
    let incarnation = Incarnation::FOUNDING;
    assert_eq!(one.role(), HeartbeatRole::Readmitting { incarnation });
    // A founding member comes before any readmission.
    assert!(lost_slot_3(0).replica.is_superseded());
}

#[test]
fn a_leader_proposes_a_readmission_once() {
    let (mut one, own) = One::established(config(3));
    // Nothing was lost by a founding member.
    assert_eq!(one.receive(3, readmitting(0)), []);
    let proposed = one.receive(3, readmitting(7));
    let value = readmission(3, 7).encode();
    assert_eq!(proposed, [to(&[2], accept(own, 2, 1, value))]);
    assert_eq!(one.receive(3, readmitting(7)), []);
    one.receive(2, accepted(own, 2));
    // Nor once it is chosen.
    assert_eq!(one.receive(3, readmitting_at(7, 2)), []);
    assert_eq!(one.count(metrics::READMISSIONS_PROPOSED), 1);
    one.receive(3, readmitting_at(8, 2));
    assert_eq!(one.count(metrics::READMISSIONS_PROPOSED), 2);
    // Such a replica is no link that anyone could rely on.
    one.at(250)
        .receive(2, heartbeat(own, HeartbeatRole::Follower, 2));
    one.at(310).receive(3, readmitting(8));
    let heard_from = one.told.as_ref().map(|told| told.heard_from);
    assert_eq!(heard_from, Some(set(&[1, 2])));
}

#[test]
fn who_does_not_serve_readmits_nobody() {
    let (mut one, own) = One::elected(config(3));
    assert_eq!(one.receive(3, readmitting(7)), []);
    one.receive(2, accepted(own, 1));
    assert_eq!(one.receive(3, readmitting(7)).len(), 1);
    let mut follower = One::new(config(3));
    assert_eq!(follower.receive(3, readmitting(7)), []);
}

/// Otherwise a deposed leader could leave it above the readmission of a later disk.
#[test]
fn a_readmission_waits_until_every_slot_before_it_is_chosen_and_no_command_overtakes_it() {
    let (mut one, own) = One::established(config(3));
    one.step(Input::Entry(request(9).into()));
    one.receive(3, readmitting(7));
    one.step(Input::Entry(request(9).into()));
    assert_eq!(one.count(metrics::PROPOSALS), 2);
    let sent = one.receive(2, accepted(own, 2));
    let proposal = accept(own, 3, 2, readmission(3, 7).encode());
    assert_eq!(sent[0].message, proposal);
    assert_eq!(one.count(metrics::PROPOSALS), 4, "the command follows");
}

#[test]
fn a_second_new_disk_is_readmitted_after_such_a_wait_too() {
    let (mut one, own) = One::established(config(3));
    one.receive(3, readmitting(9));
    one.receive(2, accepted(own, 2));
    one.step(Input::Entry(request(9).into()));
    one.receive(3, readmitting_at(7, 2));
    one.receive(2, accepted(own, 3));
    assert_eq!(one.count(metrics::READMISSIONS_PROPOSED), 2);
}

#[test]
fn a_readmission_waits_for_the_disk_like_any_proposal() {
    let mut config = config(5);
    config.timers.disk_stall_ns = u64::MAX;
    let mut one = One::new(config);
    let own = one.stand();
    for peer in [2, 3] {
        one.receive(peer, promise(own, 0, &[]));
    }
    let acknowledge = |one: &mut One| {
        let proposed = one.count(metrics::PROPOSALS);
        for peer in [2, 3, 4] {
            one.receive(peer, accepted(own, proposed));
        }
    };
    acknowledge(&mut one);
    one.disk_hangs = true;
    for _ in 0..UNSYNCED_BYTES_MAX / (512 << 10) {
        one.step(Input::Entry(request(512 << 10).into()));
        acknowledge(&mut one);
    }
    assert_eq!(one.receive(5, readmitting(7)), []);
    assert_eq!(one.disk().len(), 1);
}

#[test]
fn the_last_replica_of_the_largest_cluster_can_be_readmitted() {
    let mut members = synod_engine::members::Members::founding(15);
    members.note(Slot(4), &readmission(15, 9).encode());
    assert_eq!(members.incarnation(ReplicaId(15)), Incarnation(9));
    assert_eq!(members.since(ReplicaId(15)), Slot(4));
}
