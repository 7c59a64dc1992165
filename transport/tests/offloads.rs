//! How many packets a replica passes to the kernel at once, and takes from it.

use std::collections::BTreeMap;
use std::net::UdpSocket;

use nix::sys::socket::{setsockopt, sockopt};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use synod_engine::ids::ReplicaId;
use synod_engine::seams::{Arrival, Network};
use synod_engine::wire::Lane;
use synod_transport::{Limits, metrics};

use crate::common::{Calls, Cluster, counter, frame, linked, receive, start_loop, until};

const FRAME_BYTES: usize = 8 << 20;
/// Enough to tell whether there are any trains.
const SHORTER_FRAME_BYTES: usize = 1 << 20;
/// The train of a stranger has so many packets, of so many bytes each.
const TRAIN_PACKETS: usize = 64;
const PACKET_BYTES: usize = 16;
/// A call that receives has room for this many datagrams, or for as many trains of them.
const ROOM: u64 = 16;
/// One in four was in vain while others compiled.
const ATTEMPTS: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Offload {
    Gso,
    Gro,
}

/// The packets of a long frame, and how many of them were handled at once.
#[derive(Debug)]
struct Traffic {
    sent_packets: u64,
    sent_trains: u64,
    received_packets: u64,
    receives: u64,
    /// Whether the train of a stranger was received at once. That shows GRO even if the peer sends no trains.
    takes_trains: bool,
}

impl Traffic {
    /// Whether more packets were sent and received at once than is possible one by one.
    fn is_in_trains(&self) -> bool {
        self.sent_packets > 5 * self.sent_trains && self.received_packets > ROOM * self.receives
    }
}

/// A socket that divides what it sends. It still does so after [`refuse`].
fn stranger() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    setsockopt(&socket, sockopt::UdpGsoSegment, &(PACKET_BYTES as i32)).expect("Linux 4.18");
    socket
}

/// Sends a replica a train from the stranger, and then a frame of so many bytes from its peer.
async fn traffic(limits: &Limits, calls: Calls, stranger: &UdpSocket, bytes: usize) -> Traffic {
    let cluster = Cluster::new(2);
    let config = cluster.config(2, limits.clone());
    let (two, mut inbox) = start_loop(&config, calls).expect("it starts");
    let sent = stranger.send_to(&[0; TRAIN_PACKETS * PACKET_BYTES], cluster.address(2));
    sent.expect("loopback takes it");
    let received = || counter(&two, metrics::UDP_RECEIVED_PACKETS);
    until("the train arrives", || received() >= TRAIN_PACKETS as u64).await;
    let takes_trains = received() > ROOM * counter(&two, metrics::UDP_RECEIVES);

    let mut config = cluster.config(1, limits.clone());
    config.mtu_max = 1_452;
    let (mut one, _inbox) = start_loop(&config, calls).expect("it starts");
    linked(&one, 1).await;
    one.send(ReplicaId(2), Lane::Data, frame(0, bytes));
    one.flush();
    let whole =
        |arrival: &Arrival| matches!(arrival, Arrival::Peer { frame, .. } if frame.len() >= bytes);
    receive(&mut inbox, |arrivals| arrivals.iter().any(whole)).await;
    Traffic {
        sent_packets: counter(&one, metrics::LINK_SENT_PACKETS),
        sent_trains: counter(&one, metrics::LINK_SENT_TRAINS),
        received_packets: received(),
        receives: counter(&two, metrics::UDP_RECEIVES),
        takes_trains,
    }
}

