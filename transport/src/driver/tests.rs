//! Replicas joined by a simulated network. Every failure names the seed of its faults.

mod fragments;
mod hints;
mod returns;
mod timers;
mod world;

use std::net::SocketAddr;
use std::time::Duration;

use synod_engine::random::SplitMix64;
use synod_engine::wire::Lane;

use crate::Limits;
use crate::path::Route;
use world::{Path, World};

const SECOND: Duration = Duration::from_secs(1);

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Draws the faults of the network.
fn faulty(random: &mut SplitMix64) -> Path {
    Path {
        lost_percent: random.below(6),
        repeated_percent: random.below(6),
        delay: Duration::from_micros(20 + random.below(5_000)),
        jitter: Duration::from_micros(random.below(5_000)),
        mtu: [1_280, 1_452, 9_000, 65_000][random.below(4) as usize],
    }
}

#[test]
fn frames_arrive_whole_in_order_and_once_whatever_the_network_does() {
    for seed in 0..4 {
        let mut random = SplitMix64::new(seed);
        let replicas = [2, 3, 5][random.below(3) as usize];
        let mut world = World::new(replicas, seed);
        for _ in 0..3 {
            world.path = faulty(&mut random);
            let restarted = (random.below(3) == 0).then(|| random.below(replicas as u64) as usize);
            if let Some(restarted) = restarted {
                world.stop(restarted);
            }
            world.run(millis(50 + random.below(900)), true);
            if let Some(restarted) = restarted {
                world.start(restarted);
            }
            world.run(millis(50 + random.below(900)), true);
        }
        world.path = Path::default();
        // Longer than any timeout.
        world.run(6 * SECOND, false);
        world.expect_links();
        world.expect_frames_get_through();
        world.expect_little_is_kept();
    }
}

#[test]
fn a_quiet_network_loses_nothing_and_links_each_pair_once() {
    let mut world = World::new(5, 1);
    world.run(SECOND, false);
    world.expect_links();
    world.run(SECOND, true);
    world.run(SECOND, false);
    assert_eq!(world.gaps(), 0);
    assert_eq!(world.sum(|counters| counters.link_reconnects.get()), 0);
    assert_eq!(world.sum(|counters| counters.link_dropped_frames.get()), 0);
    assert_eq!(world.sum(|counters| counters.handshake_failures.get()), 0);
    world.expect_all_arrived();
}

/// Otherwise a leader with a narrow path to its followers is taken for dead.
#[test]
fn control_frames_overtake_values_that_wait_for_the_path() {
    const VALUES: u64 = 40;
    let mut world = World::new(2, 7);
    world.path.delay = millis(20);
    world.run(SECOND, false);
    for _ in 0..VALUES {
        world.send_frame(0, 1, Lane::Data, 100_000);
    }
    world.run(millis(30), false);
    world.send_frame(0, 1, Lane::Control, 100);
    // Until something has been acknowledged, and once across.
    world.run(millis(70), false);
    assert!(world.received(1, 0, Lane::Data) < VALUES);
    assert_eq!(world.received(1, 0, Lane::Control), 1);
}

#[test]
fn values_count_as_unsent_until_they_have_left() {
    let mut world = World::new(2, 7);
    world.path.delay = millis(20);
    world.run(SECOND, false);
    // More than QUIC accepts at once.
    for _ in 0..60 {
        world.send_frame(0, 1, Lane::Data, 100_000);
    }
    let megabytes = [millis(30), 5 * SECOND].map(|time| {
        world.run(time, false);
        let bytes = world
            .endpoint(0)
            .unsent_bytes(synod_engine::ids::ReplicaId(2));
        bytes.map(|bytes| bytes / 1_000_000)
    });
    assert_eq!(megabytes, [Some(5), Some(0)]);
}

/// Of 2,000 frames over a path that loses 2 % of its packets: those that took longer than the path does, and the copies sent.
fn late_and_copied(delay: Duration) -> (usize, u64) {
    let mut world = World::new(2, 5);
    world.path.delay = delay;
    world.run(SECOND, false);
    world.path.lost_percent = 2;
    let frames_under_way = (delay.as_millis() / 2) as u64;
    let late = (1..=3_000_u64).filter(|sent| {
        world.send_frame(0, 1, Lane::Data, 200);
        world.run(millis(2), false);
        *sent > 1_000 && world.received(1, 0, Lane::Data) + frames_under_way < *sent
    });
    let late = late.count();
    (
        late,
        world.sum(|counters| counters.udp_copied_packets.get()),
    )
}

