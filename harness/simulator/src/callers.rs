//! Clients that all connect at the same moment, with the production library under them.

use std::time::{Duration, Instant};

use bytes::Bytes;

use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::ReadMode;
use synod_transport::{ClientConfig, DetachedClients, MTU_MIN, Resolver};

use crate::member::CLUSTER;
use crate::transports::{Datagram, Host, address, host_at, identities};

/// All times are global, in nanoseconds.
pub struct Callers {
    clients: DetachedClients,
    count: usize,
    origin: Instant,
    /// The next turn that is scheduled.
    pub wake_at: Option<u64>,
}

impl Callers {
    /// `count` clients that call this replica.
    pub fn new(count: usize, to: ReplicaId, now: u64, seed: u64) -> Callers {
        let origin = Instant::now();
        let config = ClientConfig {
            cluster: CLUSTER,
            replicas: vec![(to, address(Host::Replica(to)).into())],
            resolver: Resolver::default(),
            identity: identities()[0].clone(),
            deadline: Duration::MAX,
            reads: ReadMode::default(),
            outstanding_max: 1,
            request_bytes_max: synod_transport::client::REQUEST_BYTES_MAX,
            mtu_max: MTU_MIN,
            seed,
        };
        let begun = DetachedClients::new(&config, count, origin + Duration::from_nanos(now));
        Callers {
            clients: begun.expect("the configuration is sound"),
            count,
            origin,
            wake_at: None,
        }
    }

    /// The number of those that have no connection yet.
    pub fn waiting(&self) -> usize {
        self.count - self.clients.connected()
    }

    pub fn receive(&mut self, now: u64, from: Host, datagram: &[u8]) {
        let now = self.origin + Duration::from_nanos(now);
        self.clients.receive(now, address(from), datagram);
    }

    /// Does what is due, and returns when to come back if nothing arrives.
    pub fn turn(&mut self, now: u64, sent: &mut Vec<Datagram>) -> u64 {
        let now = self.origin + Duration::from_nanos(now);
        self.clients.turn(now, |to, bytes| {
            sent.push(Datagram {
                to: host_at(to),
                bytes: Bytes::copy_from_slice(bytes),
            });
        });
        (self.clients.deadline() - self.origin).as_nanos() as u64
    }
}
