//! Handing leadership over: what the old leader, its successor and the acceptors do.

use synod_engine::config::Config;
use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, ReplicaId, Slot, Time};
use synod_engine::message::{HeartbeatRole, Message, Prepare, TakeOver, Value};
use synod_engine::metrics;
use synod_engine::replica::Input;
use synod_engine::wire::client::TransferRefusal;

use super::ballot;
use super::one::{
    ME, MS, One, accept, accepted, config, heartbeat, leading, prepare, promise, request, to, value,
};

pub fn take_over(ballot: Ballot, commit_index: u64) -> Message {
    Message::TakeOver(TakeOver {
        ballot,
        commit_index: Slot(commit_index),
        lease_void_through: 0,
    })
}

fn asked_prepare(ballot: Ballot, commit_index: u64, successor_of: Ballot) -> Message {
    Message::Prepare(Prepare {
        ballot,
        commit_index: Slot(commit_index),
        successor_of,
    })
}

pub fn following(ballot: Ballot, commit_index: u64) -> Message {
    heartbeat(ballot, HeartbeatRole::Follower, commit_index)
}

/// An established leader that all others follow.
pub fn followed(config: Config) -> (One, Ballot) {
    let replicas = config.replicas;
    let (mut one, own) = One::established(config);
    for peer in 2..=replicas {
        one.receive(peer, accepted(own, 1));
        one.receive(peer, following(own, 1));
    }
    (one, own)
}

/// A replica that hears replica 2 lead, and the other one follow.
pub fn follower() -> (One, Ballot) {
    let mut one = One::new(config(3));
    let leader = ballot(3, 2);
    one.receive(2, accept(leader, 1, 0, Value::new()));
    one.receive(2, leading(leader, 1));
    one.receive(3, following(leader, 1));
    assert_eq!(one.replica.leader(), Some(ReplicaId(2)));
    (one, leader)
}

#[test]
fn the_successor_is_asked_once_everything_is_chosen_and_it_holds_all_of_it() {
    let (mut one, own) = followed(config(3));
    one.step(Input::Entry(request(10).into()));
    one.input(Input::Entry(request(10).into()));
    assert_eq!(one.step(Input::HandOver(ReplicaId(3))).len(), 1);
    assert!(one.replica.leads() && !one.replica.serves());
    let told = one.leaderships.last().expect("clients are told");
    assert_eq!((told.ballot, told.leader), (own, None));
    assert_eq!(one.receive(2, accepted(own, 3)), []);
    assert_eq!(one.replica.commit_index(), Slot(3));
    assert_eq!(one.receive(3, accepted(own, 2)), []);
    let asked = one.receive(3, accepted(own, 3));
    assert_eq!(asked, [to(&[3], take_over(own, 3))]);
    // The message may be lost.
    assert_eq!(one.at(40).tick(), [to(&[3], take_over(own, 3))]);
    assert_eq!(one.count(metrics::TRANSFERS), 1);
}

#[test]
fn a_successor_that_has_fetched_everything_is_asked_although_it_never_acknowledged() {
    let (mut one, own) = One::established(config(3));
    one.receive(2, following(own, 1));
    one.receive(3, following(own, 1));
    assert_eq!(one.replica.commit_index(), Slot(1));
    let asked = one.step(Input::HandOver(ReplicaId(3)));
    assert_eq!(asked, [to(&[3], take_over(own, 1))]);
}

#[test]
fn what_was_taken_in_before_is_still_proposed() {
    let mut config = config(3);
    config.limits.window_slots_max = 1;
    let (mut one, own) = followed(config);
    for _ in 0..2 {
        one.step(Input::Entry(request(10).into()));
        one.step(Input::Entry(request(10).into()));
    }
    one.step(Input::HandOver(ReplicaId(2)));
    while one.replica.in_flight_slots() > 0 {
        let next = one.replica.commit_index().next();
        let sent = one.receive(2, accepted(own, next.0));
        let done = one.replica.in_flight_slots() == 0;
        assert_eq!(sent == [to(&[2], take_over(own, next.0))], done);
    }
    assert_eq!(one.replica.intake_bytes(), 0);
}