/// Without copies, two thirds of the frames wait for one that was lost.
#[test]
fn on_a_long_path_few_frames_wait_for_a_lost_packet() {
    let (late, copied) = late_and_copied(millis(50));
    assert!(late < 300 && copied > 2_000, "{late} late, {copied} copies");
    assert_eq!(late_and_copied(millis(2)).1, 0, "a short path");
}

#[test]
fn a_path_that_shrinks_delays_frames_and_stops_none() {
    let mut world = World::new(2, 3);
    world.path.mtu = 9_000;
    world.run(3 * SECOND, true);
    assert!(world.mtu(0, 1) > 8_000, "{}", world.mtu(0, 1));
    world.path.mtu = 1_300;
    world.run(4 * SECOND, true);
    assert!(world.mtu(0, 1) <= 1_300, "{}", world.mtu(0, 1));
    world.run(SECOND, false);
    world.expect_links();
    world.expect_frames_get_through();
}

/// More arrives at once than the engine takes in a turn.
#[test]
fn frames_that_wait_for_room_arrive_whole_and_in_order() {
    let limits = Limits {
        inbox_control_bytes_max: 10_000,
        inbox_peer_bytes_max: 300_000,
        ..Limits::default()
    };
    let mut world = World::with(3, 9, loopback, limits);
    world.path.mtu = 65_000;
    world.run(SECOND, false);
    for from in [0, 1].repeat(300) {
        world.send_frame(from, 2, Lane::Data, 40_000);
        world.send_frame(from, 2, Lane::Control, 1_000);
    }
    world.run(3 * SECOND, false);
    assert!(world.sum(|counters| counters.inbox_peer_waits.get()) > 0);
    assert!(world.sum(|counters| counters.inbox_control_waits.get()) > 0);
    assert_eq!(world.gaps(), 0);
    world.expect_all_arrived();
}

/// The frame of one peer takes all room. Neither a further packet nor a timer reminds the replica of the other one.
#[test]
fn frames_that_wait_are_read_as_soon_as_there_is_room() {
    let limits = Limits {
        inbox_peer_bytes_max: 30_000,
        ..Limits::default()
    };
    let mut world = World::with(3, 12, loopback, limits);
    world.path.mtu = 65_000;
    world.run(SECOND, false);
    for from in [0, 1] {
        world.send_frame(from, 2, Lane::Data, 40_000);
    }
    world.run(world.path.delay, false);
    assert!(world.sum(|counters| counters.inbox_peer_waits.get()) > 0);
    world.expect_all_arrived();
}

/// Its sender may be waiting for the credit that this frees.
#[test]
fn a_link_may_send_after_frames_that_had_to_wait_were_read() {
    let limits = Limits {
        inbox_peer_bytes_max: 30_000,
        ..Limits::default()
    };
    let mut world = World::with(2, 12, loopback, limits);
    world.path.mtu = 65_000;
    world.run(SECOND, false);
    world.send_frame(0, 1, Lane::Data, 40_000);
    world.run(Duration::ZERO, false);
    world.wait(world.path.delay);
    let endpoint = world.endpoint(1);
    endpoint.process();
    endpoint.drain(&mut Vec::new());
    while endpoint.transmit(&mut Vec::new()).is_some() {}
    assert!(endpoint.has_input(), "a lane has waited");
    endpoint.process();
    assert!(endpoint.has_output());
}

#[test]
fn frames_that_have_arrived_are_not_counted_as_lost_with_their_link() {
    let (mut world, sent) = (World::new(2, 13), 600);
    world.run(SECOND, false);
    for nth in 0..sent {
        world.send_frame(0, 1, Lane::Data, 40_000);
        if nth == sent / 2 {
            // QUIC takes these, so that the queue has room for the rest.
            world.run(world.path.delay, false);
        }
    }
    while world.arrived() < 50 {
        world.run(world.path.delay, false);
    }
    world.stop(1);
    world.run(30 * SECOND, false);
    let dropped = world.sum(|counters| counters.link_dropped_frames.get());
    assert!((1..=sent - world.arrived()).contains(&dropped), "{dropped}");
}

