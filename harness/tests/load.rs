//! `synod load`, against a cluster of ours and against a server that does exactly what a test wants.

mod servers;
mod stub;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use synod_records::load_result::READ_PROBLEM;

use crate::common::disturb::{child_with, children, id_of};
use crate::common::{Files, Finished, directory, free_port, one_at_a_time, run, synod, wait_until};
use stub::{Faults, Stub};

/// A moment of a loaded machine may spoil a measurement, but not three in a row.
const ATTEMPTS: usize = 3;

fn load(target: &str, out: &Path, flags: &[&str]) -> Finished {
    let out = out.to_str().expect("utf-8");
    let fixed = ["load", target, "--warmup", "0", "--json", "--out", out];
    run(&[&fixed[..], flags].concat())
}

fn number(result: &Value, path: &str) -> f64 {
    let value = result.pointer(path).and_then(Value::as_f64);
    value.unwrap_or_else(|| panic!("no {path} in {result}"))
}

/// A p99.9 is short of a standstill by as much as a thousandth of the window: so many commands waited longer.
pub fn shows(result: &Value, stood_still: Duration) -> Result<(), String> {
    let (found, stood_ms) = (
        number(result, "/latency_us/p999") / 1e3,
        stood_still.as_secs_f64() * 1e3,
    );
    let expected = stood_ms - number(result, "/seconds");
    match (found - expected).abs() <= 0.02 * stood_ms {
        true => Ok(()),
        false => Err(format!("p99.9 {found:.1} ms, expected {expected:.1} ms")),
    }
}

#[test]
fn a_second_in_which_the_server_stands_still_is_in_the_percentiles() {
    let _turn = one_at_a_time();
    let attempt = || {
        let stub = Stub::start(Faults {
            stands_still_after: Some(Duration::from_millis(1_500)),
            ..Faults::default()
        });
        let out = directory();
        let flags = ["--rate", "1000", "--clients", "2", "--seconds", "4"];
        let finished = load(&stub.target(), out.path(), &flags);
        let result = finished.json();
        assert!(number(&result, "/latency_us/p50") < 500_000.0, "{result}");
        assert_eq!(result["failed"], 0, "{}", finished.stderr);
        shows(&result, stub.stood_still())
    };
    let mut wrong = Vec::new();
    while let Err(error) = attempt() {
        wrong.push(error);
        assert!(wrong.len() < ATTEMPTS, "{wrong:?}");
    }
}

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn the_peak_of_a_server_with_a_known_one_is_found() {
    let _turn = one_at_a_time();
    let capacity = 1_000.0;
    let stub = Stub::start(Faults {
        commands_per_s: Some(capacity),
        ..Faults::default()
    });
    let mut found = Vec::new();
    while found.len() < ATTEMPTS {
        let out = directory();
        let flags = ["--find-peak", "100ms", "--seconds", "2", "--name", "peak"];
        let finished = load(&stub.target(), out.path(), &flags);
        let peak = finished.json();
        assert!(
            finished.stderr.contains("in time: not held"),
            "{}",
            finished.stderr
        );
        let page = std::fs::read_to_string(out.path().join("peak/report.html")).expect("a page");
        assert!(page.contains("All loads in their order"));
        let rate = number(&peak, "/rate_per_s");
        found.push(rate);
        // In 2 s, a rate of 5 % above it makes 100 ms of commands that wait.
        if (0.8..1.15).contains(&(rate / capacity)) {
            return;
        }
    }
    panic!("{found:?} of {capacity}");
}

