//! Where the keys of a connection lie in memory, so that they can be [prefetched](crate::cache).
//!
//! QUIC does not tell. But it has its keys made by an algorithm of our choice, on the thread that works on the connection. The keys
//! themselves are those of rustls, and are neither read nor wrapped here.

use std::cell::RefCell;

use rustls::crypto::cipher::{AeadKey, Iv};
use rustls::quic::{Algorithm, HeaderProtectionKey, PacketKey};

use crate::cache::{Prefetch, Region};

thread_local! {
    /// The keys that this thread has made last. For nearly every packet there are none.
    static MADE: RefCell<Option<KeyRegions>> = const { RefCell::new(None) };
}

/// The newest keys, the very newest last. They come in pairs, one for each direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyRegions {
    header: [Region; 2],
    /// The pair that is in use, and the one that QUIC makes ahead for the next key update (RFC 9001, 6.3).
    packet: [Region; 4],
}

impl KeyRegions {
    /// The keys of a connection that has just been created. One that was called makes all of them with its first packet.
    pub fn of_new_connection() -> KeyRegions {
        MADE.take().unwrap_or_default()
    }

    /// Lets QUIC work on the connection, and notes the keys that it makes meanwhile.
    pub fn watch<R>(&mut self, work: impl FnOnce() -> R) -> R {
        // Keys are also made for callers that are turned away.
        MADE.with_borrow_mut(|made| *made = None);
        let result = work();
        MADE.with_borrow(|made| {
            if let Some(made) = made {
                append(&mut self.header, &made.header);
                append(&mut self.packet, &made.packet);
            }
        });
        result
    }
}

impl Prefetch for KeyRegions {
    fn prefetch(&self) {
        self.header.prefetch();
        self.packet[..2].prefetch();
    }
}

/// The oldest regions make room.
fn append(regions: &mut [Region], newer: &[Region]) {
    for region in newer.iter().filter(|region| **region != Region::EMPTY) {
        regions[0] = *region;
        regions.rotate_left(1);
    }
}

/// An algorithm that notes where its keys are.
pub struct Observed(pub &'static dyn Algorithm);

impl Algorithm for Observed {
    fn packet_key(&self, key: AeadKey, iv: Iv) -> Box<dyn PacketKey> {
        let key = self.0.packet_key(key, iv);
        let newest = [Region::of(&*key)];
        MADE.with_borrow_mut(|made| append(&mut made.get_or_insert_default().packet, &newest));
        key
    }

    fn header_protection_key(&self, key: AeadKey) -> Box<dyn HeaderProtectionKey> {
        let key = self.0.header_protection_key(key);
        let newest = [Region::of(&*key)];
        MADE.with_borrow_mut(|made| append(&mut made.get_or_insert_default().header, &newest));
        key
    }

    fn aead_key_len(&self) -> usize {
        self.0.aead_key_len()
    }

    fn fips(&self) -> bool {
        self.0.fips()
    }
}

#[cfg(test)]
mod tests {
    use rustls::Side;
    use rustls::quic::{Keys, Version};

    use super::*;

    /// Keys for both directions, of the preferred suite.
    fn make() -> Keys {
        let suite = crate::crypto::provider().cipher_suites[0].tls13().unwrap();
        let suite = suite.quic_suite().unwrap();
        suite.keys(b"any id", Side::Client, Version::V1)
    }

    fn packet_keys(keys: &Keys) -> [Region; 2] {
        [&keys.local, &keys.remote].map(|each| Region::of(&*each.packet))
    }

    #[test]
    fn a_connection_follows_its_own_keys_through_updates() {
        let [_handshake, first, second] = [make(), make(), make()];
        let mut regions = KeyRegions::of_new_connection();
        let _of_a_stranger = make();
        regions.watch(|| ());
        assert_eq!(regions.packet[..2], packet_keys(&first));
        let third = regions.watch(make);
        assert_eq!(regions.packet[..2], packet_keys(&second));
        assert!(regions.header.contains(&Region::of(&*third.local.header)));
    }
}
