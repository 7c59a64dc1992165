//! A child process: started, watched and ended by its id, in every path.
//!
//! It ends with us even if we are killed: it watches its stdin, whose other end only we hold. And it ends when its
//! handle is dropped, which covers every error and ctrl-C.

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use synod_cluster::answer::skip_to_mark;
use synod_cluster::host::Host;
use synod_node::stop::TERMINATE_MAX;
use synod_process::failure::{DiskFailed, EXIT_WAL_FAILED};
use synod_process::log::last_line;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

/// A process that outlives SIGKILL for so long waits for a disk.
pub const END_MAX: Duration = Duration::from_secs(60);
const END_POLL: Duration = Duration::from_millis(2);

pub struct Process {
    name: String,
    log: PathBuf,
    child: Child,
    /// Held here, because waiting for a child would close it, and closing it tells the child to end.
    stdin: ChildStdin,
    /// None if it is part of the log.
    stdout: Option<Lines<BufReader<ChildStdout>>>,
    /// A login shell may have printed something in front of it, which is to be skipped.
    noisy: bool,
}

/// A process to be.
pub struct Launch<'a> {
    pub program: &'a Path,
    /// For errors.
    pub name: &'a str,
    pub arguments: &'a [String],
    /// Where it starts, if not here.
    pub directory: Option<&'a Path>,
    /// What it prints to stderr is appended to this.
    pub log: &'a Path,
    /// Nobody reads what it prints to stdout: that is logged as well.
    pub logs_stdout: bool,
}

impl Process {
    /// Starts this same executable with `arguments`; what it logs is appended to `log`.
    pub fn start(name: &str, arguments: &[&str], log: &Path) -> anyhow::Result<Process> {
        let executable = std::env::current_exe().context("this executable has no path")?;
        let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
        Process::launch(Launch {
            program: &executable,
            name,
            arguments: &arguments,
            directory: None,
            log,
            logs_stdout: false,
        })
    }

    /// Starts a program whose log goes to `stderr`, and reaches `log` in some other way.
    pub fn start_logging_to(launch: Launch<'_>, stderr: OwnedFd) -> anyhow::Result<Process> {
        let mut command = Command::new(launch.program);
        command.args(launch.arguments);
        Process::spawn_with(
            command,
            launch.name,
            launch.log,
            Stdio::piped(),
            stderr.into(),
        )
    }

    pub fn launch(launch: Launch<'_>) -> anyhow::Result<Process> {
        let mut command = Command::new(launch.program);
        command.args(launch.arguments);
        if let Some(directory) = launch.directory {
            command.current_dir(directory);
        }
        Process::spawn(command, launch.name, launch.log, launch.logs_stdout)
    }

    /// Starts a command of a host; its stdout is to be read.
    pub fn start_on(
        host: &Host,
        words: &[&str],
        name: &str,
        log: &Path,
    ) -> anyhow::Result<Process> {
        let process = Process::spawn(host.command(words), name, log, false)?;
        Ok(Process {
            noisy: host.is_marked(),
            ..process
        })
    }

    fn spawn(
        command: Command,
        name: &str,
        log: &Path,
        logs_stdout: bool,
    ) -> anyhow::Result<Process> {
        let log_file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(log)
            .with_context(|| format!("{}: cannot be opened", log.display()))?;
        let stdout = match logs_stdout {
            true => log_file
                .try_clone()
                .context("a log can't be shared")?
                .into(),
            false => Stdio::piped(),
        };
        Process::spawn_with(command, name, log, stdout, log_file.into())
    }

    fn spawn_with(
        mut command: Command,
        name: &str,
        log: &Path,
        stdout: Stdio,
        stderr: Stdio,
    ) -> anyhow::Result<Process> {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(stdout)
            .stderr(stderr)
            .kill_on_drop(true)
            // A ctrl-C in the terminal is ours to handle, in our order.
            .process_group(0)
            .spawn()
            .with_context(|| format!("{name} cannot be started"))?;
        let stdin = child.stdin.take().context("no stdin")?;
        let stdout = child
            .stdout
            .take()
            .map(|stdout| BufReader::new(stdout).lines());
        Ok(Process {
            name: name.into(),
            log: log.into(),
            child,
            stdin,
            stdout,
            noisy: false,
        })
    }

    /// The next line that the process prints; `None` when it is at its end.
    pub async fn line(&mut self) -> anyhow::Result<Option<String>> {
        let stdout = self.stdout.as_mut().context("its output goes to its log")?;
        let line = async {
            // Once, and again if this was given up in the middle.
            if self.noisy {
                skip_to_mark(stdout.get_mut()).await?;
                self.noisy = false;
            }
            stdout.next_line().await
        };
        line.await
            .with_context(|| format!("{}: its output cannot be read", self.name))
    }

