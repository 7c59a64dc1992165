//! The systems that can take part, and what is known of each before it runs.

use clap::ValueEnum;
use serde::Serialize;

/// Before the id in a server's name, where a system has names.
pub const SERVER_NAME: &str = "server-";
/// As many as a request of Synod's client has commands.
pub const TRANSACTION_PUTS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    Etcd,
    /// etcd with timers that notice a silent leader as soon as Synod's.
    EtcdTuned,
    /// etcd with clients that put many writes into a transaction.
    EtcdBatched,
    Zookeeper,
    /// JetStream that syncs before it acknowledges.
    Nats,
    /// JetStream as it comes: acknowledges from the page cache.
    NatsDefault,
    /// One server that syncs before it acknowledges, and replicates nothing.
    Redis,
}

impl System {
    /// As on the command line and in every output.
    pub fn name(self) -> &'static str {
        match self {
            System::Etcd => "etcd",
            System::EtcdTuned => "etcd-tuned",
            System::EtcdBatched => "etcd-batched",
            System::Zookeeper => "zookeeper",
            System::Nats => "nats",
            System::NatsDefault => "nats-default",
            System::Redis => "redis",
        }
    }

    /// The Debian package that has the server.
    pub fn package(self) -> &'static str {
        match self {
            System::Etcd | System::EtcdTuned | System::EtcdBatched => "etcd-server",
            System::Zookeeper => "zookeeper",
            System::Nats | System::NatsDefault => "nats-server",
            System::Redis => "redis-server",
        }
    }

    /// Whether an acknowledgement means that a quorum has synced, or the only server.
    pub fn durable(self) -> bool {
        self != System::NatsDefault
    }

    /// Connections of a load that is told none: a few, as its users would have (see README.md).
    pub fn clients_default(self) -> u32 {
        match self {
            System::Etcd | System::EtcdTuned | System::EtcdBatched => 3,
            System::Zookeeper => 6,
            System::Nats | System::NatsDefault => 3,
            System::Redis => 4,
        }
    }

    /// The client library and its release line, as pinned in Cargo.toml.
    pub fn client(self) -> &'static str {
        match self {
            System::Etcd | System::EtcdTuned | System::EtcdBatched => "etcd-client 0.21",
            System::Zookeeper => "zookeeper-client 0.11",
            System::Nats | System::NatsDefault => "async-nats 0.51",
            System::Redis => "Synod's own client of Redis",
        }
    }
}
