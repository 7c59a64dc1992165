//! Which process a program is, told so that a process id that was given again is never mistaken for it.

use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use serde::{Deserialize, Serialize};
use synod_process::proc_fs::Stat;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PidFile {
    pub pid: i32,
    /// Clock ticks from the boot to the start of the process (`proc_pid_stat(5)`, field 22).
    started_ticks: u64,
    /// Process ids and ticks begin anew with each boot.
    boot: String,
    /// The systemd unit that it runs in.
    pub unit: Option<String>,
}

impl PidFile {
    /// Of this process; `exec` keeps it true.
    pub fn of_self(unit: Option<String>) -> anyhow::Result<PidFile> {
        let pid = rustix::process::getpid().as_raw_nonzero().get();
        let started_ticks = started_ticks(pid).context("/proc/self/stat cannot be read")?;
        Ok(PidFile {
            pid,
            started_ticks,
            boot: boot()?,
            unit,
        })
    }

    pub fn write(&self, path: &Path) -> anyhow::Result<()> {
        std::fs::write(path, serde_json::to_string(self)?)
            .with_context(|| format!("{}: cannot be written", path.display()))
    }

    /// `None` if there is no such file, or a full disk or a loss of power has left it empty: nothing runs.
    pub fn read(path: &Path) -> anyhow::Result<Option<PidFile>> {
        let text = match std::fs::read_to_string(path) {
            Ok(text) if text.is_empty() => return Ok(None),
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).with_context(|| path.display().to_string()),
        };
        let file = serde_json::from_str(&text)
            .with_context(|| format!("{}: is no file of a process", path.display()))?;
        Ok(Some(file))
    }

    /// A handle of the process, if it still runs. What is done with the handle reaches this process or none.
    pub fn open(&self) -> anyhow::Result<Option<OwnedFd>> {
        if self.boot != boot()? {
            return Ok(None);
        }
        let Some(handle) = handle_of(self.pid)? else {
            return Ok(None);
        };
        // Looked at with the handle held: from now on the id can't be given to another.
        let same = started_ticks(self.pid) == Some(self.started_ticks);
        Ok((same && !ends_within(&handle, Duration::ZERO)?).then_some(handle))
    }

    pub fn is_running(&self) -> anyhow::Result<bool> {
        Ok(self.open()?.is_some())
    }
}

/// `None` if there is no such process.
pub fn handle_of(pid: i32) -> anyhow::Result<Option<OwnedFd>> {
    let id = Pid::from_raw(pid).context("a process id is not zero")?;
    unless_gone(pidfd_open(id, PidfdFlags::empty())).with_context(|| {
        format!("cannot tell whether process {pid} is running: that needs pidfd_open (Linux 5.3)")
    })
}

/// A handle becomes readable when the last thread of its process ends. `/proc` shows the process as ended with the first one,
/// although another may still wait for a disk, with all files open and locked.
pub fn ends_within(handle: &OwnedFd, max: Duration) -> anyhow::Result<bool> {
    let began = Instant::now();
    let ready = retry_on_intr(|| {
        let left = max.saturating_sub(began.elapsed());
        let timeout = Timespec {
            tv_sec: left.as_secs() as i64,
            tv_nsec: i64::from(left.subsec_nanos()),
        };
        poll(&mut [PollFd::new(handle, PollFlags::IN)], Some(&timeout))
    });
    Ok(ready.context("the process cannot be watched")? > 0)
}

/// The data of a process that is gone may be removed, so no other error must look like that.
fn unless_gone<T>(opened: Result<T, Errno>) -> Result<Option<T>, Errno> {
    match opened {
        // With the last two, the id now belongs to a thread.
        Err(Errno::SRCH | Errno::INVAL | Errno::NOENT) => Ok(None),
        other => other.map(Some),
    }
}

fn boot() -> anyhow::Result<String> {
    let text =
        std::fs::read_to_string("/proc/sys/kernel/random/boot_id").context("the boot has no id")?;
    Ok(text.trim().to_owned())
}

/// `None` if there is no such process.
fn started_ticks(pid: i32) -> Option<u64> {
    Stat::of(pid).map(|stat| stat.started_ticks)
}

#[cfg(test)]
pub(super) mod tests {
    use std::process::{Child, Command};

    use super::*;

    /// Starts a program in `directory` whose first thread ends while another one goes on. Rust needs `cc` to link.
    pub fn half_ended(directory: &Path) -> Child {
        const SOURCE: &str = "#include <pthread.h>\n#include <unistd.h>\n\
            void *linger(void *none) { sleep(600); return none; }\n\
            int main(void) { pthread_t other; pthread_create(&other, 0, linger, 0); pthread_exit(0); }";
        let (source, program) = (directory.join("half.c"), directory.join("half"));
        std::fs::write(&source, SOURCE).unwrap();
        let mut compiler = Command::new("cc");
        compiler.arg("-pthread").arg(source).arg("-o").arg(&program);
        assert!(compiler.status().unwrap().success());
        let child = Command::new(program).spawn().unwrap();
        while Stat::of(child.id() as i32).unwrap().state != 'Z' {
            std::thread::sleep(Duration::from_millis(1));
        }
        child
    }

    #[test]
    fn a_reused_id_is_another_process() {
        let file = PidFile::of_self(None).unwrap();
        assert!(file.is_running().unwrap());
        let mut older = file.clone();
        older.started_ticks -= 1;
        assert!(!older.is_running().unwrap(), "the same id at another time");
        let mut other_boot = file.clone();
        other_boot.boot = "another".into();
        assert!(!other_boot.is_running().unwrap());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pid");
        assert_eq!(PidFile::read(&path).unwrap(), None);
        std::fs::write(&path, "").unwrap();
        assert_eq!(PidFile::read(&path).unwrap(), None);
        file.write(&path).unwrap();
        assert_eq!(PidFile::read(&path).unwrap(), Some(file));
    }

    #[test]
    fn a_process_ends_with_its_last_thread_although_nobody_has_waited_for_it() {
        let directory = tempfile::tempdir().unwrap();
        let mut child = half_ended(directory.path());
        let pid = child.id() as i32;
        let file = PidFile {
            pid,
            started_ticks: started_ticks(pid).unwrap(),
            ..PidFile::of_self(None).unwrap()
        };
        let handle = file.open().unwrap();
        child.kill().unwrap();
        let handle = handle.expect("it was still running");
        assert!(ends_within(&handle, Duration::from_secs(600)).unwrap());
        assert!(!file.is_running().unwrap());
        child.wait().unwrap();
    }

    #[test]
    fn a_refusal_by_the_kernel_does_not_mean_that_the_process_has_ended() {
        assert!(handle_of(i32::MAX).unwrap().is_none());
        for error in [Errno::NOSYS, Errno::PERM, Errno::MFILE] {
            assert_eq!(unless_gone::<()>(Err(error)), Err(error));
        }
    }
}
