//! `trend.json`: how fast each of some commits is, and where that changed.

use std::path::Path;

use serde::{Deserialize, Serialize};
use synod_process::environment::Environment;

use crate::{file, names};

/// Raised when a key changes its meaning or goes away.
pub const SCHEMA_VERSION: u32 = 1;

/// What `synod trend` found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Trend {
    /// The version of this format.
    pub schema_version: u32,
    /// The command that repeats it.
    pub command_line: String,
    /// When it ended, in seconds since 1970.
    pub unix_time_s: u64,
    /// The machine, and the build that measured the others.
    #[cfg_attr(test, schemars(with = "crate::schema::Environment"))]
    pub machine: Environment,
    /// How changes were found, in words.
    pub method: String,
    /// The commits, the oldest first.
    pub commits: Vec<Commit>,
    /// Each figure over all commits.
    pub benchmarks: Vec<Benchmark>,
    /// One sentence for each commit or benchmark that was left out, and for each run that was disturbed.
    pub notes: Vec<String>,
}

/// A commit that was measured.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Commit {
    /// Its name.
    pub commit: String,
    /// The first line of its message.
    pub subject: String,
}

/// One figure over all commits.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Benchmark {
    /// The figure, with its unit.
    pub figure: String,
    /// Whether a higher figure is a better one.
    pub more_is_better: bool,
    /// For each commit, the figure of each round.
    pub runs: Vec<Vec<f64>>,
    /// Where its level changed.
    pub changes: Vec<Change>,
}

/// The first commit of a new level.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Change {
    /// That commit.
    pub commit: String,
    /// The new level divided by the one before.
    pub ratio: f64,
}

impl Trend {
    /// That of a folder, if `synod trend` wrote it.
    pub fn read(folder: &Path) -> anyhow::Result<Option<Trend>> {
        file::read_versioned(&folder.join(names::TREND), SCHEMA_VERSION)
    }
}

impl Benchmark {
    pub fn is_worse(&self, change: &Change) -> bool {
        (change.ratio < 1.0) == self.more_is_better
    }
}
