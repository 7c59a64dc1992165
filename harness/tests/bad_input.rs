//! Bad input gives one clear line and a non-zero exit, and loses nothing.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::common::{Files, Finished, directory, free_port, run, synod, wait_until};

const USAGE: Option<i32> = Some(2);

fn text(path: &Path) -> &str {
    path.to_str().expect("utf-8")
}

fn refused(finished: &Finished, code: Option<i32>, expected: &[&str]) {
    let complaint = finished.complaint();
    assert_eq!(finished.code, code, "{complaint}");
    for part in expected {
        assert!(complaint.contains(part), "`{complaint}` lacks `{part}`");
    }
}

/// Writes a variant of replica 1's configuration and starts it.
fn replica_with(files: &Files, change: impl FnOnce(String) -> String, flags: &[&str]) -> Finished {
    let config = files.directory.join("variant.toml");
    std::fs::write(&config, change(files.replica_toml(1))).expect("written");
    let mut arguments = vec!["replica", "--exit-with-parent", "--config", text(&config)];
    arguments.extend_from_slice(flags);
    run(&arguments)
}

#[test]
fn segments_that_do_not_take_a_whole_batch_are_refused_before_anything_is_made() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let small = |toml| format!("{toml}\n[storage]\nsegment_bytes = 1048576\n");
    let finished = replica_with(&files, small, &["--init"]);
    let expected = ["1048576", "batch_bytes_max is 1048576", "segment_bytes"];
    refused(&finished, USAGE, &expected);
    assert!(!files.data(1).exists());
}

/// What is typed wrongly, and what the one line about it says.
const MISTYPED: &[(&[&str], &[&str])] = &[
    (&[], &["a command is missing", "`synod --help`"]),
    (&["frob"], &["no command `frob`", "`synod --help`"]),
    // A hidden one is similar, and is for this program alone.
    (&["disk"], &["no command `disk` (see"]),
    (&["rum"], &["did you mean `run`?"]),
    (&["wal"], &["a command is missing", "`synod wal --help`"]),
    (&["run", "--frob"], &["--frob", "`synod run --help`"]),
    (
        &["wal", "inspect", "--frob"],
        &["`synod wal inspect --help`"],
    ),
    (
        &["run", "--replicas", "16"],
        &["'16'", "--replicas", "from 1 to 15"],
    ),
    (
        &["run", "--no-gro", "--driver", "quinn"],
        &["--driver quinn", "--no-gro"],
    ),
    (&["run", "--leader", "x"], &["'x'", "from 1 to 15"]),
    (&["run", "--leader", "4"], &["--leader 4", "from 1 to 3"]),
    (&["run", "--replicas", "-1"], &["'-1'", "from 1 to 15"]),
    (
        &["run", "--seconds", "0.5"],
        &["whole seconds", "10s or 5m"],
    ),
    (
        &["sweep", "m.toml", "--name", "../up"],
        &["--name ../up", "only letters"],
    ),
    (&["run", "--name", ".."], &["--name ..", "only letters"]),
    (&["run", "--rate", "1e3"], &["--rate", "a whole number"]),
    (
        &["run", "--linger", "500", "--system", "raft-rs"],
        &["--linger", "only Synod's"],
    ),
    (
        &["run", "--no-gso", "--system", "raft-rs"],
        &["--no-gso", "only Synod over QUIC"],
    ),
    (
        &["run", "--cipher", "aes-gcm", "--system", "etcd"],
        &["--cipher", "etcd has a network"],
    ),
    (&["run", "--segment-mib", "1"], &["'1'", "from 4 to 4"]),
    (&["run", "--seed", "x"], &["--seed", "a whole number"]),
    (&["chaos", "--seconds", "1.5"], &["whole seconds"]),
    (&["run", "--rate", "5", "--outstanding", "5"], &["--rate"]),
    (
        &["run", "--payload", "8"],
        &["--payload 8", "at least 16 bytes"],
    ),
    (
        &["run", "--payload", "32", "--state-machine", "kv"],
        &["at least 40 bytes"],
    ),
    (
        &["run", "--payload", "1048577"],
        &["the limit is 1048576 bytes"],
    ),
    (
        &["run", "--payload", "999999", "--state-machine", "kv"],
        &["the limit is 262144 bytes"],
    ),
    (
        &["run", "--clients", "64", "--load-processes", "8"],
        &["--load-processes 8", "has 4", "--connections"],
    ),
    (
        &["run", "--greedy", "64", "--load-processes", "2"],
        &["--load-processes 2", "--greedy needs"],
    ),
    (
        &["run", "--clients", "4", "--connections", "256"],
        &["--connections 256", "4 clients", "--clients 256"],
    ),
    (
        &["run", "--outstanding", "900000", "--clients", "1"],
        &["--outstanding 900000", "1 client,", "65,536", "--clients"],
    ),
    // The flag that was given is the one that is named.
    (
        &["run", "--greedy", "9000", "--payload", "8192"],
        &["--greedy 9000", "at most 8188"],
    ),
    (
        &["run", "--kill-leader-after", "10"],
        &["--kill-leader-after 10: ", "--seconds"],
    ),
    (
        &["run", "--fault", "kill leader at 10s"],
        &["--fault 'kill leader at 10s': ", "--seconds"],
    ),
    (
        &["run", "--loss", "101"],
        &["--loss", "'101'", "from 0 to 100"],
    ),
    (
        &["compare", "--loss", "-1"],
        &["--loss", "'-1'", "from 0 to 100"],
    ),
    (
        &["compare", "--kill-leader-after", "10"],
        &["--kill-leader-after 10: ", "--seconds"],
    ),
    (
        &["run", "--fault", "foo"],
        &["`foo` stands where kill, ", "ACTION at TIME [for TIME]"],
    ),
    (
        &["run", "--fault", "partition 1|1 at 1s for 1s"],
        &["replica 1 is on two sides of `1|1`"],
    ),
    (&["run", "--surge", "5x@3s+3s"], &["--rate"]),
    (
        &["run", "--rate", "5", "--surge", "5x@3s"],
        &["FACTORx@START+LENGTH"],
    ),
    (
        &["run", "--rate", "5", "--surge", "5x@3s+7s"],
        &["--surge 5x@3s+7s", "--seconds"],
    ),
    (&["run", "--name", "../x"], &["--name ../x"]),
    (&["run", "--network", "moon"], &["network moon", "5-region"]),
    (
        &["run", "--network", "loopback", "--loss", "1"],
        &["--loss 1: ", "--network ethernet"],
    ),
    (
        &["certs", "--out", "x", "--cluster", "zz"],
        &["--cluster", "zz"],
    ),
    (&["client", "get", "a"], &["--ca is missing", "--config"]),
    (
        &["client", "--deadline-ms", "0", "get", "a"],
        &["--deadline-ms", "a whole number from 1"],
    ),
    (
        &["wal", "inspect", "/"],
        &["holds no WAL", "data directory of a replica"],
    ),
    (&["wal", "verify", "/etc/passwd"], &["is not a directory"]),
];

