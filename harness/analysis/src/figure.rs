//! The figures that are summarised, drawn and compared: their names, units, and which way is better.

use synod_records::comparison::Summary;
use synod_records::run_result::RunResult;
use synod_statistics::Spread;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Figure {
    Throughput,
    P50,
    P99,
    P999,
    ReplicaCpu,
    UnattributedCpu,
    CommandsPerSync,
    Gap,
    GapByDetection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    More,
    Less,
    /// It explains other figures and is not an aim by itself.
    Neither,
}

impl Figure {
    pub const ALL: [Figure; 9] = [
        Figure::Throughput,
        Figure::P50,
        Figure::P99,
        Figure::P999,
        Figure::ReplicaCpu,
        Figure::UnattributedCpu,
        Figure::CommandsPerSync,
        Figure::Gap,
        Figure::GapByDetection,
    ];

    /// As JSON, CSV and file names have it.
    pub fn key(self) -> &'static str {
        match self {
            Figure::Throughput => "throughput_per_s",
            Figure::P50 => "p50_us",
            Figure::P99 => "p99_us",
            Figure::P999 => "p999_us",
            Figure::ReplicaCpu => "replica_cpu_us_per_command",
            Figure::UnattributedCpu => "unattributed_cpu_us_per_command",
            Figure::CommandsPerSync => "commands_per_sync",
            Figure::Gap => "gap_ms",
            Figure::GapByDetection => "gap_by_detection",
        }
    }

    pub fn of_key(key: &str) -> Option<Figure> {
        Figure::ALL.into_iter().find(|figure| figure.key() == key)
    }

    pub fn label(self) -> &'static str {
        match self {
            Figure::Throughput => "throughput",
            Figure::P50 => "p50 latency",
            Figure::P99 => "p99 latency",
            Figure::P999 => "p99.9 latency",
            Figure::ReplicaCpu => "replica CPU per command",
            Figure::UnattributedCpu => "unattributed CPU per command",
            Figure::CommandsPerSync => "commands per sync",
            Figure::Gap => "longest gap",
            Figure::GapByDetection => "gap ÷ detection time",
        }
    }

    pub fn better(self) -> Better {
        match self {
            Figure::Throughput => Better::More,
            Figure::P50 | Figure::P99 | Figure::P999 | Figure::ReplicaCpu | Figure::Gap => {
                Better::Less
            }
            Figure::UnattributedCpu | Figure::CommandsPerSync | Figure::GapByDetection => {
                Better::Neither
            }
        }
    }

    /// Words for a figure that rose and for one that fell.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Figure::Throughput => ("faster", "slower"),
            Figure::P50 | Figure::P99 | Figure::P999 => ("slower", "faster"),
            Figure::ReplicaCpu | Figure::UnattributedCpu => ("costlier", "cheaper"),
            Figure::CommandsPerSync => ("more", "fewer"),
            Figure::Gap | Figure::GapByDetection => ("longer", "shorter"),
        }
    }

    /// `None` if the run does not have it, or if it means nothing there: without a fault the longest gap is a hiccup of the
    /// machine.
    pub fn of_run(self, run: &RunResult) -> Option<f64> {
        let value = match self {
            Figure::Throughput => run.throughput_per_s,
            Figure::P50 => run.latency_us.p50,
            Figure::P99 => run.latency_us.p99,
            Figure::P999 => run.latency_us.p999,
            Figure::ReplicaCpu => run.replica_cpu_us_per_command,
            // An estimate of nothing is one all the same.
            Figure::UnattributedCpu => return run.unattributed_cpu_us_per_command,
            Figure::CommandsPerSync => run.commands_per_sync,
            Figure::Gap if run.faults.is_empty() => return None,
            Figure::Gap => run.longest_gap_ms,
            Figure::GapByDetection => run.longest_gap_ms / run.detection_ms?,
        };
        (value > 0.0 && value.is_finite()).then_some(value)
    }

    pub fn of_summary(self, summary: &Summary) -> Option<Spread> {
        match self {
            Figure::Throughput => Some(summary.throughput_per_s),
            Figure::P50 => Some(summary.p50_us),
            Figure::P99 => Some(summary.p99_us),
            Figure::P999 => Some(summary.p999_us),
            Figure::ReplicaCpu => summary.replica_cpu_us_per_command,
            Figure::UnattributedCpu => summary.unattributed_cpu_us_per_command,
            Figure::CommandsPerSync => summary.commands_per_sync,
            Figure::Gap => summary.gap_ms,
            Figure::GapByDetection => summary.gap_by_detection,
        }
    }
}
