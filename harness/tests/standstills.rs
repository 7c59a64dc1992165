//! A process that stands still in a run is named. These tests wait until the limits of the product have passed.

use rustix::process::{Signal, kill_process};

use crate::common::disturb::{FIRST_SECOND, disturbed_at, process_of};
use crate::common::{Finished, SMALL_FILES, directory};

/// A run in which the process that has this file is stopped after the first second.
fn with_stopped(file: &str, flags: &[&str]) -> Finished {
    let out = directory();
    let mut arguments = vec!["run", "--rate", "100", "--warmup", "0", "--name", "test"];
    arguments.extend(["--out", out.path().to_str().expect("utf-8")]);
    arguments.extend(SMALL_FILES);
    arguments.extend(flags);
    let finished = disturbed_at(FIRST_SECOND, &arguments, |_| {
        kill_process(process_of(out.path(), file), Signal::STOP).expect("it is of our run");
    });
    assert_eq!(finished.code, Some(1), "{}", finished.stderr);
    finished
}

#[test]
#[ignore = "takes a minute; see CONTRIBUTING.md"]
fn a_load_that_stands_still_is_told_and_given_up() {
    let finished = with_stopped("load.toml", &[]);
    let notice = "waiting for the load to report its progress: 10 s";
    assert!(finished.stderr.contains(notice), "{}", finished.stderr);
    let why = finished.complaint();
    assert!(why.contains("its progress within 60 s"), "{why}");
}

#[test]
#[ignore = "takes half a minute; see CONTRIBUTING.md"]
fn a_replica_that_keeps_a_fault_from_finding_the_leader_is_named() {
    let fault = ["--seconds", "8", "--fault", "kill leader at 3s for 1s"];
    let finished = with_stopped("replica-3.toml", &fault);
    let (_, why) = finished
        .complaint()
        .split_once("the leader is not known after ")
        .expect(&finished.stderr);
    assert!(why.contains("replica 3"), "{why}");
}

#[test]
#[ignore = "needs root and loop devices; see CONTRIBUTING.md"]
fn a_replica_that_stands_still_is_no_evidence_of_a_frozen_disk() {
    let fault = ["--seconds", "20", "--fault", "freeze 3 at 3s for 1s"];
    let told = with_stopped("replica-3.toml", &fault);
    let told = told.stdout + &told.stderr;
    assert!(told.contains("it DID NOT ANSWER"), "{told}");
}
