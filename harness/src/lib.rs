//! The command line of `synod`: every command, flag and example. What a command does is in the crate that it calls.
//!
//! Absent: anything that measures, starts or judges. Begin with [`cli::Command`].

// A macro that panics when its reader has gone, or waits for it, has no place in a process that serves: `say!` and
// `note!` are there instead.
#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

mod admin;
mod certs;
pub mod cli;
mod client;
mod command_line;
mod connection;
mod gateway;
mod manual;
#[cfg(test)]
mod published;
mod replica;
mod simulate;
mod snapshot;
mod top;
mod version;
mod wal;

use std::process::ExitCode;

use clap::CommandFactory;
use synod_experiment::{chaos, compare, load, power, run as experiment, sweep};
use synod_network::privileges;
use synod_process::environment::Build;
use synod_process::{failure, interrupt, log, memory_settings, open_files};

use cli::{Cli, Command};

/// Does what the command line says, and returns what the process ends with.
pub fn main() -> ExitCode {
    memory_settings::apply();
    Build {
        commit: env!("SYNOD_COMMIT"),
        rustc: env!("SYNOD_RUSTC"),
        profile: env!("SYNOD_PROFILE"),
    }
    .stamp();
    if let Err(error) = command_line::check(std::env::args_os().skip(1)) {
        return failure::report(&error);
    }
    let cli = match command_line::parse() {
        Ok(cli) => cli,
        Err(error) => return synod_process::command_line::report_parse(&error, &Cli::command()),
    };
    // Before there is a second thread.
    if let Err(error) = interrupt::reset_inherited() {
        return failure::report(&error);
    }
    if cli.command.needs_hosts() {
        privileges::gain();
    }
    log::start_as(cli.command.log_format());
    open_files::raise();
    let code = run(cli);
    log::flush();
    code
}

fn run(cli: Cli) -> ExitCode {
    let result = match cli.command {
        Command::Replica(arguments) => replica::run(arguments),
        Command::Certs(arguments) => certs::run(&arguments),
        Command::Client(arguments) => client::run(&arguments),
        Command::Gateway(arguments) => gateway::run(*arguments),
        Command::Admin(arguments) => admin::run(&arguments),
        Command::Top(arguments) => top::run(&arguments),
        Command::Snapshot(arguments) => snapshot::run(&arguments),
        Command::Wal(arguments) => wal::run(&arguments),
        Command::Run(arguments) => experiment::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::Sweep(arguments) => sweep::run(&arguments),
        Command::Load(arguments) => load::run(&arguments),
        Command::Chaos(arguments) => chaos::run(&arguments),
        Command::Calibrate(arguments) => synod_calibration::run(&arguments),
        Command::Simulate(arguments) => return simulate::run(&arguments),
        Command::Report(arguments) => synod_analysis::report::run(&arguments),
        Command::Diff(arguments) => synod_analysis::diff::run(&arguments),
        Command::Trend(arguments) => synod_trend::run(&arguments),
        Command::Publish(arguments) => synod_publication::run(&arguments, cli::accepts),
        Command::Cluster(arguments) => synod_cluster::run(&arguments),
        Command::Network(arguments) => synod_network::run(&arguments),
        Command::Disks(arguments) => power::run(&arguments.config),
        Command::LoadProcess(arguments) => synod_load::run(&arguments.config),
        Command::Profile(arguments) => synod_profile::run(&arguments),
        Command::Completions(arguments) => manual::completions(&arguments, &Cli::command()),
        Command::Man(arguments) => manual::man(&arguments, &Cli::command()),
        Command::ReplayLoop(arguments) => synod_profile::replay_loop::run(&arguments),
        Command::Probe(arguments) => synod_cluster::agent::run(&arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failure::report(&error),
    }
}
