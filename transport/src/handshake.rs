//! Establishing a connection: TLS, the name in the certificate, and a Hello in each direction.

use std::any::Any;
use std::net::SocketAddr;
use std::time::Duration;

use quinn::{
    Connecting, Connection, ConnectionError, Endpoint, RecvStream, SendStream, TransportErrorCode,
    WriteError,
};
use rustls::pki_types::CertificateDer;
use synod_engine::ids::{ClusterId, MachineName, ReplicaId};
use synod_engine::wire::Lane;

use crate::TransportConfig;
use crate::certificate::Fingerprint;
use crate::close::{self, CloseCode};
use crate::hello::{HELLO_BYTES, Hello, HelloError};
use crate::holder::{ClientIdentity, Holder};
use crate::identity::{certificate_carries, client_of, replica_name};
use crate::lookup::LookupError;
use crate::reader::{FrameReadError, FrameReader};
use crate::terms::Terms;
use crate::version::Version;

/// The default time limit for TLS, and again for the Hello. If a peer starts later, the next attempt reaches it.
pub const HANDSHAKE_MS: u64 = 1_000;
/// The same for a path of unknown quality, which may be long or lossy.
pub const PATIENT_HANDSHAKE_MS: u64 = 5_000;
/// The maximum length of a Hello. Callers must not be able to make a replica store more before they are identified.
pub const HELLO_FRAME_BYTES_MAX: usize = 2 * HELLO_BYTES;

/// An identified peer with its streams.
pub struct PeerConnection {
    pub peer: ReplicaId,
    pub connection: Connection,
    /// In the order of [`Lane::ALL`]. The first byte of each has been sent.
    pub lanes: [SendStream; 3],
    pub control: FrameReader,
    /// The limits in the peer's configuration.
    pub terms: Terms,
}

/// The stream of a client's connection after the exchange of Hellos.
pub struct ClientConnection {
    pub connection: Connection,
    pub send: SendStream,
    pub receive: FrameReader,
}

/// The identity of this side, and what it accepts.
#[derive(Clone, Copy, Debug)]
pub struct Local {
    /// The newest that this side speaks, and on a connection what both agreed on.
    pub version: Version,
    pub cluster: ClusterId,
    /// `None` for a client.
    pub replica: Option<ReplicaId>,
    pub founders: u8,
    pub machine: MachineName,
    pub frame_bytes_max: usize,
    /// The state machine of a replica.
    pub terms: Terms,
    /// The time limit for TLS, and again for the Hello.
    pub timeout: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("no answer, and nothing listens at its port")]
    Absent,
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error("cannot dial: {0}")]
    Dial(#[from] quinn::ConnectError),
    #[error("{}", close::describe(.0))]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Hello(#[from] HelloError),
    #[error("the certificate is not for {name}: check which certificate the other side uses")]
    Certificate { name: String },
    #[error("{}", close::EXPIRED)]
    Expired,
    #[error("the certificate is revoked, as {0}")]
    Revoked(Fingerprint),
    #[error("the connection failed during the Hello: {0}")]
    Read(FrameReadError),
    #[error("the connection failed during the Hello: {0}")]
    Write(WriteError),
    #[error("stream {0} names no lane")]
    Lane(u8),
}

impl HandshakeError {
    /// Whether there was no answer that would explain the failure.
    pub fn is_silence(&self) -> bool {
        matches!(
            self,
            HandshakeError::TimedOut(_) | HandshakeError::Connection(ConnectionError::TimedOut)
        )
    }

    /// Whether a replica has answered an inquiry, which it does by naming its version of QUIC.
    pub fn is_answer_to_inquiry(&self) -> bool {
        matches!(
            self,
            HandshakeError::Connection(ConnectionError::VersionMismatch)
        )
    }

    /// Whether the reason lasts until a configuration changes.
    pub fn is_lasting(&self) -> bool {
        match self {
            HandshakeError::Connection(error) => close::is_lasting(error),
            HandshakeError::Hello(_)
            | HandshakeError::Certificate { .. }
            | HandshakeError::Revoked(_)
            | HandshakeError::Expired => true,
            HandshakeError::TimedOut(_)
            | HandshakeError::Absent
            | HandshakeError::Lookup(_)
            | HandshakeError::Dial(_)
            | HandshakeError::Read(_)
            | HandshakeError::Write(_)
            | HandshakeError::Lane(_) => false,
        }
    }

