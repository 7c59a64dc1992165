//! All connections of a replica. It dials some peers, and accepts connections from the others and from clients.
//!
//! Two replicas share a single connection. In this way acknowledgements travel together with data instead of in separate packets.

mod dialling;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use quinn::{Connecting, Connection, ConnectionError, Endpoint, Incoming, TransportErrorCode};
use synod_engine::ids::ReplicaId;
use synod_engine::metrics::Report;
use tokio::task::JoinSet;

use crate::TransportConfig;
use crate::TransportError;
use crate::calls::{Call, Calls, Origin};
use crate::close::CloseCode;
use crate::counters::Counters;
use crate::endpoint;
use crate::gateway::Gateway;
use crate::handshake::{
    self, HandshakeError, Local, PeerConnection, accept_client, accept_peer, bounded, encrypted,
};
use crate::handshake_limiter::{HandshakeLimiter, HandshakePermit, HandshakeRequest, Verdict};
use crate::identity::Identity;
use crate::inbox::InboxShared;
use crate::invitation;
use crate::limits::Limits;
use crate::link::{Link, links};
use crate::link_report::LinkReport;
use crate::metrics;
use crate::path::route_to;
use crate::paths::{Party, Paths};
use crate::rate_limited_log::{self, RateLimitedLog};
use crate::renewal::{Renewable, expect_unrevoked};
use crate::socket::GsoSocket;
use crate::tickets::expect_unexpired;
use crate::version::{Role, Version};

/// The number of refusals before other tasks get a turn.
const REFUSALS_IN_A_ROW: u32 = 16;
/// Connections of neither a client nor a link. Quinn keeps a failed handshake for up to a minute after its permit is gone.
const UNUSED_MAX: usize = 256;

pub struct Mesh {
    endpoint: Endpoint,
    pub socket: Arc<GsoSocket>,
    credentials: Mutex<Credentials>,
    mtu_max: u16,
    paths: Mutex<Paths>,
    local: Local,
    limits: Limits,
    seed: u64,
    /// Indexed by replica id.
    links: Vec<Option<Arc<Link>>>,
    /// The peers that initiate their connections to this replica.
    diallers: Vec<ReplicaId>,
    limiter: Arc<HandshakeLimiter>,
    pub gateway: Gateway,
    inbox: Arc<InboxShared>,
    counters: Arc<Counters>,
    /// Separate logs for callers from the addresses of peers and for all others, so that the latter cannot hide
    /// messages about the former.
    log: RateLimitedLog,
    strangers: RateLimitedLog,
}

/// The current identity, which can change at run time.
struct Credentials {
    identity: Identity,
    dialling: quinn::ClientConfig,
    accepting: quinn::ServerConfig,
}

