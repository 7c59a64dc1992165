//! How soon a link returns when only one side knows that it is gone.

use std::time::Duration;

use synod_engine::ids::ReplicaId;
use synod_engine::wire::Lane;

use super::world::{World, address};
use super::{SECOND, millis};
use crate::driver::reset_limit::BURST_MAX;
use crate::endpoint::RESET_INTERVAL;

const STRANGER: ([u8; 4], u16) = ([192, 0, 2, 1], 9);

fn lose_everything(world: &mut World, time: Duration) {
    world.path.lost_percent = 100;
    world.run(time, false);
    world.path.lost_percent = 0;
}

/// The caller has completed TLS, and calls no more. The other side has given up.
#[test]
fn a_link_comes_up_soon_after_the_end_of_a_handshake_was_lost() {
    let mut world = World::new(2, 24);
    world.run(world.path.delay * 3 / 2, false);
    lose_everything(&mut world, millis(1_050));
    world.run(millis(700), false);
    world.expect_links();
}

/// The pause is measured as a round trip, which prolongs all timeouts, and a full window holds back every sign of life.
#[test]
fn a_link_returns_soon_after_a_long_pause_of_its_caller() {
    let mut world = World::new(2, 25);
    world.run(SECOND, false);
    world.send_frame(0, 1, Lane::Data, 4_000_000);
    world.run(world.path.delay * 3 / 2, false);
    world.stop(1);
    world.wait(5 * SECOND);
    world.run(SECOND, false);
    world.start(1);
    world.run(SECOND, false);
    world.expect_links();
}

#[test]
fn an_invitation_spares_the_wait_for_the_dead_addresses_of_a_name() {
    let mut world = World::new(2, 26);
    let name = "replica-2.test:7000".parse().expect("a name");
    world.start_with(0, |config| config.peers[0].1 = name);
    let addresses = [7, 8, 1].map(address).to_vec();
    world.endpoint(0).resolved(ReplicaId(2), Ok(addresses));
    world.run(millis(300), false);
    world.expect_links();
}

/// Only one side knows where the other one is, so that neither calls nor invitations can make up for the others.
#[test]
fn calls_and_invitations_go_to_all_addresses_of_a_name_in_turn() {
    for (knowing, other) in [(0, 1), (1, 0)] {
        let mut world = World::new(2, 29);
        let name = "replica.test:7000".parse().expect("a name");
        world.start_with(knowing, |config| config.peers[0].1 = name);
        world.start_with(other, |config| config.peers[0].1 = address(8).into());
        let (peer, addresses) = (ReplicaId(other as u8 + 1), [7, other].map(address));
        world.endpoint(knowing).resolved(peer, Ok(addresses.into()));
        world.run(millis(600), false);
        world.expect_links();
    }
}

/// The second replica has restarted since this packet was sent to it.
fn with_stale_packet() -> (World, Vec<u8>) {
    let mut world = World::new(2, 27);
    world.run(SECOND, false);
    world.send_frame(0, 1, Lane::Data, 100);
    world.run(world.path.delay / 2, false);
    let packet = world.overhear(1);
    world.wait(world.path.delay);
    world.start(1);
    (world, packet)
}

fn omitted(world: &World) -> u64 {
    world.sum(|counters| counters.udp_resets_omitted.get())
}

#[test]
fn a_stranger_who_replays_a_packet_draws_only_so_many_resets() {
    let (mut world, packet) = with_stale_packet();
    let resets = |world: &mut World, packet: &[u8]| {
        let is_answered = |_: &u32| {
            world.call_with(1, STRANGER.into(), packet);
            world.answers_stranger(1)
        };
        (0..2 * BURST_MAX).filter(is_answered).count() as u32
    };
    assert_eq!(resets(&mut world, &[0x40; 100]), 0, "an id that is made up");
    assert_eq!(resets(&mut world, &packet), BURST_MAX);
    assert_eq!(omitted(&world), u64::from(BURST_MAX));
    world.wait(7 * RESET_INTERVAL);
    assert_eq!(resets(&mut world, &packet), 7);
}

#[test]
fn resets_leave_room_for_other_answers() {
    let (mut world, packet) = with_stale_packet();
    for _ in 0..300 {
        world.call_with(1, STRANGER.into(), &packet);
    }
    assert_eq!(omitted(&world), 300 - 128);
}

/// The calls of its peer are 200 ms apart.
#[test]
fn a_replica_that_starts_is_linked_soon_whenever_it_was_last_called() {
    for away_ms in [10, 110] {
        let mut world = World::new(2, 28);
        world.stop(1);
        world.run(millis(away_ms), false);
        world.start(1);
        world.run(millis(70), false);
        world.expect_links();
    }
}
