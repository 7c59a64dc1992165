//! Warnings, which stand before the figures that they are about.

use maud::{Markup, html};

use crate::report::names;
use crate::report::view::{Entry, View, load_label, replicas_label};

/// Runs that failed, in red.
pub fn failures(view: &View<'_>) -> Markup {
    let runs = || view.entries.iter().flat_map(|entry| &entry.loaded.runs);
    let failed = runs().filter(|run| run.result.has_failed()).count();
    let mut lines = Vec::new();
    for entry in &view.entries {
        for run in &entry.loaded.runs {
            let problems = run.result.problems.iter();
            lines.extend(problems.map(|problem| match runs().count() {
                1 => problem.clone(),
                _ => format!("{}, {}: {problem}", place(entry), run.name()),
            }));
        }
    }
    let heading = match (failed, runs().count()) {
        (0, _) => return Markup::default(),
        (_, 1) => "This run failed".to_owned(),
        (failed, all) => format!("{failed} of {all} runs failed"),
    };
    aside("failed", &heading, &lines)
}

/// In red as well: figures without durability are not comparable with others.
pub fn not_durable(view: &View<'_>) -> Markup {
    let mut names: Vec<String> = Vec::new();
    for entry in &view.entries {
        let name = &entry.series.name;
        if !entry.loaded.cell.is_durable() && !names.contains(name) {
            names.push(name.clone());
        }
    }
    if names.is_empty() {
        return Markup::default();
    }
    aside(
        "failed",
        "NOT DURABLE: acknowledged before a majority had it on disk",
        &names,
    )
}

pub fn warnings(view: &View<'_>) -> Markup {
    let comparison = &view.collection.comparison;
    let mut lines = comparison.machine.caveats();
    lines.extend(other_machines(view));
    lines.extend(new_log_files(view));
    if comparison.commit.ends_with("+dirty") {
        lines.push(
            "the build has changes that are not committed: nobody can repeat it exactly".into(),
        );
    }
    for skipped in &comparison.skipped {
        let system = names::of_system(skipped.system.as_str());
        lines.push(format!("{system} did not take part: {}", skipped.why));
    }
    lines.extend(comparison.unfinished.iter().map(ToString::to_string));
    lines.extend(view.collection.notes.iter().cloned());
    lines.extend(flags(view));
    if lines.is_empty() {
        return Markup::default();
    }
    aside("warning", "Read this first", &lines)
}

/// The page describes only the machine of the newest run.
fn other_machines(view: &View<'_>) -> Vec<String> {
    let described = view.collection.comparison.machine.conditions();
    let other = |entry: &Entry<'_>| {
        let run = entry.loaded.runs.first()?;
        let (place, name, own) = (place(entry), run.name(), run.result.machine.conditions());
        (own != described).then(|| {
            format!("the row of {name} ({place}) has another machine, disk or build than this page describes: {own}")
        })
    };
    view.entries.iter().filter_map(other).collect()
}

/// All flags of a single row; those of several rows stand in the table.
fn flags(view: &View<'_>) -> Vec<String> {
    // What failed stands above, in red.
    let of = |entry: &Entry<'_>| -> Vec<String> {
        let flags = entry.loaded.cell.flags.iter();
        let flags = flags.filter(|flag| !flag.starts_with("failed"));
        flags.cloned().collect()
    };
    if let [entry] = &view.entries[..] {
        return of(entry);
    }
    let flagged = view.entries.iter().filter(|entry| !of(entry).is_empty());
    match flagged.count() {
        0 => Vec::new(),
        count => vec![format!(
            "{count} of {} rows are flagged in the table: trust them less",
            view.entries.len()
        )],
    }
}

/// Runs whose logs outgrew the files that were prepared for them.
pub fn new_log_files(view: &View<'_>) -> Option<String> {
    let runs = || view.entries.iter().flat_map(|entry| &entry.loaded.runs);
    let early = runs().filter(|run| run.result.had_new_log_files());
    let (early, all) = (early.count(), runs().count());
    let which = match (early, all) {
        (0, _) => return None,
        (_, 1) => "this run".to_owned(),
        (early, all) => format!("{early} of {all} runs"),
    };
    Some(format!(
        "{which} made new log files beside the load, which costs throughput and adds to the tails"
    ))
}

fn place(entry: &Entry<'_>) -> String {
    let cell = &entry.loaded.cell;
    let (load, replicas) = (load_label(&cell.load), replicas_label(cell.replicas));
    format!("{}, {load}, {replicas}", entry.series.name)
}

/// More lines than this are shown on demand.
const LINES_MAX: usize = 8;

fn aside(class: &str, heading: &str, lines: &[String]) -> Markup {
    let (first, more) = lines.split_at(lines.len().min(LINES_MAX));
    html! {
        aside class=(class) {
            h2 { (heading) }
            (list(first))
            @if !more.is_empty() {
                details {
                    summary { (more.len()) " more" }
                    (list(more))
                }
            }
        }
    }
}

fn list(lines: &[String]) -> Markup {
    html! {
        ul {
            @for line in lines { li { (line) } }
        }
    }
}
