//! Replicas are added to a running cluster, and removed from it.

use std::collections::BTreeMap;

use synod_node::metrics;

use crate::common::{Files, Finished, Replica, directory, run, wait_until};

/// The files of a cluster that begins with three replicas. Nobody but the fourth one and the clients knows the fourth.
fn files_with_a_fourth(directory: &std::path::Path) -> Files {
    let files = Files::make(directory, 4);
    for id in 1..=3 {
        let toml = std::fs::read_to_string(files.config(id)).expect("it was written");
        let known = toml.lines().filter(|line| !line.starts_with("4 = "));
        let known: Vec<&str> = known.collect();
        std::fs::write(files.config(id), known.join("\n")).expect("written");
    }
    let toml = std::fs::read_to_string(files.config(4)).expect("it was written");
    let toml = toml.replace("[peers]", "founders = 3\n[peers]");
    std::fs::write(files.config(4), toml).expect("written");
    files
}

#[test]
fn a_machine_is_replaced_while_the_cluster_works() {
    let directory = directory();
    let files = files_with_a_fourth(directory.path());
    let start = |id| (id, files.start(id, true));
    let mut replicas: BTreeMap<u8, Replica> = (1..=3).map(start).collect();
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    // One of them leads, and would hand over first.
    for id in ["1", "2", "3"] {
        wait_until("the other two are connected", || {
            files.admin(&["remove", id, "--dry-run"]).code == Some(0)
        });
    }
    let stranger = files.admin(&["add", "9", "--dry-run"]);
    assert_eq!(stranger.code, Some(1));
    assert_eq!(
        stranger.complaint(),
        "synod: replica 9 is not heard by the leader: start it first"
    );
    let nobody = files.admin(&["remove", "9"]);
    assert_eq!(nobody.stdout, "replica 9 is no member\n");

    replicas.extend([start(4)]);
    let added = files.admin(&["add", "4", "--json"]);
    assert_eq!(added.code, Some(0), "{}", added.stderr);
    assert_eq!(added.json()["changed"], true);
    let again = files.admin(&["add", "4"]);
    assert_eq!(again.stdout, "replica 4 is a member already\n");

    let removed = files.admin(&["replace", "1", "4"]);
    assert_eq!(removed.code, Some(0), "{}", removed.stderr);
    let first = replicas.remove(&1).expect("it runs");
    assert_eq!(first.ended(), Some(2));
    let log = std::fs::read_to_string(files.log(1)).expect("a log");
    assert!(
        log.contains("replica 1 was removed from the cluster"),
        "{log}"
    );

    let taken = files.admin(&["snapshot", "2", "--json"]).json();
    assert!(taken["slot"].as_u64() >= Some(1), "{taken}");
    let all = files.admin(&["--deadline-ms", "3000", "snapshot"]);
    assert_eq!(all.code, Some(4), "replica 1 does not answer");
    assert!(all.stdout.contains("has a snapshot"), "{}", all.stderr);
    let clients = files.admin(&["sessions", "--json"]);
    assert_eq!(clients.code, Some(4), "replica 1 does not answer");
    let clients = clients.json();
    assert_eq!(clients["replicas"][0]["sessions"], serde_json::Value::Null);
    assert!(
        clients["replicas"][1]["opened"].as_u64() >= Some(1),
        "{clients}"
    );

    // Of three members, one of them the new one, two are enough.
    drop(replicas.remove(&2));
    wait_until("the others go on", || {
        files.client(&["put", "size", "large"]).code == Some(0)
    });
    assert_eq!(files.client(&["get", "colour"]).stdout, "blue\n");
}

