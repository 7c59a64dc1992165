//! `synod certs`, and certificates that change under a cluster of real processes.

use std::path::Path;

use synod_node::metrics;
use synod_process::folder_lock::FolderLock;

use crate::common::{Files, Replica, run, wait_until};
use rustix::process::{Signal, kill_process};

fn certs(directory: &Path, words: &[&str]) -> crate::common::Finished {
    let directory = directory.to_str().expect("utf-8");
    let mut all = vec!["certs", "--out", directory];
    all.extend_from_slice(words);
    run(&all)
}

fn listed(directory: &Path) -> Vec<serde_json::Value> {
    let shown = run(&[
        "certs",
        "--show",
        directory.to_str().expect("utf-8"),
        "--json",
    ]);
    assert_eq!(shown.code, Some(0), "{}", shown.stderr);
    serde_json::from_str(&shown.stdout).expect("a list")
}

fn fingerprint(directory: &Path, file: &str, which: &str) -> String {
    let listed = listed(directory);
    let found = listed.iter().find(|each| each["file"] == file);
    let found = found.unwrap_or_else(|| panic!("{file} is not listed"));
    found[which].as_str().expect("a string").to_owned()
}

/// A `client.toml` that goes by another certificate.
fn client_as(files: &Files, name: &str, arguments: &[&str]) -> crate::common::Finished {
    let toml = files
        .client_toml()
        .replace("certs/client.", &format!("certs/client-{name}."));
    let path = files.directory.join(format!("client-{name}.toml"));
    std::fs::write(&path, toml).expect("written");
    let mut all = vec!["client", "--config", path.to_str().expect("utf-8")];
    all.extend_from_slice(arguments);
    run(&all)
}

#[test]
fn a_set_is_made_completed_added_to_renewed_and_listed() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let set = directory.path().join("certs");
    let made = certs(&set, &["--replicas", "2", "--days", "30"]);
    assert_eq!(made.code, Some(0), "{}", made.stderr);
    let again = certs(&set, &["--replicas", "2"]);
    assert_eq!(again.code, Some(2), "{}", again.stderr);
    assert!(
        again.stderr.contains("nothing is overwritten"),
        "{}",
        again.stderr
    );

    // What an interruption left out is made; the rest stays.
    let client = fingerprint(&set, "client.pem", "fingerprint");
    std::fs::remove_file(set.join("replica-2.pem")).expect("removed");
    let completed = certs(&set, &["--replicas", "2"]);
    assert_eq!(completed.code, Some(0), "{}", completed.stderr);
    assert_eq!(completed.stdout, made.stdout, "another cluster");
    assert_eq!(fingerprint(&set, "client.pem", "fingerprint"), client);

    let added = certs(&set, &["--add", "client:alice", "--add", "replica:3"]);
    assert_eq!(added.code, Some(0), "{}", added.stderr);
    let all = listed(&set);
    let roles: Vec<&str> = all
        .iter()
        .map(|each| each["role"].as_str().expect("a string"))
        .collect();
    let expected = [
        "CA",
        "client alice",
        "the unnamed client",
        "replica 1",
        "replica 2",
        "replica 3",
    ];
    assert_eq!(roles, expected);
    let shown = run(&["certs", "--show", set.to_str().expect("utf-8")]);
    let key = fingerprint(&set, "client.pem", "key_fingerprint");
    assert!(
        shown.stdout.contains(&key) && shown.stdout.contains("client alice"),
        "{}",
        shown.stdout
    );

    let renewed = certs(&set, &["--renew", "--only", "client", "--days", "60"]);
    assert_eq!(renewed.code, Some(0), "{}", renewed.stderr);
    assert_ne!(fingerprint(&set, "client.pem", "fingerprint"), client);
    let left = |file: &str| {
        let all = listed(&set);
        let found = all
            .iter()
            .find(|each| each["file"] == file)
            .expect("listed");
        found["expires_s"].as_u64().expect("a number") / 86_400
    };
    assert!((59..=60).contains(&left("client.pem")));
    assert!((29..=30).contains(&left("replica-1.pem")));
    let renewed = certs(&set, &["--renew"]);
    assert_eq!(renewed.code, Some(0), "{}", renewed.stderr);
    assert!(left("replica-1.pem") > 300);
    let replaced = certs(&set, &["--renew", "--only", "client", "--new-keys"]);
    assert!(replaced.stderr.contains(&key), "{}", replaced.stderr);
    assert_ne!(fingerprint(&set, "client.pem", "key_fingerprint"), key);
}

