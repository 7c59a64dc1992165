//! When real files bypass the page cache, and what happens where they can't.

use seccompiler::{SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompRule};
use synod_engine::seams::Wal;
use synod_storage::{BackendChoice, Config, DataDirectory, FileWal, OpenReport, init};

use crate::common::{History, accepted, read, settle};
use crate::files::{config, directory, refuse, reopen};

/// How many bytes devices have read meanwhile for `self` or `thread-self`. It is 0 if the kernel keeps no such account.
fn bytes_from_devices<T>(whose: &str, work: impl FnOnce() -> T) -> u64 {
    let so_far = || {
        let account = std::fs::read_to_string(format!("/proc/{whose}/io")).ok()?;
        let mut lines = account.lines();
        lines.find_map(|line| line.strip_prefix("read_bytes: ")?.parse::<u64>().ok())
    };
    let before = so_far().unwrap_or(0);
    work();
    so_far().unwrap_or(0) - before
}

fn with_a_hundred_slots(config: &Config) -> (FileWal, OpenReport) {
    init(config).unwrap();
    let (mut wal, report, _) = reopen(config);
    let mut history = History::default();
    for slot in 1..=100 {
        history.append(&mut wal, accepted(slot, 2_000));
    }
    wal.submit();
    settle(&mut wal, history.last());
    (wal, report)
}

/// Makes the kernel refuse direct access, as some file systems do.
fn refuse_direct() {
    fail_direct(libc::EINVAL);
}

fn fail_direct(errno: i32) {
    let direct = libc::O_DIRECT as u64;
    let has_flag = SeccompCmpOp::MaskedEq(direct);
    let condition = SeccompCondition::new(2, SeccompCmpArgLen::Dword, has_flag, direct).unwrap();
    let rule = SeccompRule::new(vec![condition]).unwrap();
    refuse(libc::SYS_openat, vec![rule], errno);
}

/// The reader has a thread of its own, so this is the account of the process. Other tests can only add to it.
#[test]
fn slots_for_a_peer_do_not_fill_the_page_cache() {
    let directory = directory();
    let config = config(directory.path(), BackendChoice::Auto);
    let (mut wal, report) = with_a_hundred_slots(&config);
    let is_counted = bytes_from_devices("thread-self", || {
        let segment = config.directory.join("wal-0000000000000001.seg");
        std::fs::read(segment).unwrap()
    }) > 0;
    let bytes = bytes_from_devices("self", || {
        assert_eq!(read(&mut wal, 1, 100, 1 << 20).values.len(), 100);
    });
    let is_direct = report.backend.contains("(direct");
    assert!(!is_direct || !is_counted || bytes >= 200_000, "{bytes}");
}

/// The page cache costs a copy and new memory for each write, and on a virtual machine the log may stand still for the latter.
#[test]
fn without_io_uring_the_log_bypasses_the_page_cache_too() {
    let write = |backend| {
        let directory = directory();
        let config = config(directory.path(), backend);
        let (_wal, report) = with_a_hundred_slots(&config);
        let segment = config.directory.join("wal-0000000000000001.seg");
        let bytes = bytes_from_devices("thread-self", || std::fs::read(segment).unwrap());
        (report.backend.contains("(direct"), bytes >= 200_000)
    };
    assert_eq!(write(BackendChoice::Blocking), write(BackendChoice::Auto));
}

#[test]
fn the_log_uses_the_page_cache_where_direct_writes_are_refused() {
    refuse_direct();
    let directory = directory();
    let config = config(directory.path(), BackendChoice::Auto);
    let (mut wal, report) = with_a_hundred_slots(&config);
    let backend = report.backend;
    assert!(backend.starts_with("blocking (page cache"), "{backend}");
    assert_eq!(read(&mut wal, 1, 100, 1 << 20).values.len(), 100);
    drop(wal);
    assert_eq!(reopen(&config).2.len(), 100);
}

/// The snapshots would go through the page cache for as long as the process lives, and nothing would tell.
#[test]
fn a_shortage_is_not_taken_for_a_lack_of_direct_writes() {
    let directory = directory();
    let config = config(directory.path(), BackendChoice::Auto);
    init(&config).unwrap();
    let data = DataDirectory::open(config).unwrap();
    fail_direct(libc::ENFILE);
    let error = data.open_snapshots().err().expect("the start fails");
    assert!(error.is_worth_repeating(), "{error}");
}

/// After a failed sync, the cache has pages that the disk has not. Through it, the second replay would read nothing from the device.
#[test]
fn a_replay_reads_the_disk_and_not_the_page_cache() {
    let directory = directory();
    let config = config(directory.path(), BackendChoice::Auto);
    let (wal, report) = with_a_hundred_slots(&config);
    drop(wal);
    let replay = || bytes_from_devices("thread-self", || reopen(&config));
    let first = replay();
    for is_direct in [true, false] {
        if !is_direct {
            refuse_direct();
        }
        let [_, second] = [replay(), replay()];
        assert!(
            !report.backend.contains("(direct") || second >= first / 2,
            "{first} bytes, then {second}; direct: {is_direct}"
        );
    }
}
