//! What QUIC would draw from the system, from the seed of a simulation.
//!
//! QUIC sometimes acts on bytes that are as good as random. It reads a late packet of a forgotten handshake with the wrong key, and
//! takes one in four for a new caller. A closed connection reads the token of a Retry packet as frames. These bytes follow from the
//! connection ids, the beginnings of the first TLS messages and the key for tokens, so those have to repeat if a simulation is to.

use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use quinn_proto::{ClientConfig, ConnectionId, ServerConfig, TimeSource};
use ring::hkdf;
use rustls::crypto::{GetRandomFailed, SecureRandom};
use synod_engine::random::SplitMix64;

use crate::{Cipher, Identity};

/// The length that quinn gives to the id in a first packet.
const FIRST_ID_BYTES: usize = 20;

/// Only for simulations: whoever knows it can guess ids and forge tokens.
#[derive(Clone, Copy)]
pub struct Seed(pub u64);

impl Seed {
    /// For QUIC's own generator.
    pub fn bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.0.to_le_bytes());
        bytes
    }

    /// Makes the ids in first packets repeat.
    pub fn apply_to_calls(self, dialling: &mut ClientConfig) {
        let random = Mutex::new(SplitMix64::new(!self.0));
        dialling.initial_dst_cid_provider(Arc::new(move || {
            let mut random = random.lock().expect("drawing does not panic");
            ConnectionId::new(&[(); FIRST_ID_BYTES].map(|()| random.next_u64() as u8))
        }));
    }

    /// Makes tokens repeat. They never expire then.
    pub fn apply_to_tokens(self, accepting: &mut ServerConfig) {
        let key = hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(&self.bytes());
        accepting
            .token_key(Arc::new(key))
            .time_source(Arc::new(StoppedClock));
    }
}

/// The same identity, whose first TLS messages always begin alike. Its keys remain random. They offer no cipher that depends on the processor.
pub fn repeating(identity: &Identity) -> Identity {
    let mut identity = identity.clone().with_cipher(Cipher::AesGcm);
    identity.hello_random = Some(&Zeros);
    identity
}

#[derive(Debug)]
struct Zeros;

impl SecureRandom for Zeros {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        bytes.fill(0);
        Ok(())
    }
}

struct StoppedClock;

impl TimeSource for StoppedClock {
    fn now(&self) -> SystemTime {
        UNIX_EPOCH
    }
}
