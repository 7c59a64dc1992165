//! The first start of a replica, and one that only looks like it because its disk was emptied.

use synod_engine::entry::{Entry, Readmission, VoterChange};
use synod_engine::ids::{Ballot, Incarnation, ReplicaId, ReplicaSet, Slot, Time};
use synod_engine::message::{Accept, HeartbeatRole, Known, Message, Record, Value};
use synod_engine::metrics;
use synod_engine::output::Output;
use synod_engine::replica::Input;

use super::ballot;
use super::one::{ME, One, chosen, config, heartbeat, leading, prepare, set, value};
use super::readmission::readmission;

const LEADERS: Ballot = Ballot {
    round: 1,
    replica: ReplicaId(3),
};
/// By which the disk knows that it has a vote.
const VOTE: Record = Record::Promised {
    ballot: Ballot {
        round: 0,
        replica: ME,
    },
};

fn arriving(replicas: u8) -> One {
    let mut one = One::new(config(replicas));
    one.replica.begin_as_newcomer(Time(0));
    one.tick();
    assert_eq!(one.role(), HeartbeatRole::Newcomer);
    one
}

fn known(took_part: bool, commit_index: u64) -> Message {
    Message::Known(Known {
        took_part,
        commit_index: Slot(commit_index),
    })
}

fn has_a_vote(one: &mut One) -> bool {
    let asked = prepare(ballot(9, 3));
    let answers = !one.receive(3, asked).is_empty();
    assert_eq!(answers, one.replica.may_promise());
    answers
}

#[test]
fn a_newcomer_votes_once_everybody_answered_that_nobody_knows_it() {
    let mut one = arriving(3);
    assert!(!has_a_vote(&mut one));
    one.receive(2, known(false, 0));
    one.receive(2, known(false, 0));
    assert!(!has_a_vote(&mut one));
    one.receive(3, known(false, 0));
    assert_eq!(one.records, [VOTE]);
    one.tick();
    assert_eq!(one.role(), HeartbeatRole::Leaderless);
    assert!(has_a_vote(&mut one));
}

#[test]
fn where_nothing_is_chosen_a_quorum_waits_for_the_others_only_for_a_while() {
    let mut one = arriving(3);
    one.receive(2, known(false, 0));
    one.at(4_499).tick();
    assert!(!has_a_vote(&mut one));
    one.at(4_500).tick();
    assert!(has_a_vote(&mut one));
    // But a quorum it takes.
    let mut one = arriving(5);
    one.receive(2, known(false, 0));
    one.at(60_000).tick();
    assert!(!has_a_vote(&mut one));
    one.receive(3, known(false, 0));
    assert!(has_a_vote(&mut one));
}

#[test]
fn where_something_is_chosen_it_needs_somebody_of_each_quorum_and_what_they_hold() {
    let mut one = arriving(3);
    one.receive(2, known(false, 2));
    one.at(60_000).tick();
    assert!(!has_a_vote(&mut one));
    one.receive(3, known(false, 1));
    assert!(!has_a_vote(&mut one));
    // It learns like anybody else, but acknowledges nothing.
    one.receive(3, leading(LEADERS, 2));
    one.receive(3, chosen(1, &["a", "b"]));
    assert!(one.records.contains(&VOTE));
    assert!(has_a_vote(&mut one));
    // Of five, three others are in every quorum of three that it may have been part of.
    let mut one = arriving(5);
    one.at(60_000).tick();
    one.receive(2, known(false, 2));
    one.receive(3, leading(LEADERS, 2));
    one.receive(3, chosen(1, &["a", "b"]));
    for (peer, has) in [(2, false), (3, false), (4, true)] {
        one.receive(peer, known(false, 0));
        one.receive(peer, known(false, 7));
        assert_eq!(one.replica.may_promise(), has, "{peer}");
    }
}

#[test]
fn one_that_is_known_never_votes_and_says_who_knows_it() {
    let mut one = arriving(3);
    one.receive(2, known(false, 0));
    assert_eq!(one.replica.recognised_by(), None);
    one.receive(3, known(true, 0));
    one.receive(3, known(false, 0));
    assert_eq!(one.replica.recognised_by(), Some(ReplicaId(3)));
    one.at(60_000).tick();
    assert!(!has_a_vote(&mut one));
    assert_eq!(one.records, []);
}