#[test]
fn a_replica_that_ends_sleeps_while_it_waits_for_its_peers() {
    for at in [0, 1] {
        let mut world = World::new(2, 14);
        world.path.delay = millis(20);
        world.run(SECOND, false);
        world.stop(1 - at);
        world.endpoint(at).close("it ends");
        // This fails if turns follow each other without any time passing.
        world.run(SECOND, false);
        assert!(world.endpoint(at).is_closed());
    }
}

#[test]
fn a_replica_that_ends_takes_no_callers_after_a_renewal() {
    for at in [0, 2] {
        let mut world = World::new(3, 14);
        world.run(SECOND, false);
        world.stop(1);
        world.stop(2 - at);
        world.endpoint(at).close("it ends");
        world.revoke(at, 1);
        world.start(2 - at);
        // One of the two calls. This fails if turns follow each other without any time passing.
        world.run(5 * SECOND, false);
        assert!(world.endpoint(at).is_closed());
    }
}

#[test]
fn a_frame_for_which_its_lane_has_no_room_is_refused_and_counted() {
    let limits = Limits {
        data_queue_bytes_max: 100_000,
        ..Limits::default()
    };
    let mut world = World::with(2, 10, |_| None, limits);
    world.run(SECOND, false);
    let sent = 50;
    for _ in 0..sent {
        world.send_frame(0, 1, Lane::Data, 30_000);
    }
    world.run(SECOND, false);
    let refused = world.sum(|counters| counters.link_full_frames.get());
    assert!(refused > 0 && refused < sent, "{refused} of {sent}");
    assert_eq!(world.arrived(), sent - refused);
}

/// As on a loopback interface.
fn loopback(_: SocketAddr) -> Option<Route> {
    Some(Route {
        mtu: 65_000,
        is_local: true,
    })
}

#[test]
fn a_link_spends_little_to_find_its_packet_size() {
    let ethernet = |_| {
        Some(Route {
            mtu: 1_472,
            is_local: false,
        })
    };
    let spent = |route_to: fn(SocketAddr) -> Option<Route>, mtu, bytes_max: usize| {
        let mut world = World::with(2, 6, route_to, Limits::default());
        world.path.mtu = mtu;
        world.run(3 * SECOND, false);
        assert_eq!((world.mtu(0, 1), world.mtu(1, 0)), (mtu, mtu));
        // In each direction.
        assert!(world.large_bytes <= 2 * bytes_max, "{}", world.large_bytes);
    };
    spent(loopback, 65_000, 70_000);
    spent(ethernet, 1_472, 4_000);
}

#[test]
fn a_peer_that_restarts_is_linked_again_without_waiting_for_a_timeout() {
    for restarted in 0..2 {
        let mut world = World::new(2, 4);
        world.run(SECOND, true);
        world.stop(restarted);
        world.run(millis(20), true);
        world.start(restarted);
        world.run(millis(600), true);
        world.expect_links();
        world.expect_frames_get_through();
    }
}

/// Whoever of the two calls, and however long ago the last attempt was.
#[test]
fn a_peer_that_comes_late_is_linked_soon() {
    for late in 0..2 {
        for phase in 0..8 {
            let mut world = World::new(2, 11);
            world.stop(late);
            world.run(2 * SECOND + phase * millis(150), false);
            world.start(late);
            world.run(millis(600), false);
            world.expect_links();
        }
    }
}

#[test]
fn strangers_get_one_handshake_in_a_turn_and_peers_get_in() {
    let mut world = World::new(2, 5);
    world.flood(0, 100);
    let begun = world.connections(0);
    assert!(begun <= 2, "{begun} handshakes began in one turn");
    world.run(SECOND, false);
    world.expect_links();
    let asked = world.sum(|counters| counters.handshakes_asked_for_proof.get());
    assert!(asked > 50, "only {asked} of 100 had to prove their address");
}

/// After a restart, hundreds of clients call as well, and each takes as long as a peer.
#[test]
fn a_peer_that_calls_overtakes_all_others() {
    let mut world = World::new(2, 8);
    // Replica 1 dials, and its packet is under way.
    world.run(Duration::ZERO, false);
    world.call_from_strangers(1, 100);
    assert_eq!(world.next_caller(1), None);
    world.wait(world.path.delay);
    assert_eq!(world.next_caller(1), Some(0));
}

