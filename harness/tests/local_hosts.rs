//! Runs on the hosts of an inventory. They are all this machine, so that no privilege is needed.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use crate::common::{SMALL_FILES, directory, free_port, one_at_a_time, run, synod};

/// An inventory of two replicas and a client, whose data is in the folder `data` beside it.
fn inventory(directory: &Path) -> String {
    let (data, path) = (directory.join("data"), directory.join("lab.toml"));
    let mut text = format!("port = {}\n", free_port());
    for (number, role) in [(2, "replica"), (3, "replica"), (4, "client")] {
        text += &format!(
            "[[host]]\nname = \"h{number}\"\naddress = \"127.0.0.{number}\"\nconnection = \"local\"\nroles = [\"{role}\"]\n\
             data = \"{}/{number}\"\n",
            data.display()
        );
    }
    std::fs::write(&path, text).expect("written");
    path.to_str().expect("utf-8").to_owned()
}

fn make_data(directory: &Path) {
    for host in ["2", "3", "4"] {
        std::fs::create_dir_all(directory.join("data").join(host)).expect("made");
    }
}

#[test]
fn a_sweep_whose_hosts_were_not_ready_goes_on_when_they_are() {
    let _turn = one_at_a_time();
    let directory = directory();
    let (out, matrix) = (directory.path(), directory.path().join("reads.toml"));
    let keys = "systems = [\"synod\"]\nreplicas = [2]\nrates = [100]\nstate_machine = \"kv\"\nreads = 0.5\nseconds = 1\nwarmup_s = 0\nrepeat = 1\n";
    std::fs::write(&matrix, keys).expect("written");
    let [folder, matrix] = [out, &matrix].map(|path| path.to_str().expect("utf-8"));
    let inventory = inventory(out);
    let sweep = || run(&["sweep", matrix, "--inventory", &inventory, "--out", folder]);
    let refused = sweep();
    assert!(
        refused.complaint().contains("is not a directory"),
        "{}",
        refused.stderr
    );
    make_data(out);
    let said = sweep().stderr;
    let mut runs = out
        .join("sweep-reads/runs")
        .read_dir()
        .expect("runs")
        .flatten();
    let result = std::fs::read(runs.next().expect("one").path().join("result.json"));
    let result: Value = serde_json::from_slice(&result.expect(&said)).expect("JSON");
    // Neither is lost on the way from the client's host, nor to the client that fills the store.
    assert!(
        result["kinds"].is_object() && result["offer"].is_object(),
        "{result}"
    );
}

#[test]
fn an_error_that_comes_after_the_load_has_ended_fails_the_run() {
    let _turn = one_at_a_time();
    let directory = directory();
    let out = directory.path();
    make_data(out);
    // The packet filter takes every order, and fails when it is asked for its counter, after the load's two seconds.
    let nft = "case \"$1 $2\" in 'list counter') sleep 5; echo 'it is late' >&2; exit 1;; '-f -') cat > /dev/null;; esac";
    for (name, script) in [("nft", nft), ("sudo", "shift; exec \"$@\"")] {
        std::fs::write(out.join(name), format!("#!/bin/sh\n{script}\n")).expect("written");
        std::fs::set_permissions(out.join(name), PermissionsExt::from_mode(0o755)).expect("ours");
    }
    let path = format!(
        "{}:{}",
        out.display(),
        std::env::var("PATH").expect("a search path")
    );
    let ended = synod()
        .args([
            "run",
            "--replicas",
            "2",
            "--rate",
            "100",
            "--warmup",
            "0",
            "--seconds",
            "2",
        ])
        .args(SMALL_FILES)
        .args([
            "--fault",
            "isolate 1 at 1s for 100ms",
            "--inventory",
            &inventory(out),
            "--out",
        ])
        .arg(out)
        .env("PATH", path)
        .output()
        .expect("it starts");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(
        !ended.status.success() && said.contains("it is late"),
        "{said}"
    );
}

