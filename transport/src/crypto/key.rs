//! AEGIS as TLS and QUIC use a cipher: the nonce follows from the number of the message (RFC 8446, section 5.3).

use aegis::aegis128l::Aegis128L;
use aegis::aegis128x2::Aegis128X2;
use aegis::aegis128x4::Aegis128X4;
use rustls::Error;
use rustls::crypto::cipher::{Iv, NONCE_LEN, Nonce};
use zeroize::Zeroizing;

pub const KEY_BYTES: usize = 16;
pub const TAG_BYTES: usize = 16;
/// A key is replaced before it has sealed so many messages, as one of AES-GCM is. The cipher would allow 2^48, but a key that is
/// stolen from memory would then open all that a connection has ever carried.
pub const MESSAGES_MAX: u64 = 1 << 23;

/// Keys, nonces and tags have the same sizes in all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Aegis128L,
    /// Two of those side by side. With VAES it takes half the time for a long message, and twice the time for a short one.
    Aegis128X2,
    /// Four of them. With AVX-512 it takes a quarter of the time for a long message, and a fifth more for a short one.
    Aegis128X4,
}

/// The key of one direction. It needs no tables, so it fits into one line of a cache.
pub struct Key {
    variant: Variant,
    secret: Secret,
    iv: Iv,
}

/// The bytes of a key, which are erased here when it is dropped. Copies on the stack are not.
pub struct Secret(Zeroizing<[u8; KEY_BYTES]>);

impl Key {
    pub fn new(variant: Variant, key: &[u8], iv: Iv) -> Key {
        Key {
            variant,
            secret: Secret::new(key),
            iv,
        }
    }

    /// Encrypts `contents` in place, and returns the tag that covers them and `header`. No number may be used twice.
    pub fn seal(&self, number: u64, header: &[u8], contents: &mut [u8]) -> [u8; TAG_BYTES] {
        self.seal_with(&self.nonce(number), header, contents)
    }

    pub(super) fn seal_with(
        &self,
        nonce: &[u8; 16],
        header: &[u8],
        contents: &mut [u8],
    ) -> [u8; TAG_BYTES] {
        let key = &self.secret.0;
        match self.variant {
            Variant::Aegis128L => Aegis128L::new(key, nonce).encrypt_in_place(contents, header),
            Variant::Aegis128X2 => Aegis128X2::new(key, nonce).encrypt_in_place(contents, header),
            Variant::Aegis128X4 => Aegis128X4::new(key, nonce).encrypt_in_place(contents, header),
        }
    }

    /// Decrypts contents that are followed by their tag, in place. Returns their length if they are genuine.
    pub fn open(&self, number: u64, header: &[u8], sealed: &mut [u8]) -> Result<usize, Error> {
        let Some((contents, tag)) = sealed.split_last_chunk_mut::<TAG_BYTES>() else {
            return Err(Error::DecryptError);
        };
        let (key, nonce) = (&self.secret.0, &self.nonce(number));
        let opened = match self.variant {
            Variant::Aegis128L => {
                Aegis128L::new(key, nonce).decrypt_in_place(contents, tag, header)
            }
            Variant::Aegis128X2 => {
                Aegis128X2::new(key, nonce).decrypt_in_place(contents, tag, header)
            }
            Variant::Aegis128X4 => {
                Aegis128X4::new(key, nonce).decrypt_in_place(contents, tag, header)
            }
        };
        opened.map_err(|_| Error::DecryptError)?;
        Ok(contents.len())
    }

    /// A nonce only has to be unique, so that of TLS is extended with zeros.
    fn nonce(&self, number: u64) -> [u8; 16] {
        let mut nonce = [0; 16];
        nonce[..NONCE_LEN].copy_from_slice(&Nonce::new(&self.iv, number).0);
        nonce
    }
}

impl Secret {
    pub fn new(key: &[u8]) -> Secret {
        let key = key
            .try_into()
            .expect("rustls derives the length it is told");
        Secret(Zeroizing::new(key))
    }

    /// Fills `mask` with the key stream of AEGIS-128L, which is the fastest variant for so few bytes.
    pub fn stream(&self, nonce: &[u8; 16], mask: &mut [u8]) {
        Aegis128L::<TAG_BYTES>::new(&self.0, nonce).stream(mask);
    }
}
