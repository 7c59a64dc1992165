//! Replicas that are added and removed while the cluster works.

mod quorums;
mod waiting;

use synod_engine::Slot;
use synod_engine::entry::{Entry, VoterChange};
use synod_engine::ids::{Ballot, Incarnation, ReplicaId};
use synod_engine::message::{
    Accepted, AcceptedValue, Chosen, Heartbeat, HeartbeatRole, Message, Promise, Record, Value,
};
use synod_engine::metrics;
use synod_engine::output::Outgoing;
use synod_engine::quorum::Quorums;
use synod_engine::replica::{Input, VoterRefusal};
use synod_engine::seams::RoundTrip;
use synod_engine::wire::client::VoterRequest;

use super::long_paths::measure;
use super::one::{
    MS, One, accept, accepted, config, heartbeat, prepare, promise, request, set, to, value,
};
use super::readmission::{NEW, OLD, learn, readmission};
use super::{ballot, one::ME};

const TWO: ReplicaId = ReplicaId(2);
const FOUR: ReplicaId = ReplicaId(4);

fn add(replica: u8) -> VoterChange {
    VoterChange::Add(readmission(replica, 77))
}

/// Replica 4 with an empty disk, which holds every slot up to `held`.
pub fn joining(held: u64) -> Message {
    let incarnation = Incarnation(77);
    heartbeat(
        Ballot::ZERO,
        HeartbeatRole::Readmitting { incarnation },
        held,
    )
}

pub fn ask(one: &One, request: VoterRequest) -> Result<VoterChange, VoterRefusal> {
    let now = synod_engine::Time(one.now);
    one.replica.change_of_voters(now, request)
}

/// The same, and it is proposed.
fn change(one: &mut One, request: VoterRequest) -> Vec<Outgoing> {
    let change = ask(one, request).expect("nothing is in the way");
    one.step(Input::Change(change))
}

/// What replica 4 acknowledges after it was added in slot 2.
fn accepted_by_four(ballot: Ballot, through: u64) -> Message {
    Message::Accepted(Accepted {
        ballot,
        through: Slot(through),
        member_since: Slot(2),
    })
}

/// A leader of three, after slot 1, that hears a fourth.
pub fn with_a_fourth() -> (One, Ballot) {
    let (mut one, ballot) = One::established(config(3));
    one.receive(3, heartbeat(ballot, HeartbeatRole::Follower, 1));
    one.receive(2, heartbeat(ballot, HeartbeatRole::Follower, 1));
    one.receive(4, joining(1));
    (one, ballot)
}

#[test]
fn nothing_is_proposed_above_a_change_until_it_is_chosen_and_then_the_new_voters_decide() {
    let (mut one, ballot) = with_a_fourth();
    let sent = change(&mut one, VoterRequest::Add(FOUR));
    let proposal = accept(ballot, 2, 1, add(4).encode());
    assert_eq!(sent, [to(&[2, 3], proposal)]);
    one.input(Input::Entry(Entry::Commands(request(9))));
    assert_eq!(one.tick(), []);
    // Chosen by a quorum of three. The request follows, and needs one of four.
    one.receive(2, accepted(ballot, 2));
    assert_eq!(one.replica.commit_index(), Slot(2));
    assert_eq!(one.replica.config().voters, set(&[1, 2, 3, 4]));
    one.receive(2, accepted(ballot, 3));
    assert_eq!(one.replica.commit_index(), Slot(2));
    one.receive(4, accepted_by_four(ballot, 3));
    assert_eq!(one.replica.commit_index(), Slot(3));
}

#[test]
fn a_change_is_followed_by_a_slot_of_the_new_voters_even_if_nobody_sends_anything() {
    let (mut one, ballot) = with_a_fourth();
    change(&mut one, VoterRequest::Add(FOUR));
    let sent = one.receive(2, accepted(ballot, 2));
    // The fourth fetches what it lacks and tells when it is ready for more.
    assert_eq!(sent, [to(&[2, 3], accept(ballot, 3, 2, Value::new()))]);
    let next = VoterRequest::Remove(ReplicaId(3));
    assert_eq!(ask(&one, next), Err(VoterRefusal::Busy));
    one.receive(2, accepted(ballot, 3));
    one.receive(3, accepted(ballot, 3));
    assert_eq!(ask(&one, next), Ok(VoterChange::Remove(ReplicaId(3))));
}

