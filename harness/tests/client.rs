//! A cluster made by hand, as an operator does it: certificates, configuration, replicas, client, WAL tools.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use synod_node::metrics;

use crate::common::{Files, directory, run, run_with_input, wait_until};

fn every_way_to_read_finds(files: &Files, colour: &str) {
    for consistency in ["quorum", "lease", "follower", "stale", "log"] {
        let got = files.client(&["get", "colour", "--consistency", consistency]);
        assert_eq!(
            got.stdout.trim_end(),
            colour,
            "{consistency}: {}",
            got.stderr
        );
        let is_labelled = got.stderr.contains("stale: read as of slot");
        assert_eq!(is_labelled, consistency == "stale", "{}", got.stderr);
    }
}

fn what_is_replicated_is_read(files: &Files) {
    let replicated = files.client(&["--durability", "replicated", "put", "shape", "round"]);
    assert_eq!(replicated.stdout, "ok\n", "{}", replicated.stderr);
    assert_eq!(files.client(&["get", "shape"]).stdout, "round\n");
}

#[test]
fn the_store_keeps_what_it_was_given_over_a_restart() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);

    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    assert_eq!(files.client(&["get", "colour"]).stdout, "blue\n");
    every_way_to_read_finds(&files, "blue");
    let mismatch = files.client(&["cas", "colour", "red", "green"]);
    assert_eq!(mismatch.code, Some(1));
    assert_eq!(mismatch.complaint(), "synod: not set: the value is blue");
    assert_eq!(
        files.client(&["cas", "colour", "blue", "green"]).code,
        Some(0)
    );
    let nothing = files.client(&["get", "nothing"]);
    assert_eq!(nothing.complaint(), "synod: no such key");
    assert_eq!(nothing.code, Some(1));
    what_is_replicated_is_read(&files);
    // A negative number is a value like any other.
    assert_eq!(files.client(&["put", "balance", "-5"]).code, Some(0));
    assert_eq!(files.client(&["get", "balance"]).stdout, "-5\n");
    assert_eq!(replica.stop(), Some(0), "SIGTERM is graceful");

    let replica = files.start(1, false);
    assert_eq!(files.client(&["get", "colour"]).stdout, "green\n");
    assert_eq!(files.client(&["delete", "colour"]).code, Some(0));
    assert_eq!(files.client(&["get", "colour"]).code, Some(1));
    let status = files.admin(&["status"]);
    assert_eq!(status.code, Some(0), "{}", status.stderr);
    let rows: Vec<Vec<&str>> = status
        .stdout
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(rows.len(), 2, "a header and a replica: {}", status.stdout);
    assert_eq!((rows[1][0], rows[1][2]), ("1", "leader"));
    let lines = files.admin(&["status", "--metrics"]).stdout;
    assert!(lines.contains("replica 1 leading 1\n"), "{lines}");
    let mut written = lines
        .lines()
        .filter(|line| line.starts_with("replica 1 wal_bytes "));
    assert!(written.all(|line| line.ends_with(" bytes")), "{lines}");
    let json = files.admin(&["status", "--json"]).json();
    assert_eq!(json["replicas"][0]["status"]["state_machine"], "kv");
    assert_eq!(json["replicas"][0]["status"]["leading"], true);
    drop(replica);
    // Nobody is there any more: that is neither a missing key nor a wrong command.
    let patience = ["--deadline-ms", "300"];
    for silent in [
        files.client(&[&patience[..], &["get", "colour"]].concat()),
        files.admin(&[&patience[..], &["status"]].concat()),
    ] {
        assert_eq!(silent.code, Some(4), "{}", silent.stderr);
        assert!(
            silent.complaint().contains("replica 1"),
            "{}",
            silent.stderr
        );
    }

    let data = files.data(1);
    let data = data.to_str().expect("utf-8");
    let verified = run(&["wal", "verify", data]);
    assert_eq!(verified.code, Some(0), "{}", verified.stderr);
    let inspected = run(&["wal", "inspect", data, "--json"]).json();
    assert_eq!(inspected["replica"], 1);
    assert_eq!(inspected["cluster"], files.cluster);
}

