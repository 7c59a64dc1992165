//! Flags of `synod run` that are right by themselves: together they work, or are refused with the reason.

use crate::common::baselines::programs;
use crate::common::{directory, one_at_a_time, run};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn a_load_that_only_writes_has_a_whole_history() {
    let (_turn, out) = (one_at_a_time(), directory());
    let out = out.path().to_str().expect("utf-8");
    let load = "run --json --seconds 1 --warmup 0 --segment-mib 8 --replicas 1 --outstanding 4 --clients 4";
    let store = "--state-machine kv --payload 40 --keys zipfian --check-history --durability none";
    let finished = run(&[words(load), words(store), vec!["--out", out]].concat());
    let history = &finished.json()["history"];
    assert_eq!(history["linearizable"], true, "{}", finished.stderr);
    assert!(history["operations"].as_u64() > Some(40), "{history}");
}

fn expect_refused(flags: &[&str], why: &str) {
    let finished = run(&[&["run"], flags].concat());
    assert_eq!(finished.code, Some(2), "{flags:?}");
    assert!(finished.complaint().contains(why), "{}", finished.stderr);
}

#[test]
fn a_fault_that_needs_more_servers_is_refused() {
    let wipe = ["--replicas", "2", "--fault", "wipe follower at 1s"];
    expect_refused(&wipe, "--replicas 3 or more");
    let kill = ["--system", "redis", "--fault", "kill follower at 1s"];
    expect_refused(&kill, "neither followers nor links");
}

#[test]
fn a_flag_that_a_baseline_would_ignore_is_refused() {
    for flags in [
        "--system raft-rs --driver uring",
        "--transport tcp --driver own",
        "--system raft-rs --snapshot-distance 1048576",
    ] {
        expect_refused(&words(flags), "only Synod");
    }
    for flags in [
        "tcp --cipher aes-gcm",
        "tls --no-fragments",
        "tls --mtu 1400",
    ] {
        expect_refused(&words(&format!("--transport {flags}")), "no such setting");
    }
}

#[test]
fn more_than_the_adapter_takes_is_refused_before_servers_start() {
    expect_refused(
        &words("--system etcd --outstanding 16384"),
        "8,192 with etcd",
    );
    expect_refused(&words("--system redis --clients 128"), "64 with redis");
}

/// Nothing else delays a load without a warm-up, whose files are small.
#[test]
#[ignore = "needs the baseline of OmniPaxos; see CONTRIBUTING.md"]
fn omnipaxos_has_deposed_its_first_leader_before_the_load_begins() {
    let (_turn, out) = (one_at_a_time(), directory());
    let programs = programs();
    let [out, programs] = [out.path(), &programs].map(|path| path.to_str().expect("utf-8"));
    let load = "run --json --system omnipaxos --rate 1000 --seconds 1 --warmup 0 --segment-mib 8";
    for _ in 0..10 {
        let finished = run(&[words(load), vec!["--out", out, "--programs", programs]].concat());
        assert_eq!(finished.json()["elections"], 0, "{}", finished.stderr);
    }
}