#[test]
fn a_replica_that_was_removed_is_only_added_again_with_a_new_disk() {
    let (mut one, ballot) = with_a_fourth();
    change(&mut one, VoterRequest::Add(FOUR));
    // Each change is followed by a slot of the new voters.
    for slot in 2..=5 {
        for peer in [2, 3] {
            one.receive(peer, accepted(ballot, slot));
        }
        if slot == 3 {
            change(&mut one, VoterRequest::Remove(FOUR));
        }
    }
    for (incarnation, is_new) in [(77, false), (0, false), (78, true)] {
        let role = match Incarnation(incarnation) {
            Incarnation::FOUNDING => HeartbeatRole::Leaderless,
            incarnation => HeartbeatRole::Readmitting { incarnation },
        };
        one.receive(4, heartbeat(Ballot::ZERO, role, 5));
        let expected = (!is_new).then_some(VoterRefusal::HasVoted(FOUR));
        assert_eq!(ask(&one, VoterRequest::Add(FOUR)).err(), expected);
    }
}

#[test]
fn a_change_that_cannot_be_made_is_refused_with_its_reason() {
    let (mut one, ballot) = with_a_fourth();
    for (request, refusal) in [
        (VoterRequest::Add(TWO), VoterRefusal::IsMember(TWO)),
        (
            VoterRequest::Add(ReplicaId(5)),
            VoterRefusal::Silent(ReplicaId(5)),
        ),
        (VoterRequest::Remove(FOUR), VoterRefusal::IsNoMember(FOUR)),
        (VoterRequest::Remove(ME), VoterRefusal::Leads(ME)),
    ] {
        assert_eq!(ask(&one, request), Err(refusal), "{request:?}");
    }
    // A disk that has voted may have forgotten nothing, but its votes cannot be told from new ones.
    one.receive(4, heartbeat(ballot, HeartbeatRole::Leaderless, 1));
    let add = VoterRequest::Add(FOUR);
    assert_eq!(ask(&one, add), Err(VoterRefusal::HasVoted(FOUR)));
    // Nothing tells the leader if that process is replaced at once, so whoever has just emptied the disk must not give up.
    assert!(VoterRefusal::HasVoted(FOUR).passes());
    // The next process may have begun with an empty one, and has to say so.
    one.step(Input::PeerGone(FOUR));
    assert_eq!(ask(&one, add), Err(VoterRefusal::Silent(FOUR)));
    // That one first has to find out whether it is new.
    one.receive(4, heartbeat(Ballot::ZERO, HeartbeatRole::Newcomer, 0));
    assert_eq!(ask(&one, add), Err(VoterRefusal::Silent(FOUR)));
    // Without a live replica 3, the other two are all that is needed, but they must be there.
    one.now += one.config.timers.election_timeout_ns;
    one.receive(4, joining(1));
    let refusal = VoterRefusal::Disconnected {
        after: 2,
        connected: 1,
    };
    assert_eq!(ask(&one, VoterRequest::Remove(TWO)), Err(refusal));
    // It may come back at any moment, as after a change of leaders on a busy machine.
    assert!(refusal.passes());
    let mut follower = One::new(config(3));
    follower.hear_all();
    assert_eq!(ask(&follower, add), Err(VoterRefusal::NotLeader));
}

#[test]
fn who_lags_behind_is_added_later() {
    let (mut one, ballot) = with_a_fourth();
    let window = one.config.limits.window_slots_max;
    for slot in 2..window + 3 {
        one.step(Input::Entry(Entry::Commands(request(1))));
        one.receive(2, accepted(ballot, slot));
    }
    let refusal = VoterRefusal::Behind {
        replica: FOUR,
        slots: window + 1,
    };
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Err(refusal));
    one.receive(4, joining(2));
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Ok(add(4)));
}

