//! After a clean stop a replica's log is known to its end: what is missing there is noticed, which after a crash nobody could
//! tell from a write that never came.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use crate::common::{Files, directory, run};

const PAGE: u64 = 4096;

/// Zeroes the last page that was written of the log: as if a disk had lost it.
fn lose_the_end(files: &Files) {
    let segments = std::fs::read_dir(files.data(1)).expect("its data directory");
    let mut segments: Vec<PathBuf> = segments
        .map(|entry| entry.expect("a file").path())
        .collect();
    segments.retain(|path| {
        path.file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"wal-"))
    });
    segments.sort();
    for path in segments.iter().rev() {
        let bytes = std::fs::read(path).expect("a segment");
        // One that was still being prepared has not even a header.
        let last = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64;
        // The first page is the header: nothing was written behind it.
        if last >= PAGE {
            let file = std::fs::OpenOptions::new()
                .write(true)
                .open(path)
                .expect("ours");
            file.write_all_at(&[0; PAGE as usize], last / PAGE * PAGE)
                .expect("written");
            return;
        }
    }
    panic!("nothing was written");
}

#[test]
fn what_a_log_lost_since_a_clean_stop_is_noticed() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let data = files.data(1);
    let data = data.to_str().expect("utf-8");
    let replica = files.start(1, true);
    for number in 0..3 {
        assert_eq!(
            files.client(&["put", &format!("k{number}"), "v"]).code,
            Some(0)
        );
    }
    assert_eq!(replica.stop(), Some(0));
    let whole = run(&["wal", "verify", data]);
    assert_eq!(whole.code, Some(0), "{}", whole.stderr);
    // It starts from there, and a crash leaves no word about the end.
    drop(files.start(1, false));
    let inspected = run(&["wal", "inspect", data]);
    assert!(
        inspected.stdout.contains("last stop    a crash"),
        "{}",
        inspected.stdout
    );
    assert_eq!(files.start(1, false).stop(), Some(0));
    lose_the_end(&files);
    let verified = run(&["wal", "verify", data]);
    assert_eq!(verified.code, Some(1));
    assert!(
        verified.complaint().contains("missing at the end"),
        "{}",
        verified.complaint()
    );
    let config = files.config(1);
    let started = run(&["replica", "--config", config.to_str().expect("utf-8")]);
    assert_eq!(started.code, Some(2));
    assert!(
        started.complaint().contains("--readmit"),
        "{}",
        started.complaint()
    );
}

#[test]
fn a_stop_that_cannot_be_recorded_is_told_with_its_cause() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    std::fs::create_dir(files.data(1).join("stopped.tmp")).expect("made");
    assert_eq!(replica.stop(), Some(0));
    let log = std::fs::read_to_string(files.log(1)).expect("its log");
    let told = |line: &str| line.contains("is not recorded") && line.contains("os error");
    assert!(log.lines().any(told), "{log}");
}
