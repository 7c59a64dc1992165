//! Faults that cost a replica data: it has to get back from the others what it lost.

use std::time::Duration;

use anyhow::Context;
use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::VoterRequest;
use synod_node::metrics::{self, Metric};
use synod_process::failure::{EXIT_USAGE, EXIT_WAL_FAILED};
use synod_process::random::Random;
use tokio::time::{Instant, sleep, timeout};

use super::{Effect, POLL, WATCH, damage};
use crate::cluster::Cluster;
use crate::fault::Verb;
use crate::process::describe;

/// A replica whose disk is full notices at its next write.
const FULL_MAX: Duration = Duration::from_secs(5);
/// What a replica may still write into one file: less than a segment, more than its log has by then.
const FULL_BYTES: u64 = 512 * 1_024;
/// A replica stays away no longer than this. Cut off from each other, the others trim nothing.
const AWAY_MAX: Duration = Duration::from_secs(15);
/// A corruption waits this long for records that are needed.
const OUTRUN_MAX: Duration = Duration::from_secs(1);
/// Peers that can be reached know within this time that a replica is not new.
const REFUSED_MAX: Duration = Duration::from_secs(20);

/// Kept until the replica returns.
pub enum DataFault {
    /// The replica runs on unharmed, and why.
    None(&'static str),
    /// It stopped with this in its log.
    DiskFull(String),
    /// Where bytes flipped; `None`: the WAL was too short.
    Corrupted(Option<String>),
    Outdated(Instant),
    Wiped,
    /// To be started as if it were new.
    Reinitialised,
    /// No member any more.
    Removed,
}

/// Waits until the others have what the replica is about to lose. Returns why the fault can't begin, if they never do.
pub async fn prepare(
    cluster: &mut Cluster<'_>,
    verb: Verb,
    id: ReplicaId,
) -> anyhow::Result<Option<&'static str>> {
    if verb != Verb::FillDisk && !cluster.converge().await? {
        return Ok(Some(
            "the replicas never held the same state, each with its vote",
        ));
    }
    if verb == Verb::Corrupt {
        outrun_snapshot(cluster, id).await;
    }
    Ok(None)
}

/// Follows [`prepare`].
pub async fn begin(
    cluster: &mut Cluster<'_>,
    verb: Verb,
    id: ReplicaId,
    mut random: Random,
) -> anyhow::Result<DataFault> {
    Ok(match verb {
        Verb::FillDisk => fill_disk(cluster, id).await?,
        Verb::Outdate => {
            let at = Instant::now();
            cluster.kill(&[id]).await?;
            DataFault::Outdated(at)
        }
        Verb::Corrupt => {
            cluster.terminate(id).await?;
            let data = cluster.layout.replica_data(id);
            let flipped = damage::flip(&data, random.next_u64())?;
            if flipped.is_some() {
                cluster.damaged.insert(id);
            }
            DataFault::Corrupted(flipped)
        }
        Verb::Remove => {
            cluster.remove_member(id).await?;
            empty(cluster, id)?;
            DataFault::Removed
        }
        Verb::Wipe | Verb::Reinit => {
            cluster.terminate(id).await?;
            empty(cluster, id)?;
            match verb {
                Verb::Wipe => DataFault::Wiped,
                _ => DataFault::Reinitialised,
            }
        }
        other => anyhow::bail!("`{}` costs no data", other.name()),
    })
}

pub async fn end(
    cluster: &mut Cluster<'_>,
    id: ReplicaId,
    fault: DataFault,
) -> anyhow::Result<Effect> {
    match fault {
        DataFault::None(why) => Ok(Effect::new(false, why)),
        DataFault::DiskFull(last_line) => {
            cluster.restart(&[id]).await?;
            let evidence = format!("ended with exit code {EXIT_WAL_FAILED}: {last_line}");
            Ok(Effect::new(true, evidence))
        }
        DataFault::Corrupted(flipped) => {
            cluster.restart(&[id]).await?;
            let repaired = cluster.converge().await?;
            Ok(match flipped {
                Some(place) => Effect::new(repaired, format!("{place}; {}", caught_up(repaired))),
                None => Effect::new(false, "its WAL was too short"),
            })
        }
        DataFault::Outdated(since) => return_outdated(cluster, id, since).await,
        DataFault::Wiped => {
            cluster.start_with(id, &["--readmit"]).await?;
            let back = cluster.converge().await?;
            let evidence = format!("its data was removed; {}", caught_up(back));
            Ok(Effect::new(back, evidence))
        }
        DataFault::Removed => {
            cluster.start_with(id, &["--readmit"]).await?;
            cluster.change_members(VoterRequest::Add(id)).await?;
            let back = cluster.converge().await?;
            let evidence = format!("removed, and added again; {}", caught_up(back));
            Ok(Effect::new(back, evidence))
        }
        DataFault::Reinitialised => {
            refuse(cluster, id).await?;
            empty(cluster, id)?;
            cluster.start_with(id, &["--readmit"]).await?;
            let back = cluster.converge().await?;
            let refused = format!("refused with exit code {EXIT_USAGE}, then readmitted");
            Ok(Effect::new(back, format!("{refused}; {}", caught_up(back))))
        }
    }
}

