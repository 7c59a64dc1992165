//! What the kernel counts for a process, the same for every system under test.

use std::sync::Once;

use anyhow::Context;
use rustix::process::Pid;
use serde::{Deserialize, Serialize};
use synod_engine::metrics::Readings;

use crate::proc_fs::{Stat, kibibytes, value};

synod_engine::define_metrics! {
    /// What the process wrote to the disk, or to the page cache on its way there.
    DISK_WRITTEN_BYTES: Counter, Bytes;
}

/// Since the process began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// User and system time, to a tick of the kernel. That of children counts when they have ended: Redis rewrites its log in one.
    pub cpu_us: u64,
    /// Sent to the disk, or on its way there from the page cache. `None` where the kernel does not tell.
    pub disk_bytes_written: Option<u64>,
}

impl Usage {
    pub fn of(process: Pid) -> anyhow::Result<Usage> {
        let pid = process.as_raw_nonzero().get();
        let stat = Stat::of(pid).with_context(|| format!("process {pid} has ended"))?;
        let ticks = stat.cpu_ticks + stat.children_ticks;
        Ok(Usage {
            cpu_us: ticks * 1_000_000 / rustix::param::clock_ticks_per_second(),
            disk_bytes_written: written_bytes(&format!("/proc/{pid}/io")),
        })
    }

    /// Adds what the process has written to its metrics, if that is known.
    pub fn note_written(&self, metrics: &mut Readings) {
        if let Some(bytes) = self.disk_bytes_written {
            metrics.set(DISK_WRITTEN_BYTES, bytes);
        }
    }
}

/// Some kernels lack that file, and only root may read that of a program with file capabilities.
fn written_bytes(path: &str) -> Option<u64> {
    static WARNING: Once = Once::new();
    let io = std::fs::read_to_string(path).inspect_err(|error| {
        WARNING.call_once(|| {
            tracing::warn!("{path}: {error}, so the bytes that go to the disk are not counted");
        });
    });
    value(&io.ok()?, "write_bytes")?.parse().ok()
}

/// Resident memory of a process, if there is one.
pub fn memory_bytes(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    kibibytes(&status, "VmRSS")
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_kernel_that_counts_no_writes_is_no_reason_to_fail() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap().to_owned();
        std::fs::write(&path, "wchar: 9\nwrite_bytes: 4096\n").unwrap();
        assert_eq!(written_bytes(&path), Some(4_096));
        drop(file);
        assert_eq!(written_bytes(&path), None);
    }

    #[test]
    fn the_time_of_children_that_have_ended_counts() {
        // The child works until the kernel has charged it ten ticks.
        let script = "(until read -r s < /proc/self/stat; set -- $s; [ $((${14} + ${15})) -ge 10 ]; do :; done); echo; read -r x";
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).stdin(Stdio::piped());
        let mut parent = shell.stdout(Stdio::piped()).spawn().unwrap();
        let said = parent.stdout.as_mut().unwrap();
        said.read_exact(&mut [0]).unwrap();
        let usage = Usage::of(Pid::from_child(&parent)).unwrap();
        parent.wait().unwrap();
        let ticks = usage.cpu_us * rustix::param::clock_ticks_per_second() / 1_000_000;
        assert!(ticks >= 10, "{ticks}");
    }
}
