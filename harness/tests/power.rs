//! Power cuts of real replicas, on simulated disks, which need FUSE. What such a disk may lose is tested without a mount in
//! `src/power/volume/tests.rs`, by the gate.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::time::Duration;

use crate::common::{Files, Finished, directory, one_at_a_time, run, synod, wait_until};
use rustix::process::{Pid, Signal, kill_process};

/// Runs a loaded cluster whose power fails, whatever becomes of it.
fn cut(flags: &[&str]) -> Finished {
    let _turn = one_at_a_time();
    let out = directory();
    let mut all = vec!["run", "--json", "--name", "test", "--out"];
    all.push(out.path().to_str().expect("utf-8"));
    all.extend(["--warmup", "0", "--outstanding", "64"]);
    all.extend_from_slice(flags);
    let finished = run(&all);
    assert!(!is_mounted(out.path()), "{}", finished.stderr);
    assert!(!out.path().join("test/data").exists(), "the data stays");
    finished
}

/// Whether anything is mounted below this folder.
fn is_mounted(folder: &Path) -> bool {
    let mounts = std::fs::read_to_string("/proc/self/mounts").expect("Linux");
    let folder = folder.canonicalize().expect("it is there");
    mounts.contains(folder.to_str().expect("utf-8"))
}

#[test]
#[ignore = "needs FUSE; see CONTRIBUTING.md"]
fn a_power_cut_loses_nothing_that_was_acknowledged() {
    // On FUSE, a direct write may be short, and the thread could not write its rest.
    for (backend, way) in [
        ("io_uring", "io_uring"),
        ("blocking", "blocking (page cache"),
    ] {
        let finished = cut(&[
            "--seconds",
            "6",
            "--backend",
            backend,
            "--fault",
            "power-cut all at 1s",
            "--fault",
            "power-cut leader at 3500ms",
        ]);
        let result = finished.json();
        for key in ["lost", "duplicated", "disordered", "diverged", "failed"] {
            assert_eq!(result[key], 0, "{key}: {result:#}");
        }
        let name = result["backend"].as_str().expect("text");
        assert!(name.starts_with(way), "{name}");
        assert_eq!(result["verification"]["power_cuts"], 2);
        let disks = result["faults"][0]["disks"].as_array().expect("a list");
        assert_eq!(disks.len(), 3, "{result:#}");
    }
}

/// The controls: without syncs, and without one of them, acknowledged commands are gone or the cluster does not come back.
#[test]
#[ignore = "needs FUSE; see CONTRIBUTING.md"]
fn a_missing_sync_is_found() {
    for control in [
        ["--durability", "none"],
        ["--skip-syncs", "wal-"],
        ["--skip-syncs", "directories"],
    ] {
        let found = (1..=6).any(|seed: u32| {
            let seed = seed.to_string();
            let mut flags = vec!["--seconds", "3", "--seed", &seed];
            flags.extend(["--fault", "power-cut all at 1500ms"]);
            flags.extend(control);
            cut(&flags).code == Some(1)
        });
        assert!(found, "{control:?}: six seeds, and nothing was lost");
    }
}

/// `synod disks` by itself, with one disk.
struct Disk {
    child: Child,
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
    mounted: PathBuf,
}

impl Disk {
    fn start(folder: &Path) -> Disk {
        let folder = folder.canonicalize().expect("it is there");
        let mounted = folder.join("disk");
        std::fs::create_dir(&mounted).expect("made");
        let config = folder.join("disks.toml");
        let text = format!(
            "seed = 1\n[disks.1]\nmounted = {mounted:?}\ncontents = {:?}\n",
            folder.join("contents")
        );
        std::fs::write(&config, text).expect("written");
        let mut child = synod()
            .args(["disks", "--config"])
            .arg(config)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let mut disk = Disk {
            stdin: child.stdin.take(),
            stdout: BufReader::new(child.stdout.take().expect("piped")),
            child,
            mounted,
        };
        assert!(disk.line().contains("ready"));
        disk
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("a line");
        line
    }

