//! A client without any logic of its own, for tests. It performs the handshake and then sends whatever it is given,
//! with any identity.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use quinn::{ClientConfig, Endpoint};
use rustls::client::Resumption;
use synod_engine::ids::{ClusterId, ReplicaId};

use crate::handshake::{self, ClientConnection, HANDSHAKE_MS, Local, bounded};
use crate::identity::Identity;
use crate::path::MTU_MIN;
use crate::paths::Discovery;
use crate::terms::Terms;
use crate::version::{Role, Version};
use crate::{TransportError, endpoint, tls};

/// How long a write waits for room.
const ROOM_WAIT: Duration = Duration::from_millis(1);
const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Follows the client protocol until after the Hello, and then sends whatever it is given.
pub struct RawClient {
    client: ClientConnection,
    pending: Vec<u8>,
    /// The total number of bytes accepted for sending.
    pub sent: u64,
    _endpoint: Endpoint,
}

impl RawClient {
    /// Fails like an ordinary client, with the reason given by the other side.
    pub async fn connect(
        identity: &Identity,
        cluster: ClusterId,
        address: SocketAddr,
        replica: ReplicaId,
    ) -> Result<RawClient, String> {
        let dialler = RawDialler::new(identity, cluster).map_err(|error| error.to_string())?;
        dialler.connect(address, replica).await
    }

    /// Sends as much as possible now and keeps the rest for the next call, unless too much is waiting already.
    pub async fn write(&mut self, bytes: &[u8]) {
        if self.pending.len() < FRAME_BYTES_MAX {
            self.pending.extend_from_slice(bytes);
            self.sent += bytes.len() as u64;
        }
        while !self.pending.is_empty() {
            let writing = self.client.send.write(&self.pending);
            match tokio::time::timeout(ROOM_WAIT, writing).await {
                Ok(Ok(written)) => drop(self.pending.drain(..written)),
                Ok(Err(_)) | Err(_) => return,
            }
        }
    }

    /// The next frame, or `None` if the connection has ended.
    pub async fn read(&mut self) -> Option<Bytes> {
        self.client.receive.one().await.ok()
    }

    /// Whether the connection has ended.
    pub fn is_closed(&self) -> bool {
        self.client.connection.close_reason().is_some()
    }
}

/// Makes any number of [`RawClient`]s on one socket, each with a full handshake. Setting up a socket takes longer than a handshake.
pub struct RawDialler {
    endpoint: Endpoint,
    config: ClientConfig,
    local: Local,
}

impl RawDialler {
    /// Needs a tokio runtime. Fails without a socket, or if TLS cannot use the identity.
    pub fn new(identity: &Identity, cluster: ClusterId) -> Result<RawDialler, TransportError> {
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let calling = (Role::Client, Version::NEWEST);
        let crypto = tls::client_config(identity, calling, Resumption::disabled())?;
        let mut config = ClientConfig::new(endpoint::for_tasks(crypto));
        let discovery = Discovery::search(MTU_MIN);
        config.transport_config(endpoint::dialling_transport(Role::Client, discovery));
        Ok(RawDialler {
            endpoint: endpoint::bind(any, identity, MTU_MIN, None)?.0,
            config,
            local: local(cluster),
        })
    }

    /// Like [`RawClient::connect`].
    pub async fn connect(
        &self,
        address: SocketAddr,
        replica: ReplicaId,
    ) -> Result<RawClient, String> {
        self.connect_in_steps(address, replica, async {}).await
    }

    /// The same, with something to do between TLS and the Hello.
    pub async fn connect_in_steps(
        &self,
        address: SocketAddr,
        replica: ReplicaId,
        between: impl Future<Output = ()>,
    ) -> Result<RawClient, String> {
        let dialling = handshake::dial(&self.endpoint, &self.config, address, self.local, replica);
        let connection = dialling.await.map_err(|error| error.to_string())?;
        between.await;
        let greeting = handshake::greet_gateway(connection.clone(), self.local, replica);
        let client = bounded(&connection, self.local.timeout, greeting).await;
        Ok(RawClient {
            client: client.map_err(|error| error.to_string())?,
            pending: Vec::new(),
            sent: 0,
            _endpoint: self.endpoint.clone(),
        })
    }
}

fn local(cluster: ClusterId) -> Local {
    Local {
        version: Version::NEWEST,
        cluster,
        replica: None,
        founders: 0,
        machine: synod_engine::ids::MachineName::NONE,
        frame_bytes_max: FRAME_BYTES_MAX,
        terms: Terms::NONE,
        timeout: Duration::from_millis(HANDSHAKE_MS),
    }
}
