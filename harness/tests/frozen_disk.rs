//! A follower's disk that stands still: a file system on a loop device that `fsfreeze` stops, under real replicas. Needs
//! root; where that or a loop device is missing, a line says so and nothing is tested.

use std::io::Write;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use synod_node::metrics;

use crate::common::mount::{Mount, tool};
use crate::common::{Files, Replica, directory, one_at_a_time, run, synod, wait_until};

const REPLICAS: u8 = 5;
/// Its disk is the one that freezes.
const FROZEN: u8 = 5;
const DISK_BYTES: u64 = 2 << 30;
const WRITERS: usize = 6;
const VALUE_BYTES: usize = 60 << 10;
/// The load ends by itself after this long, whatever happens to the test.
const LOAD_MAX: Duration = Duration::from_secs(60);
/// The disk stands still until the others wrote so much, or for so long.
const WRITTEN_BYTES: u64 = 200 << 20;
const FROZEN_MAX: Duration = Duration::from_secs(20);
/// What a follower may gain meanwhile: the limit of what its disk owes (16 MiB), as values and as messages on their way,
/// a cache of 4 MiB, and slack for the allocator.
const GAIN_BYTES_MAX: u64 = 80 << 20;
const TABLES: &str = "[limits]\ncache_bytes_max = 4194304\nintake_bytes_max = 4194304\n";

/// A mounted file system of its own. Dropped, it goes on and goes away, whatever the test came to.
struct Disk(Mount);

impl Disk {
    fn make(directory: &Path) -> Result<Disk, String> {
        Mount::new(directory, &["mkfs.ext4", "-q"], DISK_BYTES).map(Disk)
    }

    fn freeze(&self, flag: &str) -> Result<(), String> {
        tool(&["fsfreeze", flag, self.0.path().to_str().expect("utf-8")])
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Frozen it can't be unmounted; thawed twice is no harm.
        let _ = self.freeze("--unfreeze");
    }
}

/// Clients that overwrite a key each, one command after the other, until told to stop.
struct Load {
    stop: Arc<AtomicBool>,
    writers: Vec<(Child, JoinHandle<()>)>,
}

impl Load {
    fn start(files: &Files) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let writers = (0..WRITERS).map(|writer| {
            let mut child = synod()
                .args(["client", "--config"])
                .arg(files.client_config())
                .arg("repl")
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .expect("the binary starts");
            let mut stdin = child.stdin.take().expect("piped");
            let (stop, started) = (stop.clone(), Instant::now());
            let feeding = std::thread::spawn(move || {
                let line = format!("put key-{writer} {}\n", "x".repeat(VALUE_BYTES));
                while !stop.load(Ordering::Relaxed)
                    && started.elapsed() < LOAD_MAX
                    && stdin.write_all(line.as_bytes()).is_ok()
                {}
            });
            (child, feeding)
        });
        Load {
            writers: writers.collect(),
            stop,
        }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for (mut child, feeding) in self.writers.drain(..) {
            let _ = child.kill();
            let _ = child.wait();
            let _ = feeding.join();
        }
    }
}

fn resident_bytes(replica: &Replica) -> u64 {
    let path = format!("/proc/{}/status", replica.id().as_raw_nonzero());
    let status = std::fs::read_to_string(path).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
    kib.and_then(|kib| kib.trim().parse::<u64>().ok())
        .expect("a size")
        * 1024
}

fn leader(files: &Files, except: &[u8]) -> Option<u8> {
    let status = files.status();
    (1..=REPLICAS)
        .filter(|id| !except.contains(id))
        .find(|id| status.counter(*id, metrics::LEADING) == Some(1))
}

/// Puts the data directory of a replica on the disk that can freeze.
fn move_to_disk(files: &Files, id: u8) {
    let toml = std::fs::read_to_string(files.config(id)).expect("written");
    let own = format!("data = \"data-{id}\"");
    let moved = toml.replace(&own, "data = \"disk/data\"");
    assert_ne!(toml, moved);
    std::fs::write(files.config(id), moved).expect("written");
}

