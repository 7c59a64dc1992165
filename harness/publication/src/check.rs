//! `synod publish check`: the rules of admission, as `results/README.md` has them in words.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;
use synod_analysis::collection::{Collection, Source};
use synod_process::environment::Environment;
use synod_process::failure::{describe, usage};
use synod_process::output::say;
use synod_process::progress::counted;
use synod_process::toml_file;
use synod_records::comparison::{Comparison, SCHEMA_VERSION};
use synod_records::machine_use::Spoiler;
use synod_records::run_folder::RunFolder;
use synod_records::run_result::{LOAD_PROCESS_PROBLEM, RATE_PROBLEM};
use synod_records::{file, names};

use crate::contents::{self, Contents};
use crate::files::{SERIES, SERIES_SECONDS_MAX, files_below, published_below};
use crate::privacy::{first_private, own_names};
use crate::published::Published;

const REPEATS_MIN: usize = 3;
const FILE_BYTES_MAX: usize = 400_000;

/// Whether the command line of this program accepts these words, or why not.
pub type CommandCheck = fn(&[String]) -> Result<(), String>;

/// What was looked at, and what is wrong with it.
#[derive(Debug, Default, Serialize)]
pub struct Findings {
    pub results: usize,
    pub runs: usize,
    /// Of the builds that measured this edition.
    pub commits: BTreeSet<String>,
    /// The results that are kept from earlier editions, each with its commit.
    pub kept: BTreeMap<String, String>,
    /// Each names a file or folder, and the rule.
    pub broken: Vec<String>,
}

pub fn run(folder: &Path, json: bool, can_run: CommandCheck) -> anyhow::Result<()> {
    let findings = check(folder, can_run, &own_names())?;
    let (results, runs) = (findings.results as u64, findings.runs as u64);
    let seen = format!(
        "{} with {}",
        counted(results, "result"),
        counted(runs, "run")
    );
    match (json, findings.broken.is_empty()) {
        (true, _) => say!("{}", serde_json::to_string_pretty(&findings)?)?,
        (false, true) => {
            let commits = Vec::from_iter(findings.commits.iter().cloned()).join(", ");
            say!("admitted: {seen}, of commit {commits}")?;
            for (name, commit) in &findings.kept {
                say!("  {name} is kept from {commit}")?;
            }
        }
        (false, false) => say!("{}", findings.broken.join("\n"))?,
    }
    let broken = counted(findings.broken.len() as u64, "finding");
    anyhow::ensure!(
        findings.broken.is_empty(),
        "not admitted: {broken} in {seen}; the rules are in results/README.md"
    );
    Ok(())
}

/// `names` must stand in no file.
pub fn check(folder: &Path, can_run: CommandCheck, names: &[String]) -> anyhow::Result<Findings> {
    let mut findings = Findings::default();
    let has_contents = folder.join(contents::FILE).exists();
    let contents = has_contents.then(|| Contents::read(folder)).transpose()?;
    for result in findings.results_in(folder, contents.as_ref())? {
        findings.results += 1;
        findings.look_at_files(&result, names)?;
        let name = result.file_name().unwrap_or_default().to_string_lossy();
        let kept_from = contents.as_ref().and_then(|it| it.kept_from(&name));
        match (Published::read(&result), kept_from) {
            (Ok(published), None) => findings.look_at(&result, &published, can_run),
            (Ok(published), Some(commit)) => {
                findings.look_at_kept(&result, &published, can_run, commit);
                findings.kept.insert(name.into_owned(), commit.to_owned());
            }
            (Err(error), _) => findings.broken.push(describe(&error)),
        }
    }
    if findings.commits.len() > 1 {
        let commits = Vec::from_iter(findings.commits.iter().cloned()).join(", ");
        findings.note(folder, format!("measured by several builds: {commits}"));
    }
    Ok(findings)
}

impl Findings {
    fn note(&mut self, path: &Path, what: impl std::fmt::Display) {
        self.broken.push(format!("{}: {what}", path.display()));
    }

    /// The folder itself, or those in it. They have to be the ones that its contents list, if it has any.
    fn results_in(
        &mut self,
        folder: &Path,
        contents: Option<&Contents>,
    ) -> anyhow::Result<Vec<PathBuf>> {
        if Published::is_in(folder) {
            return Ok(vec![folder.to_owned()]);
        }
        let files = files_below(folder)?;
        let nested = files.iter().filter(|file| file.components().count() > 1);
        let found: BTreeSet<String> = nested
            .filter_map(|file| Some(file.iter().next()?.to_string_lossy().into_owned()))
            .collect();
        if let Some(contents) = contents {
            for name in found.iter().filter(|name| !contents.has(name)) {
                self.note(&folder.join(name), "is not listed in contents.toml");
            }
            for listed in contents
                .results
                .iter()
                .filter(|it| !found.contains(&it.name))
            {
                self.note(
                    &folder.join(&listed.name),
                    "is listed in contents.toml, and not there",
                );
            }
        } else if found.is_empty() {
            return Err(usage(format!(
                "{}: there is no result in it",
                folder.display()
            )));
        }
        Ok(found.iter().map(|name| folder.join(name)).collect())
    }

