//! How late a load process itself was.

use std::cmp::Reverse;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// How late a load process itself was.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Generator {
    /// The share of the measured window in which its one thread was on a CPU.
    pub busy_share: f64,
    /// The share in which it was ready to run and had to wait for a CPU; absent if the kernel does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_share: Option<f64>,
    /// The longest time in which it did not run.
    pub longest_pause_ms: f64,
    /// The sum of all such times of 20 ms and more.
    pub pauses_ms: f64,
    /// How long after their intended start the commands of an open loop were submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lateness_us: Option<Lateness>,
    /// The beginning and end of the longest pauses, in nanoseconds of the machine's monotonic clock.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pauses: Vec<(u64, u64)>,
}

impl Generator {
    /// Of several processes, the worst in each respect; `None` if one of them did not look. The pauses are those
    /// of all of them.
    pub fn worst(mut parts: impl Iterator<Item = Option<Generator>>) -> Option<Generator> {
        let first = parts.next()??;
        parts.try_fold(first, |worst, part| {
            let part = part?;
            let waited = worst.waited_share.zip(part.waited_share);
            let lateness = worst.lateness_us.zip(part.lateness_us);
            Some(Generator {
                busy_share: worst.busy_share.max(part.busy_share),
                waited_share: waited.map(|(a, b)| a.max(b)),
                longest_pause_ms: worst.longest_pause_ms.max(part.longest_pause_ms),
                pauses_ms: worst.pauses_ms.max(part.pauses_ms),
                lateness_us: lateness.map(|(a, b)| a.worst(b)),
                pauses: longest_of_each_time([worst.pauses, part.pauses].concat()),
            })
        })
    }

    /// The same without those pauses in which another process of the machine, which had nothing to do, did not run
    /// either: then the machine stood still, and the system under test with it. Returns how long that was.
    pub fn without(&mut self, others: &[(u64, u64)]) -> f64 {
        let shared = |(begin, end): &(u64, u64)| {
            let both = others.iter().map(|other| {
                let (from, to) = (other.0.max(*begin), other.1.min(*end));
                to.saturating_sub(from)
            });
            both.sum::<u64>() * 2 > end - begin
        };
        let (excused, own): (Vec<_>, Vec<_>) = self.pauses.iter().partition(|pause| shared(pause));
        if excused.is_empty() {
            return 0.0;
        }
        let length = |pauses: &[(u64, u64)]| -> u64 { pauses.iter().map(|(a, b)| b - a).sum() };
        let excused_ms = millis(length(&excused));
        let longest = own.iter().map(|(begin, end)| end - begin).max();
        self.longest_pause_ms = millis(longest.unwrap_or(0));
        self.pauses_ms = (self.pauses_ms - excused_ms).max(0.0);
        self.pauses = own;
        excused_ms
    }
}

/// Pauses that overlap are taken for the same one.
fn longest_of_each_time(mut pauses: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    pauses.sort_by_key(|(begin, end)| Reverse(end - begin));
    let mut kept: Vec<(u64, u64)> = Vec::new();
    for (begin, end) in pauses {
        if kept.iter().all(|other| other.1 <= begin || end <= other.0) {
            kept.push((begin, end));
        }
    }
    kept
}

/// In microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Lateness {
    /// The median.
    pub p50: f64,
    /// The p99.
    pub p99: f64,
    /// The p99.9.
    pub p999: f64,
    /// The longest.
    pub max: f64,
}

impl Lateness {
    pub fn of(histogram: &Histogram<u64>) -> Lateness {
        let micros = |ns: u64| (ns as f64 / 100.0).round() / 10.0;
        let at = |quantile| micros(histogram.value_at_quantile(quantile));
        Lateness {
            p50: at(0.5),
            p99: at(0.99),
            p999: at(0.999),
            max: micros(histogram.max()),
        }
    }

    fn worst(self, other: Lateness) -> Lateness {
        Lateness {
            p50: self.p50.max(other.p50),
            p99: self.p99.max(other.p99),
            p999: self.p999.max(other.p999),
            max: self.max.max(other.max),
        }
    }
}

fn millis(ns: u64) -> f64 {
    (ns as f64 / 1e4).round() / 1e2
}
