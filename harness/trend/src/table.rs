//! A trend for people.

use synod_analysis::figure::Figure;
use synod_process::progress::thousands;
use synod_process::table::Table;
use synod_records::trend::{Benchmark, Trend};
use synod_statistics::{Spread, within_rounds};

use crate::benchmarks::INSTRUCTIONS;

/// So much of a commit's subject fits beside its figures.
const SUBJECT_LETTERS: usize = 56;

pub fn table(trend: &Trend) -> String {
    let mut names = vec!["commit"];
    names.extend(trend.benchmarks.iter().map(label));
    let mut table = Table::new(&names);
    for (at, commit) in trend.commits.iter().enumerate() {
        let mut cells = vec![commit.commit.clone()];
        cells.extend(trend.benchmarks.iter().map(|benchmark| {
            let is_new = benchmark
                .changes
                .iter()
                .any(|it| it.commit == commit.commit);
            format!("{}{}", cell(benchmark, at), if is_new { " *" } else { "" })
        }));
        cells.push(commit.subject.chars().take(SUBJECT_LETTERS).collect());
        table.row(&cells.iter().map(String::as_str).collect::<Vec<_>>());
    }
    let mut lines: Vec<String> = changes(trend)
        .map(|(_, words)| format!("* {words}"))
        .collect();
    if lines.is_empty() {
        lines.push("No figure has changed by more than its noise.".into());
    }
    lines.extend(trend.notes.iter().cloned());
    format!(
        "{}\n\n{}\n\nTimes are relative to all commits of the same round: the median, with the lowest and the highest.\nChanges are found by {}.",
        table.text(),
        lines.join("\n"),
        trend.method
    )
}

/// Whether each change is for the worse, and what it is.
pub fn changes(trend: &Trend) -> impl Iterator<Item = (bool, String)> {
    trend.benchmarks.iter().flat_map(|benchmark| {
        benchmark.changes.iter().map(move |change| {
            let is_worse = benchmark.is_worse(change);
            let words = format!(
                "{}: {:+.1} % from {} on, which is {}",
                label(benchmark),
                (change.ratio - 1.0) * 100.0,
                change.commit,
                if is_worse { "worse" } else { "better" }
            );
            (is_worse, words)
        })
    })
}

fn label(benchmark: &Benchmark) -> &str {
    match Figure::of_key(&benchmark.figure) {
        Some(figure) => figure.label(),
        None => "instructions per command",
    }
}

fn cell(benchmark: &Benchmark, at: usize) -> String {
    let of = |runs: &[Vec<f64>]| Spread::of(runs.get(at)?);
    let shown = match benchmark.figure == INSTRUCTIONS {
        true => of(&benchmark.runs).map(|count| thousands(count.median.round() as u64)),
        false => of(&within_rounds(&benchmark.runs))
            .map(|ratio| format!("{:.2} ({:.2}…{:.2})", ratio.median, ratio.min, ratio.max)),
    };
    shown.unwrap_or_else(|| "–".into())
}
