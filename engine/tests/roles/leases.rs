//! Leases: from when they count, who obeys them, and how they are given up.

use synod_engine::config::{Config, LeaseTerms};
use synod_engine::entry::{Entry, VoterChange};
use synod_engine::ids::{Ballot, ReplicaId, Slot, Time};
use synod_engine::message::{
    AcceptedValue, Confirmation, Confirmed, Granted, Message, Promise, TakeOver, Value,
};
use synod_engine::metrics;
use synod_engine::replica::Input;

use super::ballot;
use super::follower_reads::question;
use super::one::{MS, One, accept, accepted, config, heartbeat, leading, prepare, promise, to};
use synod_engine::message::HeartbeatRole;

/// How long a lease of [`leased`] lasts, and what the log says about it.
const LEASE_MS: u64 = 100;
const HOLD_NS: u64 = LEASE_MS * MS + 1;

fn leased() -> Config {
    let mut config = config(3);
    config.timers.lease = LeaseTerms {
        interval_ns: LEASE_MS * MS,
        drift_ppm: 0,
        margin_ns: 0,
    };
    config
}

fn terms(hold_ns: u64) -> Entry {
    Entry::Lease { hold_ns }
}

fn confirmed(ballot: Ballot, number: u64) -> Message {
    Message::Confirmed(Confirmed {
        confirmation: Confirmation { ballot, number },
        member_since: Slot::ZERO,
    })
}

/// A leader whose terms are chosen in slot 2.
fn leader() -> (One, Ballot) {
    let (mut one, own) = One::elected(leased());
    let proposed = one.receive(2, accepted(own, 1));
    let terms = accept(own, 2, 1, terms(HOLD_NS).alone());
    assert_eq!(proposed, [to(&[2], terms)]);
    one.receive(2, accepted(own, 2));
    (one, own)
}

fn has_lease(one: &One) -> bool {
    one.replica.has_lease(Time(one.now))
}

#[test]
fn a_lease_counts_from_the_question_and_not_from_the_answer() {
    let (mut one, own) = leader();
    one.at(10).step(Input::Query);
    assert!(!has_lease(&one));
    one.at(60).receive(2, confirmed(own, 1));
    assert!(has_lease(&one));
    assert!(one.replica.lease_is_old(Time(60 * MS)));
    assert!(has_lease(one.at(109)));
    assert!(!has_lease(one.at(110)));
    one.step(Input::Query);
    one.receive(2, confirmed(own, 2));
    assert!(has_lease(&one) && !one.replica.lease_is_old(Time(one.now)));
}

#[test]
fn there_is_no_lease_before_later_leaders_know_of_it() {
    let (mut one, own) = One::elected(leased());
    one.receive(2, accepted(own, 1));
    one.at(5).step(Input::Query);
    one.receive(2, confirmed(own, 1));
    assert!(!has_lease(&one), "the terms are proposed only");
    one.receive(2, accepted(own, 2));
    assert!(has_lease(&one));
    assert_eq!(
        one.step(Input::Query).len(),
        1,
        "no terms are proposed again"
    );
}

#[test]
fn without_leases_nothing_is_written_and_promises_do_not_depend_on_the_clock() {
    let (mut one, own) = One::established(config(3));
    one.step(Input::Query);
    one.receive(2, confirmed(own, 1));
    assert!(!has_lease(&one));
    assert_eq!(one.replica.commit_index(), Slot(1));
    let next = ballot(own.round + 1, 2);
    one.receive(2, heartbeat(own, HeartbeatRole::Leaderless, 1));
    let promised = one.at(400).receive(2, prepare(next));
    assert_eq!(granted(&promised), Some(Granted::default()));
}

fn granted(sent: &[synod_engine::output::Outgoing]) -> Option<Granted> {
    sent.iter().find_map(|outgoing| match &outgoing.message {
        Message::Promise(promise) => Some(promise.granted),
        _ => None,
    })
}

/// A promise of replica 2 that tells of terms in slot 1, and of the leader that it has confirmed.
fn telling_promise(own: Ballot, confirmed: Confirmation, ago_ms: u64) -> Message {
    let Message::Promise(empty) = promise(own, 0, &[]) else {
        unreachable!("it makes promises");
    };
    Message::Promise(Promise {
        accepted: vec![AcceptedValue {
            slot: Slot(1),
            ballot: ballot(0, 3),
            value: terms(100 * MS).alone(),
        }],
        granted: Granted {
            confirmed,
            ago_ns: ago_ms * MS,
        },
        ..empty
    })
}

