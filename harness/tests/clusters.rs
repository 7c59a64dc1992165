//! Whole experiments with real processes: each is loaded, disturbed and checked by `synod run` itself.

use std::path::Path;

use crate::common::{Finished, SMALL_FILES, directory, one_at_a_time, run};

/// How often a run is tried that the machine spoiled.
const ATTEMPTS: u32 = 3;

/// Runs an experiment that has to be clean, and returns its result. A machine that others load may not keep up, which the
/// run says. If it says so each time, the last run still has to be clean in everything but its figures.
fn clean(arguments: &[&str]) -> serde_json::Value {
    clean_on_network(arguments).expect("it needs no network")
}

/// The same for a run whose processes have hosts of their own. `None`: the machine allows none, and says so as it should.
pub fn clean_on_network(arguments: &[&str]) -> Option<serde_json::Value> {
    let _turn = one_at_a_time();
    for _ in 1..ATTEMPTS {
        let out = directory();
        let finished = run_in(out.path(), arguments);
        if finished.lacks_hosts() {
            return None;
        }
        if !finished.is_only_late() {
            return Some(checked(&finished, out.path()));
        }
    }
    let out = directory();
    Some(checked(&run_in(out.path(), arguments), out.path()))
}

fn run_in(out: &Path, arguments: &[&str]) -> Finished {
    let mut all = vec!["run", "--json", "--name", "test", "--out"];
    all.push(out.to_str().expect("utf-8"));
    all.extend(SMALL_FILES);
    all.extend_from_slice(arguments);
    run(&all)
}

fn checked(finished: &Finished, out: &Path) -> serde_json::Value {
    let result = finished.json();
    finished.assert_ok_or_late();
    for key in [
        "lost",
        "at_risk",
        "duplicated",
        "disordered",
        "diverged",
        "failed",
    ] {
        assert_eq!(result[key], 0, "{key}: {}", finished.stderr);
    }
    assert!(result["acknowledged"].as_u64() > Some(0));
    let results = out.join("test");
    for file in [
        "result.json",
        "config.toml",
        "environment.json",
        "latency.hlog",
        "timeline.csv",
        "replica-1.log",
        "replica-1.toml",
    ] {
        assert!(results.join(file).is_file(), "{file} is missing");
    }
    assert!(!results.join("data").exists(), "the data stays");
    result
}

/// With the driver that is not the default.
#[test]
fn commands_of_a_mebibyte_outlive_their_leader() {
    clean(&[
        "--payload",
        "1048576",
        "--seconds",
        "3",
        "--warmup",
        "0",
        "--outstanding",
        "2",
        "--kill-leader-after",
        "1",
    ]);
}

/// Of two relays, one at least lives to tell what it has passed on.
#[test]
fn values_are_relayed_on_request_and_none_is_lost_with_a_follower() {
    let load = "--always-relay --replicas 5 --outstanding 8 --seconds 2 --warmup 0";
    let mut flags: Vec<&str> = load.split(' ').collect();
    flags.extend(["--fault", "kill follower at 1500ms for 100ms"]);
    let counters = &clean(&flags)["replica_counters"];
    assert!(counters["values_relayed"].as_u64() > Some(0), "{counters}");
}

#[test]
fn a_library_refuses_the_flags_for_rules_that_it_does_not_have() {
    for rule in ["thrift", "relays", "gathering", "throttling"] {
        let flag = format!("--no-{rule}");
        let refused = run(&["run", &flag, "--system", "raft-rs"]);
        assert_eq!(refused.code, Some(2), "{}", refused.stderr);
        let expected = format!("{flag}: only Synod's protocol");
        assert!(refused.complaint().contains(&expected), "{flag}");
    }
}