#[test]
fn a_leader_whose_successor_takes_too_long_goes_on() {
    let (mut one, own) = followed(config(3));
    one.at(10).step(Input::HandOver(ReplicaId(2)));
    for now in (40..=280).step_by(30) {
        one.at(now).tick();
        one.receive(2, following(own, 1));
        assert!(!one.replica.serves(), "after {now} ms");
    }
    assert_eq!(one.at(310).tick(), []);
    assert!(one.replica.serves());
    let told = one.leaderships.last().expect("clients are told");
    assert_eq!((told.ballot, told.leader), (own, Some(ME)));
    assert_eq!(one.count(metrics::TRANSFERS_FAILED), 1);
    assert_eq!(one.step(Input::Entry(request(10).into())).len(), 1);
}

#[test]
fn a_leader_whose_successor_has_ended_goes_on_at_once() {
    let (mut one, _) = followed(config(3));
    one.step(Input::HandOver(ReplicaId(2)));
    one.step(Input::PeerGone(ReplicaId(3)));
    assert_eq!(one.replica.hands_over_to(), Some(ReplicaId(2)));
    one.step(Input::PeerGone(ReplicaId(2)));
    assert_eq!(one.replica.hands_over_to(), None);
    assert!(one.replica.serves());
}

#[test]
fn a_follower_that_is_asked_stands_at_once_although_it_hears_its_leader() {
    let (mut one, leader) = follower();
    let own = ballot(4, 1);
    let sent = one.receive(2, take_over(leader, 1));
    assert_eq!(sent, [to(&[2, 3], asked_prepare(own, 1, leader))]);
    // It is asked again, because its answer takes long.
    assert_eq!(one.receive(2, take_over(leader, 1)), []);
    assert_eq!(one.count(metrics::ELECTIONS), 1);
}

#[test]
fn a_follower_stands_although_it_has_promised_its_leader_nothing() {
    let mut one = One::new(config(3));
    let leader = ballot(3, 2);
    one.receive(2, leading(leader, 0));
    one.receive(3, following(leader, 0));
    assert!(one.replica.promised() < leader);
    assert_eq!(one.receive(3, take_over(ballot(2, 3), 0)), []);
    let sent = one.receive(2, take_over(leader, 0));
    assert_eq!(sent, [to(&[2, 3], asked_prepare(ballot(4, 1), 0, leader))]);
}

#[test]
fn a_successor_leads_only_if_others_promise() {
    let (mut one, leader) = follower();
    one.receive(2, take_over(leader, 1));
    let own = one.replica.promised();
    assert_eq!(one.count(metrics::LEADERSHIPS), 0);
    assert_eq!(one.count(metrics::TAKE_OVERS), 0);
    one.receive(3, promise(own, 1, &[]));
    assert_eq!(one.count(metrics::LEADERSHIPS), 1);
    assert_eq!(one.count(metrics::TAKE_OVERS), 1);
}

#[test]
fn a_leader_that_nobody_asked_to_stand_has_not_taken_over() {
    let (one, _) = One::established(config(3));
    assert_eq!(one.count(metrics::LEADERSHIPS), 1);
    assert_eq!(one.count(metrics::TAKE_OVERS), 0);
}

#[test]
fn a_successor_that_nobody_answers_gives_up() {
    let (mut one, leader) = follower();
    one.receive(2, take_over(leader, 1));
    let stands = |one: &mut One, ms| {
        one.at(ms).tick();
        one.role() == HeartbeatRole::Candidate
    };
    assert!(stands(&mut one, 40));
    // Nor does it hear anybody with whom it could stand again.
    assert!((80..2_000).step_by(40).any(|ms| !stands(&mut one, ms)));
    assert!(!stands(&mut one, 2_000));
}

#[test]
fn nobody_stands_for_a_leader_of_the_past_or_without_a_quorum() {
    let (mut one, leader) = follower();
    one.receive(3, accept(ballot(5, 3), 1, 0, Value::new()));
    assert_eq!(one.receive(2, take_over(leader, 1)), []);
    let (mut one, leader) = follower();
    one.at(1_000).receive(2, take_over(leader, 1));
    assert_eq!(one.count(metrics::ELECTIONS), 0, "it hears nobody");
}

#[test]
fn acceptors_let_the_successor_pass_and_no_other_candidate() {
    let (mut one, leader) = follower();
    let next = ballot(leader.round + 1, 3);
    assert_eq!(one.receive(3, prepare(next)), []);
    let of_another = asked_prepare(next, 1, ballot(leader.round, 3));
    assert_eq!(one.receive(3, of_another), []);
    assert_eq!(one.count(metrics::CANDIDATES_IGNORED), 2);
    assert_eq!(one.receive(3, asked_prepare(next, 1, leader)).len(), 1);
    assert_eq!(one.replica.promised(), next);
}

