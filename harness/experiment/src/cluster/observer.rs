//! Asks the members of a cluster how they are, whoever starts or stops them meanwhile.

use std::collections::BTreeMap;
use std::rc::Rc;

use anyhow::Context;
use synod_cluster::fleet::{all, each};
use synod_engine::ids::ReplicaId;
use synod_transport::Client;

use super::counters::Status;
use super::place::OnHost;
use crate::system::adapter::Adapter;

#[derive(Clone)]
pub enum Observer {
    /// Replicas here, by their own protocol.
    Client(Rc<Client>),
    /// Replicas on hosts: each host asks its own, so that they need not be reached by anything but ssh from here.
    Agents(Rc<BTreeMap<ReplicaId, OnHost>>),
    /// Servers of another project, which tell who leads and nothing else.
    Adapter {
        adapter: Adapter,
        addresses: String,
        ids: Vec<ReplicaId>,
    },
}

impl Observer {
    /// What `up`, which run, report.
    pub async fn statuses(&self, up: &[ReplicaId]) -> anyhow::Result<BTreeMap<ReplicaId, Status>> {
        match self {
            Observer::Client(client) => {
                let mut statuses = BTreeMap::new();
                for id in up {
                    statuses.insert(*id, client.status(*id).await?);
                }
                Ok(statuses)
            }
            Observer::Agents(replicas) => {
                let asked = replicas.iter().filter(|(id, _)| up.contains(id));
                let asked = asked.map(|(_, on_host)| on_host.clone()).collect();
                let states = each(asked, |OnHost { placed, agent }| async move {
                    let state = placed.state(&agent).await?;
                    if let Some(problem) = placed.problem(&state) {
                        anyhow::bail!(problem);
                    }
                    let status = state.status.context("a running replica has a status")?;
                    Ok((placed.id, status.into()))
                });
                Ok(all(states.await)?.into_iter().collect())
            }
            Observer::Adapter { .. } => Ok(up.iter().map(|id| (*id, Status::default())).collect()),
        }
    }

    /// The leader, if there is one at the moment among `up`, which run. Fails if one of them does not answer.
    pub async fn leader(&self, up: &[ReplicaId]) -> anyhow::Result<Option<ReplicaId>> {
        let Observer::Adapter {
            adapter,
            addresses,
            ids,
        } = self
        else {
            return Ok(leader_of(&self.statuses(up).await?));
        };
        let answer = adapter.ask("leader", &["--addresses", addresses]).await?;
        // Its place among the addresses, from 1.
        let index = answer
            .parse()
            .ok()
            .and_then(|place: usize| place.checked_sub(1));
        Ok(index.and_then(|index| ids.get(index)).copied())
    }
}

/// The leader of the highest ballot, if a replica says that it leads.
pub fn leader_of(statuses: &BTreeMap<ReplicaId, Status>) -> Option<ReplicaId> {
    statuses
        .iter()
        .filter(|(_, status)| status.leading)
        .max_by_key(|(_, status)| status.ballot)
        .map(|(id, _)| *id)
}
