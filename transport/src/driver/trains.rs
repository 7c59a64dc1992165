//! Datagrams on their way to the kernel. Short ones for the same address form a train, whichever connections they belong
//! to: a process with hundreds of lone clients gets their replies like one long message.

use quinn_proto::Transmit;

use super::batch::BATCH_MAX;
use crate::gso::GSO_BYTES_MAX;

/// The number of recent trains that a datagram may join. Packets of different connections differ by a few bytes,
/// so there are several sizes for each address.
const OPEN_MAX: usize = 32;
/// To copy a longer datagram into a train costs more than to send it alone.
const SHORT_BYTES_MAX: usize = 16 << 10;
/// So much gathers before it leaves. Each system call may wake a receiver, which then works on a part of what is meant for it.
const GATHERED_BYTES: usize = 128 << 10;

/// What waits to be sent.
#[derive(Default)]
pub struct Trains {
    waiting: Vec<Train>,
    waiting_bytes: usize,
    /// Buffers to be used again.
    spare: Vec<Vec<u8>>,
}

/// Datagrams of equal size for one address. Only the last one may be shorter.
pub struct Train {
    pub transmit: Transmit,
    pub contents: Vec<u8>,
    /// Whether its datagrams were added one by one.
    is_joined: bool,
}

impl Trains {
    /// An empty buffer for the next datagrams.
    pub fn buffer(&mut self) -> Vec<u8> {
        self.spare.pop().unwrap_or_default()
    }

    /// Takes back a buffer.
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if self.spare.len() < BATCH_MAX {
            buffer.clear();
            self.spare.push(buffer);
        }
    }

    /// Adds datagrams, and returns whether everything should leave now. The kernel takes `packets_max` packets at once.
    pub fn add(&mut self, transmit: Transmit, contents: Vec<u8>, packets_max: usize) -> bool {
        self.waiting_bytes += transmit.size;
        let is_short = transmit.segment_size.is_none() && transmit.size <= SHORT_BYTES_MAX;
        let recent = self.waiting.iter_mut().rev().take(OPEN_MAX);
        // If a packet overtook many of its own connection, QUIC would take those for lost.
        let mut open = recent.take_while(|train| is_short && train.is_joined);
        match open.find(|train| train.has_room_for(&transmit, packets_max)) {
            Some(train) => {
                train.contents.extend_from_slice(&contents[..transmit.size]);
                train.transmit.size += transmit.size;
                train.transmit.segment_size = Some(transmit.size);
                self.recycle(contents);
            }
            None => self.waiting.push(Train {
                transmit,
                contents,
                is_joined: is_short,
            }),
        }
        self.waiting.len() >= BATCH_MAX || self.waiting_bytes >= GATHERED_BYTES
    }

    /// The trains that leave next, as many as one system call takes.
    pub fn first(&self) -> &[Train] {
        &self.waiting[..self.waiting.len().min(BATCH_MAX)]
    }

    /// So many of the first trains have left.
    pub fn remove(&mut self, gone: usize) {
        let mut waiting = std::mem::take(&mut self.waiting);
        for train in waiting.drain(..gone) {
            self.waiting_bytes -= train.transmit.size;
            self.recycle(train.contents);
        }
        self.waiting = waiting;
    }
}

impl Train {
    /// Whether the kernel takes another datagram together with these.
    fn has_room_for(&self, other: &Transmit, packets_max: usize) -> bool {
        let own = &self.transmit;
        let datagram_bytes = own.segment_size.unwrap_or(own.size);
        datagram_bytes == other.size
            && own.size / datagram_bytes < packets_max
            && own.size + other.size <= GSO_BYTES_MAX
            && (own.destination, own.ecn, own.src_ip)
                == (other.destination, other.ecn, other.src_ip)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, SocketAddr};

    use super::*;

    fn lone(port: u16, bytes: usize) -> (Transmit, Vec<u8>) {
        let transmit = Transmit {
            destination: SocketAddr::from(([127, 0, 0, 1], port)),
            ecn: None,
            size: bytes,
            segment_size: None,
            src_ip: None::<IpAddr>,
        };
        (transmit, vec![port as u8; bytes])
    }

    /// The destination, the size and the number of packets of each train.
    fn sent(trains: &mut Trains) -> Vec<(u16, usize, usize)> {
        let all = std::mem::take(&mut trains.waiting).into_iter();
        all.map(|train| {
            let (transmit, contents) = (train.transmit, train.contents);
            let port = transmit.destination.port();
            assert_eq!(contents.len(), transmit.size);
            assert!(contents.iter().all(|byte| *byte == port as u8));
            let bytes = transmit.segment_size.unwrap_or(transmit.size);
            (port, bytes, transmit.size / bytes)
        })
        .collect()
    }

    #[test]
    fn lone_packets_for_one_address_leave_together() {
        let mut trains = Trains::default();
        for nth in 0..100 {
            let (transmit, contents) = lone(1 + nth % 2, 60 + usize::from(nth) % 3);
            assert!(!trains.add(transmit, contents, 64));
        }
        let sent = sent(&mut trains);
        assert_eq!(sent.len(), 6, "two addresses and three sizes: {sent:?}");
        assert_eq!(sent.iter().map(|(.., packets)| packets).sum::<usize>(), 100);
    }

    #[test]
    fn a_train_is_no_longer_than_the_kernel_takes() {
        let mut trains = Trains::default();
        for _ in 0..10 {
            let (transmit, contents) = lone(1, 60);
            trains.add(transmit, contents, 4);
        }
        assert_eq!(sent(&mut trains), [(1, 60, 4), (1, 60, 4), (1, 60, 2)]);
        let (transmit, contents) = lone(1, 60);
        trains.add(transmit, contents, 1);
        let (transmit, contents) = lone(1, 60);
        trains.add(transmit, contents, 1);
        assert_eq!(sent(&mut trains), [(1, 60, 1), (1, 60, 1)]);
    }

    #[test]
    fn trains_that_have_not_left_keep_their_order() {
        let mut trains = Trains::default();
        for port in 0..BATCH_MAX as u16 + 2 {
            let (transmit, contents) = lone(port, 60);
            trains.add(transmit, contents, 64);
        }
        assert_eq!(trains.first().len(), BATCH_MAX);
        trains.remove(BATCH_MAX - 2);
        let ports: Vec<u16> = sent(&mut trains).iter().map(|(port, ..)| *port).collect();
        assert_eq!(ports, [62, 63, 64, 65]);
    }

    #[test]
    fn no_datagram_overtakes_a_long_one() {
        let (mut trains, long) = (Trains::default(), SHORT_BYTES_MAX + 1);
        for bytes in [2_000, 2_000, long, long, 2_000] {
            let (transmit, contents) = lone(1, bytes);
            assert!(!trains.add(transmit, contents, 64));
        }
        let expected = [(1, 2_000, 2), (1, long, 1), (1, long, 1), (1, 2_000, 1)];
        assert_eq!(sent(&mut trains), expected);
    }

    #[test]
    fn trains_leave_when_there_are_enough_of_them_or_of_their_bytes() {
        let mut trains = Trains::default();
        for (bytes, expected) in [(GATHERED_BYTES / 4, 4), (60, BATCH_MAX as u16)] {
            let added = (1..1_000).find(|port| {
                let (transmit, contents) = lone(*port, bytes);
                trains.add(transmit, contents, 64)
            });
            assert_eq!(added, Some(expected));
            trains.remove(expected.into());
        }
    }
}
