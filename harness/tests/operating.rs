//! What operators rely on: metrics, the log in JSON, `synod top`, checks before a start, backups, and restarts in turn.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::Value;
use synod_node::metrics;

use crate::common::{Files, Replica, directory, run, synod, wait_for, wait_until};
use crate::readmission::{readmit, votes, wipe};

fn start(files: &Files, replicas: u8) -> Vec<Replica> {
    (1..=replicas).map(|id| files.start(id, true)).collect()
}

/// Has each replica serve its metrics, and returns their ports.
fn serve_metrics(files: &Files) -> Vec<u16> {
    let ports = synod_process::ports::free(files.ports.len()).expect("free ports");
    for (id, port) in (1..).zip(&ports) {
        let toml = std::fs::read_to_string(files.config(id)).expect("it was written");
        let toml = format!("{toml}[metrics]\nlisten = \"127.0.0.1:{port}\"\n");
        std::fs::write(files.config(id), toml).expect("written");
    }
    ports
}

fn scrape(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    let guard = Some(Duration::from_secs(60));
    stream.set_read_timeout(guard).expect("a timeout");
    stream
        .write_all(b"GET /metrics HTTP/1.1\r\n\r\n")
        .expect("it is taken");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it is answered");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a body");
    assert!(head.starts_with("HTTP/1.1 200 OK"), "{answer}");
    body.to_owned()
}

fn write(files: &Files, keys: usize) {
    let puts: String = (0..keys)
        .map(|key| format!("put key-{key} value\n"))
        .collect();
    let written = files.repl(&puts);
    assert_eq!(
        written.stdout.matches("ok\n").count(),
        keys,
        "{}",
        written.stderr
    );
}

/// Every series belongs to a metric with help and type, and none comes twice.
fn check_exposition(text: &str) {
    let mut seen = std::collections::BTreeSet::new();
    let mut described = String::new();
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, help) = rest.split_once(' ').expect("a help");
            assert!(help.len() > 10, "{line}");
            described = name.to_owned();
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            assert!(rest.starts_with(&format!("{described} ")), "{line}");
        } else {
            let (series, value) = line.rsplit_once(' ').expect("a value");
            assert!(series.starts_with(&described), "{line} is not described");
            assert!(value.parse::<f64>().is_ok(), "{line}");
            assert!(seen.insert(series.to_owned()), "{series} comes twice");
        }
    }
    assert!(seen.len() > 200, "{} series", seen.len());
}

#[test]
fn a_loaded_cluster_is_scraped_and_each_metric_is_described() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let ports = serve_metrics(&files);
    let _replicas = start(&files, 3);
    write(&files, 100);
    for port in &ports {
        check_exposition(&scrape(*port));
    }
    let leader = usize::from(files.leader());
    let text = scrape(ports[leader - 1]);
    for stage in ["batch", "persist", "choose", "apply"] {
        let none = format!("synod_stage_seconds_count{{stage=\"{stage}\"}} 0");
        assert!(text.contains(&none[..none.len() - 1]), "{stage}: {text}");
        assert!(
            !text.lines().any(|line| line == none),
            "{stage} was not timed"
        );
    }
    assert!(text.contains("\nsynod_leading 1\n"), "{text}");
}

#[test]
fn a_log_in_json_has_one_event_for_each_new_leader_with_its_cause() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let start = |id, init| {
        let log = File::options()
            .create(true)
            .append(true)
            .open(files.log(id));
        let json = |command: &mut Command| {
            command.args(["--log-format", "json"]);
        };
        files.start_with(id, init, log.expect("a file"), json)
    };
    let mut replicas: Vec<Option<Replica>> = (1..=3).map(|id| Some(start(id, true))).collect();
    write(&files, 1);
    // A leader goes on if its successor takes too long.
    let mut moved = Value::Null;
    wait_until("nobody leads instead", || {
        let asked = files.admin(&["transfer", "--json"]);
        (asked.code == Some(0))
            .then(|| moved = asked.json())
            .is_some()
    });
    let [first, second] = ["from", "to"].map(|key| moved[key].as_u64().expect("a replica") as u8);
    write(&files, 1);
    wait_until("the killed one is not led by the second", || {
        // A pause of the machine may have cost it the lead.
        files.admin(&["transfer", "--to", &second.to_string()]);
        files.leader() == second
    });
    drop(replicas[usize::from(second) - 1].take());
    write(&files, 1);
    let third = files.leader();
    let events = |id: u8| -> Vec<Value> {
        let log = std::fs::read_to_string(files.log(id)).expect("a log");
        let lines = log.lines().map(|line| {
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))
        });
        lines
            .filter(|event: &Value| event["cause"].is_string())
            .collect()
    };
    // By whoever led in the end, who has seen all of it.
    let events = events(third);
    let found = |leader: u8, former: u8| {
        let is_it = |event: &&Value| event["leader"] == leader && event["former"] == former;
        let event = events.iter().find(is_it);
        event.unwrap_or_else(|| panic!("{leader} after {former}: {events:?}"))
    };
    assert_eq!(events[0]["cause"], "none-known");
    assert_eq!(found(second, first)["cause"], "handed-over");
    let cause = found(third, second)["cause"].as_str().expect("a word");
    assert!(["process-ended", "not-heard"].contains(&cause), "{cause}");
    let mut told: Vec<_> = events
        .iter()
        .map(|event| event["ballot"].as_str())
        .collect();
    told.dedup();
    assert_eq!(
        told.len(),
        events.len(),
        "one event for each ballot: {events:?}"
    );
}