#[test]
fn flags_that_turn_a_rule_off_reach_the_files_of_the_replicas() {
    let (_turn, out) = (one_at_a_time(), directory());
    let flags = [
        "--no-thrift",
        "--no-relays",
        "--no-gathering",
        "--no-throttling",
        "--no-gso",
        "--no-gro",
    ];
    let load = ["--seconds", "1", "--warmup", "0", "--outstanding", "8"];
    checked(
        &run_in(out.path(), &[&flags[..], &load].concat()),
        out.path(),
    );
    let file = std::fs::read_to_string(out.path().join("test/replica-2.toml")).expect("it is kept");
    for line in [
        "thrift_us = 0",
        "relay_bytes_per_s_min = 0",
        "gather_us = 0",
        "throttle_percent = 0",
        "gso = false",
        "gro = false",
    ] {
        assert!(file.contains(line), "{line} is not in {file}");
    }
}

#[test]
fn a_crash_of_all_replicas_loses_nothing() {
    let result = clean(&[
        "--driver",
        "quinn",
        "--seconds",
        "3",
        "--warmup",
        "0",
        "--outstanding",
        "8",
        "--crash-all-after",
        "1",
    ]);
    assert_eq!(
        result["faults"][0]["replicas"].as_array().map(Vec::len),
        Some(3)
    );
}

#[test]
fn replicas_without_io_uring_and_aegis_replace_a_killed_leader_and_take_it_back() {
    let load = ["--seconds", "3", "--warmup", "0", "--outstanding", "64"];
    let fault = ["--fault", "kill leader at 1s for 10ms"];
    let fallbacks = ["--driver", "own", "--cipher", "aes-gcm"];
    let result = clean(&[&fallbacks[..], &load, &fault].concat());
    assert!(result["elections"].as_u64() >= Some(1));
}

#[test]
fn what_clients_saw_through_a_failover_is_linearizable_and_answered_as_the_replay_does() {
    let result = clean(&[
        "--seconds",
        "3",
        "--warmup",
        "0",
        "--outstanding",
        "8",
        "--state-machine",
        "kv",
        "--reads",
        "0.5",
        "--consistency",
        "follower",
        "--keys",
        "zipfian",
        "--check-history",
        "--fault",
        "transfer follower at 300ms",
        "--kill-leader-after",
        "1",
    ]);
    assert_eq!(result["faults"][0]["kind"], "transfer-follower");
    assert_eq!(result["faults"][1]["kind"], "kill-leader");
    for kind in ["reads", "writes"] {
        let latency = &result["kinds"][kind];
        assert!(latency["count"].as_u64() > Some(0), "{kind}: {latency}");
    }
    assert_eq!(result["durability"], "sync");
    assert_eq!(result["load"]["kind"], "closed");
    assert!(result["elections"].as_u64() >= Some(1));
    let history = &result["history"];
    assert_eq!(history["linearizable"], true, "{history}");
    assert!(history["operations"].as_u64() > Some(20), "{history}");
    assert_eq!(history["unknown"], 0, "{history}");
    let check = &result["verification"];
    // Each of the four clients was told something.
    assert!(check["reply_blocks"].as_u64() >= Some(4), "{check}");
    assert_eq!(check["reply_blocks_wrong"], 0, "{check}");
    assert_eq!(check["slots_replayed"], check["slots"], "{check}");
}

/// Their clients are told earlier than others, and see what they wrote all the same, whoever leads.
#[test]
fn what_all_replicas_hold_is_seen_and_survives_the_leader() {
    let result = clean(&[
        "--durability",
        "replicated",
        "--seconds",
        "3",
        "--warmup",
        "0",
        "--outstanding",
        "8",
        "--state-machine",
        "kv",
        "--reads",
        "0.5",
        "--check-history",
        "--kill-leader-after",
        "1",
    ]);
    assert_eq!(result["durability"], "replicated");
    assert_eq!(result["history"]["linearizable"], true, "{result:#}");
    let told = &result["replica_counters"]["held_notices"];
    assert!(told.as_u64() > Some(0), "{told}");
}

