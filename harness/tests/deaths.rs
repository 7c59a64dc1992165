//! A process that dies in a run is named with its end, rather than by whoever misses it first.

use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};

use crate::common::baselines::adapter;
use crate::common::disturb::{FIRST_SECOND, child_with, disturbed_at, process_of};
use crate::common::{Finished, SMALL_FILES, directory};

/// A run in which one process is killed at `cue`. `victim` finds it by the folder of results or by the id of the run.
fn killed_at(cue: &str, flags: &[&str], victim: fn(&Path, u32) -> Pid) -> Finished {
    let out = directory();
    let mut arguments = vec!["run", "--rate", "100", "--seconds", "8", "--name", "test"];
    arguments.extend(["--out", out.path().to_str().expect("utf-8")]);
    arguments.extend(flags);
    if !flags.contains(&"--system") {
        arguments.extend(SMALL_FILES);
    }
    disturbed_at(cue, &arguments, |run| {
        kill_process(victim(out.path(), run), Signal::KILL).expect("it is of our run");
    })
}

fn replica_3(out: &Path, _: u32) -> Pid {
    process_of(out, "replica-3.toml")
}

fn assert_told(finished: &Finished, end: &str) {
    assert_eq!(finished.code, Some(1), "{}", finished.stderr);
    assert!(finished.complaint().contains(end), "{}", finished.stderr);
}

#[test]
fn a_replica_that_dies_in_the_warm_up_is_told_by_its_end() {
    let finished = killed_at("warming up", &["--warmup", "2"], replica_3);
    assert_told(&finished, "replica 3 ended (signal 9): somebody killed it");
}

#[test]
fn a_replica_that_dies_before_a_fault_is_told_by_its_end() {
    let flags = ["--warmup", "0", "--fault", "isolate leader at 2s for 1s"];
    let finished = killed_at(FIRST_SECOND, &flags, replica_3);
    if !finished.lacks_hosts() {
        assert_told(&finished, "replica 3 ended (signal 9)");
    }
}

/// Nobody asks such a server for its counters, which would show that it is gone.
#[test]
#[ignore = "needs etcd and its adapter; see CONTRIBUTING.md"]
fn a_server_that_has_died_does_not_pass_for_killed() {
    let programs = adapter();
    let mut flags = vec!["--system", "etcd", "--fault", "kill 3 at 5s for 1s"];
    flags.extend([
        "--warmup",
        "0",
        "--programs",
        programs.to_str().expect("utf-8"),
    ]);
    let finished = killed_at(FIRST_SECOND, &flags, |_, run| {
        child_with(run, "--name=server-3")
    });
    assert_told(&finished, "server 3 ended (signal 9)");
}

/// The kernel ends all other processes of its network with it.
#[test]
fn a_router_that_dies_is_told_and_nobody_else_is_blamed() {
    let flags = ["--warmup", "0", "--network", "ethernet"];
    let finished = killed_at(FIRST_SECOND, &flags, |_, run| child_with(run, "router"));
    if !finished.lacks_hosts() {
        assert_told(&finished, "the router has ended");
    }
}

#[test]
#[ignore = "needs perf; see CONTRIBUTING.md"]
fn a_replica_that_dies_in_a_profile_is_told_by_its_end() {
    let out = directory();
    let mut arguments = vec![
        "profile",
        "--seconds",
        "6",
        "--warmup",
        "0",
        "--name",
        "test",
    ];
    arguments.extend(["--out", out.path().to_str().expect("utf-8")]);
    let finished = disturbed_at(FIRST_SECOND, &arguments, |run| {
        kill_process(replica_3(out.path(), run), Signal::KILL).expect("it is of our run");
    });
    assert_told(&finished, "replica 3 ended (signal 9)");
}
