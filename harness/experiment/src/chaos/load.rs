//! The load and the faults at the same time, from the first operation to the calm at the end.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use synod_engine::ids::ReplicaSet;
use synod_node::client_file::client_config;
use synod_process::progress::{Progress, counted};
use synod_transport::Client;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::client::{ClientTotals, LoadClient};
use super::monitor::{self, ANSWER_MAX};
use super::plan::ChaosPlan;
use super::shared::Shared;
use super::status_flood;
use crate::cluster::Cluster;
use crate::cluster::standing::Standings;
use crate::injection::{Chaos, Injector};
use crate::layout::Layout;
use crate::links::Links;

/// A replica that is ready answers within this time.
const REACHED_MAX: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(50);

/// What every part of a run knows.
pub struct Context<'a> {
    pub chaos: &'a ChaosPlan,
    pub layout: &'a Layout,
    pub progress: &'a Arc<Progress>,
    pub shared: Rc<Shared>,
}

/// A cluster whose load is over, and in which all replicas have applied the same.
pub struct Settled {
    pub backend: String,
    pub standings: Standings,
    /// See [`Cluster::damaged`].
    pub damaged: ReplicaSet,
    pub clients: Vec<ClientTotals>,
    /// Replicas that did not recover, or did not stop cleanly.
    pub complaints: Vec<String>,
}

impl Context<'_> {
    /// Leaves the replicas stopped, and their WALs here.
    pub async fn run_under_faults(
        &self,
        cluster: &mut Cluster<'_>,
        links: &mut Links,
    ) -> anyhow::Result<Settled> {
        if self.chaos.plan.inventory.is_some() {
            self.reach_replicas().await?;
        }
        let progress = self.progress;
        let leader = cluster.wait_for_leader().await?;
        progress.step(&format!(
            "replica {} leads; {}, {} s, {}",
            leader.0,
            counted(u64::from(self.chaos.plan.load.clients()), "client"),
            self.chaos.plan.seconds,
            counted(self.chaos.plan.faults.len() as u64, "fault")
        ));
        self.shared.begin(leader);
        let clients = self.load(cluster, links).await?;
        progress.step("the load has ended; waiting until all replicas have applied the same slots");
        let without_vote = cluster.expect_votes().await?;
        let standings = cluster.settle().await?;
        let mut complaints = cluster.stop().await?;
        complaints.extend(without_vote);
        cluster.fetch(progress).await?;
        Ok(Settled {
            backend: cluster.backend.clone(),
            standings,
            damaged: cluster.damaged,
            clients,
            complaints,
        })
    }

    async fn load(
        &self,
        cluster: &mut Cluster<'_>,
        links: &mut Links,
    ) -> anyhow::Result<Vec<ClientTotals>> {
        let (shared, layout) = (&*self.shared, self.layout);
        let observer = Rc::new(self.observer()?);
        let clients = self.start_clients()?;
        let identity = layout.certificates("client").load()?;
        let asking = client_config(layout.cluster, layout.addresses.clone(), identity)?;
        let faults = async {
            let injector = Injector {
                start: shared.start.get(),
                seed: self.chaos.plan.seed,
                progress: self.progress,
                reports: &shared.reports,
                chaos: Some(Chaos {
                    calm_from_ms: self.chaos.schedule.calm_from_ms,
                    leader: &shared.leader,
                }),
            };
            let faults = &self.chaos.plan.faults;
            injector.inject(faults, cluster, links, None).await?;
            while !shared.over() {
                cluster.check().await?;
                sleep(POLL).await;
            }
            anyhow::Ok(())
        };
        let questions = async { anyhow::Ok(status_flood::run(asking, shared).await) };
        let replicas = self.chaos.plan.replicas;
        let (clients, questions) = tokio::select! {
            // The clients may wait for a last reply after everything else.
            done = async {
                let ((), clients, questions) = tokio::try_join!(faults, totals(clients), questions)?;
                anyhow::Ok((clients, questions))
            } => done?,
            () = monitor::follow(observer, replicas, shared) => unreachable!("it follows for ever"),
            () = monitor::report(shared, self.progress) => unreachable!("it reports for ever"),
        };
        anyhow::ensure!(
            questions > 0,
            "no replica took a connection for questions about its status"
        );
        self.progress.step(&format!(
            "{} about the status asked beside the load",
            counted(questions, "question")
        ));
        Ok(clients)
    }

    /// A client that only asks how replicas are.
    fn observer(&self) -> anyhow::Result<Client> {
        let layout = self.layout;
        let identity = layout.certificates("client").load()?;
        let mut config = client_config(layout.cluster, layout.addresses.clone(), identity)?;
        config.deadline = ANSWER_MAX;
        Ok(Client::observe(config)?)
    }

    /// The clients share one history, and so need a `LocalSet`.
    fn start_clients(&self) -> anyhow::Result<JoinSet<anyhow::Result<ClientTotals>>> {
        let layout = self.layout;
        let identity = layout.certificates("client").load()?;
        let mut clients = JoinSet::new();
        for index in 0..self.chaos.plan.load.clients() {
            let identity = identity.clone();
            let config = client_config(layout.cluster, layout.addresses.clone(), identity)?;
            let (seed, shared) = (self.chaos.plan.seed, Rc::clone(&self.shared));
            clients.spawn_local(LoadClient::new(index, config, seed, shared).run());
        }
        Ok(clients)
    }

    /// The clients are in this process: fails unless every replica answers it.
    async fn reach_replicas(&self) -> anyhow::Result<()> {
        let client = self.observer()?;
        for (id, address) in &self.layout.addresses {
            let since = Instant::now();
            while let Err(error) = client.status(*id).await {
                anyhow::ensure!(
                    since.elapsed() < REACHED_MAX,
                    "replica {} at {address} does not answer here ({error}): the clients of `synod chaos` run on this \
                     machine; start it where UDP gets to the hosts' addresses, such as on one of them",
                    id.0
                );
                sleep(POLL).await;
            }
        }
        client.close().await;
        Ok(())
    }
}

async fn totals(
    mut clients: JoinSet<anyhow::Result<ClientTotals>>,
) -> anyhow::Result<Vec<ClientTotals>> {
    let mut totals = Vec::new();
    while let Some(one) = clients.join_next().await {
        totals.push(one.context("a client panicked")??);
    }
    Ok(totals)
}
