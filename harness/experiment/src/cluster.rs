//! The cluster under test. What its members run is [`software`]'s to say, where they run is [`place`]'s: whatever is done to
//! a cluster is done here once, for replicas and foreign servers, on this machine and on hosts.

pub mod conclusion;
pub mod counters;
mod full_disk;
mod host_files;
pub mod hosts;
mod load_events;
mod load_process;
mod loads;
mod members;
mod merge;
pub mod observer;
pub mod place;
mod several_loads;
mod software;
pub mod standing;
mod transfer;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::process::Signal;
use synod_cluster::agent::protocol::Stopped;
use synod_cluster::fleet::{all, each};
use synod_engine::ids::{ReplicaId, ReplicaSet};
use synod_network::host::Host;
use synod_network::hosts::Hosts as NetworkHosts;
use synod_node::client_file::client_config;
use synod_process::failure::describe;
use synod_process::progress::Progress;
use synod_records::power_cut::Loss;
use synod_transport::Client;

use crate::experiment::Plan;
use crate::fault::Fault;
use crate::layout::Layout;
use crate::loop_disks;
use crate::power::PowerDisks;
use crate::process::Process;
use counters::{Status, of_process};
use hosts::Hosts;
use observer::Observer;
use place::{Killed, Place, Running};
use software::{Software, adapter};

pub use load_events::LoadEvents;
pub use load_process::{EXIT_MAX, LoadProcess, Position, show};

/// A replica that recovers a long WAL takes its time.
const READY_MAX: Duration = Duration::from_secs(60);
/// Replies may be this late while a machine is fully loaded.
const STATUS_MAX: Duration = Duration::from_secs(5);
/// How long the removal of the data waits for killed replicas.
const KILLED_MAX: Duration = Duration::from_secs(5);

/// Members that run and were not stopped, so that they can be asked.
pub type Up = Rc<RefCell<BTreeSet<ReplicaId>>>;

/// What a cluster stands on, beside the disks and the loopback interface of this machine.
#[derive(Default)]
pub struct Site {
    /// Other machines.
    pub hosts: Option<Rc<Hosts>>,
    /// A network on this machine, with a host for each process.
    pub network: Option<Rc<NetworkHosts>>,
    /// What the replicas write to, if its power may fail. Its owner keeps it until all is checked.
    pub power: Option<Rc<PowerDisks>>,
}

/// A running cluster, each member a process of its own. Dropping it kills them.
pub struct Cluster<'a> {
    pub plan: &'a Plan,
    pub layout: &'a Layout,
    software: Software,
    site: Site,
    members: BTreeMap<ReplicaId, Running>,
    /// Members whose disks take nothing.
    frozen: RefCell<BTreeSet<ReplicaId>>,
    /// Members in whose present WALs a fault has made a record unreadable.
    pub damaged: ReplicaSet,
    pub up: Up,
    pub observer: Observer,
    /// How the log is written, as far as the system tells.
    pub backend: String,
}

impl Drop for Cluster<'_> {
    /// The data goes right after this. A replica that is still dying could make a file in a folder that is being removed, or keep a
    /// simulated disk from being unmounted.
    fn drop(&mut self) {
        // Nothing ends while it writes to a frozen disk.
        if self.plan.faults.iter().any(Fault::freezes_disks) {
            for id in self.ids() {
                // It fails where nothing is frozen.
                let _ = self.freeze(&[id], false);
            }
        }
        for running in self.members.values() {
            // All at once, because one may wait for its disk. It fails for those that have ended.
            let _ = running.process.kill();
        }
        let deadline = Instant::now() + KILLED_MAX;
        for running in self.members.values_mut() {
            running.process.reap_blocking(deadline);
        }
    }
}

