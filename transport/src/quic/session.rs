//! TLS as quinn sees it, which ends with the handshake: the keys for later packets, and whatever TLS says after that, are kept
//! for [`Established`](super::established::Established). So quinn can neither write nor read such a packet.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard};

use quinn_proto::crypto::rustls::HandshakeData;
use quinn_proto::crypto::{self, ExportKeyingMaterialError, HeaderKey, KeyPair, PacketKey};
use quinn_proto::transport_parameters::TransportParameters;
use quinn_proto::{ConnectError, ConnectionId, Side, TransportError, TransportErrorCode};
use ring::aead;
use rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::quic::{self, KeyChange, Version};

use super::keys::Keys;
use super::parameters::Parameters;
use super::violation;

/// RFC 9001, section 5.8.
const RETRY_KEY: [u8; 16] = 0xbe0c_690b_9f66_575a_1d76_6b54_e368_c84e_u128.to_be_bytes();
const RETRY_NONCE: [u8; 12] = *b"\x46\x15\x99\xd3\x5d\x63\x2b\xf2\x23\x98\x25\xbb";

/// TLS for the connections that this side initiates.
pub struct Dialling(pub Arc<rustls::ClientConfig>);

/// TLS for the connections that this side accepts.
pub struct Accepting(pub Arc<rustls::ServerConfig>);

/// The TLS of one connection. Quinn has one handle of it, and the connection another.
#[derive(Clone)]
pub struct Session(Arc<Mutex<State>>);

struct State {
    tls: quic::Connection,
    local: Parameters,
    /// Whether TLS has said everything that belongs to the handshake.
    is_written: bool,
    keys: Option<Keys>,
}

impl Session {
    fn new(tls: quic::Connection, local: &TransportParameters) -> Session {
        Session(Arc::new(Mutex::new(State {
            tls,
            local: Parameters::of(local),
            is_written: false,
            keys: None,
        })))
    }

    /// That of a handshake which was configured with [`Dialling`] or [`Accepting`].
    pub fn of(handshake: &quinn_proto::Connection) -> Session {
        let data = handshake.crypto_session().handshake_data();
        let session = data.and_then(|data| data.downcast().ok());
        *session.expect("the handshake has our TLS")
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("TLS does not panic")
    }

    pub fn local_parameters(&self) -> Parameters {
        self.lock().local
    }

    /// When the handshake is complete: its keys, the parameters of the other side, and the tickets that are to be sent.
    pub fn finish(&self) -> (Keys, Parameters, Vec<u8>) {
        let remote = crypto::Session::transport_parameters(self).ok().flatten();
        let remote = Parameters::of(&remote.expect("quinn has checked them"));
        let (mut state, mut tickets) = (self.lock(), Vec::new());
        state.tls.write_hs(&mut tickets);
        let keys = state.keys.take().expect("a handshake ends with keys");
        (keys, remote, tickets)
    }

    /// Takes in what the TLS of the other side says.
    pub fn read(&self, bytes: &[u8]) -> Result<(), TransportError> {
        let tls = &mut self.lock().tls;
        tls.read_hs(bytes).map_err(|error| {
            let alert = tls.alert().map(u8::from).map(TransportErrorCode::crypto);
            let code = alert.unwrap_or(TransportErrorCode::PROTOCOL_VIOLATION);
            violation(code, &error.to_string())
        })
    }

    /// The cipher suite that was agreed on.
    #[cfg(test)]
    pub fn suite(&self) -> Option<rustls::CipherSuite> {
        Some(self.lock().tls.negotiated_cipher_suite()?.suite())
    }

    /// The application protocol that was agreed on, as a [`HandshakeData`].
    pub fn protocol(&self) -> Box<dyn Any> {
        Box::new(HandshakeData {
            protocol: self.lock().tls.alpn_protocol().map(Vec::from),
            server_name: None,
        })
    }
}

impl crypto::Session for Session {
    fn initial_keys(&self, id: &ConnectionId, side: Side) -> crypto::Keys {
        initial_keys(id, side)
    }

