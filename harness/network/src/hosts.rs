//! A network that is there: a namespace for each host, a switch that joins them, and the router for impaired links.
//!
//! Every host has one address. Packets between two hosts take the switch, which costs almost nothing, unless one direction
//! between them is impaired: then both hosts have a route to each other through the router. Namespaces have no names: they live
//! as long as a process or a file of ours does, and the kernel removes them with everything in them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;

use anyhow::Context;
use rustix::fs::{Mode, OFlags, open};
use synod_process::failure::usage;

use crate::host::Host;
use crate::impairment::Impairment;
use crate::kernel::{accept_trains, attach_tun};
use crate::namespaces::{Stay, among_new_processes, among_processes, network_of_thread};
use crate::netlink::Netlink;
use crate::network::Network;
use crate::privileges::{TUN, without_tun};
use crate::router::messages::{HOSTS_MAX, Impaired, RouterReport};
use crate::router_process::RouterProcess;

const SWITCH: &str = "switch";
/// A host's device on the switch, and the one to the router.
const DIRECT: &str = "eth0";
const ROUTED: &str = "routed";
/// What may wait for the router while it has no processor: beyond that the kernel drops packets.
const WAITING_PACKETS: u32 = 10_000;
/// An interface with a limited rate sends two trains at once after a pause. With less, each late timer would lower its rate.
const BURST_BYTES: u32 = 140_000;
/// Its queue holds a thousand trains, as that of a real one does. So the sockets are usually full before it is.
const QUEUE_BYTES: u32 = 1_000 << 16;

pub struct Hosts {
    network: Network,
    places: BTreeMap<Host, Place>,
    /// Without this, the kernel would remove the switch and every cable in it.
    _switch: std::fs::File,
    /// Of all processes on the hosts.
    processes: std::fs::File,
    router: RouterProcess,
    /// Why there is no way through the router, if there is none.
    no_router: Option<String>,
    /// Pairs whose packets pass the router, the smaller host first.
    routed: RefCell<BTreeSet<(Host, Host)>>,
    /// What is not as the network has it.
    changed: RefCell<BTreeMap<(Host, Host), Impairment>>,
    /// Directions whose packets wait.
    held: RefCell<BTreeSet<(Host, Host)>>,
}

struct Place {
    namespace: std::fs::File,
    netlink: Netlink,
}

impl Hosts {
    /// Makes a network with this many replicas and clients. The process has to be prepared by [`crate::prepare`].
    pub fn start(network: &Network, replicas: u8, clients: u8, seed: u64) -> anyhow::Result<Hosts> {
        network.expect(replicas)?;
        let hosts = (1..=replicas).map(Host::Replica);
        let hosts = hosts.chain((1..=clients).map(Host::Client));
        let hosts: Vec<Host> = hosts.chain([Host::Observer]).collect();
        if hosts.len() > HOSTS_MAX {
            return Err(usage(format!("a network has at most {HOSTS_MAX} hosts")));
        }
        let (router, processes) = among_new_processes(RouterProcess::start)?;
        let (namespace, switch) = {
            let _there = Stay::on_new()?;
            let netlink = Netlink::open().context("no netlink")?;
            (network_of_thread()?, netlink)
        };
        switch.add_bridge(SWITCH).context("no switch")?;
        switch.set_up(SWITCH).context("no switch")?;
        let mut places = BTreeMap::new();
        let mut devices = Vec::new();
        let mut no_router = None;
        for (port, host) in hosts.iter().enumerate() {
            let _there = Stay::on_new()?;
            let place = Place::join(&switch, port, *host, network)?;
            match place.open_router(network) {
                Ok(device) => devices.push(device),
                Err(error) => no_router = Some(format!("{error:#}")),
            }
            places.insert(*host, place);
        }
        if no_router.is_some() {
            devices.clear();
        }
        let addresses = hosts.iter().map(|host| host.address()).collect();
        router.begin(seed, addresses, &devices)?;
        let hosts = Hosts {
            network: network.clone(),
            places,
            _switch: namespace,
            processes,
            router,
            no_router,
            routed: RefCell::default(),
            changed: RefCell::default(),
            held: RefCell::default(),
        };
        let impaired = hosts.pairs();
        hosts.apply(&impaired)?;
        Ok(hosts)
    }

