//! `synod chaos` with real processes, and its verdict on histories that it did not record.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Signal, kill_process};

use crate::common::disturb::process_of;
use crate::common::{Finished, directory, run, synod, wait_until};

/// Every file of a result, and the history among them.
const FILES: [&str; 6] = [
    "result.json",
    "config.toml",
    "timeline.csv",
    "history.jsonl",
    "replica-1.log",
    "replica-1.toml",
];

fn chaos(out: &Path, arguments: &[&str]) -> Finished {
    let mut all = vec!["chaos", "--json", "--name", "test", "--out"];
    all.push(out.to_str().expect("utf-8"));
    all.extend_from_slice(arguments);
    run(&all)
}

fn check(history: &Path) -> Finished {
    run(&["chaos", "--check", history.to_str().expect("utf-8")])
}

#[test]
fn killed_stopped_and_cut_off_replicas_lose_nothing() {
    let out = directory();
    let faults = ["--faults", "kill,stop,isolate", "--seconds", "9"];
    let more = ["--seed", "1", "--always-relay"];
    let finished = chaos(out.path(), &[&faults[..], &more].concat());
    if finished.lacks_hosts() {
        return;
    }
    // The seed is in what it says.
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let result = finished.json();
    assert_eq!(result["ok"], true);
    assert_eq!(result["linearizability"]["linearizable"], true);
    for key in ["lost", "duplicated", "disordered", "diverged"] {
        assert_eq!(result[key], 0, "{key}: {}", finished.stderr);
    }
    for fault in ["kill", "stop", "isolate"] {
        assert!(result["occurred"][fault].as_u64() >= Some(1), "{fault}");
    }
    // What was done is told in words that `synod run` takes.
    let replay = result["replay"].as_str().expect("a command");
    assert!(replay.contains("--fault 'stop "), "{replay}");
    assert!(replay.ends_with(" --always-relay"), "{replay}");
    let results = out.path().join("test");
    for file in FILES {
        assert!(results.join(file).is_file(), "{file} is missing");
    }
    assert!(!results.join("data").exists(), "the data stays");
    let timeline = std::fs::read_to_string(results.join("timeline.csv")).expect("written");
    assert_eq!(
        timeline.lines().count(),
        91,
        "a header and a row per 100 ms"
    );
    assert!(timeline.contains("isolate"), "faults are marked");

    let history = results.join("history.jsonl");
    let again = check(&history);
    assert_eq!(again.code, Some(0), "{}", again.stderr);
    assert!(
        again.stdout.starts_with("linearizable: "),
        "{}",
        again.stdout
    );
    doctor(&history);
    let doctored = check(&history);
    assert_eq!(doctored.code, Some(1), "{}", doctored.stderr);
    assert!(doctored.complaint().contains("is not linearizable"));
}

/// Standing still is no failure: the others go on, and whoever stood still is complete soon after.
#[test]
fn a_log_reader_that_stands_still_costs_time_only() {
    stands_still(&["block-log"], "8");
}

#[test]
#[ignore = "needs root and loop devices; see CONTRIBUTING.md"]
fn disks_that_stand_still_cost_time_only() {
    stands_still(&["freeze", "slow-disk"], "16");
}

fn stands_still(faults: &[&str], seconds: &str) {
    let out = directory();
    let list = faults.join(",");
    let arguments = ["--faults", &list, "--seconds", seconds, "--seed", "5"];
    let finished = chaos(out.path(), &arguments);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let result = finished.json();
    assert_eq!(result["ok"], true);
    for fault in faults {
        assert!(result["occurred"][*fault].as_u64() >= Some(1), "{fault}");
    }
    for key in ["lost", "duplicated", "disordered", "diverged"] {
        assert_eq!(result[key], 0, "{key}: {}", finished.stderr);
    }
    let mounts = std::fs::read_to_string("/proc/mounts").expect("proc is mounted");
    let out = out.path().to_str().expect("utf-8");
    assert!(!mounts.contains(out), "a disk stays mounted: {mounts}");
}

