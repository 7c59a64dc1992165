//! When a link wakes its replica, and when it acknowledges.

use std::time::Duration;

use synod_engine::ids::ReplicaId;
use synod_engine::wire::Lane;

use super::world::{World, address};
use super::{SECOND, millis};
use crate::Limits;
use crate::handshake::HandshakeError;

const WAY: Duration = Duration::from_micros(100);

/// QUIC skips a packet number now and then, at random, and such a gap is acknowledged at once. On a link that has been used, it is rare.
fn linked() -> World {
    let mut world = World::new(2, 17);
    world.run(2 * SECOND, false);
    converse(&mut world, 3_000, WAY);
    world.run(millis(50), false);
    world
}

/// Two replicas answer each other after `pause`. Returns how long both could sleep after each frame.
fn converse(world: &mut World, frames: usize, pause: Duration) -> Vec<Duration> {
    let exchange = |nth| {
        world.send_frame(nth % 2, 1 - nth % 2, Lane::Data, 100);
        world.run(WAY, false);
        let sleep = world.sleep(0).min(world.sleep(1));
        world.run(pause - WAY, false);
        sleep
    };
    (0..frames).map(exchange).collect()
}

#[test]
fn acknowledgements_wait_for_an_answer_that_takes_a_slow_sync() {
    let mut world = linked();
    let before = world.carried();
    converse(&mut world, 100, millis(3));
    let datagrams = world.carried() - before;
    assert!((100..110).contains(&datagrams), "{datagrams}");
}

#[test]
fn a_busy_link_has_no_deadline_before_the_next_tick_of_the_kernel() {
    let mut sleeps = converse(&mut linked(), 200, 3 * WAY);
    sleeps.retain(|sleep| *sleep <= millis(4));
    assert!(sleeps.len() < 40, "{sleeps:?}");
}

/// The link has a window of 64 kB, which doubles with each acknowledgement.
#[test]
fn a_frame_that_is_longer_than_the_window_does_not_wait_for_answers() {
    let mut world = linked();
    world.send_frame(0, 1, Lane::Data, 200_000);
    world.run(millis(4), false);
    world.expect_all_arrived();
}

/// One round trip fits the time limit for TLS. The two that the Hello takes would not.
#[test]
fn a_caller_waits_longer_for_the_hello_than_for_tls() {
    let round_trip = millis(Limits::default().handshake_ms_max) * 3 / 5;
    let mut world = World::new(2, 18);
    world.path.delay = round_trip / 2;
    world.run(10 * round_trip, false);
    world.expect_links();
    assert_eq!(world.sum(|it| it.handshake_failures.get()), 0);
}

/// On a long path, the last packets of a call that was withdrawn arrive when its keys are forgotten.
#[test]
fn a_first_packet_that_cannot_be_read_is_no_failed_handshake() {
    let mut world = World::new(2, 20);
    world.run(SECOND, false);
    world.call_unreadably(0, 1);
    world.run(SECOND, false);
    assert_eq!(world.sum(|it| it.handshake_failures.get()), 0);
    assert_eq!(world.sum(|it| it.handshakes_ignored.get()), 1);
}

/// Only the calls that begin early in a round would be answered before the first one of that round is given up.
#[test]
fn a_call_on_a_long_path_outlives_an_earlier_one_that_fails() {
    for phase in 0..10 {
        let mut world = World::new(2, 21);
        world.path.delay = millis(300);
        world.stop(1);
        world.run(2 * SECOND + phase * millis(100), false);
        world.start(1);
        world.run(millis(1_750), false);
        world.expect_links();
    }
}

#[test]
fn an_invited_call_on_a_long_path_outlives_those_to_the_outdated_address() {
    for phase in 0..20 {
        let mut world = World::new(2, 22);
        world.path.delay = millis(300);
        world.start_with(0, |config| config.peers[0].1 = address(9).into());
        world.stop(1);
        world.run(SECOND + phase * millis(50), false);
        world.start(1);
        world.run(millis(3_300), false);
        world.expect_links();
    }
}

#[test]
fn a_lookup_that_fails_late_does_not_replace_a_link() {
    let mut world = World::new(2, 23);
    world.run(SECOND, false);
    let failure = Err(HandshakeError::TimedOut(SECOND));
    world.endpoint(0).resolved(ReplicaId(2), failure);
    world.run(SECOND, false);
    assert_eq!(world.sum(|it| it.link_reconnects.get()), 0);
}

/// Datagrams for a dead machine in the same subnet take up room in the socket until ARP gives up, after three seconds.
#[test]
fn a_peer_that_is_switched_off_gets_few_datagrams() {
    for dead in [0, 1] {
        let mut world = World::new(2, 1);
        world.stop(dead);
        world.run(30 * SECOND, false);
        assert!(world.carried() <= 30 * 6, "{}", world.carried());
        world.start(dead);
        world.run(millis(250), false);
        world.expect_links();
    }
}