#[test]
fn the_id_of_a_founder_is_given_to_a_machine_that_nobody_lists() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let write = |id, toml: String| {
        let lines: Vec<_> = toml
            .lines()
            .filter(|line| !line.starts_with("3 = "))
            .collect();
        let toml = lines.join("\n").replace("[peers]", "founders = 1\n[peers]");
        std::fs::write(files.config(id), toml).expect("written");
    };
    let read = |id| std::fs::read_to_string(files.config(id)).expect("it was written");
    let [old, new] = [0, 2].map(|at| format!(":{}", files.ports[at]));
    let moved = read(1).replace(&old, &new);
    (1..=2).for_each(|id| write(id, read(id)));
    let admin = |arguments: &[&str]| {
        let finished = files.admin(arguments);
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    };
    let (first, _second) = (files.start(1, true), files.start(2, true));
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    wait_until("something stays in the way", || {
        files.admin(&["replace", "1", "2", "--dry-run"]).code == Some(0)
    });
    admin(&["replace", "1", "2"]);
    assert_eq!(first.ended(), Some(2));

    write(1, moved.replace("data-1", "data-of-a-second-cluster"));
    assert_eq!(files.start(1, true).ended(), Some(2));
    let log = std::fs::read_to_string(files.log(1)).expect("a log");
    assert!(log.contains("--readmit"), "{log}");

    write(1, moved.replace("data-1", "data-of-the-new-machine"));
    let _moved = crate::readmission::readmit(&files, 1);
    admin(&["add", "1"]);
    wait_until("it leads", || {
        files.admin(&["transfer", "--to", "1"]).code == Some(0)
    });
    assert_eq!(files.client(&["get", "colour"]).stdout, "blue\n");
}

#[test]
fn tools_find_a_leader_that_was_added_after_their_file_was_written() {
    let directory = directory();
    let files = files_with_a_fourth(directory.path());
    let file = files.client_config().display().to_string();
    let listed = std::fs::read_to_string(&file).expect("it was written");
    let founders: Vec<_> = listed
        .lines()
        .filter(|line| !line.starts_with("4 ="))
        .collect();
    std::fs::write(&file, founders.join("\n")).expect("written");
    let mut replicas: Vec<_> = (1..=4).map(|id| files.start(id, true)).collect();
    assert_eq!(files.admin(&["add", "4"]).code, Some(0));
    // It is away at an election, and its address with it.
    wait_until("a founder leads", || {
        files.admin(&["transfer", "--to", "1"]).code == Some(0)
    });
    drop(replicas.pop());
    wait_until("its links are down", || {
        (1..=3).all(|id| files.counter(id, metrics::LINKS_UP) == Some(2))
    });
    wait_until("another one leads", || {
        files.admin(&["transfer", "--to", "2"]).code == Some(0)
    });
    replicas.push(files.start(4, false));
    let has_four = |finished: Finished| finished.json()["replicas"].get(3).is_some();
    wait_until("status has it", || {
        has_four(files.admin(&["status", "--json"]))
    });
    wait_until("the new one leads", || {
        files.admin(&["transfer", "--to", "4"]).code == Some(0)
    });
    let one = files.admin(&[
        &format!("--replica=4=127.0.0.1:{}", files.ports[3]),
        "status",
    ]);
    assert!(
        one.stderr.contains("not all of the 4 members"),
        "{}",
        one.stderr
    );
    wait_until("top has it", || {
        has_four(run(&["top", "--config", &file, "--once", "--json"]))
    });
    let (target, out) = (
        format!("synod://{file}"),
        format!("--out={}", directory.path().display()),
    );
    wait_until("a load counts it", || {
        let load = run(&[
            "load",
            &target,
            &out,
            "--outstanding=4",
            "--seconds=1",
            "--warmup=0",
            "--json",
        ]);
        load.code == Some(0) && load.json()["replicas"] == 4
    });
}

