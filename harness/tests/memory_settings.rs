//! The program starts itself again with settings for its memory, once, and a replica keeps its code in memory.

use std::process::Command;

use synod_process::memory_settings::KEEP;
use synod_transport::metrics::{PROCESS_MAJOR_FAULTS, PROCESS_MINOR_FAULTS};

use crate::common::{Files, directory};

const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";

/// Which of the two variables a replica has that was started with these.
fn variables_of_replica(given: &[(&str, &str)]) -> [bool; 2] {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let log = std::fs::File::create(files.log(1)).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.env_clear().envs(given.iter().copied());
    let replica = files.start_as(command, 1, true, log, |_| {});
    let path = format!("/proc/{}/environ", replica.id().as_raw_nonzero());
    let variables = std::fs::read_to_string(path).expect("it runs");
    assert_eq!(replica.stop(), Some(0));
    [KEEP.0, PURGE_DELAY].map(|name| variables.contains(name))
}

/// The C library may remove a setting each time. The second start must not depend on finding it.
#[test]
fn the_second_start_is_marked_and_a_marked_one_is_the_last() {
    assert_eq!(variables_of_replica(&[]), [true, true]);
    assert_eq!(variables_of_replica(&[KEEP]), [true, false]);
}

/// That is how a program gets another C library than its machine has.
#[test]
#[cfg(target_env = "gnu")]
fn it_can_be_started_through_the_dynamic_loader() {
    let maps = std::fs::read_to_string("/proc/self/maps").expect("the kernel tells");
    let loader = maps.split_whitespace().find(|word| word.contains("/ld-"));
    let mut command = Command::new(loader.expect("this test was loaded too"));
    command.env_clear();
    command.args([env!("CARGO_BIN_EXE_synod"), "--version"]);
    let output = command.output().expect("it starts");
    assert!(output.stdout.starts_with(b"synod"), "{output:?}");
}

#[test]
fn a_replica_reports_the_page_faults_that_the_kernel_has_counted() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    let path = format!("/proc/{}/stat", replica.id().as_raw_nonzero());
    // The fields are counted after the name of the program.
    for (metric, field) in [(PROCESS_MINOR_FAULTS, 7), (PROCESS_MAJOR_FAULTS, 9)] {
        let counted = || {
            let stat = std::fs::read_to_string(&path).expect("it runs");
            stat.rsplit_once(") ")?
                .1
                .split(' ')
                .nth(field)?
                .parse()
                .ok()
        };
        let found: [Option<u64>; 3] = [counted(), files.counter(1, metric), counted()];
        assert!(found[0].is_some() && found.is_sorted(), "{found:?}");
    }
    assert_eq!(replica.stop(), Some(0));
}

/// Which of the two happens depends on who runs the test.
#[test]
fn all_code_of_a_replica_is_locked_in_memory_or_its_log_has_the_remedy() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    let path = format!("/proc/{}/smaps", replica.id().as_raw_nonzero());
    let maps = std::fs::read_to_string(path).expect("it runs");
    assert_eq!(replica.stop(), Some(0));
    let (_, code) = maps.split_once(" r-xp ").expect("the program has code");
    let field = |name: &str| code.lines().find_map(|line| line.strip_prefix(name));
    let is_locked = field("VmFlags:").is_some_and(|flags| flags.contains(" lo "));
    let log = std::fs::read_to_string(files.log(1)).expect("a log");
    assert_ne!(is_locked, log.contains("`ulimit -l "), "{log}");
    if is_locked {
        assert_eq!(field("Rss:").map(str::trim), field("Size:").map(str::trim));
    }
}