    /// The one that says most about a replica, among the failures at all addresses of its name. Each comes with whether the replica has
    /// answered there before.
    pub fn most_telling(failures: Vec<(HandshakeError, bool)>) -> HandshakeError {
        let best = failures.into_iter().max_by_key(|(error, was_reached)| {
            let is_absent = matches!(error, HandshakeError::Absent | HandshakeError::Dial(_));
            let is_answer = !is_absent && !error.is_silence();
            (is_answer, *was_reached, !is_absent)
        });
        best.expect("a lookup finds at least one address").0
    }

    /// Whether the caller itself ended the connection before its Hello, without a complaint. It has been successful with
    /// another one, or will try again.
    pub fn is_withdrawn(&self) -> bool {
        match self {
            HandshakeError::Connection(ConnectionError::ConnectionClosed(close)) => {
                close.error_code == TransportErrorCode::APPLICATION_ERROR
            }
            HandshakeError::Connection(error) => close::is_farewell(error),
            _ => false,
        }
    }

    /// The code with which to close the connection, if this side detected the failure.
    pub fn close_code(&self) -> CloseCode {
        match self {
            HandshakeError::Hello(_) => CloseCode::Hello,
            HandshakeError::Certificate { .. } | HandshakeError::Expired => CloseCode::Certificate,
            HandshakeError::Revoked(_) => CloseCode::Revoked,
            HandshakeError::TimedOut(_) => CloseCode::Late,
            _ => CloseCode::Violation,
        }
    }
}

/// Runs a handshake with a time limit, and tells the other side if it fails.
pub async fn bounded<T>(
    connection: &Connection,
    timeout: Duration,
    handshake: impl Future<Output = Result<T, HandshakeError>>,
) -> Result<T, HandshakeError> {
    let result = tokio::time::timeout(timeout, handshake)
        .await
        .unwrap_or(Err(HandshakeError::TimedOut(timeout)));
    result.map_err(|error| {
        // The reason given by the other side is more informative than the failure of a stream.
        if let Some(reason) = connection.close_reason() {
            return HandshakeError::Connection(reason);
        }
        error.close_code().close(connection, &error.to_string());
        error
    })
}

/// Only performs TLS, in which the server's certificate must contain the name of `peer`.
pub async fn dial(
    endpoint: &Endpoint,
    config: &quinn::ClientConfig,
    address: SocketAddr,
    local: Local,
    peer: ReplicaId,
) -> Result<Connection, HandshakeError> {
    let name = replica_name(local.cluster, peer);
    let connecting = endpoint.connect_with(config.clone(), address, &name)?;
    encrypted(connecting, local.timeout).await
}

/// Waits for TLS for a limited time. Otherwise, a caller that never finishes could occupy memory for as long as it
/// sends first packets.
pub async fn encrypted(
    connecting: Connecting,
    timeout: Duration,
) -> Result<Connection, HandshakeError> {
    tokio::time::timeout(timeout, connecting)
        .await
        .map_err(|_| HandshakeError::TimedOut(timeout))?
        .map_err(HandshakeError::Connection)
}

/// The side of a connection between replicas that initiated it.
pub async fn greet_peer(
    connection: Connection,
    local: Local,
    peer: ReplicaId,
) -> Result<PeerConnection, HandshakeError> {
    let local = local.on(connection.handshake_data());
    let lanes = open_lanes(&connection, local).await?;
    let (control, hello) = accept_control(&connection, local).await?;
    let hello = hello.expect(Some(peer))?.expect_alike(&local.hello())?;
    Ok(PeerConnection {
        peer,
        connection,
        lanes,
        control,
        terms: hello.terms,
    })
}

/// Fails unless `leaf`, the certificate of the other side, is that of one of `replicas`. Its Hello states which one.
pub fn expect_one_of(
    leaf: Option<&CertificateDer<'_>>,
    cluster: ClusterId,
    replicas: &[ReplicaId],
) -> Result<(), HandshakeError> {
    let mut names = replicas.iter().map(|id| replica_name(cluster, *id));
    match names.any(|name| check_certificate(leaf, name).is_ok()) {
        true => Ok(()),
        false => Err(HandshakeError::Certificate {
            name: "a replica that dials this one".to_owned(),
        }),
    }
}