#[test]
fn top_shows_a_cluster_of_which_one_replica_is_down() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let mut replicas = start(&files, 3);
    write(&files, 1);
    let down = files.leader() % 3 + 1;
    drop(replicas.remove(usize::from(down) - 1));
    let config = files.client_config();
    let config = config.to_str().expect("utf-8");
    let top = |more: &[&str]| {
        let mut arguments = vec!["top", "--config", config, "--interval", "200ms", "--once"];
        arguments.extend_from_slice(more);
        let finished = run(&arguments);
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
        finished
    };
    // One pause of the only follower is enough for an election.
    let (mut view, mut text) = (Value::Null, String::new());
    wait_until("no leader is shown", || {
        (view, text) = (top(&["--json"]).json(), top(&[]).stdout);
        let leads = text.contains(&format!("replica {} leads", view["leader"]));
        leads && view["leader"] == files.leader()
    });
    let leader = view["leader"].as_u64().expect("a replica") as u8;
    let of = |id: u8| &view["replicas"][usize::from(id) - 1];
    assert_eq!(of(down)["role"], "no answer");
    assert_eq!(of(leader)["behind_slots"], 0);
    assert!(of(leader)["queues"]["intake"]["limit"].as_u64() > Some(0));
    for part in ["no answer", "persist", "to disk"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains('\u{1b}'), "escape codes are for terminals");
}

#[test]
fn top_fails_if_it_is_interrupted_before_its_only_view() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start(&files, 1);
    let mut top = synod();
    top.args(["top", "--once", "--interval", "60s", "--config"]);
    let top = top.arg(files.client_config()).stderr(Stdio::null());
    let mut child = top.spawn().expect("the binary starts");
    // It listens for signals before it makes a socket for datagrams.
    let has_socket = || {
        let sockets = std::fs::read_to_string("/proc/net/udp").expect("Linux");
        let open = std::fs::read_dir(format!("/proc/{}/fd", child.id())).expect("it runs");
        let mut links = open.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
        let inodes = || {
            sockets
                .lines()
                .filter_map(|line| line.split_whitespace().nth(9))
        };
        links.any(|link| inodes().any(|inode| link == Path::new(&format!("socket:[{inode}]"))))
    };
    wait_until("it does not connect", has_socket);
    kill_process(Pid::from_child(&child), Signal::INT).expect("our child");
    assert_eq!(wait_for(&mut child, "top"), Some(1));
}

#[test]
fn top_leaves_the_terminal_as_it_was() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start(&files, 1);
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
    grantpt(&terminal).expect("ours");
    unlockpt(&terminal).expect("ours");
    let name = ptsname(&terminal, Vec::new()).expect("it has a name");
    let name = Path::new(name.to_str().expect("ASCII"));
    let other_side = File::options().read(true).write(true).open(name);
    let mut child = synod()
        .args(["top", "--interval", "100ms", "--config"])
        .arg(files.client_config())
        .stdin(Stdio::null())
        .stdout(other_side.expect("a terminal"))
        .spawn()
        .expect("the binary starts");
    let mut terminal = File::from(terminal);
    let mut shown = String::new();
    let mut read = |until: &str| {
        let mut buffer = [0; 4_096];
        while !shown.contains(until) {
            let length = terminal.read(&mut buffer).expect("something is shown");
            shown.push_str(&String::from_utf8_lossy(&buffer[..length]));
        }
    };
    read("to disk");
    kill_process(Pid::from_child(&child), Signal::INT).expect("our child");
    read("\x1b[?1049l");
    assert_eq!(wait_for(&mut child, "top"), Some(0));
    assert!(shown.starts_with("\x1b[?1049h"), "{shown:?}");
    assert!(shown.ends_with("\x1b[?7h\x1b[?25h\x1b[?1049l"), "{shown:?}");
}

