//! The figures in `README.md`, in the page of the published results and in two guides, made from the stored results.
//!
//! `SYNOD_WRITE=1 cargo test -p synod-harness --lib published` writes them; without the variable the same test compares, so
//! that what is published and what was measured can't come apart.

use std::path::{Path, PathBuf};

use synod_analysis::collection::Collection;
use synod_analysis::figure::Figure;
use synod_analysis::report::format;
use synod_analysis::report::names::capitalised;
use synod_analysis::report::page::notes;
use synod_analysis::report::plot::Table;
use synod_analysis::report::plots::{growth, minutes};
use synod_analysis::report::view::{Entry, View, load_label, replicas_label};
use synod_experiment::run::table::spent_rows;
use synod_process::numbers::time;
use synod_process::table::Rows;
use synod_publication::agreement::Agreement;
use synod_publication::check::check;
use synod_publication::contents::{Contents, Form};
use synod_publication::published::{Published, together};
use synod_records::run_folder::RunFolder;

use crate::cli;

/// The pages that have figures of published results.
const PAGES: [&str; 4] = [
    "README.md",
    "results/published/README.md",
    "docs/calibrate.md",
    "docs/fairness.md",
];
const BEGIN: &str = "<!-- made from ";
const END: &str = "<!-- end -->";

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn folder(name: &str) -> PathBuf {
    repository().join("results/published").join(name)
}

fn collection(name: &str) -> Collection {
    Collection::read(&folder(name)).unwrap()
}

/// The text with what stands between its marks made again.
fn filled(text: &str) -> String {
    let mut parts = text.split(BEGIN);
    let mut filled = parts.next().unwrap().to_owned();
    for part in parts {
        let (mark, rest) = part.split_once(" -->\n").expect("a mark is a line");
        let (_, after) = rest.split_once(END).expect("a mark has an end");
        let made = match mark.split_once(' ').expect("what, and of which folders") {
            ("comparisons", names) => comparisons(names),
            ("headline", name) => headline(name),
            ("agreement", names) => agreement(names),
            ("laws", page) => laws(page),
            ("minutes", name) => drift(name),
            ("printed", name) => printed(name),
            ("example", name) => example(name),
            (other, _) => {
                panic!(
                    "{other}: comparisons, headline, agreement, laws, minutes, printed or example"
                )
            }
        };
        filled.push_str(&format!("{BEGIN}{mark} -->\n{made}{END}{after}"));
    }
    filled
}

#[test]
fn what_is_published_is_what_was_measured() {
    for name in PAGES {
        let path = repository().join(name);
        let text = std::fs::read_to_string(&path).unwrap();
        let made = filled(&text);
        if std::env::var_os("SYNOD_WRITE").is_some() {
            std::fs::write(&path, made).unwrap();
            continue;
        }
        let differing = text.lines().zip(made.lines()).find(|(old, new)| old != new);
        assert!(
            text == made,
            "{name} is not what its results say ({differing:?}): SYNOD_WRITE=1 cargo test -p synod-harness --lib published"
        );
    }
}

/// A figure in prose would be one that nobody compares with its file.
#[test]
fn measured_figures_stand_in_tables_only() {
    const UNITS: [&str; 9] = ["µs", "ms", "s", "seconds", "%", "k", "k/s", "M", "times"];
    for name in [
        "README.md",
        "results/published/README.md",
        "results/published/contents.toml",
    ] {
        let text = std::fs::read_to_string(repository().join(name)).unwrap();
        let mut prose = String::new();
        for part in text.split(BEGIN) {
            prose.push_str(part.split_once(END).map_or(part, |(_, after)| after));
        }
        // What is in `code` is a command or a setting.
        let prose: String = prose.split('`').step_by(2).collect();
        let words: Vec<&str> = prose.split_whitespace().collect();
        for pair in words.windows(2) {
            let unit = pair[1].trim_end_matches(['.', ',', ';', ':', ')', '"']);
            let is_number = pair[0].ends_with(|letter: char| letter.is_ascii_digit());
            assert!(
                !is_number || !UNITS.contains(&unit),
                "{name}: {} {}",
                pair[0],
                pair[1]
            );
        }
    }
}