    /// The only way to get at a session that quinn has made. See [`Session::of`].
    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        Some(Box::new(self.clone()))
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        let chain: Vec<CertificateDer<'static>> = self.lock().tls.peer_certificates()?.to_vec();
        Some(Box::new(chain))
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        None
    }

    fn early_data_accepted(&self) -> Option<bool> {
        Some(false)
    }

    fn is_handshaking(&self) -> bool {
        self.lock().tls.is_handshaking()
    }

    fn read_handshake(&mut self, bytes: &[u8]) -> Result<bool, TransportError> {
        self.read(bytes).map(|()| false)
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        let tls = &self.lock().tls;
        let side = match tls {
            quic::Connection::Client(_) => Side::Client,
            quic::Connection::Server(_) => Side::Server,
        };
        let read = |mut bytes: &[u8]| TransportParameters::read(side, &mut bytes);
        Ok(tls.quic_transport_parameters().map(read).transpose()?)
    }

    fn write_handshake(&mut self, buffer: &mut Vec<u8>) -> Option<crypto::Keys> {
        let mut state = self.lock();
        if state.is_written {
            return None;
        }
        match state.tls.write_hs(buffer)? {
            KeyChange::Handshake { keys } => Some(for_quinn(keys)),
            KeyChange::OneRtt { keys, next } => {
                state.is_written = true;
                state.keys = Some(Keys::new(keys, next));
                None
            }
        }
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        None
    }

    fn is_valid_retry(&self, first_id: &ConnectionId, header: &[u8], payload: &[u8]) -> bool {
        // The key is public, so there is no secret that the time of this comparison could give away.
        let parts = payload.split_last_chunk();
        parts.is_some_and(|(token, tag)| *tag == retry_tag(first_id, &[header, token].concat()))
    }

    fn export_keying_material(
        &self,
        _: &mut [u8],
        _: &[u8],
        _: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        Err(ExportKeyingMaterialError)
    }
}

/// The only other version that clients name, in order to be refused, has the keys of version 1.
impl crypto::ClientConfig for Dialling {
    fn start_session(
        self: Arc<Self>,
        _version: u32,
        name: &str,
        local: &TransportParameters,
    ) -> Result<Box<dyn crypto::Session>, ConnectError> {
        let name = ServerName::try_from(name.to_owned())
            .map_err(|_| ConnectError::InvalidServerName(name.to_owned()))?;
        let config = Arc::clone(&self.0);
        let tls = quic::ClientConnection::new(config, Version::V1, name, written(local));
        let tls = tls.expect("the configuration is for TLS 1.3");
        Ok(Box::new(Session::new(tls.into(), local)))
    }
}

/// The endpoint of a replica refuses all versions but 1.
impl crypto::ServerConfig for Accepting {
    fn initial_keys(
        &self,
        _version: u32,
        id: &ConnectionId,
    ) -> Result<crypto::Keys, crypto::UnsupportedVersion> {
        Ok(initial_keys(id, Side::Server))
    }

    fn retry_tag(&self, _version: u32, first_id: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        retry_tag(first_id, packet)
    }

    fn start_session(
        self: Arc<Self>,
        _version: u32,
        local: &TransportParameters,
    ) -> Box<dyn crypto::Session> {
        let tls = quic::ServerConnection::new(Arc::clone(&self.0), Version::V1, written(local));
        let tls = tls.expect("the configuration is for TLS 1.3");
        Box::new(Session::new(tls.into(), local))
    }
}

fn written(parameters: &TransportParameters) -> Vec<u8> {
    let mut bytes = Vec::new();
    parameters.write(&mut bytes);
    bytes
}

fn initial_keys(id: &ConnectionId, side: Side) -> crypto::Keys {
    let suite = TLS13_AES_128_GCM_SHA256.tls13();
    let suite = suite.and_then(rustls::Tls13CipherSuite::quic_suite);
    let suite = suite.expect("QUIC begins with this suite");
    for_quinn(suite.keys(id, side.into(), Version::V1))
}

fn for_quinn(quic::Keys { local, remote }: quic::Keys) -> crypto::Keys {
    crypto::Keys {
        header: KeyPair {
            local: Box::new(local.header),
            remote: Box::new(remote.header),
        },
        packet: KeyPair {
            local: Box::new(local.packet),
            remote: Box::new(remote.packet),
        },
    }
}

/// Shows that a request for proof comes from somebody who has seen the first packet.
fn retry_tag(first_id: &[u8], packet: &[u8]) -> [u8; 16] {
    let covered = aead::Aad::from([&[first_id.len() as u8], first_id, packet].concat());
    let key = aead::UnboundKey::new(&aead::AES_128_GCM, &RETRY_KEY).expect("it has 128 bits");
    let nonce = aead::Nonce::assume_unique_for_key(RETRY_NONCE);
    let tag = aead::LessSafeKey::new(key).seal_in_place_separate_tag(nonce, covered, &mut []);
    let tag = tag.expect("nothing is too long to be sealed");
    tag.as_ref().try_into().expect("a tag has 128 bits")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 9001, appendix A.4.
    #[test]
    fn a_retry_has_the_tag_of_the_standard() {
        let first_id = 0x8394_c8f0_3e51_5708_u64.to_be_bytes();
        let packet = b"\xff\x00\x00\x00\x01\x00\x08\xf0\x67\xa5\x50\x2a\x42\x62\xb5token";
        let tag = 0x04a2_65ba_2eff_4d82_9058_fb3f_0f24_96ba_u128.to_be_bytes();
        assert_eq!(retry_tag(&first_id, packet), tag);
    }
}
