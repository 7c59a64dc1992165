//! `synod cluster`: a cluster on several machines, named in an inventory.
//!
//! [`inventory`] says which hosts there are, [`fleet`] holds a connection to each of them by the system's ssh, and [`agent`] is
//! the same program at the other end: it starts replicas, guards them, and answers what a host is like.
//!
//! Absent: load, measurement and checks, which experiments add. Begin with [`up`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod agent;
pub mod answer;
pub mod arguments;
mod check;
pub mod collect;
pub mod cpus;
mod down;
pub mod findings;
pub mod fleet;
pub mod folder;
pub mod host;
mod install;
pub mod inventory;
pub mod link_filter;
mod members;
pub mod network;
mod owner;
pub mod packet_filter;
pub mod program;
pub mod replicas;
pub mod server;
pub mod ssh;
mod state;
mod status;
mod up;

use anyhow::Context;
use synod_process::failure::{describe, usage};
use synod_process::folder_lock::FolderLock;
use synod_process::interrupt::{self, unless_interrupted};

use arguments::{ClusterArguments, ClusterCommand};
use fleet::Fleet;
use inventory::Inventory;
use members::Change;
use state::State;

/// Why something stays on hosts that was to be removed.
#[derive(Debug, thiserror::Error)]
#[error("not everything was removed: {0}")]
pub struct LeftOver(pub String);

pub fn run(arguments: &ClusterArguments) -> anyhow::Result<()> {
    let mut inventory = Inventory::read(&arguments.inventory)?;
    let state = State::place(&inventory, arguments.state.as_deref());
    // Each of these writes back the state that it has read.
    let changes_state = matches!(
        arguments.command,
        ClusterCommand::Add { .. }
            | ClusterCommand::Remove { .. }
            | ClusterCommand::Replace { .. }
            | ClusterCommand::Down { .. }
    );
    let _lock = changes_state.then(|| state.lock()).transpose()?;
    // Until `up` has reached its hosts, there is no state to be locked.
    let is_up_or_down = matches!(
        arguments.command,
        ClusterCommand::Up(_) | ClusterCommand::Down { .. }
    );
    let lock = || FolderLock::take(&inventory.path, "`synod cluster`");
    let _inventory_lock = is_up_or_down.then(lock).transpose()?;
    state.expect_of(&inventory)?;
    // A cluster is taken down whatever became of its inventory.
    if !matches!(arguments.command, ClusterCommand::Down { .. })
        && let Some(started) = state.read()?
    {
        inventory.follow(&started.replicas, &started.hosts)?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    runtime.block_on(command(arguments, &inventory, &state))
}

async fn command(
    arguments: &ClusterArguments,
    inventory: &Inventory,
    state: &State,
) -> anyhow::Result<()> {
    let json = arguments.json;
    let changes = |arguments| Change {
        inventory,
        state,
        arguments,
        json,
    };
    match &arguments.command {
        ClusterCommand::Check => check::run(inventory, json).await,
        ClusterCommand::Up(up) => up::up(inventory, state, up, json).await,
        ClusterCommand::Status => status::run(inventory, state, json).await,
        ClusterCommand::Add { host, change } => changes(*change).add(host).await,
        ClusterCommand::Remove { host, change } => changes(*change).remove(host).await,
        ClusterCommand::Replace { old, new, change } => changes(*change).replace(old, new).await,
        ClusterCommand::Kill { host } => up::kill(inventory, state, host).await,
        ClusterCommand::Restart { host } => up::restart(inventory, state, host).await,
        ClusterCommand::Partition {
            first,
            second,
            duration,
        } => network::partition(inventory, state, first, second, *duration).await,
        ClusterCommand::Heal => network::heal(inventory).await,
        ClusterCommand::Logs { host, lines } => {
            collect::logs(inventory, state, host.as_deref(), *lines).await
        }
        ClusterCommand::Collect { out, wal } => collect::run(inventory, state, out, *wal).await,
        ClusterCommand::Down { force } => down::down(inventory, state, *force).await,
    }
}

/// Connects to hosts, does `work` with all of them, and cleans up after it: also when it fails or is interrupted.
pub async fn with<T>(
    inventory: &Inventory,
    wanted: &[usize],
    work: impl AsyncFnOnce(&Fleet) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    with_reached(inventory, wanted, async |fleet, errors| {
        match errors.is_empty() {
            true => work(fleet).await,
            false => Err(fleet::all_of(errors)),
        }
    })
    .await
}

/// The same with those hosts that are reached; `work` is told why others were not.
pub async fn with_reached<T>(
    inventory: &Inventory,
    wanted: &[usize],
    work: impl AsyncFnOnce(&Fleet, Vec<anyhow::Error>) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    interrupt::listen()?;
    let (fleet, errors) = unless_interrupted(Fleet::reach(inventory, wanted)).await?;
    let done = unless_interrupted(work(&fleet, errors)).await;
    let left = fleet.finish().await;
    if left.is_empty() {
        return done;
    }
    let left: Vec<String> = left.iter().map(describe).collect();
    let left = LeftOver(left.join("; "));
    match done {
        Ok(_) => Err(left.into()),
        Err(error) => Err(error.context(left)),
    }
}

/// Every host that carries a replica.
fn replica_hosts(inventory: &Inventory) -> Vec<usize> {
    inventory.hosts_with_replicas()
}

/// Every host.
fn all_hosts(inventory: &Inventory) -> Vec<usize> {
    (0..inventory.hosts.len()).collect()
}

fn not_up(inventory: &Inventory) -> anyhow::Error {
    usage(format!(
        "cluster `{}` is not up: `synod cluster up` starts it",
        inventory.name
    ))
}
