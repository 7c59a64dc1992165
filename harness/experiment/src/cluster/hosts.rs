//! The hosts that a cluster runs on: what is installed there, and which members and clients each of them carries.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use synod_cluster::findings::Findings;
use synod_cluster::fleet::{Fleet, all, each};
use synod_cluster::folder::{Executable, Folder};
use synod_cluster::inventory::{Inventory, ReplicaPlace, Role};
use synod_cluster::replicas::placed;
use synod_cluster::server::Server;
use synod_engine::ids::ReplicaId;
use synod_node::certificates::Certificates;
use synod_node::client_file::{ClientFile, addressed};
use synod_process::failure::usage;
use synod_process::progress::{Progress, counted};
use synod_process::random::random_u64;
use synod_process::toml_file;
use synod_records::host::{ClockOffset, Facts, HostRecord};
use synod_records::load_file::{LoadPart, Target};
use synod_records::system::Family;

use super::host_files::HostFiles;
use super::place::OnHost;
use crate::experiment::Plan;
use crate::layout::Layout;

/// The hosts of a run, with everything on them that its processes need.
pub struct Hosts {
    pub programs: Arc<Programs>,
    /// Where the inventory has the replicas.
    pub places: Vec<ReplicaPlace>,
    pub replicas: BTreeMap<ReplicaId, OnHost>,
    /// None where the clients run here.
    pub clients: Vec<ClientPlace>,
    pub records: Vec<HostRecord>,
}

/// Where a client process runs, and which clients it plays.
#[derive(Clone)]
pub struct ClientPlace {
    pub folder: Folder,
    pub part: LoadPart,
}

/// What runs on the hosts.
pub struct Programs {
    /// This one, which every host has.
    pub own: Executable,
    /// What runs as a replica instead, with the same files.
    replica: Option<Executable>,
    /// What sets up the servers of another project, and plays their clients.
    adapter: Option<Executable>,
}

/// What a host is, how its clock goes, and which of its ports somebody else has.
type Examined = (Facts, ClockOffset, Vec<u16>);

/// Reads an inventory that carries so many replicas, and clients if they are to run there.
pub fn read_inventory(path: &Path, replicas: u8, clients: bool) -> anyhow::Result<Inventory> {
    let mut inventory = Inventory::read(path)?;
    inventory.take_replicas(replicas)?;
    if clients && inventory.with_role(Role::Client).is_empty() {
        return Err(usage(format!(
            "{}: no host has the role \"client\": the load has nowhere to run",
            inventory.path.display()
        )));
    }
    Ok(inventory)
}

impl Hosts {
    /// Installs everything on the connected hosts. The clients run there as well if `clients` says so.
    pub async fn prepare(
        plan: &Plan,
        layout: &Layout,
        inventory: &Inventory,
        fleet: &Fleet,
        clients: bool,
        progress: &Progress,
    ) -> anyhow::Result<Hosts> {
        let name = format!("synod-run-{}", plan.name);
        let count = fleet.connected().len() as u64;
        progress.step(&format!("preparing {}", counted(count, "host")));
        let programs = Arc::new(Programs::find(plan)?);
        let mut replicas = BTreeMap::new();
        for placed in placed(fleet, inventory, &name)? {
            let agent = programs.own.path_in(&placed.folder);
            replicas.insert(placed.id, OnHost { placed, agent });
        }
        anyhow::ensure!(
            replicas.len() == layout.addresses.len(),
            "not every replica has a host"
        );
        let clients = match clients {
            true => client_places(plan, inventory, fleet, &name)?,
            false => Vec::new(),
        };
        let examined = install(fleet, &name, &programs).await?;
        let hosts = Hosts {
            records: records(progress, fleet, examined, &replicas, &clients)?,
            programs,
            places: inventory.replicas.clone(),
            replicas,
            clients,
        };
        if !plan.subject.system.is_external() {
            hosts.upload(plan, layout).await?;
        }
        Ok(hosts)
    }

    /// Certificates and configuration; copies of the latter are part of the result.
    async fn upload(&self, plan: &Plan, layout: &Layout) -> anyhow::Result<()> {
        let client = toml::to_string(&ClientFile {
            cluster: layout.cluster.to_string(),
            deadline_ms: None,
            replicas: addressed(&layout.table()),
            certificates: relative("client"),
        })?;
        let mut files = HostFiles::default();
        for OnHost { placed, .. } in self.replicas.values() {
            let mut file = plan.replica_file(layout, placed.id);
            file.listen = placed.listen();
            file.data = placed.name().into();
            file.certificates = relative(&placed.name());
            toml_file::write(&layout.replica_config(placed.id), &file)?;
            let of_host = files.of(&placed.folder);
            of_host.add("client.toml", client.clone());
            of_host.add(&format!("{}.toml", placed.name()), toml::to_string(&file)?);
            of_host.add_certificate(placed.name());
        }
        for ClientPlace { folder, part } in &self.clients {
            let mut file = plan.load_file(layout);
            file.out = folder.path().into();
            if let Target::Cluster(cluster) = &mut file.target {
                cluster.certificates = relative("client");
            }
            file.part = Some(*part);
            let name = format!("load-{}.toml", folder.host.name());
            toml_file::write(&layout.results.join(name), &file)?;
            files.of(folder).add("load.toml", toml::to_string(&file)?);
        }
        files.upload(layout).await
    }
}

