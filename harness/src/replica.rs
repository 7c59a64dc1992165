//! `synod replica`: one replica in the foreground, with one of the state machines that Synod brings along.

use std::path::Path;

use anyhow::Context;
use synod_engine::machine::{KvMachine, LogMachine};
use synod_engine::seams::StateMachine;
use synod_node::choices::MachineChoice;
use synod_node::readiness::Readiness;
use synod_node::replica_file::ReplicaFile;
use synod_node::stop::stop_requested;
use synod_node::{Error, Replica, ReplicaConfig};
use synod_process::failure::{DiskFailed, usage};
use synod_process::log;
use synod_process::output::say;
use synod_process::progress::counted;
use synod_process::resident_program::ResidentProgram;

use crate::cli::ReplicaArguments;

pub fn run(arguments: ReplicaArguments) -> anyhow::Result<()> {
    let path = &arguments.config;
    let file = ReplicaFile::read(path)?;
    let machine = MachineChoice::of_file(file.state_machine.as_deref())
        .map_err(|message| usage(format!("{}: {message}", path.display())))?;
    if arguments.check_config {
        return check(path, file, machine);
    }
    let config = ReplicaConfig::read_file(path, machine.as_str())?;
    match machine {
        MachineChoice::Kv => serve(config, KvMachine::default(), &arguments),
        MachineChoice::Log => serve(config, LogMachine::default(), &arguments),
    }
}

/// Everything that was found is on stdout. The one line on stderr has the first reason why the replica could not start.
fn check(path: &Path, file: ReplicaFile, machine: MachineChoice) -> anyhow::Result<()> {
    let found = Readiness::of(path, file, machine.as_str());
    for error in &found.errors {
        say!("error: {error}")?;
    }
    for caution in &found.cautions {
        say!("warning: {caution}")?;
    }
    match &found.errors[..] {
        [] => say!("{}: the replica can start", path.display()),
        [only] => Err(usage(only)),
        [first, others @ ..] => {
            let others = counted(others.len() as u64, "more error");
            Err(usage(format!("{first} ({others} on stdout)")))
        }
    }
}

fn serve<M: StateMachine + Send + 'static>(
    config: ReplicaConfig,
    machine: M,
    arguments: &ReplicaArguments,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    runtime.block_on(async {
        synod_process::interrupt::outlive_file_size_limit()?;
        if arguments.init {
            config.init().map_err(failed)?;
        }
        if arguments.readmit {
            config.readmit().map_err(failed)?;
        }
        // A signal that comes while the disk is read must end the replica gracefully as well.
        let stop = stop_requested(arguments.exit_with_parent)?;
        let _resident = ResidentProgram::lock();
        let replica = Replica::open(config, machine).map_err(failed)?;
        log::announce(&format!("ready {replica}"));
        replica.run_until(stop).await.map_err(failed)
    })
}

/// For the exit codes that every command shares.
fn failed(error: Error) -> anyhow::Error {
    match error {
        Error::Setup(message) => usage(message),
        Error::Disk(message) => DiskFailed(message).into(),
        error => error.into(),
    }
}
