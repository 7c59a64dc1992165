//! A long run minute by minute: whether throughput, latency, memory or the disk drift.

use synod_records::minute::{Minute, Taken};
use synod_statistics::Spread;

use crate::figure::Figure;
use crate::report::format;
use crate::report::picture::{Curve, Panel, Picture, Point};
use crate::report::plot::{Drawing, Plot, Table, stem};
use crate::report::scale::Axis;
use crate::report::view::{Series, View};

pub const NOTE: &str = "A point is a minute of one run. Memory and disk are those of the replica that took the most. A line that \
                        keeps rising is a leak.";

/// Fewer minutes show no drift.
const MINUTES_MIN: usize = 5;
const MIB: f64 = (1 << 20) as f64;

/// Something that each minute has a figure of.
struct Quantity {
    name: &'static str,
    of: fn(&Minute) -> f64,
    show: fn(f64) -> String,
}

const QUANTITIES: [Quantity; 6] = [
    Quantity {
        name: "throughput",
        of: |minute| minute.load.throughput_per_s,
        show: |value| format::figure(Figure::Throughput, value),
    },
    Quantity {
        name: "p50",
        of: |minute| minute.load.p50_us,
        show: format::micros,
    },
    Quantity {
        name: "p99",
        of: |minute| minute.load.p99_us,
        show: format::micros,
    },
    Quantity {
        name: "longest latency",
        of: |minute| minute.load.max_us,
        show: format::micros,
    },
    Quantity {
        name: "memory",
        of: |minute| most(minute, |taken| taken.memory_bytes),
        show: mebibytes,
    },
    Quantity {
        name: "disk space",
        of: |minute| most(minute, |taken| taken.disk_bytes),
        show: mebibytes,
    },
];

pub fn plots(view: &View<'_>) -> Vec<Plot> {
    let mut plots = Vec::new();
    for entry in &view.entries {
        let first = entry.loaded.runs.first();
        let minutes = first.map_or(&[][..], |run| &run.result.minutes);
        if minutes.len() >= MINUTES_MIN {
            // What could not be looked at is recorded as 0, and is no flat line.
            let is_known = |it: &&Quantity| minutes.iter().any(|minute| (it.of)(minute) > 0.0);
            let drawn = QUANTITIES.iter().filter(is_known);
            plots.extend(drawn.map(|quantity| plot(quantity, &entry.series, minutes)));
        }
    }
    plots
}

fn plot(quantity: &Quantity, series: &Series, minutes: &[Minute]) -> Plot {
    let title = format!("{}: {} by the minute", series.name, quantity.name);
    let values: Vec<f64> = minutes.iter().map(quantity.of).collect();
    let mut table = Table::new(&["Minute", quantity.name]);
    let mut points = Vec::new();
    for (number, value) in (1..).zip(&values) {
        table.row(vec![number.to_string(), (quantity.show)(*value)]);
        points.push(Point {
            x: f64::from(number),
            y: *value,
            interval: None,
        });
    }
    let highest = values.iter().copied().fold(0.0, f64::max);
    let panel = Panel {
        height: 180,
        x: Axis::linear("minutes", 0.0, values.len() as f64, |it| format!("{it:.0}")),
        y: Axis::from_zero(quantity.name, highest, quantity.show),
        curves: vec![Curve {
            name: series.name.clone(),
            role: series.role,
            style: series.style,
            points,
            joined_within: f64::INFINITY,
        }],
        ranges: Vec::new(),
        bands: Vec::new(),
    };
    let (earlier, later) = values.split_at(values.len() / 2);
    let median = |half| Spread::of(half).map_or(0.0, |spread| spread.median);
    let [earlier, later] = [earlier, later].map(|half| (quantity.show)(median(half)));
    Plot {
        name: stem(&title),
        caption: format!("The median is {earlier} in the first half and {later} in the second."),
        drawing: Drawing::Curves(Picture {
            title: title.clone(),
            panels: vec![panel],
        }),
        title,
        table,
    }
}

fn most(minute: &Minute, bytes: fn(&Taken) -> u64) -> f64 {
    minute.replicas.iter().map(bytes).max().unwrap_or(0) as f64 / MIB
}

fn mebibytes(value: f64) -> String {
    format!("{value:.0} MiB")
}