    /// Sends a line of JSON to its stdin. A process that has ended misses it, which is no error here: its output may still hold a
    /// result, and [`Process::end`] knows a better reason than a broken pipe.
    pub async fn send(&mut self, order: impl Serialize) {
        let line = serde_json::to_string(&order).expect("an order is plain data") + "\n";
        let _ = self.stdin.write_all(line.as_bytes()).await;
    }

    /// Why the process ended, once it did.
    pub async fn end(&mut self) -> anyhow::Error {
        let ended = self.child.wait().await;
        let status = match &ended {
            Ok(status) => describe(*status),
            Err(error) => error.to_string(),
        };
        // Its last line would read like a reason, but a process does not see SIGKILL coming.
        let reason = match ended.as_ref().is_ok_and(|status| is_killed(*status)) {
            true => "somebody killed it; if the kernel did so for lack of memory, `dmesg` says so"
                .into(),
            false => last_line(&self.log),
        };
        let why = format!("{} ended ({status}): {reason}", self.name);
        match ended.ok().and_then(|status| status.code()) {
            Some(code) if code == i32::from(EXIT_WAL_FAILED) => DiskFailed(why).into(),
            Some(_) | None => anyhow::anyhow!(why),
        }
    }

    /// Fails unless the process, which printed all it had to, ends without an error.
    pub async fn finish(&mut self) -> anyhow::Result<()> {
        match self.child.wait().await {
            Ok(status) if status.success() => Ok(()),
            Ok(_) | Err(_) => Err(self.end().await),
        }
    }

    /// Fails if the process is not running any more.
    pub async fn check(&mut self) -> anyhow::Result<()> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(_)) | Err(_) => Err(self.end().await),
        }
    }

    /// For callers that can't await the end. Blocks until then, or until the deadline.
    pub fn reap_blocking(&mut self, deadline: Instant) {
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(END_POLL);
        }
    }

    /// SIGKILL, without waiting for the end.
    pub fn kill(&self) -> anyhow::Result<()> {
        self.signal(Signal::KILL)
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Of its log.
    pub fn last_line(&self) -> String {
        last_line(&self.log)
    }

    /// Waits for the end.
    pub async fn reap(&mut self) -> anyhow::Result<ExitStatus> {
        self.child
            .wait()
            .await
            .with_context(|| format!("{}: its end is not known", self.name))
    }

    /// Waits for an end that was ordered. Its data may never be removable, but the results must not wait for that.
    pub async fn reap_within(&mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        let ended = tokio::time::timeout(limit, self.reap()).await;
        ended.unwrap_or_else(|_| {
            let (name, seconds) = (&self.name, limit.as_secs());
            let why = format!("{name} has not ended after {seconds} s: does its disk hang?");
            Err(DiskFailed(why).into())
        })
    }

    /// SIGTERM; SIGKILL if that is not enough. Returns its status if it ended by itself.
    pub async fn terminate(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        self.signal(Signal::TERM)?;
        match tokio::time::timeout(TERMINATE_MAX, self.child.wait()).await {
            Ok(status) => Ok(status.ok()),
            Err(_) => {
                self.kill()?;
                self.reap_within(END_MAX).await?;
                Ok(None)
            }
        }
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        kill_process(self.id()?, signal).with_context(|| format!("{}: no signal", self.name))
    }

    /// Fails if the process ended, because its id may be somebody else's by now.
    pub fn id(&self) -> anyhow::Result<Pid> {
        let id = self.child.id().and_then(|id| Pid::from_raw(id as i32));
        id.with_context(|| format!("{} ended already", self.name))
    }
}

pub fn is_killed(status: ExitStatus) -> bool {
    use std::os::unix::process::ExitStatusExt;
    status.signal() == Some(Signal::KILL.as_raw())
}

pub fn describe(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "no status".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Process {
        /// One that says nothing, and does not end by itself.
        pub fn asleep(folder: &Path) -> Process {
            Process::script(folder, "exec sleep 600", "")
        }

        /// A shell in `folder` that runs `script`, with `text` as `$0`.
        pub fn script(folder: &Path, script: &str, text: &str) -> Process {
            let launched = Process::launch(Launch {
                program: "sh".as_ref(),
                name: "the script",
                arguments: &["-c", script, text].map(str::to_owned),
                directory: Some(folder),
                log: &folder.join("log"),
                logs_stdout: false,
            });
            launched.unwrap()
        }
    }

    #[tokio::test]
    async fn a_process_that_does_not_end_is_given_up() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = Process::asleep(folder.path());
        let ended = process.reap_within(Duration::from_millis(1)).await;
        assert!(ended.is_err_and(|error| error.is::<DiskFailed>()));
    }
}
