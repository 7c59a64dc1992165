//! `synod admin transfer`: leadership moves to another replica.

use std::time::Instant;

use serde_json::json;
use synod_engine::ids::ReplicaId;
use synod_node::client_failure::failed;
use synod_node::leadership::{self, Moved};
use synod_process::failure::usage;
use synod_process::output::say;
use synod_transport::{Client, ClientConfig};

use super::arguments::TransferArguments;

pub async fn run(config: &ClientConfig, wanted: &TransferArguments) -> anyhow::Result<()> {
    let to = wanted.to.map(ReplicaId);
    check_member(config, to)?;
    let client = Client::observe(config.clone()).map_err(failed)?;
    let until = Instant::now() + config.deadline;
    let moved = leadership::hand_over(&client, until, to, wanted.dry_run).await;
    client.close().await;
    say_result(wanted, &moved?)
}

/// Known to every client, so that a slip of the finger is told from a replica that is down.
fn check_member(config: &ClientConfig, to: Option<ReplicaId>) -> anyhow::Result<()> {
    let ids: Vec<ReplicaId> = config.replicas.iter().map(|(id, _)| *id).collect();
    match to {
        Some(to) if !ids.contains(&to) => {
            let known: Vec<String> = ids.iter().map(|id| id.0.to_string()).collect();
            let known = known.join(", ");
            Err(usage(format!(
                "--to {}: the known replicas are {known}",
                to.0
            )))
        }
        Some(_) | None => Ok(()),
    }
}

fn say_result(wanted: &TransferArguments, moved: &Moved) -> anyhow::Result<()> {
    let (leader, next) = (moved.leader.0, moved.next.0);
    let took_ms = moved.took.map(|took| took.as_millis() as u64);
    if wanted.json {
        let result = json!({
            "from": leader,
            "to": next,
            "dry_run": wanted.dry_run,
            "took_ms": took_ms,
        });
        say!("{result}")?;
        return Ok(());
    }
    match took_ms {
        _ if leader == next => say!("replica {next} leads already")?,
        Some(took_ms) => {
            say!("replica {next} leads, {took_ms} ms after replica {leader} was asked")?;
        }
        None => say!("replica {leader} leads, and would hand over to replica {next}")?,
    }
    Ok(())
}
