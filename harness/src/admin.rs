//! `synod admin`: how a running cluster is, who leads it, and who belongs to it.

pub mod arguments;
mod members;
mod sessions;
mod snapshot;
pub mod status;
mod transfer;

use synod_node::metrics::VOTERS;
use synod_process::log::note;
use synod_process::output::say;
use synod_transport::ClientConfig;

use crate::connection;
use arguments::{AdminArguments, AdminCommand};
use status::Reports;

pub fn run(arguments: &AdminArguments) -> anyhow::Result<()> {
    connection::block_on(async {
        let config = connection::resolve_members(&arguments.connection).await?;
        match &arguments.command {
            AdminCommand::Status { metrics, json } => print_status(&config, *metrics, *json).await,
            AdminCommand::Transfer(wanted) => transfer::run(&config, wanted).await,
            AdminCommand::Add(wanted) => members::add(&config, wanted).await,
            AdminCommand::Remove(wanted) => members::remove(&config, wanted).await,
            AdminCommand::Replace { old, new, how } => {
                members::replace(&config, *old, *new, *how).await
            }
            AdminCommand::Snapshot(wanted) => snapshot::run(&config, wanted).await,
            AdminCommand::Sessions { json } => sessions::run(&config, *json).await,
        }
    })
}

async fn print_status(config: &ClientConfig, metrics: bool, json: bool) -> anyhow::Result<()> {
    let reports = Reports::ask(config).await;
    if json {
        say!("{}", serde_json::to_string_pretty(&reports.json())?)?;
    } else if metrics {
        say!("{}", reports.lines())?;
    } else {
        say!("{}", reports.table())?;
    }
    let voters = reports
        .values(&[VOTERS])
        .into_iter()
        .filter_map(|(_, values)| values[0])
        .max();
    if let Some(voters) = voters.filter(|voters| *voters > config.replicas.len() as u64) {
        note!(
            "note: not all of the {voters} members were asked; list them in the file of --config"
        );
    }
    reports.complete()
}