#[test]
fn several_faults_are_done_in_order_and_each_is_told() {
    let result = clean_on_network(&[
        "--seconds",
        "4",
        "--warmup",
        "0",
        "--outstanding",
        "8",
        "--loss",
        "0.1",
        "--fault",
        "stop follower at 500ms for 200ms",
        "--fault",
        "isolate leader at 1s for 1s",
        "--fault",
        "kill leader at 3s",
    ]);
    let Some(result) = result else { return };
    let faults = result["faults"].as_array().expect("a list");
    let kinds: Vec<&str> = faults
        .iter()
        .filter_map(|fault| fault["kind"].as_str())
        .collect();
    assert_eq!(kinds, ["stop-follower", "isolate-leader", "kill-leader"]);
    for (fault, at_ms, for_ms) in [
        (&faults[0], 500, 200),
        (&faults[1], 1_000, 1_000),
        (&faults[2], 3_000, 1_000),
    ] {
        let began_ms = fault["began_at_ms"].as_u64().expect("a time");
        let over_ms = fault["ended_at_ms"].as_u64().expect("a time");
        assert!(began_ms >= at_ms && over_ms >= at_ms + for_ms, "{fault}");
    }
    let gap_ms = faults[1]["gap_ms"].as_f64().expect("nobody leads at first");
    assert!(gap_ms >= 5.0);
    assert!(
        result["elections"].as_u64() >= Some(1),
        "another one took over"
    );
    assert_eq!(result["network"], "ethernet, 0.1 % loss");
    let links = result["link_report"]["links"].as_array();
    assert_eq!(links.map(Vec::len), Some(6));
    // What is recorded can be pasted into a shell.
    let command = result["command_line"].as_str().expect("text");
    assert!(command.contains("--fault 'stop follower at 500ms for 200ms' --fault"));
}

#[test]
fn two_faults_in_the_same_words_have_a_report_each() {
    let fault = "--fault=kill follower at 500ms for 300ms";
    let result = clean(&[
        "--replicas=5",
        "--seconds=2",
        "--warmup=0",
        "--outstanding=8",
        fault,
        fault,
    ]);
    for at in 0..2 {
        assert_eq!(result["faults"][at]["took_effect"], true, "{result}");
    }
}

#[test]
fn every_replica_is_restarted_in_turn_under_load() {
    let result = clean(&[
        "--seconds",
        "7",
        "--warmup",
        "0",
        "--outstanding",
        "8",
        "--fault",
        "terminate 1 at 1s for 500ms",
        "--fault",
        "terminate 2 at 3s for 500ms",
        "--fault",
        "terminate 3 at 5s for 500ms",
    ]);
    let faults = result["faults"].as_array().expect("a list");
    assert_eq!(faults.len(), 3);
    for fault in faults {
        assert_eq!(fault["took_effect"], true, "{fault}");
        println!("{}: a gap of {} ms", fault["fault"], fault["gap_ms"]);
    }
    // Each has missed slots while it was away.
    for id in ["1", "2", "3"] {
        let gauges = &result["replica_gauges"][id];
        assert!(gauges["longest_catch_up_us"].as_u64() > Some(0), "{gauges}");
    }
}

#[test]
fn far_replicas_are_far() {
    let result = clean_on_network(&[
        "--seconds",
        "2",
        "--warmup",
        "0",
        "--outstanding",
        "8",
        "--network",
        "3-az",
    ]);
    let Some(result) = result else { return };
    // Its replicas have process ids of another namespace.
    let memory = &result["minutes"][0]["replicas"][0]["memory_bytes"];
    assert!(memory.as_u64() > Some(1 << 20), "{memory}");
    let links = result["link_report"]["links"].as_array().expect("a list");
    assert!(
        links
            .iter()
            .all(|link| link["delay_us"].as_u64() >= Some(250))
    );
    // A quorum is another replica, whose link takes 0.25 ms each way at least.
    assert!(result["latency_us"]["p50"].as_f64() >= Some(500.0));
}

#[test]
fn a_cluster_of_one() {
    clean(&[
        "--replicas",
        "1",
        "--seconds",
        "1",
        "--warmup",
        "0",
        "--outstanding",
        "16",
    ]);
}

