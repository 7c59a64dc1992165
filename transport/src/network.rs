//! The transport as seen by the engine.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quinn::VarInt;
use synod_engine::ids::{ClientId, ReplicaId, ReplicaSet};
use synod_engine::metrics::Report;
use synod_engine::seams::{Network, RoundTrip};
use synod_engine::wire::{Frame, Lane};
use tokio::task::AbortHandle;

use crate::close::CloseCode;
use crate::counters::Counters;
use crate::identity::replica_name;
use crate::inbox::Inbox;
use crate::lookup::{Family, Lookup};
use crate::mesh::Mesh;
use crate::metrics;
use crate::outqueue::OutQueue;
use crate::path::check_mtu_max;
use crate::renewal::Renewal;
use crate::{Address, TransportConfig, TransportError, members, socket};

/// How long [`QuicNetwork::close`] waits until the other sides know.
const CLOSE_WAIT: Duration = Duration::from_millis(300);

/// Sends frames to peers and clients over QUIC. All connections are closed when it is dropped.
pub struct QuicNetwork {
    mesh: Arc<Mesh>,
    counters: Arc<Counters>,
    local_addr: SocketAddr,
    /// Queues whose writers must be notified at the next flush.
    dirty: Vec<Arc<OutQueue>>,
    tasks: Vec<AbortHandle>,
    replica: ReplicaId,
    /// As configured.
    peers: Vec<(ReplicaId, Address)>,
}

/// Fails if [`start`] would fail because of the certificates, the size of packets or the address, but starts nothing. This allows a check
/// before work that takes long.
pub fn check(config: &TransportConfig) -> Result<(), TransportError> {
    let TransportConfig {
        identity, listen, ..
    } = config;
    identity.expect_name(&replica_name(config.cluster, config.replica))?;
    identity.expect_trusted()?;
    check_mtu_max(config.mtu_max)?;
    let address = *listen;
    socket::expect_free(address).map_err(|source| TransportError::Bind { address, source })
}

/// Binds the port, and starts the tasks that handle all connections on the current tokio runtime.
///
/// # Panics
/// Outside of a tokio runtime.
pub fn start(config: TransportConfig) -> Result<(QuicNetwork, Inbox), TransportError> {
    let counters = Arc::new(Counters::default());
    let inbox = Inbox::new(config.limits.clone(), Arc::clone(&counters));
    let mesh = Arc::new(Mesh::new(&config, &inbox.shared(), &counters)?);
    let listen = config.listen;
    let bound = mesh.endpoint().local_addr();
    let local_addr = bound.map_err(|source| TransportError::Bind {
        address: listen,
        source,
    })?;
    let mut tasks = vec![tokio::spawn(Arc::clone(&mesh).accept()).abort_handle()];
    for (peer, address) in config.others() {
        let family = Family::of_listener(local_addr.ip());
        let lookup = address.map(|at| Lookup::new(at.clone(), family, config.resolver.clone()));
        if config.dials(peer) {
            let dialling = Arc::clone(&mesh).keep_dialling(peer, lookup);
            tasks.push(tokio::spawn(dialling).abort_handle());
        } else if let Some(lookup) = lookup {
            let expecting = Arc::clone(&mesh).keep_expecting(peer, lookup);
            tasks.push(tokio::spawn(expecting).abort_handle());
        }
    }
    let network = QuicNetwork {
        mesh,
        counters,
        local_addr,
        dirty: Vec::new(),
        tasks,
        replica: config.replica,
        peers: config.peers,
    };
    Ok((network, inbox))
}

impl QuicNetwork {
    /// The address on which this replica listens, with the actual port if the configuration contains 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// The number of connected peers.
    pub fn links_up(&self) -> usize {
        self.mesh.links_up()
    }

    /// A handle to replace the certificates at run time.
    pub fn renewal(&self) -> Renewal {
        Renewal::new(&self.mesh)
    }

    /// Tells peers and clients the reason and gives them a moment to receive it.
    pub async fn close(self) {
        let mesh = Arc::clone(&self.mesh);
        drop(self);
        // Those that do not answer in time will notice through a timeout.
        let _ = tokio::time::timeout(CLOSE_WAIT, mesh.endpoint().wait_idle()).await;
    }
}

