//! Latency against throughput under growing load: the curve is flat while the system keeps up, and steep once it is saturated.

use crate::figure::Figure;
use crate::report::format;
use crate::report::picture::{Curve, Panel, Picture, Point};
use crate::report::plot::{Drawing, Plot, Table, stem};
use crate::report::scale::Axis;
use crate::report::view::{Entry, View, curves, load_label, load_order};

pub const NOTE: &str = "Each curve is a system under growing load: flat while it keeps up, steep once it is saturated. Farther right \
                        and lower is better. Points are medians, whiskers their confidence intervals.";

pub fn plots(view: &View<'_>) -> Vec<Plot> {
    let mut plots = Vec::new();
    for (conditions, replicas, entries) in view.by_size() {
        let curved = curves(&entries)
            .iter()
            .any(|(_, members)| members.len() > 1);
        if !curved {
            continue;
        }
        let greedy = entries[0].loaded.cell.load.greedy();
        let beside = greedy.map_or("", |_| ", beside a greedy client");
        for figure in [Figure::P50, Figure::P99] {
            let words = format!("{} against throughput{beside}", figure.label());
            let title = view.title(&words, &view.place(&conditions, Some(replicas), None));
            plots.push(plot(title, figure, &entries));
        }
    }
    plots
}

fn plot(title: String, figure: Figure, entries: &[&Entry<'_>]) -> Plot {
    let latency = |entry: &Entry<'_>| figure.of_summary(&entry.loaded.cell.summary);
    let mut table = Table::new(&["System", "Load", "Throughput", figure.label()]);
    let mut drawn = Vec::new();
    for (series, mut members) in curves(entries) {
        members.sort_by_key(|entry| load_order(&entry.loaded.cell.load));
        let mut points = Vec::new();
        for entry in members {
            let throughput = entry.loaded.cell.summary.throughput_per_s;
            let Some(latency) = latency(entry).filter(|latency| latency.median > 0.0) else {
                continue;
            };
            if throughput.median <= 0.0 {
                continue;
            }
            points.push(Point {
                x: throughput.median,
                y: latency.median,
                interval: (latency.n > 1).then_some((latency.low, latency.high)),
            });
            table.row(vec![
                series.name.clone(),
                load_label(&entry.loaded.cell.load),
                format::figure(Figure::Throughput, throughput.median),
                format::figure(figure, latency.median),
            ]);
        }
        drawn.push(Curve {
            name: series.name,
            role: series.role,
            style: series.style,
            points,
            joined_within: f64::INFINITY,
        });
    }
    let points = || drawn.iter().flat_map(|curve| &curve.points);
    let heights = points().flat_map(|point| {
        let (low, high) = point.interval.unwrap_or((point.y, point.y));
        [low, point.y, high]
    });
    let panel = Panel {
        height: 300,
        x: Axis::log(
            "commands/s, log scale",
            points().map(|point| point.x),
            format::count,
        ),
        y: Axis::log(
            &format!("{}, log scale", figure.label()),
            heights,
            format::micros,
        ),
        curves: drawn.clone(),
        ranges: Vec::new(),
        bands: Vec::new(),
    };
    Plot {
        name: stem(&title),
        caption: format!("Points along each curve: {}.", loads(entries)),
        drawing: Drawing::Curves(Picture {
            title: title.clone(),
            panels: vec![panel],
        }),
        title,
        table,
    }
}

fn loads(entries: &[&Entry<'_>]) -> String {
    let mut loads: Vec<_> = entries.iter().map(|entry| entry.loaded.cell.load).collect();
    loads.sort_by_key(load_order);
    loads.dedup();
    let labels: Vec<String> = loads.iter().map(load_label).collect();
    labels.join(", ")
}