    /// After its only user was killed.
    fn cut(&mut self) -> String {
        let mut stdin = self.stdin.as_ref().expect("it runs");
        writeln!(stdin, r#"{{"order":"cut","replicas":[1]}}"#).expect("it listens");
        self.line()
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        drop(self.stdin.take());
        let _ = self.child.wait();
    }
}

/// The kernel's ring tells of a whole write where a FUSE file system took a part; ours takes no parts, but says nothing
/// about it. And `--init` makes every directory on the way durable, not the last one alone.
#[test]
#[ignore = "needs FUSE; see CONTRIBUTING.md"]
fn on_fuse_a_thread_writes_and_a_cut_after_init_leaves_a_replica() {
    let _turn = one_at_a_time();
    let out = directory();
    for round in 0..6 {
        let folder = out.path().join(round.to_string());
        std::fs::create_dir(&folder).expect("made");
        let mut disk = Disk::start(&folder);
        let files = Files::make(&folder, 1);
        let toml = std::fs::read_to_string(files.config(1)).expect("read");
        let toml = toml.replace("data = \"data-1\"", "data = \"disk/a/b/c\"");
        std::fs::write(files.config(1), toml).expect("written");
        let replica = files.start(1, true);
        // Its log has a thread of its own, which may be later than the line that it is ready.
        wait_until("the log says why no ring is used", || {
            let log = std::fs::read_to_string(files.log(1)).expect("a log");
            log.contains("it is a FUSE file system")
        });
        let put = files.repl("put colour blue\n");
        assert_eq!(put.code, Some(0), "{}", put.stderr);
        drop(replica);
        let lost = disk.cut();
        let replica = files.start(1, false);
        let got = files.repl("get colour\n");
        assert!(got.stdout.contains("blue"), "{lost}: {}", got.stdout);
        drop(replica);
    }
}

/// The two kinds of disks on top of each other, as `synod chaos` has them by default.
#[test]
#[ignore = "needs FUSE, root and loop devices; see CONTRIBUTING.md"]
fn disks_whose_power_fails_can_stand_still_as_well() {
    let _turn = one_at_a_time();
    let out = directory();
    let finished = run(&[
        "chaos",
        "--faults",
        "power-cut,frozen-disk",
        "--seconds",
        "16",
        "--seed",
        "3",
        "--json",
        "--out",
        out.path().to_str().expect("utf-8"),
    ]);
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    assert!(finished.json()["verification"]["power_cuts"].as_u64() > Some(0));
    assert!(!is_mounted(out.path()));
}

/// A run on simulated disks that lasts until the test ends it.
fn long_run(out: &Path, flags: &[&str]) -> Child {
    synod()
        .args(["run", "--seconds", "30", "--outstanding", "8"])
        .args(["--fault", "power-cut all at 20s", "--out"])
        .arg(out)
        .args(flags)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts")
}

fn pid(child: &Child) -> Pid {
    Pid::from_child(child)
}

#[test]
#[ignore = "needs FUSE; see CONTRIBUTING.md"]
fn nothing_stays_mounted_whoever_is_killed() {
    let _turn = one_at_a_time();
    let out = directory();
    // The run: its disks end with it.
    let mut child = long_run(out.path(), &["--name", "killed"]);
    wait_until("the disks are mounted", || is_mounted(out.path()));
    std::thread::sleep(Duration::from_secs(2));
    kill_process(pid(&child), Signal::KILL).expect("our child");
    child.wait().expect("our child");
    wait_until("the disks of a killed run go", || !is_mounted(out.path()));
    // The disks themselves: their guard is left.
    let folder = out.path().join("disks");
    std::fs::create_dir(&folder).expect("made");
    let disk = Disk::start(&folder);
    assert!(is_mounted(&disk.mounted));
    kill_process(pid(&disk.child), Signal::KILL).expect("our child");
    wait_until("killed disks go", || !is_mounted(&folder));
}

/// The replicas still have their files open when a run fails. Those files are the evidence.
#[test]
#[ignore = "needs FUSE; see CONTRIBUTING.md"]
fn a_run_that_ends_early_leaves_the_files_of_its_disks() {
    let _turn = one_at_a_time();
    let out = directory();
    let child = long_run(out.path(), &["--name", "ended", "--keep-data"]);
    let folder = out.path().join("ended");
    wait_until("the load begins", || folder.join("load.log").exists());
    kill_process(pid(&child), Signal::TERM).expect("our child");
    let stderr = child.wait_with_output().expect("our child").stderr;
    let stderr = String::from_utf8_lossy(&stderr);
    assert!(!is_mounted(out.path()), "{stderr}");
    for replica in 1..=3 {
        let files = std::fs::read_dir(folder.join(format!("data/replica-{replica}")));
        assert_ne!(files.map_or(0, Iterator::count), 0, "{stderr}");
    }
}

/// The simulated disks write to the frozen file system, so they can't end before it has thawed.
#[test]
#[ignore = "needs root, loop devices and FUSE; see CONTRIBUTING.md"]
fn a_run_that_would_end_a_replica_on_a_frozen_disk_ends_itself() {
    let _turn = one_at_a_time();
    for (first, second, why) in [
        ("freeze 1 at 1s for 15s", "kill 1 at 2s", "is frozen"),
        (
            "slow-disk 1 at 1s for 15s",
            "wipe 1 at 2s",
            "is slowed down",
        ),
    ] {
        let out = directory();
        let mut child = long_run(out.path(), &["--fault", first, "--fault", second]);
        wait_until("the run ends", || {
            child.try_wait().expect("our child").is_some()
        });
        let stderr = child.wait_with_output().expect("our child").stderr;
        let stderr = String::from_utf8_lossy(&stderr);
        assert!(
            stderr.contains(&format!("while its disk {why}")),
            "{stderr}"
        );
        assert!(!is_mounted(out.path()), "{stderr}");
    }
}
