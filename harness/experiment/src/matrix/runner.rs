//! Does the runs of a matrix and keeps what they found; what an earlier command did is not done again.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use synod_analysis::collection::{Collection, Source};
use synod_analysis::{outlook, report};
use synod_process::environment::Environment;
use synod_process::failure::{self, NotInstalled, usage};
use synod_process::interrupt;
use synod_process::log::note;
use synod_process::numbers::time;
use synod_process::output::say;
use synod_process::progress::{Progress, counted, thousands};
use synod_records::calibration::{calibrated_machine, this_machine};
use synod_records::comparison::{Comparison, Kind, Skipped, Unfinished};
use synod_records::run_folder::RunFolder;
use synod_records::system::{System, Transport};
use synod_records::word::Word;
use synod_records::{file, names};

use super::hashes::expect_same_programs;
use super::schedule::{Turn, schedule};
use super::{Matrix, table};
use crate::deployment::NotBegun;
use crate::experiment::{Experiment, Plan, Subject};
use crate::layout::reclaim_data;
use crate::run;
use crate::run::outcome::Outcome;
use crate::supervisor::Stopped;
use crate::system::Programs;
use crate::system::on_hosts::Hosts;

/// The systems of a matrix, found before anything is written: a mistake leaves no trace.
pub struct SystemsUnderTest {
    subjects: BTreeMap<(System, Transport), Subject>,
    skipped: Vec<Skipped>,
}

impl SystemsUnderTest {
    /// Finds or builds the programs of all systems; those that are not installed are skipped, and listed as such.
    pub fn find(
        matrix: &Matrix,
        programs: &Programs,
        inventory: Option<&Path>,
    ) -> anyhow::Result<SystemsUnderTest> {
        let progress = Progress::new();
        let mut systems = SystemsUnderTest {
            subjects: BTreeMap::new(),
            skipped: Vec::new(),
        };
        let most = matrix.replicas.iter().max().copied();
        let hosts = inventory.zip(most).map(|(inventory, replicas)| Hosts {
            inventory,
            replicas,
        });
        for (system, transport) in matrix.systems_under_test() {
            match Subject::find(system, transport, programs, hosts, &progress) {
                Ok(subject) => {
                    systems.subjects.insert((system, transport), subject);
                }
                Err(error) => {
                    let NotInstalled(why) = error.downcast::<NotInstalled>()?;
                    progress.step(&format!("skipped: {}: {why}", system.name()));
                    systems.skipped.push(Skipped {
                        system: Word::of(system),
                        why,
                    });
                }
            }
        }
        Ok(systems)
    }
}

pub struct MatrixRunner<'a> {
    pub matrix: &'a Matrix,
    pub kind: Kind,
    /// Where everything goes; exists.
    pub directory: PathBuf,
    /// Where the replicas write, if not there.
    pub data: Option<PathBuf>,
    /// The machines to run on, if not this one alone.
    pub inventory: Option<PathBuf>,
    pub systems: SystemsUnderTest,
    pub command_line: String,
}

/// The results, in full or up to where it was stopped.
struct Finished {
    comparison: Comparison,
    /// Runs that failed or could not be done, in words.
    problems: Vec<String>,
}