#[test]
fn a_cluster_is_not_forgotten_through_an_inventory_that_does_not_lead_to_it() {
    let _turn = one_at_a_time();
    let directory = directory();
    let out = directory.path();
    make_data(out);
    std::fs::create_dir(out.join("data/other")).expect("made");
    let lab = inventory(out);
    let text = std::fs::read_to_string(&lab).expect("ours");
    let state = out.join("lab.state");
    let cluster = |inventory: &str, words: &[&str]| {
        let state = state.to_str().expect("utf-8");
        let flags = ["cluster", "--inventory", inventory, "--state", state];
        run(&[&flags, words].concat())
    };
    let up = cluster(&lab, &["up"]);
    assert_eq!(up.code, Some(0), "{}", up.stderr);
    let renamed = format!("name = \"other\"\n{text}");
    let moved = text.replace("data/3", "data/other");
    let both = moved.replace("h3", "third");
    // Nothing is asserted until the replicas have been ended.
    let attempts = [
        (&renamed, &["down", "--force"][..], "cluster `lab`"),
        (&moved, &["down"], "data/3"),
        (&both, &["down"], "data/3"),
    ]
    .map(|(changed, words, complaint)| {
        std::fs::write(&lab, changed).expect("written");
        let refused = cluster(&lab, words);
        (refused, complaint, state.join("state.json").exists())
    });
    std::fs::write(&lab, &text).expect("written");
    let down = cluster(&lab, &["down"]);
    for (refused, complaint, is_remembered) in attempts {
        assert!(is_remembered, "{complaint}: {}", refused.stdout);
        assert_eq!(refused.code, Some(2), "{}", refused.stderr);
        assert!(refused.stderr.contains(complaint), "{}", refused.stderr);
    }
    assert_eq!(down.code, Some(0), "{}", down.stderr);
    assert!(!state.exists() && !out.join("data/3/synod-lab").exists());
}

#[test]
fn replicas_that_have_ended_are_the_reason_why_none_leads() {
    let _turn = one_at_a_time();
    let directory = directory();
    make_data(directory.path());
    let lab = inventory(directory.path());
    let cluster = |words: &[&str]| run(&[&["cluster", "--inventory", &lab], words].concat());
    // Nothing is asserted until the replicas have been ended.
    let steps = [
        &["up"][..],
        &["kill", "h2"],
        &["kill", "h3"],
        &["kill", "leader"],
        &["down"],
    ];
    let [up, _, _, leaderless, down] = steps.map(cluster);
    assert_eq!(
        [up.code, down.code],
        [Some(0); 2],
        "{}{}",
        up.stderr,
        down.stderr
    );
    let why = leaderless.complaint();
    assert!(
        why.contains("on host h3 is not running (its log ends with: "),
        "{why}"
    );
}

/// The kernel counts a write only if its page was clean, so this shows that the zeros of the prepared files had reached the disk.
#[test]
#[ignore = "slow; .ci/slow runs it"]
fn a_load_without_syncs_begins_with_nothing_left_to_write() {
    let (_turn, directory) = (one_at_a_time(), directory());
    let out = directory.path();
    let written = || {
        let account = std::fs::read_to_string("/proc/thread-self/io").ok()?;
        let line = account.lines().find(|line| line.starts_with("write_bytes"));
        line.map(str::to_owned)
    };
    let before = written();
    make_data(out);
    let inventory = inventory(out);
    let is_counted = written() != before;
    // The warm-up fills the first file, which is always synced.
    let load = "run --json --durability none --replicas 1 --rate 600 --payload 65536 --seconds 1 --warmup 2 --out";
    let mut here: Vec<&str> = load.split(' ').collect();
    here.push(out.to_str().expect("utf-8"));
    let on_hosts = [&here[..], &["--inventory", &inventory]].concat();
    for arguments in [here, on_hosts] {
        let result = run(&arguments).json();
        let bytes = result["disk_bytes_per_command"].as_f64();
        assert!(
            bytes > Some(32_768.0) || !is_counted,
            "{arguments:?}: {bytes:?}"
        );
    }
}
