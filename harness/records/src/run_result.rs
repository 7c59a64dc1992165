//! `result.json`: what a run found.
//!
//! Keys that a reader does not know are ignored, and keys that older results lack have their defaults.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_node::choices::{Acknowledgement, Consistency};
use synod_node::metrics;
use synod_process::environment::Environment;
use synod_process::numbers::ratio;

use crate::comparison::Equality;
use crate::experiment::{self, Experiment};
use crate::fault_report::FaultReport;
use crate::full_disk::FullDisk;
use crate::generator::Generator;
use crate::history::HistoryResult;
use crate::host::HostRecord;
use crate::host_stalls::HostStalls;
use crate::links_report::LinksReport;
use crate::load_file::Load;
use crate::load_result::{
    KindLatencies, Latency, LoadMinute, LoadResult, SurgeResult, TimelineSummary,
};
use crate::machine_use::MachineUse;
use crate::minute::Minute;
use crate::mix::Mix;
use crate::offer::OfferRates;
use crate::quota_pauses::QuotaPauses;
use crate::system::{self, System, Transport};
use crate::verification::Verification;
use crate::word::Word;

/// The first words of the problem of an open loop that did not get what it offered.
pub const RATE_PROBLEM: &str = "the rate was not held";
/// The first words of the problems of a load that was late itself.
pub const LOAD_PROCESS_PROBLEM: &str = "the load process";

/// The network of runs whose processes share the loopback interface.
const LOOPBACK: &str = "loopback";

/// From this share of what a disk takes, it decides the figures of a run.
const NEAR_LIMIT: f64 = 0.8;

/// Raised when a key changes its meaning or goes away.
pub const SCHEMA_VERSION: u32 = 1;