#[test]
fn a_cluster_of_five() {
    clean(&[
        "--replicas",
        "5",
        "--seconds",
        "1",
        "--warmup",
        "0",
        "--outstanding",
        "8",
    ]);
}

#[test]
fn a_kv_store_without_io_uring() {
    let result = clean(&[
        "--state-machine",
        "kv",
        "--backend",
        "blocking",
        "--seconds",
        "1",
        "--warmup",
        "0",
        "--outstanding",
        "32",
        "--payload",
        "40",
    ]);
    assert!(
        result["backend"]
            .as_str()
            .is_some_and(|backend| backend.starts_with("blocking"))
    );
}

#[test]
fn an_open_loop_at_a_small_rate() {
    // What is in flight when the window ends is made up for by what was when it began.
    let result = clean(&[
        "--rate",
        "500",
        "--clients",
        "2",
        "--seconds",
        "2",
        "--warmup",
        "1",
    ]);
    assert_eq!(result["load"]["kind"], "open");
    let latencies = result["latency_us"]["count"].as_u64();
    assert_eq!(latencies, Some(1_000), "every intended start is measured");
}

#[test]
fn a_rate_that_cannot_be_held_fails_the_run() {
    let _turn = one_at_a_time();
    let out = directory();
    let load = ["--rate", "50000000", "--seconds", "1", "--warmup", "0"];
    let finished = run_in(out.path(), &load);
    assert_eq!(finished.code, Some(1), "{}", finished.stderr);
    assert!(finished.complaint().contains("the rate was not held"));
    assert_eq!(finished.json()["lost"], 0);
}

#[test]
fn a_surge_is_refused_and_passes() {
    let load = "--rate 1000 --surge 2000x@1s+1s --clients 2 --seconds 3 --warmup 0";
    let mut flags: Vec<&str> = load.split(' ').collect();
    // A fast machine would keep up with it.
    flags.extend(["--fault", "stop all at 1100ms for 400ms"]);
    let result = clean(&flags);
    let offer = &result["offer"];
    let count = |name: &str| offer[name].as_u64().expect("a count");
    assert_eq!(count("offered"), 2 * 1_000 + 2_000 * 1_000);
    assert_eq!(count("offered"), count("admitted") + count("refused"));
    assert!(count("refused") > 0, "{offer}");
    // Whoever was admitted was measured from the intended start, and nobody else.
    assert_eq!(result["latency_us"]["count"], count("admitted"));
    let surge = &result["surge"];
    assert!(surge["goodput_per_s"].as_f64() > Some(0.0), "{surge}");
    assert!(surge["p99_us"].as_f64() > Some(0.0), "{surge}");
}

#[test]
fn a_long_run_is_checked_from_its_snapshots_on() {
    // What is in flight when the window ends is made up for by what was when it began.
    let result = clean(&[
        "--rate",
        "2000",
        "--snapshot-distance",
        "65536",
        "--seconds",
        "2",
        "--warmup",
        "1",
    ]);
    assert!(result["verification"]["from_slot"].as_u64() > Some(1));
    assert!(result["verification"]["snapshots"].as_u64() >= Some(1));
    assert!(result["verification"]["commands_vouched"].as_u64() > Some(0));
    assert_eq!(
        result["minutes"][0]["replicas"].as_array().map(Vec::len),
        Some(3)
    );
}

/// These commands alone are too few for a snapshot. The blocks that their syncs fill are not, unless the disk is very slow.
#[test]
fn the_padding_of_a_light_load_makes_snapshots_due() {
    let flags = "--rate 200 --payload 16 --snapshot-distance 1048576 --seconds 3 --warmup 0";
    let result = clean(&flags.split(' ').collect::<Vec<_>>());
    let count = |name: &str| result["replica_counters"][name].as_u64().expect(name);
    let (snapshots, syncs) = (count("snapshots_taken"), count("wal_syncs"));
    assert!(snapshots > 0 || syncs < 3 * 200, "{syncs} syncs");
}