#[test]
fn a_peer_that_keeps_calling_takes_turns_with_the_others() {
    let mut world = World::new(2, 9);
    world.call_from_strangers(1, 2);
    let turns = [1, 2, 3, 4].map(|calls| {
        world.call_in_vain(1, 0, calls);
        world.answers_stranger(1)
    });
    assert_eq!(turns, [false, true, false, true]);
}

#[test]
fn the_calls_that_a_peer_has_piled_up_cost_one_handshake() {
    let mut world = World::new(2, 10);
    world.call_in_vain(1, 0, 100);
    while world.next_caller(1).is_some() {
        world.answers_stranger(1);
    }
    assert_eq!(world.sum(|counters| counters.handshakes_begun.get()), 1);
    // Somebody else may have sent the last one, so the others get their chance.
    let asked = world.sum(|counters| counters.handshakes_asked_for_proof.get());
    assert_eq!(asked, 99);
}

#[test]
fn a_path_that_was_narrow_once_is_not_remembered_so_for_ever() {
    let mut world = World::new(2, 1);
    let mut mtu_after_restart = |mtu, seconds| {
        world.path.mtu = mtu;
        world.start(1);
        world.run(seconds * SECOND, false);
        world.mtu(0, 1)
    };
    let narrow = mtu_after_restart(1_452, 60);
    assert_eq!(mtu_after_restart(8_952, 700), narrow);
    assert!(mtu_after_restart(8_952, 60) > 8_000);
}

#[test]
fn a_socket_for_both_families_calls_the_address_from_which_the_answer_will_come() {
    let mut world = World::new(2, 1);
    world.start_with(0, |config| {
        config.listen = "[::]:7000".parse().unwrap();
        config.peers[0].1 = "10.0.0.2:7000".parse().unwrap();
    });
    world.endpoint(0).process();
    let call = world
        .endpoint(0)
        .transmit(&mut Vec::new())
        .expect("it dials");
    assert_eq!(call.destination.to_string(), "[::ffff:10.0.0.2]:7000");
}

#[test]
fn peers_do_not_wait_in_line_with_other_callers() {
    let mut world = World::new(3, 1);
    world.run(SECOND, false);
    world.send_frame(0, 1, Lane::Control, 100);
    world.call_from_strangers(0, 1);
    world.endpoint(0).answer_callers();
    world.send_frame(0, 2, Lane::Control, 100);
    let mut next = || world.endpoint(0).transmit(&mut Vec::new());
    let ports = [(); 3].map(|()| next().expect("all get something").destination.port());
    assert_eq!(ports, [7_000, 7_000, 9]);
}

#[test]
fn a_certificate_that_is_revoked_at_any_step_of_a_handshake_gets_no_link() {
    for (at, step) in (0..8).flat_map(|step| [(0, step), (1, step)]) {
        let mut world = World::new(2, 1);
        world.run(step * world.path.delay, false);
        world.revoke(at, 1 - at);
        for _ in 0..10 {
            world.run(world.path.delay, false);
            assert_eq!(world.endpoint(at).links_up(), 0, "{at}, step {step}");
        }
    }
}

#[test]
fn a_follower_holds_callers_back_for_values_but_not_for_heartbeats() {
    let mut world = World::new(2, 1);
    let is_idle = Lane::ALL.map(|lane| {
        world.run(SECOND, false);
        world.send_frame(0, 1, lane, 10);
        world.run(millis(10), false);
        world.endpoint(1).is_idle()
    });
    assert_eq!(is_idle, [true, false, false]);
}

#[test]
fn a_link_whose_packets_wait_sends_less_once_the_socket_was_full() {
    let [usual, sharing] = [false, true].map(|was_full| {
        let mut world = World::new(2, 1);
        world.run(SECOND, false);
        world.path.delay = millis(5);
        (0..400).for_each(|_| world.send_frame(0, 1, Lane::Data, 5_000));
        if was_full {
            world.endpoint(0).note_no_room(20_000);
        }
        world.run(millis(100), false);
        world.received(1, 0, Lane::Data)
    });
    assert!(sharing < usual / 2, "{sharing} and {usual} frames");
}
