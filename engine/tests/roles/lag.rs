//! Replicas that lack few slots, but long ones.

use synod_engine::ids::{Ballot, ReplicaId, Time};
use synod_engine::message::HeartbeatRole;
use synod_engine::metrics;
use synod_engine::replica::{Input, VoterRefusal};
use synod_engine::wire::client::{TransferRefusal, VoterRequest};

use super::ballot;
use super::one::{MS, One, accept, accepted, config, heartbeat, leading, request};
use super::voters::{ask, joining, with_a_fourth};

const THREE: ReplicaId = ReplicaId(3);
const FOUR: ReplicaId = ReplicaId(4);

/// A leader that has chosen 25 MB in the slots up to 101 with replica 2, while 3 and 4 stayed at slot 1.
fn ahead_of_two() -> (One, Ballot) {
    let (mut one, own) = with_a_fourth();
    for slot in 2..=101 {
        one.step(Input::Entry(request(250_000).into()));
        one.receive(2, accepted(own, slot));
    }
    (one, own)
}

#[test]
fn no_change_of_members_makes_a_quorum_wait_for_them() {
    let (mut one, own) = ahead_of_two();
    let (add, remove) = (VoterRequest::Add(FOUR), VoterRequest::Remove(ReplicaId(2)));
    let behind = |replica| {
        Some(VoterRefusal::Behind {
            replica,
            slots: 100,
        })
    };
    assert_eq!(ask(&one, add).err(), behind(FOUR));
    assert_eq!(ask(&one, remove).err(), behind(THREE));
    assert_eq!(ask(&one, VoterRequest::Remove(THREE)).err(), None);

    one.receive(4, joining(50));
    assert_eq!(ask(&one, add).err(), None);
    one.receive(4, joining(1));
    one.receive(3, heartbeat(own, HeartbeatRole::Follower, 50));
    assert_eq!(ask(&one, add).err(), None);
    assert_eq!(ask(&one, remove).err(), None);
}

#[test]
fn no_leader_hands_over_to_them() {
    let (mut one, own) = ahead_of_two();
    let successor = |one: &One, to| one.replica.successor(Time(one.now), to);
    assert_eq!(successor(&one, Some(THREE)), Err(TransferRefusal::Behind));
    // Its last heartbeat is as old as that of replica 3.
    assert_eq!(successor(&one, None), Ok(ReplicaId(2)));
    one.receive(3, heartbeat(own, HeartbeatRole::Follower, 50));
    assert_eq!(successor(&one, Some(THREE)), Ok(THREE));
}

#[test]
fn their_candidacy_does_not_keep_a_quorum_from_electing_another() {
    for (held, stands) in [(1, true), (50, false)] {
        let (mut one, old) = (One::new(config(5)), ballot(1, 2));
        for slot in 1..=100 {
            one.receive(2, accept(old, slot, slot - 1, vec![0; 250_000].into()));
        }
        one.receive(2, leading(old, 100));
        for _ in 0..40 {
            one.now += 30 * MS;
            one.receive(5, heartbeat(ballot(2, 5), HeartbeatRole::Candidate, held));
            for peer in [3, 4] {
                one.receive(peer, heartbeat(old, HeartbeatRole::Leaderless, 100));
            }
            one.tick();
        }
        assert_eq!(one.count(metrics::ELECTIONS) > 0, stands, "{held}");
    }
}
