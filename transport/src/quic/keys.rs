//! The protection of packets, and its renewal (RFC 9001, sections 5 and 6). The algorithms are those that TLS has agreed on.

use std::ops::Range;

use quinn_proto::{TransportError, TransportErrorCode};
use rustls::quic::{self, DirectionalKeys, PacketKey, PacketKeySet, Secrets};
use synod_engine::prefetch::{Prefetch, Region};

use super::header::ID_BYTES;
use super::violation;

/// The same for all algorithms of TLS 1.3.
pub const TAG_BYTES: usize = 16;
const SAMPLE_BYTES: usize = 16;
/// The sample that hides a header begins so far after the packet number does.
const NUMBER_BYTES_MAX: usize = 4;

/// A higher packet number could not be acknowledged.
const NUMBER_END: u64 = 1 << 62;

/// The bits of the first byte.
const FIXED: u8 = 0x40;
const RESERVED: u8 = 0x18;
const PHASE: u8 = 0x04;
const NUMBER_LENGTH: u8 = 0x03;

/// The first keys are replaced early, so that a fault in that shows in every test, and not after hours.
const FIRST_KEY_PACKETS: u64 = 500;

/// The keys of a connection. Each packet that is sealed gets the next number, so none is ever used twice.
pub struct Keys {
    local: DirectionalKeys,
    remote: DirectionalKeys,
    /// [`PHASE`] or 0.
    phase: u8,
    next_number: u64,
    /// The numbers of the first packets with the current keys.
    first_sent: u64,
    first_received: Option<u64>,
    /// From this packet on, the keys should be replaced.
    worn_at: u64,
    spare: Box<Spare>,
}

/// What few packets need.
struct Spare {
    secrets: Secrets,
    next: PacketKeySet,
    /// For packets that were overtaken.
    previous: Option<Box<dyn PacketKey>>,
    forgeries: u64,
}

/// A packet that is being written.
pub struct Unsealed {
    pub number: u64,
    start: usize,
    number_at: Range<usize>,
}

impl Keys {
    pub fn new(quic::Keys { local, remote }: quic::Keys, mut secrets: Secrets) -> Keys {
        Keys {
            local,
            remote,
            phase: 0,
            next_number: 0,
            first_sent: 0,
            first_received: None,
            worn_at: FIRST_KEY_PACKETS,
            spare: Box::new(Spare {
                // Made in advance, so that the time that a packet takes does not give away its phase.
                next: secrets.next_packet_keys(),
                secrets,
                previous: None,
                forgeries: 0,
            }),
        }
    }

    /// The number of packets so far.
    pub fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Appends the header of the next packet. The other side has acknowledged packets below `acked_end`.
    pub fn begin(&mut self, to: &[u8], acked_end: u64, buffer: &mut Vec<u8>) -> Unsealed {
        let (number, start) = (self.next_number, buffer.len());
        self.next_number += 1;
        let is_near = number - acked_end < 1 << 14;
        buffer.push(FIXED | self.phase | if is_near { 1 } else { 3 });
        buffer.extend_from_slice(to);
        let number_at = buffer.len();
        match is_near {
            true => buffer.extend_from_slice(&(number as u16).to_be_bytes()),
            false => buffer.extend_from_slice(&(number as u32).to_be_bytes()),
        }
        Unsealed {
            number,
            start,
            number_at: number_at..buffer.len(),
        }
    }

    /// Pads the packet at the end of `buffer` to `bytes_min`, and protects it. Returns its size.
    pub fn seal(&self, packet: Unsealed, bytes_min: usize, buffer: &mut Vec<u8>) -> usize {
        let sample_at = packet.number_at.start + NUMBER_BYTES_MAX;
        let end = (packet.start + bytes_min).saturating_sub(TAG_BYTES);
        buffer.resize(end.max(sample_at).max(buffer.len()), 0);
        let (header, payload) = buffer.split_at_mut(packet.number_at.end);
        let header = &header[packet.start..];
        let tag = (self.local.packet).encrypt_in_place(packet.number, header, payload);
        buffer.extend_from_slice(&tag.expect("a packet is short").as_ref()[..TAG_BYTES]);
        let (header, sample) = buffer.split_at_mut(sample_at);
        let (before, number) = header.split_at_mut(packet.number_at.start);
        let (sample, first) = (&sample[..SAMPLE_BYTES], &mut before[packet.start]);
        let hidden = self.local.header.encrypt_in_place(sample, first, number);
        hidden.expect("sample and number have their sizes");
        buffer.len() - packet.start
    }

