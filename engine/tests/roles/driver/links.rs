//! What the event loop learns from the network about its links.

use synod_engine::wire::client::VoterRequest;

use super::order::{around, open};
use super::*;
use crate::one::{One, accepted, heartbeat, promise};

/// A leader gets much chosen at once, and then little and late, while it sends its clients so many bytes for each heartbeat.
/// The voters may change in between.
fn handovers(replied_bytes: u64, change: Option<VoterRequest>) -> u64 {
    let (mut one, peers) = (One::new(config(4)), [2, 3, 4]);
    let own = one.stand();
    for answer in [promise(own, 0, &[]), accepted(own, 1)] {
        for from in peers {
            one.receive(from, answer.clone());
        }
    }
    let (mut fixture, mut tokens) = (around(one), 1..);
    for beat in 0..130 {
        let (ms, is_slow) = (30 * beat, beat >= 40);
        if let Some(change) = change.filter(|_| beat == 39) {
            let changed = fixture.driver.change_voters(Time(ms * 1_000_000), change);
            changed.expect("all are there");
        }
        let commit_index = fixture.driver.replica().commit_index().0;
        let following = heartbeat(own, HeartbeatRole::Follower, commit_index);
        let requests = tokens.by_ref().take(if is_slow { 1 } else { 10 }).map(open);
        let heartbeats = peers.map(|from| arrival(from, &following));
        fixture.turn(ms, requests.chain(heartbeats).collect());
        fixture.world.0.borrow_mut().durable = fixture.driver.replica().appended().0;
        fixture.world.0.borrow_mut().replied_bytes += u64::from(is_slow) * replied_bytes;
        if !is_slow || beat % 3 == 0 {
            let answers = peers.map(|from| arrival(from, &accepted(own, commit_index + 1)));
            fixture.turn(ms + 1, answers.into());
        }
    }
    fixture.count(metrics::LINK_HANDOVERS)
}

#[test]
fn a_leader_gives_way_for_slow_links_unless_its_replies_fill_them() {
    assert_eq!([0, 10_000].map(|bytes| handovers(bytes, None)), [1, 0]);
}

/// Another quorum may be slower for any leader.
#[test]
fn the_rate_of_other_voters_is_no_measure() {
    assert_eq!(handovers(0, Some(VoterRequest::Remove(ReplicaId(4)))), 0);
}
