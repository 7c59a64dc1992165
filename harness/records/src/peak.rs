//! `peak.json`: the highest rate that a system held, and the loads by which that was found. Written next to their folders.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::system::System;
use crate::word::Word;
use crate::{file, names};

/// Raised when a key changes its meaning or goes away.
pub const SCHEMA_VERSION: u32 = 1;

/// What `synod load --find-peak` found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Peak {
    /// The version of this format.
    pub schema_version: u32,
    /// The system, by its name on the command line.
    pub system: Word<System>,
    /// Its version, as far as it tells.
    pub version: String,
    /// Where it was.
    pub target: String,
    /// The highest rate that it held, in commands per second; `null` if it held none.
    pub rate_per_s: Option<u64>,
    /// The next rate above, which it did not hold; `null` if the search did not get there.
    pub not_held_per_s: Option<u64>,
    /// Within this time 99 % of the commands had to be answered.
    pub limit_ms: u64,
    /// By what a rate was judged, in words.
    pub rule: String,
    /// Why the search ended before its time. The rate is then the highest that held until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
    /// The loads in their order, each with a folder of its own.
    pub steps: Vec<PeakStep>,
    /// The command that repeats the search.
    pub command_line: String,
    /// The commit of this build.
    pub commit: String,
    /// When it ended, in seconds since 1970.
    pub unix_time_s: u64,
}

/// A load of the search.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PeakStep {
    /// The name of its folder.
    pub name: String,
    /// Commands per second that were offered; absent of the closed loop at the beginning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_per_s: Option<u64>,
    /// Whether the rate held; absent if nothing follows from this load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<bool>,
    /// The share of the commands that were due and were answered in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_time: Option<f64>,
    /// Acknowledged commands per second.
    pub throughput_per_s: f64,
    /// The p99 latency of those that were answered.
    pub p99_us: f64,
    /// What else there is to say about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

impl Peak {
    /// That of a folder, if a search wrote it.
    pub fn read(folder: &Path) -> anyhow::Result<Option<Peak>> {
        file::read_versioned(&folder.join(names::PEAK), SCHEMA_VERSION)
    }
}

impl PeakStep {
    /// What the load said about its rate, in a word.
    pub fn verdict(&self) -> &'static str {
        match (self.rate_per_s, self.held) {
            (_, Some(true)) => "held",
            (_, Some(false)) => "not held",
            (Some(_), None) => "says nothing",
            (None, None) => "where to begin",
        }
    }
}
