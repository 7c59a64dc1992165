//! `index.html`: the results of a folder, the newest first, each with what it found and a link to its own page.

use std::path::{Path, PathBuf};

use maud::{Markup, html};
use synod_process::failure::{unread, usage};
use synod_process::progress::counted;
use synod_process::utc;
use synod_records::chaos_result::{self, ChaosResult};
use synod_records::experiment::{self, Experiment};
use synod_records::{file, names};

use crate::collection::{Collection, RUNS_MAX};
use crate::figure::Figure;
use crate::report::format;
use crate::report::page;
use crate::report::view::{Entry, View};

/// The attribute by which an index is known to be ours.
const MARK: &str = "data-written-by=\"synod report\"";

/// What a folder of results holds.
pub struct Index {
    results: Vec<Listed>,
    /// Folders of commands that were killed, have failed, or are still at work.
    unfinished: Vec<String>,
    /// The pages of results that have none yet, with what belongs to them.
    missing: Vec<(PathBuf, String)>,
    /// Whether there are runs that stand for themselves, so that one page can have them all.
    pub has_runs: bool,
}

/// A result in a line.
struct Listed {
    folder: String,
    /// What a click on it opens.
    page: &'static str,
    unix_time_s: u64,
    title: String,
    conditions: String,
    /// The highest median, and what reached it if there were several.
    throughput: (f64, String),
    /// Of a single combination of system, cluster and load.
    p99_us: Option<f64>,
    /// `None` if all is well.
    problem: Option<String>,
}

/// Whether a folder is no result itself, so that it may hold some.
pub fn is_of_many(directory: &Path) -> bool {
    let files = [names::COMPARISON, names::RESULT, names::CONFIGURATION];
    directory.is_dir() && !files.iter().any(|file| directory.join(file).exists())
}

/// Fails if the file is somebody else's: a folder that is served on the web often has one of this name.
pub fn expect_replaceable(index: &Path) -> anyhow::Result<()> {
    let is_ours = || std::fs::read_to_string(index).is_ok_and(|page| page.contains(MARK));
    if index.exists() && !is_ours() {
        return Err(usage(format!(
            "{}: does not have the mark of this command, which would replace it: move it away, or name a file with --out",
            index.display()
        )));
    }
    Ok(())
}

impl Index {
    /// Reads every result in the folder. Nothing is written yet.
    pub fn read(directory: &Path) -> anyhow::Result<Index> {
        let mut index = Index {
            results: Vec::new(),
            unfinished: Vec::new(),
            missing: Vec::new(),
            has_runs: false,
        };
        for path in folders(directory)? {
            index.add(&path)?;
        }
        // Those of one second by their names.
        index
            .results
            .sort_by(|a, b| (b.unix_time_s, &a.folder).cmp(&(a.unix_time_s, &b.folder)));
        Ok(index)
    }

    fn add(&mut self, path: &Path) -> anyhow::Result<()> {
        if let Some(other) = experiment::other_than_run(path)? {
            if other.is(Experiment::Chaos) {
                self.results.push(Listed::of_chaos(path)?);
            }
            return Ok(());
        }
        let is_run = path.join(names::RESULT).exists();
        if !is_run && !path.join(names::COMPARISON).exists() {
            let beginnings = [names::CONFIGURATION, names::MATRIX];
            if beginnings.iter().any(|name| path.join(name).exists()) {
                self.unfinished.push(folder_name(path));
            }
            return Ok(());
        }
        let collection = Collection::read(path)?;
        self.has_runs |= is_run;
        self.results
            .push(Listed::of_collection(path, &View::new(&collection)));
        let html = path.join(names::REPORT);
        if !html.exists() {
            self.missing.extend(super::files(&collection, &html)?);
        }
        Ok(())
    }

    pub fn len(&self) -> usize {
        self.results.len()
    }

    /// Everything to be written: the index itself, and the pages that it leads to.
    pub fn into_files(mut self, directory: &Path) -> Vec<(PathBuf, String)> {
        let page = self.page();
        let mut files = std::mem::take(&mut self.missing);
        files.push((directory.join(names::INDEX), page));
        files
    }

