//! `synod admin snapshot`: snapshots before they are due.

use std::time::{Duration, Instant};

use serde_json::json;
use synod_engine::ids::{ReplicaId, Slot};
use synod_engine::wire::client::ReplicaStatus;
use synod_node::client_failure::failed;
use synod_node::metrics;
use synod_process::failure::Unanswered;
use synod_process::log::note;
use synod_process::output::say;
use synod_transport::{Client, ClientConfig};
use tokio::time::timeout;

use super::arguments::SnapshotArguments;

const POLL: Duration = Duration::from_millis(50);
/// The operator is told of a leader or a replica that takes longer.
const PATIENCE: Duration = Duration::from_secs(3);

struct Taken {
    slot: u64,
    bytes: u64,
    took: Duration,
}

pub async fn run(config: &ClientConfig, wanted: &SnapshotArguments) -> anyhow::Result<()> {
    let listed = config.replicas.iter().map(|(replica, _)| *replica);
    let replicas: Vec<ReplicaId> = match wanted.ids.is_empty() {
        true => listed.collect(),
        false => wanted.ids.iter().copied().map(ReplicaId).collect(),
    };
    let client = Client::observe(config.clone()).map_err(failed)?;
    let mut failure = None;
    // One after the other: each costs its replica some time.
    for replica in replicas {
        let taken = match take(&client, replica, Duration::from_secs(wanted.wait)).await {
            Ok(taken) => taken,
            // The others still take theirs. The last failure is that of the command.
            Err(error) => {
                if let Some(earlier) = failure.replace(error) {
                    note!("{earlier:#}");
                }
                continue;
            }
        };
        let (slot, bytes, took_ms) = (taken.slot, taken.bytes, taken.took.as_millis() as u64);
        let replica = replica.0;
        match wanted.json {
            true => say!(
                "{}",
                json!({"replica": replica, "slot": slot, "bytes": bytes, "took_ms": took_ms})
            )?,
            false => say!(
                "replica {replica} has a snapshot after slot {slot}: {bytes} bytes, after {took_ms} ms"
            )?,
        }
    }
    client.close().await;
    failure.map_or(Ok(()), Err)
}

/// Asks for a snapshot of all that was acknowledged by now, and waits for it.
async fn take(client: &Client, replica: ReplicaId, wait: Duration) -> anyhow::Result<Taken> {
    let first = caught_up(client, replica, wait).await?;
    let (began, id) = (Instant::now(), replica.0);
    let (mut asked_after, mut is_told) = (None, false);
    loop {
        let status = client.status(replica).await.map_err(failed)?;
        let value = |metric| status.metrics.get(metric).unwrap_or(0);
        let slot = value(metrics::SNAPSHOT_SLOT);
        if slot >= first.applied.0 {
            return Ok(Taken {
                slot,
                bytes: value(metrics::SNAPSHOT_BYTES),
                took: began.elapsed(),
            });
        }
        // The first failure may be that of a snapshot which was under way before.
        anyhow::ensure!(
            failed_writes(&status) <= failed_writes(&first) + 1,
            "replica {id} could not write its snapshot: its log says why"
        );
        // A failure ends the request, and a restart forgets it.
        let setbacks = Some((
            value(metrics::SNAPSHOTS_FAILED),
            client.counters().reconnects,
        ));
        if status.applied >= first.applied && asked_after != setbacks {
            asked_after = setbacks;
            client.snapshot(replica).await.map_err(failed)?;
        }
        if began.elapsed() >= wait {
            let seconds = wait.as_secs();
            let why =
                format!("replica {id} has no new snapshot after {seconds} s: its log says why");
            return Err(Unanswered(why).into());
        }
        if began.elapsed() >= PATIENCE && !std::mem::replace(&mut is_told, true) {
            note!(
                "waiting for replica {id} to write its snapshot, at most {} s",
                wait.as_secs()
            );
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Snapshots that failed for another reason than that commands outran them, which ends with the burst.
fn failed_writes(status: &ReplicaStatus) -> u64 {
    let value = |metric| status.metrics.get(metric).unwrap_or(0);
    value(metrics::SNAPSHOTS_FAILED).saturating_sub(value(metrics::SNAPSHOTS_OVER_LIMIT))
}

/// The status of a replica once it has applied what the leader has now. Otherwise a backup could lack any amount of data, unnoticed.
async fn caught_up(
    client: &Client,
    replica: ReplicaId,
    wait: Duration,
) -> anyhow::Result<ReplicaStatus> {
    let (began, id) = (Instant::now(), replica.0);
    let mut status = client.status(replica).await.map_err(failed)?;
    let Ok(wanted) = timeout(PATIENCE, applied_by_leader(client)).await else {
        note!("no leader answers, so replica {id} may lack commands that were acknowledged");
        return Ok(status);
    };
    let mut is_told = false;
    while status.applied < wanted {
        let why = format!(
            "replica {id} has come to slot {}, and the leader to slot {}",
            status.applied.0, wanted.0
        );
        if began.elapsed() >= wait {
            return Err(Unanswered(format!(
                "{why}: wait longer, or take the snapshot at another replica"
            ))
            .into());
        }
        if began.elapsed() >= PATIENCE && !std::mem::replace(&mut is_told, true) {
            note!("waiting: {why}");
        }
        tokio::time::sleep(POLL).await;
        status = client.status(replica).await.map_err(failed)?;
    }
    Ok(status)
}

/// Followers may still name a leader that has died or was restarted.
async fn applied_by_leader(client: &Client) -> Slot {
    loop {
        if let Some(leader) = client.leader()
            && let Ok(Ok(status)) = timeout(PATIENCE / 3, client.status(leader)).await
            && status.leading
        {
            return status.applied;
        }
        client.inquire();
        tokio::time::sleep(POLL).await;
    }
}
