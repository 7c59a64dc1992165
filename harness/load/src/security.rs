//! What protects a TCP connection: nothing, or TLS 1.3 with certificates on both sides, as QUIC has it.

use std::sync::Arc;

use anyhow::Context;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_transport::{Identity, Role, replica_name, tls_over_tcp};

#[derive(Clone)]
pub enum Security {
    Plaintext,
    Tls {
        dialling: Arc<ClientConfig>,
        accepting: Arc<ServerConfig>,
    },
}

impl Security {
    /// With the certificates and algorithms of Synod's own connections in this role.
    pub fn tls(identity: &Identity, role: Role) -> anyhow::Result<Security> {
        let (dialling, accepting) = tls_over_tcp(identity, role).context("no TLS")?;
        Ok(Security::Tls {
            dialling: Arc::new(dialling),
            accepting: Arc::new(accepting),
        })
    }

    /// Of a connection to a replica, whose name has to be in its certificate.
    pub fn dialling(
        &self,
        cluster: ClusterId,
        replica: ReplicaId,
    ) -> anyhow::Result<Option<Connection>> {
        let Security::Tls { dialling, .. } = self else {
            return Ok(None);
        };
        let name = ServerName::try_from(replica_name(cluster, replica))?;
        let connection = ClientConnection::new(Arc::clone(dialling), name)?;
        Ok(Some(connection.into()))
    }

    /// Of a connection that somebody else began.
    pub fn accepting(&self) -> anyhow::Result<Option<Connection>> {
        let Security::Tls { accepting, .. } = self else {
            return Ok(None);
        };
        let connection = ServerConnection::new(Arc::clone(accepting))?;
        Ok(Some(connection.into()))
    }
}
