//! A client of a load: of a cluster, over the transport that the replicas use among each other, or of another server.

use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use synod_engine::ids::{CommandNumber, SessionId};
use synod_engine::random::SplitMix64;
use synod_engine::wire::client::{LENGTH_BYTES, REQUEST_HEADER_BYTES};
use synod_node::certificates::parse_cluster;
use synod_node::client_file::{self, client_config};
use synod_process::failure::usage;
use synod_process::random::random_u64;
use synod_records::load_file::{ClusterTarget, Load, LoadFile, Target};
use synod_records::system::Transport;
use synod_transport::client::{Arrived, OUTSTANDING_BYTES_MAX, REQUEST_BYTES_MAX};
use synod_transport::{Client, ClientCounters, Role};

use crate::redis::RedisClient;
use crate::security::Security;
use crate::stream_client::{StreamClient, StreamClientConfig};

/// Open loop: commands in flight per client, as far as their bytes allow. Reaching it means that the system does
/// not hold the rate.
const OPEN_OUTSTANDING_MAX: u32 = 65_536;
/// And over all clients: what is in flight when a system is overloaded is what admitted commands wait for.
const OPEN_BYTES_MAX: usize = OUTSTANDING_BYTES_MAX;

pub enum LoadClient {
    /// Synod's client library.
    Quic(Client),
    Tcp(StreamClient),
    Redis(RedisClient),
}

impl LoadClient {
    pub async fn connect(file: &LoadFile, index: u32) -> anyhow::Result<LoadClient> {
        let deadline = Duration::from_millis(file.deadline_ms);
        match &file.target {
            Target::Cluster(target) => LoadClient::of_cluster(file, target, index, deadline).await,
            Target::Redis(target) => {
                // What was there before cannot be told from what this load writes.
                let keeps_books = !file.standing;
                let client =
                    RedisClient::connect(target, deadline, outstanding_max(file), keeps_books);
                Ok(LoadClient::Redis(client.await?))
            }
        }
    }

    async fn of_cluster(
        file: &LoadFile,
        target: &ClusterTarget,
        index: u32,
        deadline: Duration,
    ) -> anyhow::Result<LoadClient> {
        let (outstanding_max, seed) = (outstanding_max(file), seed(file, index));
        let cluster = parse_cluster(&target.cluster).map_err(usage)?;
        let identity = target.certificates.load()?;
        let security = match target.transport {
            Some(Transport::Tcp) => Some(Security::Plaintext),
            Some(Transport::Tls) => Some(Security::tls(&identity, Role::Client)?),
            Some(Transport::Quic | Transport::Own) | None => None,
        };
        let mix = file.mix.unwrap_or_default();
        let reads = mix.consistency.read_mode().unwrap_or_default();
        // A run raises the limits of its replicas for commands that need it.
        let request_bytes_max = REQUEST_BYTES_MAX
            .max(REQUEST_HEADER_BYTES + LENGTH_BYTES + file.payload_bytes as usize);
        let Some(security) = security else {
            let replicas = client_file::replicas(&target.replicas)?;
            let mut config = client_config(cluster, replicas, identity)?;
            config.deadline = deadline;
            config.outstanding_max = outstanding_max;
            config.request_bytes_max = request_bytes_max;
            config.seed = seed;
            config.reads = reads;
            if let Some(mtu_max) = target.mtu_max {
                config.mtu_max = mtu_max;
            }
            return Ok(LoadClient::Quic(Client::connect(config).await?));
        };
        let mut replicas = Vec::new();
        for (id, address) in &target.replicas {
            let address = address
                .socket()
                .context("over TCP, replicas have addresses")?;
            replicas.push((client_file::replica_id(id)?, address));
        }
        let config = StreamClientConfig {
            cluster,
            replicas,
            security,
            deadline,
            outstanding_max,
            request_bytes_max,
            token: random_u64().context("no token")?,
            reads,
        };
        Ok(LoadClient::Tcp(StreamClient::connect(config).await?))
    }

    /// Another session over connections of its own that begin at the same socket, if this client has one to share.
    pub fn beside(&self) -> Option<impl Future<Output = anyhow::Result<LoadClient>> + use<>> {
        let LoadClient::Quic(client) = self else {
            return None;
        };
        let beside = client.connect_beside();
        Some(async move { Ok(LoadClient::Quic(beside.await?)) })
    }

