//! The tables of the page.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use synod_records::comparison::Ratios;
use synod_records::run_folder::RunFolder;
use synod_statistics::{Ratio, Spread};

use crate::figure::{Better, Figure};
use crate::report::format;
use crate::report::names;
use crate::report::plot::Table;
use crate::report::view::{Entry, View, load_label};

/// One table per set of conditions: every system, with intervals and ratios.
pub fn tables(view: &View<'_>) -> Markup {
    html! {
        @for (conditions, replicas, load, entries) in view.by_point() {
            div.scroll.wide {
                table.figures {
                    caption {
                        b { (load_label(&load)) } " · " (View::full_place(&conditions, replicas))
                    }
                    (rows(view, &entries))
                }
            }
        }
    }
}

fn rows(view: &View<'_>, entries: &[&Entry<'_>]) -> Markup {
    let figures: Vec<Figure> = Figure::ALL
        .into_iter()
        .filter(|figure| entries.iter().any(|entry| spread(entry, *figure).is_some()))
        .collect();
    let ratios = entries
        .iter()
        .any(|entry| entry.loaded.cell.ratio.is_some());
    html! {
        thead {
            tr {
                th scope="col" { "System" }
                @for figure in &figures {
                    th.n scope="col" { (heading(*figure)) }
                }
                th.n scope="col" { "Runs" }
                @if ratios {
                    @for name in ["throughput", "p99", "CPU"] {
                        th.n.r scope="col" { span { (baseline(view)) " ÷ system" } (name) }
                    }
                }
            }
        }
        tbody {
            @for entry in entries { (row(entry, &figures, ratios)) }
        }
    }
}

fn baseline<'a>(view: &'a View<'_>) -> &'a str {
    names::of_system(view.collection.comparison.baseline_system.as_str())
}

fn spread(entry: &Entry<'_>, figure: Figure) -> Option<Spread> {
    figure.of_summary(&entry.loaded.cell.summary)
}

fn heading(figure: Figure) -> &'static str {
    match figure {
        Figure::Throughput => "Throughput",
        Figure::P50 => "p50",
        Figure::P99 => "p99",
        Figure::P999 => "p99.9",
        Figure::ReplicaCpu => "Replica CPU / command",
        Figure::UnattributedCpu => "Unattributed CPU",
        Figure::CommandsPerSync => "Commands / sync",
        Figure::Gap => "Longest gap",
        Figure::GapByDetection => "Gap ÷ detection",
    }
}

fn row(entry: &Entry<'_>, figures: &[Figure], ratios: bool) -> Markup {
    let cell = &entry.loaded.cell;
    html! {
        tr {
            th scope="row" {
                (swatch(entry)) (entry.series.name) small { (cell.version) }
                @for flag in &cell.flags {
                    span.flag.bad[flag.starts_with("failed")] { (flag) }
                }
            }
            @for figure in figures {
                @if let Some(spread) = spread(entry, *figure) {
                    td.n {
                        (format::figure(*figure, spread.median))
                        small { (breakable(&format::interval(*figure, &spread))) }
                    }
                } @else {
                    (missing())
                }
            }
            td.n { (cell.summary.throughput_per_s.n) }
            @if ratios { (ratio_cells(cell.ratio.as_ref())) }
        }
    }
}

fn missing() -> Markup {
    html! { td.n { "–" } }
}

pub fn swatch(entry: &Entry<'_>) -> Markup {
    html! {
        span.swatch style={ "background:var(--" (entry.series.role.name) ")" } {}
    }
}

fn ratio_cells(ratios: Option<&Ratios>) -> Markup {
    let cells = [
        (Figure::Throughput, ratios.map(|ratios| ratios.throughput)),
        (Figure::P99, ratios.map(|ratios| ratios.p99)),
        (Figure::ReplicaCpu, ratios.and_then(|ratios| ratios.cpu)),
    ];
    html! {
        @for (figure, ratio) in cells {
            (ratio.map_or_else(missing, |ratio| ratio_cell(figure, &ratio)))
        }
    }
}