#[test]
fn members_that_cannot_go_and_those_that_have_gone_are_told_in_one_line() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let start = |id| (id, files.start(id, true));
    let mut replicas: BTreeMap<u8, Replica> = (1..=3).map(start).collect();
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));

    // Two changes at once: one of them waits for the other.
    let removed = std::thread::scope(|scope| {
        let each = [1, 2].map(|id: u8| {
            let files = &files;
            scope.spawn(move || files.admin(&["remove", &id.to_string()]))
        });
        each.map(|removal| removal.join().expect("it ends"))
    });
    for removal in removed {
        assert_eq!(removal.code, Some(0), "{}", removal.stderr);
        assert!(removal.stdout.contains("is a member no longer"));
    }
    let last = files.admin(&["remove", "3"]);
    assert_eq!(last.code, Some(1), "{}", last.stdout);
    assert_eq!(last.complaint(), "synod: replica 3 is the only member");

    // With the disk that it had, it finds out that nobody needs it.
    for id in [1, 2] {
        let gone = replicas.remove(&id).expect("it was started");
        assert_eq!(gone.ended(), Some(2));
    }
    let returned = files.start(1, false);
    assert_eq!(returned.ended(), Some(2));
    let log = std::fs::read_to_string(files.log(1)).expect("a log");
    let lines = log.lines().filter(|line| line.starts_with("synod: "));
    let [line] = lines.collect::<Vec<_>>()[..] else {
        panic!("not one line: {log}");
    };
    assert!(
        line.contains("replica 1 was removed from the cluster"),
        "{line}"
    );
    assert_eq!(files.client(&["get", "colour"]).stdout, "blue\n");
}

#[test]
fn no_cluster_is_founded_by_a_replica_that_does_not_list_all_founders() {
    let directory = directory();
    let files = Files::make(directory.path(), 2);
    let toml = files
        .replica_toml(1)
        .replace("[peers]", "founders = 3\n[peers]");
    std::fs::write(files.config(1), toml).expect("written");
    let config = files.config(1).display().to_string();
    let refused = run(&[
        "replica",
        "--init",
        "--exit-with-parent",
        "--config",
        &config,
    ]);
    assert_eq!(refused.code, Some(2), "{}", refused.stderr);
    assert!(refused.complaint().contains("lacks the founding replica 3"));
    assert!(!directory.path().join("data-1").exists());
}

#[test]
fn the_voters_cannot_be_changed_by_editing_the_peers() {
    let directory = directory();
    let files = Files::make(directory.path(), 2);
    drop(files.start(1, true));
    let config = files.config(1).display().to_string();
    let alone = std::fs::read_to_string(&config)
        .expect("it was written")
        .replace("\n2 = ", "\n# 2 = ");
    std::fs::write(&config, &alone).expect("written");
    for flag in ["--check-config", "--exit-with-parent"] {
        let refused = run(&["replica", flag, "--config", &config]);
        assert_eq!(refused.code, Some(2), "{}", refused.stderr);
        assert!(refused.complaint().contains("write `founders = 2`"));
    }
    std::fs::write(&config, alone.replace("[peers]", "founders = 2\n[peers]")).expect("written");
    let _replica = files.start(1, false);
    assert_eq!(files.counter(1, metrics::VOTERS), Some(2));
}

#[test]
fn a_snapshot_for_a_backup_is_not_taken_at_a_replica_that_is_cut_off() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let [one, two, three] = [1, 2, 3].map(|id| files.start(id, true));
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    assert_eq!(three.stop(), Some(0));
    assert_eq!(files.client(&["put", "colour", "red"]).code, Some(0));
    // It comes back where nobody looks for it, and looks for the others in vain.
    let config = std::fs::read_to_string(files.config(3)).expect("written");
    std::fs::write(files.config(3), config.replace("127.0.0.1", "127.0.0.3")).expect("written");
    let _three = files.start(3, false);
    let listed = (1..=3).zip([1, 1, 3]).zip(&files.ports);
    let listed = listed.map(|((id, host), port)| format!("--replica={id}=127.0.0.{host}:{port}"));
    let listed: Vec<String> = listed.collect();
    let words = ["snapshot", "3"]
        .into_iter()
        .chain(listed.iter().map(String::as_str));
    let words: Vec<&str> = words.collect();

    wait_until("it is not refused", || {
        let refused = files.admin(&[&words[..], &["--wait=1"]].concat());
        let is_told = refused.stderr.contains("no leader answers");
        assert!(is_told || refused.code == Some(4), "{}", refused.stderr);
        refused.stderr.contains("and the leader to slot")
    });
    drop((one, two));
    let last_resort = files.admin(&words);
    assert_eq!(last_resort.code, Some(0), "{}", last_resort.stderr);
    assert!(last_resort.stderr.contains("may lack commands"));
}