    /// Another session over the connections of this client, if it can share them.
    pub fn another(&self) -> Option<impl Future<Output = anyhow::Result<LoadClient>> + use<>> {
        let LoadClient::Quic(client) = self else {
            return None;
        };
        let another = client.connect_another();
        Some(async move { Ok(LoadClient::Quic(another.await?)) })
    }

    pub fn submit(&self, commands: Bytes, count: u32) -> anyhow::Result<CommandNumber> {
        match self {
            LoadClient::Quic(client) => Ok(client.submit(commands, count)?),
            LoadClient::Tcp(client) => client.submit(commands, count),
            LoadClient::Redis(client) => client.submit(commands, count),
        }
    }

    /// The same, but the client is told as soon as every replica holds the commands.
    pub fn submit_replicated(&self, commands: Bytes, count: u32) -> anyhow::Result<CommandNumber> {
        match self {
            LoadClient::Quic(client) => Ok(client.submit_replicated(commands, count)?),
            LoadClient::Tcp(_) | LoadClient::Redis(_) => {
                anyhow::bail!(
                    "only clients over QUIC are told that all replicas hold their commands"
                )
            }
        }
    }

    /// How many commands the client can send now. The rule is the same whatever the transport, or an overloaded system would
    /// look better over one of them.
    pub fn room(&self) -> u32 {
        match self {
            LoadClient::Quic(client) => client.room(),
            LoadClient::Tcp(client) => client.room(),
            LoadClient::Redis(client) => client.room(),
        }
    }

    pub fn submit_queries(&self, queries: Bytes, count: u32) -> anyhow::Result<CommandNumber> {
        match self {
            LoadClient::Quic(client) => Ok(client.submit_queries(queries, count)?),
            LoadClient::Tcp(client) => client.submit_queries(queries, count),
            LoadClient::Redis(client) => client.submit_queries(queries, count),
        }
    }

    /// The next replies or answers.
    pub async fn arrived(&self) -> anyhow::Result<Arrived> {
        match self {
            LoadClient::Quic(client) => Ok(client.arrived().await?),
            LoadClient::Tcp(client) => client.arrived().await,
            LoadClient::Redis(client) => client.arrived().await,
        }
    }

    pub fn session(&self) -> Option<SessionId> {
        match self {
            LoadClient::Quic(client) => client.session(),
            LoadClient::Tcp(client) => client.session(),
            LoadClient::Redis(_) => None,
        }
    }

    pub fn counters(&self) -> ClientCounters {
        match self {
            LoadClient::Quic(client) => client.counters(),
            LoadClient::Tcp(client) => client.counters(),
            LoadClient::Redis(client) => client.counters(),
        }
    }

    pub async fn close(self) {
        match self {
            LoadClient::Quic(client) => client.close().await,
            LoadClient::Tcp(client) => client.close().await,
            LoadClient::Redis(client) => drop(client),
        }
    }

    /// By key, the number of its last write that was acknowledged, of a client that keeps such books.
    pub fn written(&self) -> Option<Vec<u64>> {
        match self {
            LoadClient::Redis(client) => client.written(),
            LoadClient::Quic(_) | LoadClient::Tcp(_) => None,
        }
    }
}

/// Different for each client.
pub fn seed(file: &LoadFile, index: u32) -> u64 {
    SplitMix64::new(file.seed.wrapping_add(u64::from(index))).next_u64()
}

/// The commands that a client may have in flight.
pub fn outstanding_max(file: &LoadFile) -> u32 {
    let command_bytes = file.payload_bytes as usize + LENGTH_BYTES;
    let own_bytes = OPEN_BYTES_MAX / file.clients as usize;
    let of_open_loop = OPEN_OUTSTANDING_MAX.min((own_bytes / command_bytes).max(1) as u32);
    let Load::Closed {
        outstanding,
        clients,
        greedy,
        ..
    } = file.load
    else {
        return of_open_loop;
    };
    let share = outstanding.div_ceil(clients).max(greedy.unwrap_or(0));
    match file.replicated {
        // Of commands that are acknowledged early, many more have no reply yet.
        true => share.max(of_open_loop),
        false => share,
    }
}
