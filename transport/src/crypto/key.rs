//! AEGIS-128L as TLS and QUIC use a cipher: the nonce follows from the number of the message (RFC 8446, section 5.3).

use aegis::aegis128l::Aegis128L;
use rustls::Error;
use rustls::crypto::cipher::{Iv, NONCE_LEN, Nonce};
use zeroize::Zeroizing;

pub const KEY_BYTES: usize = 16;
pub const TAG_BYTES: usize = 16;
/// A key is replaced before it has sealed so many messages, as one of AES-GCM is. The cipher would allow 2^48, but a key that is
/// stolen from memory would then open all that a connection has ever carried.
pub const MESSAGES_MAX: u64 = 1 << 23;

/// The key of one direction. It needs no tables, so it fits into one line of a cache.
pub struct Key {
    secret: Secret,
    iv: Iv,
}

/// The bytes of a key, which are erased here when it is dropped. Copies on the stack are not.
pub struct Secret(Zeroizing<[u8; KEY_BYTES]>);

impl Key {
    pub fn new(key: &[u8], iv: Iv) -> Key {
        let secret = Secret::new(key);
        Key { secret, iv }
    }

    /// Encrypts `contents` in place, and returns the tag that covers them and `header`. No number may be used twice.
    pub fn seal(&self, number: u64, header: &[u8], contents: &mut [u8]) -> [u8; TAG_BYTES] {
        self.cipher(number).encrypt_in_place(contents, header)
    }

    /// Decrypts contents that are followed by their tag, in place. Returns their length if they are genuine.
    pub fn open(&self, number: u64, header: &[u8], sealed: &mut [u8]) -> Result<usize, Error> {
        let (contents, tag) = sealed.split_last_chunk_mut().ok_or(Error::DecryptError)?;
        let opened = self.cipher(number).decrypt_in_place(contents, tag, header);
        opened.map_err(|_| Error::DecryptError)?;
        Ok(contents.len())
    }

    /// A nonce only has to be unique, so that of TLS is extended with zeros.
    fn cipher(&self, number: u64) -> Aegis128L<TAG_BYTES> {
        let mut nonce = [0; 16];
        nonce[..NONCE_LEN].copy_from_slice(&Nonce::new(&self.iv, number).0);
        self.secret.with(&nonce)
    }
}

impl Secret {
    pub fn new(key: &[u8]) -> Secret {
        let key = key
            .try_into()
            .expect("rustls derives the length it is told");
        Secret(Zeroizing::new(key))
    }

    pub fn with(&self, nonce: &[u8; 16]) -> Aegis128L<TAG_BYTES> {
        Aegis128L::new(&self.0, nonce)
    }
}
