//! `synod calibrate`, with faults planted where it should find them.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::common::{Finished, directory, one_at_a_time, run};

fn calibrate(out: &Path, flags: &[&str]) -> Finished {
    let out = out.to_str().expect("utf-8");
    run(&[&["calibrate", "--json", "--out", out], flags].concat())
}

/// By which share each latency was missed.
fn errors(found: &Value) -> Vec<f64> {
    let answers = found["answers"].as_array().expect("answers").iter();
    let times = answers.filter(|it| it["figure"].as_str().is_some_and(|it| it.ends_with("_us")));
    let number = |value: &Value| value.as_f64().expect("a number");
    times
        .map(|it| number(&it["found"]) / number(&it["asked"]) - 1.0)
        .collect()
}

/// A busy machine adds to every time, and takes from none.
#[test]
#[ignore = "slow; .ci/slow runs it"]
fn a_server_that_is_three_percent_slower_is_found() {
    let out = directory();
    let finished = calibrate(out.path(), &["--only", "answers", "--plant", "slowdown"]);
    assert_eq!(finished.code, Some(1), "{}", finished.stderr);
    assert!(finished.complaint().contains("known answers were missed"));
    let errors = errors(&finished.json());
    let slower = errors.iter().filter(|error| **error > 0.02).count();
    assert!(slower > errors.len() * 2 / 3, "{errors:?}");
}

#[test]
fn the_machine_is_looked_at_and_no_file_stays_on_its_disk() {
    let (out, data) = (directory(), directory());
    let port = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let peer = port.local_addr().expect("bound").to_string();
    let data_flag = ["--data", data.path().to_str().expect("utf-8")];
    let flags = [
        "--only",
        "clock,round-trips,disk",
        "--peer",
        &peer,
        "--name",
        "it",
    ];
    let _turn = one_at_a_time();
    let finished = calibrate(out.path(), &[&flags[..], &data_flag].concat());
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let found = finished.json();
    let trips = found["round_trips"].as_array().expect("round trips");
    assert_eq!(trips.last().map(|trip| &trip["path"]), Some(&"peer".into()));
    for figure in [
        "/clock/read_ns",
        "/round_trips/0/time_us/p50",
        "/disk/bytes_per_s",
        "/disk/steps/0/done_per_s",
    ] {
        assert!(
            found.pointer(figure).and_then(Value::as_f64) > Some(0.0),
            "{figure}: {found}"
        );
    }
    assert!(out.path().join("it/calibration.json").is_file());
    assert_eq!(std::fs::read_dir(data.path()).expect("there").count(), 0);
    for flag in ["--plant=stall", "--peer=127.0.0.1:1"] {
        let refused = calibrate(out.path(), &["--only", "disk", flag]);
        assert!(refused.complaint().contains("to --only"), "{flag}");
    }
}

#[test]
#[ignore = "needs a quiet machine, for two minutes; see CONTRIBUTING.md"]
fn known_answers_are_found_and_so_is_a_load_that_stalls() {
    let (_turn, out) = (one_at_a_time(), directory());
    let control = calibrate(out.path(), &["--only", "answers"]);
    assert_eq!(control.code, Some(0), "{}", control.stderr);
    let stalled = calibrate(out.path(), &["--only", "answers", "--plant", "stall"]);
    assert!(
        stalled
            .complaint()
            .contains("the load process did not run for")
    );
}

/// A control group with half a core, in either version.
struct Throttled(PathBuf);

impl Throttled {
    fn make() -> Throttled {
        let name = format!("synod-test-{}", std::process::id());
        let (folder, file) = match Path::new("/sys/fs/cgroup/cpu/cpu.cfs_quota_us").exists() {
            true => ("/sys/fs/cgroup/cpu", "cpu.cfs_quota_us"),
            false => ("/sys/fs/cgroup", "cpu.max"),
        };
        let folder = Path::new(folder).join(name);
        std::fs::create_dir(&folder).expect("root may make a control group");
        let group = Throttled(folder);
        std::fs::write(group.0.join(file), "50000").expect("a quota");
        group
    }
}

impl Drop for Throttled {
    fn drop(&mut self) {
        std::fs::remove_dir(&self.0).expect("its process has ended");
    }
}

#[test]
#[ignore = "needs root; see CONTRIBUTING.md"]
fn a_control_group_that_throttles_is_found_and_named() {
    let (group, out) = (Throttled::make(), directory());
    let script = r#"echo $$ > "$1/cgroup.procs" && exec "$2" calibrate --only cores,clock --json --out "$3""#;
    let mut shell = Command::new("sh");
    shell
        .args(["-c", script, "sh"])
        .arg(&group.0)
        .arg(env!("CARGO_BIN_EXE_synod"));
    let ended = shell.arg(out.path()).output().expect("there is a shell");
    let found: Value = serde_json::from_slice(&ended.stdout).expect("JSON");
    assert_eq!(ended.status.code(), Some(1), "{found}");
    assert_eq!(found["machine"]["cpu_quota_cores"], 0.5);
    assert!(
        found["problems"]
            .to_string()
            .contains("quota of a control group"),
        "{found}"
    );
    let said = String::from_utf8_lossy(&ended.stderr);
    let (early, _) = said.split_once("2 of 2").expect("progress");
    assert!(early.contains("will fail: the quota"), "{said}");
}