impl<'a> Cluster<'a> {
    /// Starts every member with new data and waits until all are ready.
    pub async fn start(
        plan: &'a Plan,
        layout: &'a Layout,
        site: Site,
    ) -> anyhow::Result<Cluster<'a>> {
        let software = Software::prepare(plan, layout, &site).await?;
        let mut cluster = Cluster {
            plan,
            layout,
            observer: observer(plan, layout, site.hosts.as_deref(), &software)?,
            software,
            site,
            members: BTreeMap::new(),
            frozen: RefCell::default(),
            damaged: ReplicaSet::EMPTY,
            up: Up::default(),
            backend: "its own".into(),
        };
        let ids: Vec<ReplicaId> = layout.addresses.iter().map(|(id, _)| *id).collect();
        for id in &ids {
            cluster.start_process(*id, &["--init"])?;
        }
        cluster.wait_ready(&ids).await?;
        Ok(cluster)
    }

    fn place(&self, id: ReplicaId) -> anyhow::Result<Place> {
        let Some(hosts) = &self.site.hosts else {
            return Ok(Place::Here);
        };
        let on_host = hosts.replicas.get(&id);
        let on_host = on_host.with_context(|| format!("replica {} has no host", id.0))?;
        Ok(Place::Host(on_host.clone()))
    }

    fn start_process(&mut self, id: ReplicaId, flags: &[&str]) -> anyhow::Result<()> {
        let place = self.place(id)?;
        let (plan, layout, hosts) = (self.plan, self.layout, self.site.hosts.as_deref());
        let program = self
            .software
            .program(plan, layout, hosts, (id, &place), flags)?;
        let log = layout.replica_log(id);
        let running = self.on(Host::Replica(id.0), || place.start(&program, &log))?;
        self.members.insert(id, running);
        self.up.borrow_mut().insert(id);
        Ok(())
    }

    /// Does `start` where the processes that it starts are on a host of the network, if there is one.
    fn on<T: Send>(
        &self,
        host: Host,
        start: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        let Some(network) = &self.site.network else {
            return start();
        };
        // The runtime hears of the ends of processes, whoever starts them.
        let runtime = tokio::runtime::Handle::current();
        network.on(host, || {
            let _entered = runtime.enter();
            start()
        })?
    }

    /// Replicas say that they are ready; servers are when the cluster serves a write.
    async fn wait_ready(&mut self, ids: &[ReplicaId]) -> anyhow::Result<()> {
        if let Observer::Adapter {
            adapter, addresses, ..
        } = &self.observer
        {
            let seconds = READY_MAX.as_secs().to_string();
            let flags = ["--addresses", addresses, "--seconds", &seconds];
            let waited = adapter.ask("wait", &flags).await;
            // A server that ended says more than the client that misses it.
            self.check().await?;
            return waited.map(|_| ());
        }
        for id in ids {
            self.backend = ready_backend(self.process(*id)?).await?;
        }
        Ok(())
    }

    pub fn ids(&self) -> Vec<ReplicaId> {
        self.members.keys().copied().collect()
    }

    fn member(&mut self, id: ReplicaId) -> anyhow::Result<&mut Running> {
        let member = self.members.get_mut(&id);
        member.with_context(|| format!("there is no replica {}", id.0))
    }

    /// That of a host is the connection to the real one.
    pub fn process(&mut self, id: ReplicaId) -> anyhow::Result<&mut Process> {
        Ok(&mut self.member(id)?.process)
    }

    /// The status of `up`, which run. All systems have the metrics of their process.
    pub async fn statuses(&self, up: &[ReplicaId]) -> anyhow::Result<BTreeMap<ReplicaId, Status>> {
        let mut statuses = self.observer.statuses(up).await?;
        if let Observer::Agents(_) = self.observer {
            return Ok(statuses);
        }
        for (id, status) in &mut statuses {
            let usage = self.members[id].usage()?.await?;
            match self.software {
                Software::Servers(_) => *status = of_process(&usage),
                Software::Replicas => usage.note_written(&mut status.metrics),
            }
        }
        Ok(statuses)
    }

    /// Fails if a member ended that is to run.
    pub async fn check(&mut self) -> anyhow::Result<()> {
        self.check_among(&self.ids()).await
    }

    pub async fn check_among(&mut self, ids: &[ReplicaId]) -> anyhow::Result<()> {
        let up = self.up.borrow().clone();
        for id in ids.iter().filter(|id| up.contains(id)) {
            self.process(*id)?.check().await?;
        }
        Ok(())
    }

    /// Why something failed with `error`. The end of a member says more than the complaint of whoever missed it.
    pub async fn cause(&mut self, error: anyhow::Error) -> anyhow::Error {
        match self.check().await {
            Err(end) if !describe(&error).contains(&describe(&end)) => end,
            Ok(()) | Err(_) => error,
        }
    }

    /// Sends to all before any is waited for.
    async fn signal(&mut self, ids: &[ReplicaId], signal: Signal) -> anyhow::Result<Vec<Stopped>> {
        let mut orders = Vec::new();
        for id in ids {
            orders.push(self.member(*id)?.signal(signal)?);
        }
        all(each(orders, |order| order).await)
    }

    /// SIGKILL, and waits for the ends.
    pub async fn kill(&mut self, ids: &[ReplicaId]) -> anyhow::Result<Vec<Killed>> {
        self.up.borrow_mut().retain(|id| !ids.contains(id));
        let stopped = self.signal(ids, Signal::KILL).await?;
        self.reap(ids, stopped).await
    }

    async fn reap(
        &mut self,
        ids: &[ReplicaId],
        stopped: Vec<Stopped>,
    ) -> anyhow::Result<Vec<Killed>> {
        let mut killed = Vec::new();
        for (id, stopped) in ids.iter().zip(stopped) {
            killed.push(self.member(*id)?.reap(stopped).await?);
        }
        Ok(killed)
    }

    /// As [`Cluster::kill`], and the disks lose what was not synced; fails unless they are ours.
    pub async fn cut_power(&mut self, ids: &[ReplicaId]) -> anyhow::Result<Vec<Loss>> {
        let power = self.site.power.clone();
        let power = power.context("the replicas write to disks that are not ours")?;
        power.fail(ids).await?;
        self.up.borrow_mut().retain(|id| !ids.contains(id));
        let stopped = self.signal(ids, Signal::KILL).await?;
        power.release(ids).await?;
        self.reap(ids, stopped).await?;
        power.cut(ids).await
    }

    /// Starts members that ended again on what their disks hold, and waits until they are ready.
    pub async fn restart(&mut self, ids: &[ReplicaId]) -> anyhow::Result<()> {
        for id in ids {
            self.start_process(*id, &[])?;
        }
        self.wait_ready(ids).await
    }

    /// Starts one replica that ended, with `flags` added.
    pub async fn start_with(&mut self, id: ReplicaId, flags: &[&str]) -> anyhow::Result<()> {
        self.start_process(id, flags)?;
        self.wait_ready(&[id]).await
    }

    /// Starts one replica of this machine that ended; its log goes into `log` instead of its file.
    pub async fn start_logging_to(&mut self, id: ReplicaId, log: OwnedFd) -> anyhow::Result<()> {
        let place = self.place(id)?;
        let (plan, layout, hosts) = (self.plan, self.layout, self.site.hosts.as_deref());
        let program = self
            .software
            .program(plan, layout, hosts, (id, &place), &[])?;
        let own_log = layout.replica_log(id);
        let process = self.on(Host::Replica(id.0), || {
            Process::start_logging_to(program.launch(&own_log), log)
        })?;
        self.members.insert(id, Running { place, process });
        self.up.borrow_mut().insert(id);
        self.wait_ready(&[id]).await
    }

    /// SIGSTOP, or SIGCONT.
    pub async fn pause(&mut self, ids: &[ReplicaId], paused: bool) -> anyhow::Result<()> {
        let signal = match paused {
            true => Signal::STOP,
            false => Signal::CONT,
        };
        self.signal(ids, signal).await?;
        let mut up = self.up.borrow_mut();
        match paused {
            true => up.retain(|id| !ids.contains(id)),
            false => up.extend(ids),
        }
        Ok(())
    }

    /// The disks of these replicas take nothing, or go on, if they are of this machine.
    pub fn freeze(&self, ids: &[ReplicaId], frozen: bool) -> anyhow::Result<()> {
        for id in ids {
            loop_disks::freeze(&self.layout.frozen_path(*id), frozen)?;
            match frozen {
                true => self.frozen.borrow_mut().insert(*id),
                false => self.frozen.borrow_mut().remove(id),
            };
        }
        Ok(())
    }

    /// A process that writes to a frozen disk does not end, not even by SIGKILL.
    pub fn expect_thawed(&self, ids: &[ReplicaId]) -> anyhow::Result<()> {
        match ids.iter().find(|id| self.frozen.borrow().contains(id)) {
            None => Ok(()),
            Some(id) => anyhow::bail!(
                "replica {} can't be ended while its disk is frozen: let the `freeze` end before this fault begins",
                id.0
            ),
        }
    }

    /// What the kernel counts for one member.
    pub async fn cpu_us(&mut self, id: ReplicaId) -> anyhow::Result<u64> {
        Ok(self.member(id)?.usage()?.await?.cpu_us)
    }

    /// SIGTERM, and SIGKILL if that is not enough; fails if that was so.
    pub async fn terminate(&mut self, id: ReplicaId) -> anyhow::Result<()> {
        self.up.borrow_mut().remove(&id);
        // The exit status of other servers names the signal.
        let is_ours = matches!(self.software, Software::Replicas);
        match self.member(id)?.terminate(is_ours).await? {
            None => Ok(()),
            Some(why) => anyhow::bail!("replica {} did not stop cleanly: {why}", id.0),
        }
    }

    /// Stops all members; returns those that did not end by themselves and cleanly.
    pub async fn stop(&mut self) -> anyhow::Result<Vec<String>> {
        // Nobody is asked any more.
        let observer = std::mem::replace(&mut self.observer, Observer::Agents(Rc::default()));
        if let Observer::Client(client) = observer
            && let Some(client) = Rc::into_inner(client)
        {
            client.close().await;
        }
        self.up.borrow_mut().clear();
        let mut complaints = Vec::new();
        for (id, member) in &mut self.members {
            if let Some(why) = member.terminate(true).await? {
                let place = member.place.label();
                complaints.push(format!(
                    "replica {}{place} did not stop cleanly: {why}",
                    id.0
                ));
            }
        }
        Ok(complaints)
    }

    /// Brings what the replicas of hosts wrote here, where all of it is compared.
    pub async fn fetch(&self, progress: &Progress) -> anyhow::Result<()> {
        if self.site.hosts.is_some() {
            progress.step("fetching the WALs of all hosts");
        }
        let places = self.members.values().map(|member| member.place.clone());
        let data = self.layout.data.clone();
        let fetched = each(places.collect(), |place: Place| place.fetch(data.clone()));
        all(fetched.await).map(|_| ())
    }

    /// After something failed: ends what still runs on hosts, and brings what their disks have.
    pub async fn rescue(&mut self, progress: &Progress) -> anyhow::Result<()> {
        if self.site.hosts.is_none() {
            return Ok(());
        }
        // A host that has died must not keep the disks of the others from us.
        let killed = self.signal(&self.ids(), Signal::KILL).await;
        self.fetch(progress).await?;
        killed.map(drop)
    }

    /// Where a person finds the data of each member.
    pub fn data(&self) -> BTreeMap<ReplicaId, PathBuf> {
        let each = self.members.iter();
        each.map(|(id, member)| (*id, member.place.data(self.layout.replica_data(*id))))
            .collect()
    }
}