#[test]
fn all_that_is_published_is_admitted_and_shown() {
    let findings = check(&folder(""), cli::accepts, &[]).unwrap();
    assert_eq!(findings.broken, [""; 0]);
    assert!(findings.runs > 150, "{findings:?}");
    let page = std::fs::read_to_string(folder("README.md")).unwrap();
    let marks = page.lines().filter(|line| line.starts_with(BEGIN));
    let shown: Vec<&str> = marks.flat_map(str::split_whitespace).collect();
    for listed in Contents::read(&folder("")).unwrap().results {
        assert!(shown.contains(&listed.name.as_str()), "{}", listed.name);
    }
}

fn markdown(table: &Table) -> String {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let rows: String = table.rows.iter().map(|row| line(row)).collect();
    format!(
        "{}|{}\n{rows}",
        line(&table.header),
        "--|".repeat(table.header.len())
    )
}

fn told(entry: &Entry<'_>, figure: Figure) -> String {
    let spread = figure.of_summary(&entry.loaded.cell.summary);
    spread.map_or("–".into(), |spread| {
        format::with_interval(figure, &spread)
    })
}

/// That of the replicas, and the estimate of what is in no process's account.
fn cpu(entry: &Entry<'_>) -> String {
    let unattributed = Figure::UnattributedCpu.of_summary(&entry.loaded.cell.summary);
    let more = unattributed.map(|it| format!(" + {}", format::micros(it.median)));
    told(entry, Figure::ReplicaCpu) + &more.unwrap_or_default()
}

fn ratio(entry: &Entry<'_>) -> String {
    let ratio = entry.loaded.cell.ratio.map(|ratios| ratios.throughput);
    ratio.map_or(String::new(), |it| {
        format!("{} ({})", format::ratio(&it), format::ratio_interval(&it))
    })
}

const CPU: &str = "CPU per command: replicas + unattributed";

fn headline(name: &str) -> String {
    let mut table = Table::new(&["System", "Commands/s", "Synod ÷ it", "p99", CPU]);
    for entry in &View::new(&collection(name)).entries {
        let (throughput, p99) = (told(entry, Figure::Throughput), told(entry, Figure::P99));
        table.row(vec![
            entry.series.name.clone(),
            throughput,
            ratio(entry),
            p99,
            cpu(entry),
        ]);
    }
    markdown(&table)
}

fn agreement(names: &str) -> String {
    let (first, second) = names.split_once(' ').expect("two results");
    let agreement = Agreement::of(&collection(first), &collection(second));
    format!(
        "{}\n{}\n",
        markdown(&agreement.table()),
        agreement.sentence()
    )
}

/// One table for these results, with their commands above it, and below it what was not equal.
fn comparisons(names: &str) -> String {
    let names: Vec<String> = names.split(' ').map(str::to_owned).collect();
    let all = together(&folder(""), &names).unwrap();
    let view = View::new(&all);
    let has = |figure: &Figure| view.entries.iter().any(|it| told(it, *figure) != "–");
    let figures = [
        Figure::P50,
        Figure::P99,
        Figure::Gap,
        Figure::GapByDetection,
    ];
    let figures: Vec<Figure> = figures.into_iter().filter(has).collect();
    let mut table = Table::new(&["System", "Conditions", "Commands/s", "Synod ÷ it"]);
    table
        .header
        .extend(figures.iter().map(|figure| capitalised(figure.label())));
    table
        .header
        .extend([CPU, "Runs", "Flags"].map(str::to_owned));
    for entry in &view.entries {
        let cell = &entry.loaded.cell;
        let (load, replicas) = (load_label(&cell.load), replicas_label(cell.replicas));
        let rest = format!(
            "{} B, {} s, {}",
            cell.payload_bytes,
            cell.seconds,
            entry.loaded.surroundings()
        );
        let conditions = format!("{load}, {replicas}, {}", rest.trim_end_matches(", "));
        let mut row = vec![
            entry.series.name.clone(),
            conditions,
            told(entry, Figure::Throughput),
            ratio(entry),
        ];
        row.extend(figures.iter().map(|figure| told(entry, *figure)));
        row.extend([
            cpu(entry),
            cell.runs.len().to_string(),
            cell.flags.join("; "),
        ]);
        table.row(row);
    }
    let commands = names
        .iter()
        .map(|name| format!("`{}`  \n", collection(name).comparison.command_line));
    let early = notes::new_log_files(&view).map(|early| format!("\n{}.\n", capitalised(&early)));
    let commands: String = commands.collect();
    format!(
        "{}\n\n{}{}{}",
        commands.trim_end(),
        markdown(&table),
        early.unwrap_or_default(),
        differences(&view)
    )
}

