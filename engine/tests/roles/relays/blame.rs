//! Whose fault it is if a route does not work.

use synod_engine::ids::Slot;
use synod_engine::message::{HeartbeatRole, Message, Missing};
use synod_engine::metrics;

use super::{Question, Steady, US, direct, questions, relaying, sent};
use crate::one::{MS, heartbeat};

#[test]
fn a_route_has_not_failed_if_its_follower_lacks_what_was_sent_directly() {
    let mut steady = Steady::new(relaying(3), &[2]);
    let mut all = Vec::new();
    for round in 1..=150 {
        all.extend(steady.propose());
        steady.one.now += 500 * US;
        all.extend(steady.acknowledge(2, steady.slot));
        steady.received[2] = steady.slot;
        if round % 30 == 0 {
            all.extend(steady.beat());
        }
    }
    assert!(direct(&all, 3).len() > 30, "its route has not ended");
    assert_eq!(questions(all), [Question(2, 3, vec![])]);
    assert_eq!(steady.one.count(metrics::ROUTES_FAILED), 0);
}

#[test]
fn neither_has_it_if_one_of_those_was_lost() {
    let mut steady = Steady::new(relaying(3), &[2]);
    let mut all = Vec::new();
    for _ in 0..12 {
        all.extend(steady.propose());
        all.extend(steady.acknowledge(2, steady.slot));
    }
    let from = Slot(*direct(&all, 3).last().expect("it had a backlog"));
    assert_eq!(questions(all), [Question(2, 3, vec![])]);
    let ballot = steady.own;
    let missing = Message::Missing(Missing { ballot, from });
    let resent = direct(&sent(steady.one.receive(3, missing)), 3);
    assert_eq!(resent, Vec::from_iter(from.0..=steady.slot));
    assert_eq!(steady.one.count(metrics::ROUTES_FAILED), 0);
}

#[test]
fn nor_if_the_disk_of_its_follower_hangs() {
    let (mut steady, first) = Steady::routed();
    let Message::Heartbeat(mut beat) = heartbeat(steady.own, HeartbeatRole::Follower, first - 1)
    else {
        unreachable!()
    };
    beat.unsynced_bytes = 1 << 24;
    for _ in 0..150 {
        steady.one.receive(3, Message::Heartbeat(beat.clone()));
        steady.propose();
        steady.one.now += 500 * US;
        steady.acknowledge(2, steady.slot);
        let relay = heartbeat(steady.own, HeartbeatRole::Follower, steady.slot);
        steady.one.receive(2, relay);
    }
    assert_eq!(steady.one.count(metrics::ROUTES_FAILED), 0);
}

/// As when one of two relays is of an earlier release.
#[test]
fn a_relay_whose_route_has_failed_is_chosen_last() {
    let mut steady = Steady::new(relaying(5), &[2, 3]);
    let both = [Question(2, 4, vec![]), Question(3, 5, vec![])];
    assert_eq!(questions(steady.run(3)), both);
    steady.relays_work = false;
    steady.run(5);
    let (ballot, from) = (steady.own, Slot(steady.received[4] + 1));
    let missing = Message::Missing(Missing { ballot, from });
    steady.one.receive(4, missing);
    assert_eq!(steady.one.count(metrics::ROUTES_FAILED), 1);

    // An overdue value ends the other route too.
    steady.relays_work = true;
    steady.propose();
    steady.one.now += 5 * MS;
    steady.one.tick();
    for peer in 2..=5 {
        steady.acknowledge(peer, steady.slot);
    }
    steady.received.fill(steady.slot);
    assert_eq!(questions(steady.run(3)), [Question(3, 5, vec![])]);
}
