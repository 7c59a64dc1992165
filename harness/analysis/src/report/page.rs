//! The page: one file, no scripts, nothing from elsewhere.

mod facts;
pub mod figures;
pub mod notes;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use synod_process::progress::{counted, thousands};
use synod_process::utc;
use synod_records::run_folder::RunFolder;

use crate::cell::LoadedCell;
use crate::collection::Source;
use crate::report::plot::Section;
use crate::report::view::{View, load_label, replicas_label};
use crate::report::{names, peak, profile, summary, theme, tiles};

const STYLE: &str = include_str!("page.css");

pub fn page(view: &View<'_>, sections: &[Section]) -> anyhow::Result<String> {
    let title = title(view);
    let body = body(view, sections, &title)?;
    Ok(document(&title, &body))
}

/// A page that needs nothing from elsewhere.
pub fn document(title: &str, body: &Markup) -> String {
    let style = format!(
        ":root{{{}}}\n@media screen and (prefers-color-scheme:dark){{:root{{{}}}}}\n{STYLE}",
        theme::variables(false),
        theme::variables(true)
    );
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                link rel="icon" href="data:,";
                title { (title) }
                style { (PreEscaped(style)) }
            }
            body { main { (body) } }
        }
    };
    page.into_string()
}

fn body(view: &View<'_>, sections: &[Section], title: &str) -> anyhow::Result<Markup> {
    let collection = view.collection;
    let single = match (collection.source, &collection.cells[..]) {
        (Source::Run, [loaded]) => loaded.runs.first(),
        _ => None,
    };
    let profile = match single {
        Some(run) => profile::section(&run.path)?,
        None => None,
    };
    let counted = single.filter(|run| !run.result.replica_counters.is_empty());
    Ok(html! {
        (header(view, title))
        (notes::failures(view))
        (notes::not_durable(view))
        (notes::warnings(view))
        @if let Some(peak) = peak::section(&collection.directory)? {
            (section("Peak", "peak", &peak))
        }
        (section("Result", "result", &result(view, single)))
        (figures::plots(sections, single.is_some())?)
        @if let Some(profile) = profile {
            (section("Profile", "profile", &profile))
        }
        @if let Some(equality) = summary::equality(view) {
            (section("What was equal, and what was not", "equal", &equality))
        }
        (section("Settings", "settings", &facts::settings(view)))
        (section("Machine", "machine", &facts::machine(&collection.comparison)))
        (section("Exact commands", "commands", &facts::commands(view)))
        @if let Some(run) = counted {
            (section("Metrics", "metrics", &metrics(run)))
        }
        (section("How to read this", "reading", &reading()))
    })
}

fn result(view: &View<'_>, single: Option<&RunFolder>) -> Markup {
    match single {
        Some(run) => tiles::of_run(run),
        None => html! {
            (summary::tables(view))
            (legend())
            (summary::differences(view))
        },
    }
}

fn metrics(run: &RunFolder) -> Markup {
    html! {
        details {
            summary { "Show all" }
            (figures::table(&summary::counters(run)))
            @if !run.result.replica_gauges.is_empty() {
                (figures::table(&summary::gauges(run)))
            }
        }
    }
}

fn legend() -> Markup {
    html! {
        p.note {
            "Each figure is the median of its runs, with its confidence interval below. A ratio is the baseline divided by the \
             other system: for throughput, more than 1 is better for the baseline; for p99 and CPU, less than 1 is. The \
             intervals of all ratios on this page together have a confidence of 95 %. A ratio is undecided if its interval \
             contains 1 or if it has none."
        }
    }
}

