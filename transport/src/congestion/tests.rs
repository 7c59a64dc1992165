//! Which losses reduce the window, and how far.

use std::collections::VecDeque;

use synod_engine::random::SplitMix64;

use super::*;

const MTU: u16 = 1_452;
const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MILLISECOND;

/// How many of `packets` random losses at a rate of `percent` are interpreted as congestion. `seed` determines the
/// losses.
fn taken_for_congestion(percent: u64, packets: u32, seed: u64) -> u32 {
    let mut losses = Losses::new(u64::from(MTU));
    let mut random = SplitMix64::new(seed);
    let mut taken = 0;
    for _ in 0..packets {
        match random.below(100) < percent {
            true => taken += u32::from(losses.lost(u64::from(MTU))),
            false => losses.delivered(u64::from(MTU)),
        }
    }
    taken
}

#[test]
fn one_percent_of_random_loss_is_a_bad_link_and_five_are_congestion() {
    for seed in 1..20 {
        let at_one = taken_for_congestion(1, 50_000, seed * 7_919);
        assert!(at_one <= 25, "seed {seed}: {at_one} of some 500 losses");
        let at_five = taken_for_congestion(5, 50_000, seed * 7_919);
        assert!(at_five > 2_000, "seed {seed}: {at_five} of some 2,500");
    }
}

#[test]
fn a_queue_that_overflows_is_noticed_within_some_packets() {
    let mut losses = Losses::new(u64::from(MTU));
    losses.delivered(1_000_000);
    let noticed = (1..).find(|_| losses.lost(u64::from(MTU))).unwrap();
    assert!(noticed <= 25, "{noticed}");
}

/// Of a path that is so wide that Cubic alone decides.
fn controller() -> Congestion {
    let mut congestion = Congestion::new(MTU);
    congestion.path.window = u64::MAX;
    congestion
}

#[test]
fn a_few_losses_leave_the_window_and_a_dead_path_or_a_mark_closes_it() {
    let now = Time(0);
    let lose = |mut controller: Congestion, persistent, bytes| {
        let before = controller.window();
        controller.congested(now, now, persistent, bytes);
        controller.window() < before
    };
    assert!(!lose(controller(), false, u64::from(MTU)));
    assert!(lose(controller(), true, u64::from(MTU)));
    assert!(lose(controller(), false, 0));
    assert!(lose(controller(), false, 100 * u64::from(MTU)));
}

#[test]
fn when_most_of_two_flights_is_lost_the_next_one_is_no_larger_than_the_rest() {
    // Each flight has a megabyte, and its losses are found in two halves.
    let window = |lost: [u64; 2], apart_ns| {
        let mut congestion = controller();
        for (now, bytes) in [Time(0), Time(apart_ns)].into_iter().zip(lost) {
            congestion.end_acks(now, 1_000_000);
            congestion.congested(now, now, false, bytes / 2);
            congestion.congested(now, now, false, bytes / 2);
        }
        congestion.window()
    };
    assert_eq!(window([800_000; 2], 1), 200_000);
    assert_eq!(window([1_000_000; 2], 1), FLOOR_BYTES_MAX);
    let of_cubic = 513_802;
    assert_eq!(window([400_000, 800_000], 1), of_cubic);
    assert_eq!(window([800_000, 400_000], 1), of_cubic);
    assert_eq!(window([800_000; 2], SECOND), of_cubic);
}

#[test]
fn a_narrow_path_is_busy_and_its_queue_stays_short() {
    fill_narrow_path(MTU);
}

#[test]
fn that_holds_for_packets_in_fragments_too() {
    fill_narrow_path(crate::paths::PACKET_BYTES_MAX);
}

/// 10 Mbit/s with a round trip of 10 ms, on which there is always something to send.
fn fill_narrow_path(packet_bytes: u16) {
    const SECONDS: u64 = 100;
    let packet = u64::from(packet_bytes);
    let start = Time(0);
    let mut path = Path::new(packet);
    let (mut in_flight, mut delivered, mut queue_max) = (VecDeque::new(), 0, 0);
    let (mut now, mut free_at) = (start, start);
    while now < Time(SECONDS * SECOND) {
        let allowed = path.window.min(1 << 20);
        while (in_flight.len() as u64 + 1) * packet < allowed {
            free_at = free_at.max(now).plus(800 * packet);
            in_flight.push_back((now, free_at.plus(10 * MILLISECOND)));
        }
        let (sent, arrived) = in_flight.pop_front().unwrap();
        now = arrived;
        path.acked(sent, packet);
        let left = in_flight.len() as u64 * packet;
        path.end_acks(now, left, allowed, packet);
        delivered += packet;
        // The first seconds show what the path carries.
        if now > Time(5 * SECOND) {
            queue_max = queue_max.max(left);
        }
    }
    let capacity = SECONDS * 1_250_000;
    assert!(delivered > capacity * 95 / 100, "{delivered} bytes");
    // What passes in 100 ms.
    assert!(queue_max < 125_000, "{queue_max} bytes");
}

/// One round trip loses a seventh of its packets, and many others lose one packet in a hundred.
#[test]
fn what_a_full_queue_lost_is_not_held_against_the_rounds_after_it() {
    let start = Time(0);
    let mut tolerant = controller();
    let round = |nth: u64| Time(nth * 140 * MILLISECOND);
    let first = tolerant.window();
    tolerant.losses.delivered(1_200 * u64::from(MTU));
    for _ in 0..20 {
        tolerant.congested(round(1), start, false, 10 * u64::from(MTU));
    }
    let reduced = tolerant.window();
    assert!(reduced < first && reduced > first / 2, "{first}, {reduced}");
    for nth in 1..30 {
        let sent = round(nth).plus(MILLISECOND);
        for _ in 0..3 {
            tolerant.losses.delivered(99 * u64::from(MTU));
            tolerant.congested(round(nth + 1), sent, false, u64::from(MTU));
        }
        assert_eq!(tolerant.window(), reduced, "round {nth}");
    }
    // The next full queue is noticed as quickly as the first.
    for _ in 0..20 {
        tolerant.congested(round(40), round(39), false, 10 * u64::from(MTU));
    }
    assert!(tolerant.window() < reduced);
}

/// On the loopback interface, the smallest window has only two packets.
#[test]
fn a_heartbeat_does_not_show_the_rate_of_a_path_however_small_the_window() {
    let (mtu, mut path) = (65_000, Path::new(65_000));
    for nth in 0..100 {
        let sent = Time(nth * 30 * MILLISECOND);
        path.acked(sent, 100);
        path.end_acks(sent.plus(MILLISECOND), 0, 2 * mtu, mtu);
    }
    assert_eq!(path.window, PACKETS_FIRST * mtu);
}