/// What a run found. `synod run --json` prints the same.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunResult {
    /// The version of this format.
    #[serde(default)]
    pub schema_version: u32,
    /// `run`, or `load` if `synod load` measured a system that was there before; a result of `synod chaos` has `chaos` here.
    #[serde(default = "experiment::run")]
    pub experiment: Word<Experiment>,
    /// The system under test, by its name on the command line.
    pub system: Word<System>,
    /// The version of the system; Synod's is `commit`.
    #[serde(default)]
    pub version: String,
    /// How the system was set up, in one line.
    #[serde(default)]
    pub settings: String,
    /// The name of the run, which is that of its folder.
    #[serde(default)]
    pub name: String,
    /// When the run ended, in seconds since 1970.
    #[serde(default)]
    pub unix_time_s: u64,
    /// The commit of this build. `+dirty` means that it had uncommitted changes outside `results/published`.
    #[serde(default)]
    pub commit: String,
    /// Whether nothing was lost, duplicated or diverged, nothing failed, and the rate was held.
    #[serde(default)]
    pub ok: bool,
    /// One sentence for each thing that was wrong.
    #[serde(default)]
    pub problems: Vec<String>,
    /// Why the load ended before its time, or could not be checked. The figures are those measured until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,

    /// Acknowledged commands per second, in the measured window.
    pub throughput_per_s: f64,
    /// Latency of the commands that started in the measured window; in an open loop from their intended start.
    pub latency_us: Latency,
    /// The same of reads and of writes alone, if there was a `mix` and one process played all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kinds: Option<KindLatencies>,
    /// Commands that were acknowledged in the measured window.
    #[serde(default)]
    pub acknowledged: u64,
    /// Commands that were acknowledged in the whole load, warm-up included.
    #[serde(default)]
    pub acknowledged_total: u64,
    /// Commands without a reply by their deadline.
    #[serde(default)]
    pub failed: u64,
    /// Acknowledged commands that were not executed.
    #[serde(default)]
    pub lost: u64,
    /// Acknowledged commands that are on fewer disks than a quorum.
    #[serde(default)]
    pub at_risk: u64,
    /// Commands that were executed more than once.
    #[serde(default)]
    pub duplicated: u64,
    /// Commands that were executed out of their client's order.
    #[serde(default)]
    pub disordered: u64,
    /// Slots and states in which replicas differ from each other.
    #[serde(default)]
    pub diverged: u64,
    /// Disks that ran full. What follows from that is not counted as a fault of the system.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub full_disks: Vec<FullDisk>,
    /// Whether the operations of `--check-history` were linearizable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<HistoryResult>,
    /// The longest time without an acknowledgement.
    #[serde(default)]
    pub longest_gap_ms: f64,
    /// CPU time of all replicas together, for each acknowledged command.
    #[serde(default)]
    pub replica_cpu_us_per_command: f64,
    /// CPU time of the load, for each acknowledged command.
    #[serde(default)]
    pub client_cpu_us_per_command: f64,
    /// CPU time that is in no process's account, for each acknowledged command: all that the machine was not idle, less that of all
    /// processes. It is an estimate, and absent from runs on several machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unattributed_cpu_us_per_command: Option<f64>,
    /// What the cores of the machine did in the measured window and the 100 ms before it; absent from runs on several machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_use: Option<MachineUse>,
    /// Present if a quota of CPU time stopped the machine again and again while the load ran, and that machine is the only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_pauses: Option<QuotaPauses>,
    /// Present if nothing was answered while the host of a virtual machine took back free memory, and that machine is the only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_stalls: Option<HostStalls>,
    /// Syncs of all replicas together. Servers of other projects are not asked, and have 0.
    #[serde(default)]
    pub syncs: u64,
    /// How many commands one sync of one replica carried on average.
    #[serde(default)]
    pub commands_per_sync: f64,
    /// Elections in the measured window. Servers of other projects are not asked, and have 0.
    #[serde(default)]
    pub elections: u64,
    /// Bytes that all replicas together wrote, by the kernel's count.
    #[serde(default)]
    pub disk_bytes_per_command: f64,
    /// Whether the log used its segments again in the measured window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_reused: Option<bool>,

    /// What an open loop offered in the measured window, and what became of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<OfferRates>,
    /// How late the load process itself was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generator: Option<Generator>,
    /// Goodput and latency during a `--surge`, and when everything was back to normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surge: Option<SurgeResult>,
    /// How commands were offered: `kind` is `closed` or `open`, with `outstanding` commands or a `rate` per second, from so
    /// many `clients`.
    pub load: Load,
    /// How many operations read, how, and which keys they touched. Without it, all of them wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mix: Option<Mix>,
    /// `closed loop` or `open loop`.
    #[serde(default)]
    pub loop_kind: String,
    /// How many replicas the cluster had.
    pub replicas: u8,
    /// The size of each command.
    pub payload_bytes: u32,
    /// The replicated state machine.
    #[serde(default)]
    pub state_machine: String,
    /// What was the same as for Synod and what was not, as far as the system says it itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub equality: Vec<Equality>,
    /// `sync` if a quorum had synced a command before it was acknowledged, `replicated` if all replicas had it in memory, `none` if
    /// neither, `unknown` if the system does not say.
    #[serde(default)]
    pub durability: Word<Acknowledgement>,
    /// How the replicas wrote their logs.
    #[serde(default)]
    pub backend: String,
    /// How replicas talked to each other: `quic`, `tls`, `tcp`, or `own` for a transport that the system brings along.
    #[serde(
        default = "system::unknown_transport",
        deserialize_with = "system::transport"
    )]
    pub transport: Word<Transport>,
    /// How clients talked to replicas.
    #[serde(default)]
    pub client_path: String,
    /// The largest packet, if `--mtu-max` set one. Otherwise each process found out what its interfaces carry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu_max: Option<u16>,
    /// What every random choice of the load follows from.
    #[serde(default)]
    pub seed: u64,
    /// The length of the measured window.
    pub seconds: u32,
    /// How long the load ran before the measured window.
    #[serde(default)]
    pub warmup_s: u32,
    /// What each fault did: when it began and ended, the longest gap, and when the service had recovered.
    #[serde(default)]
    pub faults: Vec<FaultReport>,
    /// Of a run with faults: the mean time from the last sign of a leader until another replica acts, as it follows from the system's timers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detection_ms: Option<f64>,
    /// The longest round trip between two replicas that the network was asked for, rounded up; absent if it adds no delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<u64>,
    /// What was between the processes: `loopback`, or the preset or file of a network in which each has a host of its own.
    /// Older results were on the loopback interface. `synod load` has the address of the system here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    /// Of older results: the preset or file of links that a proxy emulated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links: Option<String>,
    /// What was done to the packets between replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link_report: Option<LinksReport>,
    /// How even the throughput was.
    #[serde(default)]
    pub timeline: TimelineSummary,
    /// Throughput, latency, memory and disk minute by minute; the last minute may be shorter.
    #[serde(default)]
    pub minutes: Vec<Minute>,
    /// What was checked on the replicas' disks after the run.
    #[serde(default)]
    pub verification: Option<Verification>,
    /// The machine of the run; of several, the first one.
    #[cfg_attr(test, schemars(with = "crate::schema::Environment"))]
    pub machine: Environment,
    /// The machines of a run on several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<HostRecord>,
    /// How exactly the windows of several client machines began together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_uncertainty_us: Option<f64>,
    /// The command that repeats the run.
    #[serde(default)]
    pub command_line: String,
    /// What the replicas counted in the measured window, summed.
    #[serde(default)]
    pub replica_counters: BTreeMap<String, u64>,
    /// Gauges and watermarks of each replica, by its id, at the end of that window. Older results have some of them among the
    /// counters.
    #[serde(default)]
    pub replica_gauges: BTreeMap<u8, BTreeMap<String, u64>>,
    /// What the clients counted from their start to their end, summed. That includes the warm-up.
    #[serde(default)]
    pub client_counters: BTreeMap<String, u64>,
}

