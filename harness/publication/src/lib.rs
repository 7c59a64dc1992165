//! `synod publish`: results that are measured by one command, admitted by fixed rules, and shown as a site.
//!
//! ```text
//! contents.toml ─► measure: run each command, keep its data ─► check: the rules of admission ─► site: a page for each question
//! ```
//!
//! [`contents`] says what is published, and [`published`] reads one folder of it, whatever its kind.
//!
//! Absent: figures. Every one that a page shows is computed from the files of a run. Begin with [`contents`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod agreement;
pub mod arguments;
pub mod check;
pub mod contents;
mod files;
mod measure;
mod privacy;
pub mod published;
mod site;

use arguments::{PublishArguments, PublishCommand};
use check::CommandCheck;

/// `can_run` says whether the command line of this program accepts a command.
pub fn run(arguments: &PublishArguments, can_run: CommandCheck) -> anyhow::Result<()> {
    match &arguments.command {
        PublishCommand::Measure(arguments) => measure::run(arguments, can_run),
        PublishCommand::Check(arguments) => check::run(&arguments.folder, arguments.json, can_run),
        PublishCommand::Site(arguments) => site::run(arguments),
    }
}
