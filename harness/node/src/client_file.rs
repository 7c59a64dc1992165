//! `client.toml`: where a cluster is, and which certificate to use.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_engine::wire::client::ReadMode;
use synod_process::failure::usage;
use synod_process::random::random_u64;
use synod_process::toml_file;
use synod_transport::client::REQUEST_BYTES_MAX;
use synod_transport::{Address, ClientConfig, Identity, Resolver, mtu_of_paths};

use crate::certificates::{Certificates, parse_cluster};
use crate::error::Error;

#[doc(hidden)]
pub const DEADLINE_MS_DEFAULT: u64 = 10_000;
/// Commands in flight of a client that says nothing about it.
const OUTSTANDING_MAX_DEFAULT: u32 = 1_024;

/// The contents of a `client.toml`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientFile {
    /// The id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The deadline for each command in milliseconds; 10,000 if it is left out.
    pub deadline_ms: Option<u64>,
    /// Every replica of the cluster, by id.
    pub replicas: BTreeMap<String, Address>,
    /// The certificate and key of this client, and the CA of the cluster.
    pub certificates: Certificates,
}

impl ClientFile {
    /// Reads a file. Relative paths in it start at its directory.
    pub fn read(path: impl AsRef<Path>) -> Result<ClientFile, Error> {
        ClientFile::load(path.as_ref()).map_err(|error| Error::of(&error))
    }

    /// What [`Client::connect`](crate::Client::connect) takes. Each call is for another client.
    pub fn config(&self) -> Result<ClientConfig, Error> {
        self.resolve().map_err(|error| Error::of(&error))
    }

    #[doc(hidden)]
    pub fn load(path: &Path) -> anyhow::Result<ClientFile> {
        let mut file: ClientFile = toml_file::read(path)?;
        file.certificates = file.certificates.relative_to(path);
        Ok(file)
    }

    #[doc(hidden)]
    pub fn resolve(&self) -> anyhow::Result<ClientConfig> {
        let deadline_ms = self.deadline_ms.unwrap_or(DEADLINE_MS_DEFAULT);
        if deadline_ms == 0 {
            return Err(usage(
                "deadline_ms = 0: must be at least 1, or no command is ever answered in time",
            ));
        }
        let cluster = parse_cluster(&self.cluster).map_err(usage)?;
        let replicas = replicas(&self.replicas)?;
        let mut config = client_config(cluster, replicas, self.certificates.load()?)?;
        config.deadline = Duration::from_millis(deadline_ms);
        Ok(config)
    }
}

/// `{"1" = "127.0.0.1:7001", …}` as ids and addresses, in order.
#[doc(hidden)]
pub fn replicas<A: Clone + Into<Address>>(
    table: &BTreeMap<String, A>,
) -> anyhow::Result<Vec<(ReplicaId, Address)>> {
    let mut replicas = Vec::new();
    for (id, address) in table {
        replicas.push((replica_id(id)?, address.clone().into()));
    }
    replicas.sort_by_key(|(id, _)| *id);
    Ok(replicas)
}

/// For a file of those that may name hosts.
#[doc(hidden)]
pub fn addressed(table: &BTreeMap<String, SocketAddr>) -> BTreeMap<String, Address> {
    let each = table.iter();
    each.map(|(id, address)| (id.clone(), (*address).into()))
        .collect()
}

#[doc(hidden)]
pub fn replica_id(text: &str) -> anyhow::Result<ReplicaId> {
    match text.parse::<u8>() {
        Ok(id) if (1..=synod_engine::ids::REPLICAS_MAX).contains(&id) => Ok(ReplicaId(id)),
        Ok(_) | Err(_) => Err(usage(format!(
            "`{text}` is not a replica id, which is a number from 1 to {}",
            synod_engine::ids::REPLICAS_MAX
        ))),
    }
}

/// A client of its own: its token is random, because no two clients may share one.
#[doc(hidden)]
pub fn client_config<A: Into<Address>>(
    cluster: ClusterId,
    replicas: Vec<(ReplicaId, A)>,
    identity: Identity,
) -> anyhow::Result<ClientConfig> {
    let each = replicas.into_iter();
    let replicas: Vec<_> = each.map(|(id, at)| (id, at.into())).collect();
    // Where a name leads is not known yet.
    let known = replicas.iter().filter_map(|(_, at)| at.socket());
    Ok(ClientConfig {
        cluster,
        mtu_max: mtu_of_paths(known),
        replicas,
        resolver: Resolver::default(),
        identity,
        deadline: Duration::from_millis(DEADLINE_MS_DEFAULT),
        reads: ReadMode::default(),
        outstanding_max: OUTSTANDING_MAX_DEFAULT,
        request_bytes_max: REQUEST_BYTES_MAX,
        seed: random_u64()?,
    })
}