/// Replicas lose their disks one after the other: the next only when the one before has its vote back.
#[test]
fn who_lost_its_disk_or_its_place_comes_back_with_an_empty_one() {
    let out = directory();
    let faults = [
        "--faults",
        "reinit,wipe,remove",
        "--seconds",
        "22",
        "--seed",
        "2",
    ];
    let finished = chaos(out.path(), &faults);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let result = finished.json();
    assert_eq!(result["ok"], true);
    for fault in ["reinit", "wipe", "remove"] {
        assert!(result["occurred"][fault].as_u64() >= Some(1), "{fault}");
    }
    for key in ["lost", "duplicated", "disordered", "diverged"] {
        assert_eq!(result[key], 0, "{key}: {}", finished.stderr);
    }
}

#[test]
fn who_stays_away_beyond_the_trim_floor_comes_back_by_a_snapshot() {
    let out = directory();
    let faults = ["--faults", "outdate", "--seconds", "20", "--seed", "3"];
    let finished = chaos(out.path(), &faults);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let result = finished.json();
    assert_eq!(result["ok"], true);
    assert!(result["occurred"]["outdate"].as_u64() >= Some(1));
    // The logs were trimmed, so the snapshot has to account for the earlier commands, reads among them.
    let counted = |key: &str| result["verification"][key].as_u64().expect("a number");
    assert!(counted("commands_vouched") > 0);
    let found = counted("commands_vouched") + counted("commands_executed");
    assert!(Some(found) >= result["acknowledged"].as_u64(), "{result}");
    for key in ["lost", "duplicated", "disordered", "diverged"] {
        assert_eq!(result[key], 0, "{key}: {}", finished.stderr);
    }
}

/// The control of that account. The replicas agree with each other in the end and have trimmed their logs, so only the sessions
/// in the snapshot can tell how many commands are gone.
#[test]
#[ignore = "needs a machine that keeps to a schedule; see CONTRIBUTING.md"]
fn disks_that_all_went_back_in_time_have_lost_what_came_since() {
    let out = directory();
    let (data, earlier) = (out.path().join("test/data"), out.path().join("earlier"));
    // This seed kills all replicas after 5.9 s, and does nothing else.
    let flags =
        "chaos --faults kill-all --seconds 10 --seed 2 --network loopback --json --name test";
    let mut command = synod();
    command.args(flags.split(' ')).arg("--out").arg(out.path());
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    let mut lines = BufReader::new(child.stderr.take().expect("piped")).lines();
    let mut stop_after = |second: &str| {
        let is_it = |line: &String| line.trim_start().starts_with(second);
        assert!(lines.by_ref().map_while(Result::ok).any(|it| is_it(&it)));
        let replicas = [1, 2, 3].map(|id| process_of(out.path(), &format!("replica-{id}.toml")));
        for replica in replicas {
            kill_process(replica, Signal::STOP).expect("it is of our run");
            let status = format!("/proc/{}/status", replica.as_raw_nonzero());
            let stands = || std::fs::read_to_string(&status).is_ok_and(|it| it.contains("stopped"));
            wait_until("a replica does not stop", stands);
        }
        replicas
    };
    let replicas = stop_after("1 s");
    let copied = Command::new("cp")
        .arg("-a")
        .args([&data, &earlier])
        .status();
    assert!(copied.expect("cp starts").success());
    for replica in replicas {
        kill_process(replica, Signal::CONT).expect("it is of our run");
    }
    // They stand still until they are killed.
    stop_after("4 s");
    for name in ["replica-1", "replica-2", "replica-3"] {
        std::fs::rename(data.join(name), out.path().join(name)).expect("moved");
        std::fs::rename(earlier.join(name), data.join(name)).expect("moved");
    }
    let said: Vec<String> = lines.map_while(Result::ok).collect();
    let output = child.wait_with_output().expect("our child");
    assert_eq!(output.status.code(), Some(1), "{said:#?}");
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a result");
    let counted = |key: &str| result["verification"][key].as_u64().expect("a number");
    assert!(counted("from_slot") > 1, "nothing was trimmed: {said:#?}");
    let found = counted("commands_vouched") + counted("commands_executed");
    let lost = result["lost"].as_u64().expect("a number");
    assert!(lost > 0, "{said:#?}");
    assert_eq!(result["acknowledged"], found + lost, "{said:#?}");
}

