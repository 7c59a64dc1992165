//! How well senders use a link, and how much they lose there.

use super::bottleneck::{Bottleneck, LINK, Link, MS, Outcome, SWITCH};
use crate::paths::PACKET_BYTES_MAX;

/// Five seconds, after two in which the senders have got to know the link.
fn settled(link: Link, senders: usize) -> Outcome {
    let mut bottleneck = Bottleneck::new(link, senders);
    bottleneck.saturate(2_000);
    bottleneck.saturate(5_000)
}

#[test]
fn senders_share_a_link_and_leave_room_in_its_queue() {
    let outcome = settled(LINK, 4);
    assert!(
        outcome.used > 0.98 && outcome.used_least > 0.15,
        "{outcome:?}"
    );
    assert!(
        outcome.lost == 0.0 && outcome.queue_max_ms < 80,
        "{outcome:?}"
    );
}

#[test]
fn packets_that_are_overtaken_are_not_taken_for_lost() {
    for (detour_percent, detour_ms, lost_percent) in [(5, 5, 0), (50, 1, 0), (99, 5, 0), (10, 2, 1)]
    {
        let link = Link {
            detour_percent,
            detour_ns: detour_ms * MS,
            lost_percent,
            ..LINK
        };
        let outcome = settled(link, 1);
        let mistaken = outcome.lost - lost_percent as f64 / 100.0;
        assert!(
            outcome.used > 0.9 && mistaken.abs() < 0.002,
            "{detour_percent} %: {outcome:?}"
        );
    }
}

/// Hundreds of gaps are open at a time. On the second path, the first mistake would end slow start. On the third, packets are several round trips late.
#[test]
fn a_fast_link_is_kept_busy_although_every_second_packet_is_late() {
    for (mbit_per_s, round_trip_ns, detour_ns) in [
        (10_000, MS / 10, MS / 2),
        (1_000, 10 * MS, 3 * MS),
        (1_000, MS, 5 * MS),
    ] {
        let link = Link {
            mbit_per_s,
            round_trip_ns,
            queue_ns: 4 * MS,
            detour_percent: 50,
            detour_ns,
            ..LINK
        };
        let mut bottleneck = Bottleneck::new(link, 1);
        let [_, outcome] = [300_000 / mbit_per_s; 2].map(|ms| bottleneck.saturate(ms));
        assert!(
            outcome.used > 0.95 && outcome.lost < 0.005,
            "{detour_ns} ns: {outcome:?}"
        );
    }
}

#[test]
fn late_packets_do_not_hide_a_queue_that_overflows() {
    let link = Link {
        queue_ns: 2 * MS,
        detour_percent: 20,
        detour_ns: 3 * MS,
        ..LINK
    };
    let outcome = settled(link, 4);
    assert!(outcome.used > 0.9 && outcome.lost < 0.03, "{outcome:?}");
}

#[test]
fn a_short_path_is_used_again_soon_after_an_outage() {
    for outage_ms in [300, 850, 1_700, 3_300] {
        let mut bottleneck = Bottleneck::new(SWITCH, 1);
        bottleneck.saturate(20);
        bottleneck.link.lost_percent = 100;
        bottleneck.run(outage_ms);
        bottleneck.link = SWITCH;
        let [_, outcome] = [120, 20].map(|ms| bottleneck.saturate(ms));
        assert!(outcome.used > 0.5, "{outage_ms} ms: {outcome:?}");
    }
}

/// That time is measured as a round trip.
#[test]
fn a_path_is_used_again_soon_after_the_machines_have_stood_still() {
    let deep = Link {
        queue_ns: 2 * MS,
        ..SWITCH
    };
    for frozen_ms in [50, 300, 2_000] {
        let mut bottleneck = Bottleneck::new(deep, 1);
        bottleneck.saturate(40);
        bottleneck.freeze(frozen_ms);
        let outcome = bottleneck.saturate(20);
        assert!(outcome.used > 0.9, "{frozen_ms} ms: {outcome:?}");
    }
}

#[test]
fn a_pause_does_not_make_a_sender_forget_what_the_path_takes() {
    let queue_ns = 2 * MS;
    let mut bottleneck = Bottleneck::new(Link { queue_ns, ..LINK }, 1);
    bottleneck.saturate(3_000);
    bottleneck.burst(0);
    bottleneck.run(30_000);
    let outcome = bottleneck.saturate(300);
    assert!(outcome.used > 0.9 && outcome.lost < 0.01, "{outcome:?}");
}

