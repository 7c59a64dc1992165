//! Replica links over real UDP.

use std::time::Duration;

use crate::common::{Cluster, Inbox, counter, frame, linked, number, reach, receive, until};
use synod_engine::ids::ReplicaId;
use synod_engine::seams::{Arrival, Network};
use synod_engine::wire::Lane;
use synod_transport::metrics;
use synod_transport::{FirstPackets, Limits, PROTOCOL_VERSION_MIN, TransportError};

const ONE: ReplicaId = ReplicaId(1);
const TWO: ReplicaId = ReplicaId(2);

#[tokio::test]
async fn frames_arrive_in_order_on_every_lane_and_whole() {
    let cluster = Cluster::new(2);
    let (mut one, _inbox_one) = cluster.start(1);
    let (two, mut inbox) = cluster.start(2);
    linked(&one, 1).await;
    linked(&two, 1).await;
    const FRAMES: u64 = 300;
    // The lane of a frame can be told by its number.
    let lane_of = |number: u64| Lane::ALL[(number % 3) as usize];
    for number in 0..FRAMES {
        let length = [0, 20, 5_000, 60_000][(number / 3 % 4) as usize];
        let length = if lane_of(number) == Lane::Control {
            length / 100
        } else {
            length
        };
        one.send(TWO, lane_of(number), frame(number, length));
        if number % 7 == 0 {
            one.flush();
        }
    }
    one.flush();
    let arrivals = receive(&mut inbox, |arrivals| arrivals.len() as u64 == FRAMES).await;
    for lane in 0..3 {
        let numbers: Vec<u64> = arrivals
            .iter()
            .map(|arrival| match arrival {
                Arrival::Peer { from: ONE, frame } => number(frame),
                other => panic!("unexpected: {other:?}"),
            })
            .filter(|number| number % 3 == lane)
            .collect();
        let expected: Vec<u64> = (0..FRAMES).filter(|number| number % 3 == lane).collect();
        assert_eq!(numbers, expected);
    }
    assert_eq!(counter(&one, metrics::LINK_DROPPED_FRAMES), 0);
}

#[tokio::test]
async fn a_peer_that_starts_later_is_linked() {
    let cluster = Cluster::new(2);
    let (mut one, _inbox_one) = cluster.start(1);
    until("an attempt to connect fails", || {
        counter(&one, metrics::HANDSHAKE_FAILURES) > 0
    })
    .await;
    let (_two, mut inbox) = cluster.start(2);
    reach(&mut one, TWO, &mut inbox).await;
}

#[tokio::test]
async fn a_peer_is_linked_whose_address_is_outdated_or_unknown_whoever_has_to_dial() {
    for (founders, is_listed) in [(1, false), (1, true), (2, false), (2, true)] {
        let cluster = Cluster::new(3);
        let start = |id, peers| {
            let mut config = cluster.config(id, Limits::default());
            (config.founders, config.peers) = (founders, peers);
            crate::common::start(config).expect("it starts")
        };
        let outdated = is_listed.then(|| (ONE, cluster.address(3).into()));
        let (mut one, _inbox) = start(1, vec![(TWO, cluster.address(2).into())]);
        // A restart forgets what was learned.
        for _ in 0..2 {
            let (two, mut inbox) = start(2, outdated.iter().cloned().collect());
            reach(&mut one, TWO, &mut inbox).await;
            two.close().await;
            until("its port is free", || {
                std::net::UdpSocket::bind(cluster.address(2)).is_ok()
            })
            .await;
        }
    }
}

#[tokio::test]
async fn replicas_with_other_limits_are_linked_and_counted_on_both_sides() {
    for (window_slots_max, differing) in [(None, 0), (Some(16), 1)] {
        let cluster = Cluster::new(2);
        let (one, _inbox_one) = cluster.start(1);
        let mut config = cluster.config(2, Limits::default());
        if let Some(slots) = window_slots_max {
            config.terms.window_slots_max = slots;
        }
        let (two, _inbox_two) = crate::common::start(config).expect("it starts");
        for network in [&one, &two] {
            linked(network, 1).await;
            let counted = counter(network, metrics::LINKS_WITH_OTHER_LIMITS);
            assert_eq!(counted, differing, "{window_slots_max:?}");
        }
    }
}

