//! From a plan to a running cluster and back: everything that it runs on is made first and taken away last, here and on
//! hosts.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use synod_cluster::inventory::Inventory;
use synod_cluster::link_filter::Filter;
use synod_engine::ids::ReplicaId;
use synod_network::host::Host;
use synod_network::hosts::Hosts as NetworkHosts;
use synod_process::environment::Environment;
use synod_process::failure::describe;
use synod_process::progress::{Progress, counted};
use synod_records::calibration::calibrated_machine;
use synod_records::environment_file::EnvironmentFile;
use synod_records::host::HostRecord;
use synod_records::names;

use crate::cluster::hosts::{Hosts, read_inventory};
use crate::cluster::{Cluster, Site};
use crate::experiment::Plan;
use crate::fault::Fault;
use crate::layout::Layout;
use crate::links::{Links, RoutedLinks};
use crate::loop_disks::Disks;
use crate::power::PowerDisks;
use crate::supervisor::{Stopped, supervise, supervise_on_hosts};

pub struct Deployment<'a> {
    pub plan: &'a Plan,
    pub layout: &'a Layout,
    /// The clients run in this process, wherever the replicas are, and nothing is measured that a busy disk would spoil.
    pub clients_inside: bool,
    pub progress: &'a Arc<Progress>,
}

/// The hosts could not be reached or prepared, which says nothing about the system that was to run there.
#[derive(Debug, thiserror::Error)]
#[error("the hosts could not be prepared")]
pub struct NotBegun;

/// What was done with a cluster that is gone again.
pub struct Deployed<T> {
    pub done: T,
    /// That the figures are of: the replicas'.
    pub machine: Environment,
    /// Of a run on several machines, each of them.
    pub hosts: Vec<HostRecord>,
    /// What could not be removed from hosts.
    pub left_over: Option<anyhow::Error>,
}

