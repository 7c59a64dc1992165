//! The first and the last values of a route.

use synod_engine::ids::Slot;
use synod_engine::message::{Heartbeat, HeartbeatRole, Message};

use super::{Steady, direct};
use crate::one::heartbeat;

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