/// The side of a connection between replicas that accepted it. It sends nothing before the peer has been identified.
pub async fn accept_peer(
    connection: Connection,
    local: Local,
    diallers: &[ReplicaId],
) -> Result<PeerConnection, HandshakeError> {
    let local = local.on(connection.handshake_data());
    let (control, hello) = accept_control(&connection, local).await?;
    let Some(peer) = hello.replica.filter(|peer| diallers.contains(peer)) else {
        let theirs = crate::hello::Peer(hello.replica);
        return Err(HelloError::Unknown { theirs }.into());
    };
    let leaf = peer_certificate(&connection);
    check_certificate(leaf.as_ref(), replica_name(local.cluster, peer))?;
    hello.expect_alike(&local.hello())?;
    let lanes = open_lanes(&connection, local).await?;
    Ok(PeerConnection {
        peer,
        connection,
        lanes,
        control,
        terms: hello.terms,
    })
}

/// The client's side.
pub async fn greet_gateway(
    connection: Connection,
    local: Local,
    replica: ReplicaId,
) -> Result<ClientConnection, HandshakeError> {
    let local = local.on(connection.handshake_data());
    let (mut send, receive) = connection.open_bi().await?;
    write(&mut send, &local.hello().encode()).await?;
    let mut receive = FrameReader::new(receive, HELLO_FRAME_BYTES_MAX);
    let frame = receive.one().await.map_err(HandshakeError::Read)?;
    receive.allow(local.frame_bytes_max);
    Hello::decode(frame, &local.hello())?.expect(Some(replica))?;
    Ok(ClientConnection {
        connection,
        send,
        receive,
    })
}

/// The replica's side of a client connection. Returns the identity in the client's certificate.
pub async fn accept_client(
    connection: Connection,
    local: Local,
) -> Result<(ClientConnection, ClientIdentity), HandshakeError> {
    let local = local.on(connection.handshake_data());
    let identity = client_identity(peer_certificate(&connection).as_ref(), local.cluster)?;
    let (mut send, receive) = connection.accept_bi().await?;
    let mut receive = FrameReader::new(receive, HELLO_FRAME_BYTES_MAX);
    let frame = receive.one().await.map_err(HandshakeError::Read)?;
    receive.allow(local.frame_bytes_max);
    Hello::decode(frame, &local.hello())?.expect(None)?;
    write(&mut send, &local.hello().encode()).await?;
    let client = ClientConnection {
        connection,
        send,
        receive,
    };
    Ok((client, identity))
}

impl Local {
    /// How long a replica waits for the Hello of a peer that it has called. That takes two round trips, where TLS took one.
    pub fn greeting_max(&self) -> Duration {
        2 * self.timeout
    }

    pub fn of(config: &TransportConfig) -> Local {
        Local {
            version: config.limits.newest_version(),
            cluster: config.cluster,
            replica: Some(config.replica),
            founders: config.founders,
            machine: config.machine,
            frame_bytes_max: config.limits.frame_bytes_max,
            terms: config.terms,
            timeout: Duration::from_millis(config.limits.handshake_ms_max),
        }
    }

    /// The same on a connection whose TLS has been completed.
    pub fn on(self, handshake: Option<Box<dyn Any>>) -> Local {
        let agreed = Version::agreed(handshake);
        Local {
            version: agreed.map_or(self.version, |(_, version)| version),
            ..self
        }
    }

    pub fn hello(&self) -> Hello {
        Hello {
            version: self.version,
            cluster: self.cluster,
            replica: self.replica,
            founders: self.founders,
            machine: self.machine,
            terms: self.terms,
        }
    }
}

/// Opens the three lanes in order, starting with the Hello on Control.
async fn open_lanes(
    connection: &Connection,
    local: Local,
) -> Result<[SendStream; 3], HandshakeError> {
    let control = open_lane(connection, Lane::Control, &local.hello().encode()).await?;
    let data = open_lane(connection, Lane::Data, &[]).await?;
    let bulk = open_lane(connection, Lane::Bulk, &[]).await?;
    Ok([control, data, bulk])
}