impl RunResult {
    /// What the clients saw of `offered` in a window of `seconds`. The rest is still to be said.
    pub fn of_load(load: LoadResult, offered: Load, seconds: u32) -> RunResult {
        let commands = load.acknowledged as f64;
        let minute = |load: &LoadMinute| Minute {
            load: *load,
            replicas: Vec::new(),
        };
        RunResult {
            schema_version: SCHEMA_VERSION,
            throughput_per_s: ratio(commands, load.measured_seconds(seconds), 1),
            offer: OfferRates::of(seconds, &load),
            incomplete: load.incomplete,
            latency_us: load.latency_us,
            kinds: load.kinds,
            acknowledged: load.acknowledged,
            acknowledged_total: load.acknowledged_total,
            failed: load.failed,
            history: load.history,
            longest_gap_ms: load.longest_gap_ms,
            client_cpu_us_per_command: ratio(load.client_cpu_us as f64, commands, 3),
            generator: load.generator,
            surge: load.surge,
            load: offered,
            loop_kind: offered.kind().to_owned(),
            seconds,
            timeline: load.timeline,
            minutes: load.minutes.iter().map(minute).collect(),
            start_uncertainty_us: load.start_uncertainty_us,
            client_counters: load.client_counters,
            ..RunResult::default()
        }
    }

    pub fn has_failed(&self) -> bool {
        !self.ok || !self.problems.is_empty()
    }

    /// Whether the system is a server of another project, whose disks and counters are not read.
    pub fn is_external(&self) -> bool {
        self.system.known().is_some_and(System::is_external)
    }

    /// Whether the replicas were asked what they did. If not, the zeros for syncs and elections mean nothing.
    pub fn has_counters(&self) -> bool {
        !self.is_external() && (self.incomplete.is_none() || !self.replica_counters.is_empty())
    }

    /// Whether there were reads outside the log, which no replay repeats, and no history of them.
    pub fn has_unchecked_reads(&self) -> bool {
        let has_queries = |mix: Mix| mix.reads > 0.0 && mix.consistency != Consistency::Log;
        self.mix.is_some_and(has_queries) && self.history.is_none()
    }

    /// Whether the logs made new files beside the load, for more than a tenth of those that they began. A file costs the disk time whether
    /// it is filled with zeros first or not.
    pub fn had_new_log_files(&self) -> bool {
        let count = |name| self.replica_counters.get(name).copied().unwrap_or(0);
        10 * count(metrics::WAL_SEGMENTS_CREATED.name) > count(metrics::WAL_SEGMENTS.name)
    }

    /// Whether the replicas of one machine asked almost as much of its disk as the calibration found it to take.
    pub fn is_at_limit_of_disk(&self) -> bool {
        let Some(calibrated) = &self.machine.calibration else {
            return false;
        };
        let is_near = |per_s: f64, limit: u64| per_s >= NEAR_LIMIT * limit as f64;
        let syncs_per_s = self.syncs as f64 / f64::from(self.seconds);
        let bytes_per_s = self.disk_bytes_per_command * self.throughput_per_s;
        let syncs_max = calibrated.throttled_syncs_per_s;
        syncs_max.is_some_and(|limit| is_near(syncs_per_s, limit))
            || (self.syncs > 0 && is_near(bytes_per_s, calibrated.disk_bytes_per_s))
    }

    /// The longest time without an acknowledgement that belongs to a fault, in milliseconds. Older results have only that
    /// of the run.
    pub fn gap_of(&self, fault: &FaultReport) -> Option<f64> {
        let is_old = fault.fault.is_empty() && self.faults.len() == 1;
        fault
            .gap_ms
            .or(Some(self.longest_gap_ms).filter(|_| is_old))
    }

    /// What the cluster went through, such as `kill leader`, `surge 5x@1s+1s` or `5-region`; empty for nothing.
    pub fn disturbances(&self) -> Vec<String> {
        let faults = self.faults.iter().map(|fault| fault.kind.replace('-', " "));
        let surge = self.surge.map(|surge| format!("surge {}", surge.surge));
        faults.chain(surge).chain(self.links.clone()).collect()
    }

    /// How the log was written. Replicas on one machine compete for their user's locked memory, so it is chance which of them could
    /// register its buffers.
    pub fn log_method(&self) -> String {
        self.backend.replace("registered buffers, ", "")
    }

    /// The faults as they were asked for, with their times and amounts.
    pub fn fault_labels(&self) -> Vec<String> {
        self.faults.iter().map(FaultReport::label).collect()
    }

    /// What a figure has to be compared under: the disturbances, the mix of operations, and the network unless it was the
    /// loopback interface.
    pub fn surroundings(&self) -> Vec<String> {
        let network = self.network.clone();
        let network = network.filter(|network| network != LOOPBACK);
        let mix = self.mix.map(|mix| mix.to_string());
        let disturbances = self.disturbances().into_iter();
        disturbances.chain(mix).chain(network).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_log_files_count_even_if_they_were_ready_in_time() {
        let mut result = RunResult::default();
        assert!(!result.had_new_log_files(), "other servers do not tell");
        let found = [0, 6, 7].map(|created| {
            let counters = [
                (metrics::WAL_SEGMENTS, 60),
                (metrics::WAL_SEGMENTS_PREALLOCATED, 0),
                (metrics::WAL_SEGMENTS_CREATED, created),
            ];
            let named = counters.map(|(metric, count)| (metric.name.to_owned(), count));
            result.replica_counters = named.into();
            result.had_new_log_files()
        });
        assert_eq!(found, [false, false, true]);
    }
}
