//! A disk of its own for each replica, which can be made to stand still: ext4 on a loop device, and `fsfreeze`.
//!
//! Nothing of it outlives the run, not even a run that ends by SIGKILL: each disk has a guard, a shell that waits for
//! its stdin to close, and then thaws and unmounts it. The loop device goes with the mount, the image with the data.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use synod_process::child::{output_within, wait_within};
use synod_process::progress::Progress;

use crate::layout::Layout;
use crate::power::{is_installed, may_mount};

/// More than replicas write before snapshots let them drop it, also at full speed; the image is sparse.
const DISK_BYTES: u64 = 64 << 30;
const TOOLS: [&str; 4] = ["mkfs.ext4", "mount", "umount", "fsfreeze"];
/// They sync, so they hang if the disk below the images does. The run waits for them, and hears no signal meanwhile.
const TOOL_MAX: Duration = Duration::from_secs(120);
/// How a slow disk works: it takes what has gathered, and stands still again.
pub const SLOW_STOPS: Duration = Duration::from_millis(60);
pub const SLOW_GOES: Duration = Duration::from_millis(15);

/// Why disks of replicas cannot be made to stand still here, if so.
pub fn impossible() -> Option<String> {
    if !may_mount() {
        return Some("it needs root, for a file system of its own on a loop device".to_owned());
    }
    if !Path::new("/dev/loop-control").exists() {
        return Some("this machine has no loop devices (/dev/loop-control)".to_owned());
    }
    let missing = TOOLS.iter().find(|tool| !is_installed(tool))?;
    Some(format!("{missing} is not installed"))
}

/// The disks of a run.
pub struct Disks(Vec<Disk>);

struct Disk {
    path: PathBuf,
    guard: Child,
}

impl Disks {
    /// `below` the disks whose power can fail, if there are any: then the replicas write to those.
    pub fn make(layout: &Layout, below: bool, progress: &Progress) -> anyhow::Result<Disks> {
        let mut disks = Disks(Vec::new());
        progress.step("making a file system on a loop device for each replica");
        for (id, path) in layout.replica_directories() {
            let path = if below { layout.loop_folder(id) } else { path };
            let image = layout.data.join(format!("disk-{}.img", id.0));
            let file = std::fs::File::create(&image).and_then(|file| file.set_len(DISK_BYTES));
            file.with_context(|| format!("{} cannot be made", image.display()))?;
            std::fs::create_dir(&path)
                .with_context(|| format!("{} cannot be made", path.display()))?;
            // Nobody reads the journal of a new image, so it need not be written either.
            let lazily = ["-q", "-E", "lazy_journal_init=1"].map(Path::new);
            tool("mkfs.ext4", &[lazily[0], lazily[1], lazily[2], &image])?;
            tool(
                "mount",
                &[Path::new("-o"), Path::new("loop"), &image, &path],
            )?;
            // From here on somebody takes it away again.
            let guard = guard(&path).inspect_err(|_| {
                let _ = tool("umount", &[&path]);
            })?;
            disks.0.push(Disk { path, guard });
        }
        Ok(disks)
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        for disk in &mut self.0 {
            drop(disk.guard.stdin.take());
        }
        for disk in &mut self.0 {
            // It is never killed, since it may yet unmount the disk.
            if let Err(error) = wait_within(&mut disk.guard, TOOL_MAX) {
                tracing::warn!("{}: still mounted? {error}", disk.path.display());
            }
        }
    }
}

/// Ends when its stdin does, which the kernel closes whatever becomes of us. In a group of its own, so that no ctrl-C
/// ends it before.
fn guard(path: &Path) -> anyhow::Result<Child> {
    const SCRIPT: &str = "read -r _; fsfreeze --unfreeze \"$0\" 2>/dev/null; umount --lazy \"$0\"";
    Command::new("sh")
        .args(["-c", SCRIPT])
        .arg(path)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .context("the guard of a disk cannot be started")
}

/// Every write to the file system at this path waits from now on, or goes on.
pub fn freeze(path: &Path, frozen: bool) -> anyhow::Result<()> {
    let flag = if frozen { "--freeze" } else { "--unfreeze" };
    tool("fsfreeze", &[Path::new(flag), path])
}

fn tool(name: &str, arguments: &[&Path]) -> anyhow::Result<()> {
    // If Ctrl-C ended it, a sweep would record the run as failed and never repeat it.
    let output = output_within(
        Command::new(name).args(arguments).process_group(0),
        TOOL_MAX,
    );
    let output = output.with_context(|| format!("{name} failed"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "{name} failed: {}", stderr.trim());
    Ok(())
}
