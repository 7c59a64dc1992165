//! The ids by which the packets of a connection are recognized.

use quinn_proto::{ConnectionId, ConnectionIdGenerator, InvalidCid, RandomConnectionIdGenerator};
use ring::hmac;
use synod_engine::random::SplitMix64;

use crate::seeded::Seed;

/// quinn's own generator has 3 random bytes. When a thousand clients return at once and each is asked to prove its address,
/// two of them then get the same id in one of thirty cases. The packets of one go to the other's connection, and it waits
/// until it gives up.
const RANDOM_BYTES: usize = 6;
/// A stranger would have to guess these to be told that a connection is gone. Such answers are rationed, so they are kept for
/// those who had a connection.
const PROOF_BYTES: usize = 2;

/// Random ids that the holder of the key recognizes as its own, after a restart as well.
pub struct ConnectionIds {
    random: RandomConnectionIdGenerator,
    /// Takes its place in a simulation.
    seeded: Option<SplitMix64>,
    key: hmac::Key,
}

impl ConnectionIds {
    pub fn new(key: hmac::Key, seed: Option<Seed>) -> ConnectionIds {
        ConnectionIds {
            random: RandomConnectionIdGenerator::new(RANDOM_BYTES),
            seeded: seed.map(|seed| SplitMix64::new(seed.0)),
            key,
        }
    }

    fn prove(&self, random: &[u8]) -> [u8; PROOF_BYTES] {
        let tag = hmac::sign(&self.key, random);
        tag.as_ref()[..PROOF_BYTES]
            .try_into()
            .expect("a tag is longer")
    }
}

impl ConnectionIdGenerator for ConnectionIds {
    fn generate_cid(&mut self) -> ConnectionId {
        let random = match &mut self.seeded {
            Some(seeded) => ConnectionId::new(&seeded.next_u64().to_le_bytes()[..RANDOM_BYTES]),
            None => self.random.generate_cid(),
        };
        let proof = self.prove(&random);
        ConnectionId::new(&[&random[..], &proof].concat())
    }

    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        match id.split_at_checked(RANDOM_BYTES) {
            Some((random, proof)) if proof == self.prove(random) => Ok(()),
            _ => Err(InvalidCid),
        }
    }

    fn cid_len(&self) -> usize {
        RANDOM_BYTES + PROOF_BYTES
    }

    fn cid_lifetime(&self) -> Option<std::time::Duration> {
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn ids(key: &[u8]) -> ConnectionIds {
        ConnectionIds::new(hmac::Key::new(hmac::HMAC_SHA256, key), None)
    }

    /// quinn does not check ids that belong to a request for a proof, so there must be no two equal ones among them.
    #[test]
    fn ten_thousand_ids_are_different() {
        let mut generator = ids(b"key");
        let seen: HashSet<ConnectionId> = (0..10_000).map(|_| generator.generate_cid()).collect();
        assert_eq!(seen.len(), 10_000);
    }

    #[test]
    fn the_holder_of_the_key_recognizes_its_ids() {
        let id = ids(b"key").generate_cid();
        assert!(ids(b"key").validate(&id).is_ok());
        assert!(ids(b"another").validate(&id).is_err());
        assert!(ids(b"key").validate(&ConnectionId::new(&id[..7])).is_err());
        assert!(ids(b"key").validate(&ConnectionId::new(&[])).is_err());
    }
}
