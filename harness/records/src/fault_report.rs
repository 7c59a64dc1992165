//! What a fault did to a run.

use serde::{Deserialize, Serialize};

use crate::power_cut::Loss;

/// A fault, and what clients saw of it. Times are in milliseconds from the start of the measured window.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultReport {
    /// What was done, such as `kill-leader`; empty in older results of chaos runs.
    #[serde(default)]
    pub kind: String,
    /// The fault in the words of `synod run --fault`, which does the same again; empty in older results.
    #[serde(default)]
    pub fault: String,
    /// The replicas that it was done to.
    #[serde(default)]
    pub replicas: Vec<u8>,
    /// What the disks of a power cut lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<Loss>,
    /// When it began.
    #[serde(alias = "killed_at_ms", alias = "from_ms")]
    pub began_at_ms: u64,
    /// When it had been undone: killed replicas were running again and had read their logs.
    #[serde(default, alias = "ready_at_ms", alias = "to_ms")]
    pub ended_at_ms: u64,
    /// Whether it was seen to do anything; absent from older results, and for a fault that did not end.
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "struck")]
    pub took_effect: Option<bool>,
    /// What was seen of it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub evidence: String,
    /// The longest time without an acknowledgement, most of which lies between the beginning of this fault and that of the next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_ms: Option<f64>,
    /// The time from its beginning until throughput and p99 were back at 90 % of what they were before the first fault, for
    /// good. A p99 may be a millisecond higher in any case. Absent if that did not happen before the next fault or the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovered_after_ms: Option<u64>,
    /// The same for the throughput alone, in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_after_ms: Option<u64>,
    /// Present if no recovery could have been seen: the fault began at the start, or just before the next one or the end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unjudged: bool,
}

impl FaultReport {
    pub fn label(&self) -> String {
        match self.fault.as_str() {
            "" => self.kind.replace('-', " "),
            asked => asked.to_owned(),
        }
    }

    /// `replica 3`, or `replicas 1, 2`.
    pub fn who(&self) -> String {
        let ids: Vec<String> = self.replicas.iter().map(u8::to_string).collect();
        let plural = if ids.len() == 1 { "" } else { "s" };
        format!("replica{plural} {}", ids.join(", "))
    }

    /// What was seen of it while it lasted, such as `dropped 12 of 300 packets`.
    pub fn effect(&self) -> String {
        match self.took_effect {
            Some(false) => format!("HAD NO EFFECT: {}", self.evidence),
            Some(true) | None => self.evidence.clone(),
        }
    }

    /// When the service was as before; empty for an old result, which did not look.
    pub fn recovery(&self) -> String {
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
        match (self.recovered_after_ms, self.full_after_ms) {
            (Some(ms), _) => format!("throughput and p99 back after {}", seconds(ms)),
            (None, Some(ms)) => format!("full throughput after {}", seconds(ms)),
            (None, None) if self.fault.is_empty() => String::new(),
            (None, None) if self.unjudged => {
                "too close to the start, the next fault or the end to be judged".into()
            }
            (None, None) => "DID NOT RECOVER".into(),
        }
    }
}
