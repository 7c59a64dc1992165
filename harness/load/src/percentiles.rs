//! The latencies of a span of the window, in three figures.

use hdrhistogram::Histogram;

/// The width of one row of the timeline.
pub const INTERVAL_MS: u64 = 100;

/// The latencies of the replies that came in one second, interval or minute of the window; 0 of none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Percentiles {
    pub p50_ns: u64,
    pub p99_ns: u64,
    pub max_ns: u64,
}

impl Percentiles {
    pub fn of(histogram: &Histogram<u64>) -> Percentiles {
        if histogram.is_empty() {
            return Percentiles::default();
        }
        Percentiles {
            p50_ns: histogram.value_at_quantile(0.5),
            p99_ns: histogram.value_at_quantile(0.99),
            max_ns: histogram.max(),
        }
    }

    /// Keeps the higher one of each figure.
    pub fn raise_to(&mut self, other: &synod_records::timeline::Percentiles) {
        let nanos = |micros: f64| (micros * 1e3).round() as u64;
        self.p50_ns = self.p50_ns.max(nanos(other.p50_us));
        self.p99_ns = self.p99_ns.max(nanos(other.p99_us));
        self.max_ns = self.max_ns.max(nanos(other.max_us));
    }
}