#[test]
fn a_check_before_the_start_tells_everything_that_is_wrong() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let config = files.config(1);
    let check = || {
        run(&[
            "replica",
            "--check-config",
            "--config",
            config.to_str().expect("utf-8"),
        ])
    };
    let good = check();
    assert_eq!(good.code, Some(0), "{}{}", good.stdout, good.stderr);
    assert!(
        good.stdout.contains("warning: ") && good.stdout.contains("--init"),
        "{}",
        good.stdout
    );
    assert!(
        good.stdout.ends_with("the replica can start\n"),
        "{}",
        good.stdout
    );
    assert!(!files.data(1).exists(), "it only looks");

    let replica = files.start(1, true);
    let running = check();
    assert_eq!(running.code, Some(0), "{}", running.stderr);
    assert!(running.stdout.contains("is in use"), "{}", running.stdout);
    assert_eq!(replica.stop(), Some(0));

    let toml = std::fs::read_to_string(&config).expect("it was written");
    let toml = toml.replace(&files.cluster, "xyz").replace("4194304", "5");
    std::fs::write(&config, toml).expect("written");
    std::fs::remove_file(files.directory.join("certs/replica-1.key")).expect("it was there");
    let bad = check();
    assert_eq!(bad.code, Some(2), "{}", bad.stdout);
    let errors: Vec<&str> = bad
        .stdout
        .lines()
        .filter(|line| line.starts_with("error: "))
        .collect();
    assert_eq!(errors.len(), 3, "{errors:?}");
    for (error, part) in
        errors
            .iter()
            .zip(["not a cluster id", "segment_bytes = 5", "replica-1.key"])
    {
        assert!(error.contains(part), "{error}");
    }
    assert!(
        bad.complaint().ends_with("(2 more errors on stdout)"),
        "{}",
        bad.stderr
    );
}

/// Replaces a line of a configuration, or adds one before the tables.
fn set(config: &Path, line: &str) {
    let toml = std::fs::read_to_string(config).expect("it was written");
    std::fs::write(config, format!("{line}\n{toml}")).expect("written");
}

#[test]
fn a_backup_begins_a_new_cluster_with_the_same_state() {
    let (old, new) = (directory(), directory());
    let files = Files::make(old.path(), 1);
    let replicas = start(&files, 1);
    write(&files, 300);
    let file = old.path().join("backup.synod");
    let file = file.to_str().expect("utf-8");
    let data = files.data(1);
    let save = || run(&["snapshot", "save", data.to_str().expect("utf-8"), file]);
    let early = save();
    assert_eq!(early.code, Some(2));
    assert!(
        early.complaint().contains("synod admin snapshot 1"),
        "{}",
        early.stderr
    );
    assert_eq!(files.admin(&["snapshot", "1"]).code, Some(0));
    let saved = save();
    assert_eq!(saved.code, Some(0), "{}", saved.stderr);
    assert_eq!(save().code, Some(2), "nothing is overwritten");
    let hash = |files: &Files, id| Some(files.status_of(id)?.state_hash);
    let before = hash(&files, 1).expect("it runs");

    let restore = |config: &Path| {
        let config = config.to_str().expect("utf-8");
        run(&["snapshot", "restore", file, "--config", config])
    };
    let same = restore(&files.config(1));
    assert_eq!(same.code, Some(2));
    assert!(same.complaint().contains("new cluster"), "{}", same.stderr);
    drop(replicas);

    let others = Files::make(new.path(), 3);
    let refused = restore(&others.config(1));
    assert!(
        refused.complaint().contains("`founders = 1`"),
        "{}",
        refused.stderr
    );
    (1..=3).for_each(|id| set(&others.config(id), "founders = 1"));
    let restored = restore(&others.config(1));
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    let mut replicas = vec![others.start(1, false)];
    for id in [2, 3] {
        replicas.push(others.start(id, true));
        let added = others.admin(&["add", &id.to_string()]);
        assert_eq!(added.code, Some(0), "{}", added.stderr);
    }
    wait_until("the states differ", || {
        (1..=3).all(|id| hash(&others, id) == Some(before))
    });
    assert_eq!(others.client(&["get", "key-299"]).stdout, "value\n");
    // It goes on without the first one, and the first one starts again.
    assert_eq!(replicas.remove(0).stop(), Some(0));
    write(&others, 10);
    let again = others.start(1, false);
    wait_until("it does not catch up", || {
        hash(&others, 1) == hash(&others, 2)
    });
    assert_eq!(others.counter(1, metrics::VOTERS), Some(3));
    // It is the only founder, but no longer the only one with the data.
    drop(again);
    wipe(&others, 1);
    let _readmitted = readmit(&others, 1);
    wait_until("it gets no vote", || votes(&others, 1));
}