#[test]
fn a_new_leader_lets_nothing_be_chosen_until_the_leases_of_others_are_over() {
    // Its own settings do not matter.
    let mut one = One::new(config(3));
    let own = one.stand();
    let earlier = Confirmation {
        ballot: ballot(0, 3),
        number: 4,
    };
    one.at(50).receive(2, telling_promise(own, earlier, 30));
    assert_eq!(one.count(metrics::LEADERSHIPS), 1);
    assert_eq!(one.count(metrics::LEASES_AWAITED), 1);
    assert_eq!(one.role(), HeartbeatRole::Elected);
    one.at(60).receive(2, accepted(own, 2));
    assert_eq!(one.replica.commit_index(), Slot::ZERO);
    assert!(one.replica.deadline() <= Time(120 * MS));
    one.at(119).tick();
    assert_eq!(one.replica.commit_index(), Slot::ZERO);
    one.at(120).tick();
    assert_eq!(one.replica.commit_index(), Slot(2));
    assert!(one.replica.serves());
}

/// Its state may lack what the earlier leader has acknowledged, which still has a lease of its own.
#[test]
fn a_new_leader_has_no_lease_before_its_first_value_is_chosen() {
    let (mut one, earlier) = (One::new(leased()), ballot(3, 2));
    one.receive(2, accept(earlier, 1, 0, terms(HOLD_NS).alone()));
    one.receive(2, leading(earlier, 1));
    let own = one.at(1_000).stand();
    one.receive(3, promise(own, 1, &[]));
    one.at(1_050).step(Input::Query);
    one.receive(3, confirmed(own, 1));
    assert!(one.replica.awaits_leases() && !has_lease(&one));
    one.at(1_110).receive(3, accepted(own, 2));
    one.tick();
    assert!(has_lease(&one), "the same confirmation counts now");
}

/// Queries that depend on none of these values are answered while the leader waits.
#[test]
fn what_was_recovered_is_only_shown_if_that_is_all() {
    // Nothing is proposed above a change of voters.
    let removal = VoterChange::Remove(ReplicaId(3)).encode();
    for (value, expected) in [(Value::new(), Some(4)), (removal, None)] {
        let mut one = One::new(config(3));
        let own = one.stand();
        let Message::Promise(mut told) = telling_promise(own, Confirmation::default(), 0) else {
            unreachable!("it makes promises");
        };
        for (slot, value) in [(Slot(2), value), (Slot(3), Value::new())] {
            let ballot = ballot(0, 3);
            told.accepted.push(AcceptedValue {
                slot,
                ballot,
                value,
            });
        }
        one.receive(2, Message::Promise(told));
        assert!(one.replica.awaits_leases());
        assert_eq!(one.replica.recovered().map(Iterator::count), expected);
    }
    assert!(leader().0.replica.recovered().is_none(), "it waits no more");
}

#[test]
fn the_others_tell_their_clients_of_a_leader_that_waits() {
    let (mut one, waiting) = (One::new(config(3)), ballot(3, 2));
    one.receive(2, heartbeat(waiting, HeartbeatRole::Candidate, 0));
    assert_eq!(one.leaderships.len(), 0);
    one.receive(2, heartbeat(waiting, HeartbeatRole::Elected, 0));
    let told = one
        .leaderships
        .last()
        .map(|told| (told.ballot, told.leader));
    assert_eq!(told, Some((waiting, Some(ReplicaId(2)))));
    one.receive(3, leading(ballot(4, 3), 0));
    one.receive(3, accept(ballot(4, 3), 1, 0, Default::default()));
    let late = one.receive(2, heartbeat(waiting, HeartbeatRole::Elected, 0));
    assert_eq!((late.len(), one.leaderships.len()), (0, 2));
}

/// Across one broken link, two replicas would otherwise depose each other, and each would wait for the other's lease.
#[test]
fn a_leader_that_waits_for_a_long_lease_keeps_its_followers() {
    let (mut one, waiting) = (One::new(config(3)), ballot(3, 2));
    one.receive(2, accept(waiting, 1, 0, Default::default()));
    for ms in (0..1_000).step_by(30) {
        one.at(ms);
        one.receive(2, heartbeat(waiting, HeartbeatRole::Elected, 0));
    }
    assert_eq!(one.role(), HeartbeatRole::Follower);
    assert_eq!(granted(&one.receive(3, prepare(ballot(4, 3)))), None);
    one.at(1_400);
    assert!(granted(&one.receive(3, prepare(ballot(4, 3)))).is_some());
}

