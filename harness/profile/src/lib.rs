//! `synod profile`: an ordinary run, with the CPU time per command of each process and stage.
//!
//! perf samples the leader, one follower and the load inside the measured window. A sample belongs to a stage of the
//! command path by the names on its stack ([`stage`]); each stage has the same share of the process's CPU time, as the
//! kernel accounts it, that it has of the samples. The difference between samples and account is reported as the residual.
//! Where the kernel may not be sampled, stages are not scaled, and its time remains in the residual.
//!
//! Absent: the run itself, which is that of `synod-experiment`. Begin with [`stage`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod arguments;
mod flame;
pub mod instructions;
mod observer;
mod perf;
mod processes;
pub mod replay_loop;
mod stacks;
pub mod stage;
pub mod table;
mod watched;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use synod_experiment::experiment::{Experiment, Plan};
use synod_experiment::run::{self, table as run_table};
use synod_process::failure::usage;
use synod_process::output::{make_folder, say};
use synod_process::progress::Progress;
use synod_records::system::Family;
use synod_records::{file, names};

use arguments::ProfileArguments;
use observer::Observer;
use perf::Perf;

/// How long is recorded unless a flag says otherwise, if the window is that long.
const RECORD_S_DEFAULT: u32 = 10;
/// The part of the measured window that is left for attaching perf, and for delays.
const MARGIN: Duration = Duration::from_millis(800);

pub fn run(arguments: &ProfileArguments) -> anyhow::Result<()> {
    if arguments.instructions {
        return instructions::run(arguments);
    }
    arguments.run.check()?;
    let experiment = arguments.run.experiment();
    check(arguments, &experiment)?;
    let out = make_folder(&experiment.out)?;
    let perf = Perf::find(&out)?;
    let progress = Arc::new(Progress::new());
    for limit in &perf.limits {
        progress.step(&format!("note: {limit}"));
    }
    let plan = Plan::find(&experiment, &progress)?;
    if plan.subject.system.family(plan.subject.transport) == Family::External {
        return Err(usage(format!(
            "--system {}: only Synod and the libraries that it is compared with can be profiled",
            plan.subject.system.name()
        )));
    }
    let over = AtomicBool::new(false);
    let observer = Observer {
        perf: &perf,
        results: out.join(&plan.name),
        progress: &progress,
        length: record_time(arguments),
        keep_perf: arguments.keep_perf,
        over: &over,
    };
    let (outcome, profile) = std::thread::scope(|scope| {
        let watching = scope.spawn(|| observer.observe());
        let outcome = run::perform(&plan, &progress);
        over.store(true, Ordering::Relaxed);
        (outcome, watching.join())
    });
    let outcome = outcome?;
    let profile = profile.map_err(|_| anyhow::anyhow!("the profile's thread panicked"))?;
    // The profile of a run that broke off fails too, and knows less about why.
    if profile.is_err() && outcome.result.incomplete.is_some() {
        outcome.expect_ok()?;
    }
    let profile = profile?;
    file::write(&observer.results.join(names::PROFILE), &profile)?;
    if arguments.run.json {
        say!("{}", serde_json::to_string_pretty(&profile)?)?;
    } else {
        say!(
            "{}\n\n{}",
            run_table::table(&plan, &outcome.result),
            profile.table()
        )?;
    }
    progress.step(&format!("results: {}", observer.results.display()));
    outcome.expect_ok()
}

/// What cannot be profiled.
fn check(arguments: &ProfileArguments, experiment: &Experiment) -> anyhow::Result<()> {
    if experiment.inventory.is_some() {
        return Err(usage(
            "--inventory: only processes on this machine can be profiled",
        ));
    }
    if experiment.load_processes > 1 {
        return Err(usage(
            "--load-processes: a profile watches only one; leave out this flag",
        ));
    }
    if let Some(fault) = experiment.faults.first() {
        return Err(usage(format!(
            "{}: only steady runs are profiled; use `synod run` for faults",
            fault.request
        )));
    }
    let seconds = experiment.seconds;
    match arguments.record_seconds {
        Some(record) if record >= seconds => Err(usage(format!(
            "--record-seconds {record}: must be less than --seconds {seconds}, because attaching takes time"
        ))),
        None if seconds < 2 => Err(usage(
            "--seconds 1: use at least 2, better 10, because attaching takes time",
        )),
        Some(_) | None => Ok(()),
    }
}

fn record_time(arguments: &ProfileArguments) -> Duration {
    let window = Duration::from_secs(u64::from(arguments.run.seconds)).saturating_sub(MARGIN);
    let wanted = arguments.record_seconds.unwrap_or(RECORD_S_DEFAULT);
    Duration::from_secs(u64::from(wanted)).min(window)
}
