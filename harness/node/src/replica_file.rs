//! `replica.toml`: everything that a replica is told.
//!
//! [`ReplicaConfig::read`](crate::ReplicaConfig::read) reads and checks the file. Programs that have their configuration
//! elsewhere build a [`ReplicaFile`] themselves and check it with [`ReplicaConfig::new`](crate::ReplicaConfig::new).

mod tables;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use synod_process::toml_file;

#[doc(inline)]
pub use synod_transport::Address;
pub(crate) use tables::set;

#[doc(inline)]
pub use crate::certificates::Certificates;
#[doc(inline)]
pub use crate::choices::{BackendChoice, CipherChoice, DriverChoice, DurabilityChoice};
pub use tables::{LimitsTable, MetricsTable, StorageTable, TimersTable, TransportTable};

/// The contents of a `replica.toml`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplicaFile {
    /// The id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The id of this replica, from 1.
    pub replica: u8,
    /// The address that this replica binds. Others find it where `peers` says, which may be another address or a name.
    #[serde(deserialize_with = "own_address")]
    pub listen: SocketAddr,
    /// The data directory. A relative path starts at the directory of this file.
    pub data: PathBuf,
    /// The name of the state machine, which may be left out. If it is there, a program with another one refuses the
    /// file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_machine: Option<String>,
    /// When a reply may leave the replica.
    #[serde(default = "sync")]
    pub durability: DurabilityChoice,
    /// How the log is written.
    #[serde(default = "auto")]
    pub backend: BackendChoice,
    /// The largest UDP payload that path discovery may reach, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu_max: Option<u16>,
    /// How long a replica that was just active stays awake before it sleeps, in microseconds; 0 turns this off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_spin_us: Option<u64>,
    /// Whether it stays awake under load too, which shortens latencies and takes up to a whole core.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub busy_poll: Option<bool>,
    /// The replica that is to lead whenever it can; the same everywhere. Another leader hands over to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preferred_leader: Option<u8>,
    /// Seeds the randomness of timers.
    #[serde(default)]
    pub seed: u64,
    /// How many replicas the cluster began with, which have the ids from 1. This is the same everywhere and never changes.
    /// By default, all of `peers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<u8>,
    /// Every replica of the cluster including this one, by id. Those that are added later need not be listed by the others.
    pub peers: BTreeMap<String, Address>,
    /// The certificate and key of this replica, and the CA of the cluster.
    pub certificates: Certificates,
    /// Durations.
    #[serde(default, skip_serializing_if = "TimersTable::is_empty")]
    pub timers: TimersTable,
    /// Limits on memory and on work.
    #[serde(default, skip_serializing_if = "LimitsTable::is_empty")]
    pub limits: LimitsTable,
    /// The files of the log.
    #[serde(default, skip_serializing_if = "StorageTable::is_empty")]
    pub storage: StorageTable,
    /// The connections to peers and clients.
    #[serde(default, skip_serializing_if = "TransportTable::is_empty")]
    pub transport: TransportTable,
    /// The metrics for Prometheus.
    #[serde(default, skip_serializing_if = "MetricsTable::is_empty")]
    pub metrics: MetricsTable,
}

impl ReplicaFile {
    /// Reads a file. Relative paths in it start at its directory.
    #[doc(hidden)]
    pub fn read(path: &Path) -> anyhow::Result<ReplicaFile> {
        let mut file: ReplicaFile = toml_file::read(path)?;
        file.certificates = file.certificates.relative_to(path);
        file.data = path.parent().unwrap_or(Path::new(".")).join(&file.data);
        Ok(file)
    }
}

fn own_address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SocketAddr, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(|_| {
        D::Error::custom(
            "expected an IP address of this machine and a port, such as 10.0.0.1:7001 or 0.0.0.0:7001; names are for \
             [peers] only",
        )
    })
}

fn sync() -> DurabilityChoice {
    DurabilityChoice::Sync
}

fn auto() -> BackendChoice {
    BackendChoice::Auto
}