/// The frame of a kind that the former release did not know is lost on the way to it. `frame` writes the number where the kind is.
#[tokio::test]
async fn two_releases_speak_the_older_version_until_both_are_new() {
    const KNOWN: u64 = 9;
    const UNKNOWN: u64 = 19;
    let former = Limits {
        protocol_max: PROTOCOL_VERSION_MIN,
        ..Limits::default()
    };
    for (limits, expected) in [
        ([Limits::default(), former.clone()], vec![KNOWN]),
        ([former, Limits::default()], vec![KNOWN]),
        ([Limits::default(), Limits::default()], vec![UNKNOWN, KNOWN]),
    ] {
        let cluster = Cluster::new(2);
        let [first, second] = limits;
        let (mut one, _inbox_one) = cluster.start_with(1, first).expect("it starts");
        let (two, mut inbox) = cluster.start_with(2, second).expect("it starts");
        linked(&one, 1).await;
        linked(&two, 1).await;
        for number in [UNKNOWN, KNOWN] {
            one.send(TWO, Lane::Control, frame(number, 20));
        }
        one.flush();
        let arrivals = receive(&mut inbox, |arrivals| arrivals.len() == expected.len()).await;
        let numbers = arrivals.iter().map(|arrival| match arrival {
            Arrival::Peer { frame, .. } => number(frame),
            other => panic!("unexpected: {other:?}"),
        });
        assert_eq!(numbers.collect::<Vec<_>>(), expected);
        let lost = 2 - expected.len() as u64;
        assert_eq!(counter(&one, metrics::LINK_DROPPED_FRAMES), lost);
    }
}

/// Whoever is back hears of it by the next first packet. One call alone would be silent for half of its time or more.
#[tokio::test]
async fn a_peer_that_is_away_is_called_all_the_time() {
    let cluster = Cluster::new(2);
    let away = std::net::UdpSocket::bind(cluster.address(2)).expect("its port");
    away.set_nonblocking(true).expect("a socket");
    let (one, _inbox) = cluster.start(1);
    // The packets of one call have the same connection id, which follows the version.
    let (mut calls, mut header) = (std::collections::BTreeSet::new(), [0; 14]);
    until("an attempt is given up", || {
        while away.recv(&mut header).is_ok() {
            calls.insert(header[6..].to_vec());
        }
        counter(&one, metrics::HANDSHAKE_FAILURES) > 0
    })
    .await;
    assert!(calls.len() > 2, "{} calls", calls.len());
}

/// Trap 29: heartbeats stuck behind data cause needless elections.
#[tokio::test]
async fn control_overtakes_data_and_bulk_that_stand_still() {
    let cluster = Cluster::new(2);
    let (mut one, _inbox_one) = cluster.start(1);
    let limits = Limits {
        inbox_peer_bytes_max: 100_000,
        ..Limits::default()
    };
    let (two, mut inbox) = cluster.start_with(2, limits).expect("it starts");
    linked(&one, 1).await;
    linked(&two, 1).await;
    // More than all windows together hold.
    for number in 0..150 {
        one.send(TWO, Lane::Data, frame(number, 100_000));
        one.send(TWO, Lane::Bulk, frame(number, 100_000));
    }
    one.flush();
    // Nobody drains the inbox of replica 2, so both readers stop.
    until("data and bulk stand still", || {
        counter(&two, metrics::INBOX_PEER_WAITS) == 2
    })
    .await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    // More than one: a reader that waits for room takes in what it asked for before.
    for number in 1..=3 {
        one.send(TWO, Lane::Control, frame(7, 10));
        one.flush();
        until("control arrives", || {
            counter(&two, metrics::CONTROL_RECEIVED_FRAMES) == number
        })
        .await;
    }

    let mut arrivals = Vec::new();
    inbox.drain(&mut arrivals);
    assert_eq!(arrivals.remove(0), Arrival::LinkReady { peer: ONE });
    assert!(
        matches!(&arrivals[0], Arrival::Peer { frame, .. } if number(frame) == 7),
        "control comes first out of the inbox too"
    );
    assert!(arrivals.len() < 300, "data was not held back");
    // And once the inbox is drained, everything else follows.
    let rest = receive(&mut inbox, |rest| rest.len() + arrivals.len() == 303).await;
    assert!(!rest.is_empty());
}