fn reading() -> Markup {
    html! {
        ul {
            li {
                "Throughput counts what was acknowledged inside the measured window. Latency is that of the commands that \
                 started inside it, in an open loop from their intended start, so a stall is seen by every command that it \
                 delayed."
            }
            li {
                "Runs are the unit of noise, not commands. The interval of a median lies between two of its runs and covers \
                 the true median in 75 % of cases with 3 runs, 94 % with 5, and at least 95 % from 6 on. One run has no interval."
            }
            li {
                "Ratios are of geometric means, judged by Welch's t-test on logarithms; each interval is so wide that all \
                 ratios of one comparison together mislead in at most one of twenty comparisons. How much runs scatter is \
                 learned from the runs."
            }
            li {
                "On a shared machine absolute figures drift by ±20 % within hours. Ratios of interleaved runs, CPU per command \
                 and commands per sync are steadier."
            }
            li {
                "Replica CPU is that of all replica processes together, including the kernel's threads that belong to them. \
                 Unattributed CPU estimates what the kernel does elsewhere (the file system's journal, interrupts of disk and \
                 network): all the time in which the machine was not idle, less that of all processes. Commands per sync are those that one \
                 sync of one replica made durable, on average."
            }
            li {
                "Beside this page: " code { "summary.csv" } ", " code { "plots/*.svg" } ", the points of each plot as columns in "
                code { "plots/*.dat" } ", and in each run's folder "
                code { "result.json" } ", " code { "timeline.csv" } " and " code { "latency.hlog" }
                " (HdrHistogram log, nanoseconds)."
            }
        }
    }
}

/// As many as there is room for in a heading.
const SYSTEMS_MAX: usize = 4;

pub fn title(view: &View<'_>) -> String {
    let mut systems: Vec<&str> = Vec::new();
    for entry in &view.entries {
        let system = names::of_system(entry.loaded.cell.system.as_str());
        if !systems.contains(&system) {
            systems.push(system);
        }
    }
    let named = match systems.len() {
        0..=SYSTEMS_MAX => systems.join(", "),
        more => format!(
            "{} and {} others",
            systems[..SYSTEMS_MAX - 1].join(", "),
            more + 1 - SYSTEMS_MAX
        ),
    };
    match view.collection.source {
        Source::Run => {
            let first = view
                .entries
                .first()
                .and_then(|entry| entry.loaded.runs.first());
            let name = first.map_or_else(String::new, |run| match run.result.name.as_str() {
                "" => run.name(),
                name => name.to_owned(),
            });
            format!("{named}: run {name}")
        }
        Source::Runs => format!("{named}: {}", counted(run_count(view), "run")),
        Source::Comparison => match systems.len() {
            0 | 1 => format!("{named} by itself"),
            _ => format!("{named} side by side"),
        },
        Source::Sweep => format!("Sweep of {named}"),
    }
}

fn run_count(view: &View<'_>) -> u64 {
    let counts = view
        .entries
        .iter()
        .map(|entry| u64::from(entry.loaded.cell.summary.throughput_per_s.n));
    counts.sum()
}

/// What was measured, in a line.
pub fn conditions_of_all(view: &View<'_>) -> String {
    match &view.collection.cells[..] {
        [loaded] => conditions(loaded),
        cells => format!(
            "{}: {} of system, cluster and load",
            counted(run_count(view), "run"),
            counted(cells.len() as u64, "combination")
        ),
    }
}

fn header(view: &View<'_>, title: &str) -> Markup {
    let comparison = &view.collection.comparison;
    let machine = &comparison.machine;
    let first = conditions_of_all(view);
    let build = format!(
        "{} · commit {} ({} build)",
        utc::readable(comparison.unix_time_s),
        comparison.commit,
        machine.build_profile
    );
    html! {
        header {
            h1 { (title) }
            @for fact in [first, build, machine.summary()] {
                p { (fact) }
            }
        }
    }
}

fn conditions(loaded: &LoadedCell) -> String {
    let cell = &loaded.cell;
    let mut words = vec![
        load_label(&cell.load),
        replicas_label(cell.replicas),
        format!("{} B", thousands(u64::from(cell.payload_bytes))),
        format!("{} s after {} s of warm-up", cell.seconds, cell.warmup_s),
        cell.transport.to_string(),
        cell.promise().into(),
    ];
    words.extend(Some(loaded.surroundings()).filter(|text| !text.is_empty()));
    words.join(" · ")
}

fn section(heading: &str, id: &str, content: &Markup) -> Markup {
    html! {
        section id=(id) {
            h2 { (heading) }
            (content)
        }
    }
}
