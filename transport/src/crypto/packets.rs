//! AEGIS for the packets of QUIC (RFC 9001, section 5, with the mask of draft-denis-tls-aegis).

use rustls::Error;
use rustls::crypto::cipher::{AeadKey, Iv};
use rustls::quic::{Algorithm, HeaderProtectionKey, PacketKey, Tag};

use super::key::{KEY_BYTES, Key, MESSAGES_MAX, Secret, TAG_BYTES, Variant};

const SAMPLE_BYTES: usize = 16;
/// The bits of the first byte of a packet.
const LONG_HEADER: u8 = 0x80;
const HIDDEN_OF_LONG: u8 = 0x0f;
const HIDDEN_OF_SHORT: u8 = 0x1f;
const NUMBER_LENGTH: u8 = 0x03;
/// The limit of AES-GCM (RFC 9001, section 6.6), against which a forgery is no harder.
const FORGERIES_MAX: u64 = 1 << 52;

pub struct Packets(pub Variant);

impl Algorithm for Packets {
    fn packet_key(&self, key: AeadKey, iv: Iv) -> Box<dyn PacketKey> {
        Box::new(Key::new(self.0, key.as_ref(), iv))
    }

    fn header_protection_key(&self, key: AeadKey) -> Box<dyn HeaderProtectionKey> {
        Box::new(Secret::new(key.as_ref()))
    }

    fn aead_key_len(&self) -> usize {
        KEY_BYTES
    }
}

impl PacketKey for Key {
    fn encrypt_in_place(
        &self,
        number: u64,
        header: &[u8],
        frames: &mut [u8],
    ) -> Result<Tag, Error> {
        Ok(Tag::from(&self.seal(number, header, frames)[..]))
    }

    fn decrypt_in_place<'a>(
        &self,
        number: u64,
        header: &[u8],
        sealed: &'a mut [u8],
    ) -> Result<&'a [u8], Error> {
        let length = self.open(number, header, sealed)?;
        Ok(&sealed[..length])
    }

    fn tag_len(&self) -> usize {
        TAG_BYTES
    }

    fn confidentiality_limit(&self) -> u64 {
        MESSAGES_MAX
    }

    fn integrity_limit(&self) -> u64 {
        FORGERIES_MAX
    }
}

/// `number` has the bytes from the packet number on, which may be more than that has.
impl HeaderProtectionKey for Secret {
    fn encrypt_in_place(
        &self,
        sample: &[u8],
        first: &mut u8,
        number: &mut [u8],
    ) -> Result<(), Error> {
        let [of_first, of_number @ ..] = mask(self, sample, *first)?;
        flip_number(*first, number, of_number);
        *first ^= of_first;
        Ok(())
    }

    fn decrypt_in_place(
        &self,
        sample: &[u8],
        first: &mut u8,
        number: &mut [u8],
    ) -> Result<(), Error> {
        let [of_first, of_number @ ..] = mask(self, sample, *first)?;
        *first ^= of_first;
        flip_number(*first, number, of_number);
        Ok(())
    }

    fn sample_len(&self) -> usize {
        SAMPLE_BYTES
    }
}

/// The bits to be flipped in the first byte of a packet, and in its number.
fn mask(secret: &Secret, sample: &[u8], first: u8) -> Result<[u8; 5], Error> {
    let sample = sample.try_into().map_err(|_| Error::DecryptError)?;
    let mut mask = [0; 5];
    secret.stream(sample, &mut mask);
    mask[0] &= match first & LONG_HEADER {
        0 => HIDDEN_OF_SHORT,
        _ => HIDDEN_OF_LONG,
    };
    Ok(mask)
}

/// The length of the number is in the plain first byte.
fn flip_number(first: u8, number: &mut [u8], mask: [u8; 4]) {
    let mask = &mask[..=usize::from(first & NUMBER_LENGTH)];
    for (byte, bits) in number.iter_mut().zip(mask) {
        *byte ^= bits;
    }
}
