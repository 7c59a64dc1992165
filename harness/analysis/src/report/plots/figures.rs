//! Bar charts with a bar for each system: throughput, latency, and the cost of a command.

use crate::figure::{Better, Figure};
use crate::report::bars::{Bar, Bars};
use crate::report::format;
use crate::report::plot::{Drawing, Plot, Table, stem};
use crate::report::scale::Axis;
use crate::report::view::{Entry, View};

pub const NOTE: &str =
    "Bars are medians, whiskers their confidence intervals, and dots single runs.";

pub const FIGURES: [Figure; 5] = [
    Figure::Throughput,
    Figure::P99,
    Figure::ReplicaCpu,
    Figure::CommandsPerSync,
    Figure::Gap,
];

pub fn plots(view: &View<'_>, figures: &[Figure]) -> Vec<Plot> {
    let mut plots = Vec::new();
    for (conditions, load, entries) in view.by_load() {
        // A single bar says no more than its number, and several sizes of one system are drawn as curves. Redis, which is always one
        // server, stands beside the clusters.
        let cells = || entries.iter().map(|entry| &entry.loaded.cell);
        let has_sizes = cells().any(|one| {
            cells().any(|other| one.system == other.system && one.replicas != other.replicas)
        });
        if entries.len() < 2 || has_sizes {
            continue;
        }
        let first = entries[0].loaded.cell.replicas;
        let replicas = cells().all(|cell| cell.replicas == first).then_some(first);
        for &figure in figures {
            let place = view.place(&conditions, replicas, Some(load));
            let title = view.title(figure.label(), &place);
            plots.extend(plot(title, figure, &entries));
        }
    }
    plots
}

/// `None` if fewer than two systems have the figure.
fn plot(title: String, figure: Figure, entries: &[&Entry<'_>]) -> Option<Plot> {
    let mut table = Table::new(&[
        "System",
        figure.label(),
        "Interval",
        "Lowest",
        "Highest",
        "Runs",
    ]);
    let mut rows = Vec::new();
    for entry in entries {
        let Some(spread) = figure.of_summary(&entry.loaded.cell.summary) else {
            continue;
        };
        let text = format::figure(figure, spread.median);
        table.row(vec![
            entry.series.name.clone(),
            text.clone(),
            format::interval(figure, &spread),
            format::figure(figure, spread.min),
            format::figure(figure, spread.max),
            spread.n.to_string(),
        ]);
        rows.push(Bar {
            name: entry.series.name.clone(),
            role: entry.series.role,
            value: spread.median,
            interval: (spread.n > 1).then_some((spread.low, spread.high)),
            runs: entry.runs(figure),
            text,
        });
    }
    let better = match figure.better() {
        Better::More => ", longer is better",
        Better::Less => ", shorter is better",
        Better::Neither => "",
    };
    let farthest = rows.iter().map(Bar::reach).fold(0.0, f64::max);
    let axis = Axis::from_zero("", farthest, |value| format::figure(figure, value));
    (rows.len() > 1).then(|| Plot {
        name: stem(&title),
        caption: String::new(),
        drawing: Drawing::Bars(Bars {
            title: title.clone(),
            label: format!("{}{better}", figure.label()),
            axis,
            rows,
        }),
        title,
        table,
    })
}