#[test]
fn whatever_is_mistyped_is_one_line_that_says_what_is_expected() {
    for (arguments, expected) in MISTYPED {
        refused(&run(arguments), USAGE, expected);
    }
    let help = run(&["run", "--help"]);
    assert_eq!(help.code, Some(0));
    assert!(help.stdout.contains("Examples:"));
}

#[test]
fn a_name_that_is_no_text_is_one_line_for_every_path_of_every_command() {
    let name = OsStr::from_bytes(b"o\xff");
    let paths: &[&[&str]] = &[
        &["run", "--out"],
        &["run", "--data"],
        &["run", "--inventory"],
        &["run", "--network"],
        &["run", "--programs"],
        &["compare", "--out"],
        &["sweep"],
        &["chaos", "--out"],
        &["chaos", "--check"],
        &["profile", "--out"],
        &["replica", "--config"],
        &["certs", "--out"],
        &["certs", "--show"],
        &["client", "--config"],
        &["wal", "inspect"],
        &["report"],
        &["diff", "a"],
        &["cluster", "check", "--inventory"],
        &["man", "--out"],
    ];
    for words in paths {
        let output = synod().args(*words).arg(name).output().expect("it starts");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), USAGE, "{words:?}: {said}");
        assert_eq!(said.lines().count(), 1, "{words:?}: {said}");
        assert!(said.contains("is not valid UTF-8"), "{words:?}: {said}");
    }
    // Nor can results be written into a folder that lies in such a one.
    let outside = directory();
    let inside = outside.path().join(name);
    std::fs::create_dir(&inside).expect("any bytes are a name");
    for words in [&["run"][..], &["compare"], &["chaos"]] {
        let output = synod().args(words).current_dir(&inside).output();
        let output = output.expect("it starts");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), USAGE, "{words:?}: {said}");
        let complaint = said.lines().last().unwrap_or_default();
        assert!(
            complaint.contains("is not valid UTF-8"),
            "{words:?}: {said}"
        );
    }
}

