//! Frames to peers and clients.

use std::net::SocketAddr;

use bytes::Bytes;
use synod_engine::ids::{ClientId, ReplicaId};
use synod_engine::metrics::Report;
use synod_engine::seams::RoundTrip;
use synod_engine::wire::{Frame, Lane};

use super::Endpoint;
use crate::address::same;
use crate::backoff;
use crate::close::{self, CloseCode};
use crate::driver::burst::Burst;
use crate::driver::client::ClientStream;
use crate::driver::connections::Stage;
use crate::driver::end::End;
use crate::driver::peer::PeerStreams;
use crate::driver::streams::OutStream;
use crate::invitation;
use crate::link_report::LinkReport;
use crate::metrics;
use crate::slow_clients;

impl Endpoint {
    /// Queues a frame for a peer, or drops and counts it.
    pub fn send(&mut self, to: ReplicaId, lane: Lane, frame: &Frame) {
        let at = self.links.connection(to);
        let connection = at.and_then(|at| self.connections.get_mut(at));
        match (at, connection.map(|connection| &mut connection.stage)) {
            (Some(at), Some(Stage::Peer(streams))) => {
                streams.send(lane, frame, &self.counters);
                self.connections.note_output(at);
            }
            _ => self.counters.link_dropped_frames.add(1),
        }
    }

    /// A connection has taken a packet of so many bytes.
    pub(super) fn note_packet(&mut self, at: usize, bytes: usize) {
        if self.current != Some(at) {
            self.leave_current();
            (self.current, self.burst) = (Some(at), Burst::default());
        }
        if self.burst.add(bytes) {
            self.drive(at);
        }
    }

    pub(super) fn end_train(&mut self) {
        if let Some(at) = self.current.filter(|_| self.burst.end_train()) {
            self.drive(at);
        }
    }

    /// The round trip to a connected peer.
    pub fn round_trip(&self, peer: ReplicaId) -> Option<RoundTrip> {
        let connection = self.connections.get(self.links.connection(peer)?)?;
        connection.quic.path_estimate()
    }

    /// How much of the Data lane has not left for a connected peer.
    pub fn unsent_bytes(&self, peer: ReplicaId) -> Option<usize> {
        let connection = self.connections.get(self.links.connection(peer)?)?;
        let Stage::Peer(streams) = &connection.stage else {
            return None;
        };
        Some(streams.unsent_bytes(&connection.quic))
    }

    /// Where a connected peer is.
    pub fn remote_address(&self, peer: ReplicaId) -> Option<SocketAddr> {
        let connection = self.connections.get(self.links.connection(peer)?)?;
        Some(connection.quic.remote_address())
    }

    /// Queues a frame for a client, if it is connected. If it is too slow, it is disconnected, because no reply may be
    /// skipped silently.
    pub fn reply(&mut self, client: ClientId, frame: &Bytes) {
        let Some(at) = self.clients.connection(client) else {
            return;
        };
        self.push_reply(at, frame);
        self.relieve();
    }

    /// Queues a frame for every client, and keeps it for new ones.
    pub fn announce(&mut self, frame: Bytes) {
        // Clients move to a new leader.
        self.churn.expect_crowd(self.now);
        for at in self.clients.connections() {
            self.push_reply(at, &frame);
        }
        self.relieve();
        self.clients.announcement = Some(frame);
    }

    /// Disconnects a client that sends invalid messages.
    pub fn expel(&mut self, client: ClientId) {
        if let Some(at) = self.clients.connection(client) {
            let reason = "its frames are no messages".to_owned();
            self.close_one(at, End::Violation(reason));
        }
    }

    /// Whether many replies wait for this client.
    pub fn has_reply_backlog(&self, client: ClientId) -> bool {
        let own = || Some(self.replies(self.clients.connection(client)?)?.bytes());
        self.limits
            .is_reply_backlog(self.clients.queued.bytes(), own)
    }

    /// The replies that wait on a connection, if it is that of a client.
    fn replies(&self, at: usize) -> Option<&OutStream> {
        match &self.connections.get(at)?.stage {
            Stage::Client(client) => Some(&client.out),
            _ => None,
        }
    }

    fn push_reply(&mut self, at: usize, frame: &Bytes) {
        let connection = self.connections.get_mut(at);
        let stage = connection.map(|connection| &mut connection.stage);
        let Some(Stage::Client(client)) = stage else {
            return;
        };
        if client.out.push(frame, &Bytes::new()) {
            self.counters.client_sent.add(1, frame.len() as u64);
            self.connections.note_output(at);
        } else {
            self.too_slow(at, "this client", self.limits.client_queue_bytes_max);
        }
    }