/// Trap 30: a slow follower must not make the leader's memory grow.
#[tokio::test]
async fn a_full_queue_drops_and_counts() {
    let cluster = Cluster::new(2);
    let limits = Limits {
        data_queue_bytes_max: 1_000_000,
        ..Limits::default()
    };
    let (mut one, mut inbox_one) = cluster.start_with(1, limits).expect("it starts");
    let (_two, mut inbox) = cluster.start(2);
    link_ready(&mut inbox_one, TWO).await;
    // No task runs in between, so nothing leaves the queue.
    for number in 0..20 {
        one.send(TWO, Lane::Data, frame(number, 99_980));
    }
    assert_eq!(one.unsent_bytes(TWO) / 99_980, 10);
    one.flush();
    assert_eq!(counter(&one, metrics::LINK_FULL_FRAMES), 10);
    assert_eq!(counter(&one, metrics::LINK_DROPPED_FRAMES), 10);
    assert_eq!(counter(&one, metrics::DATA_SENT_FRAMES), 10);
    // What was dropped leaves no gap in what was not.
    let arrivals = receive(&mut inbox, |arrivals| arrivals.len() == 10).await;
    for (expected, arrival) in (0..).zip(&arrivals) {
        assert!(matches!(arrival, Arrival::Peer { frame, .. } if number(frame) == expected));
    }
    link_ready(&mut inbox_one, TWO).await;
}

/// Waits until the engine would be told that it can send again, and nothing else.
async fn link_ready(inbox: &mut Inbox, peer: ReplicaId) {
    let mut arrivals = Vec::new();
    until("the link is ready", || {
        inbox.drain(&mut arrivals);
        !arrivals.is_empty()
    })
    .await;
    assert_eq!(arrivals, [Arrival::LinkReady { peer }]);
}

#[tokio::test]
async fn frames_to_an_unreachable_peer_are_dropped_and_counted() {
    let cluster = Cluster::new(2);
    let (mut one, _inbox) = cluster.start(1);
    for number in 0..10 {
        one.send(TWO, Lane::Data, frame(number, 10));
    }
    one.flush();
    assert_eq!(counter(&one, metrics::LINK_DROPPED_FRAMES), 10);
}

#[tokio::test]
async fn a_frame_over_the_limit_closes_the_connection_and_the_link_recovers() {
    let cluster = Cluster::new(2);
    let (mut one, _inbox_one) = cluster.start(1);
    let limits = Limits {
        frame_bytes_max: 10_000,
        ..Limits::default()
    };
    let (two, mut inbox) = cluster.start_with(2, limits).expect("it starts");
    linked(&one, 1).await;
    one.send(TWO, Lane::Data, frame(1, 10_001));
    one.flush();
    until("the violation is noticed", || {
        counter(&two, metrics::PROTOCOL_VIOLATIONS) == 1
    })
    .await;
    reach(&mut one, TWO, &mut inbox).await;
    assert_eq!(counter(&two, metrics::DATA_RECEIVED_FRAMES), 0);
}

#[tokio::test]
async fn a_first_packet_of_a_peer_that_cannot_be_read_is_no_failed_handshake() {
    let cluster = Cluster::new(2);
    let (two, _inbox) = cluster.start(2);
    let peer = std::net::UdpSocket::bind(cluster.address(1)).expect("the port of the peer");
    let mut bytes = FirstPackets::new(1).write();
    *bytes.last_mut().expect("it is a packet") ^= 1;
    peer.send_to(&bytes, cluster.address(2)).expect("sent");
    let ignored = || counter(&two, metrics::HANDSHAKES_IGNORED) == 1;
    until("it is ignored", ignored).await;
    assert_eq!(counter(&two, metrics::HANDSHAKE_FAILURES), 0);
}