#[test]
fn a_search_keeps_its_steps_if_a_later_load_fails() {
    let stub = Stub::start(Faults::default());
    let out = directory();
    let mut child = synod()
        .args(["load", &stub.target(), "--find-peak", "100ms", "--json"])
        .args(["--warmup", "0", "--seconds", "1", "--name", "peak", "--out"])
        .arg(out.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary starts");
    let folder = out.path().join("peak");
    let second = || {
        let names = folder.read_dir().into_iter().flatten().flatten();
        let mut names = names.map(|entry| entry.file_name().into_string().expect("utf-8"));
        names.any(|name| name.starts_with("02-"))
    };
    wait_until("no second load begins", second);
    wait_until("the search goes on", || {
        for load in children(child.id()) {
            // It may have ended by now, but nobody has its id so soon.
            let _ = kill_process(id_of(&load).expect("an id"), Signal::KILL);
        }
        child.try_wait().expect("our child").is_some()
    });
    let output = child.wait_with_output().expect("our child");
    assert_eq!(output.status.code(), Some(1));
    let peak: Value = serde_json::from_slice(&output.stdout).expect("a result");
    assert!(
        peak["incomplete"].to_string().contains("signal 9"),
        "{peak}"
    );
    assert!(peak["steps"][0].is_object() && folder.join("peak.json").exists());
}

#[test]
fn a_server_that_has_lost_a_key_has_no_peak() {
    let stub = Stub::start(Faults {
        misses_a_read: true,
        ..Faults::default()
    });
    let flags = ["--reads", "0.5", "--find-peak", "100ms"];
    let flags = [&flags[..], &["--seconds", "1"]].concat();
    let finished = load(&stub.target(), directory().path(), &flags);
    let complaint = finished.complaint();
    assert_eq!(finished.code, Some(1), "{complaint}");
    assert!(complaint.contains("step 1: ") && complaint.contains(READ_PROBLEM));
}

#[test]
fn clients_that_saw_no_single_store_are_believed() {
    let flags = [
        "--check",
        "linearizable",
        "--outstanding",
        "16",
        "--seconds",
        "1",
        "--reads",
        "0.5",
    ];
    let good = Stub::start(Faults {
        hangs_up_after: Some(Duration::from_millis(600)),
        ..Faults::default()
    });
    let out = directory();
    // The second load finds what the first one has left.
    for _ in 0..2 {
        let finished = load(&good.target(), out.path(), &flags);
        finished.assert_ok_or_late();
        let result = finished.json();
        assert_eq!(result["history"]["linearizable"], true, "{result}");
        assert_eq!(result["experiment"], "load");
        assert_eq!(result["durability"], "sync");
    }
    let bad = Stub::start(Faults {
        forgets: true,
        ..Faults::default()
    });
    let finished = load(&bad.target(), out.path(), &flags);
    assert_eq!(finished.code, Some(1), "{}", finished.stderr);
    assert!(finished.complaint().contains("not linearizable"));
}

#[test]
fn a_broken_connection_costs_time_and_no_command() {
    let stub = Stub::start(Faults {
        hangs_up_after: Some(Duration::from_millis(500)),
        ..Faults::default()
    });
    let out = directory();
    let flags = ["--outstanding", "64", "--seconds", "1"];
    let finished = load(&stub.target(), out.path(), &flags);
    finished.assert_ok_or_late();
    let result = finished.json();
    assert_eq!(result["failed"], 0, "{}", finished.stderr);
    assert!(
        number(&result, "/client_counters/reconnects") >= 1.0,
        "{result}"
    );
}

/// Of 200 clients with one command in 200 seconds each, most have nothing to do before the load is over.
#[test]
fn clients_whose_next_command_is_far_away_do_not_hold_up_the_end() {
    let stub = Stub::start(Faults::default());
    let out = directory();
    let flags = ["--clients", "200", "--rate", "1", "--seconds", "2"];
    let begin = Instant::now();
    let finished = load(&stub.target(), out.path(), &flags);
    finished.assert_ok_or_late();
    assert!(begin.elapsed() < Duration::from_secs(100));
}

#[test]
fn what_keeps_a_load_from_beginning_is_one_line_with_the_remedy() {
    let out = directory();
    let refused = |target: &str, flags: &[&str], code: i32, words: &[&str]| {
        let finished = load(target, out.path(), flags);
        assert_eq!(finished.code, Some(code), "{target}: {}", finished.stderr);
        for word in words {
            assert!(finished.complaint().contains(word), "{}", finished.stderr);
        }
    };
    let nobody = format!("127.0.0.1:{}", free_port());
    refused(
        &format!("redis://{nobody}"),
        &[],
        4,
        &[&nobody, "nothing listens"],
    );
    let http = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let web = http.local_addr().expect("bound").to_string();
    std::thread::spawn(move || {
        use std::io::Write;
        for mut client in http.incoming().flatten() {
            let _ = client.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        }
    });
    refused(
        &format!("redis://{web}"),
        &[],
        2,
        &[&web, "does not speak", "HTTP/1.1 400"],
    );
    let locked = Stub::start(Faults {
        has_password: true,
        ..Faults::default()
    });
    refused(&locked.target(), &[], 2, &["NOAUTH", "--password-file"]);
    let (right, wrong) = (out.path().join("right"), out.path().join("wrong"));
    std::fs::write(&right, "secret\n").expect("written");
    std::fs::write(&wrong, "guess\n").expect("written");
    let (right, wrong) = (
        right.to_str().expect("utf-8"),
        wrong.to_str().expect("utf-8"),
    );
    let elsewhere = ["--password-file", right];
    refused("etcd://127.0.0.1:1", &elsewhere, 2, &["only Redis"]);
    refused(
        &locked.target(),
        &["--password-file", wrong],
        2,
        &["WRONGPASS", "--password-file"],
    );
    let finished = load(
        &locked.target(),
        out.path(),
        &["--seconds", "1", "--password-file", right],
    );
    finished.assert_ok_or_late();
    let replica = Stub::start(Faults {
        is_replica: true,
        ..Faults::default()
    });
    refused(
        &replica.target(),
        &[],
        2,
        &["is a replica", "redis://10.0.0.7:6379"],
    );
    let files = Files::make(&out.path().join("cluster"), 1);
    let config = format!("synod://{}", files.client_config().display());
    refused(&config, &[], 4, &["nobody leads", "replica 1 at"]);
}

#[test]
fn a_running_cluster_is_loaded_and_its_results_are_those_of_a_run() {
    let folder = directory();
    let files = Files::make(folder.path(), 3);
    let _replicas: Vec<_> = (1..=3).map(|id| files.start(id, true)).collect();
    files.leader();
    let out = folder.path().join("results");
    let absolute = files.client_config();
    // This path leads to the file from the folder of the crate, and from no other.
    let here = std::env::current_dir().expect("tests have one");
    let up = "../".repeat(here.ancestors().count());
    let target = format!("synod://tests/{up}{}", absolute.display());
    for name in ["a", "b"] {
        let flags = [
            "--seconds",
            "1",
            "--name",
            name,
            "--check",
            "linearizable",
            "--reads",
            "0.5",
        ];
        let finished = load(&target, &out, &flags);
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
        assert_eq!(finished.json()["replicas"], 3);
        assert!(out.join(name).join("report.html").is_file());
    }
    let path = |name: &str| out.join(name).to_str().expect("utf-8").to_owned();
    let report = run(&["report", out.to_str().expect("utf-8")]);
    assert_eq!(report.code, Some(0), "{}", report.stderr);
    let diff = run(&["diff", &path("a"), &path("b")]);
    assert_eq!(diff.code, Some(0), "{}", diff.stderr);
    assert!(diff.stdout.contains("throughput"), "{}", diff.stdout);
}

#[test]
fn a_replica_that_is_missing_is_part_of_the_result() {
    let folder = directory();
    let files = Files::make(folder.path(), 3);
    let mut replicas: Vec<_> = (1..=3).map(|id| files.start(id, true)).collect();
    let follower = files.leader() % 3;
    drop(replicas.remove(usize::from(follower)));
    let target = format!("synod://{}", files.client_config().display());
    let flags = ["--seconds", "1", "--rate", "10"];
    let result = load(&target, &folder.path().join("results"), &flags).json();
    let settings = result["settings"].as_str().expect("text");
    let missing = format!("replica {} at ", follower + 1);
    assert!(settings.contains(&missing), "{settings}");
}

#[test]
fn reads_of_a_cluster_without_leases_do_not_pass_for_lease_reads() {
    let folder = directory();
    let files = Files::make(folder.path(), 1);
    let _replica = files.start(1, true);
    files.leader();
    let target = format!("synod://{}", files.client_config().display());
    let flags = "--seconds 1 --outstanding 4 --payload 40 --reads 1 --consistency lease";
    let flags: Vec<&str> = flags.split(' ').collect();
    let finished = load(&target, &folder.path().join("results"), &flags);
    assert!(
        finished.complaint().contains("`lease_ms`"),
        "{}",
        finished.stderr
    );
}

#[test]
fn an_interrupted_load_tells_what_it_has_measured() {
    let stub = Stub::start(Faults::default());
    let out = directory();
    let path = out.path().to_str().expect("utf-8");
    let mut child = synod()
        .args([
            "load",
            &stub.target(),
            "--rate",
            "500",
            "--warmup",
            "0",
            "--seconds",
            "60",
        ])
        .args(["--json", "--name", "test", "--out", path])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let lines = BufReader::new(child.stderr.take().expect("piped")).lines();
    let mut lines = lines.map_while(Result::ok);
    let measured = lines.by_ref().find(|line| line.contains(" measured "));
    assert!(measured.is_some());
    // While the load stands still, there is time to be impatient.
    let load = child_with(child.id(), "load-process");
    kill_process(load, Signal::STOP).expect("it is of our child");
    for answer in ["waiting for what is under way", "still cleaning up"] {
        kill_process(Pid::from_child(&child), Signal::INT).expect("our child");
        assert!(lines.any(|line| line.contains(answer)), "{answer}");
    }
    kill_process(load, Signal::CONT).expect("it is of our child");
    let rest: Vec<String> = lines.collect();
    let output = child.wait_with_output().expect("our child");
    assert_eq!(output.status.code(), Some(1), "{rest:?}");
    let result: Value = serde_json::from_slice(&output.stdout).expect("a result");
    assert_eq!(result["incomplete"], "interrupted");
    assert!(number(&result, "/throughput_per_s") > 0.0, "{result}");
    assert_eq!(result["failed"], 0);
    assert_eq!(result["offer"]["goodput_per_s"], result["throughput_per_s"]);
    assert!(
        number(&result, "/offer/offered_per_s") < 1_000.0,
        "{result}"
    );
    assert!(out.path().join("test/report.html").is_file());
}
