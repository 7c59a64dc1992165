//! A disk of before that is put back, from a copy, after its replica was readmitted with another one: what it says counts
//! for nobody.

use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, Incarnation, ReplicaId, Slot};
use synod_engine::message::{Chosen, HeartbeatRole, Message, Record};
use synod_engine::metrics;
use synod_engine::replica::Input;

use super::ballot;
use super::one::{One, accept, accepted, config, heartbeat, leading, promise, request, to, value};
use super::readmission::{of_incarnation, readmission};

/// The slot that readmits replica 3.
const READMITTED: u64 = 2;

/// A leader of three whose replica 3 was readmitted.
fn leader() -> (One, Ballot) {
    let (mut one, own) = One::established(config(3));
    let role = HeartbeatRole::Readmitting {
        incarnation: Incarnation(7),
    };
    one.receive(3, heartbeat(Ballot::ZERO, role, 0));
    one.receive(2, accepted(own, READMITTED));
    assert_eq!(one.replica.commit_index(), Slot(READMITTED));
    (one, own)
}

/// The same message of a replica that says that it takes part since `slot`.
fn since(slot: u64, mut message: Message) -> Message {
    match &mut message {
        Message::Accepted(accepted) => accepted.member_since = Slot(slot),
        Message::Heartbeat(heartbeat) => heartbeat.member_since = Slot(slot),
        other => panic!("{other:?} does not tell"),
    }
    message
}

#[test]
fn a_disk_of_before_acknowledges_nothing() {
    let (mut one, own) = leader();
    let next = READMITTED + 1;
    one.step(Input::Entry(request(10).into()));
    one.receive(3, since(0, accepted(own, next)));
    assert_eq!(one.replica.commit_index(), Slot(READMITTED));
    assert_eq!(one.count(metrics::FORMER_LIVES_IGNORED), 1);
    one.receive(3, since(READMITTED, accepted(own, next)));
    assert_eq!(one.replica.commit_index(), Slot(next));
    assert_eq!(one.count(metrics::FORMER_LIVES_IGNORED), 1);
}

/// While this leader stood still, another one has removed replica 3 and added it with an empty disk, which has promised nothing.
#[test]
fn a_disk_of_a_time_that_the_leader_does_not_know_acknowledges_nothing() {
    let (mut one, own) = One::established(config(3));
    one.step(Input::Change(VoterChange::Remove(ReplicaId(3))));
    one.receive(3, since(2, accepted(own, 2)));
    assert_eq!(one.replica.commit_index(), Slot(1));
}

#[test]
fn a_disk_of_before_makes_no_quorum_for_a_leader() {
    for (said, leads) in [(0, false), (READMITTED, true)] {
        let (mut one, own) = leader();
        for ms in [100, 200, 300, 400] {
            let following = heartbeat(own, HeartbeatRole::Follower, READMITTED);
            one.at(ms).receive(3, since(said, following));
            one.tick();
        }
        assert_eq!(one.replica.serves(), leads, "{said}");
    }
}

#[test]
fn nobody_stands_on_the_strength_of_a_disk_of_before() {
    for (said, stands) in [(0, 0), (3, 1)] {
        // Its log readmits replica 3 in slot 3.
        let mut one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
            for (slot, value) in (1..).zip([value("a"), value("b"), readmission(3, 7).encode()]) {
                let slot = Slot(slot);
                replay.record(Record::Chosen { slot, value }, out);
            }
        });
        let searching = heartbeat(Ballot::ZERO, HeartbeatRole::Leaderless, 3);
        one.at(1_000).receive(3, since(said, searching));
        one.tick();
        assert_eq!(one.count(metrics::ELECTIONS), stands, "{said}");
    }
}

#[test]
fn each_life_says_since_when_it_takes_part_and_a_life_that_is_over_claims_nothing() {
    let leaders = ballot(2, 3);
    for (own, readmitted, member_since) in [(0, None, 0), (7, Some(7), 3), (0, Some(7), 0)] {
        let mut one = of_incarnation(own, readmitted, ballot(1, 2));
        let case = format!("{own} {readmitted:?}");
        one.receive(3, leading(leaders, 3));
        let told = one.told.as_ref().map(|told| told.member_since);
        assert_eq!(told, Some(Slot(member_since)), "{case}");
        if own == 0 && readmitted.is_some() {
            continue;
        }
        let next = one.replica.commit_index().0 + 1;
        let answers = one.receive(3, accept(leaders, next, next - 1, value("next")));
        let acknowledged = since(member_since, accepted(leaders, next));
        assert_eq!(answers, [to(&[3], acknowledged)], "{case}");
    }
}

/// What it acknowledged before it heard of the readmission, and had not sent yet, does not leave as of the present life.
#[test]
fn what_a_disk_of_before_still_holds_back_counts_as_its_own() {
    let mut one = of_incarnation(0, None, Ballot::ZERO);
    let leaders = ballot(2, 3);
    one.disk_hangs = true;
    one.receive(3, accept(leaders, 3, 2, readmission(1, 7).encode()));
    one.receive(3, accept(leaders, 4, 3, value("next")));
    assert!(one.replica.is_superseded());
    let released = one.disk();
    let acknowledged = since(0, accepted(leaders, 4));
    assert!(released.contains(&to(&[3], acknowledged)), "{released:?}");
    let promised = promise(leaders, 0, &[]);
    assert!(!released.contains(&to(&[3], promised)));
}

#[test]
fn a_candidate_that_fetches_its_own_readmission_does_not_lead() {
    let mut one = of_incarnation(0, None, ballot(1, 2));
    let own = one.at(1_000).stand();
    for peer in [2, 3] {
        one.receive(peer, promise(own, 3, &[]));
    }
    let (from, values) = (Slot(3), vec![readmission(1, 7).encode()]);
    one.receive(2, Message::Chosen(Chosen { from, values }));
    assert!(one.replica.is_superseded());
    assert_eq!(one.count(metrics::LEADERSHIPS), 0);
}
