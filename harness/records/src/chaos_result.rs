//! `result.json` of `synod chaos`. Keys that a run's result has as well mean the same.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_node::choices::Acknowledgement;
use synod_process::environment::Environment;

use crate::experiment::Experiment;
use crate::fault_report::FaultReport;
use crate::history::HistoryResult;
use crate::host::HostRecord;
use crate::load_result::{Latency, TimelineSummary};
use crate::system::{self, System, Transport};
use crate::verification::Verification;
use crate::word::Word;

/// Raised when a key changes its meaning or goes away.
pub const SCHEMA_VERSION: u32 = 1;

/// What a chaos run found. `synod chaos --json` prints the same.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChaosResult {
    /// The version of this format.
    pub schema_version: u32,
    /// `chaos`; a result of `synod run` has `run` here.
    pub experiment: Word<Experiment>,
    /// Always `synod`.
    pub system: Word<System>,
    /// The name of the run, which is that of its folder.
    pub name: String,
    /// When the run ended, in seconds since 1970.
    pub unix_time_s: u64,
    /// The commit of this build. `+dirty` means that it had uncommitted changes outside `results/published`.
    pub commit: String,
    /// Whether the history is linearizable, nothing was lost, duplicated or diverged, every fault occurred, and the cluster
    /// served again at the end.
    pub ok: bool,
    /// One sentence for each thing that was wrong.
    pub problems: Vec<String>,

    /// Whether what the clients saw was linearizable.
    pub linearizability: HistoryResult,
    /// Acknowledged commands that were not executed.
    pub lost: u64,
    /// Commands that were executed more than once.
    pub duplicated: u64,
    /// Commands that were executed out of their client's order.
    pub disordered: u64,
    /// Slots and states in which replicas differ from each other.
    pub diverged: u64,
    /// Operations that were answered.
    pub acknowledged: u64,
    /// Operations whose outcome their client does not know.
    pub unknown: u64,
    /// Sessions of all clients: each unknown outcome makes one more.
    pub sessions: u64,
    /// Answered operations per second.
    pub throughput_per_s: f64,
    /// Latency of the answered operations.
    pub latency_us: Latency,
    /// The longest time without an answer.
    pub longest_gap_ms: f64,
    /// How often another replica led than before.
    pub leader_changes: u64,

    /// How often faults of each requested family took effect.
    #[serde(alias = "strikes")]
    pub occurred: BTreeMap<String, u64>,
    /// Each fault as it happened.
    pub faults: Vec<FaultReport>,
    /// A `synod run` with the same faults; absent from older results.
    #[serde(default)]
    pub replay: String,
    /// How even the throughput was.
    pub timeline: TimelineSummary,
    /// What was checked on the replicas' disks after the run.
    pub verification: Verification,

    /// How long the load ran.
    pub seconds: u32,
    /// How many replicas the cluster had.
    pub replicas: u8,
    /// How many clients there were, each with one operation at a time.
    pub clients: u32,
    /// What the schedule and every other random choice follow from.
    pub seed: u64,
    /// Which faults were planned, and when.
    pub schedule: Schedule,
    /// How the replicas wrote their logs.
    pub backend: String,
    /// Always `sync`: a quorum had synced a command before it was acknowledged.
    pub durability: Word<Acknowledgement>,
    /// Always `quic`.
    #[serde(deserialize_with = "system::transport")]
    pub transport: Word<Transport>,
    /// What was between the replicas, and how it was made to fail.
    #[serde(default)]
    pub network_faults: String,
    /// The machine of the run; of several, the first one.
    #[cfg_attr(test, schemars(with = "crate::schema::Environment"))]
    pub machine: Environment,
    /// The machines of a run on several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<HostRecord>,
    /// The command that repeats the run.
    pub command_line: String,
    /// What the clients counted, summed.
    pub client_counters: BTreeMap<String, u64>,
}

/// The faults as they were drawn from the seed. Older results have another form of them, which is not read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Schedule {
    /// No fault is planned from here on, in milliseconds from the start of the load.
    pub calm_from_ms: u64,
    /// Each fault that was drawn.
    #[serde(default)]
    pub faults: Vec<DrawnFault>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DrawnFault {
    /// The family that it was drawn from, by its name on the command line.
    pub family: String,
    /// The fault in the words of `synod run --fault`.
    pub fault: String,
}