/// A snapshot may come just before the replica ends, and then covers all records.
#[test]
fn a_corrupted_record_is_one_that_has_to_be_repaired() {
    let is_repaired = |seed| {
        let out = directory();
        let finished = chaos(out.path(), &["--faults=corrupt", "--seconds=20", seed]);
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
        (1..=3).any(|id| {
            let log = std::fs::read_to_string(out.path().join(format!("test/replica-{id}.log")));
            log.expect("written")
                .contains("they are fetched from the peers")
        })
    };
    assert!(
        ["--seed=1", "--seed=2", "--seed=3"]
            .into_iter()
            .any(is_repaired)
    );
}

/// This seed cuts the leader off a moment before it is told to hand over.
#[test]
fn a_transfer_that_meets_a_fault_of_the_network_takes_effect_all_the_same() {
    let out = directory();
    let arguments = ["--faults=transfer,isolate", "--seconds=6", "--seed=68"];
    let finished = chaos(out.path(), &arguments);
    if finished.lacks_hosts() {
        return;
    }
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    assert_eq!(finished.json()["occurred"]["transfer"], 1);
    // An election changes the leader too.
    let tells_of_it = |id| {
        let log = std::fs::read_to_string(out.path().join(format!("test/replica-{id}.log")));
        log.expect("written").contains(r#"cause="handed-over""#)
    };
    assert!((1..=3).any(tells_of_it), "{}", finished.stderr);
}

/// Lets a get of the history find a value that was overwritten before the value that it found was written.
fn doctor(history: &Path) {
    let text = std::fs::read_to_string(history).expect("written");
    let mut lines: Vec<serde_json::Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect();
    let (get, stale) = (0..lines.len())
        .rev()
        .filter(|at| lines[*at]["op"] == "get" && lines[*at]["reply"] == "value")
        .find_map(|at| Some((at, overwritten(&lines, &lines[at])?)))
        .expect("a value was overwritten");
    lines[get]["found"] = stale;
    let text: Vec<String> = lines.iter().map(ToString::to_string).collect();
    std::fs::write(history, text.join("\n")).expect("written");
}

/// A value of the key that a get asked for, put before the one that it found.
fn overwritten(lines: &[serde_json::Value], get: &serde_json::Value) -> Option<serde_json::Value> {
    let write = lines.iter().find(|line| line["value"] == get["found"])?;
    let written_ns = write["invoked_ns"].as_u64()?;
    let before = |line: &&serde_json::Value| {
        let returned_ns = line["returned_ns"].as_u64();
        line["key"] == get["key"]
            && line["op"] == "put"
            && returned_ns.is_some_and(|at_ns| at_ns < written_ns)
    };
    Some(lines.iter().find(before)?["value"].clone())
}

#[test]
fn what_makes_no_sense_is_refused_before_anything_starts() {
    let out = directory();
    for (arguments, complaint) in [
        (&["--faults", "meteor"][..], "invalid value 'meteor'"),
        (&["--seconds", "5"], "too short"),
        (&["--replicas", "2"], "a whole number from 3 to 9"),
        (&["--name", "a/b"], "--name a/b"),
    ] {
        let all = [
            &["chaos", "--out", out.path().to_str().expect("utf-8")],
            arguments,
        ]
        .concat();
        let finished = run(&all);
        assert_eq!(finished.code, Some(2), "{arguments:?}: {}", finished.stderr);
        assert!(
            finished.complaint().contains(complaint),
            "{}",
            finished.stderr
        );
    }
    let nothing = check(&out.path().join("missing"));
    assert_eq!(nothing.code, Some(2), "{}", nothing.stderr);
}