/// What was not as for Synod, once for each system.
fn differences(view: &View<'_>) -> String {
    let mut lines: Vec<String> = Vec::new();
    for entry in &view.entries {
        let differing = entry.loaded.cell.equality.iter().filter(|row| !row.equal);
        let rows: Vec<String> = differing
            .map(|row| format!("*{}:* {}", row.what, row.value))
            .collect();
        let line = format!("- {}: {}.\n", entry.series.name, rows.join("; "));
        if !rows.is_empty() && !lines.contains(&line) {
            lines.push(line);
        }
    }
    match lines.is_empty() {
        true => String::new(),
        false => format!("\nNot as for Synod:\n\n{}", lines.concat()),
    }
}

/// The growth laws of a page of the site.
fn laws(page: &str) -> String {
    let contents = Contents::read(&folder("")).unwrap();
    let pages = contents.pages.iter().filter(|it| it.name == page);
    let mut table = Table::new(&["What grows", "Figure", "Law"]);
    for exhibit in pages.flat_map(|page| &page.exhibits) {
        let Form::Growth(dimension) = exhibit.form else {
            continue;
        };
        let all = together(&folder(""), &exhibit.results).unwrap();
        for plot in growth::plots(&View::new(&all), dimension, &exhibit.figures()) {
            // A result with other conditions would be left out in silence.
            assert_eq!(plot.table.rows.len(), all.cells.len(), "{}", plot.title);
            table.row(vec![exhibit.title.clone(), plot.title, plot.caption]);
        }
    }
    markdown(&table)
}

/// How the figures of a long run differ between its halves.
fn drift(name: &str) -> String {
    let mut table = Table::new(&["Figure", "Drift"]);
    for plot in minutes::plots(&View::new(&collection(name))) {
        table.row(vec![plot.title, plot.caption]);
    }
    markdown(&table)
}

fn printed(name: &str) -> String {
    let result = Published::read(&folder(name)).unwrap();
    format!(
        "`{}`\n\n```\n{}\n```\n",
        result.command_line(),
        result.printed()
    )
}

/// What `synod run` printed of a stored run, its main lines.
fn example(name: &str) -> String {
    let run = RunFolder::read(&folder(name)).unwrap().expect("published");
    let result = run.result;
    let count = |value: f64| format::thousands(value.round() as u64);
    let mut rows = Rows::default();
    rows.row("build", &format!("{}, release", result.commit));
    rows.blank();
    rows.row(
        "throughput",
        &format!("{} commands/s", count(result.throughput_per_s)),
    );
    rows.row("latency", &result.latency_us.summary());
    rows.row("longest gap", &time(result.longest_gap_ms * 1e3));
    spent_rows(&mut rows, &result);
    rows.blank();
    rows.row(
        "acknowledged",
        &format!(
            "{} ({} with warm-up), {} failed",
            format::thousands(result.acknowledged),
            format::thousands(result.acknowledged_total),
            result.failed
        ),
    );
    rows.row(
        "checked",
        &format!(
            "lost {}, duplicated {}, disordered {}, diverged {}",
            result.lost, result.duplicated, result.disordered, result.diverged
        ),
    );
    format!("```\n{}```\n", rows.text)
}