#[test]
fn the_configuration_of_a_replica() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let missing = run(&[
        "replica",
        "--config",
        text(&files.directory.join("none.toml")),
    ]);
    refused(&missing, USAGE, &["none.toml", "cannot be read"]);
    let unknown = replica_with(&files, |toml| format!("frob = 1\n{toml}"), &[]);
    refused(&unknown, USAGE, &["variant.toml:1", "unknown field `frob`"]);
    let named = replica_with(
        &files,
        |toml| toml.replacen("127.0.0.1", "localhost", 1),
        &[],
    );
    let expected = [
        "variant.toml:3: listen = \"localhost:",
        "an IP address",
        "[peers]",
    ];
    refused(&named, USAGE, &expected);
    let text_for_a_number = replica_with(
        &files,
        |toml| toml.replace("replica = 1\n", "replica = \"one\"\n"),
        &[],
    );
    let expected = [
        "variant.toml:2: replica = \"one\"",
        "a whole number from 0 to 255",
    ];
    refused(&text_for_a_number, USAGE, &expected);
    let own_id = replica_with(
        &files,
        |toml| toml.replace("replica = 1\n", "replica = 9\n"),
        &[],
    );
    refused(&own_id, USAGE, &["variant.toml", "replica = 9", "[peers]"]);
}

#[test]
fn the_certificates_of_a_replica() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let no_certificate = replica_with(
        &files,
        |toml| toml.replace("ca.pem", "none.pem"),
        &["--init"],
    );
    refused(&no_certificate, USAGE, &["none.pem"]);
    let other_key = replica_with(
        &files,
        |toml| toml.replace("replica-1.key", "replica-2.key"),
        &["--init"],
    );
    refused(&other_key, USAGE, &["replica-2.key", "does not belong to"]);
    assert!(!other_key.stderr.contains("KeyMismatch"));
    std::fs::write(
        files.directory.join("cut.pem"),
        "-----BEGIN CERTIFICATE-----\nAAAA\n",
    )
    .expect("written");
    let cut = replica_with(
        &files,
        |toml| toml.replace("certs/ca.pem", "cut.pem"),
        &["--init"],
    );
    refused(&cut, USAGE, &["cut.pem", "-----END line is missing"]);
    assert!(
        !files.data(1).exists(),
        "what is wrong is found before anything is made"
    );
    let other_certificate = replica_with(
        &files,
        |toml| toml.replace("certs/replica-1", "certs/replica-2"),
        &[],
    );
    refused(&other_certificate, USAGE, &["replica-2.pem", "is not for"]);
}

#[test]
fn the_data_directory_of_a_replica() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let data = files.data(1);
    let start =
        |change: &dyn Fn(String) -> String, flags: &[&str]| replica_with(&files, change, flags);
    let same = |toml: String| toml;
    let missing = [
        text(&data),
        "--init if it is new",
        "--readmit if it was a member",
    ];
    refused(&start(&same, &[]), USAGE, &missing);
    assert!(!data.exists(), "asking makes nothing");
    // A regular file where a directory has to be made: not writable by anyone, root included.
    let under_a_file = |toml: String| toml.replace("\"data-1\"", "\"client.toml/data\"");
    refused(
        &start(&under_a_file, &["--init"]),
        USAGE,
        &["client.toml/data"],
    );

    let port = std::net::UdpSocket::bind(("127.0.0.1", files.ports[0])).expect("it is free");
    let in_use = start(&same, &["--init"]);
    refused(
        &in_use,
        USAGE,
        &["cannot listen", &files.ports[0].to_string()],
    );
    drop(port);
    assert!(!data.exists(), "the next --init begins anew");
    assert_eq!(files.start(1, true).stop(), Some(0));
    let before = contents(&data);
    for flag in ["--init", "--readmit"] {
        let expected = [
            text(&data),
            "initialised already",
            &format!("without {flag}"),
        ];
        refused(&start(&same, &[flag]), USAGE, &expected);
    }
    let as_other = |toml: String| {
        let toml = toml.replace("replica = 1\n", "replica = 2\n");
        toml.replace("certs/replica-1", "certs/replica-2")
    };
    refused(
        &start(&as_other, &[]),
        USAGE,
        &[text(&data), "belongs to replica"],
    );
    assert_eq!(contents(&data), before, "a refusal changes nothing");

    let identity = data.join("identity");
    let mut bytes = std::fs::read(&identity).expect("made by init");
    bytes[8] = 99;
    std::fs::write(&identity, bytes).expect("written");
    refused(&start(&same, &[]), USAGE, &["identity", "version 99"]);
    let inspected = run(&["wal", "verify", text(&data)]);
    refused(&inspected, USAGE, &["version 99"]);
    std::fs::write(&identity, [0; 100]).expect("written");
    let damaged = ["identity is damaged", "remove the directory", "--readmit"];
    refused(&start(&same, &[]), USAGE, &damaged);
}