    /// Does `start` on a thread of a host: the process that it starts is there, and ends with the network.
    pub fn on<T: Send>(&self, host: Host, start: impl FnOnce() -> T + Send) -> anyhow::Result<T> {
        among_processes(&self.place(host)?.namespace, &self.processes, start)
    }

    /// Moves this thread to a host until the result is dropped.
    pub fn visit(&self, host: Host) -> anyhow::Result<Stay> {
        Stay::on(&self.place(host)?.namespace)
    }

    /// From now on exactly these directions, from the first host to the second, are not as the network has them.
    pub fn impair(&self, links: &BTreeMap<(Host, Host), Impairment>) -> anyhow::Result<()> {
        let before = self.changed.replace(links.clone());
        let healed = before.into_keys().filter(|link| !links.contains_key(link));
        let healed = healed.map(|(from, to)| (from, to, self.network.between(from, to)));
        let changed = links.iter().map(|((from, to), one)| (*from, *to, *one));
        self.apply(&changed.chain(healed).collect::<Vec<_>>())
    }

    /// From now on the packets of exactly these directions wait; those that waited for others arrive at once.
    pub fn hold(&self, links: &BTreeSet<(Host, Host)>) -> anyhow::Result<()> {
        if *self.held.borrow() == *links {
            return Ok(());
        }
        // A pair has to pass the router before that can hold anything, and leaves it afterwards.
        let before = self.held.replace(links.clone());
        self.divert_all(links.iter().copied())?;
        let addresses = links
            .iter()
            .map(|(from, to)| (from.address(), to.address()));
        self.router.hold(addresses.collect())?;
        self.divert_all(before.into_iter())
    }

    pub fn network(&self) -> &Network {
        &self.network
    }

    /// What packets from one host to another meet at the moment.
    pub fn between(&self, from: Host, to: Host) -> Impairment {
        let changed = self.changed.borrow().get(&(from, to)).copied();
        changed.unwrap_or_else(|| self.network.between(from, to))
    }

    pub fn has_router_ended(&self) -> bool {
        self.router.has_ended()
    }

    pub fn report(&self) -> anyhow::Result<RouterReport> {
        self.router.report()
    }

    /// Packets between these hosts pass the router even while nothing impairs them, until an impairment of theirs ends.
    pub(crate) fn route(&self, one: Host, other: Host) -> anyhow::Result<()> {
        self.divert((one.min(other), one.max(other)), true)
    }

    pub(crate) fn directions(&self) -> impl Iterator<Item = (Host, Host)> {
        let hosts = self.places.keys();
        let pairs = hosts.flat_map(|from| self.places.keys().map(move |to| (*from, *to)));
        pairs.filter(|(from, to)| from != to)
    }

    /// Every impaired direction.
    fn pairs(&self) -> Vec<(Host, Host, Impairment)> {
        self.directions()
            .map(|(from, to)| (from, to, self.network.between(from, to)))
            .filter(|(_, _, impairment)| !impairment.is_none())
            .collect()
    }

    fn apply(&self, links: &[(Host, Host, Impairment)]) -> anyhow::Result<()> {
        let orders = links.iter().map(|(from, to, impairment)| Impaired {
            from: from.address(),
            to: to.address(),
            impairment: *impairment,
        });
        self.router.impair(&orders.collect::<Vec<_>>())?;
        self.divert_all(links.iter().map(|(from, to, _)| (*from, *to)))
    }

    /// Sends the packets of these hosts through the router or past it, as their links need it.
    fn divert_all(&self, links: impl Iterator<Item = (Host, Host)>) -> anyhow::Result<()> {
        let is_free = |link: &(Host, Host)| {
            self.between(link.0, link.1).is_none() && !self.held.borrow().contains(link)
        };
        let pairs = links.map(|(from, to)| (from.min(to), from.max(to)));
        let mut pairs: BTreeSet<_> = pairs.collect();
        // Each device has the rate of an interface, so a host that used both would have it twice.
        let are_tied =
            self.network.interface_rate.is_some() && self.network.second_interface_rate.is_none();
        let routes_all = are_tied && !self.directions().all(|link| is_free(&link));
        pairs.extend(self.directions().filter(|(from, to)| are_tied && from < to));
        for pair in pairs {
            let free = !routes_all && is_free(&pair) && is_free(&(pair.1, pair.0));
            self.divert(pair, !free)?;
        }
        Ok(())
    }

