//! How many packets a replica passes to the kernel at once, and takes from it.

use std::collections::BTreeMap;

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use synod_engine::ids::ReplicaId;
use synod_engine::seams::{Arrival, Network};
use synod_engine::wire::Lane;
use synod_transport::{Limits, metrics};

use crate::common::{Cluster, counter, frame, linked, receive, start};

const FRAME_BYTES: usize = 8 << 20;
/// A call that receives has room for this many datagrams, or for as many trains of them.
const ROOM: u64 = 16;
/// One in four was in vain while others compiled.
const ATTEMPTS: usize = 10;

/// The packets of a long frame, and how many of them were handled at once.
struct Traffic {
    sent_packets: u64,
    sent_trains: u64,
    received_packets: u64,
    receives: u64,
}

impl Traffic {
    fn expect_one_by_one(&self) {
        assert_eq!(self.sent_packets, self.sent_trains);
        let (packets, calls) = (self.received_packets, self.receives);
        assert!(packets <= ROOM * calls, "{packets} packets, {calls} calls");
    }

    /// Whether more packets were sent and received at once than is possible one by one.
    fn is_in_trains(&self) -> bool {
        self.sent_packets > 5 * self.sent_trains && self.received_packets > ROOM * self.receives
    }
}

/// Sends a long frame from one replica to another.
async fn traffic(limits: Limits) -> Traffic {
    let cluster = Cluster::new(2);
    let mut config = cluster.config(1, limits.clone());
    config.mtu_max = 1_452;
    let (mut one, _inbox) = start(config).expect("it starts");
    let (two, mut inbox) = cluster.start_with(2, limits).expect("it starts");
    linked(&one, 1).await;
    one.send(ReplicaId(2), Lane::Data, frame(0, FRAME_BYTES));
    one.flush();
    let whole = |arrival: &Arrival| matches!(arrival, Arrival::Peer { frame, .. } if frame.len() >= FRAME_BYTES);
    receive(&mut inbox, |arrivals| arrivals.iter().any(whole)).await;
    Traffic {
        sent_packets: counter(&one, metrics::LINK_SENT_PACKETS),
        sent_trains: counter(&one, metrics::LINK_SENT_TRAINS),
        received_packets: counter(&two, metrics::UDP_RECEIVED_PACKETS),
        receives: counter(&two, metrics::UDP_RECEIVES),
    }
}

/// Makes the kernel refuse to this thread, and to those it starts, what older kernels do not know: to divide and to
/// combine datagrams.
fn refuse_offloads() {
    let udp_option = |option: i32| {
        let argument = |index, value: i32| {
            let equals = SeccompCmpOp::Eq;
            SeccompCondition::new(index, SeccompCmpArgLen::Dword, equals, value as u64)
        };
        let conditions = [argument(1, libc::SOL_UDP), argument(2, option)];
        let conditions = conditions.map(|condition| condition.expect("an argument"));
        SeccompRule::new(conditions.into()).expect("there are conditions")
    };
    let rules = [libc::UDP_SEGMENT, libc::UDP_GRO].map(udp_option);
    let filter = SeccompFilter::new(
        BTreeMap::from([(libc::SYS_setsockopt, rules.into())]),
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
        if traffic(Limits::default()).await.is_in_trains() {
            return;
        }
    }
    panic!("all packets travelled one by one, or in short trains");
}

#[tokio::test]
async fn packets_travel_one_by_one_if_that_is_asked_for() {
    let limits = Limits {
        gso_packets_max: 1,
        gro: false,
        ..Limits::default()
    };
    traffic(limits).await.expect_one_by_one();
}

#[tokio::test]
async fn packets_travel_one_by_one_if_the_kernel_knows_nothing_else() {
    refuse_offloads();
    traffic(Limits::default()).await.expect_one_by_one();
}
