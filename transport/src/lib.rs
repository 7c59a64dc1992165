//! Connections between replicas and with clients over QUIC, including the client library.
//!
//! Everything in a process runs on one single-threaded tokio runtime, so tasks use uncontended mutexes and wake each
//! other within the same thread.
//!
//! Absent: storage, and the meaning of ballots. Begin with [`QuicNetwork`] for a replica and with [`Client`] for a client.

#![warn(missing_docs)]
// Only `harness` writes to the terminal, and never waits for it.
#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

mod address;
mod arrivals;
mod authority;
mod backoff;
mod busy;
mod calls;
mod certificate;
mod certificates;
pub mod client;
mod clock;
mod close;
mod congestion;
mod connection_ids;
mod counter;
mod counters;
mod crypto;
mod driver;
mod endpoint;
mod first_packets;
mod frame;
mod gateway;
mod gso;
mod handshake;
mod handshake_limiter;
mod hello;
mod holder;
mod identity;
mod inbox;
mod invitation;
mod limits;
mod link;
mod link_history;
mod link_report;
mod lookup;
mod members;
mod mesh;
pub mod metrics;
mod network;
mod offload;
mod outqueue;
mod path;
mod paths;
mod pem;
mod quic;
mod rate_limited_log;
mod raw;
mod reader;
mod renewal;
mod return_times;
#[cfg(test)]
#[path = "../tests/common/seccomp.rs"]
mod seccomp;
mod seeded;
mod slow_clients;
mod socket;
mod socket_counters;
mod socket_memory;
mod terms;
mod ticket_stock;
mod tickets;
mod tls;
mod total;
mod train_limits;
mod verifiers;
mod version;
mod write_buffer;

use std::net::SocketAddr;

use synod_engine::ids::{ClusterId, MachineName, REPLICAS_MAX, ReplicaId};

pub use address::Address;
#[doc(hidden)]
pub use arrivals::ClientShare;
pub use authority::Life;
#[doc(hidden)]
pub use busy::busy;
pub use certificate::{Certificate, Fingerprint, Revoked};
pub use certificates::{AuthorityKey, CertificateSet, certificates_in, make_certificates};
#[doc(hidden)]
pub use client::DetachedClients;
pub use client::{Client, ClientConfig, ClientCounters, ClientError};
pub use clock::Clock;
pub use crypto::Cipher;
#[doc(hidden)]
pub use driver::DetachedEndpoint;
pub use driver::{DirectNetwork, Woken};
pub use endpoint::CONNECTION_BYTES_MAX;
pub use first_packets::{FirstPackets, Flood};
pub use holder::{ClientIdentity, Holder};
pub use identity::{Identity, replica_name};
pub use inbox::{Inbox, InboxShared};
pub use limits::{Limits, memory_budget};
pub use lookup::{Family, Resolver};
pub use network::{QuicNetwork, check, start};
pub use path::{MTU_MIN, mtu_of_paths};
pub use pem::IdentityError;
pub use raw::{RawClient, RawDialler};
pub use renewal::Renewal;
pub use socket::{buffer_caution, receive_buffer_limit};
pub use terms::Terms;
#[doc(hidden)]
pub use tls::tls_over_tcp;
#[doc(hidden)]
pub use version::Role;
pub use version::{PROTOCOL_VERSION, PROTOCOL_VERSION_MIN};

/// The default upper limit for discovering the UDP payload size: an Ethernet jumbo frame of 9,000 bytes without
/// headers, rounded down. On a path with smaller frames, discovery finds a lower value by itself.
pub const MTU_MAX_DEFAULT: u16 = 8_952;

/// The configuration of a replica's transport.
#[derive(Clone, Debug)]
pub struct TransportConfig {
    /// The cluster.
    pub cluster: ClusterId,
    /// The id of this replica.
    pub replica: ReplicaId,
    /// How many replicas founded the cluster, with the ids from 1. Peers that were told another number are rejected.
    pub founders: u8,
    /// The name of the state machine. Peers with a different one are rejected.
    pub machine: MachineName,
    /// The address on which peers and clients connect.
    pub listen: SocketAddr,
    /// The other replicas of the cluster. Those that are added later connect by themselves.
    pub peers: Vec<(ReplicaId, Address)>,
    /// Resolves host names.
    pub resolver: Resolver,
    /// Its certificate and key, and the CA of the cluster.
    pub identity: Identity,
    /// The largest UDP payload that path discovery tries.
    pub mtu_max: u16,
    /// Limits on memory and on the number of clients.
    pub limits: Limits,
    /// Limits that the peers should have as well.
    pub terms: Terms,
    /// Seeds the jitter of reconnect delays.
    pub seed: u64,
}

impl TransportConfig {
    /// Whether this replica initiates the connection to `peer`. A founding member connects to those with higher ids. Who
    /// is added later connects to everyone before it, because they were not told its address. Where the one that dials
    /// lacks the address all the same, it gets an [`invitation`].
    pub(crate) fn dials(&self, peer: ReplicaId) -> bool {
        match self.replica.max(peer).0 > self.founders {
            true => peer < self.replica,
            false => peer > self.replica,
        }
    }

    /// The replicas that initiate their connections to this one.
    pub(crate) fn diallers(&self) -> Vec<ReplicaId> {
        let others = self.others().map(|(peer, _)| peer);
        others.filter(|peer| !self.dials(*peer)).collect()
    }

    /// From where the others call or invite, as far as that is known without a lookup.
    pub(crate) fn callers(&self) -> impl Iterator<Item = (ReplicaId, Option<SocketAddr>)> {
        self.others()
            .map(|(peer, address)| (peer, address.and_then(Address::socket)))
    }

    /// Every replica that may become a peer, with its address if it is listed.
    pub(crate) fn others(&self) -> impl Iterator<Item = (ReplicaId, Option<&Address>)> {
        let listed = self
            .peers
            .iter()
            .map(|(peer, address)| (*peer, Some(address)));
        let is_unlisted =
            |id: &ReplicaId| *id != self.replica && self.peers.iter().all(|(peer, _)| peer != id);
        let unlisted = (1..=REPLICAS_MAX).map(ReplicaId).filter(is_unlisted);
        listed.chain(unlisted.map(|id| (id, None)))
    }
}

/// An invalid configuration.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// The address cannot be used.
    #[error(
        "cannot listen on UDP {address}: {source}{}",
        remedy_for_address(source)
    )]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The error from the system.
        source: std::io::Error,
    },
    /// The certificates cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// TLS rejects the certificates.
    #[error("the certificates cannot be used: {0}")]
    Tls(#[from] rustls::Error),
    /// `mtu_max` is out of range.
    #[error(
        "mtu_max is {mtu_max}, but QUIC has packets of {MTU_MIN} to {} bytes",
        path::MTU_CEILING
    )]
    MtuMax {
        /// The configured value.
        mtu_max: u16,
    },
    /// An id is out of range or occurs twice.
    #[error("replica {} is listed twice, or is not from 1 to 15: every replica needs an id of its own", .0.0)]
    ReplicaIds(ReplicaId),
}

fn remedy_for_address(error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::AddrInUse | std::io::ErrorKind::AddrNotAvailable => {
            " (`listen` must be an address of this machine that no other process uses)"
        }
        _ => "",
    }
}