    /// Sends packets of a pair through the router, or back to the switch.
    fn divert(&self, pair: (Host, Host), routed: bool) -> anyhow::Result<()> {
        if self.routed.borrow().contains(&pair) == routed {
            return Ok(());
        }
        if let (true, Some(why)) = (routed, &self.no_router) {
            return Err(usage(format!("links cannot be impaired: {why}")));
        }
        for (from, to) in [pair, (pair.1, pair.0)] {
            let netlink = &self.place(from)?.netlink;
            netlink
                .divert(to.address(), ROUTED, from.address(), routed)
                .with_context(|| format!("no route from {from} to {to}"))?;
        }
        let mut all = self.routed.borrow_mut();
        match routed {
            true => all.insert(pair),
            false => all.remove(&pair),
        };
        Ok(())
    }

    fn place(&self, host: Host) -> anyhow::Result<&Place> {
        let place = self.places.get(&host);
        place.with_context(|| format!("this network has no {host}"))
    }
}

impl Place {
    /// Makes the namespace of this thread a host.
    fn join(switch: &Netlink, port: usize, host: Host, network: &Network) -> anyhow::Result<Place> {
        // Hosts speak IPv4. Without this, each would announce itself to all others by IPv6 as well. Some containers
        // have this file read-only, which does no harm.
        let _ = std::fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
        // What the router delayed may arrive when the way back is past it already.
        for interfaces in ["all", "default"] {
            let file = format!("/proc/sys/net/ipv4/conf/{interfaces}/rp_filter");
            let _ = std::fs::write(file, "0");
        }
        let place = Place {
            namespace: network_of_thread()?,
            netlink: Netlink::open().context("no netlink")?,
        };
        let cable = || {
            let port = format!("port{port}");
            let far = std::os::fd::AsFd::as_fd(&place.namespace);
            switch.add_cable(&port, SWITCH, DIRECT, far, network.mtu.get())?;
            place.netlink.set_up("lo")?;
            let address = host.address();
            place
                .netlink
                .add_address(DIRECT, address, Host::PREFIX_BITS)?;
            place.netlink.set_up(DIRECT)
        };
        cable().with_context(|| format!("{host} cannot be joined to the switch"))?;
        place.limit_rate(DIRECT, network)?;
        Ok(place)
    }

    fn limit_rate(&self, device: &str, network: &Network) -> anyhow::Result<()> {
        let second = network.second_interface_rate.filter(|_| device == ROUTED);
        let Some(rate) = second.or(network.interface_rate) else {
            return Ok(());
        };
        let bytes_per_s = (rate.get() * 125_000.0) as u64;
        let limited = (self.netlink).limit_rate(device, bytes_per_s, BURST_BYTES, QUEUE_BYTES);
        limited.context(
            "the rate of an interface needs the kernel's token buckets (`modprobe sch_tbf`)",
        )
    }

    /// A device to the router, in the namespace of this thread.
    fn open_router(&self, network: &Network) -> anyhow::Result<OwnedFd> {
        let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let device = open(TUN, flags, Mode::empty())
            .map_err(|error| anyhow::anyhow!(without_tun(&error.into())))?;
        attach_tun(&device, ROUTED).with_context(|| format!("{TUN} makes no device"))?;
        accept_trains(&device).context("a TUN device without checksum offload")?;
        let set = || {
            let mtu = network.mtu.get();
            self.netlink.set_queue(ROUTED, mtu, WAITING_PACKETS)?;
            self.netlink.set_up(ROUTED)
        };
        set().context("a TUN device cannot be set up")?;
        self.limit_rate(ROUTED, network)?;
        Ok(device)
    }
}
