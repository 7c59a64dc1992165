//! Replicas go from one release to the next while clients work.

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::common::{Files, Replica, SMALL_SEGMENTS, directory, synod, wait_until};

/// Each replica of `former` ends and starts again as a new one, the leader last. Returns what a load saw meanwhile.
fn upgraded(files: &Files, former: impl Fn() -> Command, prepare: impl FnOnce()) -> Value {
    let begin = |id: u8| {
        let log = std::fs::File::create(files.log(id)).expect("a file");
        files.start_as(former(), id, true, log, |_| {})
    };
    let mut replicas: Vec<(u8, Replica)> = (1..=3).map(|id| (id, begin(id))).collect();
    let leader = files.leader();
    let out = directory();
    let progress = out.path().join("progress.txt");
    let load = synod()
        .args([
            "load",
            &format!("synod://{}", files.client_config().display()),
        ])
        .args(["--rate", "500", "--clients", "8", "--reads", "0.5"])
        .args([
            "--warmup",
            "0",
            "--seconds",
            "3600",
            "--check",
            "linearizable",
        ])
        .args(["--json", "--name", "upgrade", "--out"])
        .arg(out.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(std::fs::File::create(&progress).expect("a file"))
        .spawn()
        .expect("the binary starts");
    // It writes its keys first. On a slow machine, the upgrade would be over by then.
    wait_until("the load does not begin", || {
        std::fs::read_to_string(&progress).is_ok_and(|text| text.contains("measuring"))
    });
    prepare();
    replicas.sort_by_key(|(id, _)| *id == leader);
    let upgraded: Vec<Replica> = replicas
        .into_iter()
        .map(|(id, replica)| {
            wait_until("nobody could lead instead", || {
                files.admin(&["transfer", "--dry-run"]).code == Some(0)
            });
            assert_eq!(replica.stop(), Some(0));
            files.start(id, false)
        })
        .collect();
    wait_until("the new ones do not work", || {
        files.client(&["put", "after", "all"]).code == Some(0)
    });
    let id = rustix::process::Pid::from_child(&load);
    rustix::process::kill_process(id, rustix::process::Signal::INT).expect("our child");
    let output = load.wait_with_output().expect("our child");
    drop(upgraded);
    serde_json::from_slice(&output.stdout).expect("a result")
}

fn expect_nothing_lost(result: &Value) {
    assert_eq!(result["failed"], 0, "{result:#}");
    assert_eq!(result["lost"], 0, "{result:#}");
    assert_eq!(result["history"]["linearizable"], true, "{result:#}");
    assert!(result["acknowledged"].as_u64() > Some(0), "{result:#}");
}

/// What a release does that speaks the version before is the same as what the former release does.
#[test]
fn replicas_are_upgraded_one_after_the_other_while_clients_work() {
    let folder = directory();
    let files = Files::make(folder.path(), 3);
    let version = synod_transport::PROTOCOL_VERSION_MIN;
    // Leaders then ask for relays, also of those who don't know what that is.
    let relays = "[timers]\nrelay_queue_us = 0\n[limits]\nrelay_bytes_per_s_min = 1\n";
    let tables = format!("{relays}{SMALL_SEGMENTS}");
    files.configure(&format!("[transport]\nprotocol_max = {version}\n{tables}"));
    let result = upgraded(&files, synod, || files.configure(&tables));
    expect_nothing_lost(&result);
}

/// The former release itself, and back to it: nothing on disk has changed either.
#[test]
#[ignore = "needs the former release: SYNOD_FORMER names its binary"]
fn the_former_release_is_upgraded() {
    let former = std::env::var("SYNOD_FORMER").expect("SYNOD_FORMER names the binary");
    let folder = directory();
    let files = Files::make(folder.path(), 3);
    let result = upgraded(&files, || Command::new(&former), || {});
    println!("{result:#}");
    expect_nothing_lost(&result);
}