    /// Decrypts a packet in place, and returns its number and where its frames are. `None` if it is not genuine. The highest number
    /// so far was below `expected`.
    pub fn open(
        &mut self,
        packet: &mut [u8],
        expected: u64,
    ) -> Result<Option<(u64, Range<usize>)>, TransportError> {
        let Some((number, header_bytes)) = self.open_header(packet, expected) else {
            return Ok(None);
        };
        let (header, payload) = packet.split_at_mut(header_bytes);
        let is_current = header[0] & PHASE == self.phase;
        let is_late = || self.first_received.is_none_or(|first| number < first);
        let (key, is_next) = match is_current {
            true => (&self.remote.packet, false),
            false => match &self.spare.previous {
                Some(previous) if is_late() => (previous, false),
                _ => (&self.spare.next.remote, true),
            },
        };
        let Ok(frames) = key.decrypt_in_place(number, header, payload) else {
            return self.note_forgery().map(|()| None);
        };
        if header[0] & RESERVED != 0 || frames.is_empty() {
            let reason = "a packet has reserved bits, or no frames";
            return Err(violation(TransportErrorCode::PROTOCOL_VIOLATION, reason));
        }
        // New keys take many times as long as a packet. The other side has to wait for an acknowledgement with the current ones.
        if is_next && self.spare.previous.is_some() && self.next_number == self.first_sent {
            let reason = "keys were replaced before they were acknowledged";
            return Err(violation(TransportErrorCode::KEY_UPDATE_ERROR, reason));
        }
        if is_next {
            self.replace();
        }
        if is_current || is_next {
            self.first_received.get_or_insert(number);
        }
        Ok(Some((number, header_bytes..header_bytes + frames.len())))
    }

    /// Returns the number that the packet claims to have, and the size of its header.
    fn open_header(&self, packet: &mut [u8], expected: u64) -> Option<(u64, usize)> {
        const NUMBER_AT: usize = 1 + ID_BYTES;
        let (header, sample) = packet.split_at_mut_checked(NUMBER_AT + NUMBER_BYTES_MAX)?;
        let (before, number) = header.split_at_mut(NUMBER_AT);
        let (sample, first) = (sample.get(..SAMPLE_BYTES)?, &mut before[0]);
        let key = &self.remote.header;
        key.decrypt_in_place(sample, first, number).ok()?;
        let length = usize::from(*first & NUMBER_LENGTH) + 1;
        let low = u32::from_be_bytes(*number.first_chunk()?) >> (32 - 8 * length);
        let number = expand(low, length, expected);
        (number < NUMBER_END).then_some((number, NUMBER_AT + length))
    }

    fn note_forgery(&mut self) -> Result<(), TransportError> {
        self.spare.forgeries += 1;
        if self.spare.forgeries > self.remote.packet.integrity_limit() {
            let reason = "too many packets were forged";
            return Err(violation(TransportErrorCode::AEAD_LIMIT_REACHED, reason));
        }
        Ok(())
    }

    /// Whether [`Keys::renew`] is due.
    pub fn are_worn(&self) -> bool {
        self.next_number >= self.worn_at
    }

    /// Replaces the keys, if the other side is known to have the current ones. Fails if that has not happened by the time at which they
    /// become unsafe, apart from the few packets that are still needed.
    pub fn renew(&mut self, acked_end: u64, is_confirmed: bool) -> Result<(), TransportError> {
        let packets_max = self.local.packet.confidentiality_limit() / 4 * 3;
        if is_confirmed && acked_end > self.first_sent {
            self.replace();
        } else if self.next_number - self.first_sent >= packets_max {
            let reason = "no packet with the current keys was acknowledged";
            return Err(violation(TransportErrorCode::AEAD_LIMIT_REACHED, reason));
        }
        Ok(())
    }

    fn replace(&mut self) {
        let after_next = self.spare.secrets.next_packet_keys();
        let next = std::mem::replace(&mut self.spare.next, after_next);
        self.local.packet = next.local;
        self.spare.previous = Some(std::mem::replace(&mut self.remote.packet, next.remote));
        self.phase ^= PHASE;
        (self.first_sent, self.first_received) = (self.next_number, None);
        self.worn_at = self.next_number + self.local.packet.confidentiality_limit() / 2;
    }

    /// Makes the keys due for renewal.
    #[cfg(test)]
    pub fn wear(&mut self) {
        self.worn_at = 0;
    }
}

impl Prefetch for Keys {
    fn prefetch(&self) {
        for keys in [&self.remote, &self.local] {
            Region::of(&*keys.header).prefetch();
            Region::of(&*keys.packet).prefetch();
        }
    }
}

/// The number nearest to `expected` that ends with these bytes (RFC 9000, appendix A.3).
fn expand(low: u32, length: usize, expected: u64) -> u64 {
    let span = 1_u64 << (8 * length);
    let least = (expected + 1).saturating_sub(span / 2);
    least + (u64::from(low).wrapping_sub(least) & (span - 1))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_example_of_the_standard_is_expanded() {
        assert_eq!(expand(0x9b32, 2, 0xa82f_30eb), 0xa82f_9b32);
    }

    proptest! {
        #[test]
        fn a_number_within_half_of_its_span_is_found(
            expected in prop_oneof![0..300_u64, 0..1_u64 << 40],
            length in 1..=4_usize,
            distance in -127..=128_i64,
        ) {
            let number = expected.saturating_add_signed(distance << (8 * (length - 1)));
            let low = number as u32 & u32::MAX >> (32 - 8 * length);
            prop_assert_eq!(expand(low, length, expected), number);
        }
    }
}
