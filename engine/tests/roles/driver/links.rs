//! What the event loop learns from the network about its links.

use super::order::{around, open};
use super::*;
use crate::one::{One, accepted, heartbeat, promise};

/// A leader gets much chosen at once, and then little and late, while it sends its clients so many bytes for each heartbeat.
fn handovers(replied_bytes: u64) -> u64 {
    let (mut one, own) = One::established(config(3));
    one.receive(3, promise(own, 0, &[]));
    let (mut fixture, mut tokens) = (around(one), 1..);
    for beat in 0..130 {
        let (ms, is_slow) = (30 * beat, beat >= 40);
        let commit_index = fixture.driver.replica().commit_index().0;
        let following = heartbeat(own, HeartbeatRole::Follower, commit_index);
        let requests = tokens.by_ref().take(if is_slow { 1 } else { 10 }).map(open);
        let heartbeats = [2, 3].map(|from| arrival(from, &following));
        fixture.turn(ms, requests.chain(heartbeats).collect());
        fixture.world.0.borrow_mut().durable = fixture.driver.replica().appended().0;
        fixture.world.0.borrow_mut().replied_bytes += u64::from(is_slow) * replied_bytes;
        if !is_slow || beat % 3 == 0 {
            let answers = [2, 3].map(|from| arrival(from, &accepted(own, commit_index + 1)));
            fixture.turn(ms + 1, answers.into());
        }
    }
    fixture.count(metrics::LINK_HANDOVERS)
}

#[test]
fn a_leader_gives_way_for_slow_links_unless_its_replies_fill_them() {
    assert_eq!([0, 10_000].map(handovers), [1, 0]);
}
