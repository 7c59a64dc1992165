//! What stands still under a replica, or behind it: its disk, and the reader of its log.

use std::cell::Cell;
use std::fs::File;
use std::io::{PipeReader, PipeWriter, Write, pipe};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::Context;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::retry_on_intr;
use rustix::time::Timespec;
use synod_engine::ids::ReplicaId;
use synod_node::metrics;
use synod_process::progress::counted;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::Effect;
use super::data::{answer_of, caught_up};
use crate::cluster::Cluster;
use crate::fault::Verb;
use crate::loop_disks::{SLOW_GOES, SLOW_STOPS, freeze};

/// Kept until it goes on.
pub enum Stall {
    Frozen {
        /// `None` if the replica did not answer.
        durable: Option<u64>,
    },
    /// Ends when it is told to, and says how often the disks stood still.
    Slow {
        over: Rc<Cell<bool>>,
        stops: JoinHandle<anyhow::Result<u64>>,
    },
    /// The log of the replica ends in this pipe, which is full.
    Log {
        reader: PipeReader,
        writer: PipeWriter,
    },
}

pub async fn begin(
    cluster: &mut Cluster<'_>,
    verb: Verb,
    ids: &[ReplicaId],
) -> anyhow::Result<Stall> {
    let first = *ids.first().context("there is a replica")?;
    match verb {
        Verb::Freeze => {
            cluster.freeze(ids, true)?;
            Ok(Stall::Frozen {
                durable: answer_of(cluster, first, metrics::WAL_DURABLE_LSN).await,
            })
        }
        Verb::SlowDisk => {
            let disks = ids.iter().map(|id| cluster.layout.frozen_path(*id));
            let over = Rc::new(Cell::new(false));
            let stops = slow_down(disks.collect(), Rc::clone(&over));
            Ok(Stall::Slow {
                over,
                stops: tokio::task::spawn_local(stops),
            })
        }
        Verb::BlockLog => {
            anyhow::ensure!(
                ids.len() == 1,
                "the log of one replica can be blocked at a time"
            );
            cluster.terminate(first).await?;
            let (reader, mut writer) = pipe().context("no pipe")?;
            fill(&mut writer)?;
            let log = writer.try_clone().context("a pipe can't be shared")?;
            cluster.start_logging_to(first, log.into()).await?;
            Ok(Stall::Log { reader, writer })
        }
        other => anyhow::bail!("nothing stands still by `{}`", other.name()),
    }
}

/// With `catches_up`, the effect is only complete when the replicas hold the same again.
pub async fn end(
    cluster: &mut Cluster<'_>,
    ids: &[ReplicaId],
    stall: Stall,
    catches_up: bool,
) -> anyhow::Result<Effect> {
    let first = *ids.first().context("there is a replica")?;
    let (stood_still, evidence) = match stall {
        Stall::Frozen { durable } => {
            // It answers all the time, but nothing more is durable.
            let now = answer_of(cluster, first, metrics::WAL_DURABLE_LSN).await;
            cluster.freeze(ids, false)?;
            match durable.zip(now) {
                Some((then, now)) => (
                    now == then,
                    format!("durable up to record {then} when it froze and {now} when it thawed"),
                ),
                None => (
                    false,
                    "it DID NOT ANSWER while its disk was frozen".to_owned(),
                ),
            }
        }
        Stall::Slow { over, stops } => {
            over.set(true);
            let stops = stops.await.context("a disk was slowed down no longer")??;
            (
                stops > 1,
                format!("it stood still {}", counted(stops, "time")),
            )
        }
        Stall::Log { reader, writer } => {
            let is_full = !is_writable(&writer)?;
            drop(writer);
            read_on(reader, &cluster.layout.replica_log(first))?;
            let did = if is_full {
                "took nothing all the time"
            } else {
                "was READ"
            };
            (is_full, format!("its log {did}"))
        }
    };
    if !catches_up {
        return Ok(Effect::new(stood_still, evidence));
    }
    let back = cluster.converge().await?;
    let evidence = format!("{evidence}; {}", caught_up(back));
    Ok(Effect::new(stood_still && back, evidence))
}

/// The disks take what has gathered, and stand still again, over and over.
async fn slow_down(disks: Vec<PathBuf>, over: Rc<Cell<bool>>) -> anyhow::Result<u64> {
    let mut stops = 0;
    while !over.get() {
        disks.iter().try_for_each(|disk| freeze(disk, true))?;
        sleep(SLOW_STOPS).await;
        disks.iter().try_for_each(|disk| freeze(disk, false))?;
        stops += 1;
        sleep(SLOW_GOES).await;
    }
    Ok(stops)
}

fn fill(writer: &mut PipeWriter) -> anyhow::Result<()> {
    let flags = fcntl_getfl(&*writer).context("no flags of a pipe")?;
    fcntl_setfl(&*writer, flags | OFlags::NONBLOCK).context("no flags of a pipe")?;
    while writer.write(&[b'\n'; 512]).is_ok() {}
    while writer.write(b"\n").is_ok() {}
    fcntl_setfl(&*writer, flags).context("no flags of a pipe")
}

fn is_writable(writer: &PipeWriter) -> anyhow::Result<bool> {
    let mut writable = [PollFd::new(writer, PollFlags::OUT)];
    let now = Timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    let ready = retry_on_intr(|| poll(&mut writable, Some(&now)));
    Ok(ready.context("a pipe can't be asked")? > 0)
}

/// From now on its lines reach its log, until it ends.
fn read_on(mut reader: PipeReader, log: &Path) -> anyhow::Result<()> {
    let file = File::options().create(true).append(true).open(log);
    let mut file = file.with_context(|| format!("{}: cannot be opened", log.display()))?;
    std::thread::spawn(move || std::io::copy(&mut reader, &mut file));
    Ok(())
}
