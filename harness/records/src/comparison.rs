//! `comparison.json`: what a comparison or a sweep found. Written next to the folders of its runs.

use std::fmt;

use serde::{Deserialize, Serialize};
use synod_node::choices::Acknowledgement;
use synod_process::environment::Environment;
use synod_statistics::{Ratio, Spread};

use crate::load_file::Load;
use crate::system::{System, Transport};
use crate::word::Word;

/// Raised when a key changes its meaning or goes away. Of version 1, in which intervals were percentile bootstraps and a
/// ratio was one of medians, only the runs count: summaries and ratios are made again from them.
pub const SCHEMA_VERSION: u32 = 2;
pub const OLDEST_SCHEMA_VERSION: u32 = 1;

/// What was compared, in cells of runs under the same conditions.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Comparison {
    /// The version of this format.
    pub schema_version: u32,
    /// `comparison` of systems side by side, or `sweep` over sizes and loads.
    pub kind: Kind,
    /// The command that repeats it.
    pub command_line: String,
    /// The commit of this build.
    pub commit: String,
    /// When the newest run ended, in seconds since 1970.
    pub unix_time_s: u64,
    /// The machine of the newest run.
    #[cfg_attr(test, schemars(with = "crate::schema::Environment"))]
    pub machine: Environment,
    /// The system that every ratio has above the line.
    pub baseline_system: Word<System>,
    /// One for each system and set of conditions.
    pub cells: Vec<Cell>,
    /// Systems that were asked for and did not take part.
    #[serde(default)]
    pub skipped: Vec<Skipped>,
    /// Runs that ended without a result, as when a replica crashed. No cell has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<Unfinished>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Systems side by side.
    Comparison,
    /// A matrix of systems, cluster sizes, payloads and loads.
    Sweep,
}

/// Runs of one system under one set of conditions.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Cell {
    /// The system, by its name on the command line.
    pub system: Word<System>,
    /// Its version, or the commit of a system of this build.
    pub version: String,
    /// How its replicas talked to each other: `quic`, `tls`, `tcp`, or `own` for a transport that the system brings along.
    pub transport: Word<Transport>,
    /// How many replicas the cluster had.
    pub replicas: u8,
    /// What was between the processes; absent from older results, which were on the loopback interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    /// The size of each command.
    pub payload_bytes: u32,
    /// How commands were offered: `kind` is `closed` or `open`, with `outstanding` commands or a `rate` per second, from so
    /// many `clients`.
    pub load: Load,
    /// The length of the measured window.
    pub seconds: u32,
    /// How long the load ran before it.
    pub warmup_s: u32,
    /// `sync` if a quorum had synced a command before it was acknowledged, `replicated` if all replicas had it in memory, `none` if
    /// neither.
    pub durability: Word<Acknowledgement>,
    /// The replicated state machine.
    pub state_machine: String,
    /// What was the same as for the baseline, and what was not.
    pub equality: Vec<Equality>,
    /// How the system was set up, in one line.
    pub settings: String,
    /// The folders of the runs, relative to that of the comparison.
    pub runs: Vec<String>,
    /// The figures over all runs.
    pub summary: Summary,
    /// The baseline over this system; absent for the baseline itself.
    #[serde(default)]
    pub ratio: Option<Ratios>,
    /// Why to trust this cell less.
    #[serde(default)]
    pub flags: Vec<String>,
}

/// One condition, and whether it is the same as for the baseline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Equality {
    /// The condition, such as `durability`.
    pub what: String,
    /// What it is for this system.
    pub value: String,
    /// Whether it is the same as for the baseline.
    pub equal: bool,
}

/// Figures over the runs of a cell. One that a system does not report is absent.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Summary {
    /// Acknowledged commands per second.
    #[cfg_attr(test, schemars(with = "crate::schema::Spread"))]
    pub throughput_per_s: Spread,
    /// The median latency.
    #[cfg_attr(test, schemars(with = "crate::schema::Spread"))]
    pub p50_us: Spread,
    /// The p99 latency.
    #[cfg_attr(test, schemars(with = "crate::schema::Spread"))]
    pub p99_us: Spread,
    /// The p99.9 latency.
    #[cfg_attr(test, schemars(with = "crate::schema::Spread"))]
    pub p999_us: Spread,
    /// CPU time of all replicas together, for each acknowledged command.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<crate::schema::Spread>"))]
    pub replica_cpu_us_per_command: Option<Spread>,
    /// CPU time of the machine that is in no process's account, for each acknowledged command.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<crate::schema::Spread>"))]
    pub unattributed_cpu_us_per_command: Option<Spread>,
    /// How many commands one sync of one replica carried on average.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<crate::schema::Spread>"))]
    pub commands_per_sync: Option<Spread>,
    /// The longest time without an acknowledgement, of runs with a fault.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<crate::schema::Spread>"))]
    pub gap_ms: Option<Spread>,
    /// The same, divided by the time that the system's timers take to notice a silent leader.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<crate::schema::Spread>"))]
    pub gap_by_detection: Option<Spread>,
}

/// The baseline's figures over those of a system.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Ratios {
    /// Of the throughput: above 1 the baseline is faster.
    #[cfg_attr(test, schemars(with = "crate::schema::Ratio"))]
    pub throughput: Ratio,
    /// Of the p99 latency: below 1 the baseline is faster.
    #[cfg_attr(test, schemars(with = "crate::schema::Ratio"))]
    pub p99: Ratio,
    /// Of the replicas' CPU time per command: below 1 the baseline is cheaper.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<crate::schema::Ratio>"))]
    pub cpu: Option<Ratio>,
}

/// A system that was asked for and did not take part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Skipped {
    /// The system, by its name on the command line.
    pub system: Word<System>,
    /// Why it did not take part.
    pub why: String,
}

/// A run that has no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Unfinished {
    /// Its name, which has its system and conditions.
    pub run: String,
    /// What ended it.
    pub why: String,
}

impl fmt::Display for Unfinished {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} has no result, and no figure includes it: {}",
            self.run, self.why
        )
    }
}

impl Cell {
    /// Whether an acknowledged command was on disks, as far as is known.
    pub fn is_durable(&self) -> bool {
        !self.durability.is(Acknowledgement::None)
            && !self.durability.is(Acknowledgement::Replicated)
    }

    /// The same in words that nobody misses.
    pub fn promise(&self) -> &'static str {
        match self.durability.known() {
            Some(Acknowledgement::None) => "NOT DURABLE",
            Some(Acknowledgement::Replicated) => "REPLICATED, NOT DURABLE",
            Some(Acknowledgement::Sync) => "durable",
            // Results of earlier releases do not say it, and nothing else was possible.
            None if self.durability.is_empty() => "durable",
            None => "durability unknown",
        }
    }

    /// The curve that the cell is a point of, as legends name it.
    pub fn series(&self) -> String {
        format!("{} ({})", self.system, self.transport)
    }
}
