//! `synod probe status`: asks a replica of this host how it is, from here: a host that is cut off still answers.

use std::time::Duration;

use anyhow::Context;
use rustix::process::Pid;
use synod_engine::wire::client::ReplicaStatus;
use synod_node::client_file::{ClientFile, replica_id};
use synod_node::status::StatusRecord;
use synod_process::usage::Usage;
use synod_transport::Client;

use crate::agent::arguments::StatusArguments;
use crate::agent::pid_file::PidFile;
use crate::agent::protocol::ReplicaState;

/// Replies may be this late while a machine is fully loaded.
const STATUS_MAX: Duration = Duration::from_secs(5);

pub fn run(arguments: &StatusArguments) -> anyhow::Result<ReplicaState> {
    let process = PidFile::read(&arguments.pid_file)?;
    let running = match &process {
        Some(process) if process.is_running()? => process,
        Some(_) | None => return Ok(ReplicaState::default()),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    let status = runtime.block_on(ask(arguments)).and_then(|mut status| {
        let pid = Pid::from_raw(running.pid).context("a process id is not zero")?;
        Usage::of(pid)?.note_written(&mut status.metrics);
        Ok(status)
    });
    Ok(ReplicaState {
        pid: Some(running.pid),
        unit: running.unit.clone(),
        problem: status.as_ref().err().map(|error| format!("{error:#}")),
        status: status.as_ref().ok().map(StatusRecord::from),
    })
}

async fn ask(arguments: &StatusArguments) -> anyhow::Result<ReplicaStatus> {
    let replica = replica_id(&arguments.replica.to_string())?;
    let mut config = ClientFile::load(&arguments.config)?.resolve()?;
    config.replicas.retain(|(id, _)| *id == replica);
    config.deadline = STATUS_MAX;
    let client = Client::observe(config)?;
    let status = tokio::time::timeout(STATUS_MAX, client.status(replica)).await;
    client.close().await;
    Ok(status.with_context(|| format!("no answer within {} s", STATUS_MAX.as_secs()))??)
}
