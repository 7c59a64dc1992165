//! `synod load`: the load of a run, offered to a system that is there already, whoever's it is.
//!
//! ```text
//! flags ─► Plan ─► Found: the system by its own account ─► clients, a process of their own ─► the record and the page of a run
//! ```
//!
//! [`search`] does that again and again, and [`peak`] decides with which rate.

pub mod arguments;
mod clients;
mod found;
mod outcome;
pub mod peak;
mod plan;
mod search;
pub mod target;

use std::path::{Path, PathBuf};

use synod_analysis::report::write_beside;
use synod_process::failure::describe;
use synod_process::interrupt::unless_interrupted;
use synod_process::output::{expect_text, say};
use synod_process::progress::Progress;
use synod_process::toml_file;
use synod_records::calibration::calibrated_machine;
use synod_records::environment_file::EnvironmentFile;
use synod_records::peak::Peak;
use synod_records::run_result::RunResult;
use synod_records::{file, names};

use crate::layout::make_results;
use crate::supervisor::block_on;
use arguments::LoadArguments;
use found::Found;
use plan::Plan;
use search::Searcher;

/// What a command found.
enum Done {
    Load(Box<RunResult>),
    Peak(Box<Peak>),
}

pub fn run(arguments: &LoadArguments) -> anyhow::Result<()> {
    expect_text(&arguments.out)?;
    let progress = Progress::new();
    let plan = Plan::new(arguments)?;
    let adapter = found::adapter(&plan.target, arguments.programs.as_deref(), &progress)?;
    let (done, folder) = block_on(perform(arguments, &plan, adapter, &progress))?;
    if let Err(error) = write_beside(&folder) {
        progress.step(&format!(
            "warning: there is no report: {}",
            describe(&error)
        ));
    }
    let printed = match (&done, arguments.json) {
        (Done::Load(result), true) => say!("{}", serde_json::to_string_pretty(result)?),
        (Done::Load(result), false) => say!("{}", outcome::table(&plan, result)),
        (Done::Peak(peak), true) => say!("{}", serde_json::to_string_pretty(peak)?),
        (Done::Peak(peak), false) => say!("{}", search::table(peak)),
    };
    progress.step(&format!(
        "results: {0}, {0}/{1}",
        folder.display(),
        names::REPORT
    ));
    match &done {
        Done::Load(result) => anyhow::ensure!(result.ok, "{}", result.problems.join("; ")),
        Done::Peak(peak) => {
            if let Some(reason) = &peak.incomplete {
                anyhow::bail!("{reason}");
            }
            anyhow::ensure!(peak.rate_per_s.is_some(), "no rate was held");
        }
    }
    // Whoever does not listen must not hide that the load failed.
    printed
}

/// Returns the folder with the results as well.
async fn perform(
    arguments: &LoadArguments,
    plan: &Plan,
    adapter: Option<PathBuf>,
    progress: &Progress,
) -> anyhow::Result<(Done, PathBuf)> {
    let found = unless_interrupted(Found::find(plan, adapter)).await?;
    found.check(plan)?;
    let subject = &found.subject;
    let work = match arguments.find_peak {
        None => plan.load.label(),
        Some(limit) => format!("which rate has a p99 within {} ms?", limit.as_millis()),
    };
    progress.step(&format!(
        "{} {} at {}: {}; {work}",
        subject.system.name(),
        subject.version,
        plan.target,
        subject.settings
    ));
    let folder = make_results(&plan.out, &plan.name)?;
    let Some(limit) = arguments.find_peak else {
        let result = offer(plan, &found, &folder, progress).await?;
        file::write(&folder.join(names::RESULT), &result)?;
        return Ok((Done::Load(Box::new(result)), folder));
    };
    let searcher = Searcher {
        plan,
        found: &found,
        limit,
        folder: &folder,
        progress,
    };
    let peak = searcher.find().await?;
    file::write(&folder.join(names::PEAK), &peak)?;
    Ok((Done::Peak(Box::new(peak)), folder))
}

/// Offers one load. Its files go to `folder`; the result itself is not written.
async fn offer(
    plan: &Plan,
    found: &Found,
    folder: &Path,
    progress: &Progress,
) -> anyhow::Result<RunResult> {
    let machine = calibrated_machine(folder, &plan.out);
    let environment = EnvironmentFile::of_machine(machine.clone());
    file::write(&folder.join(names::ENVIRONMENT), &environment)?;
    toml_file::write(&folder.join(names::CONFIGURATION), plan)?;
    let load = clients::play(plan, found, folder, progress).await?;
    let mut result = outcome::result(plan, found, machine, load);
    let is_answered = result.incomplete.is_none() && result.failed == 0 && result.acknowledged > 0;
    if is_answered && let Some(problem) = found.lacked_lease(plan).await {
        result.ok = false;
        result.problems.push(problem);
    }
    Ok(result)
}
