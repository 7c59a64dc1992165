//! `synod cluster up`, `kill`, `restart` and `down`.

use std::sync::Arc;

use serde_json::json;
use synod_node::certificates::draw_cluster;
use synod_process::failure::{describe, usage};
use synod_process::output::say;
use synod_process::progress::counted;

use crate::agent::protocol::Stopped;
use crate::arguments::UpArguments;
use crate::fleet::{Fleet, all, each};
use crate::folder::{Executable, Folder};
use crate::install::Installation;
use crate::inventory::{Inventory, LEADER};
use crate::replicas::{
    Placed, folder_name, install_everywhere, placed, remaining, wait_for_leader,
};
use crate::state::{Started, State, replica_table};
use crate::{not_up, replica_hosts, with};

pub async fn up(
    inventory: &Inventory,
    state: &State,
    arguments: &UpArguments,
    json: bool,
) -> anyhow::Result<()> {
    if state.read()?.is_some() {
        let folder = state.folder().display();
        return Err(usage(format!(
            "cluster `{}` is up already ({folder}): see status, or take it down",
            inventory.name
        )));
    }
    // It is held during the clean-up too, which would otherwise remove what a later `up` has made.
    let mut lock = None;
    let leader = with(inventory, &replica_hosts(inventory), async |fleet| {
        lock = Some(state.begin()?);
        let started = state.make(inventory, draw_cluster()?, arguments)?;
        let leader = bring_up(fleet, inventory, state, &started).await?;
        state.write(&started)?;
        fleet.keep();
        Ok(leader)
    })
    .await;
    let leader = match leader {
        Ok(leader) => leader,
        Err(error) => {
            if lock.is_some() {
                state.remove()?;
            }
            return Err(error);
        }
    };
    let client = state.folder().join("client.toml");
    if json {
        return say!(
            "{}",
            json!({"name": inventory.name, "replicas": replica_table(inventory), "leader": leader.id.0, "client": client})
        );
    }
    say!(
        "{} up; replica {} on host {} leads",
        counted(inventory.replicas.len() as u64, "replica"),
        leader.id.0,
        leader.host().name()
    )?;
    say!("synod client --config {} …", client.display())
}

async fn bring_up(
    fleet: &Fleet,
    inventory: &Inventory,
    state: &State,
    started: &Started,
) -> anyhow::Result<Placed> {
    let name = folder_name(inventory);
    let replicas = placed(fleet, inventory, &name)?;
    let executable = Arc::new(Executable::own()?);
    let mut installs = Vec::new();
    for (index, host) in fleet.connected() {
        let here: Vec<Placed> = replicas
            .iter()
            .filter(|replica| replica.host_index == index)
            .cloned()
            .collect();
        let folder = Folder::of(&host, &name)?;
        // Known before it is there, so that an interruption removes it.
        fleet.begin(&folder);
        installs.push((folder, here));
    }
    let made = each(installs, |(folder, here)| {
        Installation::new(folder, here, state, started, &executable).make()
    });
    all(made.await)?;
    let starts = replicas
        .iter()
        .map(|replica| (replica.clone(), executable.path_in(&replica.folder)));
    let cluster = inventory.name.clone();
    let starts = each(starts.collect(), |(replica, path)| {
        let cluster = cluster.clone();
        async move { replica.start(&path, &cluster, &["--init"]).await }
    });
    all(starts.await)?;
    wait_for_leader(&replicas, &executable).await
}

pub async fn kill(inventory: &Inventory, state: &State, host: &str) -> anyhow::Result<()> {
    let started = state.read()?.ok_or_else(|| not_up(inventory))?;
    let wanted = match host {
        LEADER => replica_hosts(inventory),
        name => vec![inventory.host(name)?],
    };
    with(inventory, &wanted, async |fleet| {
        let executable = Arc::new(Executable::own()?);
        let all_replicas = remaining(fleet, inventory, &started.cluster).await?;
        install_everywhere(&all_replicas, &executable).await;
        let host_index = match host {
            LEADER => {
                wait_for_leader(&all_replicas, &executable)
                    .await?
                    .host_index
            }
            _ => wanted[0],
        };
        let mut killed = 0;
        for replica in all_replicas
            .iter()
            .filter(|replica| replica.host_index == host_index)
        {
            let path = replica.folder.install(&executable).await?;
            if replica.end(&path, "kill").await? == Stopped::Killed {
                say!(
                    "replica {} on host {} was killed",
                    replica.id.0,
                    replica.host().name()
                )?;
                killed += 1;
            }
        }
        anyhow::ensure!(
            killed > 0,
            "no replica runs on host {host}: nothing was killed"
        );
        Ok(())
    })
    .await
}

pub async fn restart(inventory: &Inventory, state: &State, host: &str) -> anyhow::Result<()> {
    let started = state.read()?.ok_or_else(|| not_up(inventory))?;
    let wanted = vec![inventory.host(host)?];
    with(inventory, &wanted, async |fleet| {
        let executable = Executable::own()?;
        let here = remaining(fleet, inventory, &started.cluster).await?;
        anyhow::ensure!(!here.is_empty(), "host {host} has no replica");
        for replica in &here {
            let path = replica.folder.install(&executable).await?;
            replica.end(&path, "term").await?;
            let started = replica.start(&path, &inventory.name, &[]).await;
            // The replica's own remedy is a flag that no command here has.
            started.map_err(|error| match describe(&error) {
                why if why.contains("--readmit") => anyhow::anyhow!(
                    "{why}; in place of --readmit, use `synod cluster remove {host}` and then `synod cluster add {host}`"
                ),
                _ => error,
            })?;
            say!("replica {} on host {host} is running", replica.id.0)?;
        }
        Ok(())
    })
    .await
}