#[test]
fn senders_that_begin_together_get_through_a_small_switch() {
    for (senders, packets, used_min) in [(1, 170, 0.6), (4, 44, 0.3), (32, 22, 0.3)] {
        let outcome = Bottleneck::new(SWITCH, senders).in_rounds(packets, 200);
        assert!(outcome.used > used_min, "{senders} senders: {outcome:?}");
    }
}

#[test]
fn a_burst_after_a_pause_leaves_within_a_round_trip() {
    for round_trip_ms in [2, 20] {
        let link = Link {
            mbit_per_s: 10_000,
            round_trip_ns: round_trip_ms * MS,
            ..LINK
        };
        let mut bottleneck = Bottleneck::new(link, 1);
        let round_trips = [170; 6].map(|packets| bottleneck.burst(packets));
        assert!(
            round_trips[1..].iter().all(|it| *it < 0.5),
            "{round_trips:?}"
        );
    }
}

#[test]
fn a_link_with_a_short_queue_is_kept_busy() {
    for (queue_ns, used_min) in [(2 * MS, 0.9), (MS / 2, 0.5)] {
        let outcome = settled(Link { queue_ns, ..LINK }, 1);
        assert!(
            outcome.used > used_min && outcome.lost < 0.015,
            "{outcome:?}"
        );
    }
}

/// The queue holds as much as a socket does with the default limits of Linux.
#[test]
fn large_packets_do_not_keep_overflowing_a_small_buffer() {
    let link = Link {
        mbit_per_s: 3_000,
        round_trip_ns: MS / 2,
        queue_ns: MS,
        packet_bytes: PACKET_BYTES_MAX,
        ..LINK
    };
    let outcome = settled(link, 4);
    assert!(outcome.used > 0.95 && outcome.lost < 0.04, "{outcome:?}");
}

#[test]
fn a_long_link_is_soon_full_again_when_heavy_losses_have_ended() {
    let link = Link {
        round_trip_ns: 20 * MS,
        lost_percent: 10,
        ..LINK
    };
    let mut bottleneck = Bottleneck::new(link, 1);
    assert!(bottleneck.saturate(5_000).used < 0.2);
    bottleneck.link.lost_percent = 0;
    let [_, outcome] = [1_500; 2].map(|ms| bottleneck.saturate(ms));
    assert!(outcome.used > 0.95, "{outcome:?}");
}

#[test]
fn losses_in_a_row_are_no_black_hole_if_a_later_packet_of_their_size_has_arrived() {
    assert_eq!(
        mtu_after_burst_of_losses(LINK.packet_bytes),
        LINK.packet_bytes
    );
}

#[test]
fn one_burst_of_losses_is_no_black_hole_although_only_its_short_end_has_arrived() {
    assert_eq!(mtu_after_burst_of_losses(100), LINK.packet_bytes);
}

/// On a path that reorders, each loss is found by a timer of its own.
fn mtu_after_burst_of_losses(survivor_bytes: u16) -> u16 {
    let mut bottleneck = Bottleneck::new(
        Link {
            detour_percent: 20,
            detour_ns: 5 * MS,
            ..LINK
        },
        1,
    );
    (0..1_000).for_each(|_| bottleneck.trickle());
    bottleneck.run(100);
    bottleneck.link.lost_percent = 100;
    (0..6).for_each(|_| bottleneck.trickle());
    bottleneck.link = LINK;
    bottleneck.limit_packets(survivor_bytes);
    bottleneck.trickle();
    bottleneck.run(50);
    bottleneck.mtu()
}

#[test]
fn a_route_that_has_become_longer_is_soon_used_again() {
    let mut bottleneck = Bottleneck::new(LINK, 1);
    (0..1_000).for_each(|_| bottleneck.trickle());
    bottleneck.link.round_trip_ns = 100 * MS;
    let [_, outcome] = [2_000; 2].map(|ms| bottleneck.saturate(ms));
    assert!(outcome.used > 0.9, "{outcome:?}");
}

#[test]
fn bursts_after_pauses_fit_into_a_queue_that_has_overflowed() {
    let mut bottleneck = Bottleneck::new(
        Link {
            queue_ns: 2 * MS,
            ..LINK
        },
        1,
    );
    bottleneck.saturate(3_000);
    bottleneck.burst(0);
    let lost = [50; 5].map(|packets| {
        bottleneck.burst(packets);
        bottleneck.lost()
    });
    assert_eq!(lost, [0; 5]);
}

