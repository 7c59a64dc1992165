//! A far follower misses its leader later than the others.

use synod_engine::ids::Ballot;
use synod_engine::message::{Heartbeat, HeartbeatRole, Message};

use crate::ballot;
use crate::one::{One, config, heartbeat, leading, set};

fn hearing(ballot: Ballot, role: HeartbeatRole, heard: &[u8]) -> Message {
    let Message::Heartbeat(beat) = heartbeat(ballot, role, 0) else {
        unreachable!("it is a heartbeat");
    };
    let heard_from = set(heard);
    Message::Heartbeat(Heartbeat { heard_from, ..beat })
}

#[test]
fn it_holds_up_an_election_unless_a_quorum_has_lost_that_leader() {
    use HeartbeatRole::{Follower, Leaderless};
    let (leader, others) = (ballot(3, 2), [1, 3, 4, 5]);
    for (role, heard, stands) in [
        (Leaderless, &others[..], true),
        (Follower, &others, false),
        (Leaderless, &[3, 4, 5], false),
        (Leaderless, &[1, 2, 3, 4, 5], false),
    ] {
        let mut one = One::new(config(5));
        one.receive(2, leading(leader, 0));
        for ms in (0..900).step_by(30) {
            one.at(ms);
            one.receive(3, hearing(leader, Follower, &[1, 2, 3, 4, 5]));
            one.receive(4, hearing(leader, Leaderless, &others));
            one.receive(5, hearing(leader, role, heard));
            one.tick();
        }
        assert_eq!(
            one.replica.promised() > leader,
            stands,
            "{role:?} {heard:?}"
        );
    }
}