impl MatrixRunner<'_> {
    /// A run that fails is noted, and the next one is done.
    fn perform(&self) -> anyhow::Result<Finished> {
        let progress = Progress::new();
        if let Some(outlook) = self.outlook() {
            progress.step(&outlook);
        }
        let subjects = &self.systems.subjects;
        let turns: Vec<Turn> = schedule(self.matrix)
            .into_iter()
            .filter(|turn| subjects.contains_key(&(turn.point.system, turn.point.transport)))
            .collect();
        self.expect_same_conditions(&turns)?;
        let mut runs = Vec::new();
        let (mut problems, mut unfinished) = (Vec::new(), Vec::new());
        let mut pace = Pace::new(turns.len());
        for (index, turn) in turns.iter().enumerate() {
            // Heard between two runs.
            interrupt::check()?;
            let name = turn.point.folder(turn.repeat);
            let what = |problem: &String| format!("{name}: {problem}");
            if let Some((run, found)) = self.earlier(&name)? {
                pace.kept();
                problems.extend(found.iter().map(what));
                if run.is_none() {
                    let why = found.concat();
                    unfinished.push(Unfinished { run: name, why });
                }
                runs.extend(run);
                continue;
            }
            let head = format!("run {} of {}{}", index + 1, turns.len(), pace.left());
            let subject = &subjects[&(turn.point.system, turn.point.transport)];
            self.expect_not_rebuilt(subject, runs.len())?;
            match self.run_once(turn, subject, &name, &head) {
                Ok(outcome) => {
                    progress.step(&format!("{head}  {}", line(turn, &outcome)));
                    problems.extend(outcome.result.problems.iter().map(what));
                    runs.extend(self.kept(&name)?);
                }
                Err(error) if error.is::<Stopped>() || error.is::<NotBegun>() => {
                    return Err(error.context(format!(
                        "{} of {} runs are done and kept in {}",
                        runs.len(),
                        turns.len(),
                        self.directory.display()
                    )));
                }
                Err(error) => {
                    let why = failure::describe(&error);
                    progress.step(&format!("{head}  {}: FAILED: {why}", turn.point.label()));
                    problems.push(what(&why));
                    self.record_failure(&name, &why)?;
                    unfinished.push(Unfinished { run: name, why });
                }
            }
            pace.done();
        }
        anyhow::ensure!(
            !runs.is_empty(),
            "no run succeeded: {}",
            problems.join("; ")
        );
        let comparison = self.write(runs, unfinished)?;
        Ok(Finished {
            comparison,
            problems,
        })
    }

    /// The folder that has this comparison among others.
    fn results(&self) -> &Path {
        self.directory.parent().unwrap_or(&self.directory)
    }

    /// Where the replicas write, if they are on this machine.
    fn data_directory(&self) -> &Path {
        self.data.as_deref().unwrap_or(&self.directory)
    }

    /// What so many runs can show, said before the time is spent.
    fn outlook(&self) -> Option<String> {
        let machine = calibrated_machine(self.data_directory(), self.results());
        let outlook = outlook::of_runs(&machine, self.matrix.repeat);
        self.inventory.is_none().then_some(outlook)
    }

    /// Another command may build a baseline again while this one measures it.
    fn expect_not_rebuilt(&self, subject: &Subject, done: usize) -> anyhow::Result<()> {
        let program = subject.program.as_deref().into_iter();
        expect_same_programs(&self.directory, true, program).with_context(|| {
            format!(
                "a program was replaced after {}",
                counted(done as u64, "run")
            )
        })
    }

    /// Otherwise the figures of an earlier build, machine or disk would pass for those of this one.
    fn expect_same_conditions(&self, turns: &[Turn]) -> anyhow::Result<()> {
        let here = this_machine(self.data_directory());
        let describe = |machine: &Environment, commit: &str| match self.inventory {
            // The figures are of the hosts, and a sweep on other ones has been refused by their inventory.
            Some(_) => commit.to_owned(),
            None => format!("{} of {commit}", machine.conditions()),
        };
        let (ours, mut has_runs) = (describe(&here, &here.commit), false);
        for turn in turns {
            let Some((Some(run), _)) = self.earlier(&turn.point.folder(turn.repeat))? else {
                continue;
            };
            has_runs = true;
            let theirs = describe(&run.result.machine, &run.result.commit);
            if theirs != ours {
                return Err(usage(format!(
                    "{}: was measured with {theirs}, and this is {ours}: choose another --name, or remove the earlier runs",
                    run.path.display()
                )));
            }
        }
        let own = std::env::current_exe().context("this program can't find its own file")?;
        let others = self
            .systems
            .subjects
            .values()
            .filter_map(|subject| subject.program.as_deref());
        let is_committed = here.commit.bytes().all(|byte| byte.is_ascii_hexdigit());
        let own = (!is_committed).then_some(own.as_path());
        expect_same_programs(&self.directory, has_runs, own.into_iter().chain(others))
    }

    /// The result and the problems of a run that an earlier command has done. One that failed is not repeated: to try until it passes
    /// would be choosing among results.
    fn earlier(&self, name: &str) -> anyhow::Result<Option<(Option<RunFolder>, Vec<String>)>> {
        if let Some(why) = file::read_text(&self.failure_of(name))? {
            let problem = format!("{}; remove its folder to repeat it", why.trim_end());
            return Ok(Some((None, vec![problem])));
        }
        let Some(run) = self.kept(name)? else {
            return Ok(None);
        };
        let problems = run.result.problems.clone();
        Ok(Some((Some(run), problems)))
    }

    /// Without this record, the run would pass for an interrupted one and be repeated.
    fn record_failure(&self, name: &str, why: &str) -> anyhow::Result<()> {
        let path = self.failure_of(name);
        match std::fs::write(&path, format!("{why}\n")) {
            // A run that did not begin has no folder, and may be tried again.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            written => written.with_context(|| format!("{}: cannot be written", path.display())),
        }
    }

    fn failure_of(&self, name: &str) -> PathBuf {
        self.directory
            .join(names::RUNS)
            .join(name)
            .join(names::FAILURE)
    }

    /// A run that is complete. What an interruption left of another is removed.
    fn kept(&self, name: &str) -> anyhow::Result<Option<RunFolder>> {
        let path = self.directory.join(names::RUNS).join(name);
        if !path.exists() {
            return Ok(None);
        }
        let run = RunFolder::read(&path)?;
        if run.is_none() {
            self.remove_interrupted(&path, name)?;
        }
        Ok(run)
    }

    /// Only what a run of this sweep made: its data by their owner, its results by the plan that they begin with.
    fn remove_interrupted(&self, path: &Path, name: &str) -> anyhow::Result<()> {
        reclaim_data(path, self.data.as_deref())?;
        let cannot = || format!("{}: cannot be removed", path.display());
        let empty = std::fs::read_dir(path).with_context(cannot)?.all(|entry| {
            entry.is_ok_and(|entry| synod_process::output::is_partial(&entry.file_name()))
        });
        anyhow::ensure!(
            empty || is_plan_of(&path.join(names::CONFIGURATION), name),
            "{}: is not a run of this sweep; move it away",
            path.display()
        );
        anyhow::ensure!(
            !path.join("data").exists(),
            "{}: was kept, or is not of a run of this sweep; move it away",
            path.join("data").display()
        );
        std::fs::remove_dir_all(path).with_context(cannot)
    }

    fn run_once(
        &self,
        turn: &Turn,
        subject: &Subject,
        name: &str,
        head: &str,
    ) -> anyhow::Result<Outcome> {
        let experiment = Experiment {
            out: self.directory.join(names::RUNS),
            name: Some(name.to_owned()),
            data: self.data.clone(),
            inventory: self.inventory.clone(),
            ..self.matrix.experiment(&turn.point, turn.repeat)
        };
        let mut plan = Plan::new(&experiment, subject.clone())?;
        plan.command_line = self.command_line.clone();
        plan.calibrations = self.results().to_owned();
        let progress = Arc::new(Progress::within(format!("{head}: {}:", turn.point.label())));
        run::perform(&plan, &progress)
    }

    /// Puts the runs together as `comparison.json`, with the report beside it.
    fn write(
        &self,
        runs: Vec<RunFolder>,
        unfinished: Vec<Unfinished>,
    ) -> anyhow::Result<Comparison> {
        let collection = Collection::of_runs(&self.directory, Source::Comparison, runs, Vec::new());
        let mut comparison = collection.comparison;
        comparison.kind = self.kind;
        comparison.command_line = self.command_line.clone();
        comparison.skipped.clone_from(&self.systems.skipped);
        comparison.unfinished = unfinished;
        comparison.cells = collection
            .cells
            .into_iter()
            .map(|loaded| loaded.cell)
            .collect();
        file::write(&self.directory.join(names::COMPARISON), &comparison)?;
        report::write_beside(&self.directory)?;
        Ok(comparison)
    }
}

