//! What is measured of each commit, by its own program.

use std::path::Path;
use std::process::Command;

use serde::de::DeserializeOwned;
use synod_analysis::figure::{Better, Figure};
use synod_process::child::{self, Stderr};
use synod_process::progress::Progress;
use synod_profile::instructions::Counted;
use synod_records::machine_use::MachineUse;
use synod_records::names;
use synod_records::run_result::RunResult;
use synod_records::trend::{Benchmark, Change};
use synod_statistics::change_points;

use crate::builds::Built;

pub const INSTRUCTIONS: &str = "instructions_per_command";
/// Two builds of the same code differ by up to this share, since the compiler inlines otherwise.
const BUILD_NOISE: f64 = 0.002;

pub struct Benchmarks<'a> {
    pub built: &'a [Built],
    pub folder: &'a Path,
    pub notes: &'a mut Vec<String>,
    pub progress: &'a Progress,
}

impl Benchmarks<'_> {
    /// `None`, with a note, if they can't be counted for all commits.
    pub fn instructions(&mut self) -> anyhow::Result<Option<Benchmark>> {
        let mut counts = Vec::new();
        for built in self.built {
            let name = &built.commit.commit;
            self.progress
                .step(&format!("counting the instructions of {name}"));
            let mut command = Command::new(&built.program);
            command.args([
                "profile",
                "--instructions",
                "--json",
                "--save-baseline",
                "--baseline",
            ]);
            command.arg(self.folder.join(format!("instructions-{name}.json")));
            match answer::<Counted>(&mut command)? {
                Ok(counted) => counts.push(vec![counted.instructions_per_command]),
                Err(why) => {
                    self.notes
                        .push(format!("Instructions are left out: {name}: {why}."));
                    return Ok(None);
                }
            }
        }
        Ok(Some(self.judged(INSTRUCTIONS, Better::Less, counts)))
    }

    /// The default run of each commit, in turns.
    pub fn runs(&mut self, rounds: u32) -> anyhow::Result<Vec<Benchmark>> {
        let count = self.built.len();
        let mut results = vec![Vec::new(); count];
        for round in 0..rounds as usize {
            self.progress
                .step(&format!("round {} of {rounds}", round + 1));
            // Every other round goes backwards, so that a machine that drifts looks like no trend.
            for step in 0..count {
                let at = if round % 2 == 0 {
                    step
                } else {
                    count - 1 - step
                };
                results[at].push(self.run(&self.built[at], round + 1)?);
            }
        }
        let figures = [Figure::Throughput, Figure::P50, Figure::ReplicaCpu];
        let figures = figures.into_iter().filter(|_| rounds > 0).map(|figure| {
            let of = |runs: &Vec<RunResult>| {
                let figures = runs.iter().map(|run| figure.of_run(run).unwrap_or(0.0));
                figures.collect()
            };
            self.judged(
                figure.key(),
                figure.better(),
                results.iter().map(of).collect(),
            )
        });
        Ok(figures.collect())
    }

    fn run(&mut self, built: &Built, round: usize) -> anyhow::Result<RunResult> {
        let name = format!("{}-{round}", built.commit.commit);
        let mut command = Command::new(&built.program);
        command.args([
            "run",
            "--json",
            "--seconds",
            "2",
            "--warmup",
            "1",
            "--name",
            &name,
        ]);
        command.arg("--out").arg(self.folder.join(names::RUNS));
        let result: RunResult =
            answer(&mut command)?.map_err(|why| anyhow::anyhow!("{name}: {why}"))?;
        // Its figures mean nothing, and would hide the changes of the others.
        anyhow::ensure!(
            !result.has_failed(),
            "{name}: {}",
            result.problems.join("; ")
        );
        let remarks = result.machine_use.iter().flat_map(MachineUse::complaints);
        self.notes
            .extend(remarks.map(|remark| format!("{name}: {remark}.")));
        Ok(result)
    }

    fn judged(&self, figure: &str, better: Better, runs: Vec<Vec<f64>>) -> Benchmark {
        let found = change_points(&runs, BUILD_NOISE);
        let changes = found.into_iter().flatten().map(|point| Change {
            commit: self.built[point.at].commit.commit.clone(),
            ratio: point.ratio,
        });
        Benchmark {
            figure: figure.to_owned(),
            more_is_better: better == Better::More,
            changes: changes.collect(),
            runs,
        }
    }
}

/// What a command prints as JSON, or why it printed none.
fn answer<T: DeserializeOwned>(command: &mut Command) -> anyhow::Result<Result<T, String>> {
    let ended = child::output(command, Stderr::Kept)?;
    Ok(serde_json::from_slice(&ended.stdout).map_err(|_| child::complaint(&ended)))
}
