//! A leader that learns from heartbeats that no quorum can accept its values.

use super::*;

#[test]
fn it_takes_a_higher_ballot_and_no_quorum_among_the_others_that_are_heard() {
    let own = ballot(1, 1);
    let follows = |round| Some(heartbeat(ballot(round, 1), HeartbeatRole::Follower, 0));
    for (peers, is_outvoted) in [
        ([follows(2), follows(2)], true),
        ([follows(2), follows(1)], false),
        ([follows(2), None], true),
        ([None, None], false),
    ] {
        let config = config(3);
        let mut election = Election::new(&config, Time(0));
        for (peer, heartbeat) in (2..).zip(peers.clone()) {
            if let Some(heartbeat) = heartbeat {
                election.on_heartbeat(Time(0), ReplicaId(peer), heartbeat);
            }
        }
        assert_eq!(
            election.is_outvoted(Time(0), &config, own),
            is_outvoted,
            "{peers:?}"
        );
    }
}