#[test]
fn the_old_leader_promises_to_its_successor_too() {
    let (mut one, own) = followed(config(3));
    one.step(Input::HandOver(ReplicaId(2)));
    let next = ballot(own.round + 1, 2);
    assert_eq!(one.receive(2, prepare(next)), [], "it was not asked");
    let answer = one.receive(2, asked_prepare(next, 1, own));
    assert_eq!(answer, [to(&[2], promise(next, 1, &[]))]);
    assert!(!one.replica.leads());
    assert_eq!(one.count(metrics::TRANSFERS_FAILED), 0);
}

#[test]
fn a_leader_says_why_it_does_not_hand_over() {
    use TransferRefusal::{Behind, Leads, Nobody, NotLeader, UnderWay, Unknown, Unreachable};
    let to = |id| Some(ReplicaId(id));
    let refusal = |one: &One, to| one.replica.successor(synod_engine::Time(one.now), to).err();
    let (one, _) = follower();
    assert_eq!(refusal(&one, None), Some(NotLeader));
    let (one, _) = One::elected(config(3));
    assert_eq!(refusal(&one, None), Some(NotLeader));

    let (mut one, own) = followed(config(3));
    assert_eq!(refusal(&one, to(1)), Some(Leads));
    assert_eq!(refusal(&one, to(4)), Some(Unknown));
    assert_eq!(refusal(&one, to(3)), None);
    one.receive(3, heartbeat(own, HeartbeatRole::Leaderless, 1));
    assert_eq!(refusal(&one, to(3)), Some(Behind));
    one.step(Input::HandOver(ReplicaId(3)));
    assert!(one.replica.serves(), "nothing began");
    one.now += 299 * MS;
    one.receive(2, following(own, 1));
    one.now += MS;
    assert_eq!(refusal(&one, to(3)), Some(Unreachable));
    one.step(Input::HandOver(ReplicaId(2)));
    assert_eq!(refusal(&one, to(2)), Some(UnderWay));

    let (mut one, own) = followed(config(3));
    for peer in [2, 3] {
        one.receive(peer, heartbeat(own, HeartbeatRole::Leaderless, 1));
    }
    assert_eq!(refusal(&one, None), Some(Nobody));
}

#[test]
fn the_fastest_of_those_that_keep_up_is_chosen_unless_another_one_is_preferred() {
    for (preferred, expected) in [(None, 4), (Some(ReplicaId(3)), 3)] {
        let mut config = config(5);
        config.preferred_leader = preferred;
        let mut one = One::new(config);
        let own = one.stand();
        for peer in 2..=5 {
            one.receive(peer, promise(own, 0, &[]));
        }
        // The slowest acknowledge last, and one of them never does.
        for peer in [4, 3, 2] {
            one.now += MS;
            one.receive(peer, accepted(own, 1));
        }
        for peer in 2..=5 {
            one.receive(peer, following(own, 1));
        }
        let now = synod_engine::Time(one.now);
        assert_eq!(one.replica.successor(now, None), Ok(ReplicaId(expected)));
    }
}

#[test]
fn a_follower_stands_soon_after_its_leader_has_stepped_down_unless_there_is_a_successor() {
    let (old, new) = (ballot(3, 2), ballot(4, 3));
    for (other, promised, elections) in [
        (heartbeat(old, HeartbeatRole::Leaderless, 1), old, 1),
        (heartbeat(new, HeartbeatRole::Candidate, 1), old, 0),
        // Only the leader has heard of the successor so far.
        (heartbeat(old, HeartbeatRole::Leaderless, 1), new, 0),
    ] {
        let (mut one, _) = follower();
        one.receive(3, other);
        one.receive(2, heartbeat(promised, HeartbeatRole::Leaderless, 1));
        // Heartbeats overtake values.
        one.receive(2, accept(old, 2, 1, Value::new()));
        one.at(10).tick();
        assert_eq!(one.count(metrics::ELECTIONS), elections);
        // By now, a successor that was said to be gone would be overdue.
        one.at(100).tick();
        assert_eq!(one.count(metrics::ELECTIONS), elections);
    }
}

