//! Links over an Ethernet, on which packets become larger than it carries.

use std::net::SocketAddr;
use std::time::Duration;

use synod_engine::wire::Lane;

use super::world::{World, address};
use super::{SECOND, millis};
use crate::Limits;
use crate::gso::PACKETS_MAX;
use crate::path::Route;
use crate::train_limits::TrainLimits;

fn ethernet(_: SocketAddr) -> Option<Route> {
    Some(Route {
        mtu: 1_472,
        is_local: false,
    })
}

/// Two replicas that are linked over a path with this MTU, which swallows larger datagrams.
fn linked(mtu: usize, limits: Limits) -> World {
    let mut world = World::with(2, 13, ethernet, limits);
    world.path.mtu = mtu;
    world.run(SECOND, false);
    world
}

/// Sends a frame of so many bytes every two milliseconds. Returns the number of packets that arrived in fragments.
fn stream(world: &mut World, bytes: usize, time: Duration) -> u64 {
    let reassembled =
        |world: &World| world.sum(|counters| counters.fragments.reassembled_packets.get());
    let before = reassembled(world);
    for _ in 0..time.as_millis() / 2 {
        world.send_frame(0, 1, Lane::Data, bytes);
        world.run(millis(2), false);
    }
    reassembled(world) - before
}

/// Ten megabytes in a second, and half as many.
const HEAVY: usize = 20_000;
const LIGHT: usize = HEAVY / 2;

fn expect_nothing_is_missing(mut world: World) {
    world.run(SECOND, false);
    assert_eq!(world.gaps(), 0);
    world.expect_all_arrived();
}

#[test]
fn a_heavy_stream_has_large_packets_in_datagrams_that_its_path_carries() {
    for mtu in [1_472, 1_400] {
        let mut world = linked(mtu, Limits::default());
        let found = world.mtu(0, 1);
        assert!(found > 1_300 && found <= mtu, "{found}");
        assert_eq!(stream(&mut world, LIGHT, SECOND), 0);
        stream(&mut world, HEAVY, SECOND);
        // Each frame takes a large packet, and its rest may fit into a datagram.
        let large = stream(&mut world, HEAVY, millis(200));
        assert!(
            (100..=200).contains(&large),
            "{large} packets for 100 frames"
        );
        assert_eq!(world.mtu(0, 1), found);
        assert_eq!(world.sum(|counters| counters.fragments.dropped.get()), 0);
        expect_nothing_is_missing(world);
    }
}

#[test]
fn packets_are_small_while_the_path_loses_some_and_grow_again_afterwards() {
    let mut world = linked(1_472, Limits::default());
    assert!(stream(&mut world, HEAVY, SECOND) > 0);
    world.path.lost_percent = 1;
    stream(&mut world, HEAVY, SECOND);
    assert_eq!(stream(&mut world, HEAVY, 2 * SECOND), 0);
    assert_eq!(world.mtu(0, 1), 1_472);
    world.path.lost_percent = 0;
    assert!(stream(&mut world, HEAVY, SECOND) > 0);
    expect_nothing_is_missing(world);
}

#[test]
fn a_buffer_that_overflows_now_and_then_does_not_end_them() {
    let mut world = linked(1_472, Limits::default());
    assert!(stream(&mut world, HEAVY, SECOND) > 0);
    for _ in 0..4 {
        world.path.lost_percent = 100;
        stream(&mut world, HEAVY, millis(12));
        world.path.lost_percent = 0;
        assert!(stream(&mut world, HEAVY, millis(300)) >= 140);
    }
    expect_nothing_is_missing(world);
}

#[test]
fn a_single_outage_does_not_end_them() {
    for outage_ms in [100, 200, 700] {
        let mut world = linked(1_472, Limits::default());
        assert!(stream(&mut world, HEAVY, SECOND) > 0);
        world.path.lost_percent = 100;
        stream(&mut world, HEAVY, millis(20));
        world.run(millis(outage_ms), false);
        world.path.lost_percent = 0;
        stream(&mut world, HEAVY, millis(600));
        assert!(
            stream(&mut world, HEAVY, millis(100)) > 0,
            "after {outage_ms} ms"
        );
    }
}

#[test]
fn they_are_not_tried_on_a_path_that_reorders() {
    let mut world = linked(1_472, Limits::default());
    world.path.jitter = Duration::from_micros(200);
    assert_eq!(stream(&mut world, HEAVY, 2 * SECOND), 0);
    assert_eq!(world.sum(|counters| counters.fragments.dropped.get()), 0);
    expect_nothing_is_missing(world);
}

