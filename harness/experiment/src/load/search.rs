//! Finds the highest rate that a system holds, by one load after the other.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use synod_process::environment::Build;
use synod_process::failure::describe;
use synod_process::interrupt::{Interrupted, is_heard};
use synod_process::numbers::ratio;
use synod_process::progress::{Progress, thousands};
use synod_process::table::Rows;
use synod_process::utc;
use synod_records::latencies::Latencies;
use synod_records::load_file::Load;
use synod_records::load_result::READ_PROBLEM;
use synod_records::peak::{Peak, PeakStep, SCHEMA_VERSION};
use synod_records::run_result::{LOAD_PROCESS_PROBLEM, RATE_PROBLEM, RunResult};
use synod_records::word::Word;
use synod_records::{file, names};

use crate::layout::make_results;

use super::found::Found;
use super::offer;
use super::outcome::line;
use super::peak::{Next, Rung, Search};
use super::plan::Plan;
use crate::run::punctuality::{BUSY_SHARE_MAX, PAUSE_SHARE};

/// This share of the commands has to be answered in time.
const SHARE_MIN: f64 = 0.99;
/// Loads in a row that the load process itself may spoil. After that its verdict counts, with a note.
const SPOILED_MAX: u32 = 3;

/// The loads of a search, in a folder of their own.
pub struct Searcher<'a> {
    pub plan: &'a Plan,
    pub found: &'a Found,
    pub limit: Duration,
    /// Exists.
    pub folder: &'a Path,
    pub progress: &'a Progress,
}

impl Searcher<'_> {
    pub async fn find(&self) -> anyhow::Result<Peak> {
        let mut steps = Vec::new();
        let clients = self.plan.load.clients();
        let first = self.step(self.plan.load, &mut steps).await?;
        expect_nothing_lost(&first, 1)?;
        let mut search = Search::new(Rung::below(first.throughput_per_s));
        let (mut spoiled, mut failure) = (0, None);
        let found = loop {
            let rung = match search.next() {
                Next::Found(found) => break found,
                Next::Try(rung) => rung,
            };
            let load = Load::open(rung.rate_per_s(), clients).sharing(self.plan.load.connections());
            let result = match self.step(load, &mut steps).await {
                Err(error) if error.is::<Interrupted>() => break search.so_far(),
                Err(error) => {
                    failure = Some(describe(&error));
                    break search.so_far();
                }
                Ok(result) => result,
            };
            expect_nothing_lost(&result, steps.len())?;
            let step = steps.last_mut().context("a step was just made")?;
            if result.incomplete.is_some() {
                step.held = None;
                break search.so_far();
            }
            let held = step.held.unwrap_or(false);
            step.note = self.excuse(&result).filter(|_| !held);
            if step.note.is_some() && spoiled + 1 < SPOILED_MAX {
                step.held = None;
                spoiled += 1;
            } else {
                search.note(rung, held);
                spoiled = 0;
            }
            let verdict = step.verdict();
            let note = step
                .note
                .as_ref()
                .map_or_else(String::new, |note| format!(": {note}"));
            self.progress.step(&format!(
                "step {:>2}  {:>11}/s offered  {}  {:.2} % in time: {verdict}{note}",
                steps.len(),
                thousands(rung.rate_per_s()),
                line(&result),
                steps.last().and_then(|step| step.in_time).unwrap_or(0.0) * 100.0,
            ));
        };
        Ok(self.peak(found, steps, failure))
    }

    /// Offers one load, and notes what it said.
    async fn step(&self, load: Load, steps: &mut Vec<PeakStep>) -> anyhow::Result<RunResult> {
        let rate_per_s = match load {
            Load::Open { rate, .. } => Some(rate),
            Load::Closed { .. } => None,
        };
        let number = steps.len() + 1;
        let name = match rate_per_s {
            Some(rate) => format!("{number:02}-rate-{rate}"),
            None => format!("{number:02}-closed-loop"),
        };
        let plan = Plan {
            name: name.clone(),
            filled: self.plan.filled || number > 1,
            out: self.folder.to_owned(),
            load,
            ..self.plan.clone()
        };
        let folder = make_results(self.folder, &name)?;
        let progress = Progress::within(format!("step {number:>2}"));
        let mut result = offer(&plan, self.found, &folder, &progress).await?;
        // Whether the rate is held is what this load was to find out.
        result
            .problems
            .retain(|problem| !problem.starts_with(RATE_PROBLEM));
        result.ok = result.problems.is_empty();
        file::write(&folder.join(names::RESULT), &result)?;
        let in_time = match rate_per_s {
            Some(rate) => Some(self.in_time(&folder, rate * u64::from(plan.seconds))?),
            None => {
                let text = format!("step  1  closed loop  {}", line(&result));
                self.progress.step(&text);
                None
            }
        };
        steps.push(PeakStep {
            name,
            rate_per_s,
            held: in_time.map(|share| share >= SHARE_MIN),
            in_time,
            throughput_per_s: result.throughput_per_s,
            p99_us: result.latency_us.p99,
            note: None,
        });
        Ok(result)
    }

    /// The share of the commands that were due and had their answer in time. One that was refused, or failed, had none.
    fn in_time(&self, folder: &Path, due: u64) -> anyhow::Result<f64> {
        let path = folder.join(names::LATENCIES);
        let log = std::fs::read(&path).with_context(|| path.display().to_string())?;
        let latencies = Latencies::merged([&Latencies::parse(&path, &log)?]);
        let in_time = latencies.within(self.limit.as_nanos() as u64);
        Ok(ratio(in_time as f64, due as f64, 6))
    }

    /// Why a load that was not held may be the fault of the load process.
    fn excuse(&self, result: &RunResult) -> Option<String> {
        let mut problems = result.problems.iter();
        if let Some(problem) = problems.find(|problem| problem.starts_with(LOAD_PROCESS_PROBLEM)) {
            return Some(problem.clone());
        }
        let generator = result.generator.as_ref()?;
        let late_us = generator.lateness_us.map_or(0.0, |late| late.p99);
        if late_us >= PAUSE_SHARE * self.limit.as_secs_f64() * 1e6 {
            return Some(format!(
                "the load process was late itself, by p99 {:.1} ms",
                late_us / 1e3
            ));
        }
        (generator.busy_share >= BUSY_SHARE_MAX)
            .then(|| "the load process was busy all the time".to_owned())
    }

    fn peak(&self, found: Option<Rung>, steps: Vec<PeakStep>, failure: Option<String>) -> Peak {
        let rate_per_s = found.map(Rung::rate_per_s);
        let failed = steps.iter().filter(|step| step.held == Some(false));
        let failed = failed.filter_map(|step| step.rate_per_s);
        let above = failed.filter(|rate| rate_per_s.is_none_or(|held| *rate > held));
        let subject = &self.found.subject;
        Peak {
            schema_version: SCHEMA_VERSION,
            system: Word::of(subject.system),
            version: subject.version.clone(),
            target: self.plan.target.to_string(),
            rate_per_s,
            not_held_per_s: above.min(),
            limit_ms: self.limit.as_millis() as u64,
            rule: format!(
                "at least {:.0} % of the commands that were due within {} s were answered within {} ms of their intended \
                 start, in two of up to three loads; the next rate on the ladder, 5 % above, failed as often",
                SHARE_MIN * 100.0,
                self.plan.seconds,
                self.limit.as_millis()
            ),
            incomplete: failure
                .or_else(|| is_heard().then(|| "the search was interrupted".to_owned())),
            steps,
            command_line: self.plan.command_line.clone(),
            commit: Build::current().commit.to_owned(),
            unix_time_s: utc::unix_seconds_now(),
        }
    }
}

