//! Hosts as namespaces, links that do to packets what is asked of them, and runs on them. Where a machine allows no namespaces,
//! the one line that says so is tested instead.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::common::SMALL_FILES;
use crate::common::disturb::children;

const SYNOD: &str = env!("CARGO_BIN_EXE_synod");
/// Even a busy machine is faster.
const END_MAX: Duration = Duration::from_secs(60);

fn network(arguments: &[&str]) -> Output {
    Command::new(SYNOD)
        .arg("network")
        .args(arguments)
        .output()
        .expect("synod starts")
}

/// `None`, if the machine does not let us and says so as it should.
fn check(file: &Path) -> Option<Value> {
    let file = file.to_str().expect("text");
    let output = network(&["check", file, "--replicas", "3", "--json"]);
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(2) {
        let lines: Vec<&str> = said.lines().collect();
        let [line] = lines[..] else {
            panic!("more than one line: {said}");
        };
        let has = |why, remedy| line.contains(why) && line.contains(remedy);
        assert!(
            has(
                "does not let you make network namespaces",
                "--network loopback"
            ) || has("/dev/net/tun cannot be opened", "sudo"),
            "{line}"
        );
        return None;
    }
    Some(serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no JSON: {said}")))
}

#[test]
fn links_delay_lose_and_cut_real_packets() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("network.toml");
    let text = "mtu = 1400\n[all]\ndelay_ms = 20\nloss_percent = 20\n[links]\n\"1>3\" = { cut = true }\n\
                \"2-3\" = { mbit_per_s = 5, queue_ms = 50 }\n";
    std::fs::write(&file, text).expect("written");
    let Some(report) = check(&file) else { return };
    let findings = report["findings"].as_array().expect("a list");
    let found = |link: &str, quantity: &str| {
        let is = |finding: &&Value| finding["link"] == link && finding["quantity"] == quantity;
        let finding = findings.iter().find(is);
        let finding = finding.unwrap_or_else(|| panic!("no {quantity} of {link}: {report}"));
        finding["found"].as_f64().expect("a number")
    };
    // A busy machine makes packets late, but never early; and it loses none, nor does it widen a link.
    assert!(found("1>2", "delay_ms") >= 20.0);
    assert!(
        (19.0..21.0).contains(&found("1>2", "loss_percent")),
        "{report}"
    );
    assert_eq!(found("1>2", "mtu_bytes"), 1_400.0);
    assert_eq!(found("1>3", "loss_percent"), 100.0);
    assert!(found("2>3", "mbit_per_s") < 5.25, "{report}");
    assert!(found("2>3", "queue_ms") > 40.0, "{report}");
}

#[test]
fn nothing_outlives_a_killed_command() {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let out = folder.path().to_str().expect("text");
    let check = ["network", "check", "5-region"];
    let run = ["run", "--network", "3-az", "--seconds", "60", "--out", out];
    let run = [&run[..], &SMALL_FILES].concat();
    // While the hosts are made, while the replicas start, and under load.
    for (arguments, processes) in [(&check[..], 1), (&run, 1), (&run, 3), (&run, 5)] {
        let mut command = Command::new(SYNOD)
            .args(arguments)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("synod starts");
        let started = Instant::now();
        let children = loop {
            if let Some(status) = command.try_wait().expect("its status") {
                assert_eq!(status.code(), Some(2), "it ended before it was killed");
                return;
            }
            let children = children(command.id());
            if children.len() >= processes {
                break children;
            }
            assert!(started.elapsed() < END_MAX, "{children:?} are all");
            std::thread::sleep(Duration::from_millis(5));
        };
        command.kill().expect("killed");
        command.wait().expect("its end");
        let started = Instant::now();
        // Namespaces have no names: they go with the last process, and the devices with them.
        while let Some(left) = children.iter().find(|process| is_running(process)) {
            let left = left.display();
            assert!(started.elapsed() < END_MAX, "{left} is still there");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// Servers of other projects do not watch who started them.
#[test]
fn foreign_servers_end_with_a_killed_command() {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let out = folder.path().to_str().expect("text");
    let adapter = folder.path().join("external");
    std::fs::write(&adapter, ADAPTER).expect("written");
    std::fs::set_permissions(&adapter, PermissionsExt::from_mode(0o755)).expect("ours");
    for network in ["loopback", "ethernet"] {
        let mut command = Command::new(SYNOD)
            .args(["run", "--system", "etcd", "--replicas", "1"])
            .args(["--seconds", "1", "--warmup", "0"])
            .args(["--network", network, "--programs", out, "--out", out])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("synod starts");
        let is_server = |process: &Path| {
            let line = std::fs::read_to_string(process.join("cmdline")).unwrap_or_default();
            line.starts_with("sleep\0")
        };
        let started = Instant::now();
        let server = loop {
            if let Some(status) = command.try_wait().expect("its status") {
                assert_eq!((network, status.code()), ("ethernet", Some(2)));
                return;
            }
            if let Some(server) = children(command.id())
                .into_iter()
                .find(|one| is_server(one))
            {
                break server;
            }
            assert!(started.elapsed() < END_MAX, "no server on {network}");
            std::thread::sleep(Duration::from_millis(5));
        };
        command.kill().expect("killed");
        command.wait().expect("its end");
        let started = Instant::now();
        while is_running(&server) {
            assert!(
                started.elapsed() < END_MAX,
                "the server still runs, on {network}"
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// A server that does nothing, and is never ready.
const ADAPTER: &str = r#"#!/bin/sh
for word; do
  case "$before" in --directory) directory=$word ;; esac
  before=$word
done
case "$1" in
  servers)
    mkdir -p "$directory"
    echo '{"schema_version": 1, "version": "1", "client": "", "durable": true, "state_machine": "", "settings": "",
      "equality": [], "addresses": "127.0.0.1:1", "servers": [{"id": 1, "program": "sleep", "arguments": ["1000"],
      "directory": "'"$directory"'"}]}' ;;
  *) exec timeout 60 tail -f /dev/null ;;
esac
"#;

/// Who takes the ends of orphans into account is not our affair.
fn is_running(process: &Path) -> bool {
    let stat = std::fs::read_to_string(process.join("stat")).unwrap_or_default();
    let state = stat.rsplit_once(')').map(|(_, rest)| rest.trim_start());
    state.is_some_and(|state| !state.starts_with(['Z', 'X']))
}

#[test]
fn what_cannot_be_asked_is_refused_in_one_line() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("network.toml");
    for (text, expected) in [
        ("mtu = 100\n", ":1: mtu = 100: must be from 1280 to 65535"),
        (
            "\n[all]\nloss_percent = 101\n",
            ":3: loss_percent = 101: must be from 0 to 100",
        ),
        (
            "[links]\n\"1-4\" = {}\n",
            ":2: there is no replica 4, only 3",
        ),
    ] {
        std::fs::write(&file, text).expect("written");
        let path = file.to_str().expect("text");
        let output = network(&["check", path, "--replicas", "3"]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert_eq!(said.lines().count(), 1, "{said}");
        assert!(said.contains(expected), "{said}");
    }
    let output = network(&["check", "moon"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        said.contains("neither a preset (loopback, ethernet"),
        "{said}"
    );
    let output = network(&["show", "loopback"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("has no file"), "{said}");
}
