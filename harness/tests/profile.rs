//! `synod profile`: a short run under perf where perf may record, and what it says where something is wrong.

use crate::common::{directory, one_at_a_time, run};

#[test]
#[ignore = "needs perf, and leave to record; see CONTRIBUTING.md"]
fn a_short_profile_adds_up() {
    let _turn = one_at_a_time();
    let folder = directory();
    let out = folder.path().to_str().expect("UTF-8");
    let arguments = [
        "profile",
        "--seconds",
        "2",
        "--warmup",
        "1",
        "--out",
        out,
        "--name",
        "p",
        "--json",
    ];
    let finished = run(&arguments);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let profile = finished.json();
    let processes = profile["processes"].as_array().expect("a list");
    let roles: Vec<&str> = processes
        .iter()
        .filter_map(|process| process["role"].as_str())
        .collect();
    assert_eq!(roles, ["leader", "follower", "client"]);
    for process in processes {
        let role = process["role"].as_str().expect("text");
        let stages = process["stages"].as_array().expect("a list");
        let sum: f64 = stages
            .iter()
            .filter_map(|stage| stage["cpu_us_per_command"].as_f64())
            .sum();
        let expected = all_stages_us(process, &finished.stderr);
        assert!(
            expected > 0.0 && (sum / expected - 1.0).abs() < 1e-6,
            "{role}: {sum} of {expected}"
        );
        let events = process["events"].as_array().expect("a list");
        assert_eq!(events.is_empty(), role == "client", "{role}");
        assert!(
            events
                .iter()
                .all(|event| event["per_slot"].as_f64() > Some(0.0))
        );
        let result = folder.path().join("p");
        let svg = std::fs::read_to_string(result.join(format!("flame-{role}.svg")))
            .expect("a flame graph");
        assert!(svg.contains("</svg>"));
        let stacks = std::fs::read_to_string(result.join(format!("stacks-{role}.collapsed")))
            .expect("stacks");
        assert!(!stacks.is_empty());
    }
    assert!(
        !folder.path().join("p/perf.data").exists(),
        "perf's own file is not kept"
    );
    let leader = &processes[0]["stages"];
    assert!(
        leader.as_array().expect("a list").len() > 3,
        "the stages are told apart: {leader}"
    );
    let report = run(&["report", folder.path().join("p").to_str().expect("UTF-8")]);
    assert_eq!(report.code, Some(0), "{}", report.stderr);
    let page = std::fs::read_to_string(folder.path().join("p/report.html")).expect("a report");
    assert!(page.contains("id=\"profile\"") && page.contains("flame graph of the leader"));
}

#[test]
#[ignore = "needs perf, and leave to record; see CONTRIBUTING.md"]
fn a_profile_finds_replicas_that_have_hosts_of_their_own() {
    let _turn = one_at_a_time();
    let folder = directory();
    let out = folder.path().to_str().expect("UTF-8");
    let arguments = [
        "profile",
        "--network",
        "ethernet",
        "--seconds",
        "2",
        "--out",
        out,
    ];
    let finished = run(&arguments);
    assert!(
        finished.code == Some(0) || finished.lacks_hosts(),
        "{}",
        finished.stderr
    );
}

#[test]
#[ignore = "needs perf, and leave to record; see CONTRIBUTING.md"]
fn a_profile_of_reads_leaves_out_the_writing_of_their_keys() {
    let _turn = one_at_a_time();
    let folder = directory();
    let line =
        "profile --state-machine kv --reads 1 --payload 4096 --seconds 2 --warmup 0 --json --out";
    let mut arguments: Vec<&str> = line.split(' ').collect();
    arguments.push(folder.path().to_str().expect("UTF-8"));
    let finished = run(&arguments);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let events = finished.json()["processes"][0]["events"].clone();
    let mut all = events.as_array().expect("a list").iter();
    let syncs = all
        .find(|event| event["metric"] == "wal_syncs")
        .expect("it is listed");
    assert!(syncs["per_command"].as_f64() < Some(1e-4), "{syncs}");
}

#[test]
fn what_cannot_be_profiled_is_said_in_one_line() {
    let folder = directory();
    let out = folder.path().to_str().expect("UTF-8");
    let cases: [(&[&str], &str); 7] = [
        (&["--instructions", "--payload", "1024"], "--payload"),
        (&["--instructions", "--no-thrift"], "--no-thrift"),
        (&["--instructions", "--driver", "quinn"], "--driver"),
        (&["--kill-leader-after", "1"], "steady run"),
        (
            &["--record-seconds", "10", "--seconds", "10"],
            "must be less than --seconds 10",
        ),
        (&["--seconds", "1"], "use at least 2"),
        (
            &["--instructions", "--baseline", "/nonexistent/b.json"],
            "--save-baseline",
        ),
    ];
    for (flags, expected) in cases {
        let command = match flags[0] {
            "--instructions" => &["profile"][..],
            _ => &["profile", "--out", out],
        };
        let finished = run(&[command, flags].concat());
        assert_eq!(finished.code, Some(2), "{flags:?}: {}", finished.stderr);
        assert!(
            finished.complaint().contains(expected),
            "{flags:?}: {}",
            finished.stderr
        );
    }
}

#[test]
fn a_missing_tool_is_named_with_its_remedy() {
    let folder = directory();
    let out = folder.path().to_str().expect("UTF-8");
    for (flags, remedy) in [
        (vec!["profile", "--out", out], "apt install linux-perf"),
        (
            vec![
                "profile",
                "--instructions",
                "--save-baseline",
                "--baseline",
                "/nonexistent/b.json",
            ],
            "apt install valgrind",
        ),
    ] {
        let output = crate::common::synod()
            .args(&flags)
            .env("PATH", "/nonexistent")
            .output()
            .expect("the binary starts");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains(remedy), "{said}");
    }
}

#[test]
#[ignore = "needs perf, and leave to record; see CONTRIBUTING.md"]
fn reads_are_profiled_like_writes() {
    let _turn = one_at_a_time();
    let folder = directory();
    let out = folder.path().to_str().expect("UTF-8");
    let reads = ["profile", "--state-machine", "kv", "--reads", "1"];
    let rest = ["--seconds", "2", "--warmup", "1", "--out", out, "--json"];
    // The leader answers none of these.
    let finished = run(&[&reads[..], &["--consistency", "follower"], &rest].concat());
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let leader = &finished.json()["processes"][0];
    assert!(leader["cpu_us_per_command"].as_f64() > Some(0.0));
    assert!(leader["events"][0]["per_command"].as_f64() > Some(0.0));
}

/// What the stages of a process add up to: all its CPU time, or what was sampled if the notes say that the kernel was not.
fn all_stages_us(process: &serde_json::Value, notes: &str) -> f64 {
    let figure = |key: &str| process[key].as_f64().expect("a figure");
    match notes.contains("the kernel is not recorded") {
        true => figure("cpu_us_per_command") * (1.0 + figure("residual_percent") / 100.0),
        false => figure("cpu_us_per_command"),
    }
}
