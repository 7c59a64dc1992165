//! Session tickets (RFC 8446, section 4.6.1), with which a client returns without a signature on either side.
//!
//! A ticket holds what the first handshake has established, including the client's certificates. TLS does not look at these
//! again. So the key of the tickets depends on everything that decided whether they were trusted, and the only thing that
//! changes by itself, the time, is checked by [`expect_unexpired`].

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::pki_types::CertificateDer;
use rustls::server::ProducesTickets;

use crate::certificate::Certificate;
use crate::clock::Clock;
use crate::counters::Counters;
use crate::crypto::Cipher;
use crate::handshake::HandshakeError;
use crate::identity::Identity;

/// Each attempt uses up a ticket, even if it fails. With two, the stock of a process grows while its connections return.
pub const TICKETS_PER_HANDSHAKE: usize = 2;
/// The longest that TLS allows. Connections last long, and get no further tickets.
const LIFETIME_S: u32 = 7 * 86_400;
/// A ticket begins with the second in which it was issued and with random bytes. Together they select its own key.
const TIME_BYTES: usize = 8;
const HEAD_BYTES: usize = TIME_BYTES + 16;

/// Seals and opens the tickets of one replica. They remain valid when it restarts, which is when they are needed, and become
/// invalid with any change of its certificate, of its CAs, of the revoked certificates or of its cipher.
pub struct Tickets {
    secret: Prk,
    /// TLS resumes nothing with another cipher, so such a ticket must not count as valid.
    cipher: Cipher,
    clock: Clock,
    counters: Arc<Counters>,
}

impl Tickets {
    pub fn new(identity: &Identity, counters: Arc<Counters>) -> Tickets {
        let salt = Salt::new(HKDF_SHA256, identity.trust_digest().as_ref());
        Tickets {
            secret: salt.extract(identity.key().secret_der()),
            cipher: identity.cipher().available(),
            clock: identity.clock(),
            counters,
        }
    }

    /// No key seals twice, so the nonce can be constant.
    fn key(&self, head: &[u8]) -> (LessSafeKey, Nonce) {
        let kind: &[u8] = match self.cipher {
            Cipher::Aegis => b"synod session ticket for AEGIS",
            Cipher::AesGcm => b"synod session ticket",
        };
        let purpose = [kind, head];
        let key = self.secret.expand(&purpose, &CHACHA20_POLY1305);
        let key = UnboundKey::from(key.expect("a key is as short as one hash"));
        let nonce = Nonce::assume_unique_for_key([0; NONCE_LEN]);
        (LessSafeKey::new(key), nonce)
    }
}

impl ProducesTickets for Tickets {
    fn enabled(&self) -> bool {
        true
    }

    fn lifetime(&self) -> u32 {
        LIFETIME_S
    }

    fn encrypt(&self, plain: &[u8]) -> Option<Vec<u8>> {
        let mut head = [0; HEAD_BYTES];
        head[..TIME_BYTES].copy_from_slice(&self.clock.now().to_le_bytes());
        SystemRandom::new().fill(&mut head[TIME_BYTES..]).ok()?;
        let (key, nonce) = self.key(&head);
        let mut sealed = plain.to_vec();
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut sealed)
            .ok()?;
        Some([&head[..], &sealed].concat())
    }

    /// With `None`, the handshake goes on with certificates.
    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        let (head, sealed) = ticket.split_at_checked(HEAD_BYTES)?;
        let issued = u64::from_le_bytes(*head.first_chunk()?);
        if self.clock.now().abs_diff(issued) > u64::from(LIFETIME_S) {
            return None;
        }
        let (key, nonce) = self.key(head);
        let mut plain = sealed.to_vec();
        let opened = key.open_in_place(nonce, Aad::empty(), &mut plain).ok()?;
        let bytes = opened.len();
        plain.truncate(bytes);
        self.counters.handshakes_resumed.add(1);
        Some(plain)
    }
}

/// Does not contain the secret.
impl fmt::Debug for Tickets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tickets").finish_non_exhaustive()
    }
}

/// Fails if a certificate of the other side has expired. `chain` is what QUIC calls its identity. Each resumed connection brings
/// new tickets, so without this a certificate would be good for ever.
pub fn expect_unexpired(chain: Option<Box<dyn Any>>, clock: &Clock) -> Result<(), HandshakeError> {
    let chain = chain.and_then(|chain| chain.downcast::<Vec<CertificateDer<'static>>>().ok());
    let now = clock.now();
    let is_valid = |der| Certificate::parse(der).is_ok_and(|each| now <= each.not_after);
    match chain.as_ref().is_some_and(|all| all.iter().all(is_valid)) {
        true => Ok(()),
        false => Err(HandshakeError::Expired),
    }
}
