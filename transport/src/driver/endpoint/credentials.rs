//! The certificates of a replica, and what becomes of its connections when they change.

use std::sync::Arc;

use quinn_proto::{ClientConfig, ServerConfig};

use super::Endpoint;
use crate::counters::Counters;
use crate::driver::connections::{Connection, Stage};
use crate::driver::end::End;
use crate::driver::greeting::peer_certificate;
use crate::handshake::Local;
use crate::identity::{Identity, replica_name};
use crate::renewal::expect_unrevoked;
use crate::version::Role;
use crate::{TransportError, endpoint};

/// The configuration of QUIC that depends on the identity of this replica.
pub struct Credentials {
    pub identity: Identity,
    pub accepting: ServerConfig,
    pub dialling: ClientConfig,
}

impl Credentials {
    /// Fails if the certificate is that of another replica.
    pub fn new(
        identity: Identity,
        local: &Local,
        counters: &Arc<Counters>,
    ) -> Result<Credentials, TransportError> {
        let replica = local.replica.expect("only replicas accept connections");
        identity.expect_name(&replica_name(local.cluster, replica))?;
        Ok(Credentials {
            accepting: endpoint::accepting_config(&identity, local.version, counters)?,
            dialling: endpoint::dialling_config(&identity, (Role::Peer, local.version))?,
            identity,
        })
    }
}

impl Endpoint {
    /// Uses other certificates for new connections, and closes those whose certificate is revoked now.
    pub fn renew(&mut self, credentials: Credentials) {
        // It would take callers again, and never answer them.
        if self.is_closing {
            return;
        }
        self.accepting = credentials.accepting;
        let accepting = Some(Arc::new(self.accepting.clone()));
        self.connections.quic.set_server_config(accepting);
        self.dialling = credentials.dialling;
        self.identity = credentials.identity;
        for at in self.all(|each| matches!(each.stage, Stage::Peer(_) | Stage::Client(_))) {
            let connection = self.connections.get(at).expect("it was listed");
            if let Err(end) = self.expect_unrevoked(connection) {
                self.close_one(at, end);
            }
        }
    }

    pub(super) fn expect_unrevoked(&self, connection: &Connection) -> Result<(), End> {
        let address = connection.quic.remote_address();
        let leaf = || peer_certificate(&connection.quic);
        expect_unrevoked(&self.identity, address, leaf, &self.counters).map_err(End::from)
    }

    /// Renews the certificates with this list of revoked ones.
    #[cfg(test)]
    pub fn revoke(&mut self, revoked: crate::Revoked) {
        let identity = self.identity.clone().with_revoked(revoked);
        self.renew(Credentials::new(identity, &self.local, &self.counters).expect("it is valid"));
    }
}
