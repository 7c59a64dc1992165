//! The metrics of a replica as Prometheus reads them: names with base units, and a type and a help for each.
//!
//! `https://prometheus.io/docs/instrumenting/exposition_formats/` has the format.

mod answer;
mod process;
mod server;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use synod_engine::metrics::{Histogram, Kind, Metric, Unit};
use tokio::sync::{mpsc, oneshot};

pub use server::{FILES_MAX, refused, start};

/// The stages on the path of a command are one metric with a label.
const STAGES: &str = "synod_stage_seconds";
const STAGES_HELP: &str =
    "How long the stages on the path of a command take; docs/metrics.md says what each of them is.";

/// What the event loop hands out: all that it counts and measures, by name.
#[derive(Default)]
pub struct Sample {
    values: BTreeMap<&'static str, (&'static Metric, u64)>,
    histograms: Vec<(&'static Metric, Histogram)>,
}

impl Sample {
    pub fn set(&mut self, metric: &'static Metric, value: u64) {
        self.values.insert(metric.name, (metric, value));
    }

    pub fn add_histogram(&mut self, metric: &'static Metric, histogram: &Histogram) {
        self.histograms.push((metric, histogram.clone()));
    }

    /// `labels` say which replica it is.
    fn text(&self, labels: &str) -> String {
        let mut text = String::with_capacity(64 << 10);
        head(
            &mut text,
            "synod_replica_info",
            "gauge",
            "Which replica this is, and what it was built from.",
        );
        line(&mut text, "synod_replica_info", labels, 1.0);
        for (metric, value) in self.values.values() {
            let (name, kind) = (name(metric), kind(metric.kind));
            head(&mut text, &name, kind, metric.help);
            line(&mut text, &name, "", *value as f64 / divisor(metric.unit));
        }
        head(&mut text, STAGES, "histogram", STAGES_HELP);
        for (metric, histogram) in &self.histograms {
            put_histogram(&mut text, stage(metric), histogram);
        }
        process::put(&mut text);
        text
    }
}

/// What a metric is called there.
fn name(metric: &Metric) -> String {
    let (name, unit) = match metric.unit {
        Unit::Microseconds | Unit::Seconds => {
            let unit = format!("_{}", metric.unit.name());
            (metric.name.strip_suffix(&unit), "_seconds")
        }
        _ => (Some(metric.name), ""),
    };
    let name = name.unwrap_or(metric.name);
    match metric.kind {
        Kind::Counter => format!("synod_{name}{unit}_total"),
        Kind::Gauge | Kind::Watermark | Kind::Histogram => format!("synod_{name}{unit}"),
    }
}

/// `choose` of `stage_choose_us`.
fn stage(metric: &Metric) -> &str {
    let name = metric.name.strip_prefix("stage_").unwrap_or(metric.name);
    name.strip_suffix("_us").unwrap_or(name)
}

fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Counter => "counter",
        Kind::Gauge | Kind::Watermark => "gauge",
        Kind::Histogram => "histogram",
    }
}

fn divisor(unit: Unit) -> f64 {
    match unit {
        Unit::Microseconds => 1e6,
        _ => 1.0,
    }
}

fn head(text: &mut String, name: &str, kind: &str, help: &str) {
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
}

fn line(text: &mut String, name: &str, labels: &str, value: f64) {
    let _ = match labels {
        "" => writeln!(text, "{name} {value}"),
        labels => writeln!(text, "{name}{{{labels}}} {value}"),
    };
}

fn put_histogram(text: &mut String, stage: &str, histogram: &Histogram) {
    let mut count = 0;
    for (end_us, times) in histogram.buckets() {
        count += times;
        let end = end_us.map_or("+Inf".to_owned(), |us| (us as f64 / 1e6).to_string());
        let _ = writeln!(
            text,
            "{STAGES}_bucket{{stage=\"{stage}\",le=\"{end}\"}} {count}"
        );
    }
    let sum = histogram.sum_ns() as f64 / 1e9;
    let _ = writeln!(text, "{STAGES}_sum{{stage=\"{stage}\"}} {sum}");
    let _ = writeln!(text, "{STAGES}_count{{stage=\"{stage}\"}} {count}");
}

/// Where the event loop finds out that somebody wants a sample. It makes one between two turns, for all who asked until
/// then. The server ends when this is dropped.
pub struct Scrapes {
    /// Where the server listens.
    pub address: SocketAddr,
    asked: mpsc::Receiver<oneshot::Sender<Arc<Sample>>>,
    refused: Arc<AtomicU64>,
    answered: u64,
    took: Duration,
}

/// What scrapes have cost so far.
pub struct ScrapeCounts {
    pub answered: u64,
    pub refused: u64,
    pub took_us: u64,
}

impl Scrapes {
    /// To be called in each turn. `fill` is only called if somebody asked, and its time is measured.
    pub fn answer(&mut self, fill: impl FnOnce(&mut Sample)) -> Option<ScrapeCounts> {
        let first = self.asked.try_recv().ok()?;
        let began = Instant::now();
        let mut sample = Sample::default();
        fill(&mut sample);
        let sample = Arc::new(sample);
        let others = std::iter::from_fn(|| self.asked.try_recv().ok());
        for asker in std::iter::once(first).chain(others) {
            self.answered += 1;
            // Who has given up needs none.
            let _ = asker.send(Arc::clone(&sample));
        }
        self.took += began.elapsed();
        Some(ScrapeCounts {
            answered: self.answered,
            refused: self.refused.load(Ordering::Relaxed),
            took_us: u64::try_from(self.took.as_micros()).unwrap_or(u64::MAX),
        })
    }
}

#[cfg(test)]
mod tests;