#[test]
fn the_repl_goes_on_after_a_mistake_and_a_command_over_the_limit() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replica = files.start(1, true);
    let config = files.client_config();
    let large = "x".repeat(300 * 1024);
    let input = format!("put a 1\nfrob\nput a {large}\ncreate a 2\nget a\nquit\n");
    let finished = run_with_input(
        &[
            "client",
            "--config",
            config.to_str().expect("utf-8"),
            "repl",
        ],
        &input,
    );
    // A script hears of it, by the code of the first one.
    assert_eq!(finished.code, Some(2), "{}", finished.stderr);
    assert!(finished.complaint().contains("3 lines of the input failed"));
    let lines: Vec<&str> = finished.stdout.lines().collect();
    assert_eq!(lines.len(), 5, "{lines:?}");
    assert_eq!(lines[0], "ok");
    assert!(lines[1].starts_with("unknown command"));
    assert!(lines[2].starts_with("failed: "), "{}", lines[2]);
    assert_eq!(lines[3], "not set: the value is 1");
    assert_eq!(lines[4], "1", "what was there before is still there");
    assert_eq!(files.repl("create a 2\n").code, Some(1));
}

#[test]
fn damage_in_the_wal_is_named_by_file_and_offset_and_refused_where_it_is_at_the_end() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    for value in ["1", "2", "3"] {
        assert_eq!(files.client(&["put", "a", value]).code, Some(0));
    }
    assert_eq!(replica.stop(), Some(0));
    let data = files.data(1);
    let segment = data.join("wal-0000000000000001.seg");
    let mut bytes = std::fs::read(&segment).expect("the first segment");
    let verify = || run(&["wal", "verify", data.to_str().expect("utf-8")]);
    // In the first group, which others follow: no torn write looks like that, and the peers know what it held.
    bytes[4096 + 70] ^= 1;
    std::fs::write(&segment, &bytes).expect("written");
    let verified = verify();
    assert_eq!(verified.code, Some(1));
    let names_the_place = |complaint: &str| {
        complaint.contains("wal-0000000000000001.seg") && complaint.contains("offset 4096")
    };
    assert!(names_the_place(verified.complaint()), "{}", verified.stderr);

    // In all of them: nothing intact is left behind that could tell what was promised.
    for group in bytes[8192..].chunks_mut(4096) {
        group[70] ^= u8::from(group[0] != 0);
    }
    std::fs::write(&segment, &bytes).expect("written");
    assert_eq!(verify().code, Some(1));
    let config = files.config(1);
    let started = run(&["replica", "--config", config.to_str().expect("utf-8")]);
    assert_ne!(started.code, Some(0));
    assert!(names_the_place(started.complaint()), "{}", started.stderr);
    assert!(started.complaint().contains("--readmit"));
}

#[test]
fn visitors_leave_no_sessions_behind_and_a_quiet_one_goes_on() {
    const VISITORS: u64 = 20;
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replica = files.start(1, true);
    let config = files.client_config();
    let mut quiet = Command::new(env!("CARGO_BIN_EXE_synod"))
        .arg("client")
        .arg("--config")
        .arg(&config)
        .arg("repl")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut input = quiet.stdin.take().expect("a pipe");
    let mut output = BufReader::new(quiet.stdout.take().expect("a pipe")).lines();
    let mut ask = |line: &str| {
        writeln!(input, "{line}").expect("it reads");
        output.next().expect("an answer").expect("utf-8")
    };
    assert_eq!(ask("put a 1"), "ok");
    for _ in 0..VISITORS {
        assert_eq!(files.client(&["put", "a", "1"]).stdout, "ok\n");
        // Who only reads needs no session.
        assert_eq!(files.client(&["get", "a"]).stdout, "1\n");
    }
    let counter = |metric| files.counter(1, metric).expect("it answers");
    assert_eq!(counter(metrics::SESSIONS_OPENED), VISITORS + 1);
    // A visitor does not wait long for the disk when it leaves.
    wait_until("a session stays", || {
        counter(metrics::SESSIONS_CLOSED) == VISITORS
    });
    assert_eq!(counter(metrics::SESSIONS), 1);
    assert_eq!(ask("get a"), "1");
    drop(input);
    assert!(quiet.wait().expect("it ends").success());
}
