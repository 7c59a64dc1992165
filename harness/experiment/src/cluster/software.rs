//! What the members of a cluster run, and the process that plays their clients: replicas of Synod or of a bundled library, or
//! servers of another project.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use synod_cluster::fleet::{all, each};
use synod_cluster::folder::Folder;
use synod_cluster::inventory::ReplicaPlace;
use synod_engine::ids::ReplicaId;
use synod_network::host::Host;
use synod_network::hosts::Hosts as NetworkHosts;
use synod_records::load_file::LoadPart;
use synod_records::names;
use synod_records::recipe::Server;
use synod_records::system::Family;

use super::Site;
use super::hosts::{ClientPlace, Hosts};
use super::place::{OnHost, Place, Program};
use crate::experiment::Plan;
use crate::layout::Layout;
use crate::system::adapter::{Adapter, AdapterLoad};

/// A server takes this many ports, one behind the other.
const PORTS_PER_SERVER: u16 = 3;

pub enum Software {
    Replicas,
    Servers(Servers),
}

/// A cluster of another project.
pub struct Servers {
    each: BTreeMap<ReplicaId, Server>,
    /// Where clients reach them, in the order of their ids.
    addresses: String,
}

/// Which clients a load process plays, and where.
#[derive(Clone, Copy)]
pub enum Share<'a> {
    All,
    /// One of several on this machine, counted from 0.
    Here(u32, LoadPart),
    OnHost(&'a Hosts, &'a ClientPlace),
}

impl Software {
    /// Writes the files of a new cluster of servers; those of replicas are there.
    pub async fn prepare(plan: &Plan, layout: &Layout, site: &Site) -> anyhow::Result<Software> {
        let family = plan.subject.system.family(plan.subject.transport);
        if family != Family::External {
            return Ok(Software::Replicas);
        }
        match (&site.hosts, &site.network) {
            (None, None) => {
                let directory = layout.data.join("servers").display().to_string();
                let replicas = plan.replicas.to_string();
                let flags = ["--replicas", &replicas];
                let recipe = adapter(plan, None)?.prepare(&directory, &flags).await?;
                let mut each = BTreeMap::new();
                for server in recipe.servers {
                    each.insert(ReplicaId(server.id), ending_with_us(server)?);
                }
                Ok(Software::Servers(Servers {
                    each,
                    addresses: recipe.addresses,
                }))
            }
            (None, Some(network)) => {
                let servers = Servers::on_network(plan, layout, network).await?;
                Ok(Software::Servers(servers))
            }
            (Some(hosts), _) => Ok(Software::Servers(Servers::on_hosts(plan, hosts).await?)),
        }
    }

    /// What member `id` runs; `flags` are for replicas.
    pub fn program(
        &self,
        plan: &Plan,
        layout: &Layout,
        hosts: Option<&Hosts>,
        (id, place): (ReplicaId, &Place),
        flags: &[&str],
    ) -> anyhow::Result<Program> {
        if let Software::Servers(servers) = self {
            let server = servers.each.get(&id);
            let server = server.with_context(|| format!("there is no server {}", id.0))?;
            return Ok(Program {
                name: format!("server {}{}", id.0, place.label()),
                program: text(&server.program)?,
                arguments: server.arguments.clone(),
                directory: Some(server.directory.clone()),
            });
        }
        let config = match place {
            Place::Here => text(&layout.replica_config(id))?,
            Place::Host(OnHost { placed, .. }) => {
                placed.folder.file(&format!("{}.toml", placed.name()))
            }
        };
        let (other, own) = match (place, hosts) {
            (Place::Host(OnHost { placed, agent }), Some(hosts)) => {
                (hosts.programs.replica_in(&placed.folder), agent.clone())
            }
            _ => (
                plan.subject.program.as_deref().map(text).transpose()?,
                own()?,
            ),
        };
        let mut arguments: Vec<&str> = vec!["--config", &config, "--exit-with-parent"];
        arguments.extend(flags);
        match other {
            None => arguments.insert(0, "replica"),
            Some(_) => arguments.extend(["--transport", plan.subject.transport.name()]),
        }
        Ok(Program {
            name: format!("replica {}{}", id.0, place.label()),
            program: other.unwrap_or(own),
            arguments: arguments.into_iter().map(str::to_owned).collect(),
            directory: None,
        })
    }

    /// What plays the clients, or some of them.
    pub fn load(&self, plan: &Plan, layout: &Layout, share: Share<'_>) -> anyhow::Result<Program> {
        let (name, out, part, on_host) = match share {
            Share::All => ("the load".to_owned(), text(&layout.results)?, None, None),
            Share::Here(nth, part) => {
                let name = format!("load process {}", nth + 1);
                (name, text(&layout.load_folder(nth))?, Some(part), None)
            }
            Share::OnHost(hosts, ClientPlace { folder, part }) => {
                let name = format!("the load on host {}", folder.host.name());
                (
                    name,
                    folder.path().to_owned(),
                    Some(*part),
                    Some((hosts, folder)),
                )
            }
        };
        let (program, arguments) = match self {
            Software::Replicas => {
                let own = match on_host {
                    None => own()?,
                    Some((hosts, folder)) => hosts.programs.own.path_in(folder),
                };
                let config = format!("{out}/{}", names::LOAD);
                (own, vec!["load-process".into(), "--config".into(), config])
            }
            Software::Servers(servers) => {
                let adapter = adapter(plan, on_host)?;
                let clients = AdapterLoad {
                    addresses: &servers.addresses,
                    load: plan.load,
                    mix: plan.mix,
                    payload_bytes: plan.payload_bytes,
                    warmup_s: plan.warmup_s,
                    seconds: plan.seconds,
                    deadline_ms: plan.deadline_ms,
                    seed: plan.seed,
                    part,
                    out: &out,
                };
                (adapter.program, clients.words(plan.subject.system))
            }
        };
        Ok(Program {
            name,
            program,
            arguments,
            directory: None,
        })
    }
}

