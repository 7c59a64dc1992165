//! Whether what clients saw was linearizable.

use serde::{Deserialize, Serialize};
use synod_process::progress::thousands;

/// What a check of a history found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryResult {
    /// Operations that were checked.
    pub operations: u64,
    /// Keys that they were on.
    pub keys: u64,
    /// Operations without a reply: they may have taken effect at any time, or never.
    #[serde(default)]
    pub unknown: u64,
    /// Present if the history was full before the load ended: for how long operations were recorded, from the first one on.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        alias = "full_after_ms"
    )]
    pub recorded_ms: Option<u64>,
    /// `null` if it could not be decided.
    pub linearizable: Option<bool>,
    /// Why it is not linearizable, or why that could not be decided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<String>,
    /// How long the check took.
    pub seconds: f64,
}

impl HistoryResult {
    pub fn is_wrong(&self) -> bool {
        self.linearizable == Some(false)
    }

    /// What makes a run fail.
    pub fn problem(&self) -> Option<String> {
        match self.linearizable {
            Some(true) => None,
            Some(false) => Some("the history is not linearizable (see history.jsonl)".to_owned()),
            None => Some(format!(
                "whether the history is linearizable was not decided: {}",
                self.finding.as_deref().unwrap_or("no reason was given")
            )),
        }
    }

    /// What has to follow the number of operations if they don't cover the whole load.
    pub fn part(&self) -> String {
        let seconds = self.recorded_ms.map(|ms| ms as f64 / 1e3);
        seconds.map_or(String::new(), |s| format!(", ALL IN THE FIRST {s:.1} s"))
    }

    /// In one line; `commands` are all that were acknowledged.
    pub fn summary(&self, commands: u64) -> String {
        let verdict = match self.linearizable {
            Some(true) => "yes",
            Some(false) => "NO",
            None => "NOT DECIDED",
        };
        let share = self.operations as f64 * 100.0 / commands.max(1) as f64;
        let part = self.part();
        format!(
            "{verdict}: {} commands on {} keys{part}, {share:.2} % of all, {} of unknown outcome, checked in {:.2} s",
            thousands(self.operations),
            self.keys,
            self.unknown,
            self.seconds
        )
    }
}
