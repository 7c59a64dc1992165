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

/// Appends the fragments of `packets` to `train`, and returns their size. Packets have `packet_bytes` each, and fragments all have
/// the same size too, so that the kernel takes them at once. Only the last one of each may be shorter. `packet` is the number of the
/// last packet that was cut.
pub fn cut(
    (packets, packet_bytes): (&[u8], usize),
    datagram_bytes_max: usize,
    packet: &mut u8,
    train: &mut Vec<u8>,
) -> usize {
    let part_bytes = packet_bytes.div_ceil(fragments_of(packet_bytes, datagram_bytes_max));
    let datagram_bytes = HEADER_BYTES + part_bytes;
    for contents in packets.chunks(packet_bytes) {
        train.resize(train.len().next_multiple_of(datagram_bytes), 0);
        *packet = packet.wrapping_add(1);
        let length = u16::try_from(contents.len()).expect("QUIC's packets fit into a datagram");
        let [low, high] = length.to_le_bytes();
        for (index, part) in (0..).zip(contents.chunks(part_bytes)) {
            train.extend_from_slice(&[MARK, *packet, index, low, high]);
            train.extend_from_slice(part);
        }
    }
    datagram_bytes
}