impl Drop for QuicNetwork {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
        let reason = format!("replica {} shuts down", self.replica.0);
        let code = VarInt::from_u32(CloseCode::Shutdown as u32);
        // Otherwise it would tell clients that it is there, and then refuse the handshakes on which they spend their tickets.
        self.mesh.endpoint().set_server_config(None);
        self.mesh.endpoint().close(code, reason.as_bytes());
    }
}

impl Network for QuicNetwork {
    fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame) {
        assert_ne!(
            to, self.replica,
            "a message to the own replica reached the network"
        );
        match self.mesh.link(to) {
            Some(link) => self.dirty.extend(link.send(lane, &frame)),
            None => self.counters.link_dropped_frames.add(1),
        }
    }

    fn reply(&mut self, client: ClientId, frame: Bytes) {
        self.dirty.extend(self.mesh.gateway.reply(client, &frame));
    }

    fn expel(&mut self, client: ClientId) {
        self.mesh.gateway.expel(client);
    }

    fn has_reply_backlog(&self, client: ClientId) -> bool {
        self.mesh.gateway.has_reply_backlog(client)
    }

    fn announce(&mut self, frame: Bytes) {
        self.dirty.extend(self.mesh.gateway.announce(frame));
    }

    fn addresses(&self, of: ReplicaSet, later: ReplicaSet) -> Vec<(ReplicaId, String)> {
        let caller = |peer| Some(self.mesh.link(peer)?.connection()?.remote_address());
        members::addresses(of, later, &self.peers, caller)
    }

    fn unsent_bytes(&self, peer: ReplicaId) -> usize {
        self.mesh.link(peer).map_or(0, |link| link.unsent_bytes())
    }

    fn replied_bytes(&self) -> u64 {
        self.counters.client_sent.bytes.get()
    }

    fn interface_bytes(&self) -> usize {
        self.mesh.socket.interface_bytes()
    }

    fn round_trip(&self, peer: ReplicaId) -> Option<RoundTrip> {
        let path = self.mesh.link(peer)?.stats()?.path;
        // Quinn keeps the deviation to itself, so round trips are taken to lie as far above their mean as below.
        let overdue = path.rtt + path.rtt.saturating_sub(path.min_rtt);
        Some(RoundTrip {
            shortest_ns: path.min_rtt.as_nanos() as u64,
            usual_ns: path.rtt.as_nanos() as u64,
            overdue_ns: overdue.as_nanos() as u64,
            window_bytes: path.cwnd as usize,
        })
    }

    fn flush(&mut self) {
        for queue in self.dirty.drain(..) {
            queue.flush();
        }
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        self.counters.report_metrics(report);
        self.mesh.report_metrics(report);
        report(metrics::UDP_RECEIVE_DROPPED, self.mesh.socket.drops());
        let gateway = &self.mesh.gateway;
        report(metrics::GATEWAY_CLIENTS, gateway.clients() as u64);
        report(metrics::GATEWAY_CLIENTS_LIMIT, gateway.clients_max() as u64);
    }
}

#[cfg(test)]
mod tests {
    use synod_engine::ids::ClusterId;

    use super::*;
    use crate::{Identity, Limits, MTU_MAX_DEFAULT};

    #[tokio::test]
    async fn a_socket_that_is_gone_is_an_error_and_no_silence() {
        let (cluster, replica) = (ClusterId(7), ReplicaId(1));
        let (network, inbox) = start(TransportConfig {
            cluster,
            replica,
            founders: 1,
            machine: synod_engine::ids::MachineName::NONE,
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            peers: Vec::new(),
            resolver: crate::Resolver::default(),
            identity: Identity::for_test(cluster, replica),
            mtu_max: MTU_MAX_DEFAULT,
            limits: Limits::default(),
            terms: crate::Terms::default(),
            seed: 1,
        })
        .expect("it starts");
        assert_eq!(inbox.failure(), None);
        // This is as bad as a failed socket: no connection would be accepted any more.
        network.mesh.endpoint().close(VarInt::from_u32(0), b"");
        let failed = tokio::time::timeout(Duration::from_secs(30), inbox.notified()).await;
        failed.expect("the failure wakes the loop");
        let why = inbox.failure().expect("a reason");
        assert!(why.contains("UDP socket"), "{why}");
    }
}
