//! The first and the last values of a route.

use synod_engine::ids::Slot;
use synod_engine::message::{Heartbeat, HeartbeatRole, Message};
use synod_engine::replica::Input;

use super::{Question, Steady, Value, direct, questions, relaying, sent};
use crate::one::{MS, heartbeat, request};

#[test]
fn a_follower_whose_disk_is_at_work_gets_the_next_values_when_its_route_ends() {
    let (mut steady, first) = Steady::routed();
    steady.relays_work = false;
    steady.run(4);
    let Message::Heartbeat(beat) = heartbeat(steady.own, HeartbeatRole::Follower, first + 3) else {
        unreachable!()
    };
    let stored = Slot(first - 1);
    steady
        .one
        .receive(3, Message::Heartbeat(Heartbeat { stored, ..beat }));
    steady.propose();
    assert_eq!(direct(&steady.wait().1, 3), [first + 4, first + 5]);
}

#[test]
fn the_last_vote_of_a_follower_with_a_route_keeps_no_value_from_a_quorum() {
    let propose_at_once = |steady: &mut Steady| {
        steady.slot += 1;
        sent(steady.one.step(Input::Entry(request(100).into())))
    };
    for (replicas, accept) in [(3, 2), (5, 4)] {
        let mut config = relaying(replicas);
        (config.quorums.accept, config.timers.thrift_ns) = (accept, MS);
        let mut steady = Steady::new(config, &Vec::from_iter(2..replicas));
        let open = steady.slot + 1;
        assert_eq!(direct(&propose_at_once(&mut steady), replicas), [open]);
        assert_eq!(questions(steady.propose()), [Question(2, replicas, vec![])]);
        for voter in (2..replicas - 1).chain([replicas]) {
            steady.acknowledge(voter, open);
        }
        let expected = (2..replicas).map(|follower| Value(follower, open + 2));
        assert_eq!(propose_at_once(&mut steady), Vec::from_iter(expected));
    }
}
