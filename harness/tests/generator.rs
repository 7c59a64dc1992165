//! Runs that are disturbed: the system is not blamed for a load that was late, and what was measured is kept.

use std::path::Path;
use std::time::Duration;

use crate::common::disturb::{FIRST_SECOND, disturbed_at, process_of};
use crate::common::{Files, Finished, SMALL_FILES, directory, one_at_a_time, run, synod};
use rustix::process::{Signal, kill_process};
use synod_records::timeline::Timeline;

const STOPPED: Duration = Duration::from_millis(800);
const LINE: &str = "the load process did not run for ";

fn arguments<'a>(load: &[&'a str], out: &'a str) -> Vec<&'a str> {
    let mut arguments = vec!["run", "--json", "--seconds", "3", "--warmup", "0"];
    arguments.extend(["--name", "test", "--out", out]);
    arguments.extend(SMALL_FILES);
    arguments.extend(load);
    arguments
}

/// A run in whose window `disturb` is called with the folder of its results.
fn disturbed(load: &[&str], disturb: impl FnOnce(&Path)) -> Finished {
    let out = directory();
    let arguments = arguments(load, out.path().to_str().expect("utf-8"));
    let finished = disturbed_at(FIRST_SECOND, &arguments, |_| disturb(out.path()));
    let is_kept = out.path().join("test/result.json").exists();
    assert!(is_kept, "{}", finished.stderr);
    finished
}

#[test]
fn a_load_that_was_stopped_fails_its_run_and_says_so() {
    let _turn = one_at_a_time();
    for load in [["--outstanding", "8"], ["--rate", "500"]] {
        let finished = disturbed(&load, |out| {
            let load = process_of(out, "load.toml");
            kill_process(load, Signal::STOP).expect("it is of our run");
            std::thread::sleep(STOPPED);
            kill_process(load, Signal::CONT).expect("it is of our run");
        });
        assert_eq!(finished.code, Some(1), "{}", finished.stderr);
        assert!(finished.complaint().contains(LINE), "{}", finished.stderr);
        let result = finished.json();
        let generator = &result["generator"];
        let pause_ms = generator["longest_pause_ms"].as_f64().expect("a number");
        let stopped_ms = STOPPED.as_secs_f64() * 1e3;
        assert!(pause_ms > 0.9 * stopped_ms, "{pause_ms}");
        assert!(generator["pauses"].is_null(), "{generator}");
        let late = &generator["lateness_us"]["max"];
        match load[0] {
            // Of the commands that were meant to leave meanwhile, the first ones waited longest.
            "--rate" => assert!(late.as_f64() > Some(0.9e3 * stopped_ms), "{generator}"),
            _ => assert!(
                late.is_null(),
                "a closed loop has no intended starts: {generator}"
            ),
        }
    }
}

#[test]
fn a_load_that_nobody_stopped_is_not_blamed() {
    let _turn = one_at_a_time();
    // On a machine that others load, a moment may be theirs: not three times in a row.
    let blamed = (0..3).all(|_| {
        let out = directory();
        let out = out.path().to_str().expect("utf-8");
        let finished = run(&arguments(&["--rate", "500"], out));
        let result = finished.json();
        let generator = &result["generator"];
        assert!(generator["busy_share"].as_f64() > Some(0.0), "{generator}");
        assert!(
            generator["lateness_us"]["p99"].as_f64() > Some(0.0),
            "{generator}"
        );
        finished.stderr.contains("the load process")
    });
    assert!(!blamed);
}

#[test]
fn several_load_processes_share_the_clients_and_give_one_result() {
    let _turn = one_at_a_time();
    let out = directory();
    let load = ["--rate", "700", "--clients", "7", "--load-processes", "3"];
    let finished = run(&arguments(&load, out.path().to_str().expect("utf-8")));
    let result = finished.json();
    assert_eq!([&result["lost"], &result["duplicated"]], [0, 0]);
    let offered = result["offer"]["offered"].as_u64().expect("a number");
    assert!(offered.abs_diff(2_100) <= 7, "{}", result["offer"]);
    let acknowledged = |folder: &str| -> u64 {
        let path = out.path().join(folder).join("timeline.csv");
        let timeline = Timeline::parse(&path, &std::fs::read(&path).expect("a timeline"));
        timeline.expect("it is valid").acknowledged.iter().sum()
    };
    let parts = ["test/load-1", "test/load-2", "test/load-3"].map(acknowledged);
    assert!(parts.iter().all(|count| *count > 0), "{parts:?}");
    assert_eq!(parts.iter().sum::<u64>(), acknowledged("test"));
}

/// The run then looks at all processes of the machine. If it is not told, it does so within the window.
#[test]
fn a_load_without_a_warm_up_announces_its_window_too() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    let target = files.client_toml().replace("deadline_ms = 20000\n", "");
    let load = format!(
        "state_machine = \"kv\"\nclients = 1\npayload_bytes = 64\nwarmup_s = 0\nseconds = 1\nseed = 1\ndeadline_ms = 20000\nout = {:?}\n\
         [load]\nkind = \"open\"\nrate = 100\nclients = 1\n[target.cluster]\n{}",
        directory.path(),
        target.replace('[', "[target.cluster.")
    );
    let config = directory.path().join("load.toml");
    std::fs::write(&config, load).expect("written");
    let mut command = synod();
    command.args(["load-process", "--config"]).arg(&config);
    let output = command.output().expect("it starts");
    let events = String::from_utf8_lossy(&output.stdout);
    let names = events.lines().filter_map(|line| line.split('"').nth(3));
    let first = Vec::from_iter(names.take(3));
    assert_eq!(
        first,
        ["connected", "window_near", "window_start"],
        "{output:?}"
    );
    assert_eq!(replica.stop(), Some(0));
}

#[test]
fn what_was_measured_is_kept_if_a_replica_cannot_be_asked_or_checked_afterwards() {
    let _turn = one_at_a_time();
    let stop: fn(&Path) = |out| {
        let replica = process_of(out, "replica-3.toml");
        kill_process(replica, Signal::STOP).expect("it is of our run");
    };
    let hide: fn(&Path) = |out| {
        let identity = out.join("test/data/replica-3/identity");
        std::fs::remove_file(identity).expect("it is of our run");
    };
    for disturb in [stop, hide] {
        let finished = disturbed(&["--rate", "500"], disturb);
        assert_eq!(finished.code, Some(1), "{}", finished.stderr);
        let result = finished.json();
        assert!(result["acknowledged"].as_u64() > Some(0), "{result}");
        assert!(result["incomplete"].is_string(), "{result}");
        assert!(result["verification"].is_null(), "{result}");
    }
}
