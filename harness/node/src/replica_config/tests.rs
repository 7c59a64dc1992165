//! What a replica file may say, and what is refused.

use synod_engine::config::Timers;
use synod_transport::{AuthorityKey, Cipher, make_certificates};

use super::*;

const GOOD: &str = r#"
cluster = "1f"
replica = 1
listen = "127.0.0.1:7001"
data = "data"
[peers]
1 = "127.0.0.1:7001"
2 = "127.0.0.1:7002"
3 = "127.0.0.1:7003"
[certificates]
ca = "ca.pem"
cert = "replica-1.pem"
key = "replica-1.key"
"#;

fn read(text: &str) -> Result<ReplicaConfig, String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("replica.toml");
    std::fs::write(&path, text).unwrap();
    ReplicaConfig::read(&path, "counter").map_err(|error| error.to_string())
}

#[test]
fn defaults_fill_what_is_left_out() {
    let settings = read(GOOD).unwrap();
    assert_eq!(settings.peers.len(), 2);
    assert_eq!(settings.engine.limits, Limits::default());
    assert_eq!(settings.engine.timers, Timers::default());
    assert!(settings.file.data.is_absolute());
}

#[test]
fn peers_may_have_names_and_listen_be_another_address() {
    let named = GOOD.replace("127.0.0.1:7002", "r2.example:7002");
    let settings = read(&named).unwrap();
    assert_eq!(settings.peers[0].1.to_string(), "r2.example:7002");
    for listen in ["0.0.0.0:7001", "[::]:7001"] {
        let elsewhere = named.replace(
            "listen = \"127.0.0.1:7001\"",
            &format!("listen = \"{listen}\""),
        );
        assert_eq!(read(&elsewhere).unwrap().file.listen.to_string(), listen);
    }
}

#[test]
fn what_a_trim_drops_is_recycled() {
    let recycled = |limits: &str| {
        let settings = read(&format!("{GOOD}{limits}")).unwrap();
        settings.storage.segments_recycled_max
    };
    assert_eq!(recycled(""), 64);
    assert_eq!(
        recycled("[limits]\nsnapshot_distance_bytes = 6442450944\n"),
        98
    );
    assert_eq!(recycled("[storage]\nsegments_recycled_max = 3\n"), 3);
}

#[test]
fn the_program_names_its_state_machine_and_the_file_may_confirm_it() {
    assert_eq!(
        read(GOOD).unwrap().storage.machine.to_string(),
        "\"counter\""
    );
    let named = |name: &str| GOOD.replace("data =", &format!("state_machine = \"{name}\"\ndata ="));
    assert!(read(&named("counter")).is_ok());
    let refused = read(&named("kv")).unwrap_err();
    assert!(
        refused.contains("this program has the state machine \"counter\""),
        "{refused}"
    );
    for bad in ["", "a b", "Counter", "more_than_eight"] {
        assert!(check_machine(bad, None).is_err(), "{bad}");
    }
}

#[test]
fn each_mistake_is_named_with_its_place() {
    let cases = [
        (format!("{GOOD}[limits]\nclients_max = 0\n"), "must be 1 to"),
        (
            GOOD.replace("listen", "lissen"),
            "replica.toml:4: unknown field `lissen`",
        ),
        (GOOD.replace("\"1f\"", "\"xx\""), "`xx` is not a cluster id"),
        (
            GOOD.replace("replica = 1\n", "replica = 4\n"),
            "[peers] must list every replica",
        ),
        (GOOD.replace("3 = ", "9 = "), "must be 1 to 3"),
        (GOOD.replace("3 = ", "x = "), "`x` is not a replica id"),
        (
            GOOD.replace("127.0.0.1:7002", "[::1]:7002"),
            "another address family than peer 2 at [::1]:7002: use listen = \"[::]:7001\"",
        ),
        (
            GOOD.replace("127.0.0.1:7002", "r 2:7002"),
            "replica.toml:8: 2 = \"r 2:7002\": `r 2` is neither",
        ),
        (
            GOOD.replace("127.0.0.1:7001\"\ndata", "nowhere\"\ndata"),
            "replica.toml:4: listen = \"nowhere\": expected an IP address of this machine and a port",
        ),
        (
            format!("{GOOD}[limits]\nbatch_bytes_max = 9999999\n"),
            "batch_bytes_max",
        ),
        (
            format!("{GOOD}[storage]\nsegment_bytes = 5000\n"),
            "segment_bytes = 5000",
        ),
        (
            format!("{GOOD}[storage]\nsegments_recycled_max = 5000\n"),
            "segments_recycled_max = 5000",
        ),
        (
            format!("{GOOD}[limits]\nsnapshot_distance_bytes = 5\n"),
            "snapshot_distance_bytes = 5",
        ),
        (
            format!("{GOOD}[limits]\nsnapshot_backlog_bytes_max = 99999999\n"),
            "snapshot_backlog_bytes_max = 99999999",
        ),
        (
            format!("{GOOD}[limits]\nsnapshot_step_bytes = 9999999\n"),
            "snapshot_step_bytes = 9999999",
        ),
    ];
    for (text, expected) in cases {
        let error = read(&text).expect_err(expected);
        assert!(error.contains(expected), "{error} lacks {expected}");
        assert!(!error.contains('\n'));
    }
}

/// The engine counts in nanoseconds.
#[test]
fn a_wrong_timer_is_named_as_in_the_file() {
    for (line, expected) in [
        (
            "linger_us = 30500",
            "linger_us = 30500: must be at most a heartbeat",
        ),
        ("lease_ms = 10001", "lease_ms = 10001: must be at most ten"),
        (
            "lease_margin_ms = 10001",
            "lease_margin_ms = 10001: must be at most ten",
        ),
        (
            "heartbeat_ms = 200",
            "election_timeout_ms = 300: must be at least three heartbeats",
        ),
    ] {
        let error = read(&format!("{GOOD}[timers]\n{line}\n")).expect_err(expected);
        assert!(error.contains(expected), "{error} lacks {expected}");
    }
}

#[test]
fn busy_polling_brings_a_longer_spin_unless_one_is_given() {
    for (keys, us, busy_poll) in [
        ("", 200, false),
        ("busy_poll = true", 1_000, true),
        ("busy_poll = true\nidle_spin_us = 50", 50, true),
    ] {
        let spin = read(&format!("{keys}{GOOD}")).unwrap().idle_spin();
        assert_eq!(spin, IdleSpin::new(Duration::from_micros(us), busy_poll));
    }
}

#[test]
fn the_cipher_of_the_file_is_that_of_its_connections() {
    let directory = tempfile::tempdir().unwrap();
    let kept = AuthorityKey::Kept;
    make_certificates(directory.path(), ClusterId(0x1f), &[ReplicaId(1)], kept).unwrap();
    let path = directory.path().join("replica.toml");
    for (line, expected) in [("", Cipher::Aegis), ("cipher = 'aes-gcm'", Cipher::AesGcm)] {
        std::fs::write(&path, format!("{GOOD}[transport]\n{line}")).unwrap();
        let config = ReplicaConfig::read(&path, "counter").unwrap();
        assert_eq!(config.identity().unwrap().cipher(), expected);
    }
}
