//! Strangers at the doors of real replicas, clients that all come at once, and a network narrower than the loopback
//! interface.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::{
    Files, Finished, SMALL_FILES, block_on, directory, one_at_a_time, run, synod, wait_until,
};
use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::ReadMode;
use synod_node::metrics::{self, Metric};
use synod_transport::{Client, ClientConfig, MTU_MAX_DEFAULT, Resolver};

fn measured(out: &Path, arguments: &[&str]) -> Finished {
    let out = out.to_str().expect("utf-8");
    let first = ["run", "--json", "--name", "test", "--out", out];
    run(&[&first[..], &SMALL_FILES, arguments].concat())
}

/// When a line of a log was written, in seconds of its day.
fn second_of(line: &str) -> f64 {
    let time = line
        .split('T')
        .nth(1)
        .and_then(|rest| rest.split('Z').next());
    let parts: Vec<f64> = time
        .unwrap_or_else(|| panic!("no time: {line}"))
        .split(':')
        .map(|part| part.parse().expect("a number"))
        .collect();
    (parts[0] * 60.0 + parts[1]) * 60.0 + parts[2]
}

/// How long after its last start this replica had links to `peers` others.
fn linked_after_s(log: &Path, peers: usize) -> f64 {
    let log = std::fs::read_to_string(log).expect("a log");
    let lines: Vec<&str> = log.lines().collect();
    let started = lines
        .iter()
        .rposition(|line| line.contains("memory budget: engine"));
    let started = started.expect("it says what it may hold when it starts");
    let up = lines[started..]
        .iter()
        .filter(|line| line.contains("the link to replica") && line.trim_end().ends_with("is up"));
    let last = up.take(peers).last().expect("its links come up");
    (second_of(last) - second_of(lines[started])).rem_euclid(86_400.0)
}

/// The flood goes on for eight seconds after the restart; with a door that it shuts, so long would the links be away.
#[test]
#[ignore = "slow; .ci/slow runs it"]
fn strangers_at_every_door_do_not_keep_a_restarted_replica_out() {
    let _turn = one_at_a_time();
    let out = directory();
    let load = ["--rate", "2000", "--seconds", "12", "--warmup", "1"];
    let crowd = ["--fault", "flood all at 1s for 11s"];
    let kill = ["--fault", "kill 1 at 3s for 500ms"];
    let finished = measured(out.path(), &[&load[..], &crowd, &kill].concat());
    finished.assert_ok_or_late();
    let result = finished.json();
    let asked = result["replica_counters"][metrics::HANDSHAKES_ASKED_FOR_PROOF.name].as_u64();
    assert!(asked > Some(5_000), "the strangers never came: {asked:?}");
    let waited = linked_after_s(&out.path().join("test/replica-1.log"), 2);
    println!("linked again after {waited:.3} s");
    assert!(waited < 5.0, "{waited} s");
}

#[test]
fn clients_that_come_in_crowds_or_never_read_cost_the_others_no_command() {
    let _turn = one_at_a_time();
    let out = directory();
    let load = ["--outstanding", "4", "--seconds", "4", "--warmup", "0"];
    let storm = ["--fault", "connect-storm leader at 500ms for 3s"];
    let slow = ["--fault", "slow-clients all at 500ms for 3s"];
    let finished = measured(out.path(), &[&load[..], &storm, &slow].concat());
    let result = finished.json();
    for key in ["failed", "lost", "duplicated", "disordered", "diverged"] {
        assert_eq!(result[key], 0, "{key}: {}", finished.stderr);
    }
    for nth in 0..2 {
        assert_eq!(result["faults"][nth]["took_effect"], true, "{result}");
    }
    // More than the slow ones alone.
    let accepted = result["replica_counters"][metrics::GATEWAY_ACCEPTED.name].as_u64();
    assert!(accepted > Some(40), "the crowd never came: {accepted:?}");
}

/// The measure itself, as `cargo test --release -p synod-harness --test cli door:: -- --ignored --nocapture` takes it: at half of
/// what the machine does, the 99th percentile with strangers against that without, with the same restart in both.
#[test]
#[ignore = "a measurement of a minute, which wants the machine for itself"]
fn strangers_cost_less_than_half_of_the_latency() {
    let _turn = one_at_a_time();
    let out = directory();
    let load = ["--rate", "100000", "--seconds", "22", "--warmup", "2"];
    let kill = ["--fault", "kill follower at 10s for 1s"];
    let crowd = ["--fault", "flood all at 1s for 20s"];
    let mut p99 = Vec::new();
    for (name, faults) in [("calm", kill.to_vec()), ("crowd", [crowd, kill].concat())] {
        let out = out.path().join(name);
        let finished = measured(&out, &[&load[..], &faults].concat());
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
        let result = finished.json();
        let victim = result["faults"].as_array().and_then(|faults| {
            let kill = faults
                .iter()
                .find(|fault| fault["kind"] == "kill-follower")?;
            kill["replicas"][0].as_u64()
        });
        let log = format!("test/replica-{}.log", victim.expect("who was killed"));
        let linked = linked_after_s(&out.join(log), 2);
        let latency = result["latency_us"]["p99"].as_f64().expect("a percentile");
        println!("{name}: p99 {latency:.0} us, linked again after {linked:.3} s");
        assert!(linked < 2.0, "{name}: {linked} s");
        p99.push(latency);
    }
    assert!(p99[1] < 1.5 * p99[0], "{p99:?}");
}

