//! Where a member of a cluster runs: here, or on a host at the other end of an ssh connection. Each verb is written once for
//! either.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::Context;
use rustix::fs::syncfs;
use rustix::process::{Pid, Signal, kill_process};
use synod_cluster::agent::protocol::Stopped;
use synod_cluster::collect::unpack;
use synod_cluster::host::Host;
use synod_cluster::replicas::Placed;
use synod_process::usage::Usage;

use crate::process::{END_MAX, Launch, Process, describe, is_killed};

/// The place of one member.
#[derive(Clone)]
pub enum Place {
    Here,
    Host(OnHost),
}

#[derive(Clone)]
pub struct OnHost {
    pub placed: Placed,
    /// Our own executable there: it starts programs, signals them and looks at them.
    pub agent: String,
}

/// What a member runs, with the paths of its place.
pub struct Program {
    /// For errors, such as `replica 1`.
    pub name: String,
    pub program: String,
    pub arguments: Vec<String>,
    /// The folder that a foreign server starts in. It prints into its log, and does not end with us by itself.
    pub directory: Option<PathBuf>,
}

/// A process that was started for a member.
pub struct Running {
    pub place: Place,
    pub process: Process,
}

/// What signals and questions go to, on a task of their own if need be.
#[derive(Clone)]
enum Target {
    Here(Pid),
    Host(OnHost),
}

/// How a process ended that was killed.
pub struct Killed {
    pub by_signal: bool,
    pub how: String,
}

impl Place {
    pub fn start(&self, program: &Program, log: &Path) -> anyhow::Result<Running> {
        let process = match self {
            Place::Here => Process::launch(program.launch(log))?,
            Place::Host(OnHost { placed, agent }) => {
                let cpus = placed.host().entry.cpus.as_ref().map(ToString::to_string);
                start_on(
                    placed.host(),
                    agent,
                    &placed.pid_file(),
                    cpus.as_deref(),
                    program,
                    log,
                )?
            }
        };
        Ok(Running {
            place: self.clone(),
            process,
        })
    }

    /// Brings what the member wrote into `data`, if it is elsewhere.
    pub async fn fetch(self, data: PathBuf) -> anyhow::Result<()> {
        const SCRIPT: &str = "cd \"$0\" && tar -cSf - -- \"$1\"";
        let Place::Host(OnHost { placed, .. }) = self else {
            return Ok(());
        };
        let words = [placed.folder.path(), &placed.name()].map(str::to_owned);
        unpack(&placed.folder, SCRIPT, &[&words[0], &words[1]], &data).await
    }

    /// Writes back what the file system of the member has in the page cache. Its data are at `here` if they are on this machine.
    pub async fn write_back(&self, here: PathBuf) -> anyhow::Result<()> {
        match self {
            Place::Here => {
                let unsynced = format!("{} cannot be synced", here.display());
                let sync = move || Ok::<_, std::io::Error>(syncfs(File::open(here)?)?);
                tokio::task::spawn_blocking(sync).await?.context(unsynced)
            }
            Place::Host(OnHost { placed, .. }) => {
                let words = ["sync", "-f", placed.folder.path()];
                placed.host().run(&words).await.map(drop)
            }
        }
    }

    /// Its data as a person finds them, which are at `here` if they are on this machine.
    pub fn data(&self, here: PathBuf) -> PathBuf {
        match self {
            Place::Here => here,
            Place::Host(OnHost { placed, .. }) => {
                let (folder, name) = (&placed.folder, placed.name());
                format!("{}:{}/{name}", folder.host.name(), folder.path()).into()
            }
        }
    }

    /// ` on host a`, or nothing.
    pub fn label(&self) -> String {
        match self {
            Place::Here => String::new(),
            Place::Host(OnHost { placed, .. }) => format!(" on host {}", placed.host().name()),
        }
    }
}

impl Program {
    /// On this machine.
    pub fn launch<'a>(&'a self, log: &'a Path) -> Launch<'a> {
        Launch {
            program: Path::new(&self.program),
            name: &self.name,
            arguments: &self.arguments,
            directory: self.directory.as_deref(),
            log,
            logs_stdout: self.directory.is_some(),
        }
    }
}

impl Running {
    fn target(&self) -> anyhow::Result<Target> {
        Ok(match &self.place {
            Place::Here => Target::Here(self.process.id()?),
            Place::Host(on_host) => Target::Host(on_host.clone()),
        })
    }