    fn look_at_files(&mut self, folder: &Path, names: &[String]) -> anyhow::Result<()> {
        let published = published_below(folder)?;
        let others = files_below(folder)?
            .into_iter()
            .filter(|file| !published.contains(file));
        if let [first, more @ ..] = &others.collect::<Vec<_>>()[..] {
            let more = counted(more.len() as u64, "other file");
            self.note(
                &folder.join(first),
                format!("is no data of a result, and neither are {more}"),
            );
        }
        for path in published.iter().map(|file| folder.join(file)) {
            let bytes = file::read(&path)?.unwrap_or_default();
            if bytes.len() > FILE_BYTES_MAX {
                self.note(&path, format!("has more than {FILE_BYTES_MAX} bytes"));
            }
            if let Some(word) = first_private(&String::from_utf8_lossy(&bytes), names) {
                self.note(
                    &path,
                    format!("`{word}` is a path or a name of the machine"),
                );
            }
        }
        Ok(())
    }

    fn look_at(&mut self, folder: &Path, published: &Published, can_run: CommandCheck) {
        self.look_at_build(folder, published.machine());
        let command = published.command_line();
        let runs_as_it_stands = match shlex::split(command) {
            Some(words) if words.first().is_some_and(|first| first == "synod") => can_run(&words),
            Some(_) | None => Err("it is not one command of `synod`".to_owned()),
        };
        if let Err(why) = runs_as_it_stands {
            self.note(
                folder,
                format!("`{command}` does not run in an empty clone: {why}"),
            );
        }
        let problems = match published {
            Published::Runs(collection) => {
                published
                    .runs()
                    .iter()
                    .for_each(|run| self.look_at_run(run));
                repeats(collection).unwrap_or_else(|error| vec![describe(&error)])
            }
            Published::Chaos(chaos) => {
                if chaos.hosts.is_empty() {
                    self.look_at_calibration(folder, &chaos.machine);
                }
                chaos.problems.clone()
            }
            Published::Calibration(calibration) => {
                if calibration.summary().is_none() {
                    self.note(folder, "is no whole calibration, or has a planted fault");
                }
                calibration.problems.clone()
            }
            Published::Trend(trend) => {
                self.look_at_calibration(folder, &trend.machine);
                let is_spoilt = |note: &&String| {
                    let mut spoilers = [Spoiler::OtherWork, Spoiler::Quota].into_iter();
                    spoilers.any(|spoiler| note.contains(spoiler.name()))
                };
                trend.notes.iter().filter(is_spoilt).cloned().collect()
            }
        };
        problems
            .iter()
            .for_each(|problem| self.note(folder, problem));
    }

    /// A kept result has the rules of any other, with the commit of its own edition.
    fn look_at_kept(
        &mut self,
        folder: &Path,
        published: &Published,
        can_run: CommandCheck,
        commit: &str,
    ) {
        let mut its = Findings::default();
        its.look_at(folder, published, can_run);
        self.runs += its.runs;
        self.broken.append(&mut its.broken);
        if let Some(other) = its.commits.iter().find(|it| *it != commit) {
            self.note(
                folder,
                format!("was measured at {other}, but contents.toml has `kept_from = \"{commit}\"`: correct or remove that line"),
            );
        }
    }

    fn look_at_build(&mut self, folder: &Path, machine: &Environment) {
        // One finding for each commit is enough, unless several builds were made of it.
        let is_new = self.commits.insert(machine.commit.clone());
        if !is_new && machine.build_profile == "release" {
            return;
        }
        let is_commit = machine
            .commit
            .chars()
            .all(|digit| digit.is_ascii_hexdigit());
        if !is_commit || machine.build_profile != "release" {
            let (commit, profile) = (&machine.commit, &machine.build_profile);
            self.note(folder, format!("measured by a {profile} build of {commit}, and no release build of a clean commit"));
        }
    }

    fn look_at_calibration(&mut self, path: &Path, machine: &Environment) {
        let Some(calibration) = &machine.calibration else {
            return self.note(
                path,
                "was measured without a calibration: run `synod calibrate` before",
            );
        };
        for problem in &calibration.problems {
            self.note(path, format!("its calibration failed: {problem}"));
        }
    }