#[test]
fn one_command_at_a_time_writes_to_a_set() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let _other = FolderLock::take(directory.path(), "test");
    for words in [
        &["--replicas", "2"][..],
        &["--add", "replica:3"],
        &["--renew"],
    ] {
        let refused = certs(directory.path(), words);
        assert!(refused.complaint().contains("at work"), "{words:?}");
    }
}

#[test]
fn what_would_harm_a_set_is_refused_with_the_reason() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let set = directory.path().join("certs");
    let made = certs(&set, &["--replicas", "2"]);
    assert_eq!(made.code, Some(0), "{}", made.stderr);
    for (words, named) in [
        (&["--add", "client:A B"][..], "no name of a client"),
        (&["--add", "server:1"], "expected replica:N"),
        (&["--renew", "--only", "replica:9"], "replica-9.pem"),
        (
            &["--renew", "--only", "client:alcie", "--new-keys"],
            "client-alcie.pem",
        ),
        (&["--only", "client"], "--renew"),
        (&["--renew", "--cluster", "7"], "leave out --cluster"),
    ] {
        let refused = certs(&set, words);
        assert_eq!(refused.code, Some(2), "{words:?}: {}", refused.stderr);
        assert!(
            refused.stderr.contains(named),
            "{words:?}: {}",
            refused.stderr
        );
        assert_eq!(refused.stderr.lines().count(), 1, "{}", refused.stderr);
    }
    let too_long = certs(&set, &["--renew", "--days", "7000"]).stderr;
    assert!(too_long.contains("when the CA expires"), "{too_long}");
    std::fs::remove_file(set.join("ca.key")).expect("removed");
    for words in [&["--renew"][..], &["--add", "client:bob"]] {
        let refused = certs(&set, words);
        assert_eq!(refused.code, Some(2), "{}", refused.stderr);
        assert!(
            refused.stderr.contains("ca.key is missing"),
            "{}",
            refused.stderr
        );
    }
}

#[test]
fn a_running_cluster_takes_in_renewed_added_and_revoked_certificates() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let files = Files::make(directory.path(), 3);
    let set = directory.path().join("certs");
    let mut replicas: Vec<_> = (1..=3).map(|id| files.start(id, true)).collect();
    let put = files.client(&["put", "colour", "blue"]);
    assert_eq!(put.code, Some(0), "{}", put.stderr);
    for id in 1..=3 {
        wait_until("the links come up", || {
            files.counter(id, metrics::LINKS_UP) == Some(2)
        });
    }
    let days = |id| {
        files
            .counter(id, metrics::CERTIFICATE_EXPIRES_S)
            .unwrap_or(0)
            / 86_400
    };
    assert!((364..=365).contains(&days(1)), "{}", days(1));

    // Renewed: taken in by themselves, and by SIGHUP at once.
    let renewed = certs(&set, &["--renew", "--days", "700"]);
    assert_eq!(renewed.code, Some(0), "{}", renewed.stderr);
    kill_process(replicas[0].id(), Signal::HUP).expect("our child");
    for id in 1..=3 {
        wait_until("the renewed certificate is in use", || days(id) > 600);
        assert_eq!(files.counter(id, metrics::LINK_RECONNECTS), Some(0));
        assert_eq!(files.counter(id, metrics::LINKS_UP), Some(2));
    }

    // A restart, whose links are made with the new ones.
    let three = replicas.pop().expect("three");
    assert_eq!(three.stop(), Some(0));
    replicas.push(files.start(3, false));
    for id in 1..=3 {
        wait_until("the links come back", || {
            files.counter(id, metrics::LINKS_UP) == Some(2)
        });
    }

    a_client_gets_in_until_it_is_revoked(&files, &set, &replicas);

    // Files that are no good are refused with a line, and what was in use stays so.
    std::fs::write(set.join("replica-1.pem"), "nonsense").expect("written");
    let refusals = || files.counter(1, metrics::CERTIFICATE_RENEWALS_REFUSED);
    wait_until("the bad file is refused", || refusals() == Some(1));
    let log = std::fs::read_to_string(files.log(1)).expect("a log");
    let line = log
        .lines()
        .find(|line| line.contains("the old ones stay"))
        .expect("a line");
    assert!(line.contains("replica-1.pem"), "{line}");
    assert!(days(1) > 600);
    let put = files.client(&["put", "colour", "red"]);
    assert_eq!(put.code, Some(0), "{}", put.stderr);
    for replica in replicas {
        assert_eq!(replica.stop(), Some(0));
    }
}

