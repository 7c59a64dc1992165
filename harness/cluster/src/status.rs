//! `synod cluster status`: how every replica is, as its own host sees it.

use std::sync::Arc;

use serde_json::json;
use synod_engine::wire::client::ReplicaStatus;
use synod_node::status::{positions, role};
use synod_process::failure::describe;
use synod_process::output::say;
use synod_process::table::Table;

use crate::agent::protocol::ReplicaState;
use crate::folder::Executable;
use crate::inventory::Inventory;
use crate::replicas::{Placed, folder_name, install_everywhere, leader, only_ours, placed, states};
use crate::state::State;
use crate::{not_up, replica_hosts, with_reached};

pub async fn run(inventory: &Inventory, state: &State, json: bool) -> anyhow::Result<()> {
    let Some(started) = state.read()? else {
        return Err(not_up(inventory));
    };
    with_reached(inventory, &replica_hosts(inventory), async |fleet, mut errors| {
        let replicas = placed(fleet, inventory, &folder_name(inventory))?;
        let replicas = only_ours(replicas, &started.cluster, &mut errors).await;
        let executable = Arc::new(Executable::own()?);
        install_everywhere(&replicas, &executable).await;
        let states = states(&replicas, &executable).await;
        let leader = leader(&states).map(|replica| replica.id.0);
        let mut problems: Vec<String> = errors.iter().map(describe).collect();
        problems.extend(states.iter().filter_map(|(replica, state)| problem(replica, state)));
        if leader.is_none() {
            problems.push("no replica leads".into());
        }
        if json {
            let rows: Vec<_> = states.iter().map(|(replica, state)| row_json(replica, state)).collect();
            let report = json!({"name": started.name, "leader": leader, "replicas": rows, "problems": problems});
            say!("{}", serde_json::to_string_pretty(&report)?)?;
        } else {
            say!("{}", table(&states))?;
        }
        anyhow::ensure!(problems.is_empty(), "{}", problems.join("; "));
        Ok(())
    })
    .await
}

fn problem(replica: &Placed, state: &anyhow::Result<ReplicaState>) -> Option<String> {
    let host = replica.host().name();
    match state {
        Err(error) => Some(describe(error)),
        Ok(state) if state.pid.is_none() => Some(format!(
            "{}: `synod cluster restart {host}` starts it",
            replica.problem(state)?
        )),
        Ok(state) => replica.problem(state),
    }
}

fn row_json(replica: &Placed, state: &anyhow::Result<ReplicaState>) -> serde_json::Value {
    json!({
        "replica": replica.id.0,
        "host": replica.host().name(),
        "address": replica.address,
        "state": state.as_ref().ok(),
    })
}

fn table(states: &[(Placed, anyhow::Result<ReplicaState>)]) -> String {
    let mut table = Table::new(&[
        "replica",
        "host",
        "address",
        "process",
        "role",
        "ballot",
        "commit index",
        "applied",
    ]);
    for (replica, state) in states {
        let state = state.as_ref().ok();
        let status = state.and_then(|state| state.status.clone());
        let status = status.map(ReplicaStatus::from);
        let [ballot, commit_index, applied] = positions(status.as_ref());
        let process = match state {
            None => "unreachable".to_owned(),
            Some(state) => state
                .pid
                .map_or_else(|| "not running".to_owned(), |pid| pid.to_string()),
        };
        table.row(&[
            &replica.id.0.to_string(),
            replica.host().name(),
            &replica.address.to_string(),
            &process,
            role(status.as_ref()),
            &ballot,
            &commit_index,
            &applied,
        ]);
    }
    table.text()
}
