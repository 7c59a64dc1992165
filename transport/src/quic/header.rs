//! The headers of packets (RFC 9000, section 17), as far as they can be read without a key.

use bytes::BytesMut;

use super::varint;

/// Set in the packets of a handshake.
const LONG: u8 = 0x80;
const KIND: u8 = 0x30;
const INITIAL: u8 = 0x00;
const RETRY: u8 = 0x30;

/// The length of the ids by which our own connections are recognised.
pub const ID_BYTES: usize = 8;

/// Divides a datagram into the packets of a handshake, and the packet of an established connection that may follow them.
#[inline]
pub fn split(mut datagram: BytesMut) -> (Option<BytesMut>, Option<BytesMut>) {
    let mut rest = &datagram[..];
    while rest.first().is_some_and(|first| first & LONG != 0) {
        rest = after_long_packet(rest).unwrap_or_default();
    }
    match (datagram.len() - rest.len(), rest.len()) {
        (0, _) => (None, Some(datagram)),
        (_, 0) => (Some(datagram), None),
        (long, _) => (Some(datagram.split_to(long)), Some(datagram)),
    }
}

/// `None` if the packet has no length, or is malformed.
fn after_long_packet(packet: &[u8]) -> Option<&[u8]> {
    let (&[first, ref version @ ..], mut rest) = packet.split_first_chunk::<5>()?;
    if *version == [0; 4] || first & KIND == RETRY {
        return None;
    }
    for _destination_and_source in 0..2 {
        let (length, id) = rest.split_first()?;
        rest = id.get(usize::from(*length)..)?;
    }
    if first & KIND == INITIAL {
        let _token = varint::take_counted(&mut rest)?;
    }
    varint::take_counted(&mut rest)?;
    Some(rest)
}

/// The id of the connection that a packet after the handshake is meant for.
#[inline]
pub fn destination(packet: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*packet.get(1..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datagram_is_divided_before_its_short_header() {
        let initial: &[u8] = &[0xc0, 0, 0, 0, 1, 1, 7, 0, 2, 8, 8, 3, 9, 9, 9];
        let handshake: &[u8] = &[0xe0, 0, 0, 0, 1, 0, 1, 7, 0x40, 1, 9];
        let retry: &[u8] = &[0xf0, 0, 0, 0, 1, 0, 0, 1, 9];
        let negotiation: &[u8] = &[0xe0, 0, 0, 0, 0, 0, 0, 1, 9];
        let short: &[u8] = &[0x40, 1, 2, 3];
        let lengths = |packets: &[&[u8]]| {
            let (long, short) = split(packets.concat()[..].into());
            [long, short].map(|part| part.map(|bytes| bytes.len()))
        };
        assert_eq!(lengths(&[short]), [None, Some(4)]);
        assert_eq!(lengths(&[initial, handshake]), [Some(26), None]);
        assert_eq!(lengths(&[initial, handshake, short]), [Some(26), Some(4)]);
        assert_eq!(lengths(&[retry, short]), [Some(13), None]);
        assert_eq!(lengths(&[negotiation, short]), [Some(13), None]);
        assert_eq!(lengths(&[&initial[..14]]), [Some(14), None]);
    }
}
