//! Which conditions were the same for a system as for the baseline, and which were not. Readers judge whom that favours.

use synod_node::choices::Acknowledgement;
use synod_node::metrics::SNAPSHOTS_TAKEN;
use synod_records::comparison::Equality;
use synod_records::run_result::RunResult;
use synod_records::system::{System, Transport};

/// Every condition that moves a figure. Made from the runs, so that older results have it as well.
pub fn equality(baseline: &RunResult, run: &RunResult) -> Vec<Equality> {
    let mut rows = match run.equality.is_empty() {
        true => shared(baseline, run),
        // A foreign server brings its own list of conditions.
        false => foreign(baseline, run),
    };
    let is_external = !run.equality.is_empty();
    rows.extend(machine(baseline, run));
    rows.extend(driver(run));
    rows.extend(quorum(run));
    rows.extend(requests(run, is_external));
    rows.extend(connections(baseline, run));
    rows.extend(snapshots(baseline, run, is_external));
    rows.extend(faults(baseline, run));
    rows.extend(detection(baseline, run));
    rows.extend(emulated_links(run));
    rows
}

fn shared(baseline: &RunResult, run: &RunResult) -> Vec<Equality> {
    let row = |what: &str, of: fn(&RunResult) -> String| Equality {
        what: what.into(),
        value: of(run),
        equal: of(run) == of(baseline),
    };
    vec![
        row("durability", |run| run.durability.to_string()),
        row("transport and encryption", |run| {
            run.transport.describe().to_owned()
        }),
        row("client path", |run| run.client_path.clone()),
        row("batching and settings", |run| run.settings.clone()),
        row("state machine", |run| run.state_machine.clone()),
        row("log", |run| run.log_method()),
        row("measured", window),
    ]
}

/// The list of a foreign server assumes that Synod ran as usual.
fn foreign(baseline: &RunResult, run: &RunResult) -> Vec<Equality> {
    let mut rows = run.equality.clone();
    let is_volatile = baseline
        .durability
        .known()
        .is_some_and(|known| known != Acknowledgement::Sync);
    for row in rows
        .iter_mut()
        .filter(|row| is_volatile && row.what == "durability")
    {
        row.value += &format!("; with {}, {}", baseline.system, baseline.durability);
        row.equal = false;
    }
    rows.extend(contrast("measured", window, baseline, run));
    rows
}

fn window(run: &RunResult) -> String {
    format!("{} s after {} s", run.seconds, run.warmup_s)
}

/// A row with both values, if they differ.
fn contrast(
    what: &str,
    of: fn(&RunResult) -> String,
    baseline: &RunResult,
    run: &RunResult,
) -> Option<Equality> {
    let (ours, theirs) = (of(run), of(baseline));
    let value = format!("{ours}; with {}, {theirs}", baseline.system);
    differs(what, &value).filter(|_| ours != theirs)
}

fn differs(what: &str, value: &str) -> Option<Equality> {
    Some(Equality {
        what: what.into(),
        value: value.into(),
        equal: false,
    })
}

/// A folder of runs may have been filled on several machines, or with several disks.
fn machine(baseline: &RunResult, run: &RunResult) -> Option<Equality> {
    contrast("machine", |run| run.machine.conditions(), baseline, run)
}

/// Runs with faults of one kind are compared even if their times differ.
fn faults(baseline: &RunResult, run: &RunResult) -> Option<Equality> {
    contrast("faults", |run| run.fault_labels().join(", "), baseline, run)
}

/// Who sends and receives datagrams. Before Synod did it itself, it was the same for all.
fn driver(run: &RunResult) -> Option<Equality> {
    match (run.system.known()?, run.transport.known()?) {
        (System::RaftRs | System::Openraft | System::Omnipaxos, Transport::Quic) => differs(
            "QUIC driver",
            "tasks of the quinn library, which pass frames to the event loop; Synod's event loop does it itself",
        ),
        _ => None,
    }
}

/// Whose disks an acknowledgement waits for.
fn quorum(run: &RunResult) -> Option<Equality> {
    match run.system.known()? {
        System::RaftRs => differs(
            "quorum",
            "has to include the leader's own disk; any majority of disks does for Synod",
        ),
        _ => None,
    }
}

fn requests(run: &RunResult, is_external: bool) -> Option<Equality> {
    if !is_external {
        return None;
    }
    match run.system.known()? {
        System::Redis => differs(
            "requests",
            "one command per request, of which a pipeline sends many at once; Synod's client packs up to 256",
        ),
        System::EtcdBatched => Some(Equality {
            what: "requests".into(),
            value: "up to 256 commands per request".into(),
            equal: true,
        }),
        _ => differs(
            "requests",
            "one command per request; Synod's client packs up to 256",
        ),
    }
}