/// Waits a little until the replica's log has more than its tail beyond its last snapshot.
async fn outrun_snapshot(cluster: &Cluster<'_>, id: ReplicaId) {
    let since = Instant::now();
    while since.elapsed() < OUTRUN_MAX {
        let chosen = counter_of(cluster, id, metrics::COMMIT_INDEX).await;
        let covered = counter_of(cluster, id, metrics::SNAPSHOT_SLOT).await;
        if chosen > covered + damage::TAIL_GROUPS as u64 {
            return;
        }
        sleep(POLL).await;
    }
}

/// The replica's files may not grow beyond a limit (RLIMIT_FSIZE, which any process may set for its own children), and every
/// write there fails with EFBIG. That is how a full disk looks to it: the WAL can neither fill its segment nor prepare
/// another one. It must stop rather than go on.
async fn fill_disk(cluster: &mut Cluster<'_>, id: ReplicaId) -> anyhow::Result<DataFault> {
    let process = cluster.process(id)?;
    let pid = process.id()?;
    let limit = Rlimit {
        current: Some(FULL_BYTES),
        maximum: getrlimit(Resource::Fsize).maximum,
    };
    let before = prlimit(Some(pid), Resource::Fsize, limit).context("no limit can be set")?;
    let Ok(end) = timeout(FULL_MAX, process.reap()).await else {
        prlimit(Some(pid), Resource::Fsize, before).context("the limit cannot be lifted")?;
        return Ok(DataFault::None("it wrote nothing beyond the limit"));
    };
    let (end, last_line) = (end?, process.last_line());
    cluster.up.borrow_mut().remove(&id);
    anyhow::ensure!(
        end.code() == Some(i32::from(EXIT_WAL_FAILED)),
        "replica {} ended with {} on a full disk, not with exit code {EXIT_WAL_FAILED}: {last_line}",
        id.0,
        describe(end)
    );
    Ok(DataFault::DiskFull(last_line))
}

/// What it lacks when it returns is nowhere any more but in snapshots.
async fn return_outdated(
    cluster: &mut Cluster<'_>,
    id: ReplicaId,
    since: Instant,
) -> anyhow::Result<Effect> {
    // By now the others have gone on from all that it had.
    let passed = of_others(cluster, id, metrics::COMMIT_INDEX).await;
    let passed = passed.into_iter().max().unwrap_or(0);
    let mut beyond = false;
    while !beyond && since.elapsed() < AWAY_MAX {
        sleep(WATCH).await;
        let floors = of_others(cluster, id, metrics::TRIM_FLOOR).await;
        beyond = floors.into_iter().all(|floor| floor > passed);
    }
    let away_ms = since.elapsed().as_millis();
    cluster.restart(&[id]).await?;
    let back = cluster.converge().await?;
    let installed = answer_of(cluster, id, metrics::SNAPSHOTS_INSTALLED).await;
    let how = match (beyond, installed) {
        (false, _) => "the others still had what it lacked",
        (true, None) => "it does not answer",
        (true, Some(0)) => "no snapshot was installed",
        (true, Some(_)) => "a snapshot was installed",
    };
    Ok(Effect::new(
        beyond && back && installed > Some(0),
        format!("down for {away_ms} ms; {how}; {}", caught_up(back)),
    ))
}

/// What an operator does who takes an empty disk for a new replica. Its vote would lose what it had acknowledged, so its peers
/// have to refuse it.
async fn refuse(cluster: &mut Cluster<'_>, id: ReplicaId) -> anyhow::Result<()> {
    cluster.start_with(id, &["--init"]).await?;
    let process = cluster.process(id)?;
    let Ok(end) = timeout(REFUSED_MAX, process.reap()).await else {
        anyhow::bail!(
            "replica {} was started with --init on a disk that had been emptied, and nobody refused it for {} s",
            id.0,
            REFUSED_MAX.as_secs()
        );
    };
    let (end, last_line) = (end?, process.last_line());
    cluster.up.borrow_mut().remove(&id);
    anyhow::ensure!(
        end.code() == Some(i32::from(EXIT_USAGE)) && last_line.contains("--readmit"),
        "replica {} was started with --init on a disk that had been emptied, and ended with {} instead of exit code \
         {EXIT_USAGE} and the remedy: {last_line}",
        id.0,
        describe(end)
    );
    Ok(())
}

fn empty(cluster: &mut Cluster<'_>, id: ReplicaId) -> anyhow::Result<()> {
    cluster.damaged.remove(id);
    let data = cluster.layout.replica_data(id);
    damage::empty(&data, &cluster.layout.lost_data(id))
        .with_context(|| format!("{} cannot be emptied", data.display()))
}

/// Whether a replica holds what the others do.
pub fn caught_up(back: bool) -> &'static str {
    match back {
        true => "it caught up",
        false => "it DID NOT CATCH UP",
    }
}

async fn of_others(cluster: &Cluster<'_>, id: ReplicaId, metric: &Metric) -> Vec<u64> {
    let mut values = Vec::new();
    for other in cluster.ids().into_iter().filter(|other| *other != id) {
        values.push(counter_of(cluster, other, metric).await);
    }
    values
}

/// Zero for whoever does not answer. Only for waits that have a time limit.
async fn counter_of(cluster: &Cluster<'_>, id: ReplicaId, metric: &Metric) -> u64 {
    answer_of(cluster, id, metric).await.unwrap_or(0)
}

/// `None` if the replica does not answer.
pub async fn answer_of(cluster: &Cluster<'_>, id: ReplicaId, metric: &Metric) -> Option<u64> {
    let statuses = cluster.observer.statuses(&[id]).await.ok()?;
    statuses.get(&id)?.metrics.get(metric)
}
