//! Small packets, there and back: the least that a hop adds to a latency.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpStream, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant};

use anyhow::Context;
use synod_network::host::Host;
use synod_network::hosts::Hosts;
use synod_network::network::Network;
use synod_network::presets::LOOPBACK;
use synod_network::privileges;
use synod_process::failure::usage;
use synod_process::progress::Progress;
use synod_records::calibration::RoundTrip;

use crate::arguments::CalibrateArguments;

/// A path is measured for so many round trips, or for so long.
const TRIPS_MAX: usize = 5_000;
const TIME_MAX: Duration = Duration::from_secs(2);
/// Somebody else's port gets fewer.
const CONNECTIONS: usize = 20;
/// A packet that takes longer is lost.
const PATIENCE: Duration = Duration::from_secs(1);

pub fn measure(
    arguments: &CalibrateArguments,
    progress: &Progress,
) -> anyhow::Result<Vec<RoundTrip>> {
    let local = || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0));
    let mut paths = vec![(LOOPBACK.to_owned(), echoes(&local()?, &local()?)?)];
    match (Network::find(&arguments.network)?, privileges::obstacle()) {
        (None, _) => {}
        (Some(network), None) => paths.push((network.label(), between_hosts(&network)?)),
        (Some(network), Some(why)) => {
            progress.step(&format!("skipped: {}: {why}", network.label()));
        }
    }
    if let Some(peer) = &arguments.peer {
        let times = connections(peer).map_err(|error| usage(format!("--peer {peer}: {error}")))?;
        // Its name is nothing to publish.
        paths.push(("peer".to_owned(), times));
    }
    let trips = paths.into_iter().map(|(path, times)| RoundTrip {
        path,
        time_us: crate::quantiles(times),
    });
    Ok(trips.collect())
}

fn between_hosts(network: &Network) -> anyhow::Result<Vec<Duration>> {
    let hosts = Hosts::start(network, network.replicas().max(2), 0, 1)?;
    let bind = |host: Host| anyhow::Ok(hosts.on(host, || UdpSocket::bind((host.address(), 0)))??);
    let times = echoes(&bind(Host::Replica(1))?, &bind(Host::Replica(2))?);
    times.with_context(|| format!("network {}: no round trip", network.label()))
}

/// Both sides sleep until their packet comes, as replicas do.
fn echoes(near: &UdpSocket, far: &UdpSocket) -> io::Result<Vec<Duration>> {
    for (socket, other) in [(near, far), (far, near)] {
        socket.connect(other.local_addr()?)?;
        socket.set_read_timeout(Some(PATIENCE))?;
    }
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut packet = [0; 64];
            // An empty packet ends it, and so does silence.
            while far.recv(&mut packet).is_ok_and(|bytes| bytes > 0) && far.send(&packet).is_ok() {}
        });
        let (began, mut times, mut packet) = (Instant::now(), Vec::new(), [0; 64]);
        while times.len() < TRIPS_MAX && began.elapsed() < TIME_MAX {
            let sent = Instant::now();
            near.send(&packet)?;
            match near.recv(&mut packet) {
                Ok(_) => times.push(sent.elapsed()),
                Err(error) if times.is_empty() => return Err(error),
                Err(_) => break,
            }
        }
        near.send(&[])?;
        Ok(times)
    })
}

/// A connection is open, or refused, after one round trip.
fn connections(peer: &str) -> io::Result<Vec<Duration>> {
    let address = peer.to_socket_addrs()?.next().ok_or(ErrorKind::NotFound)?;
    let one = |_| {
        let began = Instant::now();
        match TcpStream::connect_timeout(&address, PATIENCE) {
            Err(error) if error.kind() != ErrorKind::ConnectionRefused => Err(error),
            Ok(_) | Err(_) => Ok(began.elapsed()),
        }
    };
    (0..CONNECTIONS).map(one).collect()
}