    /// A run that could not hold its rate is a finding about the system, and stays in with its flag.
    fn look_at_run(&mut self, run: &RunFolder) {
        let (result, path) = (&run.result, &run.path);
        self.runs += 1;
        self.look_at_build(path, &result.machine);
        let series = SERIES
            .into_iter()
            .filter(|_| result.seconds <= SERIES_SECONDS_MAX);
        for name in series.chain([names::CONFIGURATION, names::ENVIRONMENT]) {
            if !path.join(name).is_file() {
                self.note(path, format!("has no {name}"));
            }
        }
        let wrong =
            result.lost + result.at_risk + result.duplicated + result.disordered + result.diverged;
        if wrong > 0 || result.verification.is_none() || result.incomplete.is_some() {
            self.note(
                path,
                "was not checked to its end, or commands were lost, repeated or reordered",
            );
        }
        let verification = result.verification.as_ref();
        let replies = verification.is_some_and(|it| it.reply_blocks_wrong + it.slots_gone > 0);
        if replies || result.history.as_ref().is_some_and(|it| it.is_wrong()) {
            self.note(path, "gave wrong answers, or chosen slots are gone");
        }
        // What a client has noticed, such as a wrong answer to a read, stands nowhere else.
        let is_of_speed =
            |it: &str| it.starts_with(RATE_PROBLEM) || it.starts_with(LOAD_PROCESS_PROBLEM);
        for problem in result.problems.iter().filter(|it| !is_of_speed(it)) {
            self.note(path, problem);
        }
        // Nobody watches or calibrates other machines from here.
        if !result.hosts.is_empty() {
            return;
        }
        self.look_at_calibration(path, &result.machine);
        let Some(used) = result.machine_use else {
            return self.note(path, "does not say what else ran on the machine");
        };
        // Nobody who rents a machine can keep its hypervisor away. Such a run has a flag.
        for (spoiler, cores) in used.spoilers().filter(|(it, _)| *it != Spoiler::Hypervisor) {
            let name = spoiler.name();
            self.note(
                path,
                format!("{name} took {cores:.2} cores: measure it again. Of a sweep, remove only this run; of anything else, its whole result"),
            );
        }
    }
}

/// All repeats are there, and what is written about them follows from them.
fn repeats(collection: &Collection) -> anyhow::Result<Vec<String>> {
    if collection.source == Source::Run {
        return Ok(Vec::new());
    }
    let folder = &collection.directory;
    let matrix: toml::Table = toml_file::read(&folder.join(names::MATRIX))?;
    let asked = matrix.get("repeat").and_then(toml::Value::as_integer);
    let written: Option<Comparison> =
        file::read_versioned(&folder.join(names::COMPARISON), SCHEMA_VERSION)?;
    let written = written.map_or_else(Vec::new, |written| written.cells);
    let mut problems = collection.notes.clone();
    let skipped = collection.comparison.skipped.iter();
    problems.extend(skipped.map(|it| format!("{} did not take part: {}", it.system, it.why)));
    let unfinished = collection.comparison.unfinished.iter();
    problems.extend(unfinished.map(ToString::to_string));
    problems.extend(absent_systems(&matrix, collection));
    for (loaded, written) in collection.cells.iter().zip(&written) {
        let (cell, count) = (&loaded.cell, loaded.runs.len());
        let name = format!("{}, {}", cell.series(), cell.load.label());
        if count < REPEATS_MIN || asked != Some(count as i64) {
            let runs = counted(count as u64, "run");
            problems.push(format!("{name}: has {runs}; all that its matrix asks for are needed, and {REPEATS_MIN} at least"));
        }
        let medians =
            [cell.summary, written.summary].map(|it| [it.throughput_per_s, it.p50_us, it.p99_us]);
        if medians[0] != medians[1] {
            problems.push(format!(
                "{name}: its figures in {} are not those of its runs",
                names::COMPARISON
            ));
        }
    }
    let listed: usize = collection
        .cells
        .iter()
        .map(|loaded| loaded.cell.runs.len())
        .sum();
    let files = published_below(folder)?;
    let begun = files
        .iter()
        .filter(|file| file.ends_with(names::CONFIGURATION));
    if begun.count() > listed {
        problems.push(format!("has runs that {} leaves out", names::COMPARISON));
    }
    Ok(problems)
}

/// Those that the matrix asks for, and of which the comparison says nothing.
fn absent_systems(matrix: &toml::Table, collection: &Collection) -> Vec<String> {
    let measured = collection.cells.iter().map(|it| &it.cell.system);
    let skipped = collection.comparison.skipped.iter().map(|it| &it.system);
    let known: Vec<String> = measured.chain(skipped).map(ToString::to_string).collect();
    let asked = matrix.get("systems").and_then(toml::Value::as_array);
    let asked = asked.into_iter().flatten().filter_map(toml::Value::as_str);
    let absent = asked.filter(|system| !known.iter().any(|it| it == system));
    let problem = |system| format!("{system} has no runs, although its matrix asks for it");
    absent.map(problem).collect()
}
