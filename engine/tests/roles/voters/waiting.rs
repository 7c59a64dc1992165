//! Changes and readmissions that wait for open slots, and for each other.

use super::*;

/// Otherwise a deposed leader could leave it above slots that later ones fill with other changes.
#[test]
fn a_change_waits_until_every_slot_before_it_is_chosen_and_no_command_overtakes_it() {
    let (mut one, ballot) = with_a_fourth();
    one.step(Input::Entry(request(9).into()));
    change(&mut one, VoterRequest::Add(FOUR));
    one.step(Input::Entry(request(9).into()));
    assert_eq!(one.count(metrics::PROPOSALS), 2);
    let next = VoterRequest::Remove(ReplicaId(3));
    assert_eq!(ask(&one, next), Err(VoterRefusal::Busy));
    let proposal = accept(ballot, 3, 2, add(4).encode());
    assert_eq!(one.receive(2, accepted(ballot, 2)), [to(&[2, 3], proposal)]);
}

/// Without the third, the second could never be readmitted.
#[test]
fn a_change_that_still_waits_is_given_up_when_another_voter_has_lost_its_disk() {
    let removal = VoterChange::Remove(ReplicaId(3)).encode();
    for (emptied, next) in [(2, readmission(2, 77).encode()), (3, removal)] {
        let (mut one, ballot) = with_a_fourth();
        one.step(Input::Entry(request(9).into()));
        change(&mut one, VoterRequest::Remove(ReplicaId(3)));
        one.receive(emptied, joining(0));
        let sent = one.receive(5 - emptied, accepted(ballot, 2));
        assert_eq!(sent[0].message, accept(ballot, 3, 2, next), "{emptied}");
    }
}

#[test]
fn no_change_is_taken_on_while_a_readmission_waits() {
    let (mut one, _) = with_a_fourth();
    one.step(Input::Entry(request(9).into()));
    one.receive(2, joining(0));
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Err(VoterRefusal::Busy));
}

#[test]
fn no_readmission_is_proposed_above_an_open_change() {
    let (mut one, ballot) = with_a_fourth();
    change(&mut one, VoterRequest::Add(FOUR));
    one.receive(2, joining(0));
    assert_eq!(one.count(metrics::READMISSIONS_PROPOSED), 0);
    one.receive(3, accepted(ballot, 2));
    assert_eq!(one.count(metrics::READMISSIONS_PROPOSED), 1);
}

/// It can't be readmitted before it has fetched the slot that gave it its last vote.
#[test]
fn the_same_holds_for_a_voter_that_has_been_readmitted_before() {
    let (mut one, ballot) = with_a_fourth();
    one.receive(2, joining(1));
    one.receive(3, accepted(ballot, 2));
    let Message::Heartbeat(mut votes) = heartbeat(ballot, HeartbeatRole::Follower, 2) else {
        unreachable!("it is a heartbeat");
    };
    votes.member_since = Slot(2);
    one.receive(2, Message::Heartbeat(votes));
    one.step(Input::Entry(request(9).into()));
    change(&mut one, VoterRequest::Remove(ReplicaId(3)));
    let incarnation = Incarnation(78);
    let role = HeartbeatRole::Readmitting { incarnation };
    one.receive(2, heartbeat(Ballot::ZERO, role, 0));
    one.receive(3, accepted(ballot, 3));
    assert_eq!(one.replica.commit_index(), Slot(3));
    assert!(!one.replica.is_changing_voters());
}

#[test]
fn a_change_that_still_waits_is_given_up_when_a_replica_that_it_needs_has_ended() {
    let removal = VoterRequest::Remove(ReplicaId(3));
    for (asked, ended) in [(removal, TWO), (VoterRequest::Add(FOUR), FOUR)] {
        let (mut one, ballot) = with_a_fourth();
        one.step(Input::Entry(request(9).into()));
        change(&mut one, asked);
        one.step(Input::PeerGone(ended));
        one.receive(3, accepted(ballot, 2));
        assert_eq!(one.replica.commit_index(), Slot(2));
        assert!(!one.replica.is_changing_voters(), "{asked:?}");
    }
}

/// It sends such heartbeats all the time, and the change was checked without it.
#[test]
fn a_voter_that_has_long_been_without_its_disk_keeps_no_change_from_being_made() {
    let (mut one, ballot) = with_a_fourth();
    one.receive(2, joining(1));
    one.receive(3, accepted(ballot, 2));
    one.now += one.config.timers.election_timeout_ns;
    one.input(Input::Message {
        from: ReplicaId(3),
        message: heartbeat(ballot, HeartbeatRole::Follower, 2),
    });
    one.receive(4, joining(2));
    one.step(Input::Entry(request(9).into()));
    change(&mut one, VoterRequest::Add(FOUR));
    let incarnation = Incarnation(78);
    let role = HeartbeatRole::Readmitting { incarnation };
    one.receive(2, heartbeat(Ballot::ZERO, role, 0));
    let sent = one.receive(3, accepted(ballot, 3));
    assert_eq!(sent[0].message, accept(ballot, 4, 3, add(4).encode()));
}
