//! The calls and invitations to peers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quinn::Connection;
use synod_engine::ids::ReplicaId;
use tokio::task::JoinSet;

use super::Mesh;
use crate::backoff::{self, Backoff};
use crate::handshake::{self, HandshakeError, PeerConnection, bounded, greet_peer};
use crate::lookup::Lookup;
use crate::{invitation, rate_limited_log};

/// The interval between attempts to reach one peer that does not answer. On a path for which the timers are suitable,
/// the first attempt is answered before the second.
const CALLS_AT_A_TIME: u32 = 5;

impl Mesh {
    /// Maintains the link to a peer to which this replica initiates the connection. One that is not listed has no `lookup`.
    pub async fn keep_dialling(self: Arc<Mesh>, peer: ReplicaId, mut lookup: Option<Lookup>) {
        let link = Arc::clone(self.link(peer).expect("every peer has a link"));
        let mut backoff = Backoff::new(self.seed ^ (u64::from(peer.0) << 32));
        let (mut invitations, mut is_invited) = (link.invitation.subscribe(), false);
        loop {
            // Nobody may be listening where invitations come from, so the listed address has every second attempt.
            is_invited = !is_invited && invitations.borrow().has_changed();
            let (address, dialled) = match &mut lookup {
                Some(lookup) if !is_invited => {
                    (lookup.address().clone(), self.dial(peer, lookup).await)
                }
                _ => {
                    invitations.changed().await.expect("the link exists");
                    let address = invitations.borrow().expect("it has come");
                    (address.into(), self.dial_at(peer, address).await)
                }
            };
            let delay_max = match dialled {
                Ok(connection) => {
                    backoff.reset();
                    self.run_link(connection).await;
                    invitations.mark_unchanged();
                    backoff::DELAY_MAX
                }
                Err(error) => {
                    self.counters.handshake_failures.add(1);
                    let why = rate_limited_log::words(&error);
                    link.log().warn(format!(
                        "cannot reach replica {} at {address}: {why}",
                        peer.0
                    ));
                    // After a timeout the next attempt follows soon, so that a restarted peer is found quickly.
                    if matches!(error, HandshakeError::TimedOut(_)) {
                        backoff.reset();
                    }
                    match error.is_lasting() {
                        true => backoff::PEER_REFUSED_DELAY_MAX,
                        false => backoff::DELAY_MAX,
                    }
                }
            };
            tokio::time::sleep(backoff.next(delay_max)).await;
        }
    }

    /// Keeps track of the address of a peer that initiates the connection, in case it has a host name and moves, and invites it while
    /// the link is down.
    pub async fn keep_expecting(self: Arc<Mesh>, peer: ReplicaId, mut lookup: Lookup) {
        let link = self.link(peer).expect("every peer has a link");
        let mut expected_from = Vec::new();
        loop {
            let answer = lookup.addresses().await;
            let next_at = Instant::now() + invitation::until_next_lookup(answer.is_ok());
            if let Ok(addresses) = answer {
                self.limiter.expect_addresses(peer, &addresses);
                expected_from = addresses;
            }
            while Instant::now() < next_at {
                tokio::time::sleep(invitation::interval(self.local.timeout)).await;
                if let Some(address) = expected_from.first().copied().filter(|_| !link.is_up()) {
                    expected_from.rotate_left(1);
                    self.invite(peer, address).await;
                }
            }
        }
    }

    /// To report that a link can't be made is left to the side that dials.
    async fn invite(&self, peer: ReplicaId, address: SocketAddr) {
        let dialling = self.dialling();
        let dialled = handshake::dial(&self.endpoint, &dialling, address, self.local, peer);
        if let Ok(connection) = dialled.await {
            // The peer has yet to receive the certificate of this replica.
            let _ = tokio::time::timeout(self.local.timeout, connection.closed()).await;
        }
    }

    /// Tries every address of the peer.
    async fn dial(
        &self,
        peer: ReplicaId,
        lookup: &mut Lookup,
    ) -> Result<PeerConnection, HandshakeError> {
        let mut failures = Vec::new();
        for address in lookup.addresses().await? {
            match self.dial_at(peer, address).await {
                Ok(connection) => {
                    lookup.reached(address);
                    return Ok(connection);
                }
                Err(error) => failures.push((error, false)),
            }
        }
        Err(HandshakeError::most_telling(failures))
    }

    async fn dial_at(
        &self,
        peer: ReplicaId,
        address: SocketAddr,
    ) -> Result<PeerConnection, HandshakeError> {
        let connection = self.call(&self.dialling(), peer, address).await?;
        bounded(
            &connection,
            self.local.greeting_max(),
            greet_peer(connection.clone(), self.local, peer),
        )
        .await
    }

    /// Makes further attempts while earlier ones are waiting for an answer, until the first succeeds or the time is
    /// up. QUIC itself would repeat a first packet after longer and longer pauses, while the peer may be back and a
    /// leader may be waiting for it.
    async fn call(
        &self,
        dialling: &quinn::ClientConfig,
        peer: ReplicaId,
        address: SocketAddr,
    ) -> Result<Connection, HandshakeError> {
        let pause = self.local.timeout / CALLS_AT_A_TIME;
        let mut calls = JoinSet::new();
        loop {
            let (endpoint, dialling, local) = (self.endpoint.clone(), dialling.clone(), self.local);
            calls.spawn(async move {
                handshake::dial(&endpoint, &dialling, address, local, peer).await
            });
            tokio::select! {
                Some(called) = calls.join_next() => {
                    return called.expect("a call neither panics nor is aborted");
                }
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    fn dialling(&self) -> quinn::ClientConfig {
        let credentials = self.credentials.lock();
        let credentials = credentials.expect("no holder of credentials panics");
        credentials.dialling.clone()
    }
}