/// It may be far away, or be waiting to dial again.
#[test]
fn emptied_disks_found_no_second_cluster_before_the_only_survivor_can_answer() {
    for survivor in [3, 5] {
        let mut one = arriving(survivor);
        for emptied in 2..survivor {
            one.receive(emptied, known(false, 0));
        }
        one.at(2_000).tick();
        one.receive(survivor, known(true, 9));
        assert_eq!(one.replica.recognised_by(), Some(ReplicaId(survivor)));
        assert_eq!(one.records, []);
    }
}

#[test]
fn nobody_hears_of_a_vote_before_the_disk_knows_of_it() {
    let mut one = arriving(3);
    one.disk_hangs = true;
    one.receive(2, known(false, 0));
    one.receive(3, known(false, 0));
    one.at(100).tick();
    assert_eq!(
        (one.records.len(), one.role()),
        (1, HeartbeatRole::Newcomer)
    );
    assert!(!one.replica.may_promise());
    one.disk_hangs = false;
    one.disk();
    assert!(has_a_vote(&mut one));
}

#[test]
fn only_a_founding_member_without_a_promise_that_is_not_alone_asks() {
    let arrives = |replicas, incarnation, replayed: &[Record]| {
        let incarnation = Incarnation(incarnation);
        let mut one = One::restarted(config(replicas), incarnation, |replay, out| {
            for record in replayed {
                replay.record(record.clone(), out);
            }
        });
        one.replica.begin_as_newcomer(Time(0));
        one.tick();
        one.told
            .is_some_and(|told| told.role == HeartbeatRole::Newcomer)
    };
    assert!(arrives(3, 0, &[]));
    assert!(!arrives(1, 0, &[]));
    assert!(!arrives(3, 7, &[]));
    assert!(!arrives(3, 0, &[VOTE]));
    // What it only fetched gives it no vote: it may have died before it had one.
    let fetched = Record::Chosen {
        slot: Slot(1),
        value: value("a"),
    };
    assert!(arrives(3, 0, &[fetched]));
}

/// Its cluster may have grown, as after the restore of a backup.
#[test]
fn the_only_founder_gives_the_peers_that_it_was_told_of_time_to_answer() {
    let mut grown = config(1);
    grown.peers = ReplicaSet::first(3);
    let mut one = One::restarted(grown, Incarnation::FOUNDING, |_, _| {});
    one.replica.begin_as_newcomer(Time(0));
    one.at(4_000).tick();
    assert_eq!(one.records, []);
    one.at(5_000).tick();
    assert_eq!(one.records.first(), Some(&VOTE));
}

#[test]
fn replicas_that_are_no_founders_are_waited_for_and_make_no_quorum() {
    for (answering, ms, may_vote) in [
        (&[2, 3][..], 1_000, false),
        (&[2, 3, 4, 5], 1_000, true),
        (&[4, 5], 5_000, false),
        (&[2, 4, 5], 5_000, true),
    ] {
        let mut grown = config(3);
        grown.peers = ReplicaSet::first(5);
        let mut one = One::new(grown);
        one.replica.begin_as_newcomer(Time(0));
        for from in answering {
            one.at(ms).receive(*from, known(false, 0));
        }
        assert_eq!(one.records.contains(&VOTE), may_vote, "{answering:?}");
    }
}

fn ask(one: &mut One, from: u8) -> (bool, u64) {
    let sent = one.receive(from, heartbeat(Ballot::ZERO, HeartbeatRole::Newcomer, 0));
    let [outgoing] = &sent[..] else {
        panic!("one answer, not {sent:?}");
    };
    let Message::Known(known) = outgoing.message else {
        panic!("an answer, not {sent:?}");
    };
    assert_eq!(outgoing.to, set(&[from]));
    (known.took_part, known.commit_index.0)
}