/// Links last for months, and a loss now and then must not add up to pauses of minutes.
#[test]
fn losses_of_long_ago_do_not_lengthen_the_pause() {
    let mut world = linked(1_472, Limits::default());
    assert!(stream(&mut world, HEAVY, SECOND) > 0);
    for _ in 0..2 {
        world.path.lost_percent = 1;
        stream(&mut world, HEAVY, SECOND);
        world.path.lost_percent = 0;
        assert_eq!(stream(&mut world, HEAVY, SECOND / 2), 0);
        assert!(stream(&mut world, HEAVY, 2 * SECOND) > 0);
        world.run(60 * SECOND, false);
    }
    expect_nothing_is_missing(world);
}

#[test]
fn a_path_that_begins_to_reorder_or_shrinks_stops_no_frame() {
    let changes: [fn(&mut World); 2] = [
        |world| world.path.jitter = Duration::from_micros(200),
        |world| world.path.mtu = 1_280,
    ];
    for change in changes {
        let mut world = linked(1_472, Limits::default());
        assert!(stream(&mut world, HEAVY, SECOND) > 0);
        change(&mut world);
        stream(&mut world, HEAVY, SECOND);
        assert_eq!(world.sum(|counters| counters.link_reconnects.get()), 0);
        expect_nothing_is_missing(world);
    }
}

#[test]
fn there_are_none_on_a_long_path_or_without_trains_or_if_they_are_turned_off() {
    let mut long = World::with(2, 13, ethernet, Limits::default());
    long.path.delay = millis(10);
    long.run(2 * SECOND, false);
    let [no_trains, short_trains] = [1, 16].map(|gso_packets_max| Limits {
        gso_packets_max,
        ..Limits::default()
    });
    let off = Limits {
        fragments_from_bytes_per_s: None,
        ..Limits::default()
    };
    let others = [no_trains, short_trains, off].map(|limits| linked(1_472, limits));
    for mut world in others.into_iter().chain([long]) {
        assert_eq!(stream(&mut world, HEAVY, SECOND), 0);
        expect_nothing_is_missing(world);
    }
}

#[test]
fn a_replica_that_was_added_later_gets_large_packets_and_acknowledges_rarely() {
    let mut world = World::with(2, 13, ethernet, Limits::default());
    world.path.mtu = 1_472;
    world.start_with(0, |config| {
        (config.founders, config.peers) = (1, Vec::new())
    });
    world.start_with(1, |config| config.founders = 1);
    world.run(SECOND, false);
    let datagrams = |world: &mut World| {
        let before = world.carried();
        stream(world, LIGHT + 4_000, SECOND);
        world.carried() - before
    };
    let of_founders = datagrams(&mut linked(1_472, Limits::default()));
    let of_added = datagrams(&mut world);
    assert!(
        of_added.abs_diff(of_founders) < 50,
        "{of_added}, {of_founders}"
    );
    assert!(stream(&mut world, HEAVY, SECOND) > 0);
}

#[test]
fn what_the_path_carries_decides_and_not_its_first_hop() {
    for (first_hop, path, has_fragments) in [
        (8_972, 1_472, true),
        (8_972, 8_972, false),
        (1_232, 1_232, true),
    ] {
        let mut world = World::new(2, 13);
        world.path.mtu = path;
        for at in 0..2 {
            world.start_with(at, |config| config.mtu_max = first_hop);
        }
        world.run(30 * SECOND, false);
        assert_eq!(
            stream(&mut world, HEAVY, SECOND) > 0,
            has_fragments,
            "{first_hop}, {path}"
        );
        expect_nothing_is_missing(world);
    }
}

#[test]
fn they_end_when_the_kernel_begins_to_refuse_trains_for_their_host() {
    let mut world = linked(1_472, Limits::default());
    assert!(stream(&mut world, HEAVY, SECOND) > 0);
    let mut limits = TrainLimits::new(PACKETS_MAX);
    for (refused, has_fragments) in [(address(7), true), (address(1), false)] {
        world.run(millis(10), false);
        limits.note_refusal(refused, 2);
        world.endpoint(0).set_train_limits(&limits);
        let reassembled = stream(&mut world, HEAVY, SECOND);
        assert_eq!(reassembled > 0, has_fragments, "{refused}");
    }
    expect_nothing_is_missing(world);
}