#[tokio::test]
async fn garbage_datagrams_change_nothing() {
    let cluster = Cluster::new(2);
    let (mut one, mut inbox_one) = cluster.start(1);
    let (mut two, mut inbox_two) = cluster.start(2);
    linked(&one, 1).await;
    linked(&two, 1).await;
    let stranger = std::net::UdpSocket::bind("127.0.0.1:0").expect("a free port");
    for round in 0..2_000usize {
        // Short and long headers of QUIC, and anything else.
        let first = [0xc0, 0xff, 0x40, 0x00, round as u8][round % 5];
        let mut bytes: Vec<u8> = (0..round % 1_400)
            .map(|at| (at * 31 + round) as u8)
            .collect();
        bytes.insert(0, first);
        stranger
            .send_to(&bytes, cluster.address(1 + (round % 2) as u8))
            .expect("sent");
        if round % 50 == 0 {
            tokio::task::yield_now().await;
        }
    }
    reach(&mut one, TWO, &mut inbox_two).await;
    reach(&mut two, ONE, &mut inbox_one).await;
    for network in [&one, &two] {
        assert_eq!(counter(network, metrics::LINK_RECONNECTS), 0);
        assert_eq!(counter(network, metrics::PROTOCOL_VIOLATIONS), 0);
        assert_eq!(counter(network, metrics::LINKS_UP), 1);
    }
}

#[tokio::test]
async fn a_closed_replica_says_so_and_frees_its_port() {
    let cluster = Cluster::new(2);
    let (one, _inbox_one) = cluster.start(1);
    let (two, _inbox_two) = cluster.start(2);
    linked(&one, 1).await;
    two.close().await;
    until("the link goes down", || one.links_up() == 0).await;
    let mut again = cluster.start_with(2, Limits::default());
    while again.is_err() {
        tokio::time::sleep(Duration::from_millis(10)).await;
        again = cluster.start_with(2, Limits::default());
    }
    linked(&one, 1).await;
}

#[tokio::test]
async fn misconfiguration_is_named() {
    let cluster = Cluster::new(2);
    let (_one, _inbox) = cluster.start(1);
    let taken = cluster
        .start_with(1, Limits::default())
        .err()
        .expect("the port is taken");
    assert!(matches!(taken, TransportError::Bind { .. }));
    assert!(
        taken.to_string().contains(&cluster.address(1).to_string()),
        "{taken}"
    );

    let mut twice = cluster.config(2, Limits::default());
    twice.peers.push((TWO, cluster.address(2).into()));
    let error = crate::common::start(twice)
        .err()
        .expect("it is its own peer");
    assert!(matches!(error, TransportError::ReplicaIds(TWO)), "{error}");

    for mtu_max in [900, u16::MAX] {
        let mut config = cluster.config(2, Limits::default());
        config.mtu_max = mtu_max;
        let checked = synod_transport::check(&config).err();
        for error in [checked, crate::common::start(config).err()] {
            let said = error.expect("QUIC has no such packets").to_string();
            assert!(said.contains(&format!("mtu_max is {mtu_max}")), "{said}");
        }
    }
}

#[tokio::test]
async fn only_a_connected_peer_has_a_round_trip() {
    let cluster = Cluster::new(3);
    let ((one, _inbox), _two) = (cluster.start(1), cluster.start(2));
    linked(&one, 1).await;
    let round_trip = one.round_trip(ReplicaId(2)).expect("it is connected");
    assert!((1..=round_trip.overdue_ns).contains(&round_trip.shortest_ns));
    assert_eq!([3, 9].map(|id| one.round_trip(ReplicaId(id))), [None; 2]);
}