/// A frame arrives, and all offloads but the `missing` ones are used, with a ring and without.
async fn expect_all_but(missing: &[Offload], limits: &Limits, stranger: &UdpSocket) {
    let expected = [Offload::Gso, Offload::Gro].map(|offload| !missing.contains(&offload));
    for calls in [Calls::Plain, Calls::Ring] {
        let traffic = traffic(limits, calls, stranger, SHORTER_FRAME_BYTES).await;
        let sends_trains = traffic.sent_packets > traffic.sent_trains;
        let used = [sends_trains, traffic.takes_trains];
        assert_eq!(used, expected, "{calls:?}: {traffic:?}");
        // Loopback combines nothing by itself, so this also shows what the sender has given to the kernel.
        let is_one_by_one =
            traffic.received_packets <= ROOM * traffic.receives + TRAIN_PACKETS as u64;
        assert!(
            missing.is_empty() || is_one_by_one,
            "{calls:?}: {traffic:?}"
        );
    }
}

async fn expect_to_turn_off(offloads: &[Offload]) {
    let mut limits = Limits::default();
    for offload in offloads {
        match offload {
            Offload::Gso => limits.gso_packets_max = 1,
            Offload::Gro => limits.gro = false,
        }
    }
    expect_all_but(offloads, &limits, &stranger()).await;
}

async fn expect_to_bear_refusal(offloads: &[Offload]) {
    let stranger = stranger();
    refuse(offloads);
    expect_all_but(offloads, &Limits::default(), &stranger).await;
}

/// Makes the kernel refuse to this thread, and to those it starts, what older kernels do not know: to divide or to
/// combine datagrams.
fn refuse(offloads: &[Offload]) {
    let udp_option = |offload: &Offload| {
        let option = match offload {
            Offload::Gso => libc::UDP_SEGMENT,
            Offload::Gro => libc::UDP_GRO,
        };
        let argument = |index, value: i32| {
            let equals = SeccompCmpOp::Eq;
            SeccompCondition::new(index, SeccompCmpArgLen::Dword, equals, value as u64)
        };
        let conditions = [argument(1, libc::SOL_UDP), argument(2, option)];
        let conditions = conditions.map(|condition| condition.expect("an argument"));
        SeccompRule::new(conditions.into()).expect("there are conditions")
    };
    let rules = offloads.iter().map(udp_option);
    let filter = SeccompFilter::new(
        BTreeMap::from([(libc::SYS_setsockopt, rules.collect())]),
        SeccompAction::Allow,
        SeccompAction::Errno(libc::ENOPROTOOPT as u32),
        std::env::consts::ARCH.try_into().expect("it is known"),
    );
    let program: BpfProgram = filter.expect("a filter").try_into().expect("a program");
    seccompiler::apply_filter(&program).expect("the kernel has seccomp");
}

#[tokio::test]
async fn packets_travel_in_trains() {
    // While a machine is busy, QUIC has ten packets leave at a time, and each of these trains is received alone.
    for _ in 0..ATTEMPTS {
        let traffic = traffic(&Limits::default(), Calls::Plain, &stranger(), FRAME_BYTES).await;
        if traffic.is_in_trains() {
            return;
        }
    }
    panic!("all packets travelled one by one, or in short trains");
}

#[tokio::test]
async fn both_offloads_are_used_by_default() {
    expect_to_turn_off(&[]).await;
}

#[tokio::test]
async fn gso_alone_can_be_turned_off() {
    expect_to_turn_off(&[Offload::Gso]).await;
}

#[tokio::test]
async fn gro_alone_can_be_turned_off() {
    expect_to_turn_off(&[Offload::Gro]).await;
}

#[tokio::test]
async fn packets_travel_one_by_one_if_that_is_asked_for() {
    expect_to_turn_off(&[Offload::Gso, Offload::Gro]).await;
}

#[tokio::test]
async fn the_kernel_may_refuse_gso_alone() {
    expect_to_bear_refusal(&[Offload::Gso]).await;
}

#[tokio::test]
async fn the_kernel_may_refuse_gro_alone() {
    expect_to_bear_refusal(&[Offload::Gro]).await;
}

#[tokio::test]
async fn packets_travel_one_by_one_if_the_kernel_knows_nothing_else() {
    expect_to_bear_refusal(&[Offload::Gso, Offload::Gro]).await;
}
