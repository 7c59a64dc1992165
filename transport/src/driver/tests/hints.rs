//! Reports that the port of a peer is closed, true ones and false ones.

use synod_engine::seams::Arrival;
use synod_engine::wire::Lane;

use super::world::{World, address};
use super::{SECOND, millis};
use crate::driver::hints::DISTRUST;

fn linked() -> World {
    let mut world = World::new(2, 19);
    world.path.delay = millis(2);
    world.run(2 * SECOND, false);
    world
}

/// Gives the first replica a hint about the second, and returns whether its engine hears of it.
fn is_believed(world: &mut World) -> bool {
    let (endpoint, mut arrivals) = (world.endpoint(0), Vec::new());
    endpoint.refused(address(1));
    endpoint.drain(&mut arrivals);
    matches!(arrivals[..], [Arrival::PeerGone { .. }])
}

#[test]
fn hints_are_ignored_for_as_long_as_they_prove_false() {
    let mut world = linked();
    assert!(is_believed(&mut world));
    for pause in [millis(20), DISTRUST / 2, DISTRUST / 2, DISTRUST / 2] {
        world.run(pause, false);
        assert!(!is_believed(&mut world));
    }
    assert_eq!(world.sum(|counters| counters.link_hints_ignored.get()), 4);
    world.run(DISTRUST, false);
    assert!(is_believed(&mut world));
}

#[test]
fn a_hint_also_concerns_a_peer_that_is_not_listed() {
    let mut world = World::new(2, 19);
    world.start_with(0, |config| {
        (config.founders, config.peers) = (1, Vec::new())
    });
    world.start_with(1, |config| config.founders = 1);
    world.run(2 * SECOND, false);
    assert!(is_believed(&mut world));
}

#[test]
fn the_last_packets_of_a_peer_do_not_refute_a_hint() {
    let mut world = linked();
    world.send_frame(0, 1, Lane::Control, 100);
    world.run(millis(3), false);
    // It carries the acknowledgement of everything that was sent before the hint.
    world.send_frame(1, 0, Lane::Control, 100);
    world.run(millis(1), false);
    world.stop(1);
    assert!(is_believed(&mut world));
    world.run(millis(20), false);
    assert_eq!(world.received(0, 1, Lane::Control), 1);
    assert!(is_believed(&mut world));
}

#[test]
fn a_closed_port_gets_one_probe_for_all_its_hints() {
    let mut world = linked();
    world.stop(1);
    let before = world.carried();
    for _ in 0..100 {
        assert!(is_believed(&mut world));
        world.run(millis(1) / 100, false);
    }
    assert_eq!(world.carried() - before, 1);
}
