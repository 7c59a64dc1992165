//! The minutes of a run: what clients saw and what replicas took.

use serde::{Deserialize, Serialize};

use crate::load_result::LoadMinute;

/// One minute of the measured window, from its load and its replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Minute {
    #[serde(flatten)]
    pub load: LoadMinute,
    /// What each replica took.
    pub replicas: Vec<Taken>,
}

/// The most that a replica took during a minute, looked at once per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Taken {
    /// The id of the replica.
    pub replica: u8,
    /// Its resident memory; 0 while it was down, and for servers of other projects.
    pub memory_bytes: u64,
    /// The disk space of its data directory.
    pub disk_bytes: u64,
}