    fn page(&self) -> String {
        let title = counted(self.results.len() as u64, "result");
        let failed = self.results.iter().filter(|one| one.problem.is_some());
        let failed = match failed.count() {
            0 if self.unfinished.is_empty() => "All checks passed.".to_owned(),
            0 => "These passed their checks.".to_owned(),
            count => format!("{count} of them failed, or are not durable."),
        };
        let body = html! {
            header data-written-by="synod report" {
                h1 { (title) }
                p { (failed) }
                @if !self.unfinished.is_empty() {
                    p { span.flag.bad { "not finished" } " " (self.unfinished.join(", ")) }
                }
            }
            div.scroll {
                table {
                    thead {
                        tr {
                            @for name in ["Result", "What"] { th scope="col" { (name) } }
                            @for name in ["Commands/s", "p99"] { th.n scope="col" { (name) } }
                            th scope="col" { "Checks" }
                        }
                    }
                    tbody { @for listed in &self.results { (listed.row()) } }
                }
            }
        };
        page::document(&title, &body)
    }
}

impl Listed {
    fn of_collection(path: &Path, view: &View<'_>) -> Listed {
        let comparison = &view.collection.comparison;
        let cells = || view.entries.iter().map(|entry| &entry.loaded.cell);
        let runs = || view.entries.iter().flat_map(|entry| &entry.loaded.runs);
        let median = |entry: &Entry<'_>| entry.loaded.cell.summary.throughput_per_s.median;
        let entries = view.entries.iter();
        let fastest = entries.max_by(|a, b| median(a).total_cmp(&median(b)));
        let throughput = fastest.map(|entry| match view.entries.len() {
            1 => (median(entry), String::new()),
            _ => (median(entry), entry.series.name.clone()),
        });
        let only = match &view.entries[..] {
            [entry] => Some(&entry.loaded.cell),
            _ => None,
        };
        let failed = runs().filter(|run| run.result.has_failed()).count();
        let unfinished = comparison.unfinished.len() as u64;
        let undurable = cells().find(|cell| !cell.is_durable());
        Listed {
            folder: folder_name(path),
            page: names::REPORT,
            unix_time_s: comparison.unix_time_s,
            title: page::title(view),
            conditions: page::conditions_of_all(view),
            throughput: throughput.unwrap_or_default(),
            p99_us: only.map(|cell| cell.summary.p99_us.median),
            problem: match (failed, runs().count(), undurable) {
                (0, _, _) if unfinished > 0 => {
                    Some(format!("{} without a result", counted(unfinished, "run")))
                }
                (0, _, Some(cell)) => Some(cell.promise().to_owned()),
                (0, _, None) => None,
                (_, 1, _) => Some("failed".to_owned()),
                (failed, all, _) => Some(format!("{failed} of {all} runs failed")),
            },
        }
    }

    /// Chaos has a table of its own, and no page.
    fn of_chaos(path: &Path) -> anyhow::Result<Listed> {
        let file = path.join(names::RESULT);
        let bytes = file::read(&file)?.unwrap_or_default();
        let result: ChaosResult = file::parse(&file, &bytes, 1..=chaos_result::SCHEMA_VERSION)?;
        let faults = result.occurred.values().sum::<u64>();
        Ok(Listed {
            folder: folder_name(path),
            page: names::RESULT,
            unix_time_s: result.unix_time_s,
            title: "Synod under faults".to_owned(),
            conditions: format!(
                "{} in {} s, {}",
                counted(faults, "fault"),
                result.seconds,
                counted(u64::from(result.replicas), "replica")
            ),
            throughput: (result.throughput_per_s, String::new()),
            p99_us: Some(result.latency_us.p99),
            problem: (!result.ok).then(|| "failed".to_owned()),
        })
    }

    fn row(&self) -> Markup {
        let (throughput, by) = &self.throughput;
        let link = format!("{}/{}", escaped(&self.folder), self.page);
        html! {
            tr {
                th scope="row" {
                    a href=(link) { (self.folder) }
                    small { (utc::readable(self.unix_time_s)) }
                }
                td {
                    (self.title)
                    small { (self.conditions) }
                }
                td.n {
                    (format::figure(Figure::Throughput, *throughput))
                    small { (by) }
                }
                td.n { (self.p99_us.map_or_else(String::new, format::micros)) }
                td {
                    @if let Some(problem) = &self.problem {
                        span.flag.bad { (problem) }
                    } @else {
                        "passed"
                    }
                }
            }
        }
    }
}

fn folders(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let unreadable = |error| unread(directory, &error);
    let mut folders = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if path.is_dir() {
            folders.push(path);
        }
    }
    if folders.len() > RUNS_MAX {
        return Err(usage(format!(
            "{}: more than {RUNS_MAX} folders in it",
            directory.display()
        )));
    }
    folders.sort();
    Ok(folders)
}

fn folder_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// For a link: whatever is no plain part of a path is written as its bytes.
fn escaped(name: &str) -> String {
    let mut escaped = String::new();
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
                escaped.push(char::from(byte));
            }
            _ => escaped.push_str(&format!("%{byte:02X}")),
        }
    }
    escaped
}
