//! `synod trend`: a few benchmarks over the last commits, and where their figures changed.
//!
//! `builds` makes the program of each commit once, and keeps it. `benchmarks` counts its instructions, which no noise touches, and runs all
//! programs in turns, so that a figure can be compared with the others of the same minute.
//!
//! Absent: figures of earlier days. A machine changes more than most commits do, so everything is measured anew. Begin with [`run`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod arguments;
mod benchmarks;
mod builds;
pub mod table;

use synod_experiment::layout::{free_name, make_results};
use synod_process::failure::usage;
use synod_process::output::{expect_text, say};
use synod_process::progress::Progress;
use synod_process::{command_line, interrupt, utc};
use synod_records::calibration::calibrated_machine;
use synod_records::trend::{SCHEMA_VERSION, Trend};
use synod_records::{file, names};

use arguments::TrendArguments;
use benchmarks::Benchmarks;
use builds::Builds;

const METHOD: &str = "optimal partitioning (Jackson et al. 2005) of logarithms, with a penalty that cuts one series in twenty without a reason";

pub fn run(arguments: &TrendArguments) -> anyhow::Result<()> {
    expect_text(&arguments.out)?;
    if arguments.repeat == 1 {
        return Err(usage(
            "--repeat 1: one round shows no scatter, so no time could be judged; use 0 to count only instructions, or 2 and more",
        ));
    }
    let name = free_name("trend", &arguments.out, arguments.name.as_deref())?;
    interrupt::listen()?;
    let progress = Progress::new();
    let wanted = builds::last_commits(&arguments.until, arguments.commits)?;
    let newest = wanted.last().map(|it| it.commit.clone());
    let mut notes = Vec::new();
    let built = Builds::open(&arguments.builds)?.make(wanted, &mut notes, &progress)?;
    if built.len() < 2 {
        return Err(usage(format!(
            "fewer than two commits can be compared. {}",
            notes.join(" ")
        )));
    }
    anyhow::ensure!(
        !arguments.fail_on_regression
            || built.last().map(|it| &it.commit.commit) == newest.as_ref(),
        "the newest commit can't be judged. {}",
        notes.join(" ")
    );
    let folder = make_results(&arguments.out, &name)?;
    let mut measuring = Benchmarks {
        built: &built,
        folder: &folder,
        notes: &mut notes,
        progress: &progress,
    };
    let mut benchmarks = Vec::from_iter(measuring.instructions()?);
    benchmarks.extend(measuring.runs(arguments.repeat)?);
    anyhow::ensure!(
        !benchmarks.is_empty(),
        "nothing was measured. {}",
        notes.join(" ")
    );
    let trend = Trend {
        schema_version: SCHEMA_VERSION,
        command_line: command_line::recorded(),
        unix_time_s: utc::unix_seconds_now(),
        machine: calibrated_machine(&folder, &arguments.out),
        method: METHOD.to_owned(),
        commits: built.into_iter().map(|built| built.commit).collect(),
        benchmarks,
        notes,
    };
    file::write(&folder.join(names::TREND), &trend)?;
    let printed = match arguments.json {
        true => say!("{}", serde_json::to_string_pretty(&trend)?),
        false => say!("{}", table::table(&trend)),
    };
    progress.step(&format!("results: {}", folder.display()));
    let worse = table::changes(&trend).filter_map(|(is_worse, words)| is_worse.then_some(words));
    let worse: Vec<String> = worse.collect();
    anyhow::ensure!(
        worse.is_empty() || !arguments.fail_on_regression,
        "{}",
        worse.join("; ")
    );
    printed
}
