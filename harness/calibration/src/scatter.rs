//! How much equal runs differ, and so how small a change can be seen.

use synod_analysis::figure::Figure;
use synod_process::numbers::ratio;
use synod_records::calibration::Scatter;
use synod_records::run_result::RunResult;
use synod_statistics::{Family, scatter};

use crate::instrument::Instrument;

/// For how many runs on each side the smallest change is told.
pub const RUNS: [u32; 4] = [3, 5, 10, 30];

/// The run that `synod run` does by default, only shorter.
pub fn repeat(instrument: &mut Instrument<'_>, count: u32) -> anyhow::Result<Vec<RunResult>> {
    let run = |nth| instrument.run(&format!("equal-{nth}"), "--warmup 1 --seconds 3");
    (1..=count).map(run).collect()
}

pub fn of(results: &[RunResult]) -> Vec<Scatter> {
    let of = |figure: Figure| {
        let runs: Vec<f64> = results
            .iter()
            .filter_map(|run| figure.of_run(run))
            .collect();
        let scatter = ratio(scatter(&runs)?, 1.0, 4);
        let smallest = |runs| {
            (
                runs,
                ratio(Family::of(1).smallest_change(runs, scatter), 1.0, 3),
            )
        };
        Some(Scatter {
            figure: figure.key().to_owned(),
            runs,
            scatter,
            smallest_changes: RUNS.map(smallest).to_vec(),
        })
    };
    let figures = [Figure::Throughput, Figure::P50, Figure::P99];
    figures.into_iter().filter_map(of).collect()
}