/// Colour only repeats what the word says.
fn ratio_cell(figure: Figure, ratio: &Ratio) -> Markup {
    let (class, word) = match figure.better() {
        _ if !ratio.is_decided() => ("open", "undecided"),
        Better::More if ratio.ratio > 1.0 => ("good", "better"),
        Better::Less if ratio.ratio < 1.0 => ("good", "better"),
        Better::More | Better::Less => ("bad", "worse"),
        Better::Neither => ("open", ""),
    };
    html! {
        td.n.(class) {
            b { (format::ratio(ratio)) }
            small { (breakable(&format::ratio_interval(ratio))) }
            small { (word) }
        }
    }
}

/// In a narrow column an interval breaks between its ends and nowhere else.
fn breakable(interval: &str) -> Markup {
    let interval = interval.replace(' ', "\u{a0}");
    let (low, high) = match interval.split_once('…') {
        Some((low, high)) => (low, Some(high)),
        None => (&*interval, None),
    };
    html! {
        (low)
        @if let Some(high) = high { "…" wbr; (high) }
    }
}

/// What was not as for the baseline, beside the ratios that it is in.
pub fn differences(view: &View<'_>) -> Markup {
    let mut seen = Vec::new();
    let mut items = Vec::new();
    for entry in &view.entries {
        let differing = entry.loaded.cell.equality.iter().filter(|row| !row.equal);
        let rows: Vec<_> = differing.collect();
        // Some differences depend on the load.
        let told = (&entry.series.name, rows.clone());
        if rows.is_empty() || seen.contains(&told) {
            continue;
        }
        seen.push(told);
        items.push(html! {
            li {
                (swatch(entry)) (entry.series.name) ": "
                @for (index, row) in rows.iter().enumerate() {
                    @if index > 0 { "; " }
                    b { (row.what) } " " (row.value)
                }
                "."
            }
        });
    }
    html! {
        @if !items.is_empty() {
            div.differences {
                h3 { "Not as for " (baseline(view)) }
                ul { @for item in items { (item) } }
            }
        }
    }
}

/// What was the same for all systems and what was not; `None` if nothing was compared.
pub fn equality(view: &View<'_>) -> Option<Markup> {
    let mut seen = Vec::new();
    let mut rows = Vec::new();
    for entry in &view.entries {
        let cell = &entry.loaded.cell;
        let told = (&entry.series.name, &cell.equality);
        if cell.equality.is_empty() || seen.contains(&told) {
            continue;
        }
        seen.push(told);
        for (index, row) in cell.equality.iter().enumerate() {
            let (class, word) = match row.equal {
                true => ("same", "equal"),
                false => ("differs", "differs"),
            };
            rows.push(html! {
                tr class=[(index == 0).then_some("first")] {
                    @if index == 0 {
                        th scope="rowgroup" rowspan=(cell.equality.len()) {
                            (swatch(entry)) (entry.series.name)
                        }
                    }
                    td { (row.what) }
                    td { (row.value) }
                    td class=(class) { (word) }
                }
            });
        }
    }
    (!rows.is_empty()).then(|| {
        html! {
            div.scroll {
                table {
                    thead {
                        tr {
                            @for name in ["System", "What", "There"] { th scope="col" { (name) } }
                            th scope="col" { "Against " (baseline(view)) }
                        }
                    }
                    tbody { @for row in rows { (row) } }
                }
            }
        }
    })
}

/// The counters of a run, where it kept any.
pub fn counters(run: &RunFolder) -> Table {
    let mut table = Table::new(&["Counter", "All replicas, in the measured window"]);
    for (name, value) in &run.result.replica_counters {
        table.row(vec![name.clone(), format::thousands(*value)]);
    }
    table
}

/// The gauges and watermarks of each replica.
pub fn gauges(run: &RunFolder) -> Table {
    let replicas = &run.result.replica_gauges;
    let heads: Vec<String> = replicas.keys().map(|id| format!("Replica {id}")).collect();
    let mut columns = vec!["At the end of the window"];
    columns.extend(heads.iter().map(String::as_str));
    let mut table = Table::new(&columns);
    let names: BTreeSet<&String> = replicas.values().flat_map(BTreeMap::keys).collect();
    for name in names {
        let values = replicas.values().map(|gauges| gauges.get(name));
        let values =
            values.map(|value| value.map_or_else(String::new, |value| format::thousands(*value)));
        table.row(std::iter::once(name.clone()).chain(values).collect());
    }
    table
}