impl<'a> Deployment<'a> {
    /// Starts the cluster, does `work` with it, and ends whatever is left of it.
    pub fn run<T>(
        &self,
        work: impl AsyncFnOnce(&mut Cluster<'a>, &mut Links) -> anyhow::Result<T>,
    ) -> anyhow::Result<Deployed<T>> {
        let deployed = match &self.plan.inventory {
            None => self.run_here(work),
            Some(path) => self.run_on_hosts(path, work),
        };
        self.progress.clear();
        deployed
    }

    fn run_here<T>(
        &self,
        work: impl AsyncFnOnce(&mut Cluster<'a>, &mut Links) -> anyhow::Result<T>,
    ) -> anyhow::Result<Deployed<T>> {
        let Deployment {
            plan,
            layout,
            progress,
            ..
        } = *self;
        let machine = calibrated_machine(&layout.data, &plan.calibrations);
        for caveat in machine.caveats() {
            progress.step(&format!("warning: {caveat}"));
        }
        layout.write_json(
            names::ENVIRONMENT,
            &EnvironmentFile::of_machine(machine.clone()),
        )?;
        // Until everything on them is checked.
        let freezes = plan.faults.iter().any(Fault::freezes_disks);
        let _disks = freezes
            .then(|| Disks::make(layout, plan.loses_power(), progress))
            .transpose()?;
        if !self.clients_inside {
            progress.step("waiting for earlier writes to reach the disk");
            let seconds = u64::from(plan.warmup_s) + u64::from(plan.seconds);
            layout.settle_disk(Duration::from_secs(seconds))?;
        }
        let done = supervise(async {
            // Before the replicas, and so until after them and the check of what they wrote.
            let power = self.power().await?;
            let network = self.network()?;
            // Whatever this thread does from now on comes from there.
            let place = match self.clients_inside {
                true => Host::Client(1),
                false => Host::Observer,
            };
            let _there = network.as_ref().map(|hosts| hosts.visit(place));
            let _there = _there.transpose()?;
            let mut links = match &network {
                Some(hosts) => Links::Routed(RoutedLinks::new(Rc::clone(hosts), ids(layout))),
                None => Links::Plain,
            };
            self.step_starting();
            let site = Site {
                network: network.clone(),
                power,
                ..Site::default()
            };
            let done = match Cluster::start(plan, layout, site).await {
                Ok(mut cluster) => explained(&mut cluster, &mut links, work).await,
                Err(error) => Err(error),
            };
            // If the router has died, the kernel has ended all other processes of the network with it.
            let has_ended = network
                .as_ref()
                .is_some_and(|hosts| hosts.has_router_ended());
            anyhow::ensure!(done.is_ok() || !has_ended, "the router has ended");
            done
        })?;
        Ok(Deployed {
            done,
            machine,
            hosts: Vec::new(),
            left_over: None,
        })
    }

    async fn power(&self) -> anyhow::Result<Option<Rc<PowerDisks>>> {
        let plan = self.plan;
        if !plan.loses_power() {
            return Ok(None);
        }
        self.progress.step(&format!(
            "the replicas write to simulated disks, whose power can fail; seed {}",
            plan.seed
        ));
        let disks = PowerDisks::start(self.layout, plan.seed, plan.skip_syncs.clone()).await?;
        Ok(Some(Rc::new(disks)))
    }

    /// The hosts of the network that was asked for: one for each replica, one for the load, and one for us.
    fn network(&self) -> anyhow::Result<Option<Rc<NetworkHosts>>> {
        let Some(network) = &self.plan.network else {
            return Ok(None);
        };
        let hosts = NetworkHosts::start(network, self.plan.replicas, 1, self.plan.seed)?;
        Ok(Some(Rc::new(hosts)))
    }

    fn run_on_hosts<T>(
        &self,
        path: &Path,
        work: impl AsyncFnOnce(&mut Cluster<'a>, &mut Links) -> anyhow::Result<T>,
    ) -> anyhow::Result<Deployed<T>> {
        let inventory = read_inventory(path, self.plan.replicas, !self.clients_inside)?;
        let wanted = match self.clients_inside {
            true => inventory.hosts_with_replicas(),
            false => inventory.used_hosts(),
        };
        let mut is_prepared = false;
        let supervised = supervise_on_hosts(&inventory, &wanted, async |fleet| {
            let (plan, layout, clients) = (self.plan, self.layout, !self.clients_inside);
            let hosts = Hosts::prepare(plan, layout, &inventory, fleet, clients, self.progress);
            let hosts = Rc::new(hosts.await?);
            is_prepared = true;
            let environment = EnvironmentFile::of_hosts(&hosts.records);
            layout.write_json(names::ENVIRONMENT, &environment.context("there is a host")?)?;
            let mut links = match plan.faults.iter().any(Fault::is_of_links) {
                true => Links::Filtered(self.filter(&inventory, fleet, &hosts).await?),
                false => Links::Plain,
            };
            self.step_starting();
            let site = Site {
                hosts: Some(Rc::clone(&hosts)),
                ..Site::default()
            };
            let mut cluster = Cluster::start(plan, layout, site).await?;
            let done = explained(&mut cluster, &mut links, work).await;
            if done.is_err() && self.clients_inside {
                self.progress.step("fetching what the disks have");
                if let Err(error) = cluster.rescue(self.progress).await {
                    self.progress
                        .step(&format!("warning: {}", describe(&error)));
                }
            }
            Ok((done?, hosts.records.clone()))
        });
        let supervised =
            supervised.map_err(|error| match is_prepared || error.is::<Stopped>() {
                true => error,
                false => error.context(NotBegun),
            })?;
        let (done, hosts) = supervised.done;
        let first = hosts.first().context("there is a host")?;
        Ok(Deployed {
            done,
            machine: first.facts.environment.clone(),
            hosts,
            left_over: supervised.left_over,
        })
    }

    async fn filter(
        &self,
        inventory: &Inventory,
        fleet: &synod_cluster::fleet::Fleet,
        hosts: &Hosts,
    ) -> anyhow::Result<Filter> {
        let placed = hosts
            .replicas
            .values()
            .map(|on_host| on_host.placed.clone());
        let placed: Vec<_> = placed.collect();
        Filter::make(fleet, inventory, &placed, &self.plan.name).await
    }

    fn step_starting(&self) {
        let replicas = counted(u64::from(self.plan.replicas), "replica");
        let system = self.plan.subject.label();
        self.progress
            .step(&format!("starting {replicas} of {system}"));
    }
}

/// Does `work`. If it fails, a member that has died is the reason.
async fn explained<'a, T>(
    cluster: &mut Cluster<'a>,
    links: &mut Links,
    work: impl AsyncFnOnce(&mut Cluster<'a>, &mut Links) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    match work(cluster, links).await {
        Ok(done) => Ok(done),
        Err(error) => Err(cluster.cause(error).await),
    }
}

fn ids(layout: &Layout) -> Vec<ReplicaId> {
    layout.addresses.iter().map(|(id, _)| *id).collect()
}