/// As after a failure of the network that all of them noticed. Each dials every replica.
const CLIENTS: u64 = 256;

fn client_config(files: &Files, seed: u64) -> ClientConfig {
    let replicas = (1..).map(ReplicaId).zip(&files.ports);
    ClientConfig {
        cluster: files.cluster_id(),
        replicas: replicas
            .map(|(id, port)| (id, SocketAddr::from(([127, 0, 0, 1], *port)).into()))
            .collect(),
        resolver: Resolver::default(),
        identity: files.client_identity(),
        deadline: Duration::from_secs(60),
        reads: ReadMode::default(),
        outstanding_max: 16,
        request_bytes_max: synod_transport::client::REQUEST_BYTES_MAX,
        mtu_max: MTU_MAX_DEFAULT,
        seed,
    }
}

/// Lets them all come; returns them and how long each waited for its session, in milliseconds and in order.
async fn all_come(files: &Files) -> (Vec<Client>, Vec<u128>) {
    let began = Instant::now();
    let mut coming = tokio::task::JoinSet::new();
    for seed in 0..CLIENTS {
        let config = client_config(files, seed);
        coming.spawn(async move { (Client::connect(config).await, began.elapsed()) });
    }
    let (mut clients, mut waited_ms) = (Vec::new(), Vec::new());
    while let Some(come) = coming.join_next().await {
        let (client, after) = come.expect("no client panics");
        clients.push(client.expect("a session"));
        waited_ms.push(after.as_millis());
    }
    (clients, waited_ms)
}

#[test]
fn clients_that_all_come_at_once_get_in_and_the_links_live() {
    let _turn = one_at_a_time();
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let replicas: Vec<_> = (1..=3).map(|id| files.start(id, true)).collect();
    let of_all = |metric: &Metric| -> Vec<Option<u64>> {
        (1..=3).map(|id| files.counter(id, metric)).collect()
    };
    wait_until("everybody is linked", || {
        of_all(metrics::LINKS_UP) == [Some(2); 3]
    });
    wait_until("somebody leads", || {
        of_all(metrics::LEADING).contains(&Some(1))
    });
    let round = || of_all(metrics::BALLOT_ROUND).into_iter().max().flatten();
    let before = round();
    block_on(async {
        let (clients, waited_ms) = all_come(&files).await;
        println!(
            "{CLIENTS} clients had a session after {} ms (half of them) and {} ms (all); the leader's round was \
             {before:?}, and is {:?}",
            waited_ms[waited_ms.len() / 2],
            waited_ms[waited_ms.len() - 1],
            round()
        );
        assert_eq!(of_all(metrics::LINK_RECONNECTS), [Some(0); 3]);
        assert_eq!(of_all(metrics::LINKS_UP), [Some(2); 3]);
        drop(clients);
    });
    drop(replicas);
}

/// A network namespace whose loopback interface is as narrow as Ethernet.
struct Narrow {
    name: String,
}

impl Narrow {
    /// `Err` says why there can be none here.
    fn make() -> Result<Narrow, String> {
        let name = format!("synod-narrow-{}", std::process::id());
        let ip = |arguments: &[&str]| -> Result<(), String> {
            let output = Command::new("ip")
                .args(arguments)
                .stdin(Stdio::null())
                .output()
                .map_err(|error| format!("ip: {error}"))?;
            match output.status.success() {
                true => Ok(()),
                false => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            }
        };
        ip(&["netns", "add", &name])?;
        let narrow = Narrow { name };
        let lo = ["-n", &narrow.name, "link", "set", "lo"];
        ip(&[&lo[..], &["mtu", "1500", "up"]].concat())?;
        Ok(narrow)
    }
}

impl Drop for Narrow {
    fn drop(&mut self) {
        let _ = Command::new("ip")
            .args(["netns", "delete", &self.name])
            .status();
    }
}

#[test]
#[ignore = "needs root, for a network namespace; see CONTRIBUTING.md"]
fn the_default_follows_a_narrow_network_and_trains_are_long() {
    let _turn = one_at_a_time();
    let narrow = Narrow::make().expect("a network namespace");
    let out = directory();
    let finished = Command::new("ip")
        .args(["netns", "exec", &narrow.name])
        .arg(synod().get_program())
        .args(["run", "--json", "--name", "test", "--payload", "1024"])
        .args(["--seconds", "3", "--warmup", "1", "--out"])
        .arg(out.path())
        .stdin(Stdio::null())
        .output()
        .expect("ip runs");
    let stderr = String::from_utf8_lossy(&finished.stderr);
    assert!(finished.status.success(), "{stderr}");
    let result: serde_json::Value = serde_json::from_slice(&finished.stdout).expect("JSON");
    assert_eq!(result["mtu_max"], 1_472, "less the headers of IP and UDP");
    let counted = |metric: &Metric| {
        let count = &result["replica_counters"][metric.name];
        count.as_f64().expect("counted")
    };
    // One packet of QUIC may travel as many fragments, so the bytes tell how many the network carries.
    let per_train =
        counted(metrics::DATA_SENT_BYTES) / 1_472.0 / counted(metrics::LINK_SENT_TRAINS);
    println!("{per_train:.1} packets per train");
    // Acknowledgements travel alone; trains of one packet everywhere were the fault.
    assert!(per_train > 2.0, "{per_train} packets per train");
}