impl Mesh {
    pub fn new(
        config: &TransportConfig,
        inbox: &Arc<InboxShared>,
        counters: &Arc<Counters>,
    ) -> Result<Mesh, TransportError> {
        let own_name = crate::identity::replica_name(config.cluster, config.replica);
        config.identity.expect_name(&own_name)?;
        config.identity.expect_alive()?;
        let local = Local::of(config);
        let links = links(config, inbox, counters)?;
        let accepting =
            endpoint::server_config(&config.identity, (local.version, config.mtu_max), counters)?;
        let (endpoint, socket) = endpoint::bind(
            config.listen,
            &config.identity,
            config.mtu_max,
            Some((counters, &accepting)),
        )?;
        let calling = (Role::Peer, local.version);
        let dialling = endpoint::client_config(&config.identity, calling, config.mtu_max)?;
        Ok(Mesh {
            endpoint,
            socket,
            credentials: Mutex::new(Credentials {
                identity: config.identity.clone(),
                dialling,
                accepting,
            }),
            mtu_max: config.mtu_max,
            paths: Paths::new(config.mtu_max, Arc::clone(&counters.paths_spared), route_to).into(),
            local,
            limits: config.limits.clone(),
            seed: config.seed,
            links,
            diallers: config.diallers(),
            limiter: Arc::new(HandshakeLimiter::new(
                config.limits.clone(),
                config.callers(),
            )),
            gateway: Gateway::new(
                Arc::clone(inbox),
                Arc::clone(counters),
                config.limits.clone(),
            ),
            inbox: Arc::clone(inbox),
            counters: Arc::clone(counters),
            log: RateLimitedLog::default(),
            strangers: RateLimitedLog::rare(),
        })
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub fn link(&self, peer: ReplicaId) -> Option<&Arc<Link>> {
        self.links.get(usize::from(peer.0))?.as_ref()
    }

    pub fn links_up(&self) -> usize {
        self.links
            .iter()
            .flatten()
            .filter(|link| link.is_up())
            .count()
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        let links = || self.links.iter().flatten();
        LinkReport::of(links().filter_map(|link| link.stats())).report_metrics(report);
        report(metrics::CERTIFICATE_EXPIRES_S, self.identity().expires_in());
        let otherwise = links().filter(|link| link.has_other_limits()).count();
        report(metrics::LINKS_WITH_OTHER_LIMITS, otherwise as u64);
    }

    /// Accepts connections, each in its own task. Returns if the socket has failed.
    pub async fn accept(self: Arc<Mesh>) {
        let mut connections = JoinSet::new();
        let (mut calls, mut in_a_row) = (Calls::new(), 0);
        while let Some(call) = self.next_call(&mut calls).await {
            while connections.try_join_next().is_some() {}
            let begun = self.answer(call);
            in_a_row += 1;
            // A handshake takes about a millisecond of the thread that also runs the engine, and a refusal about a
            // hundredth of that. Other tasks get a turn after each handshake and after a number of refusals.
            if begun.is_some() || in_a_row >= REFUSALS_IN_A_ROW {
                in_a_row = 0;
                tokio::task::yield_now().await;
            }
            if let Some((connecting, address, permit)) = begun {
                connections.spawn(Arc::clone(&self).serve(connecting, address, permit));
            }
        }
        // If the endpoint is closed deliberately, this task is stopped first. The socket must have failed, so this
        // replica can no longer reach anyone, which must be reported.
        self.inbox
            .fail("the UDP socket failed: no peer and no client can be reached any more");
    }

    /// The first of `calls`, after all that have arrived were added. `None` if the socket has failed.
    async fn next_call(&self, calls: &mut Calls<Incoming>) -> Option<Call<Incoming>> {
        loop {
            let incoming = tokio::select! {
                biased;
                incoming = self.endpoint.accept() => incoming?,
                () = std::future::ready(()), if !calls.is_empty() => return calls.remove(0),
            };
            let origin = Origin {
                address: incoming.remote_address(),
                is_proven: incoming.remote_address_validated(),
                is_peer: self.limiter.is_peer_address(incoming.remote_address()),
            };
            calls.push(incoming, origin);
        }
    }

    /// Starts a handshake or refuses it.
    fn answer(&self, call: Call<Incoming>) -> Option<(Connecting, SocketAddr, HandshakePermit)> {
        let incoming = call.incoming;
        let address = incoming.remote_address();
        let used = self.gateway.clients() + self.links_up();
        let unused = self.endpoint.open_connections().saturating_sub(used);
        let is_peer = self.limiter.is_peer_address(address);
        let verdict = match incoming.remote_address_validated() {
            true if call.is_outdated => Verdict::Ignore,
            false if call.is_outdated => Verdict::Prove,
            true if unused >= UNUSED_MAX && !is_peer => Verdict::Ignore,
            false if unused >= UNUSED_MAX / 2 => Verdict::Prove,
            proven => self.limiter.decide(HandshakeRequest {
                address,
                proven,
                gateway_full: self.gateway.is_full(),
            }),
        };
        match verdict {
            Verdict::Accept(permit) => {
                self.counters.handshakes_begun.add(1);
                let accepted = match is_peer {
                    true => incoming.accept(),
                    false => incoming.accept_with(self.for_client(address)),
                };
                match accepted {
                    Ok(connecting) => return Some((connecting, address, permit)),
                    // It can't be decrypted, as when it comes after its handshake has ended. That says nothing about the caller's certificate.
                    Err(ConnectionError::TransportError(error))
                        if error.code == TransportErrorCode::PROTOCOL_VIOLATION =>
                    {
                        self.counters.handshakes_ignored.add(1)
                    }
                    Err(error) => self.failed(address, &error.into()),
                }
            }
            Verdict::Prove => {
                self.counters.handshakes_asked_for_proof.add(1);
                let asked = incoming.retry();
                assert!(asked.is_ok(), "who has not proved its address may be asked");
            }
            Verdict::Refuse => {
                self.counters.handshakes_refused.add(1);
                self.counters.gateway_over_limit_clients.add(1);
                incoming.refuse();
            }
            Verdict::Ignore => {
                self.counters.handshakes_ignored.add(1);
                incoming.ignore();
            }
        }
        None
    }

    /// Quinn can't change these settings when a certificate shows who is calling. So a peer that is not listed has them too, the first time.
    fn for_client(&self, address: SocketAddr) -> Arc<quinn::ServerConfig> {
        let mut paths = self.paths.lock().expect("no holder of paths panics");
        let discovery = paths.discovery(Instant::now(), address, Party::Other, |_| None);
        let transport = endpoint::caller_transport(discovery, self.gateway.clients());
        let credentials = self.credentials.lock();
        let mut accepting = credentials
            .expect("no holder of credentials panics")
            .accepting
            .clone();
        accepting.transport_config(Arc::new(transport));
        Arc::new(accepting)
    }

    async fn serve(
        self: Arc<Mesh>,
        connecting: Connecting,
        address: SocketAddr,
        permit: HandshakePermit,
    ) {
        let result = match encrypted(connecting, permit.handshake_max()).await {
            Ok(connection) => self.serve_connection(connection, permit).await,
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            self.failed(address, &error);
        }
    }

    fn failed(&self, address: SocketAddr, error: &HandshakeError) {
        if error.is_withdrawn() {
            return tracing::debug!("the caller at {address} hung up");
        }
        self.counters.handshake_failures.add(1);
        let log = match self.limiter.is_peer_address(address) {
            true => &self.log,
            false => &self.strangers,
        };
        let why = rate_limited_log::words(error);
        log.warn(format!("the connection from {address} was refused: {why}"));
    }

    async fn serve_connection(
        &self,
        connection: Connection,
        permit: HandshakePermit,
    ) -> Result<(), HandshakeError> {
        let timeout = permit.handshake_max();
        let unexpired = expect_unexpired(connection.peer_identity(), &self.identity().clock());
        bounded(&connection, timeout, async { unexpired }).await?;
        match Version::agreed(connection.handshake_data()) {
            Some((Role::Peer, _)) => {
                let leaf = handshake::peer_certificate(&connection);
                if let Some(peer) = invitation::sender(leaf.as_ref(), &self.local, &self.diallers) {
                    let link = self.link(peer).expect("every other replica has a link");
                    link.invitation
                        .send_replace(Some(connection.remote_address()));
                    CloseCode::Hello.close(&connection, invitation::TAKEN);
                    return Ok(());
                }
                let greeting = async {
                    // Until a certificate has identified the caller, it gets no further streams and cannot send more
                    // than a Hello.
                    handshake::expect_one_of(leaf.as_ref(), self.local.cluster, &self.diallers)?;
                    endpoint::open_to_peer(&connection);
                    accept_peer(connection.clone(), self.local, &self.diallers).await
                };
                let peer = bounded(&connection, timeout, greeting).await?;
                drop(permit);
                self.run_link(peer).await;
            }
            Some((Role::Client, _)) => {
                let local = Local {
                    frame_bytes_max: self.limits.request_bytes_max,
                    ..self.local
                };
                let greeting = accept_client(connection.clone(), local);
                let (client, identity) = bounded(&connection, timeout, greeting).await?;
                drop(permit);
                let serving = self.gateway.serve(client, identity);
                self.unless_revoked(connection, serving).await;
            }
            // TLS does not negotiate anything else.
            None => CloseCode::Violation.close(&connection, "unknown application protocol"),
        }
        Ok(())
    }

    async fn run_link(&self, peer: PeerConnection) {
        let link = self.link(peer.peer).expect("only peers are greeted");
        let connection = peer.connection.clone();
        let running = async {
            (self.limiter).confirm_address(peer.peer, peer.connection.remote_address());
            link.run(peer).await;
        };
        self.unless_revoked(connection, running).await;
    }

    /// Runs `serving`, which has to list the connection before it first waits. From then on, a renewal finds it.
    async fn unless_revoked(&self, connection: Connection, serving: impl Future<Output = ()>) {
        if !self.close_if_revoked(&connection) {
            // Another thread may renew the certificates just before it is listed.
            tokio::join!(biased; serving, async { self.close_if_revoked(&connection) });
        }
    }

    /// Returns whether this has closed it.
    fn close_if_revoked(&self, connection: &Connection) -> bool {
        let (address, is_open) = (
            connection.remote_address(),
            connection.close_reason().is_none(),
        );
        let leaf = || handshake::peer_certificate(connection).filter(|_| is_open);
        expect_unrevoked(&self.identity(), address, leaf, &self.counters)
            .inspect_err(|error| error.close_code().close(connection, &error.to_string()))
            .is_err()
    }
}

impl Renewable for Mesh {
    fn counters(&self) -> &Counters {
        &self.counters
    }

    fn identity(&self) -> Identity {
        let credentials = self.credentials.lock();
        credentials
            .expect("no holder of credentials panics")
            .identity
            .clone()
    }

    /// Uses `identity` for all new connections. After an error, the old one remains in use.
    fn renew(&self, identity: Identity) -> Result<(), TransportError> {
        let replica = self.local.replica.expect("a mesh is a replica's");
        identity.expect_name(&crate::identity::replica_name(self.local.cluster, replica))?;
        let accepting = endpoint::server_config(
            &identity,
            (self.local.version, self.mtu_max),
            &self.counters,
        )?;
        let calling = (Role::Peer, self.local.version);
        let dialling = endpoint::client_config(&identity, calling, self.mtu_max)?;
        self.endpoint.set_server_config(Some(accepting.clone()));
        *self
            .credentials
            .lock()
            .expect("no holder of credentials panics") = Credentials {
            identity,
            dialling,
            accepting,
        };
        let links = self.links.iter().flatten();
        let connections = links.filter_map(|link| link.connection());
        for connection in connections.chain(self.gateway.connections()) {
            self.close_if_revoked(&connection);
        }
        Ok(())
    }
}