    /// If too much is waiting for all clients together, those with the most waiting replies are disconnected.
    pub(super) fn relieve(&mut self) {
        let (bytes, bytes_max) = (
            self.clients.queued.bytes(),
            self.limits.clients_queue_bytes_max,
        );
        if bytes <= bytes_max {
            return;
        }
        let queue = |at| Some((at, self.replies(at)?.held_bytes()));
        let queues = self.clients.connections().into_iter().filter_map(queue);
        for at in slow_clients::to_disconnect(queues, bytes, bytes_max) {
            self.too_slow(at, "all clients, and most of them for this one", bytes_max);
        }
    }

    fn too_slow(&mut self, at: usize, whom: &str, bytes_max: usize) {
        let reason = format!(
            "more than {bytes_max} bytes of replies wait for {whom}: it has to read faster"
        );
        self.close_one(at, End::Closed(CloseCode::SlowClient, reason));
    }

    /// The connection of a client has ended.
    pub(super) fn client_gone(&mut self, client: &ClientStream, address: SocketAddr, end: End) {
        match end {
            End::Violation(reason) => {
                self.counters.protocol_violations.add(1);
                self.log.warn(format!(
                    "the client at {address} broke the protocol and is disconnected: {reason}"
                ));
            }
            End::Closed(CloseCode::SlowClient, reason) => {
                self.counters.gateway_slow_clients.add(1);
                let identity = &client.identity;
                self.log
                    .warn(format!("{identity} at {address} is disconnected: {reason}"));
            }
            End::Closed(..)
            | End::Lost(_)
            | End::Handshake(_)
            | End::Withdrawn
            | End::Unanswered => {}
        }
        let is_flooded = self.waiting.is_flooded(self.now);
        self.churn
            .note_left(address, client.since, self.now, is_flooded);
        self.clients.remove(client.id, client.granted_bytes);
        self.arrivals.push_client_gone(client.id);
    }

    /// The connection of a peer has ended.
    pub(super) fn link_down(&mut self, at: usize, streams: &PeerStreams, end: End) {
        self.counters.link_dropped_frames.add(streams.frames());
        let link = self.links.get_mut(streams.peer).expect("it was linked");
        if let End::Violation(reason) = &end {
            self.counters.protocol_violations.add(1);
            link.log.warn(format!(
                "replica {} broke the protocol, its connection is closed: {reason}",
                streams.peer.0
            ));
        }
        let reason = end.into_connection_error();
        link.history.broke(&reason, &link.log);
        if link.up == Some(at) {
            link.up = None;
            link.invite_at = self.now + invitation::interval(self.local.timeout);
            if close::is_farewell(&reason) {
                self.arrivals.push_peer_gone(streams.peer);
            }
            if let Some(dialler) = &mut link.dialler {
                dialler.rest(self.now, backoff::DELAY_MAX);
            }
        }
    }

    /// The port at this address has refused a datagram, or so it seems.
    pub fn refused(&mut self, address: SocketAddr) {
        for at in self.links.iter().filter_map(|link| link.up) {
            if let Some(connection) = self.connections.get_mut(at)
                && same(connection.quic.remote_address(), address)
                && let Stage::Peer(streams) = &mut connection.stage
            {
                match streams.hints.admit(self.now, &mut connection.quic) {
                    true => self.arrivals.push_peer_gone(streams.peer),
                    false => self.counters.link_hints_ignored.add(1),
                }
                self.connections.note_output(at);
            }
        }
    }

    /// The number of connected peers.
    pub fn links_up(&self) -> usize {
        self.links.iter().filter(|link| link.up.is_some()).count()
    }

    /// The current size of packets to a peer, if it is connected.
    #[cfg(test)]
    pub fn mtu(&self, peer: ReplicaId) -> Option<usize> {
        let connection = self.connections.get(self.links.connection(peer)?)?;
        Some(usize::from(connection.quic.mtu()))
    }

    /// The number of connections, including those that end.
    #[cfg(test)]
    pub fn connections_len(&self) -> usize {
        self.connections.iter().count()
    }

    /// The address of the caller that is answered next.
    #[cfg(test)]
    pub fn next_caller(&self) -> Option<std::net::SocketAddr> {
        self.callers.first_address()
    }

    /// Reports QUIC's statistics for the connected links, and the number of clients.
    pub fn report_metrics(&self, report: &mut Report<'_>) {
        let up = || {
            let up = self.links.iter().filter_map(|link| link.up);
            up.filter_map(|at| self.connections.get(at))
        };
        let stats = up().map(|connection| connection.quic.stats());
        LinkReport::of(stats).report_metrics(report);
        let otherwise = up().filter(|connection| match &connection.stage {
            Stage::Peer(streams) => streams.has_other_limits,
            _ => false,
        });
        report(metrics::LINKS_WITH_OTHER_LIMITS, otherwise.count() as u64);
        report(metrics::CERTIFICATE_EXPIRES_S, self.identity.expires_in());
        report(metrics::GATEWAY_CLIENTS, self.clients.len() as u64);
        let clients_max = self.limits.clients_max as u64;
        report(metrics::GATEWAY_CLIENTS_LIMIT, clients_max);
    }
}
