//! The sizes that a figure can grow with, and the law of that growth in words.

use serde::Deserialize;
use synod_statistics::{Growth, Law};

use crate::cell::LoadedCell;
use crate::figure::Figure;
use crate::report::format;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Dimension {
    Replicas,
    Clients,
    Payload,
    RoundTrip,
    Duration,
}

impl Dimension {
    pub const ALL: [Dimension; 5] = [
        Dimension::Replicas,
        Dimension::Clients,
        Dimension::Payload,
        Dimension::RoundTrip,
        Dimension::Duration,
    ];

    /// As in "throughput by cluster size".
    pub fn name(self) -> &'static str {
        match self {
            Dimension::Replicas => "cluster size",
            Dimension::Clients => "number of clients",
            Dimension::Payload => "size of commands",
            Dimension::RoundTrip => "longest round trip",
            Dimension::Duration => "length of the run",
        }
    }

    /// What a size counts.
    pub fn unit(self) -> &'static str {
        match self {
            Dimension::Replicas => "replicas",
            Dimension::Clients => "clients",
            Dimension::Payload => "KiB",
            Dimension::RoundTrip => "ms",
            Dimension::Duration => "seconds",
        }
    }

    pub fn size(self, loaded: &LoadedCell) -> f64 {
        let cell = &loaded.cell;
        match self {
            Dimension::Replicas => f64::from(cell.replicas),
            Dimension::Clients => f64::from(cell.load.clients()),
            Dimension::Payload => f64::from(cell.payload_bytes) / 1_024.0,
            Dimension::RoundTrip => {
                let first = loaded.runs.first();
                first.and_then(|run| run.result.round_trip_ms).unwrap_or(0) as f64
            }
            Dimension::Duration => f64::from(cell.seconds),
        }
    }

    /// A size for an axis or a table.
    pub fn show(self, size: f64) -> String {
        match self {
            Dimension::Payload if size < 1.0 => format!("{:.0} B", size * 1_024.0),
            Dimension::Payload => format!("{} KiB", format::tick(&format::count(size))),
            _ => format::thousands(size as u64),
        }
    }

    /// Such as `2.10 µs + 0.50 µs × replicas; residue 8 %, runs scatter by 7 %`.
    pub fn describe(self, figure: Figure, growth: &Growth) -> String {
        let (Growth { a, b, .. }, x) = (*growth, self.unit());
        let value = |value: f64| match format::figure(figure, value.abs()) {
            // Those of a fit can be far smaller than any that is measured.
            shown if value.abs() < 0.1 => {
                let unit = shown.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
                format!("{}{unit}", number(value.abs()))
            }
            shown => shown,
        };
        let first = |term: f64| format!("{}{}", if term < 0.0 { "−" } else { "" }, value(term));
        let sign = |term: f64| if term < 0.0 { '−' } else { '+' };
        let law = match growth.law {
            Law::Constant => format!("no growth is seen, {}", first(a)),
            Law::Linear => format!("{} {} {} × {x}", first(a), sign(b), value(b)),
            Law::Shared => format!("{} {} {} ÷ {x}", first(a), sign(b), value(b)),
            Law::Logarithmic => format!("{} {} {} × log₂ {x}", first(a), sign(b), value(b)),
            Law::Power => format!("{} × {x}^{b:.2}", first(a)),
            Law::Reciprocal => {
                let (sign, each) = (sign(b / a), number((b / a).abs()));
                format!("{} ÷ (1 {sign} {each} × {x})", first(1.0 / a))
            }
            Law::Saturating => {
                let (sign, half) = (sign(a / b), number((a / b).abs()));
                format!("{} × {x} ÷ ({x} {sign} {half})", first(1.0 / b))
            }
        };
        let scatter = growth
            .scatter
            .map(|it| format!(", runs scatter by {:.0} %", it * 100.0));
        let residue = growth.residue * 100.0;
        format!(
            "{law}; residue {residue:.0} %{}",
            scatter.unwrap_or_default()
        )
    }
}

/// Three significant digits, however small it is.
fn number(value: f64) -> String {
    let decimals = (2.0 - value.log10().floor()).clamp(0.0, 12.0) as usize;
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn laws_are_told_in_the_units_of_figure_and_size() {
        for (law, (a, b), figure, expected) in [
            (
                Law::Linear,
                (2.0, 0.0031),
                Figure::ReplicaCpu,
                "2.00 µs + 0.00310 µs × replicas",
            ),
            (
                Law::Logarithmic,
                (-5e3, -80.0),
                Figure::P50,
                "−5.00 ms − 80.0 µs × log₂ replicas",
            ),
            (
                Law::Reciprocal,
                (1e-6, 5e-7),
                Figure::Throughput,
                "1.00 M/s ÷ (1 + 0.500 × replicas)",
            ),
            (
                Law::Saturating,
                (1e-4, 1e-5),
                Figure::Throughput,
                "100 k/s × replicas ÷ (replicas + 10.0)",
            ),
        ] {
            let growth = Growth {
                law,
                a,
                b,
                residue: 0.08,
                scatter: Some(0.07),
            };
            let told = Dimension::Replicas.describe(figure, &growth);
            assert_eq!(
                told,
                format!("{expected}; residue 8 %, runs scatter by 7 %")
            );
        }
    }
}
