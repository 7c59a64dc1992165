//! The production driver of QUIC under each replica, for seeds in which links carry datagrams.

use std::fs::OpenOptions;
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::ids::{MachineName, REPLICAS_MAX, ReplicaId, ReplicaSet, Time};
use synod_engine::seams::Arrival;
use synod_engine::wire::{FRAME_PREFIX_BYTES, Frame, Lane};
use synod_transport::{
    AuthorityKey, DetachedEndpoint, Identity, Limits, Resolver, Terms, TransportConfig,
    make_certificates,
};

use crate::links::Paths;

use crate::member::CLUSTER;

const PORT: u16 = 7_000;

/// The transports of a cluster. All times are those that the replicas' own clocks show.
pub struct Transports {
    origin: Instant,
    replicas: u8,
    mtu: u16,
    running: Vec<Option<Running>>,
}

/// Who sends and receives datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    Replica(ReplicaId),
    /// The machine of those clients that use the production library.
    Clients,
}

/// What follows from a turn.
pub struct Turned {
    /// When to come back if nothing arrives, by the replica's own clock.
    pub due: Option<Time>,
    /// It is busy with a handshake that it has begun.
    pub is_busy: bool,
}

struct Running {
    endpoint: DetachedEndpoint,
    /// What has arrived since the last turn.
    socket: Vec<(Host, Bytes)>,
    /// Whose ports were reported to be closed since then.
    refusals: ReplicaSet,
    /// The next turn that is scheduled, in global time.
    wake_at: Option<u64>,
}

/// A datagram that leaves a host.
pub struct Datagram {
    pub to: Host,
    pub bytes: Bytes,
}

/// Of the clients, and then of each replica. They are made once in a process: all seeds can have the same.
pub(crate) fn identities() -> &'static [Identity] {
    static IDENTITIES: OnceLock<Vec<Identity>> = OnceLock::new();
    IDENTITIES.get_or_init(|| {
        let directory = tempfile::tempdir().expect("a temporary directory for certificates");
        let path = directory.path();
        let replicas: Vec<ReplicaId> = (1..=REPLICAS_MAX).map(ReplicaId).collect();
        write_key(&path.join("ca.key"), 0);
        write_key(&path.join("client.key"), REPLICAS_MAX + 1);
        for replica in &replicas {
            write_key(&path.join(format!("replica-{}.key", replica.0)), replica.0);
        }
        make_certificates(path, CLUSTER, &replicas, AuthorityKey::Discarded).expect("certificates");
        let load = |name: String| {
            let file = |end| path.join(format!("{name}.{end}"));
            Identity::load(&path.join("ca.pem"), &file("pem"), &file("key"))
        };
        let names = replicas.iter().map(|id| format!("replica-{}", id.0));
        let names = ["client".to_string()].into_iter().chain(names);
        let loaded: Result<Vec<_>, _> = names.map(load).collect();
        loaded.expect("they were just made")
    })
}

/// Writes a key of Ed25519, which is used instead of a new one. All signatures by it have the same length. With other
/// algorithms some are a byte longer, and so would be a handshake, and everything after it would come at another time.
fn write_key(path: &Path, number: u8) {
    /// What comes before the 32 bytes of the key in PKCS #8 (RFC 8410, section 7).
    const HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    let key = BASE64_STANDARD.encode([HEAD, &[number; 32]].concat());
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
    let file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    let written = file.and_then(|mut file| file.write_all(pem.as_bytes()));
    written.expect("a key in a temporary directory");
}

pub(crate) fn address(host: Host) -> SocketAddr {
    let last = match host {
        Host::Replica(replica) => replica.0,
        Host::Clients => 0,
    };
    SocketAddr::from(([10, 0, 0, last], PORT))
}

pub(crate) fn host_at(address: SocketAddr) -> Host {
    let SocketAddr::V4(address) = address else {
        unreachable!("all hosts have an IPv4 address");
    };
    match address.ip().octets()[3] {
        0 => Host::Clients,
        replica => Host::Replica(ReplicaId(replica)),
    }
}

impl Transports {
    /// `mtu` is the largest datagram that a path carries, unless it has shrunk.
    pub fn new(replicas: u8, mtu: u16) -> Transports {
        Transports {
            origin: Instant::now(),
            replicas,
            mtu,
            running: (0..replicas).map(|_| None).collect(),
        }
    }

    fn running(&mut self, replica: ReplicaId) -> Option<&mut Running> {
        self.running[usize::from(replica.0) - 1].as_mut()
    }

    fn instant(&self, time: Time) -> Instant {
        self.origin + Duration::from_nanos(time.0)
    }