#[test]
fn a_leader_gives_way_to_the_preferred_one_after_a_while() {
    let mut config = config(3);
    config.preferred_leader = Some(ReplicaId(3));
    let (mut one, own) = followed(config);
    let mut tick = |ms| {
        one.now = ms * MS;
        for peer in [2, 3] {
            one.receive(peer, following(own, 1));
        }
        one.tick();
        one.count(metrics::TRANSFERS)
    };
    assert_eq!(tick(9_000), 0);
    assert_eq!(tick(10_000), 1);
    // It did not take over. Each attempt holds up the clients, so they become rarer.
    assert_eq!(tick(10_300), 1);
    assert_eq!(tick(49_900), 1);
    assert_eq!(tick(50_000), 2);
}

#[test]
fn a_leader_goes_on_if_its_successor_is_removed_meanwhile() {
    let (mut one, own) = followed(config(3));
    one.step(Input::Change(VoterChange::Remove(ReplicaId(3))));
    one.step(Input::HandOver(ReplicaId(3)));
    let no_op = accept(own, 3, 2, Value::new());
    assert_eq!(one.receive(3, accepted(own, 2)), [to(&[2], no_op)]);
    assert!(one.replica.serves());
}

#[test]
fn a_successor_that_learns_of_its_removal_does_not_stand() {
    let (mut one, leader) = follower();
    one.receive(2, accept(leader, 2, 1, VoterChange::Remove(ME).encode()));
    one.receive(2, take_over(leader, 2));
    assert_eq!(one.count(metrics::ELECTIONS), 0);
}

#[test]
fn a_handover_may_take_three_times_as_long_while_values_are_still_being_chosen() {
    let (mut one, own) = followed(config(3));
    for _ in 0..6 {
        one.step(Input::Entry(request(200_000).into()));
    }
    one.step(Input::HandOver(ReplicaId(2)));
    let goes_on = [2, 3, 4, 5, 6].map(|slot| {
        one.now += 200 * MS;
        one.receive(3, following(own, slot - 1));
        one.tick();
        one.receive(3, accepted(own, slot));
        one.replica.hands_over_to().is_some()
    });
    assert_eq!(goes_on, [true, true, true, true, false]);
}

#[test]
fn a_replica_whose_disk_hangs_is_not_preferred() {
    let mut config = config(3);
    config.preferred_leader = Some(ReplicaId(3));
    let (mut one, own) = followed(config);
    one.step(Input::Entry(request(1).into()));
    one.receive(2, accepted(own, 2));
    let mut owing = following(own, 2);
    if let Message::Heartbeat(heartbeat) = &mut owing {
        (heartbeat.stored, heartbeat.unsynced_bytes) = (Slot(1), 300);
    }
    one.receive(3, owing);
    let successor = one.replica.successor(synod_engine::Time(one.now), None);
    assert_eq!(successor, Ok(ReplicaId(2)));
}

#[test]
fn a_preferred_replica_that_may_have_restarted_is_not_asked_within_a_lease() {
    let mut config = config(3);
    config.preferred_leader = Some(ReplicaId(3));
    config.timers.lease.interval_ns = 2_000 * MS;
    let (mut one, own) = followed(config);
    // The terms of the lease.
    one.receive(3, accepted(own, 2));
    one.receive(2, accepted(own, 2));
    one.at(9_500).step(Input::LinkReady(ReplicaId(3)));
    let transfers = [11_500, 11_600].map(|ms| {
        one.at(ms).receive(3, following(own, 2));
        one.tick();
        one.count(metrics::TRANSFERS)
    });
    assert_eq!(transfers, [0, 1]);
}

/// A leader with slow links asks without waiting for that.
#[test]
fn a_successor_that_lacks_a_value_does_not_take_an_older_one_for_chosen() {
    let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
    one.receive(3, accept(ballot(2, 3), 1, 0, value("never chosen")));
    one.receive(2, leading(leader, 0));
    one.receive(2, take_over(leader, 1));
    assert_eq!(one.count(metrics::ELECTIONS), 1);
    assert_eq!(one.replica.commit_index(), Slot(0));
}

#[test]
fn no_handover_begins_if_the_rest_of_a_quorum_has_just_ended() {
    let mut config = config(3);
    config.quorums.prepare = 3;
    let mut one = One::new(config);
    let own = one.stand();
    for message in [promise(own, 0, &[]), accepted(own, 1), following(own, 1)] {
        for peer in [2, 3] {
            one.receive(peer, message.clone());
        }
    }
    let successor = |one: &One| one.replica.successor(Time(0), Some(ReplicaId(3)));
    assert_eq!(successor(&one), Ok(ReplicaId(3)));
    one.step(Input::PeerGone(ReplicaId(2)));
    assert_eq!(successor(&one), Err(TransferRefusal::Nobody));
}