#[test]
fn a_peer_knows_whom_it_heard_with_a_vote() {
    let mut one = One::new(config(3));
    assert_eq!(ask(&mut one, 2), (false, 0));
    // Questions tell of no vote.
    assert_eq!(ask(&mut one, 2), (false, 0));
    one.at(30).tick();
    assert_eq!(
        one.told.as_ref().map(|told| told.heard_from),
        Some(set(&[1]))
    );
    one.receive(2, heartbeat(Ballot::ZERO, HeartbeatRole::Leaderless, 0));
    assert_eq!(ask(&mut one, 2), (true, 0));
    assert_eq!(ask(&mut one, 3), (false, 0));
    assert_eq!(one.count(metrics::NEWCOMERS_REFUSED), 1);
}

#[test]
fn a_peer_knows_who_took_part_from_its_own_disk() {
    let restarted = |replicas, replayed: Vec<Record>| {
        One::restarted(config(replicas), Incarnation::FOUNDING, |replay, out| {
            for record in replayed {
                replay.record(record, out);
            }
        })
    };
    let learnt = |value: Value| Record::Chosen {
        slot: Slot(1),
        value,
    };
    // Something is chosen, by whomever.
    let mut one = restarted(3, vec![learnt(value("a"))]);
    assert_eq!(
        (ask(&mut one, 2), ask(&mut one, 3)),
        ((false, 1), (false, 1))
    );
    // By everybody.
    let mut one = restarted(2, vec![learnt(value("a"))]);
    assert_eq!(ask(&mut one, 2), (true, 1));
    // Readmitted.
    let readmission = Readmission {
        replica: ReplicaId(2),
        incarnation: Incarnation(5),
    };
    let mut one = restarted(3, vec![learnt(readmission.encode())]);
    assert_eq!(
        (ask(&mut one, 2), ask(&mut one, 3)),
        ((true, 1), (false, 1))
    );
    // Stood, or led.
    let mut one = restarted(3, vec![Record::Promised { ballot: LEADERS }]);
    assert_eq!(
        (ask(&mut one, 2), ask(&mut one, 3)),
        ((false, 0), (true, 0))
    );
}

#[test]
fn a_replica_without_a_leader_turns_to_whoever_connects() {
    let mut one = One::new(config(3));
    let (later, mut out) = (ReplicaId(7), Output::default());
    one.replica.step(Time(0), Input::LinkReady(later), &mut out);
    out.clear();
    let later_on = Time(one.config.timers.heartbeat_ns);
    one.replica.step(later_on, Input::Deadline, &mut out);
    one.replica.flush(later_on, &mut out);
    assert!(out.messages.iter().any(|sent| sent.to.contains(later)));
}

#[test]
fn a_leader_makes_itself_known_to_whoever_connects() {
    let (mut one, _) = One::established(config(3));
    let (removed, mut out) = (ReplicaId(7), Output::default());
    one.replica
        .step(Time(one.now), Input::LinkReady(removed), &mut out);
    assert!(out.messages.iter().any(|sent| sent.to.contains(removed)));
}

#[test]
fn the_only_founder_gives_up_when_it_hears_a_member_that_it_has_never_added() {
    let Message::Heartbeat(mut of_member) = heartbeat(Ballot::ZERO, HeartbeatRole::Leaderless, 0)
    else {
        unreachable!("it is a heartbeat");
    };
    of_member.member_since = Slot(1);
    let addition = Record::Accepted(Accept {
        ballot: ballot(1, 1),
        slot: Slot(1),
        commit_index: Slot::ZERO,
        value: Entry::Change(VoterChange::Add(readmission(2, 77))).alone(),
    });
    // This one has crashed before it could record that the addition is chosen.
    let mut restarted = One::restarted(config(1), Incarnation::FOUNDING, |replay, out| {
        replay.record(addition, out);
    });
    restarted.receive(2, Message::Heartbeat(of_member.clone()));
    assert_eq!(restarted.replica.recognised_by(), None);
    let mut wiped = One::new(config(1));
    wiped.at(1_000).tick();
    wiped.receive(2, Message::Heartbeat(of_member));
    assert_eq!(wiped.replica.recognised_by(), Some(ReplicaId(2)));
    assert!(!wiped.replica.leads() && !wiped.replica.may_promise());
}
