//! Throughput, latency and CPU time by a size, such as that of the cluster, with the law that they follow.

use std::collections::BTreeMap;

use synod_statistics::Growth;

use crate::figure::Figure;
use crate::report::dimension::Dimension;
use crate::report::format;
use crate::report::picture::{Curve, Panel, Picture, Point};
use crate::report::plot::{Drawing, Plot, Table, stem};
use crate::report::scale::{Axis, Scale};
use crate::report::view::{Entry, View, curves, load_label, offer_label, replicas_label};

pub const NOTE: &str = "Points are medians, whiskers their confidence intervals. A law is the best of seven, fitted to all runs; where its \
                        residue is well above the scatter of runs, it is only a rough one. On one machine replicas and clients share the cores, \
                        so each replica of a larger cluster has less CPU time.";

pub const FIGURES: [Figure; 4] = [
    Figure::Throughput,
    Figure::P50,
    Figure::P99,
    Figure::ReplicaCpu,
];

/// Values that differ by more than this factor are drawn on a logarithmic axis.
const LINEAR_RANGE_MAX: f64 = 30.0;

pub fn plots(view: &View<'_>, dimension: Dimension, figures: &[Figure]) -> Vec<Plot> {
    let mut groups: BTreeMap<_, Vec<&Entry<'_>>> = BTreeMap::new();
    for entry in &view.entries {
        groups
            .entry(rest(entry, dimension))
            .or_default()
            .push(entry);
    }
    let grows = |entries: &[&Entry<'_>]| {
        let size = |entry: &&Entry<'_>| dimension.size(entry.loaded);
        let mut all = curves(entries).into_iter();
        all.any(|(_, members)| members.iter().any(|it| size(it) != size(&members[0])))
    };
    groups.retain(|_, entries| grows(entries));
    let mut plots = Vec::new();
    for (rest, entries) in &groups {
        let differs = |at: &usize| groups.keys().any(|other| other[*at] != rest[*at]);
        let place: Vec<&str> = (0..rest.len())
            .filter(differs)
            .map(|at| &*rest[at])
            .collect();
        for figure in figures {
            let words = format!("{} by {}", figure.label(), dimension.name());
            let title = view.title(&words, &place.join(", "));
            plots.extend(plot(title, *figure, dimension, entries));
        }
    }
    plots
}

/// All conditions but the one that grows, in words.
fn rest(entry: &Entry<'_>, dimension: Dimension) -> [String; 6] {
    let cell = &entry.loaded.cell;
    let unless = |own: Dimension, words: String| match own == dimension {
        true => String::new(),
        false => words,
    };
    let load = match dimension {
        Dimension::Clients => match cell.load.greedy() {
            Some(commands) => format!(
                "{}, and a greedy client with {commands}",
                offer_label(&cell.load)
            ),
            None => offer_label(&cell.load),
        },
        _ => load_label(&cell.load),
    };
    let surroundings = match (dimension, entry.loaded.runs.first()) {
        (Dimension::RoundTrip, Some(run)) => {
            let mut words = run.result.disturbances();
            words.extend(run.result.mix.map(|mix| mix.to_string()));
            words.join(", ")
        }
        _ => entry.conditions.faults.clone(),
    };
    let length = match dimension {
        // A longer round trip needs a longer run for as many commands.
        Dimension::Duration | Dimension::RoundTrip => String::new(),
        _ => format!("{} s", cell.seconds),
    };
    [
        load,
        unless(Dimension::Replicas, replicas_label(cell.replicas)),
        unless(Dimension::Payload, format!("{} B", cell.payload_bytes)),
        length,
        entry.conditions.state_machine.clone(),
        surroundings,
    ]
}

/// `None` if no system reports the figure.
fn plot(
    title: String,
    figure: Figure,
    dimension: Dimension,
    entries: &[&Entry<'_>],
) -> Option<Plot> {
    let mut table = Table::new(&["System", dimension.name(), figure.label(), "Interval"]);
    let (mut drawn, mut laws) = (Vec::new(), Vec::new());
    for (series, mut members) in curves(entries) {
        let size = |entry: &Entry<'_>| dimension.size(entry.loaded);
        members.sort_by(|a, b| size(a).total_cmp(&size(b)));
        let mut points = Vec::new();
        for entry in &members {
            let Some(spread) = figure.of_summary(&entry.loaded.cell.summary) else {
                continue;
            };
            points.push(Point {
                x: size(entry),
                y: spread.median,
                interval: (spread.n > 1).then_some((spread.low, spread.high)),
            });
            table.row(vec![
                series.name.clone(),
                dimension.show(size(entry)),
                format::figure(figure, spread.median),
                format::interval(figure, &spread),
            ]);
        }
        let runs = members
            .iter()
            .map(|entry| (size(entry), entry.runs(figure)));
        if let Some(growth) = Growth::fit(&runs.collect::<Vec<_>>()) {
            laws.push(format!(
                "{}: {}.",
                series.name,
                dimension.describe(figure, &growth)
            ));
        }
        drawn.push(Curve {
            name: series.name,
            role: series.role,
            style: series.style,
            points,
            joined_within: f64::INFINITY,
        });
    }
    let points: Vec<Point> = drawn
        .iter()
        .flat_map(|curve| curve.points.clone())
        .collect();
    let panel = Panel {
        height: 240,
        x: sizes(dimension, &points)?,
        y: values(figure, &points)?,
        curves: drawn,
        ranges: Vec::new(),
        bands: Vec::new(),
    };
    Some(Plot {
        name: stem(&title),
        caption: laws.join(" "),
        drawing: Drawing::Curves(Picture {
            title: title.clone(),
            panels: vec![panel],
        }),
        title,
        table,
    })
}

/// With a mark at each size that was measured. `None` if that is only one.
fn sizes(dimension: Dimension, points: &[Point]) -> Option<Axis> {
    let mut sizes: Vec<f64> = points.iter().map(|point| point.x).collect();
    sizes.sort_by(f64::total_cmp);
    sizes.dedup();
    let [first, .., last] = sizes[..] else {
        return None;
    };
    let marks = sizes.iter().map(|size| (*size, dimension.show(*size)));
    let ticks = marks.collect();
    let label = match dimension {
        Dimension::Payload => dimension.name(),
        _ => dimension.unit(),
    };
    if first > 0.0 && last > LINEAR_RANGE_MAX * first {
        let label = format!("{label}, log scale");
        let axis = Axis::log(&label, sizes.iter().copied(), format::count);
        return Some(Axis { ticks, ..axis });
    }
    let room = (last - first) * 0.06;
    Some(Axis {
        label: label.into(),
        scale: Scale::Linear,
        from: first - room,
        to: last + room,
        ticks,
    })
}

/// `None` if there is nothing above 0.
fn values(figure: Figure, points: &[Point]) -> Option<Axis> {
    let ends = points.iter().flat_map(|point| {
        let (low, high) = point.interval.unwrap_or((point.y, point.y));
        [low, high]
    });
    let lowest = ends.clone().fold(f64::MAX, f64::min);
    let highest = ends.clone().fold(0.0, f64::max);
    let show = |value| format::figure(figure, value);
    (highest > 0.0).then(
        || match lowest > 0.0 && highest > LINEAR_RANGE_MAX * lowest {
            true => Axis::log(&format!("{}, log scale", figure.label()), ends, show),
            false => Axis::from_zero(figure.label(), highest, show),
        },
    )
}