#[test]
fn a_far_replica_may_lag_by_what_is_chosen_in_its_round_trips() {
    let (mut one, ballot) = One::established(config(3));
    for slot in 2..=2_000 {
        one.now += MS / 10;
        one.hear_all();
        one.tick();
        one.step(Input::Entry(Entry::Commands(request(1))));
        one.receive(2, accepted(ballot, slot));
    }
    one.receive(4, joining(1));
    let is_added = [MS, 50 * MS].map(|time_ns| {
        one.step(Input::RoundTrip {
            peer: FOUR,
            round_trip: RoundTrip::steady(time_ns),
        });
        ask(&one, VoterRequest::Add(FOUR)).is_ok()
    });
    assert_eq!(is_added, [false, true]);
}

/// The promise of replica 2 for `ballot`, with values accepted in slots 1, 2, … at an earlier one.
fn promise_of(ballot: Ballot, values: &[Value]) -> Message {
    let accepted = values.iter().zip(1..).map(|(value, slot)| AcceptedValue {
        slot: Slot(slot),
        ballot: Ballot::ZERO,
        value: value.clone(),
    });
    let Message::Promise(empty) = promise(ballot, 0, &[]) else {
        unreachable!("it makes promises");
    };
    Message::Promise(Promise {
        accepted: accepted
            .map(|accepted| AcceptedValue {
                ballot: super::ballot(0, 3),
                ..accepted
            })
            .collect(),
        ..empty
    })
}

#[test]
fn a_new_leader_waits_at_each_change_that_it_recovers() {
    let mut one = One::new(config(3));
    let ballot = one.stand();
    let values = [value("a"), add(4).encode(), value("b")];
    let sent = one.receive(2, promise_of(ballot, &values));
    let proposed = |sent: &[Outgoing]| -> Vec<u64> {
        let accepts = sent.iter().filter_map(|outgoing| match &outgoing.message {
            Message::Accept(accept) => Some(accept.slot.0),
            _ => None,
        });
        accepts.collect()
    };
    assert_eq!(proposed(&sent), [1, 2]);
    let sent = one.receive(2, accepted(ballot, 2));
    assert_eq!(proposed(&sent), [3, 4]);
    assert!(!one.replica.serves());
    // Two of four are no quorum.
    one.receive(2, accepted(ballot, 4));
    assert!(!one.replica.serves());
    one.receive(3, accepted(ballot, 4));
    assert!(one.replica.serves());
}

#[test]
fn a_recovered_change_is_chosen_by_those_before_it_even_if_it_is_the_last_value() {
    // The only replica added a second one, and nobody knows whether that was chosen. The second does not vote before it
    // learns that it was.
    let mut one = One::new(config(1));
    one.tick();
    one.receive(2, joining(1));
    let added = VoterChange::Add(readmission(2, 77));
    assert_eq!(ask(&one, VoterRequest::Add(TWO)), Ok(added));
    let mut restarted = One::restarted(config(1), Incarnation::FOUNDING, |replay, out| {
        let accept =
            |slot, value, commit_index| match accept(ballot(1, 1), slot, commit_index, value) {
                Message::Accept(accept) => Record::Accepted(accept),
                _ => unreachable!("it is one"),
            };
        replay.record(accept(1, Value::new(), 0), out);
        replay.record(accept(2, added.encode(), 1), out);
    });
    restarted.tick();
    assert_eq!(restarted.replica.commit_index(), Slot(2));
    assert!(restarted.replica.serves());
    assert_eq!(restarted.replica.config().voters, set(&[1, 2]));
}

