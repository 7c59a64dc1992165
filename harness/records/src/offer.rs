//! What an open loop offered, and what became of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_node::metrics;
use synod_process::numbers::ratio;

use crate::load_result::{LoadResult, Offer};

/// What an open loop offered in the measured window, and what became of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OfferRates {
    #[serde(flatten)]
    pub commands: Offer,
    /// Commands per second that were due.
    pub offered_per_s: f64,
    /// Acknowledged commands per second.
    pub goodput_per_s: f64,
    /// Busy replies, each to a request with several commands, which were sent again.
    pub busy_replies: u64,
}

impl OfferRates {
    /// The rates over a window of `seconds`.
    pub fn of(seconds: u32, load: &LoadResult) -> Option<OfferRates> {
        let seconds = load.measured_seconds(seconds);
        let busy = load.client_counters.get(metrics::client::BUSY.name);
        load.offer.map(|commands| OfferRates {
            commands,
            offered_per_s: ratio(commands.offered as f64, seconds, 1),
            goodput_per_s: ratio(load.acknowledged as f64, seconds, 1),
            busy_replies: busy.copied().unwrap_or(0),
        })
    }
}

/// Whether the log used segments again; `None` if none was begun, or if the system has no such counter.
pub fn log_reused(counters: &BTreeMap<String, u64>) -> Option<bool> {
    let begun = counters
        .get(metrics::WAL_SEGMENTS.name)
        .filter(|begun| **begun > 0);
    let recycled = begun.and(counters.get(metrics::WAL_SEGMENTS_RECYCLED.name));
    recycled.map(|recycled| *recycled > 0)
}
