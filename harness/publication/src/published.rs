//! One published folder, whatever wrote it.

use std::path::Path;

use synod_analysis::collection::{Collection, Source};
use synod_process::environment::Environment;
use synod_process::failure::usage;
use synod_process::numbers::time;
use synod_process::progress::thousands;
use synod_process::table::Rows;
use synod_records::calibration::Calibration;
use synod_records::chaos_result::{self, ChaosResult};
use synod_records::run_folder::RunFolder;
use synod_records::trend::Trend;
use synod_records::{experiment, file, names};

pub enum Published {
    /// A single run, or a comparison.
    Runs(Box<Collection>),
    Chaos(Box<ChaosResult>),
    Calibration(Box<Calibration>),
    Trend(Box<Trend>),
}

impl Published {
    /// Whether a command has finished its result in this folder.
    pub fn is_in(folder: &Path) -> bool {
        let files = [
            names::COMPARISON,
            names::RESULT,
            names::CALIBRATION,
            names::TREND,
        ];
        files.iter().any(|file| folder.join(file).is_file())
    }

    pub fn read(folder: &Path) -> anyhow::Result<Published> {
        if let Some(calibration) = Calibration::read(folder)? {
            return Ok(Published::Calibration(Box::new(calibration)));
        }
        if let Some(trend) = Trend::read(folder)? {
            return Ok(Published::Trend(Box::new(trend)));
        }
        if experiment::other_than_run(folder)?.is_some()
            && let Some(chaos) =
                file::read_versioned(&folder.join(names::RESULT), chaos_result::SCHEMA_VERSION)?
        {
            return Ok(Published::Chaos(Box::new(chaos)));
        }
        Ok(Published::Runs(Box::new(Collection::read(folder)?)))
    }

    pub fn command_line(&self) -> &str {
        match self {
            Published::Runs(collection) => &collection.comparison.command_line,
            Published::Chaos(chaos) => &chaos.command_line,
            Published::Calibration(calibration) => &calibration.command_line,
            Published::Trend(trend) => &trend.command_line,
        }
    }

    /// With the build that measured.
    pub fn machine(&self) -> &Environment {
        match self {
            Published::Runs(collection) => &collection.comparison.machine,
            Published::Chaos(chaos) => &chaos.machine,
            Published::Calibration(calibration) => &calibration.machine,
            Published::Trend(trend) => &trend.machine,
        }
    }

    /// What its command prints. Runs have tables and plots instead.
    pub fn printed(&self) -> String {
        let text = match self {
            Published::Calibration(calibration) => synod_calibration::table::table(calibration),
            Published::Trend(trend) => synod_trend::table::table(trend),
            Published::Chaos(chaos) => chaos_lines(chaos),
            Published::Runs(_) => String::new(),
        };
        text.trim_matches('\n').to_owned()
    }

    pub fn runs(&self) -> Vec<&RunFolder> {
        match self {
            Published::Runs(collection) => {
                collection.cells.iter().flat_map(|it| &it.runs).collect()
            }
            Published::Chaos(_) | Published::Calibration(_) | Published::Trend(_) => Vec::new(),
        }
    }
}

/// The runs of several results in `folder` as one collection. A single result keeps the verdicts that were made of it alone.
pub fn together(folder: &Path, names: &[String]) -> anyhow::Result<Collection> {
    let all = names
        .iter()
        .map(|name| Collection::read(&folder.join(name)));
    let mut all = all.collect::<anyhow::Result<Vec<Collection>>>()?;
    if all.len() < 2 {
        return all.pop().ok_or_else(|| usage("no result is named"));
    }
    let cells = all.into_iter().flat_map(|collection| collection.cells);
    let runs = cells.flat_map(|loaded| loaded.runs).collect();
    Ok(Collection::of_runs(folder, Source::Runs, runs, Vec::new()))
}

/// What a run of `synod chaos` did and found, in a few lines.
fn chaos_lines(chaos: &ChaosResult) -> String {
    let struck: u64 = chaos.occurred.values().sum();
    let history = match chaos.linearizability.linearizable {
        Some(true) => "linearizable",
        Some(false) | None => "NOT LINEARIZABLE",
    };
    let mut rows = Rows::default();
    rows.row(
        "faults",
        &format!("{} kinds, struck {struck} times", chaos.occurred.len()),
    );
    let operations = thousands(chaos.acknowledged);
    rows.row(
        "operations",
        &format!("{operations} of {} clients, {history}", chaos.clients),
    );
    let checked = format!(
        "lost {}, duplicated {}, disordered {}, diverged {}",
        chaos.lost, chaos.duplicated, chaos.disordered, chaos.diverged
    );
    rows.row("checked", &checked);
    chaos.verification.add_rows(&mut rows);
    rows.row("longest gap", &time(chaos.longest_gap_ms * 1e3));
    rows.text
}