#[test]
fn who_was_added_votes_as_soon_as_it_holds_the_slot_that_says_so() {
    let mut own = config(3);
    own.replica = FOUR;
    let mut one = One::restarted(own.clone(), Incarnation(77), |replay, out| {
        learn(replay, out, 1, value("a"));
    });
    one.tick();
    assert!(!one.replica.may_promise());
    assert_eq!(one.receive(3, prepare(NEW)), []);
    let mut one = One::restarted(own, Incarnation(77), |replay, out| {
        learn(replay, out, 1, value("a"));
        learn(replay, out, 2, add(4).encode());
    });
    one.tick();
    assert!(one.replica.may_promise());
    assert_eq!(one.receive(3, prepare(NEW)).len(), 1);
}

#[test]
fn who_was_removed_votes_until_the_others_can_do_without() {
    let removed = |slots: u64| {
        One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
            learn(replay, out, 1, value("a"));
            learn(replay, out, 2, VoterChange::Remove(ME).encode());
            if slots > 2 {
                learn(replay, out, 3, value("b"));
            }
            replay.promise(OLD);
        })
    };
    let mut one = removed(2);
    assert!(!one.replica.is_removed());
    assert_eq!(one.receive(3, prepare(NEW)).len(), 1);
    // It does not want to lead.
    one.hear_all();
    one.now += 10 * one.config.timers.election_timeout_ns;
    one.hear_all();
    one.tick();
    assert_eq!(one.replica.promised(), NEW);
    let mut one = removed(3);
    assert!(one.replica.is_removed());
    assert_eq!(one.receive(3, prepare(NEW)), []);
}

#[test]
fn promises_of_who_has_left_do_not_count() {
    let mut one = One::restarted(config(3), Incarnation::FOUNDING, |replay, out| {
        learn(replay, out, 1, value("a"));
        learn(replay, out, 2, VoterChange::Remove(ReplicaId(3)).encode());
        learn(replay, out, 3, value("b"));
        replay.promise(OLD);
    });
    let ballot = one.stand();
    one.receive(3, promise(ballot, 3, &[]));
    assert_eq!(one.count(metrics::LEADERSHIPS), 0);
    one.receive(2, promise(ballot, 3, &[]));
    assert_eq!(one.count(metrics::LEADERSHIPS), 1);
}

#[test]
fn a_leader_that_finds_out_that_it_was_removed_steps_down() {
    let mut one = One::new(config(3));
    let ballot = one.stand();
    let removal = [VoterChange::Remove(ME).encode()];
    one.receive(2, promise_of(ballot, &removal));
    one.receive(2, accepted(ballot, 1));
    assert_eq!(one.replica.commit_index(), Slot(1));
    assert!(!one.replica.serves());
    one.tick();
    assert_ne!(one.role(), HeartbeatRole::Leader);
}

/// A leader that has removed replica 3 in slot 2, and has chosen slot 3 without it.
fn without_the_third() -> (One, Ballot) {
    let (mut one, ballot) = with_a_fourth();
    change(&mut one, VoterRequest::Remove(ReplicaId(3)));
    one.receive(2, accepted(ballot, 2));
    one.receive(2, accepted(ballot, 3));
    (one, ballot)
}

#[test]
fn who_was_removed_and_does_not_know_it_is_told_where_the_others_are() {
    let (mut one, ballot) = without_the_third();
    let hears = |one: &mut One| {
        one.now += one.config.timers.heartbeat_ns;
        let mut out = synod_engine::output::Output::default();
        one.replica.flush(synod_engine::Time(one.now), &mut out);
        let heartbeats = out
            .messages
            .iter()
            .find(|outgoing| matches!(outgoing.message, Message::Heartbeat(Heartbeat { .. })));
        heartbeats.map(|outgoing| outgoing.to)
    };
    one.receive(3, heartbeat(ballot, HeartbeatRole::Follower, 1));
    assert_eq!(hears(&mut one), Some(set(&[2, 3, 4])));
    one.now += one.config.timers.election_timeout_ns;
    assert_eq!(hears(&mut one), Some(set(&[2])));
}