/// Starts all, the last one on the disk that can freeze, and sees to it that another one leads.
fn start(files: &Files) -> Vec<Option<Replica>> {
    move_to_disk(files, FROZEN);
    let mut replicas: Vec<Option<Replica>> =
        (1..FROZEN).map(|id| Some(files.start(id, true))).collect();
    wait_until("nobody leads", || leader(files, &[]).is_some());
    replicas.push(Some(files.start(FROZEN, true)));
    replicas
}

#[test]
#[ignore = "needs root and loop devices; see CONTRIBUTING.md"]
fn a_frozen_disk_of_a_follower_costs_bounded_memory_and_the_others_nothing() {
    let _turn = one_at_a_time();
    let directory = directory();
    let disk = Disk::make(directory.path()).expect("a disk that can freeze");
    let files = Files::make(directory.path(), REPLICAS);
    files.configure(TABLES);
    let mut replicas = start(&files);
    let first = leader(&files, &[FROZEN]).expect("one leads");
    let applied = |id: u8| files.counter(id, metrics::APPLIED).unwrap_or(0);
    wait_until("it does not catch up", || {
        applied(FROZEN) + 1 >= applied(first)
    });

    let load = Load::start(&files);
    let written_by = |id: u8| files.counter(id, metrics::WAL_BYTES).unwrap_or(0);
    wait_until("no load", || written_by(FROZEN) > 30 << 20);
    let frozen = |replicas: &[Option<Replica>]| {
        resident_bytes(replicas[usize::from(FROZEN) - 1].as_ref().expect("it runs"))
    };
    let (before, written_before) = (frozen(&replicas), written_by(first));
    disk.freeze("--freeze").expect("it froze");
    let frozen_at = Instant::now();
    let written = || written_by(first) - written_before;
    let mut peak = before;
    while written() < WRITTEN_BYTES && frozen_at.elapsed() < FROZEN_MAX {
        peak = peak.max(frozen(&replicas));
    }
    let (written, gained) = (written(), peak.saturating_sub(before));
    println!(
        "{} MiB written beside a disk that stood still for {:.1} s, {} MiB gained by its replica, {} MiB resident",
        written >> 20,
        frozen_at.elapsed().as_secs_f64(),
        gained >> 20,
        peak >> 20
    );
    assert!(
        written > 2 * GAIN_BYTES_MAX,
        "only {written} bytes were written beside it"
    );
    assert!(gained <= GAIN_BYTES_MAX, "{gained} bytes were gained");
    assert!(
        peak <= files.budget_bytes(FROZEN),
        "{peak} is over the budget"
    );
    assert!(
        files.counter(FROZEN, metrics::LSN_APPENDED) > files.counter(FROZEN, metrics::LSN_DURABLE)
    );

    // The leader dies while the disk still stands.
    drop(replicas[usize::from(first) - 1].take());
    let killed_at = Instant::now();
    let mut second = None;
    while second.is_none() && killed_at.elapsed() < Duration::from_secs(30) {
        second = leader(&files, &[first, FROZEN]);
    }
    let took = killed_at.elapsed();
    println!("{second:?} leads after {:.2} s", took.as_secs_f64());
    let second = second.expect("nobody leads any more");
    // An election takes half a second; the rest is for the machine, and for asking with a process each time.
    assert!(took < Duration::from_secs(6), "{took:?} without a leader");

    disk.freeze("--unfreeze").expect("it thawed");
    drop(load);
    wait_until("it never catches up", || applied(FROZEN) >= applied(second));
    let status = files.status();
    let hash = |id| status.of(id).expect("it answers").state_hash;
    assert_eq!(hash(FROZEN), hash(second));
    drop(replicas);
    drop(disk);
}

