//! A QUIC packet that is larger than its path carries, as several datagrams. See docs/decisions/43-fragments.md.
//!
//! ```text
//! byte  0     1        2      3 and 4           5 …
//!       MARK  packet   index  length of packet  part of the packet, and zeros after its end
//! ```
//!
//! `packet` tells consecutive packets of a sender apart, `index` counts the fragments of one from 0, and the length is little-endian.
//! None of this is authenticated. QUIC checks the whole packet, and drops one that was put together wrongly.

/// No QUIC packet begins with this byte, nor does another protocol that may share its port (RFC 9443, section 3). That relies on
/// the fixed bit of QUIC, which replicas therefore do not allow anybody to vary.
const MARK: u8 = 0x0b;
pub const HEADER_BYTES: usize = 5;

/// A datagram that is part of a packet.
pub struct Fragment<'a> {
    pub packet: u8,
    pub index: u8,
    pub packet_bytes: usize,
    pub part: &'a [u8],
}

impl Fragment<'_> {
    /// `None` for any other datagram.
    pub fn of(datagram: &[u8]) -> Option<Fragment<'_>> {
        let (&[MARK, packet, index, low, high], part) = datagram.split_first_chunk()? else {
            return None;
        };
        Some(Fragment {
            packet,
            index,
            packet_bytes: usize::from(u16::from_le_bytes([low, high])),
            part,
        })
    }
}

/// How many datagrams of at most `datagram_bytes_max` a packet needs.
pub fn fragments_of(packet_bytes: usize, datagram_bytes_max: usize) -> usize {
    packet_bytes.div_ceil(datagram_bytes_max - HEADER_BYTES)
}

/// Turns the packets in `train` into fragments, and returns the size of those. Packets have `packet_bytes` each, and fragments all have
/// the same size too, so that the kernel takes them at once. Only the last one of each may be shorter. `packet` is the number of the
/// last packet that was cut.
///
/// The parts are moved apart where they are, the last one first. That memory has just been written, so it is at hand, which another
/// buffer is not.
pub fn cut(
    (train, packet_bytes): (&mut Vec<u8>, usize),
    datagram_bytes_max: usize,
    packet: &mut u8,
) -> usize {
    let part_bytes = packet_bytes.div_ceil(fragments_of(packet_bytes, datagram_bytes_max));
    let datagram_bytes = HEADER_BYTES + part_bytes;
    let stride = packet_bytes.div_ceil(part_bytes) * datagram_bytes;
    let (bytes, packets) = (train.len(), train.len().div_ceil(packet_bytes));
    for nth in (0..packets).rev() {
        let (from, to) = (nth * packet_bytes, nth * stride);
        let length = packet_bytes.min(bytes - from);
        let fragments = length.div_ceil(part_bytes);
        let end = to + length + fragments * HEADER_BYTES;
        match nth + 1 == packets {
            true => train.resize(end, 0),
            false => train[end..to + stride].fill(0),
        }
        let number = packet.wrapping_add(nth as u8).wrapping_add(1);
        let fitting = u16::try_from(length).expect("QUIC's packets fit into a datagram");
        let [low, high] = fitting.to_le_bytes();
        for index in (0..fragments).rev() {
            let part = from + index * part_bytes..from + length.min((index + 1) * part_bytes);
            let at = to + index * datagram_bytes;
            train.copy_within(part, at + HEADER_BYTES);
            train[at..][..HEADER_BYTES].copy_from_slice(&[MARK, number, index as u8, low, high]);
        }
    }
    *packet = packet.wrapping_add(packets as u8);
    datagram_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragments_have_the_bytes_that_earlier_releases_expect() {
        let (mut train, mut packet) = ((1..=14).collect(), 254);
        assert_eq!(cut((&mut train, 5), 8, &mut packet), 8);
        let expected = [
            &[MARK, 255, 0, 5, 0, 1, 2, 3][..],
            &[MARK, 255, 1, 5, 0, 4, 5, 0],
            &[MARK, 0, 0, 5, 0, 6, 7, 8],
            &[MARK, 0, 1, 5, 0, 9, 10, 0],
            &[MARK, 1, 0, 4, 0, 11, 12, 13],
            &[MARK, 1, 1, 4, 0, 14],
        ];
        assert_eq!((train, packet), (expected.concat(), 1));
    }
}