#[test]
fn a_long_path_is_busy_again_soon_after_an_outage() {
    let link = Link {
        round_trip_ns: 80 * MS,
        ..LINK
    };
    let mut path = Bottleneck::new(link, 1);
    path.saturate(2_000);
    path.link.lost_percent = 100;
    path.saturate(1_500);
    path.link = link;
    while path.saturate(10).used == 0.0 {}
    let round_trips = (1..).find(|_| path.saturate(80).used > 0.5);
    assert!(round_trips <= Some(8), "{round_trips:?}");
}

#[test]
fn the_window_of_a_long_path_nearly_doubles_in_a_round_trip_and_does_not_overshoot() {
    for (mbit_per_s, expected) in [(200, 8), (20, 4)] {
        let link = Link {
            round_trip_ns: 80 * MS,
            mbit_per_s,
            ..LINK
        };
        let mut path = Bottleneck::new(link, 1);
        let rounds = [(); 15].map(|()| path.saturate(80));
        assert!(rounds[expected].used > 0.9, "{rounds:?}");
        assert!(
            rounds[1..].iter().all(|round| round.lost == 0.0),
            "{rounds:?}"
        );
    }
}

/// The socket holds what the link carries in 40 ms.
#[test]
fn a_sender_leaves_room_in_a_full_socket_and_still_fills_its_link() {
    for round_trip_ns in [MS / 10, 40 * MS] {
        let mut path = Bottleneck::new(
            Link {
                round_trip_ns,
                ..LINK
            },
            1,
        );
        for (socket, queue_ms) in [(None, 40..70), (Some(1_000_000), 10..20), (None, 40..70)] {
            path.full_socket_bytes = socket;
            path.saturate(2_300);
            let outcome = path.saturate(1_000);
            let is_right = outcome.used > 0.98 && queue_ms.contains(&outcome.queue_max_ms);
            assert!(is_right, "{round_trip_ns} ns, {socket:?}: {outcome:?}");
        }
    }
}

/// The round trips that a megabyte takes on a long path with this past.
fn round_trips_after(past: impl FnOnce(&mut Bottleneck)) -> f64 {
    let round_trip_ns = 80 * MS;
    let mut path = Bottleneck::new(
        Link {
            round_trip_ns,
            ..LINK
        },
        1,
    );
    past(&mut path);
    heartbeats(&mut path, 0, 2);
    path.limit_packets(u16::MAX);
    path.burst(700)
}

fn heartbeats(path: &mut Bottleneck, lost_percent: u64, seconds: u64) {
    path.link.lost_percent = lost_percent;
    path.limit_packets(100);
    for _ in 0..10 * seconds {
        path.trickle();
        path.run(100);
    }
}

/// A link between two followers carries only heartbeats, which never widen its window. After a failover it carries everything.
#[test]
fn outages_do_not_wear_down_the_window_of_an_idle_link() {
    let [new, worn] = [0, 5].map(|outages| {
        round_trips_after(|path| {
            for lost_percent in [0, 100].repeat(outages) {
                heartbeats(path, lost_percent, 2);
            }
        })
    });
    println!("{new:.1} round trips, and {worn:.1} after outages");
    assert!(worn < new + 1.0);
}

#[test]
fn congestion_is_forgotten_after_a_minute_of_heartbeats() {
    let [soon, later] = [0, 60].map(|seconds| {
        round_trips_after(|path| {
            path.link.lost_percent = 30;
            path.saturate(5_000);
            heartbeats(path, 0, seconds);
        })
    });
    println!("{soon:.1} round trips, and {later:.1} a minute later");
    assert!(later < soon * 0.6);
}

/// Nothing but losses tells of its rate.
#[test]
fn a_policer_is_kept_busy() {
    for (round_trip_ns, lost_max) in [(MS / 10, 0.3), (MS, 0.1), (20 * MS, 0.02)] {
        let link = Link {
            round_trip_ns,
            queue_ns: 10 * MS,
            is_policed: true,
            ..LINK
        };
        let mut path = Bottleneck::new(link, 1);
        let [_, outcome] = [1_500; 2].map(|ms| path.saturate(ms));
        assert!(
            outcome.used > 0.9 && outcome.lost < lost_max,
            "{round_trip_ns} ns: {outcome:?}"
        );
    }
}