#[test]
fn who_was_removed_gets_the_slots_that_say_so_once_and_without_asking() {
    let (mut one, ballot) = without_the_third();
    let follows = heartbeat(ballot, HeartbeatRole::Follower, 1);
    let slots = Message::Chosen(Chosen {
        from: Slot(2),
        values: vec![VoterChange::Remove(ReplicaId(3)).encode(), Value::new()],
    });
    assert_eq!(one.receive(3, follows.clone()), [to(&[3], slots)]);
    assert_eq!(one.receive(3, follows), []);
}

/// Otherwise the remaining voters would wait for the removed one after a power failure.
#[test]
fn who_accepts_a_slot_above_a_change_still_knows_of_the_change_after_a_restart() {
    let mut one = One::new(config(4));
    let removal = Entry::Change(VoterChange::Remove(FOUR));
    one.receive(2, accept(OLD, 1, 0, removal.alone()));
    one.receive(2, accept(OLD, 2, 1, Value::new()));
    let again = One::restarted(config(4), Incarnation::FOUNDING, |replay, out| {
        for record in one.records.drain(..) {
            replay.record(record, out);
        }
    });
    assert_eq!(again.replica.config().voters, set(&[1, 2, 3]));
}

#[test]
fn a_replica_is_added_only_if_it_hears_every_member_that_works() {
    let (mut one, ballot) = with_a_fourth();
    let Message::Heartbeat(mut of_four) = joining(1) else {
        unreachable!("it is a heartbeat");
    };
    of_four.heard_from = set(&[1, 3, 4]);
    let (of_four, replica, member) = (Message::Heartbeat(of_four), FOUR, TWO);
    one.receive(4, of_four.clone());
    assert_eq!(
        ask(&one, VoterRequest::Add(FOUR)),
        Err(VoterRefusal::Unlinked { replica, member })
    );
    one.now += one.config.timers.election_timeout_ns;
    one.receive(3, heartbeat(ballot, HeartbeatRole::Follower, 1));
    one.receive(4, of_four);
    assert_eq!(ask(&one, VoterRequest::Add(FOUR)), Ok(add(4)));
}

#[test]
fn a_leader_gives_the_replica_that_it_has_added_time_to_learn_of_its_vote() {
    for (round_trip, expected) in [((0, 0), 1_300), ((80, 80), 1_800)] {
        let mut one = One::new(config(1));
        one.at(1_000).tick();
        measure(&mut one, 2, round_trip);
        one.receive(2, joining(1));
        change(&mut one, VoterRequest::Add(TWO));
        assert_eq!(one.replica.config().voters, set(&[1, 2]));
        let ended = (1_000..3_000).step_by(100).find(|ms| {
            one.at(*ms).tick();
            !one.replica.leads()
        });
        assert_eq!(ended, Some(expected));
    }
}

#[test]
fn who_was_added_gets_the_slot_that_says_so_once_and_without_asking() {
    let (mut one, ballot) = with_a_fourth();
    change(&mut one, VoterRequest::Add(FOUR));
    assert_eq!(one.receive(4, joining(1)), []);
    one.receive(2, accepted(ballot, 2));
    let (from, values) = (Slot(2), vec![add(4).encode()]);
    let told = to(&[4], Message::Chosen(Chosen { from, values }));
    assert_eq!(one.receive(4, joining(1)), [told]);
    assert_eq!(one.receive(4, joining(1)), []);
}

/// A deposed leader of an earlier release may have left that in a slot which nobody has used since.
#[test]
fn a_recovered_change_never_removes_the_last_voter() {
    let mut one = One::new(config(2));
    let ballot = one.stand();
    let removals = [TWO, ME].map(|replica| VoterChange::Remove(replica).encode());
    one.receive(2, promise_of(ballot, &removals));
    one.receive(2, accepted(ballot, 1));
    one.tick();
    assert!(one.replica.commit_index() >= Slot(2));
    assert_eq!(one.replica.config().voters, set(&[1]));
    assert!(!one.replica.is_removed());
}