impl Programs {
    fn find(plan: &Plan) -> anyhow::Result<Programs> {
        let subject = &plan.subject;
        let (mut replica, mut adapter) = (None, None);
        match (subject.system.family(subject.transport), &subject.program) {
            (Family::Product, _) => {}
            (Family::Baseline, Some(path)) => replica = Some(Executable::of_replica(path)?),
            (Family::External, Some(path)) => adapter = Some(Executable::of_adapter(path)?),
            (Family::Baseline | Family::External, None) => {
                anyhow::bail!("{} has no program", subject.label())
            }
        }
        Ok(Programs {
            own: Executable::own()?,
            replica,
            adapter,
        })
    }

    /// The place in a folder of what runs as a replica instead of ours.
    pub fn replica_in(&self, folder: &Folder) -> Option<String> {
        self.replica.as_ref().map(|program| program.path_in(folder))
    }

    /// The adapter's place in a folder.
    pub fn adapter_in(&self, folder: &Folder) -> anyhow::Result<String> {
        let adapter = self.adapter.as_ref().context("there is no adapter")?;
        Ok(adapter.path_in(folder))
    }

    async fn install(&self, folder: &Folder) -> anyhow::Result<()> {
        folder.install(&self.own).await?;
        for program in self.replica.iter().chain(&self.adapter) {
            folder.install(program).await?;
        }
        Ok(())
    }
}

/// Makes a folder with the programs on every connected host, and examines the hosts.
async fn install(
    fleet: &Fleet,
    name: &str,
    programs: &Arc<Programs>,
) -> anyhow::Result<Vec<Examined>> {
    let mut folders = Vec::new();
    for (_, host) in fleet.connected() {
        let folder = Folder::of(&host, name)?;
        fleet.begin(&folder);
        folders.push(folder);
    }
    let purpose = name.trim_start_matches("synod-").replacen('-', " ", 1);
    let examined = each(folders, |folder| {
        let (programs, purpose) = (Arc::clone(programs), purpose.clone());
        async move {
            folder.make(&purpose).await?;
            programs.install(&folder).await?;
            examine(&folder, &programs.own).await
        }
    });
    all(examined.await)
}

/// Clients are shared out evenly; the first hosts take the remainder.
fn client_places(
    plan: &Plan,
    inventory: &Inventory,
    fleet: &Fleet,
    name: &str,
) -> anyhow::Result<Vec<ClientPlace>> {
    let clients = plan.load.clients();
    let hosts = inventory.with_role(Role::Client);
    let count = hosts.len() as u32;
    let mut places = Vec::new();
    for (nth, index) in (0..).zip(hosts) {
        let part = LoadPart::of(clients, nth, count);
        if part.clients > 0 {
            let folder = Folder::of(fleet.host(index)?, name)?;
            places.push(ClientPlace { folder, part });
        }
    }
    Ok(places)
}

async fn examine(folder: &Folder, executable: &Executable) -> anyhow::Result<Examined> {
    let mut server = Server::start(folder, &executable.path_in(folder), random_u64()?).await?;
    let (facts, clock) = (server.facts().await?, server.clock().await?);
    let taken = std::mem::take(&mut server.taken);
    server.end().await?;
    Ok((facts, clock, taken))
}

/// Warns of what may mislead, and refuses what cannot work.
fn records(
    progress: &Progress,
    fleet: &Fleet,
    examined: Vec<Examined>,
    replicas: &BTreeMap<ReplicaId, OnHost>,
    clients: &[ClientPlace],
) -> anyhow::Result<Vec<HostRecord>> {
    let (mut records, mut unfit) = (Vec::new(), Vec::new());
    for ((index, host), (facts, clock, taken)) in fleet.connected().into_iter().zip(examined) {
        let here = replicas
            .iter()
            .filter(|(_, replica)| replica.placed.host_index == index);
        let here: Vec<u8> = here.map(|(id, _)| id.0).collect();
        let mut findings = Findings::of(&host.entry);
        findings.facts(&facts);
        findings.clock(&clock);
        if !here.is_empty() {
            findings.ports(&taken);
        }
        for finding in findings.into_list() {
            let line = format!(
                "host {}: {}; {}",
                finding.host, finding.what, finding.remedy
            );
            match finding.unfit {
                true => unfit.push(line),
                false => progress.step(&format!("warning: {line}")),
            }
        }
        let of_host = clients
            .iter()
            .filter(|place| place.folder.host.name() == host.name());
        records.push(HostRecord {
            name: host.name().to_owned(),
            replicas: here,
            clients: of_host.map(|place| place.part.clients).sum(),
            clock,
            facts,
        });
    }
    anyhow::ensure!(unfit.is_empty(), "{}", unfit.join("; "));
    // A replica's machine is the one that the figures are of.
    records.sort_by_key(|record| record.replicas.is_empty());
    Ok(records)
}

/// Files of a host lie side by side.
fn relative(name: &str) -> Certificates {
    Certificates {
        ca: "ca.pem".into(),
        cert: format!("{name}.pem").into(),
        key: format!("{name}.key").into(),
        revoked: None,
    }
}