/// Two processes that are the same replica drive each other out of every link: somebody has to hear why.
#[test]
fn a_replica_that_runs_twice_is_named_by_its_peers() {
    let directory = directory();
    let files = Files::make(directory.path(), 2);
    let _other = files.start(2, true);
    let first = files.start(1, true);
    // Its disk has a promise then, without which nobody would take it for a replica that was there before.
    assert_eq!(files.client(&["put", "a", "1"]).code, Some(0));
    assert_eq!(first.stop(), Some(0));
    // As a machine that was copied with its disk.
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([files.data(1), files.directory.join("data-twin")])
        .status();
    assert!(copied.expect("every system has it").success());
    let _replica = files.start(1, false);
    let port = free_port();
    let twin = files.replica_toml(1).replace("data-1", "data-twin");
    let own = format!("listen = \"127.0.0.1:{}\"", files.ports[0]);
    let twin = twin.replace(&own, &format!("listen = \"127.0.0.1:{port}\""));
    // In the place of replica 1's file, which runs already.
    std::fs::write(files.config(1), twin).expect("written");
    let _twin = files.start(1, false);
    let log = || std::fs::read_to_string(files.log(2)).expect("a log");
    wait_until("nobody says that there are two", || {
        log().contains("replica 1 connects from two addresses in turn")
    });
    let ups = log().matches("the link to replica 1 is up").count();
    assert!(ups <= 10, "{ups} lines say that it is up");
}

/// Every file of a directory but the lock, which names the process that last used it.
fn contents(directory: &Path) -> Vec<(String, u64, Vec<u8>)> {
    let mut files: Vec<_> = std::fs::read_dir(directory)
        .expect("a directory")
        .map(|file| file.expect("readable"))
        .map(|file| {
            let name = file.file_name().to_string_lossy().into_owned();
            let mut bytes = std::fs::read(file.path()).expect("readable");
            let length = bytes.len() as u64;
            bytes.truncate(1 << 16);
            (name, length, bytes)
        })
        .filter(|(name, _, _)| name != "lock")
        .collect();
    files.sort();
    files
}

#[test]
fn strangers_are_turned_away_and_change_nothing() {
    let (ours, theirs) = (directory(), directory());
    let files = Files::make(ours.path(), 1);
    let other = Files::make(theirs.path(), 1);
    let _replica = files.start(1, true);
    assert_eq!(files.client(&["put", "key", "value"]).code, Some(0));

    // Another authority's client certificate, on our address.
    let stranger = |ca: &Path, certs: &Path, cluster: &str| {
        let (ca, cert, key) = (
            ca.join("certs/ca.pem"),
            certs.join("certs/client.pem"),
            certs.join("certs/client.key"),
        );
        let address = format!("1=127.0.0.1:{}", files.ports[0]);
        run(&[
            "client",
            "--deadline-ms",
            "5000",
            "--ca",
            text(&ca),
            "--cert",
            text(&cert),
            "--key",
            text(&key),
            "--cluster",
            cluster,
            "--replica",
            &address,
            "put",
            "key",
            "stolen",
        ])
    };
    let (ours, theirs) = (&files.directory, &other.directory);
    // A certificate that does not even claim to be of this cluster is refused before anything is sent.
    let mismatch = stranger(ours, theirs, &files.cluster);
    refused(&mismatch, USAGE, &["client.pem", "is not for client"]);
    let wrong_authority = stranger(theirs, theirs, &other.cluster);
    refused(
        &wrong_authority,
        USAGE,
        &["refuses this client", "different CAs"],
    );
    let wrong_cluster = stranger(ours, ours, "1234");
    refused(&wrong_cluster, USAGE, &["client.pem", "is not for client"]);

    // Garbage on the port.
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
    for length in [1, 20, 1_200, 9_000] {
        let garbage: Vec<u8> = (0..length).map(|at| (at * 7 + length) as u8).collect();
        socket
            .send_to(&garbage, ("127.0.0.1", files.ports[0]))
            .expect("sent");
    }
    assert_eq!(files.client(&["get", "key"]).stdout, "value\n");
}