    /// The order to send `signal`, which nobody has to wait for here.
    pub fn signal(
        &self,
        signal: Signal,
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<Stopped>> + Send + use<>> {
        let target = self.target()?;
        Ok(async move { target.signal(signal).await })
    }

    /// What the kernel counts for it.
    pub fn usage(
        &self,
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<Usage>> + Send + use<>> {
        let target = self.target()?;
        Ok(async move { target.usage().await })
    }

    /// Waits for the end after a SIGKILL; `stopped` is what its sender saw.
    pub async fn reap(&mut self, stopped: Stopped) -> anyhow::Result<Killed> {
        let status = self.process.reap_within(END_MAX).await?;
        Ok(match self.place {
            Place::Here => Killed {
                by_signal: is_killed(status),
                how: describe(status),
            },
            // The connection has a status of its own.
            Place::Host(_) => Killed {
                by_signal: stopped == Stopped::Killed,
                how: match stopped {
                    Stopped::Killed => "signal 9".into(),
                    Stopped::ByItself => "itself".into(),
                    Stopped::NotRunning | Stopped::GoesOn => "something else".into(),
                },
            },
        })
    }

    /// SIGTERM, and SIGKILL if that is not enough. `None`: it ended by itself, and without an error if it `tells_errors` by
    /// its exit status.
    pub async fn terminate(&mut self, tells_errors: bool) -> anyhow::Result<Option<String>> {
        let is_good = |status: ExitStatus| status.success() || !tells_errors;
        let (is_clean, how) = match &self.place {
            Place::Here => {
                let ended = self.process.terminate().await?;
                let how = ended.map_or("it had to be killed".into(), describe);
                (ended.is_some_and(is_good), how)
            }
            Place::Host(OnHost { placed, agent }) => {
                let stopped = placed.end(agent, "term").await?;
                let status = self.process.reap_within(END_MAX).await?;
                let clean = stopped == Stopped::ByItself && is_good(status);
                (clean, describe(status))
            }
        };
        Ok((!is_clean).then(|| format!("{how}: {}", self.process.last_line())))
    }
}

impl Target {
    async fn signal(self, signal: Signal) -> anyhow::Result<Stopped> {
        match self {
            Target::Here(pid) => {
                kill_process(pid, signal).context("no signal can be sent")?;
                Ok(Stopped::GoesOn)
            }
            Target::Host(OnHost { placed, agent }) => match signal {
                Signal::KILL => placed.end(&agent, "kill").await,
                Signal::STOP | Signal::CONT => {
                    placed.halt(&agent, signal == Signal::STOP).await?;
                    Ok(Stopped::GoesOn)
                }
                other => anyhow::bail!("{other:?} is not sent to hosts"),
            },
        }
    }

    async fn usage(self) -> anyhow::Result<Usage> {
        match self {
            Target::Here(pid) => Usage::of(pid),
            Target::Host(OnHost { placed, agent }) => placed.usage(&agent).await,
        }
    }
}

/// Starts a program on a host; its stdout is to be read here.
pub fn start_on(
    host: &Host,
    agent: &str,
    pid_file: &str,
    cpus: Option<&str>,
    program: &Program,
    log: &Path,
) -> anyhow::Result<Process> {
    let words = agent_words(agent, pid_file, cpus, program)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Process::start_on(host, &words, &program.name, log)
}

/// The command line by which the agent on a host starts a program.
fn agent_words(
    agent: &str,
    pid_file: &str,
    cpus: Option<&str>,
    program: &Program,
) -> anyhow::Result<Vec<String>> {
    let mut words = vec![agent.to_owned(), "probe".to_owned()];
    match &program.directory {
        None => words.extend(["exec", "--pid-file", pid_file].map(str::to_owned)),
        Some(directory) => {
            let directory = directory.to_str();
            let directory = directory.context("a path of the host is not valid UTF-8")?;
            let guard = ["guard", "--pid-file", pid_file, "--directory", directory];
            words.extend(guard.map(str::to_owned));
        }
    }
    if let Some(cpus) = cpus {
        words.extend(["--cpus".to_owned(), cpus.to_owned()]);
    }
    words.push("--".to_owned());
    words.push(program.program.clone());
    words.extend(program.arguments.iter().cloned());
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_guarded_and_starts_where_its_files_are() {
        let server = Program {
            name: "server 2".into(),
            program: "/usr/bin/etcd".into(),
            arguments: vec!["--name=server-2".into()],
            directory: Some("/d/server-2/2".into()),
        };
        let words = agent_words("/d/bin/synod-1", "/d/replica-2.pid", None, &server).unwrap();
        assert_eq!(
            words.join(" "),
            "/d/bin/synod-1 probe guard --pid-file /d/replica-2.pid --directory /d/server-2/2 -- \
             /usr/bin/etcd --name=server-2"
        );
        let words = agent_words("s", "p", Some("0-3"), &server).unwrap();
        let expected = ["--cpus", "0-3", "--", "/usr/bin/etcd", "--name=server-2"];
        assert!(words.ends_with(&expected.map(str::to_owned)), "{words:?}");
    }

    #[tokio::test]
    async fn a_replica_that_fails_while_it_stops_is_told_with_status_and_last_line() {
        let folder = tempfile::tempdir().unwrap();
        let script =
            "trap 'echo no room >&2; exit 3' TERM; echo ready; while sleep 0.01; do :; done";
        let program = Program {
            name: "replica 1".into(),
            program: "sh".into(),
            arguments: vec!["-c".into(), script.into()],
            directory: None,
        };
        let log = folder.path().join("log");
        let mut running = Place::Here.start(&program, &log).unwrap();
        running.process.line().await.unwrap();
        let why = running.terminate(true).await.unwrap();
        assert_eq!(why.as_deref(), Some("exit code 3: no room"));
    }
}
