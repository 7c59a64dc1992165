//! `synod calibrate`: what this machine and this instrument can show, and what they can't.
//!
//! Each module measures one part of a [`Calibration`]: `cores`, `clock`, `round_trip` and `disk` look at the machine. `answers` and `generator`
//! point `synod load` at a [`stub`] whose behaviour is known, and `scatter` repeats one `synod run`. Both commands run as they do for anybody, as
//! processes of their own. `verdict` says what follows from it all.
//!
//! Absent: any correction of results. They refer to the calibration, and stay as they were measured. Begin with [`run`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

mod answers;
pub mod arguments;
mod clock;
mod cores;
mod disk;
mod generator;
mod instrument;
mod round_trip;
mod scatter;
pub mod stub;
pub mod table;
mod verdict;

use std::path::Path;
use std::time::Duration;

use synod_experiment::layout::{free_name, make_results};
use synod_process::output::{expect_text, make_folder, say};
use synod_process::progress::Progress;
use synod_process::{command_line, interrupt, utc};
use synod_records::calibration::{Calibration, SCHEMA_VERSION, this_machine};
use synod_records::generator::Lateness;
use synod_records::{file, names};

use arguments::{CalibrateArguments, Part};
use instrument::Instrument;

pub fn run(arguments: &CalibrateArguments) -> anyhow::Result<()> {
    expect_text(&arguments.out)?;
    arguments.check()?;
    let name = free_name("calibration", &arguments.out, arguments.name.as_deref())?;
    let data = arguments.data.as_deref().map(make_folder).transpose()?;
    interrupt::listen()?;
    let folder = make_results(&arguments.out, &name)?;
    let progress = Progress::new();
    let calibration = measure(arguments, &folder, data.as_deref(), &progress)?;
    file::write(&folder.join(names::CALIBRATION), &calibration)?;
    let printed = match arguments.json {
        true => say!("{}", serde_json::to_string_pretty(&calibration)?),
        false => say!("{}", table::table(&calibration)),
    };
    progress.step(&format!("results: {}", folder.display()));
    let problems = &calibration.problems;
    anyhow::ensure!(problems.is_empty(), "{}", problems.join("; "));
    printed
}

fn measure(
    arguments: &CalibrateArguments,
    folder: &Path,
    data: Option<&Path>,
    progress: &Progress,
) -> anyhow::Result<Calibration> {
    let disk = data.unwrap_or(folder);
    let mut found = Calibration {
        schema_version: SCHEMA_VERSION,
        command_line: command_line::recorded(),
        machine: this_machine(disk),
        planted: arguments.plant.is_some(),
        ..Calibration::default()
    };
    let mut instrument = Instrument::new(folder, data, arguments.plant, progress);
    let (parts, mut told) = (arguments.parts(), 0);
    for (part, number) in parts.iter().zip(1..) {
        interrupt::check()?;
        // The rest takes minutes, which nobody should have to wait to hear that they were in vain.
        for problem in verdict::problems(&found).iter().skip(told) {
            progress.step(&format!("this calibration will fail: {problem}"));
            told += 1;
        }
        progress.step(&format!("{number} of {}: {}", parts.len(), part.work()));
        match part {
            Part::Cores => found.cores = cores::measure(found.machine.cores),
            Part::Clock => found.clock = Some(clock::measure()),
            Part::RoundTrips => found.round_trips = round_trip::measure(arguments, progress)?,
            Part::Disk => found.disk = Some(disk::measure(disk, progress)?),
            Part::Answers => found.answers = answers::measure(&mut instrument)?,
            Part::Generator => found.generator = Some(generator::measure(&mut instrument)?),
            Part::Scatter => {
                let runs = scatter::repeat(&mut instrument, arguments.repeat)?;
                found.scatter = scatter::of(&runs);
                if let Some(generator) = &mut found.generator {
                    generator.synod_ceiling_per_s = runs.iter().map(generator::ceiling).max();
                }
            }
        }
    }
    found.unix_time_s = utc::unix_seconds_now();
    found.problems = [verdict::problems(&found), instrument.problems].concat();
    found.cautions = [verdict::cautions(&found), instrument.cautions].concat();
    Ok(found)
}

/// In microseconds; zeros if there are no times.
fn quantiles(mut times: Vec<Duration>) -> Lateness {
    times.sort_unstable();
    let at = |share: f64| {
        let index = (times.len().saturating_sub(1) as f64 * share).round() as usize;
        let nanos = times.get(index).map_or(0, Duration::as_nanos);
        (nanos as f64 / 100.0).round() / 10.0
    };
    Lateness {
        p50: at(0.5),
        p99: at(0.99),
        p999: at(0.999),
        max: at(1.0),
    }
}