#[test]
fn an_acceptor_says_when_it_confirmed_a_leader_last_and_counts_from_its_start_otherwise() {
    for confirms in [false, true] {
        let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
        one.receive(2, leading(leader, 0));
        one.receive(2, accept(leader, 1, 0, terms(HOLD_NS).alone()));
        one.receive(2, leading(leader, 1));
        let question = Confirmation {
            ballot: leader,
            number: 7,
        };
        if confirms {
            one.at(30).receive(2, Message::Confirm(question));
            // A successor might be told that this one was given up.
            let overtaken = Confirmation {
                number: 5,
                ..question
            };
            one.receive(2, Message::Confirm(overtaken));
        }
        let promised = one.at(400).receive(3, prepare(ballot(4, 3)));
        let expected = match confirms {
            true => (question, 370 * MS),
            false => (Confirmation::default(), 400 * MS),
        };
        let granted = granted(&promised).expect("a promise");
        assert_eq!((granted.confirmed, granted.ago_ns), expected);
    }
}

#[test]
fn a_leader_that_hands_over_gives_its_lease_up() {
    let (mut one, own) = leader();
    one.receive(2, heartbeat(own, HeartbeatRole::Follower, 2));
    one.step(Input::Query);
    one.receive(2, confirmed(own, 1));
    assert!(has_lease(&one));
    // This question is still open.
    one.step(Input::Query);
    let asked = one.step(Input::HandOver(ReplicaId(2)));
    let take_over = Message::TakeOver(TakeOver {
        ballot: own,
        commit_index: Slot(2),
        lease_void_through: 2,
    });
    assert!(asked.contains(&to(&[2], take_over)), "{asked:?}");
    assert!(!has_lease(&one));
    one.receive(3, confirmed(own, 2));
    assert!(!has_lease(&one), "it was asked before");
    // Its successor would have to wait for the lease that another question gives.
    assert_eq!(one.receive(3, question(1, 1)), []);
}

#[test]
fn a_successor_waits_only_for_what_was_not_given_up() {
    for (number, waits) in [(3, false), (4, true)] {
        let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
        one.receive(2, leading(leader, 0));
        one.receive(2, accept(leader, 1, 0, terms(HOLD_NS).alone()));
        one.at(500).receive(2, leading(leader, 1));
        one.receive(3, heartbeat(leader, HeartbeatRole::Follower, 1));
        one.receive(
            2,
            Message::TakeOver(TakeOver {
                ballot: leader,
                commit_index: Slot(1),
                lease_void_through: 3,
            }),
        );
        let own = one.replica.promised();
        assert_eq!(own, ballot(4, 1));
        let Message::Promise(empty) = promise(own, 1, &[]) else {
            unreachable!("it makes promises");
        };
        let confirmed = Confirmation {
            ballot: leader,
            number,
        };
        let granted = Granted {
            confirmed,
            ago_ns: 0,
        };
        one.receive(3, Message::Promise(Promise { granted, ..empty }));
        one.receive(3, accepted(own, 2));
        assert_eq!(one.replica.serves(), !waits, "{number}");
    }
}

#[test]
fn a_change_of_voters_ends_the_lease() {
    let (mut one, own) = leader();
    one.step(Input::Query);
    one.receive(2, confirmed(own, 1));
    assert!(has_lease(&one));
    let removal = VoterChange::Remove(ReplicaId(3));
    one.step(Input::Change(removal));
    assert!(has_lease(&one), "it is not chosen yet");
    one.receive(2, accepted(own, 3));
    assert!(!has_lease(&one));
    one.step(Input::Query);
    one.receive(2, confirmed(own, 2));
    assert!(has_lease(&one));
}

#[test]
fn whoever_comes_later_waits_longer_than_any_clock_makes_a_lease_last() {
    let terms = LeaseTerms {
        interval_ns: 90 * MS,
        drift_ppm: 100_000,
        margin_ns: 5 * MS,
    };
    assert_eq!(terms.hold_ns(), 115 * MS + 1);
    let off = LeaseTerms {
        interval_ns: 0,
        ..terms
    };
    assert_eq!(off.hold_ns(), 0);
}
