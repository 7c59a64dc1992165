//! `external servers`: the processes that make a fresh cluster, as data.
//!
//! Nothing is started here: whoever measures starts the processes itself, so that it knows their ids, can count their
//! CPU and can kill any of them.

mod etcd;
mod nats;
mod redis;
mod zookeeper;

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;
use synod_process::failure::usage;
use synod_process::ports;
use synod_records::comparison::Equality;
use synod_records::recipe::{Recipe, SCHEMA_VERSION, Server};

use crate::cli::{PortsFrom, REPLICAS_MAX, ServersArguments};
use crate::program::Version;
use crate::system::System;

/// A server with the files that it needs.
#[derive(Clone, Debug)]
struct Member {
    server: Server,
    client_address: SocketAddr,
    files: Vec<(PathBuf, String)>,
}

/// Where the servers of a recipe live.
#[derive(Clone, Debug)]
struct Site {
    directory: PathBuf,
    /// Of each server.
    places: Vec<Place>,
}

/// Where a server listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    address: IpAddr,
    ports: [u16; PORTS_PER_SERVER],
}

/// Below the directory of a server.
const DATA: &str = "data";
/// What a server's clients use, its peers, and (ZooKeeper) elections.
const PORTS_PER_SERVER: usize = 3;

#[derive(Clone, Copy)]
enum Port {
    Client,
    Peer,
    Election,
}

impl Site {
    /// There are at most [`crate::cli::REPLICAS_MAX`].
    fn replicas(&self) -> u8 {
        self.places.len() as u8
    }

    fn ids(&self) -> impl Iterator<Item = u8> {
        1..=self.replicas()
    }

    fn address(&self, id: u8, port: Port) -> SocketAddr {
        let offset = match port {
            Port::Client => 0,
            Port::Peer => 1,
            Port::Election => 2,
        };
        let place = self.places[usize::from(id) - 1];
        (place.address, place.ports[offset]).into()
    }

    fn home(&self, id: u8) -> PathBuf {
        self.directory.join(id.to_string())
    }

    fn data(&self, id: u8) -> PathBuf {
        self.home(id).join(DATA)
    }

    fn member(&self, id: u8, program: &Path, arguments: Vec<String>) -> Member {
        Member {
            server: Server {
                id,
                program: program.to_owned(),
                arguments,
                directory: self.home(id),
            },
            client_address: self.address(id, Port::Client),
            files: Vec::new(),
        }
    }
}

impl Member {
    fn with_file(mut self, path: PathBuf, content: String) -> Member {
        self.files.push((path, content));
        self
    }

    fn write(&self) -> anyhow::Result<()> {
        let data = self.server.directory.join(DATA);
        std::fs::create_dir_all(&data)
            .with_context(|| format!("{}: cannot be made", data.display()))?;
        for (path, content) in &self.files {
            std::fs::write(path, content)
                .with_context(|| format!("{}: not written", path.display()))?;
        }
        Ok(())
    }
}

pub fn run(arguments: &ServersArguments) -> anyhow::Result<()> {
    // The program first: a system that is missing leaves no trace.
    let mut cluster = plan(arguments)?;
    let addresses = cluster.addresses();
    if let Some(id) = arguments.only {
        cluster.members.retain(|member| member.server.id == id);
    }
    for member in &cluster.members {
        member.write()?;
    }
    println_json(&cluster.recipe(addresses))
}

fn plan(arguments: &ServersArguments) -> anyhow::Result<Cluster> {
    let given = arguments.program.as_deref();
    let directory = std::path::absolute(&arguments.directory).context("no such directory")?;
    let used = std::fs::read_dir(&directory).is_ok_and(|mut entries| entries.next().is_some());
    if used {
        return Err(usage(format!("{} is not empty", directory.display())));
    }
    let site = |places| Site {
        directory: directory.clone(),
        places,
    };
    let places = || match arguments.only {
        Some(id) => given_places(&arguments.addresses, id),
        None => {
            let ports = take_ports(arguments.ports_from, arguments.replicas)?;
            Ok(local_places(&ports))
        }
    };
    match arguments.system {
        #[cfg(not(feature = "etcd"))]
        System::Etcd | System::EtcdTuned | System::EtcdBatched => {
            Err(crate::program::without_etcd())
        }
        #[cfg(feature = "etcd")]
        System::Etcd | System::EtcdTuned | System::EtcdBatched => {
            let found = etcd::find(given)?;
            Ok(etcd::plan(arguments.system, &found, &site(places()?)))
        }
        System::Zookeeper => {
            let found = zookeeper::find(given)?;
            Ok(zookeeper::plan(&found, &site(places()?)))
        }
        System::Nats | System::NatsDefault => {
            let found = nats::find(arguments.system, given)?;
            Ok(nats::plan(arguments.system, &found, &site(places()?)))
        }
        System::Redis => {
            let found = redis::find(given)?;
            Ok(redis::plan(&found, &site(places()?)))
        }
    }
}

