//! What goes wrong while a data directory or a backup is made is told, and leaves nothing in the way of the next attempt.

use std::ffi::OsStr;
use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

use crate::common::{Files, directory, run, wait_until};

#[test]
fn an_address_for_metrics_is_tried_before_the_directory_is_made() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    // This one is reserved for documents.
    files.configure("[metrics]\nlisten = \"192.0.2.1:9100\"\n");
    let config = files.config(1);
    for flag in ["--check-config", "--init"] {
        let refused = run(&["replica", flag, "--config", config.to_str().expect("utf-8")]);
        assert_eq!(refused.code, Some(2), "{flag}: {}", refused.stdout);
        assert!(refused.complaint().contains("[metrics] listen"), "{flag}");
        assert!(!files.data(1).exists());
    }
}

#[test]
fn a_log_that_meets_a_limit_on_file_sizes_stops_its_replica_with_the_remedy() {
    for bytes in [8_192, 10_000] {
        let directory = directory();
        let files = Files::make(directory.path(), 1);
        files.configure("[storage]\nsegment_bytes = 4194304\n");
        let mut replica = files.start(1, true);
        let limit = Rlimit {
            current: Some(bytes),
            maximum: getrlimit(Resource::Fsize).maximum,
        };
        prlimit(Some(replica.id()), Resource::Fsize, limit).expect("our child");
        wait_until("it goes on", || {
            files.client(&["--deadline-ms", "500", "put", "key", &"v".repeat(20_000)]);
            replica.has_ended()
        });
        assert_eq!(replica.ended(), Some(3));
        let said = std::fs::read_to_string(files.log(1)).expect("a log");
        assert!(said.contains("raise `ulimit -f`"), "{said}");
    }
}

#[test]
fn a_limit_on_file_sizes_is_told_and_leaves_no_part_of_a_backup() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let refuse = |arguments: &[&str], path: &OsStr| {
        let ended = Command::new("sh")
            .args(["-c", "ulimit -f 8 && exec \"$0\" \"$@\""])
            .arg(env!("CARGO_BIN_EXE_synod"))
            .args(arguments)
            .arg(path)
            .output()
            .expect("a shell");
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(2), "{arguments:?}: {said}");
        assert!(said.contains("raise `ulimit -f`"), "{said}");
    };
    refuse(&["replica", "--init", "--config"], files.config(1).as_ref());

    let _replica = files.start(1, true);
    let put = files.client(&["put", "key", &"v".repeat(50_000)]);
    assert_eq!(put.code, Some(0), "{}", put.stderr);
    assert_eq!(files.admin(&["snapshot", "1"]).code, Some(0));
    let (data, backups) = (files.data(1), crate::common::directory());
    let save = ["snapshot", "save", data.to_str().expect("utf-8")];
    refuse(&save, backups.path().join("backup").as_ref());
    assert_eq!(backups.path().read_dir().expect("a folder").count(), 0);
}