/// Whether a run of this name wrote the file before it began.
fn is_plan_of(path: &Path, name: &str) -> bool {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let plan: Option<toml::Table> = toml::from_str(&text).ok();
    plan.and_then(|plan| plan.get("name")?.as_str().map(|found| found == name))
        .unwrap_or(false)
}

impl MatrixRunner<'_> {
    /// Does all runs and prints the comparison; fails if a run did.
    pub fn run(&self, json: bool) -> anyhow::Result<()> {
        let finished = self.perform()?;
        let printed = if json {
            say!("{}", serde_json::to_string_pretty(&finished.comparison)?)
        } else {
            say!("{}", table::table(&finished.comparison))
        };
        note!("results: {0}, {0}/report.html", self.directory.display());
        anyhow::ensure!(
            finished.problems.is_empty(),
            "{}",
            finished.problems.join("; ")
        );
        printed
    }
}

/// A run in one line.
fn line(turn: &Turn, outcome: &Outcome) -> String {
    format!(
        "{:<18} {}, repeat {}: {}/s, p50 {}, p99 {}{}",
        turn.point.label(),
        turn.point.conditions.label(),
        turn.repeat + 1,
        thousands(outcome.result.throughput_per_s.round() as u64),
        time(outcome.result.latency_us.p50),
        time(outcome.result.latency_us.p99),
        if outcome.result.ok { "" } else { "  FAILED" }
    )
}

/// How long the rest will take, from how long the runs so far took.
struct Pace {
    started: Instant,
    done: usize,
    left: usize,
}

impl Pace {
    fn new(runs: usize) -> Pace {
        Pace {
            started: Instant::now(),
            done: 0,
            left: runs,
        }
    }

    fn kept(&mut self) {
        self.left -= 1;
    }

    fn done(&mut self) {
        self.done += 1;
        self.left -= 1;
    }

    fn left(&self) -> String {
        if self.done == 0 {
            return String::new();
        }
        let each = self.started.elapsed() / self.done as u32;
        let seconds = each.as_secs_f64() * self.left as f64;
        format!(", {:.0} min left", (seconds / 60.0).ceil())
    }
}
