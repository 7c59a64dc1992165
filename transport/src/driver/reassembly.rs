//! Packets of which some fragments have arrived.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::BytesMut;

use super::fragments::Fragment;
use crate::counters::Counters;
use crate::limits::UNFINISHED_PACKETS_MAX;
use crate::paths::PACKET_BYTES_MAX;

/// Each sender has one unfinished packet at most, whose fragments have to come in order. Otherwise it is lost, and QUIC sends its
/// contents again. A sender to whom that happens often returns to packets that its path carries.
#[derive(Default)]
pub struct Reassembly {
    /// The oldest first.
    unfinished: VecDeque<Unfinished>,
}

struct Unfinished {
    from: SocketAddr,
    packet: u8,
    packet_bytes: usize,
    /// The number of fragments in `contents`.
    fragments: usize,
    contents: BytesMut,
}

impl Reassembly {
    /// Returns the packet that this fragment completes.
    pub fn add(
        &mut self,
        from: SocketAddr,
        fragment: &Fragment,
        counters: &Counters,
    ) -> Option<BytesMut> {
        let known = self.unfinished.iter().rposition(|each| each.from == from);
        let same = known.filter(|at| self.unfinished[*at].has(fragment));
        let at = match same {
            Some(at) => at,
            None => self.begin(from, known, fragment, counters)?,
        };
        let unfinished = &mut self.unfinished[at];
        if usize::from(fragment.index) != unfinished.fragments {
            counters.udp_fragments_dropped.add(1);
            return None;
        }
        let missing = unfinished.packet_bytes - unfinished.contents.len();
        let part = &fragment.part[..fragment.part.len().min(missing)];
        unfinished.contents.extend_from_slice(part);
        unfinished.fragments += 1;
        if part.len() < missing {
            return None;
        }
        counters.udp_reassembled_packets.add(1);
        self.unfinished.remove(at).map(|whole| whole.contents)
    }

    /// Makes room for the packet of this fragment, if it is the first one of a packet that is allowed. `former` is the place of
    /// the sender's last packet.
    fn begin(
        &mut self,
        from: SocketAddr,
        former: Option<usize>,
        first: &Fragment,
        counters: &Counters,
    ) -> Option<usize> {
        if first.index != 0 || first.packet_bytes > usize::from(PACKET_BYTES_MAX) {
            counters.udp_fragments_dropped.add(1);
            return None;
        }
        let oldest = (self.unfinished.len() == UNFINISHED_PACKETS_MAX).then_some(0);
        if let Some(lost) = former.or(oldest).and_then(|at| self.unfinished.remove(at)) {
            counters.udp_fragments_dropped.add(lost.fragments as u64);
        }
        self.unfinished.push_back(Unfinished {
            from,
            packet: first.packet,
            packet_bytes: first.packet_bytes,
            fragments: 0,
            contents: BytesMut::with_capacity(first.packet_bytes),
        });
        Some(self.unfinished.len() - 1)
    }
}

impl Unfinished {
    fn has(&self, fragment: &Fragment) -> bool {
        (self.packet, self.packet_bytes) == (fragment.packet, fragment.packet_bytes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::driver::fragments::{cut, fragments_of};
    use crate::limits::REASSEMBLY_BYTES_MAX;

    fn sender(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    /// The datagrams for so many bytes of packets, and those packets.
    fn train(bytes: usize, packet_bytes: usize, datagram_bytes_max: usize) -> [Vec<Vec<u8>>; 2] {
        let packets: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
        let mut train = Vec::new();
        let size = cut(
            (&packets, packet_bytes),
            datagram_bytes_max,
            &mut 254,
            &mut train,
        );
        [train.chunks(size), packets.chunks(packet_bytes)]
            .map(|all| all.map(<[u8]>::to_vec).collect())
    }

    /// The packets that come of these datagrams, each with its sender, and the number of fragments that were dropped.
    fn reassembled<'a>(
        datagrams: impl IntoIterator<Item = (u16, &'a Vec<u8>)>,
    ) -> (Vec<Vec<u8>>, u64) {
        let (mut reassembly, counters, mut packets) =
            (Reassembly::default(), Counters::default(), Vec::new());
        for (port, datagram) in datagrams {
            let fragment = Fragment::of(datagram).expect("a fragment");
            packets.extend(
                reassembly
                    .add(sender(port), &fragment, &counters)
                    .map(Vec::from),
            );
            let kept = reassembly
                .unfinished
                .iter()
                .map(|each| each.contents.capacity());
            assert!(kept.sum::<usize>() <= REASSEMBLY_BYTES_MAX);
        }
        (packets, counters.udp_fragments_dropped.get())
    }

    proptest! {
        #[test]
        fn packets_of_any_size_come_back_as_they_were(
            packet_bytes in 1_201..=usize::from(PACKET_BYTES_MAX),
            bytes in 1..60_000_usize,
            datagram_bytes_max in 1_200..=1_472_usize,
        ) {
            let [datagrams, packets] = train(bytes, packet_bytes, datagram_bytes_max);
            prop_assert!(datagrams[0].len() <= datagram_bytes_max);
            prop_assert!(datagrams.len() <= packets.len() * fragments_of(packet_bytes, datagram_bytes_max));
            prop_assert_eq!(reassembled(datagrams.iter().map(|each| (1, each))), (packets, 0));
        }
    }

    #[test]
    fn a_lost_fragment_costs_its_packet_and_a_repeated_one_nothing() {
        let [datagrams, packets] = train(9_000, 3_000, 1_200);
        let of = |order: &[usize]| reassembled(order.iter().map(|at| (1, &datagrams[*at])));
        assert_eq!(of(&[0, 0, 1, 1, 2, 3, 4, 5, 6, 7, 8]), (packets.clone(), 2));
        let others = vec![packets[0].clone(), packets[2].clone()];
        for lost in 3..6 {
            let order: Vec<usize> = (0..9).filter(|at| *at != lost).collect();
            assert_eq!(of(&order), (others.clone(), 2), "without {lost}");
        }
        assert_eq!(of(&[0, 1, 2, 3, 5, 4, 6, 7, 8]), (others, 3));
    }

    #[test]
    fn senders_take_turns_up_to_the_limit() {
        let largest = usize::from(PACKET_BYTES_MAX);
        let [datagrams, _] = train(largest, largest, 1_472);
        for (senders, whole) in [
            (UNFINISHED_PACKETS_MAX, UNFINISHED_PACKETS_MAX),
            (200, UNFINISHED_PACKETS_MAX),
        ] {
            let in_turns = datagrams
                .iter()
                .flat_map(|each| (0..senders as u16).map(move |port| (port, each)));
            assert_eq!(reassembled(in_turns).0.len(), whole);
        }
        let [too_long, _] = train(largest + 1, largest + 1, 1_472);
        let (packets, dropped) = reassembled(too_long.iter().map(|each| (1, each)));
        assert_eq!((packets.len(), dropped), (0, too_long.len() as u64));
    }
}
