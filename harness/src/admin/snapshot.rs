//! `synod admin snapshot`: snapshots before they are due.

use std::time::{Duration, Instant};

use serde_json::json;
use synod_engine::ids::ReplicaId;
use synod_node::client_failure::failed;
use synod_node::metrics;
use synod_process::failure::Unanswered;
use synod_process::log::note;
use synod_process::output::say;
use synod_transport::{Client, ClientConfig};

use super::arguments::SnapshotArguments;

const POLL: Duration = Duration::from_millis(50);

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

/// Asks for a snapshot of all that the replica has applied by now, and waits for it.
async fn take(client: &Client, replica: ReplicaId, wait: Duration) -> anyhow::Result<Taken> {
    let began = Instant::now();
    let applied = client.status(replica).await.map_err(failed)?.applied.0;
    client.snapshot(replica).await.map_err(failed)?;
    loop {
        let status = client.status(replica).await.map_err(failed)?;
        let value = |metric| status.metrics.get(metric).unwrap_or(0);
        let slot = value(metrics::SNAPSHOT_SLOT);
        if slot >= applied {
            return Ok(Taken {
                slot,
                bytes: value(metrics::SNAPSHOT_BYTES),
                took: began.elapsed(),
            });
        }
        if began.elapsed() >= wait {
            let (id, seconds) = (replica.0, wait.as_secs());
            let why =
                format!("replica {id} has no new snapshot after {seconds} s: its log says why");
            return Err(Unanswered(why).into());
        }
        tokio::time::sleep(POLL).await;
    }
}
