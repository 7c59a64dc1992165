//! The files of a cluster on one machine, for trying things out and for tests.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use synod_engine::ids::{REPLICAS_MAX, ReplicaId};
use synod_process::failure::usage;
use synod_process::{ports, toml_file};
use synod_transport::{AuthorityKey, make_certificates};

use crate::certificates::{Certificates, draw_cluster};
use crate::choices::{BackendChoice, DurabilityChoice};
use crate::client_file::{ClientFile, addressed};
use crate::error::Error;
use crate::replica_file::{
    LimitsTable, MetricsTable, ReplicaFile, StorageTable, TimersTable, TransportTable,
};

/// Creates the files of a new cluster in `directory`: `replica-1.toml` and so on, `client.toml`, and their certificates
/// in `certs`. The replicas listen on free ports of 127.0.0.1. Nothing is overwritten.
///
/// For several machines, create the certificates with `synod certs`, and write the other files by hand.
pub fn create_local_cluster(directory: impl AsRef<Path>, replicas: u8) -> Result<(), Error> {
    create(directory.as_ref(), replicas).map_err(|error| Error::of(&error))
}

fn create(directory: &Path, replicas: u8) -> anyhow::Result<()> {
    if !(1..=REPLICAS_MAX).contains(&replicas) {
        return Err(usage(format!(
            "a cluster of {replicas} replicas: it has 1 to {REPLICAS_MAX}"
        )));
    }
    let ids: Vec<ReplicaId> = (1..=replicas).map(ReplicaId).collect();
    let cluster = draw_cluster()?;
    // The first that fails if the files of a cluster are there already.
    let certificates = directory.join("certs");
    make_certificates(&certificates, cluster, &ids, AuthorityKey::Kept).map_err(usage)?;
    let ports = ports::free(ids.len())?.into_iter();
    let addresses = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let table: BTreeMap<String, SocketAddr> = ids
        .iter()
        .map(|id| id.0.to_string())
        .zip(addresses)
        .collect();
    for id in ids {
        let name = format!("replica-{}", id.0);
        let file = ReplicaFile {
            cluster: cluster.to_string(),
            replica: id.0,
            listen: table[&id.0.to_string()],
            data: format!("data-{}", id.0).into(),
            state_machine: None,
            durability: DurabilityChoice::Sync,
            backend: BackendChoice::Auto,
            mtu_max: None,
            idle_spin_us: None,
            busy_poll: None,
            preferred_leader: None,
            // Different for each replica, so that their back-offs are.
            seed: u64::from(id.0),
            founders: None,
            peers: addressed(&table),
            certificates: certificates_of(&name),
            timers: TimersTable::default(),
            limits: LimitsTable::default(),
            storage: StorageTable::default(),
            transport: TransportTable::default(),
            metrics: MetricsTable::default(),
        };
        toml_file::write(&directory.join(format!("{name}.toml")), &file)?;
    }
    let client = ClientFile {
        cluster: cluster.to_string(),
        deadline_ms: None,
        replicas: addressed(&table),
        certificates: certificates_of("client"),
    };
    toml_file::write(&directory.join("client.toml"), &client)
}

/// Paths count from the folder of the file.
fn certificates_of(name: &str) -> Certificates {
    let directory = Path::new("certs");
    Certificates {
        ca: directory.join("ca.pem"),
        cert: directory.join(format!("{name}.pem")),
        key: directory.join(format!("{name}.key")),
        revoked: None,
    }
}
