//! The replicas of a running cluster, asked from outside how far they are.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use synod_engine::metrics::Readings;
use synod_experiment::cluster::counters::Status;
use synod_experiment::cluster::observer::leader_of;
use synod_node::certificates::parse_cluster;
use synod_node::client_file::{client_config, replicas};
use synod_node::metrics;
use synod_process::toml_file;
use synod_records::load_file::{LoadFile, Target};
use synod_transport::Client;

/// Statuses may be this late on a loaded machine.
const STATUS_MAX: Duration = Duration::from_secs(5);

pub struct Watched {
    client: Client,
    pub ids: Vec<ReplicaId>,
}

impl Watched {
    /// Goes by the configuration that the load was given. Needs the runtime that it is used on.
    pub fn of_load(load_file: &Path) -> anyhow::Result<Watched> {
        let file: LoadFile = toml_file::read(load_file)?;
        let Target::Cluster(target) = file.target else {
            anyhow::bail!("{}: the load of no cluster", load_file.display());
        };
        let cluster = parse_cluster(&target.cluster).map_err(anyhow::Error::msg)?;
        let addresses = replicas(&target.replicas)?;
        let ids = addresses.iter().map(|(id, _)| *id).collect();
        let mut config = client_config(cluster, addresses, target.certificates.load()?)?;
        config.deadline = STATUS_MAX;
        Ok(Watched {
            client: Client::observe(config)?,
            ids,
        })
    }

    pub async fn leader(&self) -> anyhow::Result<Option<ReplicaId>> {
        let mut statuses = BTreeMap::new();
        for id in &self.ids {
            statuses.insert(*id, self.status(*id).await?);
        }
        Ok(leader_of(&statuses))
    }

    /// Commands that the leader has applied since it started. A query counts like a command, as it does in throughput, whichever
    /// replica has answered it.
    pub async fn commands(&self, leader: ReplicaId) -> anyhow::Result<u64> {
        let mut commands = 0;
        for id in &self.ids {
            let readings = self.readings(*id).await?;
            commands += readings.get(metrics::QUERIES_ANSWERED).unwrap_or(0);
            if *id == leader {
                let applied = readings.get(metrics::APPLIED_COMMANDS);
                commands +=
                    applied.context("the leader does not tell how many commands it applied")?;
            }
        }
        Ok(commands)
    }

    /// What `replica` reports.
    pub async fn readings(&self, replica: ReplicaId) -> anyhow::Result<Readings> {
        Ok(self.status(replica).await?.metrics)
    }

    pub async fn close(self) {
        self.client.close().await;
    }

    async fn status(&self, replica: ReplicaId) -> anyhow::Result<Status> {
        Ok(self.client.status(replica).await?)
    }
}
