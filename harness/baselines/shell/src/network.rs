//! The ways to peers and clients: all by QUIC, or all by TCP, where QUIC is left for questions about the status.

use bytes::Bytes;
use synod_engine::ids::{ClientId, ReplicaId};
use synod_engine::metrics::Report;
use synod_engine::seams::Network;
use synod_engine::wire::{Frame, Lane};
use synod_node::member::Links;
use synod_transport::QuicNetwork;

use crate::gateway::TcpGateway;
use crate::tcp::TcpMesh;

pub enum PeerNetwork {
    /// Synod's own links: QUIC with mutual TLS, three lanes.
    Quic(QuicNetwork),
    /// TCP between the peers and for the clients of a load.
    Tcp {
        clients: QuicNetwork,
        peers: TcpMesh,
    },
}

impl Links for PeerNetwork {
    async fn close(self) {
        match self {
            PeerNetwork::Quic(network) => network.close().await,
            PeerNetwork::Tcp { clients, peers } => {
                drop(peers);
                clients.close().await;
            }
        }
    }
}

impl PeerNetwork {
    fn quic(&mut self) -> &mut QuicNetwork {
        match self {
            PeerNetwork::Quic(network) => network,
            PeerNetwork::Tcp { clients, .. } => clients,
        }
    }
}

impl Network for PeerNetwork {
    fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame) {
        match self {
            PeerNetwork::Quic(network) => network.send(to, lane, frame),
            PeerNetwork::Tcp { peers, .. } => peers.send(to, lane, frame),
        }
    }

    fn reply(&mut self, client: ClientId, frame: Bytes) {
        match self {
            PeerNetwork::Tcp { peers, .. } if TcpGateway::has(client) => {
                peers.clients.reply(client, frame);
            }
            _ => self.quic().reply(client, frame),
        }
    }

    fn has_reply_backlog(&self, client: ClientId) -> bool {
        match self {
            PeerNetwork::Tcp { peers, .. } if TcpGateway::has(client) => {
                peers.clients.has_reply_backlog(client)
            }
            PeerNetwork::Quic(clients) | PeerNetwork::Tcp { clients, .. } => {
                clients.has_reply_backlog(client)
            }
        }
    }

    fn replied_bytes(&self) -> u64 {
        match self {
            PeerNetwork::Quic(network) => network.replied_bytes(),
            PeerNetwork::Tcp { clients, peers } => {
                clients.replied_bytes() + peers.clients.replied_bytes()
            }
        }
    }

    fn expel(&mut self, client: ClientId) {
        match self {
            PeerNetwork::Tcp { peers, .. } if TcpGateway::has(client) => {
                peers.clients.expel(client);
            }
            _ => self.quic().expel(client),
        }
    }

    fn announce(&mut self, frame: Bytes) {
        if let PeerNetwork::Tcp { peers, .. } = self {
            peers.clients.announce(frame.clone());
        }
        self.quic().announce(frame);
    }

    fn flush_peers(&mut self) {
        if let PeerNetwork::Tcp { peers, .. } = self {
            peers.flush_peers();
        }
    }

    fn flush(&mut self) {
        if let PeerNetwork::Tcp { peers, .. } = self {
            peers.flush();
        }
        self.quic().flush();
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        match self {
            PeerNetwork::Quic(network) => network.report_metrics(report),
            PeerNetwork::Tcp { clients, peers } => {
                clients.report_metrics(report);
                peers.report_metrics(report);
            }
        }
    }
}
