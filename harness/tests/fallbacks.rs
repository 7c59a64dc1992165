//! Replicas serve without what makes them fast, if their file turns it off or their machine refuses it.

use std::collections::BTreeMap;
use std::net::UdpSocket;

use nix::sys::socket::{setsockopt, sockopt};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
use synod_engine::metrics::Metric;
use synod_node::metrics::{self, Kind};
use synod_records::calibration::calibrated_machine;

use crate::common::{Files, SMALL_SEGMENTS, directory, wait_until};

/// A replica receives up to this many datagrams at once, or as many trains of them.
const ROOM: u64 = 16;
/// A stranger sends so many trains that the packets that ask for the status hardly count.
const TRAINS: usize = 100;
const TRAIN_PACKETS: usize = 64;
const PACKET_BYTES: usize = 16;
/// More than a hundred packets.
const VALUE_BYTES: usize = 200_000;

#[derive(Debug, PartialEq)]
struct Offloads {
    gso: bool,
    gro: bool,
}

#[test]
fn the_file_turns_off_gso_alone() {
    let (gso, gro) = (false, true);
    assert_eq!(offloads_with("gso = false"), Offloads { gso, gro });
}

#[test]
fn the_file_turns_off_gro_alone() {
    let (gso, gro) = (true, false);
    assert_eq!(offloads_with("gro = false"), Offloads { gso, gro });
}

#[test]
fn a_replica_that_is_refused_io_uring_warns_and_serves() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    configure(&files, 1, "");
    // As in many containers.
    skip_call(libc::SYS_io_uring_setup, libc::EPERM);
    // The second start shows that the value has reached the log.
    for (init, command, answer) in [(true, "put a b\n", "ok\n"), (false, "get a\n", "b\n")] {
        let replica = files.start(1, init);
        let finished = files.repl(command);
        assert_eq!(finished.stdout, answer, "{}", finished.stderr);
        let log = || std::fs::read_to_string(files.log(1)).expect("a log");
        assert_eq!(replica.stop(), Some(0), "{}", log());
        for warning in [
            "the network works without io_uring",
            "a blocking thread writes instead",
        ] {
            let warns = |line: &str| line.contains("WARN") && line.contains(warning);
            assert!(log().lines().any(warns), "no \"{warning}\" in {}", log());
        }
    }
}

#[test]
fn socket_buffers_that_stay_small_are_among_the_conditions_of_a_run() {
    let usual = std::fs::read_to_string("/proc/sys/net/core/rmem_default");
    if !usual.is_ok_and(|bytes| bytes.trim() == "212992") {
        return eprintln!("not tested: this machine has another net.core.rmem_default");
    }
    let directory = directory();
    skip_call(libc::SYS_setsockopt, 0);
    let conditions = calibrated_machine(directory.path(), directory.path()).conditions();
    assert!(conditions.ends_with("buffers of 104 KiB"), "{conditions}");
}

#[test]
fn a_replica_reports_what_the_registry_lists_and_nothing_else() {
    let uncounted = Some(metrics::UDP_SYSTEM_CALLS.name);
    for (keys, absent) in [("", None), ("driver = \"quinn\"", uncounted)] {
        let directory = directory();
        let files = Files::make(directory.path(), 1);
        configure(&files, 1, keys);
        let _replica = files.start(1, true);
        let status = files.status_of(1).expect("it answers");
        let reported: BTreeMap<&str, Kind> = status
            .metrics
            .iter()
            .map(|(name, reading)| (name, reading.kind))
            .collect();
        // In JSON there are no histograms.
        let listed = metrics::all()
            .filter(|metric| metric.kind != Kind::Histogram && Some(metric.name) != absent)
            .map(|metric| (metric.name, metric.kind));
        assert_eq!(reported, listed.collect(), "{keys}");
    }
}

/// What two replicas are seen to use that have these keys in their table `transport`.
fn offloads_with(keys: &str) -> Offloads {
    let directory = directory();
    let files = Files::make(directory.path(), 2);
    configure(&files, 1, keys);
    configure(&files, 2, keys);
    // As long as it is alone, no heartbeats are counted.
    let _one = files.start(1, true);
    send_trains(files.ports[0]);
    let received = [metrics::UDP_RECEIVED_PACKETS, metrics::UDP_RECEIVES];
    let [packets, receives] = counters(&files, 1, received);
    assert!(packets >= TRAIN_PACKETS as u64, "only {packets} arrived");

    let _two = files.start(2, true);
    let put = files.repl(&format!("put long {}\n", "x".repeat(VALUE_BYTES)));
    assert_eq!(put.stdout, "ok\n", "{}", put.stderr);
    let sends_trains = |id| {
        let sent = [metrics::LINK_SENT_PACKETS, metrics::LINK_SENT_TRAINS];
        let [packets, trains] = counters(&files, id, sent);
        packets > trains
    };
    Offloads {
        gso: sends_trains(1) || sends_trains(2),
        gro: packets > ROOM * receives,
    }
}

/// With the packets of an Ethernet, and with the default driver whatever `SYNOD_TEST_DRIVER` says.
pub fn configure(files: &Files, id: u8, keys: &str) {
    let toml = files.replica_toml(id);
    let usual = toml.split("[transport]").next().expect("a first part");
    let toml = format!("mtu_max = 1452\n{usual}{SMALL_SEGMENTS}[transport]\n{keys}\n");
    std::fs::write(files.config(id), toml).expect("written");
}

/// Loopback keeps a train whole for a socket with GRO, and divides it for any other.
fn send_trains(port: u16) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    setsockopt(&socket, sockopt::UdpGsoSegment, &(PACKET_BYTES as i32)).expect("Linux 4.18");
    for _ in 0..TRAINS {
        let sent = socket.send_to(&[0; TRAIN_PACKETS * PACKET_BYTES], ("127.0.0.1", port));
        sent.expect("loopback takes it");
    }
}

/// Both are of the same moment.
fn counters(files: &Files, id: u8, which: [&Metric; 2]) -> [u64; 2] {
    let mut status = None;
    wait_until("it does not answer", || {
        status = files.status_of(id);
        status.is_some()
    });
    let readings = status.expect("it was waited for").metrics;
    which.map(|metric| readings.get(metric).expect("it is reported"))
}

/// The kernel answers this call with `error`, or with success if that is 0, to this thread and to the processes that it starts.
fn skip_call(call: libc::c_long, error: i32) {
    let filter = SeccompFilter::new(
        BTreeMap::from([(call, vec![])]),
        SeccompAction::Allow,
        SeccompAction::Errno(error as u32),
        std::env::consts::ARCH.try_into().expect("it is known"),
    );
    let program: BpfProgram = filter.expect("a filter").try_into().expect("a program");
    seccompiler::apply_filter(&program).expect("the kernel has seccomp");
}