async fn open_lane(
    connection: &Connection,
    lane: Lane,
    first: &[u8],
) -> Result<SendStream, HandshakeError> {
    let mut stream = connection.open_uni().await?;
    let set = stream.set_priority(priority(lane));
    assert!(set.is_ok(), "a stream just opened is open");
    let mut bytes = vec![lane_byte(lane)];
    bytes.extend_from_slice(first);
    write(&mut stream, &bytes).await?;
    Ok(stream)
}

async fn accept_control(
    connection: &Connection,
    local: Local,
) -> Result<(FrameReader, Hello), HandshakeError> {
    let stream = connection.accept_uni().await?;
    let (lane, mut reader) = read_lane(stream, HELLO_FRAME_BYTES_MAX).await?;
    if lane != Lane::Control {
        return Err(HandshakeError::Lane(lane_byte(lane)));
    }
    let frame = reader.one().await.map_err(HandshakeError::Read)?;
    reader.allow(local.frame_bytes_max);
    Ok((reader, Hello::decode(frame, &local.hello())?))
}

/// Reads the lane from the first byte of a stream. The frames follow it.
pub async fn read_lane(
    stream: RecvStream,
    frame_bytes_max: usize,
) -> Result<(Lane, FrameReader), HandshakeError> {
    let mut reader = FrameReader::new(stream, frame_bytes_max);
    let byte = reader.byte().await.map_err(HandshakeError::Read)?;
    Ok((lane_of(byte)?, reader))
}

/// Streams with a higher number are sent first: Control overtakes Data, and both overtake Bulk.
pub fn priority(lane: Lane) -> i32 {
    match lane {
        Lane::Control => 2,
        Lane::Data => 1,
        Lane::Bulk => 0,
    }
}

/// The lane that the first byte of a stream names.
pub fn lane_of(byte: u8) -> Result<Lane, HandshakeError> {
    let lane = Lane::ALL.into_iter().find(|lane| lane_byte(*lane) == byte);
    lane.ok_or(HandshakeError::Lane(byte))
}

pub fn lane_byte(lane: Lane) -> u8 {
    match lane {
        Lane::Control => b'C',
        Lane::Data => b'D',
        Lane::Bulk => b'B',
    }
}

async fn write(stream: &mut SendStream, bytes: &[u8]) -> Result<(), HandshakeError> {
    stream.write_all(bytes).await.map_err(HandshakeError::Write)
}

/// TLS has verified the certificate chain. Only now is it known which name the certificate must contain.
pub fn check_certificate(
    leaf: Option<&CertificateDer<'_>>,
    name: String,
) -> Result<(), HandshakeError> {
    match leaf {
        Some(leaf) if certificate_carries(leaf, &name) => Ok(()),
        _ => Err(HandshakeError::Certificate { name }),
    }
}

/// The client of `cluster` identified by `leaf`, the certificate of the other side.
pub fn client_identity(
    leaf: Option<&CertificateDer<'_>>,
    cluster: ClusterId,
) -> Result<ClientIdentity, HandshakeError> {
    leaf.and_then(|leaf| client_of(leaf, cluster))
        .ok_or_else(|| HandshakeError::Certificate {
            name: Holder::Client(ClientIdentity::UNNAMED).name(cluster),
        })
}

/// The certificate presented by the other side.
pub fn peer_certificate(connection: &Connection) -> Option<CertificateDer<'static>> {
    let chain = connection
        .peer_identity()?
        .downcast::<Vec<CertificateDer<'static>>>()
        .ok()?;
    chain.first().cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_that_just_leaves_after_tls_was_not_refused() {
        let is_withdrawn = |code: CloseCode| {
            let close = quinn::ApplicationClose {
                error_code: (code as u32).into(),
                reason: Default::default(),
            };
            HandshakeError::Connection(ConnectionError::ApplicationClosed(close)).is_withdrawn()
        };
        assert!(is_withdrawn(CloseCode::Shutdown) && !is_withdrawn(CloseCode::Certificate));
    }
}
