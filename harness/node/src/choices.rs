//! What a configuration can choose: the durability, how the disk is written, and the state machine of `synod replica`. And what a
//! client can ask for: how it reads, and when its commands count as acknowledged.

use serde::{Deserialize, Serialize};
use synod_engine::ids::MachineName;
use synod_engine::wire::client::ReadMode;
use synod_transport::Cipher;

/// The state machines that `synod replica` has itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum MachineChoice {
    /// Get, put, delete and compare-and-swap on byte strings
    Kv,
    /// A hash chain over the commands: the pure cost of replication
    Log,
}

impl MachineChoice {
    /// As in configurations and results.
    pub fn as_str(self) -> &'static str {
        match self {
            MachineChoice::Kv => "kv",
            MachineChoice::Log => "log",
        }
    }

    /// As disks and peers know it.
    pub fn name(self) -> MachineName {
        MachineName::new(self.as_str())
    }

    /// The one that a `replica.toml` names: `log` if it names none.
    pub fn of_file(state_machine: Option<&str>) -> Result<MachineChoice, String> {
        match state_machine {
            None | Some("log") => Ok(MachineChoice::Log),
            Some("kv") => Ok(MachineChoice::Kv),
            Some(name) => Err(format!(
                "state_machine = \"{name}\": `synod replica` has \"kv\" and \"log\"; start the program that has this one"
            )),
        }
    }
}

/// How a key-value store is read. Except with `stale`, everything that was written before is seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// From the leader, once a majority has confirmed that it still leads; nothing is written
    #[default]
    Quorum,
    /// From the leader, at once for a while after a majority has confirmed it; relies on clocks that run at the same rate
    Lease,
    /// From any replica, once it has applied as much as the leader says; nothing is written
    Follower,
    /// From any replica, at once; the answer may be old
    Stale,
    /// Through the log, as if it were a write
    Log,
}

impl Consistency {
    /// As in configurations and results.
    pub fn name(self) -> &'static str {
        match self {
            Consistency::Quorum => "quorum",
            Consistency::Lease => "lease",
            Consistency::Follower => "follower",
            Consistency::Stale => "stale",
            Consistency::Log => "log",
        }
    }

    /// Who answers queries. `None` if there are none, because reads are commands in the log.
    pub fn read_mode(self) -> Option<ReadMode> {
        match self {
            Consistency::Quorum => Some(ReadMode::Quorum),
            Consistency::Lease => Some(ReadMode::Lease),
            Consistency::Follower => Some(ReadMode::Follower),
            Consistency::Stale => Some(ReadMode::Stale),
            Consistency::Log => None,
        }
    }
}

/// When a reply may leave the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum DurabilityChoice {
    /// A reply leaves after its record is on the disk
    Sync,
    /// For comparison only: a power cut loses what was acknowledged
    None,
}

impl DurabilityChoice {
    /// As in configurations and results.
    pub fn name(self) -> &'static str {
        match self {
            DurabilityChoice::Sync => "sync",
            DurabilityChoice::None => "none",
        }
    }
}

/// What an acknowledgement means to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum Acknowledgement {
    /// A majority has the command on disk
    #[cfg_attr(feature = "clap", value(alias = "durable"))]
    #[serde(alias = "durable")]
    Sync,
    /// Every replica has it in memory, or a majority on disk: only a crash of a majority within milliseconds takes it back
    Replicated,
    /// For comparison only: the replicas sync nothing, and a power cut loses what was acknowledged
    None,
}

impl Acknowledgement {
    /// What the replicas have to do for it.
    pub fn of_replicas(self) -> DurabilityChoice {
        match self {
            Acknowledgement::Sync | Acknowledgement::Replicated => DurabilityChoice::Sync,
            Acknowledgement::None => DurabilityChoice::None,
        }
    }
}

/// How the log is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "clap", value(rename_all = "snake_case"))]
pub enum BackendChoice {
    /// io_uring where the kernel allows it, otherwise blocking
    Auto,
    /// io_uring, or nothing
    IoUring,
    /// pwrite and fdatasync on a thread
    Blocking,
}

/// Who drives QUIC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum DriverChoice {
    /// The event loop of the replica itself, which receives through io_uring where the kernel allows it, otherwise like own
    #[default]
    Uring,
    /// The event loop of the replica itself, with recvmmsg and sendmmsg
    Own,
    /// The tasks of the quinn library, which pass frames to the event loop
    Quinn,
}

/// What encrypts the connections of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "kebab-case")]
pub enum CipherChoice {
    /// AEGIS-128L (RFC 10032) where both ends have it, otherwise like aes-gcm
    #[default]
    Aegis,
    /// Only the standard suites of TLS 1.3, with AES-128-GCM first. They need more CPU time
    AesGcm,
}

impl From<CipherChoice> for Cipher {
    fn from(choice: CipherChoice) -> Cipher {
        match choice {
            CipherChoice::Aegis => Cipher::Aegis,
            CipherChoice::AesGcm => Cipher::AesGcm,
        }
    }
}
