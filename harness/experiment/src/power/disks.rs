//! The run's handle on `synod disks`, the process that simulates the disks of its replicas.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use synod_process::child::wait_or_kill;
use synod_process::failure::usage;
use synod_process::log::last_line;
use synod_process::toml_file;
use tokio::sync::{Mutex, mpsc};

use super::serve::{DisksFile, Event, Order, Place};
use super::skipped::Skipped;
use crate::layout::Layout;
use synod_records::names;
use synod_records::power_cut::Loss;

/// Mounting and cutting take milliseconds; only a very slow machine needs more.
const ANSWER_MAX: Duration = Duration::from_secs(30);
const END_MAX: Duration = Duration::from_secs(30);
/// How long the replicas keep running once their disks fail, so that writes are in flight when they are killed.
const FAILS_FOR: Duration = Duration::from_millis(5);

/// File systems that lose what was not synced, each mounted where a replica has its data. Dropping this unmounts them, and
/// leaves their files as plain files in the same place.
pub struct PowerDisks {
    child: Child,
    /// The process ends when this is closed. The kernel closes it even if we are killed.
    stdin: Option<ChildStdin>,
    answers: Mutex<mpsc::Receiver<String>>,
    log: PathBuf,
}

/// The directory on a real disk that holds the durable contents of each replica's files.
pub fn contents(layout: &Layout) -> Vec<(ReplicaId, PathBuf)> {
    let ids = layout.addresses.iter().map(|(id, _)| *id);
    ids.map(|id| {
        let name = format!("contents-{}", id.0);
        (id, layout.disk_below(id).join(name))
    })
    .collect()
}

impl PowerDisks {
    /// Mounts a disk for each replica of the run, before any of them is started.
    pub async fn start(
        layout: &Layout,
        seed: u64,
        skipped: Option<Skipped>,
    ) -> anyhow::Result<PowerDisks> {
        if let Some(why) = super::impossible() {
            return Err(usage(format!("a power cut needs simulated disks: {why}")));
        }
        let mut disks = BTreeMap::new();
        let places = layout
            .replica_directories()
            .into_iter()
            .zip(contents(layout));
        for ((id, path), (_, contents)) in places {
            std::fs::create_dir(&path)
                .with_context(|| format!("{} cannot be made", path.display()))?;
            let place = Place {
                mounted: path,
                contents,
            };
            disks.insert(id.0.to_string(), place);
        }
        let config = layout.results.join(names::DISKS);
        let file = DisksFile {
            seed,
            skipped,
            disks,
        };
        toml_file::write(&config, &file)?;
        let disks = PowerDisks::spawn(&config, &layout.results.join(names::DISKS_LOG))?;
        match disks.answer().await? {
            Event::Ready => Ok(disks),
            Event::Refused { why } => Err(usage(format!(
                "a power cut needs simulated disks, which cannot be mounted: {why}; start a container with \
                 `--device /dev/fuse --cap-add SYS_ADMIN`"
            ))),
            other => anyhow::bail!("the disks answered {other:?} when they were started"),
        }
    }

    fn spawn(config: &Path, log: &Path) -> anyhow::Result<PowerDisks> {
        let executable = std::env::current_exe().context("this executable has no path")?;
        let file = std::fs::File::create(log).with_context(|| log.display().to_string())?;
        let mut child = Command::new(executable)
            .args(["disks", "--config"])
            .arg(config)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(file)
            // Not in our group, so that ctrl-C does not end the disks before the replicas.
            .process_group(0)
            .spawn()
            .context("the simulated disks cannot be started")?;
        let stdout = child.stdout.take().context("no stdout")?;
        let (sender, answers) = mpsc::channel(1);
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if sender.blocking_send(line).is_err() {
                    return;
                }
            }
        });
        Ok(PowerDisks {
            stdin: child.stdin.take(),
            child,
            answers: Mutex::new(answers),
            log: log.to_owned(),
        })
    }

    /// The power of these replicas begins to fail: from now on, nothing that they write is durable, and no sync returns.
    pub async fn fail(&self, victims: &[ReplicaId]) -> anyhow::Result<()> {
        let replicas = victims.iter().map(|id| id.0).collect();
        self.ask(&Order::Fail { replicas }).await?;
        tokio::time::sleep(FAILS_FOR).await;
        Ok(())
    }

    /// Answers the syncs that killed processes still wait for, so that these can end.
    pub async fn release(&self, victims: &[ReplicaId]) -> anyhow::Result<()> {
        let replicas = victims.iter().map(|id| id.0).collect();
        self.ask(&Order::Release { replicas }).await.map(|_| ())
    }

    /// Loses what was not synced, once the processes are gone. Returns what each disk lost.
    pub async fn cut(&self, victims: &[ReplicaId]) -> anyhow::Result<Vec<Loss>> {
        let replicas = victims.iter().map(|id| id.0).collect();
        match self.ask(&Order::Cut { replicas }).await? {
            Event::Cut { disks } => Ok(disks),
            other => anyhow::bail!("the disks answered {other:?}"),
        }
    }

    async fn ask(&self, order: &Order) -> anyhow::Result<Event> {
        let order = serde_json::to_string(order)?;
        let mut stdin = self
            .stdin
            .as_ref()
            .context("the simulated disks have stopped")?;
        // A line is shorter than what a pipe takes without blocking. If the process has ended, the wait for its answer says so.
        let _ = writeln!(stdin, "{order}");
        self.answer().await
    }

    async fn answer(&self) -> anyhow::Result<Event> {
        let mut answers = self.answers.lock().await;
        let line = tokio::time::timeout(ANSWER_MAX, answers.recv()).await;
        let line = line.context("the simulated disks do not answer")?;
        let line = line.with_context(|| self.ended())?;
        serde_json::from_str(&line).with_context(|| format!("the disks answered `{line}`"))
    }

    fn ended(&self) -> String {
        format!("the simulated disks ended: {}", last_line(&self.log))
    }
}

impl Drop for PowerDisks {
    fn drop(&mut self) {
        drop(self.stdin.take());
        match wait_or_kill(&mut self.child, END_MAX) {
            Ok(status) if status.success() => {}
            Ok(status) => tracing::warn!("{} ({status})", self.ended()),
            Err(error) => tracing::warn!("the program of the simulated disks was killed: {error}"),
        }
    }
}
