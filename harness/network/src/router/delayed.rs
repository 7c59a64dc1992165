//! What is on its way: packets in the order in which they are due.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::link::Nanoseconds;

/// Half a second at 8 Gbit/s. What comes beyond is refused and counted.
const BYTES_MAX: usize = 512 << 20;

#[derive(Default)]
pub struct Delayed {
    packets: BinaryHeap<Packet>,
    /// What links hold back, each with the number of its link.
    held: Vec<(usize, Packet)>,
    /// Of those that are due at the same time, the first to enter arrives first.
    entered: u64,
    bytes: usize,
}

struct Packet {
    due: Nanoseconds,
    number: u64,
    /// The device.
    to: usize,
    bytes: Vec<u8>,
}

impl Delayed {
    /// Returns whether there was room. A packet that is `held_by` a link also waits until that is released.
    pub fn add(
        &mut self,
        due: Nanoseconds,
        held_by: Option<usize>,
        to: usize,
        bytes: Vec<u8>,
    ) -> bool {
        if self.bytes + bytes.len() > BYTES_MAX {
            return false;
        }
        self.bytes += bytes.len();
        self.entered += 1;
        let packet = Packet {
            due,
            number: self.entered,
            to,
            bytes,
        };
        match held_by {
            Some(link) => self.held.push((link, packet)),
            None => self.packets.push(packet),
        }
        true
    }

    /// What this link held back is due now, or when it would have been anyway.
    pub fn release(&mut self, link: usize, now: Nanoseconds) {
        let released = self.held.extract_if(.., |(held, _)| *held == link);
        let released = released.map(|(_, packet)| Packet {
            due: packet.due.max(now),
            ..packet
        });
        self.packets.extend(released);
    }

    pub fn next_due(&self) -> Option<Nanoseconds> {
        self.packets.peek().map(|packet| packet.due)
    }

    /// The next packet that is due: when it was, where to, and what.
    pub fn take(&mut self, now: Nanoseconds) -> Option<(Nanoseconds, usize, Vec<u8>)> {
        self.next_due().filter(|due| *due <= now)?;
        let packet = self.packets.pop()?;
        self.bytes -= packet.bytes.len();
        Some((packet.due, packet.to, packet.bytes))
    }
}

/// The heap has its greatest on top, which is to be the first.
impl Ord for Packet {
    fn cmp(&self, other: &Packet) -> Ordering {
        (other.due, other.number).cmp(&(self.due, self.number))
    }
}

impl PartialOrd for Packet {
    fn partial_cmp(&self, other: &Packet) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Packet {
    fn eq(&self, other: &Packet) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Packet {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_leave_when_they_are_due_and_in_order() {
        let mut delayed = Delayed::default();
        for (due, name) in [(30, 1), (10, 2), (30, 3), (20, 4)] {
            assert!(delayed.add(due, None, 0, vec![name]));
        }
        assert!(delayed.take(9).is_none());
        let taken: Vec<u8> = std::iter::from_fn(|| delayed.take(30))
            .map(|(_, _, bytes)| bytes[0])
            .collect();
        assert_eq!(taken, [2, 4, 1, 3]);
        assert_eq!((delayed.bytes, delayed.next_due()), (0, None));
        assert!(!delayed.add(1, None, 0, vec![0; BYTES_MAX + 1]));
    }

    #[test]
    fn what_a_link_holds_arrives_when_it_is_released() {
        let mut delayed = Delayed::default();
        let held = [
            (1, Some(1), 1),
            (2, Some(2), 2),
            (3, Some(1), 3),
            (15, Some(1), 5),
        ];
        for (due, held_by, name) in held.into_iter().chain([(5, None, 4)]) {
            assert!(delayed.add(due, held_by, 0, vec![name]));
        }
        let mut take = |now| -> Vec<u8> {
            delayed.release(1, now);
            std::iter::from_fn(|| delayed.take(now))
                .map(|(_, _, bytes)| bytes[0])
                .collect()
        };
        assert_eq!(take(10), [4, 1, 3]);
        assert_eq!(take(20), [5]);
        assert_eq!(delayed.bytes, 1);
    }
}
