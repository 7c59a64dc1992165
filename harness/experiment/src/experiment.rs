//! An experiment: a system, how it is loaded, what happens to it meanwhile, for how long, and where. `synod run`, `profile`
//! and `chaos` build one from their flags, `compare` and `sweep` one for each run.
//!
//! [`Experiment`] is what was asked for, and has every default. [`Plan`] is that, checked and completed by what the programs
//! of the system say about themselves.

mod files;
mod log_files;
mod mix;
mod network;
pub mod plan;
pub mod ranges;
mod subject;
mod timers;
pub mod validation;

use std::path::PathBuf;

use serde::Serialize;
use synod_node::choices::{
    Acknowledgement, BackendChoice, CipherChoice, DriverChoice, MachineChoice,
};
use synod_records::load_file::Load;
use synod_records::mix::Mix;
use synod_records::surge::Surge;
use synod_records::system::{System, Transport};

use crate::fault::Fault;
use crate::power::Skipped;

pub use mix::MixArguments;
pub use plan::Plan;
pub use subject::Subject;

/// Client sessions of a run.
pub const CLIENTS_MAX: u32 = 10_000;
/// Processes that play them on one machine.
pub const LOAD_PROCESSES_MAX: u32 = 64;
/// The connections to each replica that all clients of a process share, if there are more clients than this.
pub const CONNECTIONS_DEFAULT: u32 = 4;
/// Commands in flight of a closed loop.
pub const OUTSTANDING_DEFAULT: u32 = 1_024;

#[derive(Clone, Debug)]
pub struct Experiment {
    pub system: System,
    /// `None`: the natural one of the system.
    pub transport: Option<Transport>,
    /// A folder with the programs of other systems; without one they are built.
    pub programs: Option<PathBuf>,
    pub replicas: u8,
    /// Who leads when the load begins. `None`: whoever wins the first election.
    pub leader: Option<u8>,
    pub state_machine: MachineChoice,
    pub durability: Acknowledgement,
    pub backend: BackendChoice,
    /// `None`: what the interfaces between the replicas carry.
    pub mtu_max: Option<u16>,
    /// Of WAL, from snapshot to snapshot; `None`: the engine's default.
    pub snapshot_distance_bytes: Option<u64>,
    pub tuning: Tuning,

    pub load: Load,
    /// That share the clients on this machine.
    pub load_processes: u32,
    pub payload_bytes: u32,
    /// `None`: all operations write, and all keys are equally likely.
    pub mix: Option<Mix>,
    pub surge: Option<Surge>,
    pub warmup_s: u32,
    /// The measured window.
    pub seconds: u32,
    pub check_history: bool,

    /// A preset or a file. `None`: the loopback interface, unless links are to be impaired.
    pub network: Option<String>,
    /// On every link between replicas.
    pub loss_percent: Option<f64>,
    pub faults: Vec<RequestedFault>,
    pub skip_syncs: Option<Skipped>,
    /// Of all randomness.
    pub seed: u64,

    pub out: PathBuf,
    /// Of the folder in `out`; `None`: one made from the time.
    pub name: Option<String>,
    /// Where the replicas write, if not beside the results.
    pub data: Option<PathBuf>,
    pub keep_data: bool,
    /// The machines to run on, if not this one alone.
    pub inventory: Option<PathBuf>,
    /// Where the settings are written, so that a mistake is named as it stands there.
    pub written_in: WrittenIn,
}

/// Limits of a replica that only some experiments change; `None`: the default of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tuning {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub segment_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_bytes_max: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_spin_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub busy_poll: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub driver: Option<DriverChoice>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cipher: Option<CipherChoice>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fragments: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gso: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gro: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thrift_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_bytes_per_s_min: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_queue_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gather_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linger_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttle_percent: Option<u64>,
}

impl Tuning {
    /// The defaults, or with `always` relays that wait neither for a heavy load nor for a queue.
    pub fn relaying(always: bool) -> Tuning {
        Tuning {
            relay_bytes_per_s_min: always.then_some(1),
            relay_queue_us: always.then_some(0),
            ..Tuning::default()
        }
    }

    fn is_default(&self) -> bool {
        *self == Tuning::default()
    }
}

/// A fault, and the words that asked for it.
#[derive(Clone, Debug)]
pub struct RequestedFault {
    pub fault: Fault,
    /// A flag with its value, or a key.
    pub request: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WrittenIn {
    #[default]
    Flags,
    /// A file with a matrix.
    File,
    /// Faults were drawn from a seed: there are as many as the time allows.
    Seed,
}

impl WrittenIn {
    /// A setting, by its flag or its key.
    pub fn name(self, flag: &'static str, key: &'static str) -> &'static str {
        match self {
            WrittenIn::Flags | WrittenIn::Seed => flag,
            WrittenIn::File => key,
        }
    }
}

impl RequestedFault {
    pub fn new(fault: Fault, written_in: WrittenIn) -> RequestedFault {
        let name = written_in.name("--fault", "faults:");
        RequestedFault {
            request: format!("{name} '{fault}'"),
            fault,
        }
    }

    /// `--kill-leader-after`, which is short for a fault.
    pub fn kill_leader(seconds: u32, written_in: WrittenIn) -> RequestedFault {
        let name = written_in.name("--kill-leader-after", "kill_leader_after_s =");
        RequestedFault {
            fault: Fault::kill_leader(seconds),
            request: format!("{name} {seconds}"),
        }
    }

    /// `--crash-all-after`, which is short for a fault.
    pub fn kill_all(seconds: u32) -> RequestedFault {
        RequestedFault {
            fault: Fault::kill_all(seconds),
            request: format!("--crash-all-after {seconds}"),
        }
    }
}

impl Default for Experiment {
    fn default() -> Experiment {
        Experiment {
            system: System::Synod,
            transport: None,
            programs: None,
            replicas: 3,
            leader: None,
            load_processes: 1,
            state_machine: MachineChoice::Log,
            durability: Acknowledgement::Sync,
            backend: BackendChoice::Auto,
            mtu_max: None,
            snapshot_distance_bytes: None,
            tuning: Tuning::default(),
            load: Load::closed(OUTSTANDING_DEFAULT, 4),
            payload_bytes: 128,
            mix: None,
            surge: None,
            warmup_s: 2,
            seconds: 10,
            check_history: false,
            network: None,
            loss_percent: None,
            faults: Vec::new(),
            skip_syncs: None,
            seed: 1,
            out: "results".into(),
            name: None,
            data: None,
            keep_data: false,
            inventory: None,
            written_in: WrittenIn::Flags,
        }
    }
}

impl Experiment {
    /// The given transport, or the one that is natural for the system.
    pub fn transport(&self) -> Transport {
        let natural = match self.system.is_external() {
            true => Transport::Own,
            false => Transport::Quic,
        };
        self.transport.unwrap_or(natural)
    }

    pub fn clients(&self) -> u32 {
        self.load.clients()
    }
}
