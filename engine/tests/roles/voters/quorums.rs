//! Changes after which no quorum would work.

use super::*;

/// It has fetched everything, but only into its memory.
#[test]
fn a_replica_whose_disk_hangs_is_not_added_if_a_quorum_would_need_it() {
    let (mut one, ballot) = with_a_fourth();
    let Message::Heartbeat(mut hangs) = joining(1) else {
        unreachable!("it is a heartbeat");
    };
    (hangs.stored, hangs.unsynced_bytes) = (Slot::ZERO, 100);
    one.receive(4, Message::Heartbeat(hangs.clone()));
    one.receive(4, Message::Heartbeat(hangs));
    one.step(Input::PeerGone(TWO));
    let (after, connected) = (4, 2);
    let refusal = VoterRefusal::Disconnected { after, connected };
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Err(refusal));
    one.receive(2, heartbeat(ballot, HeartbeatRole::Follower, 1));
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Ok(add(4)));
    one.step(Input::PeerGone(TWO));
    one.receive(4, joining(1));
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Ok(add(4)));
}

/// It is heard, but the two that would remain could choose nothing.
#[test]
fn no_replica_is_removed_if_the_rest_would_need_one_whose_disk_hangs() {
    let (mut one, ballot) = One::established(config(3));
    let follows = heartbeat(ballot, HeartbeatRole::Follower, 1);
    let Message::Heartbeat(mut hangs) = follows.clone() else {
        unreachable!("it is a heartbeat");
    };
    hangs.unsynced_bytes = 100;
    for _ in 0..3 {
        one.now += one.config.timers.election_timeout_ns / 2;
        one.receive(2, follows.clone());
        one.receive(3, Message::Heartbeat(hangs.clone()));
    }
    let (after, connected) = (2, 1);
    for needed in [TWO, ME] {
        let refusal = VoterRefusal::Disconnected { after, connected };
        assert_eq!(ask(&one, VoterRequest::Remove(needed)), Err(refusal));
    }
    let removal = ask(&one, VoterRequest::Remove(ReplicaId(3)));
    assert_eq!(removal, Ok(VoterChange::Remove(ReplicaId(3))));
}

#[test]
fn a_leader_that_lacks_a_link_leaves_its_own_removal_to_a_successor() {
    let (mut one, ballot) = One::established(config(3));
    one.now += one.config.timers.election_timeout_ns;
    one.receive(2, heartbeat(ballot, HeartbeatRole::Follower, 1));
    let refusal = ask(&one, VoterRequest::Remove(ME)).expect_err("it leads");
    let known_by_clients = "replica 1 leads: transfer the leadership first";
    assert_eq!(refusal.to_string(), known_by_clients);
}

#[test]
fn quorums_that_would_miss_each_other_allow_no_change() {
    let mut config = config(4);
    config.quorums = Quorums {
        replicas: 4,
        prepare: 3,
        accept: 2,
    };
    let mut one = One::new(config);
    let ballot = one.stand();
    one.receive(2, promise(ballot, 0, &[]));
    one.receive(3, promise(ballot, 0, &[]));
    one.receive(2, accepted(ballot, 1));
    one.receive(5, joining(1));
    let refusal = VoterRefusal::Quorums {
        before: 4,
        after: 5,
    };
    let add = VoterRequest::Add(ReplicaId(5));
    assert_eq!(ask(&one, add), Err(refusal));
}

#[test]
fn a_leader_stays_while_it_hears_the_replica_that_it_has_added_and_needs() {
    let mut one = One::new(config(1));
    one.at(1_000).tick();
    one.receive(2, joining(0));
    change(&mut one, VoterRequest::Add(TWO));
    for ms in (1_000..1_600).step_by(30) {
        one.at(ms).receive(2, joining(1));
        one.tick();
        assert!(one.replica.leads(), "at {ms} ms");
    }
    one.at(1_900).input(Input::Paused { gap_ns: 330 * MS });
    one.tick();
    assert!(one.replica.leads(), "after a pause of its own");
}

#[test]
fn it_does_not_stay_if_the_two_of_them_are_no_quorum() {
    let (mut one, ballot) = with_a_fourth();
    change(&mut one, VoterRequest::Add(FOUR));
    one.receive(2, accepted(ballot, 2));
    for _ in 0..12 {
        one.at(one.now / MS + 30).receive(4, joining(1));
        one.tick();
    }
    assert!(!one.replica.leads());
}