#[test]
#[ignore = "needs root and loop devices; see CONTRIBUTING.md"]
fn a_replica_that_is_stopped_says_that_it_waits_for_its_disk() {
    let directory = directory();
    let disk = Disk::make(directory.path()).expect("a disk that can freeze");
    let files = Files::make(directory.path(), 1);
    move_to_disk(&files, 1);
    let replica = files.start(1, true);
    assert_eq!(files.client(&["put", "k", "v"]).code, Some(0));
    disk.freeze("--freeze").expect("it froze");
    std::thread::scope(|scope| {
        let stopping = scope.spawn(|| replica.stop());
        let (said, has_ended) = (log_with_notice(&files, 1), stopping.is_finished());
        disk.freeze("--unfreeze").expect("it thawed");
        assert!(said.contains("waits for its disk") && !has_ended, "{said}");
        assert_eq!(stopping.join().expect("it ends"), Some(0));
    });
}

#[test]
#[ignore = "needs root and loop devices; see CONTRIBUTING.md"]
fn a_replica_that_fails_says_why_and_closes_its_links_before_it_waits_for_its_disk() {
    let _turn = one_at_a_time();
    let directory = directory();
    let disk = Disk::make(directory.path()).expect("a disk that can freeze");
    let files = Files::make(directory.path(), REPLICAS);
    let mut replicas = start(&files);
    let id = FROZEN.to_string();
    wait_until("it has no vote", || {
        files.counter(FROZEN, metrics::APPLIED) > Some(0)
            && files.admin(&["remove", &id, "--dry-run"]).code == Some(0)
    });
    disk.freeze("--freeze").expect("it froze");
    let removal = files.admin(&["remove", &id]);
    let said = log_with_notice(&files, FROZEN);
    let peer_said = std::fs::read_to_string(files.log(1)).expect("its log");
    disk.freeze("--unfreeze").expect("it thawed");
    assert_eq!(removal.code, Some(0), "{}", removal.stderr);
    assert!(said.contains("was removed from the cluster"), "{said}");
    assert!(said.contains("waits for its disk"), "{said}");
    let closed = format!("the link to replica {FROZEN} broke: closed");
    assert!(peer_said.contains(&closed), "{peer_said}");
    let removed = replicas.pop().flatten().expect("it was started");
    assert_eq!(removed.ended(), Some(2));
}

/// The log of a replica, once it says that it waits for its disk or has had enough time for that.
fn log_with_notice(files: &Files, id: u8) -> String {
    let since = Instant::now();
    loop {
        let log = std::fs::read_to_string(files.log(id)).expect("its log");
        if log.contains("waits for its disk") || since.elapsed() >= FROZEN_MAX {
            return log;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The same as a fault of `synod run`, which makes the disks itself.
#[test]
#[ignore = "needs root and loop devices; see CONTRIBUTING.md"]
fn a_run_freezes_the_disk_of_a_follower_and_nobody_waits() {
    let _turn = one_at_a_time();
    let out = directory();
    let finished = run(&[
        "run",
        "--json",
        "--name",
        "test",
        "--out",
        out.path().to_str().expect("utf-8"),
        "--rate",
        "1000",
        "--seconds",
        "6",
        "--warmup",
        "1",
        "--fault",
        "freeze follower at 2s for 2s",
    ]);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    let result = finished.json();
    assert_eq!(result["ok"], true);
    let fault = &result["faults"][0];
    assert_eq!(fault["kind"], "freeze-follower");
    let stood_ms = fault["ended_at_ms"].as_u64().expect("thawed")
        - fault["began_at_ms"].as_u64().expect("frozen");
    assert!(stood_ms >= 2_000, "{stood_ms}");
    // A gap of less than 5 ms is not recorded.
    let gap_ms = fault["gap_ms"].as_f64().unwrap_or_default();
    println!("the longest gap beside it: {gap_ms} ms");
    assert!(gap_ms < stood_ms as f64, "somebody waited for the disk");
    let mounts = std::fs::read_to_string("/proc/mounts").expect("proc is mounted");
    let out = out.path().to_str().expect("utf-8");
    assert!(!mounts.contains(out), "a disk stays mounted: {mounts}");
}