#[test]
fn a_key_is_revoked_although_the_new_certificate_of_the_replica_is_no_good() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let files = Files::make(directory.path(), 1);
    let set = directory.path().join("certs");
    let replica = files.start(1, true);
    assert_eq!(certs(&set, &["--add", "client:alice"]).code, Some(0));
    let key = fingerprint(&set, "client-alice.pem", "key_fingerprint");
    std::fs::write(set.join("replica-1.pem"), "nonsense").expect("written");
    std::fs::write(set.join("revoked.txt"), key).expect("written");
    kill_process(replica.id(), Signal::HUP).expect("our child");
    wait_until("alice still gets in", || {
        client_as(&files, "alice", &["get", "colour"])
            .stderr
            .contains("revoked")
    });
}

/// The other clients do not notice.
fn a_client_gets_in_until_it_is_revoked(files: &Files, set: &Path, replicas: &[Replica]) {
    let added = certs(set, &["--add", "client:alice"]);
    assert_eq!(added.code, Some(0), "{}", added.stderr);
    let got = client_as(files, "alice", &["get", "colour"]);
    assert_eq!(
        (got.code, got.stdout.trim()),
        (Some(0), "blue"),
        "{}",
        got.stderr
    );
    let key = fingerprint(set, "client-alice.pem", "key_fingerprint");
    let line = format!("{key} # left the team\n");
    std::fs::write(set.join("revoked.txt"), line).expect("written");
    for (id, replica) in (1..).zip(replicas) {
        let before = files
            .counter(id, metrics::CERTIFICATE_RENEWALS)
            .expect("it answers");
        kill_process(replica.id(), Signal::HUP).expect("our child");
        wait_until("the list is read", || {
            files
                .counter(id, metrics::CERTIFICATE_RENEWALS)
                .is_some_and(|now| now > before)
        });
    }
    let refused = client_as(files, "alice", &["get", "colour"]);
    assert_eq!(refused.code, Some(2), "{}", refused.stdout);
    assert!(
        refused.stderr.to_lowercase().contains("revoked"),
        "{}",
        refused.stderr
    );
    let got = files.client(&["get", "colour"]);
    assert_eq!(got.stdout.trim(), "blue", "{}", got.stderr);
}

#[test]
fn a_certificate_that_ends_soon_is_told_by_its_replica() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let files = Files::make(directory.path(), 1);
    let set = directory.path().join("certs");
    let renewed = certs(&set, &["--renew", "--days", "5"]);
    assert_eq!(renewed.code, Some(0), "{}", renewed.stderr);
    let replica = files.start(1, true);
    let log = || std::fs::read_to_string(files.log(1)).expect("a log");
    // Five days are left for a second, and then four and a bit.
    wait_until("the end is told", || {
        ["4 days", "5 days"]
            .iter()
            .any(|left| log().contains(&format!("the certificate expires in {left}")))
    });
    assert_eq!(replica.stop(), Some(0));
    assert_eq!(log().matches("the certificate expires").count(), 1);

    let key = set.join("replica-1.key");
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o644);
    std::fs::set_permissions(&key, mode).expect("ours");
    let config = files.config(1);
    let refused = run(&["replica", "--config", config.to_str().expect("utf-8")]);
    assert_eq!(refused.code, Some(2), "{}", refused.stderr);
    let line = refused.stderr.lines().last().expect("a line");
    assert!(
        line.contains("replica-1.key") && line.contains("chmod 600"),
        "{line}"
    );
}