/// A system that loses writes has no peak.
fn expect_nothing_lost(result: &RunResult, step: usize) -> anyhow::Result<()> {
    let problems = &result.problems;
    // Servers that were not started for this load are not read back, so only their readers notice a loss.
    let has_lost = result.lost > 0 || problems.iter().any(|each| each.contains(READ_PROBLEM));
    anyhow::ensure!(!has_lost, "step {step}: {}", problems.join("; "));
    Ok(())
}

/// For people.
pub fn table(peak: &Peak) -> String {
    let mut rows = Rows::default();
    rows.blank();
    rows.row(
        "system",
        &format!("{} {} at {}", peak.system, peak.version, peak.target),
    );
    let found = match (peak.rate_per_s, peak.not_held_per_s) {
        (Some(held), Some(above)) => {
            format!("{} commands/s; not {}", thousands(held), thousands(above))
        }
        (Some(held), None) => format!("{} commands/s, and maybe more", thousands(held)),
        (None, Some(least)) => format!("none: not even {} commands/s", thousands(least)),
        (None, None) => "none: no rate was judged".to_owned(),
    };
    rows.row("peak", &found);
    rows.row("judged by", &peak.rule);
    let seen = peak
        .steps
        .iter()
        .filter(|step| step.note.is_some() && step.held == Some(false));
    for step in seen {
        let note = step.note.as_deref().unwrap_or_default();
        rows.row(
            "careful",
            &format!("{}: {note}, so the system may hold more", step.name),
        );
    }
    if let Some(reason) = &peak.incomplete {
        rows.row("PROBLEM", reason);
    }
    rows.text
}