#[test]
fn a_damaged_snapshot_is_reported_and_no_older_one_is_saved_instead() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    for _ in 0..2 {
        write(&files, 10);
        assert_eq!(files.admin(&["snapshot", "1"]).code, Some(0));
    }
    assert_eq!(replica.stop(), Some(0));
    let data = files.data(1);
    let mode = data.metadata().expect("it is there").permissions().mode();
    assert_eq!(mode & 0o077, 0, "others can read the data");
    let paths = std::fs::read_dir(&data)
        .expect("a directory")
        .flatten()
        .map(|file| file.path());
    let newest = paths
        .filter(|path| path.extension() == Some("snap".as_ref()))
        .max();
    std::fs::write(newest.expect("a snapshot"), "").expect("emptied");
    let backup = directory.path().join("backup.synod");
    let [data, backup] = [&data, &backup].map(|path| path.to_str().expect("utf-8"));
    for words in [
        &["snapshot", "save", data, backup][..],
        &["wal", "verify", data],
    ] {
        let finished = run(words);
        assert_eq!(finished.code, Some(1), "{words:?}");
        assert!(
            finished.complaint().contains(".snap"),
            "{}",
            finished.stderr
        );
    }
}

/// Every query of the dashboard as a recording rule, which is what `promtool` checks.
fn rules_of_dashboard(text: &str) -> String {
    let dashboard: Value = serde_json::from_str(text).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().expect("targets"));
    let queries = targets.map(|target| target["expr"].as_str().expect("a query"));
    let mut rules = "groups:\n- name: dashboard\n  rules:\n".to_owned();
    for (number, query) in queries.enumerate() {
        let query = query
            .replace("$__rate_interval", "1m")
            .replace("$job", "synod");
        rules += &format!("  - record: panel:query:{number}\n    expr: '{query}'\n");
    }
    rules
}

#[test]
#[ignore = "needs promtool; see CONTRIBUTING.md"]
fn promtool_accepts_metrics_alarms_and_dashboard() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let ports = serve_metrics(&files);
    let _replicas = start(&files, 1);
    write(&files, 100);
    (0..100).for_each(|_| drop(scrape(ports[0])));
    let exposed = directory.path().join("metrics.txt");
    std::fs::write(&exposed, scrape(ports[0])).expect("written");
    let operating = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operating");
    let dashboard = std::fs::read_to_string(operating.join("dashboard.json")).expect("it is there");
    let rules = directory.path().join("dashboard.yml");
    std::fs::write(&rules, rules_of_dashboard(&dashboard)).expect("written");
    let promtool = |arguments: &[&str], input: Stdio| {
        let output = Command::new("promtool")
            .args(arguments)
            .current_dir(&operating)
            .stdin(input)
            .output()
            .expect("promtool is installed");
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        println!("promtool {arguments:?}: {said}");
        assert!(output.status.success(), "{said}");
    };
    let input = File::open(&exposed).expect("it was written");
    promtool(&["check", "metrics"], input.into());
    promtool(&["check", "rules", "alerts.yml"], Stdio::null());
    promtool(&["test", "rules", "alerts-test.yml"], Stdio::null());
    promtool(
        &["check", "rules", rules.to_str().expect("utf-8")],
        Stdio::null(),
    );
    let count = |metric| files.counter(1, metric).expect("it runs");
    let (scrapes, took_us) = (count(metrics::SCRAPES), count(metrics::SCRAPES_US));
    println!("{scrapes} scrapes took {took_us} µs of the event loop");
}