/// A service may share connections between its users with one system and not with another.
fn connections(baseline: &RunResult, run: &RunResult) -> Option<Equality> {
    contrast("connections", |run| run.load.clients_label(), baseline, run)
}

/// Synod takes snapshots while it is measured; the libraries that it is compared with do not.
fn snapshots(baseline: &RunResult, run: &RunResult, is_external: bool) -> Option<Equality> {
    let takes_them = |run: &RunResult| run.replica_counters.contains_key(SNAPSHOTS_TAKEN.name);
    if is_external || takes_them(baseline) == takes_them(run) {
        return None;
    }
    differs(
        "snapshots and trimming",
        "none, and none of their cost: its log only grows; Synod takes a snapshot every 64 to 256 MiB of log",
    )
}

/// Times of detection that are nearer to each other than this share count as equal: timers have ticks.
const DETECTION_TOLERANCE: f64 = 0.05;

/// How long it takes to notice a dead leader, which is most of the gap after a fault.
fn detection(baseline: &RunResult, run: &RunResult) -> Option<Equality> {
    const WHAT: &str = "failure detection";
    if run.faults.is_empty() {
        return None;
    }
    let Some((ours, theirs)) = baseline.detection_ms.zip(run.detection_ms) else {
        return differs(WHAT, "its own timers, whose time is not known");
    };
    let mut value =
        format!("its timers notice a silent leader after {theirs} ms, Synod's after {ours} ms");
    // Only QUIC's links pass on what the kernel says.
    let is_killed = run
        .faults
        .iter()
        .any(|fault| fault.kind.starts_with("kill"));
    let is_told = is_killed && baseline.transport.is(Transport::Quic);
    if is_told {
        value.push_str(", but Synod does not wait for its timers when the port of a killed process refuses packets");
    }
    Some(Equality {
        what: WHAT.into(),
        value,
        equal: !is_told && (theirs / ours - 1.0).abs() <= DETECTION_TOLERANCE,
    })
}

fn emulated_links(run: &RunResult) -> Option<Equality> {
    if run.links.is_none() || !run.transport.is(Transport::Tcp) {
        return None;
    }
    differs(
        "links",
        "TCP over a relay that models loss, retransmission and window, in favour of TCP; Synod's QUIC loses real packets, \
         and does not take losses below 2 % for congestion",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(system: &str, detection_ms: Option<f64>, fault: &str) -> RunResult {
        let fault = serde_json::json!({"kind": fault, "began_at_ms": 0});
        RunResult {
            system: system.into(),
            transport: "quic".into(),
            detection_ms,
            faults: vec![serde_json::from_value(fault).unwrap()],
            ..RunResult::default()
        }
    }

    #[test]
    fn the_list_of_a_foreign_server_does_not_hide_how_synod_ran() {
        let mut etcd = run("etcd", None, "stop-leader");
        etcd.equality.push(Equality {
            what: "durability".into(),
            value: "a quorum has synced".into(),
            equal: true,
        });
        let unequal = |baseline: &RunResult| {
            let rows = equality(baseline, &etcd);
            ["durability", "measured", "faults"]
                .map(|what| rows.iter().any(|row| row.what == what && !row.equal))
        };
        assert_eq!(unequal(&run("synod", None, "stop-leader")), [false; 3]);
        let unusual = RunResult {
            durability: "replicated".into(),
            seconds: 60,
            ..run("synod", None, "kill-leader")
        };
        assert_eq!(unequal(&unusual), [true; 3]);
    }

    /// What an objection to a figure would be stands beside it.
    #[test]
    fn a_failover_says_who_noticed_when() {
        for (detection_ms, fault, equal, words) in [
            (Some(325.0), "stop-leader", true, "after 325 ms"),
            (Some(1_333.0), "stop-leader", false, "after 1333 ms"),
            (Some(333.0), "kill-leader", false, "refuses packets"),
            (None, "stop-leader", false, "not known"),
        ] {
            let baseline = run("synod", Some(333.0), fault);
            let rows = equality(&baseline, &run("raft-rs", detection_ms, fault));
            let row = |what: &str| rows.iter().find(|row| row.what == what).expect(what);
            let detection = row("failure detection");
            assert_eq!(detection.equal, equal, "{}", detection.value);
            assert!(detection.value.contains(words), "{}", detection.value);
            assert!(!row("quorum").equal);
        }
    }
}