    pub fn start(&mut self, replica: ReplicaId, now: Time, seed: u64) {
        let peers = (1..=self.replicas).map(ReplicaId);
        let peers = peers.filter(|peer| *peer != replica);
        let config = TransportConfig {
            cluster: CLUSTER,
            replica,
            founders: self.replicas,
            machine: MachineName::NONE,
            listen: address(Host::Replica(replica)),
            peers: peers
                .map(|peer| (peer, address(Host::Replica(peer)).into()))
                .collect(),
            resolver: Resolver::default(),
            identity: identities()[usize::from(replica.0)].clone(),
            // The first hop of most lives is an Ethernet, so that they may send fragments, and do at any rate.
            mtu_max: if seed.is_multiple_of(3) { 9_000 } else { 1_472 },
            limits: Limits {
                fragments_from_bytes_per_s: Some(1),
                ..Limits::default()
            },
            terms: Terms::default(),
            seed,
        };
        let endpoint = DetachedEndpoint::new(&config, self.instant(now));
        self.running[usize::from(replica.0) - 1] = Some(Running {
            endpoint: endpoint.expect("the configuration is sound"),
            socket: Vec::new(),
            refusals: ReplicaSet::EMPTY,
            wake_at: None,
        });
    }

    /// The process dies without a word.
    pub fn stop(&mut self, replica: ReplicaId) {
        self.running[usize::from(replica.0) - 1] = None;
    }

    /// `frame` has no length prefix.
    pub fn send(
        &mut self,
        from: ReplicaId,
        now: Time,
        (to, lane): (ReplicaId, Lane),
        frame: Bytes,
    ) {
        let now = self.instant(now);
        let Some(running) = self.running(from) else {
            return;
        };
        let mut head = BytesMut::with_capacity(FRAME_PREFIX_BYTES);
        head.put_u32_le(frame.len() as u32);
        let frame = Frame {
            head: head.freeze(),
            body: frame,
        };
        running.endpoint.send(now, to, lane, &frame);
    }

    /// The next turn takes it in.
    pub fn receive(&mut self, at: ReplicaId, from: Host, datagram: Bytes) {
        if datagram.len() <= usize::from(self.mtu)
            && let Some(running) = self.running(at)
        {
            running.socket.push((from, datagram));
        }
    }

    /// The next turn learns that the port of `peer` is closed, be that true or not.
    pub fn refuse(&mut self, at: ReplicaId, peer: ReplicaId) {
        if let Some(running) = self.running(at) {
            running.refusals.insert(peer);
        }
    }

    /// Does what is due at a replica, if it runs.
    pub fn turn(
        &mut self,
        at: ReplicaId,
        now: Time,
        arrivals: &mut Vec<Arrival>,
        sent: &mut Vec<Datagram>,
    ) -> Option<Turned> {
        let (instant, origin) = (self.instant(now), self.origin);
        let running = self.running(at)?;
        for (from, datagram) in running.socket.drain(..) {
            let from = address(from);
            running.endpoint.receive(instant, from, &datagram);
        }
        for peer in std::mem::take(&mut running.refusals).iter() {
            (running.endpoint).refused(instant, address(Host::Replica(peer)));
        }
        let is_busy = running.endpoint.turn(instant, arrivals, |to, bytes| {
            sent.push(Datagram {
                to: host_at(to),
                bytes: Bytes::copy_from_slice(bytes),
            });
        });
        let due = running.endpoint.deadline(instant);
        let due = due.map(|due| Time((due - origin).as_nanos() as u64));
        Some(Turned { due, is_busy })
    }

    /// What QUIC has measured at a replica that runs.
    pub fn paths(&mut self, at: ReplicaId) -> Option<Paths> {
        let (running, mut paths) = (self.running(at)?, Paths::default());
        for peer in 1..paths.round_trips.len() {
            if let Some((round_trip, bytes)) = running.endpoint.path(ReplicaId(peer as u8)) {
                (paths.round_trips[peer], paths.unsent_bytes[peer]) = (Some(round_trip), bytes);
            }
        }
        Some(paths)
    }

    /// Whether a turn at `due` is to be scheduled, in global time: not if an earlier one comes anyway.
    pub fn wakes(&mut self, at: ReplicaId, due: u64) -> bool {
        let Some(running) = self.running(at) else {
            return false;
        };
        let is_first = running.wake_at.is_none_or(|pending| due < pending);
        if is_first {
            running.wake_at = Some(due);
        }
        is_first
    }

    /// Whether the turn that was scheduled for now is still wanted.
    pub fn woken(&mut self, at: ReplicaId, now: u64) -> bool {
        let Some(running) = self.running(at) else {
            return false;
        };
        let is_due = running.wake_at == Some(now);
        if is_due {
            running.wake_at = None;
        }
        is_due
    }
}