fn observer(
    plan: &Plan,
    layout: &Layout,
    hosts: Option<&Hosts>,
    software: &Software,
) -> anyhow::Result<Observer> {
    match (software, hosts) {
        (Software::Replicas, None) => {
            let identity = layout.certificates("client").load()?;
            let mut config = client_config(layout.cluster, layout.addresses.clone(), identity)?;
            config.deadline = STATUS_MAX;
            Ok(Observer::Client(Rc::new(Client::observe(config)?)))
        }
        (Software::Replicas, Some(hosts)) => Ok(Observer::Agents(Rc::new(hosts.replicas.clone()))),
        (Software::Servers(servers), hosts) => {
            // On a client host: the servers need not be reached from here.
            let client = match hosts {
                None => None,
                Some(hosts) => {
                    let first = hosts.clients.first().context("there is a client")?;
                    Some((hosts, &first.folder))
                }
            };
            Ok(Observer::Adapter {
                adapter: adapter(plan, client)?,
                addresses: servers.addresses(),
                ids: layout.addresses.iter().map(|(id, _)| *id).collect(),
            })
        }
    }
}

/// How the WAL is written, as the line says by which a replica is ready.
async fn ready_backend(process: &mut Process) -> anyhow::Result<String> {
    let line = match tokio::time::timeout(READY_MAX, process.line()).await {
        Ok(line) => line?,
        Err(_) => anyhow::bail!(
            "{} is not ready after {} s: does its disk hang? See {}",
            process.name(),
            READY_MAX.as_secs(),
            process.log().display()
        ),
    };
    let Some(line) = line else {
        return Err(process.end().await);
    };
    anyhow::ensure!(
        line.starts_with("ready "),
        "{} printed `{line}` instead of being ready",
        process.name()
    );
    let backend = line.split_once(" backend=").map(|(_, backend)| backend);
    Ok(backend.unwrap_or("unknown").to_owned())
}