/// An installed server.
struct Found {
    program: PathBuf,
    version: Version,
}

/// A fresh cluster, before anything of it is written.
#[derive(Clone, Debug)]
struct Cluster {
    system: System,
    version: Version,
    members: Vec<Member>,
}

impl Cluster {
    /// Where clients reach the members.
    fn addresses(&self) -> String {
        let addresses = self.members.iter().map(|member| member.client_address);
        let addresses: Vec<String> = addresses.map(|address| address.to_string()).collect();
        addresses.join(",")
    }

    /// `addresses` are those of all members, also where only one is set up.
    fn recipe(self, addresses: String) -> Recipe {
        let (settings, equality) = match self.system {
            System::Etcd => (etcd::SETTINGS, etcd::EQUALITY),
            System::EtcdTuned => (etcd::SETTINGS_TUNED, etcd::EQUALITY),
            System::EtcdBatched => (etcd::SETTINGS_BATCHED, etcd::EQUALITY),
            System::Zookeeper => (zookeeper::SETTINGS, zookeeper::EQUALITY),
            System::Nats => (nats::SETTINGS, nats::EQUALITY),
            System::NatsDefault => (nats::SETTINGS_DEFAULT, nats::EQUALITY_DEFAULT),
            System::Redis => (redis::SETTINGS, redis::EQUALITY),
        };
        let machine = equality.iter().find(|(what, ..)| *what == STATE_MACHINE);
        let (_, state_machine, _) = machine.expect("every system says this");
        let condition = |(what, value, equal): &Condition| Equality {
            what: (*what).to_owned(),
            value: (*value).to_owned(),
            equal: *equal,
        };
        Recipe {
            schema_version: SCHEMA_VERSION,
            version: self.version.to_string(),
            client: self.system.client().to_owned(),
            durable: self.system.durable(),
            state_machine: (*state_machine).to_owned(),
            settings: settings.to_owned(),
            equality: equality.iter().map(condition).collect(),
            addresses,
            servers: self
                .members
                .into_iter()
                .map(|member| member.server)
                .collect(),
        }
    }
}

/// What, how, and whether it is as with Synod.
type Condition = (&'static str, &'static str, bool);
const DURABILITY: &str = "durability";
const TRANSPORT: &str = "transport and encryption";
const CLIENT_PATH: &str = "client path";
const BATCHING: &str = "batching";
const STATE_MACHINE: &str = "state machine";

/// Servers of this machine; the ports are in their order.
fn local_places(ports: &[u16]) -> Vec<Place> {
    let (each, _) = ports.as_chunks();
    let place = |ports: &[u16; PORTS_PER_SERVER]| Place {
        address: Ipv4Addr::LOCALHOST.into(),
        ports: *ports,
    };
    each.iter().map(place).collect()
}

/// Servers of several machines, of which `only` is here: its ports must be free.
fn given_places(addresses: &[SocketAddr], only: u8) -> anyhow::Result<Vec<Place>> {
    let most = usize::from(REPLICAS_MAX);
    if addresses.len() > most || usize::from(only) > addresses.len() {
        let count = addresses.len();
        return Err(usage(format!(
            "server {only} of {count}: at most {most}, from 1"
        )));
    }
    let place = |address: &SocketAddr| {
        let first = address.port();
        let ports = first.checked_add(1).zip(first.checked_add(2));
        let (second, third) = ports.filter(|_| first > 0).ok_or_else(|| {
            usage(format!(
                "{address}: this port and the two behind it are needed"
            ))
        })?;
        Ok(Place {
            address: address.ip(),
            ports: [first, second, third],
        })
    };
    let places: Vec<Place> = addresses.iter().map(place).collect::<anyhow::Result<_>>()?;
    let here = places[usize::from(only) - 1];
    for port in here.ports {
        let address = SocketAddr::new(here.address, port);
        TcpListener::bind(address).map_err(|error| usage(format!("{address}: {error}")))?;
    }
    Ok(places)
}

/// Ports that nobody has.
fn take_ports(from: PortsFrom, replicas: u8) -> anyhow::Result<Vec<u16>> {
    let count = usize::from(replicas) * PORTS_PER_SERVER;
    let first = match from {
        PortsFrom::Auto => return ports::free(count),
        PortsFrom::First(first) => first.get(),
    };
    let last = usize::from(first) + count - 1;
    let last = u16::try_from(last).map_err(|_| usage("there are not so many ports"))?;
    for port in first..=last {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .map_err(|error| usage(format!("port {port}: {error}")))?;
    }
    Ok((first..=last).collect())
}

fn println_json(value: &impl Serialize) -> anyhow::Result<()> {
    use std::io::Write;
    let mut text = serde_json::to_string_pretty(value)?;
    text.push('\n');
    std::io::stdout()
        .lock()
        .write_all(text.as_bytes())
        .context("stdout cannot be written")
}

#[cfg(test)]
mod tests;
