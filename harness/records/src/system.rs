//! The systems that a run can put under test, and how their replicas talk to each other.

use clap::ValueEnum;
use serde::{Deserialize, Deserializer, Serialize};
use synod_node::choices::Consistency;
use synod_process::failure::usage;

use crate::word::Word;

/// OmniPaxos may depose a new leader within this many election timeouts.
pub const SETTLED_TIMEOUTS: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    /// This engine
    Synod,
    /// TiKV's Raft library (crate raft) inside Synod's replica process
    RaftRs,
    /// openraft inside Synod's replica process
    Openraft,
    /// OmniPaxos inside Synod's replica process
    Omnipaxos,
    /// etcd as it comes, if it is installed
    Etcd,
    /// etcd with timers that notice a silent leader as soon as Synod's
    EtcdTuned,
    /// etcd with clients that put up to 256 writes into one transaction, as Synod's put commands into a request
    EtcdBatched,
    /// Apache ZooKeeper, if it is installed
    Zookeeper,
    /// NATS JetStream with a sync per write, if it is installed
    Nats,
    /// NATS JetStream as it comes: acknowledges before the disk has it
    NatsDefault,
    /// One Redis with a sync per write (appendfsync always) and no replication, if it is installed
    Redis,
}

/// The most commands in flight that the adapter of other projects' servers takes. An open loop that reaches it does not hold its rate.
pub const ADAPTER_OUTSTANDING_MAX: u32 = 8_192;
/// The most clients that it plays.
pub const ADAPTER_CLIENTS_MAX: u32 = 64;
/// The most commands that it offers in a second.
pub const ADAPTER_RATE_MAX: u64 = 10_000_000;

impl System {
    /// As on the command line and in results.
    pub fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }

    pub fn family(self, transport: Transport) -> Family {
        match (self, transport) {
            (System::Synod, Transport::Quic | Transport::Own) => Family::Product,
            (System::Synod, Transport::Tcp | Transport::Tls)
            | (System::RaftRs | System::Openraft | System::Omnipaxos, _) => Family::Baseline,
            (
                System::Etcd
                | System::EtcdTuned
                | System::EtcdBatched
                | System::Zookeeper
                | System::Nats
                | System::NatsDefault
                | System::Redis,
                _,
            ) => Family::External,
        }
    }

    pub fn is_external(self) -> bool {
        self.family(Transport::Own) == Family::External
    }

    /// How many servers it has where others have so many replicas.
    pub fn servers(self, replicas: u8) -> u8 {
        match self {
            System::Redis => 1,
            _ => replicas,
        }
    }

    /// Whether its replicas can be read like this.
    pub fn answers(self, consistency: Consistency) -> bool {
        match (self, consistency) {
            (System::Synod, _) => true,
            (System::RaftRs | System::Openraft, Consistency::Quorum | Consistency::Lease) => true,
            (
                System::Etcd | System::EtcdTuned | System::EtcdBatched | System::Redis,
                Consistency::Quorum,
            ) => true,
            (_, consistency) => consistency == Consistency::Log && !self.is_external(),
        }
    }

    /// Fails if the system can't be run this way.
    pub fn check(self, transport: Transport) -> anyhow::Result<()> {
        if self.is_external() == (transport == Transport::Own) {
            return Ok(());
        }
        Err(usage(format!(
            "--transport {}: {} brings its own transport",
            transport.name(),
            self.name()
        )))
    }
}

/// How the replicas of a system talk to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// Synod's links: QUIC with mutual TLS
    Quic,
    /// Plaintext TCP, length-delimited, TCP_NODELAY: the best case of a Raft library
    Tcp,
    /// The same TCP with mutual TLS 1.3: as protected as QUIC
    Tls,
    /// What the system brings along
    #[value(skip)]
    Own,
}

impl Transport {
    pub fn name(self) -> &'static str {
        match self {
            Transport::Quic => "quic",
            Transport::Tcp => "tcp",
            Transport::Tls => "tls",
            Transport::Own => "own",
        }
    }

    /// The name, then what it means.
    pub fn describe(self) -> &'static str {
        match self {
            Transport::Quic => "quic, mTLS 1.3",
            Transport::Tcp => "tcp, plaintext",
            Transport::Tls => "tcp, mTLS 1.3",
            Transport::Own => "own, plaintext",
        }
    }
}

/// Of results that do not say it.
pub(crate) fn unknown_transport() -> Word<Transport> {
    Word::from("unknown")
}

/// Older results have the description of a transport, which begins with its name and a comma.
pub(crate) fn transport<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Word<Transport>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let name = text.split(',').next().unwrap_or_default();
    Ok(Word::from(name.trim()))
}

impl Word<Transport> {
    /// With what it means, if this build knows it.
    pub fn describe(&self) -> &str {
        match self.known() {
            Some(transport) => transport.describe(),
            None => self.as_str(),
        }
    }
}

/// What kind of program a system's replicas are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// `synod replica`.
    Product,
    /// A program of `harness/baselines` with the flags and files of `synod replica`.
    Baseline,
    /// Somebody else's server with its own client.
    External,
}