impl Servers {
    pub fn addresses(&self) -> String {
        self.addresses.clone()
    }

    /// Each in a folder of its own, on a host of its own.
    async fn on_network(
        plan: &Plan,
        layout: &Layout,
        network: &NetworkHosts,
    ) -> anyhow::Result<Servers> {
        let addresses = layout.addresses.iter().map(|(_, address)| address);
        let addresses: Vec<String> = addresses.map(ToString::to_string).collect();
        let addresses = addresses.join(",");
        let mut each = BTreeMap::new();
        for (id, _) in &layout.addresses {
            // The adapter looks there whether the ports are free.
            let _there = network.visit(Host::Replica(id.0))?;
            let (directory, only) = (
                layout.data.join(format!("server-{}", id.0)),
                id.0.to_string(),
            );
            let flags = ["--addresses", &addresses, "--only", &only];
            let recipe = adapter(plan, None)?
                .prepare(&text(&directory)?, &flags)
                .await?;
            let server = recipe.servers.into_iter().next();
            each.insert(*id, server.context("the recipe has no server")?);
        }
        Ok(Servers { each, addresses })
    }

    async fn on_hosts(plan: &Plan, hosts: &Hosts) -> anyhow::Result<Servers> {
        let addresses = server_addresses(&hosts.places)?;
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let addresses = addresses.join(",");
        let mut work = Vec::new();
        for OnHost { placed, .. } in hosts.replicas.values() {
            let adapter = adapter(plan, Some((hosts, &placed.folder)))?;
            work.push((placed.clone(), adapter, addresses.clone()));
        }
        let prepared = each(work, |(placed, adapter, addresses)| async move {
            let id = placed.id.0.to_string();
            let directory = placed.folder.file(&format!("server-{id}"));
            let flags = ["--addresses", &addresses, "--only", &id];
            let recipe = adapter.prepare(&directory, &flags).await?;
            let server = recipe.servers.into_iter().next();
            Ok((placed.id, server.context("the recipe has no server")?))
        });
        Ok(Servers {
            each: all(prepared.await)?.into_iter().collect(),
            addresses,
        })
    }
}

/// The same server, started so that the kernel kills it when this process ends, which may be too sudden to do that ourselves.
/// On a network the end of all processes does so.
fn ending_with_us(server: Server) -> anyhow::Result<Server> {
    let pid_file = text(&server.directory.join("process"))?;
    let us = std::process::id().to_string();
    let agent = [
        "probe",
        "exec",
        "--parent",
        &us,
        "--pid-file",
        &pid_file,
        "--",
    ];
    let agent = agent.map(str::to_owned).into_iter();
    let arguments = agent
        .chain([text(&server.program)?])
        .chain(server.arguments);
    Ok(Server {
        program: own()?.into(),
        arguments: arguments.collect(),
        ..server
    })
}

/// The adapter of the plan's system: here, or in a folder of a host.
pub fn adapter(plan: &Plan, on_host: Option<(&Hosts, &Folder)>) -> anyhow::Result<Adapter> {
    let program = match on_host {
        Some((hosts, folder)) => hosts.programs.adapter_in(folder)?,
        None => {
            let program = plan.subject.program.as_deref();
            text(program.context("the system has no adapter")?)?
        }
    };
    Ok(Adapter {
        system: plan.subject.system,
        program,
        host: on_host.map(|(_, folder)| Arc::clone(&folder.host)),
    })
}

/// Servers of one address share its ports out, from the lowest of its replicas' on.
fn server_addresses(places: &[ReplicaPlace]) -> anyhow::Result<Vec<SocketAddr>> {
    let mut next: BTreeMap<IpAddr, Option<u16>> = BTreeMap::new();
    let address = |place: &ReplicaPlace| {
        let ip = place.address.ip();
        let port = next.entry(ip).or_insert(Some(place.address.port()));
        let first = port.context("the inventory's port leaves no room: choose a lower one")?;
        *port = first.checked_add(PORTS_PER_SERVER);
        Ok(SocketAddr::new(ip, first))
    };
    places.iter().map(address).collect()
}

/// This executable.
fn own() -> anyhow::Result<String> {
    text(&std::env::current_exe().context("this executable has no path")?)
}

fn text(path: &Path) -> anyhow::Result<String> {
    let text = path.to_str().map(str::to_owned);
    text.with_context(|| format!("{}: is not valid UTF-8", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(id: u8, host: usize, address: &str) -> ReplicaPlace {
        ReplicaPlace {
            id: ReplicaId(id),
            host,
            address: address.parse().unwrap(),
            advertised: address.parse().unwrap(),
        }
    }

    #[test]
    fn servers_of_one_machine_share_its_ports_out() {
        let places = [
            place(1, 0, "10.0.0.1:7400"),
            place(2, 0, "10.0.0.1:7401"),
            place(3, 1, "10.0.0.2:7400"),
            place(4, 2, "10.0.0.1:7402"),
        ];
        let found = server_addresses(&places).unwrap();
        let found: Vec<String> = found.iter().map(ToString::to_string).collect();
        let expected = [
            "10.0.0.1:7400",
            "10.0.0.1:7403",
            "10.0.0.2:7400",
            "10.0.0.1:7406",
        ];
        assert_eq!(found, expected);
        let last = [place(1, 0, "[::1]:65534"), place(2, 0, "[::1]:65535")];
        let error = server_addresses(&last).unwrap_err();
        assert!(error.to_string().contains("choose a lower one"), "{error}");
    }
}
