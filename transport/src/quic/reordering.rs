//! How long to wait for a packet that later ones have overtaken.
//!
//! Bonded links and paths of equal cost may deliver packets out of order. A sender that takes those for lost sends them twice and closes
//! its window. So once a path has reordered, only time shows a loss, and that time covers the slowest packet (as in RACK, RFC 8985).

use std::collections::VecDeque;
use std::ops::Range;

use synod_engine::ids::Time;

use super::frames::Ack;
use super::sent::Fate;

/// A packet that so many have overtaken is given up. Each acknowledgement has to look at all packets behind it.
pub const REORDERED_PACKETS_MAX: u64 = 1_024;
/// So many packets that were taken for lost are watched at a time. A sample is enough.
const WATCHED_MAX: usize = 16;
/// A late packet is remembered for once to twice this time. Waiting delays the repair of real losses.
const MEMORY_NS: u64 = 10_000_000_000;

/// Of a connection that has taken a packet for lost.
#[derive(Default)]
pub struct Reordering {
    /// The numbers of packets that were taken for lost, in ascending order, and when they were sent.
    watched: VecDeque<(u64, Time)>,
    /// The longest round trip of an overtaken packet, in the current period and in the one before.
    longest_ns: [Option<u64>; 2],
    period_began: Time,
}

impl Reordering {
    /// How long after its departure an overtaken packet may still be acknowledged. `None` if the path keeps the order.
    pub fn wait_ns(&self) -> Option<u64> {
        let longest_ns = self.longest_ns[0].max(self.longest_ns[1])?;
        Some(longest_ns + longest_ns / 8)
    }

    /// A packet was acknowledged after a later one, so long after its departure.
    pub fn overtaken(&mut self, round_trip_ns: u64) {
        self.longest_ns[0] = self.longest_ns[0].max(Some(round_trip_ns));
    }

    /// A packet is taken for lost.
    pub fn watch(&mut self, number: u64, sent_at: Time) {
        // The latest one is always watched, or real losses could hide behind a few late packets.
        self.watched.truncate(WATCHED_MAX - 1);
        self.watched.push_back((number, sent_at));
    }

    /// Looks for packets that have arrived after all. Those that take longer than `wait_max_ns` are as good as lost.
    /// Tells when one of them turns out to be lost, or the last one has arrived.
    pub fn review(&mut self, now: Time, ack: &Ack<'_>, wait_max_ns: u64) -> Option<Fate> {
        if now.since(self.period_began) > MEMORY_NS {
            (self.longest_ns, self.period_began) = ([None, self.longest_ns[0]], now);
        }
        let is_too_late = |(_, sent_at): &(u64, Time)| now.since(*sent_at) > wait_max_ns;
        let has_lost = is_too_late(self.watched.front()?);
        while self.watched.front().is_some_and(is_too_late) {
            self.watched.pop_front();
        }
        self.note_arrivals(now, ack.ranges());
        match has_lost {
            true => Some(Fate::Lost),
            false => self.watched.is_empty().then_some(Fate::Acked),
        }
    }

    /// The other side decides how many `ranges` there are, so they are read only once. They come with the highest first.
    fn note_arrivals(&mut self, now: Time, ranges: impl Iterator<Item = Range<u64>>) {
        let mut ranges = ranges.peekable();
        for at in (0..self.watched.len()).rev() {
            let (number, sent_at) = self.watched[at];
            while ranges.next_if(|range| range.start > number).is_some() {}
            if ranges.peek().is_some_and(|range| range.contains(&number)) {
                self.overtaken(now.since(sent_at));
                self.watched.remove(at);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::frames::{Frame, kind};
    use super::*;

    #[test]
    fn a_real_loss_does_not_hide_behind_many_late_packets() {
        for (newest, expected) in [(38, None), (39, Some(Fate::Acked))] {
            let mut reordering = Reordering::default();
            (0..40).for_each(|number| reordering.watch(number, Time(0)));
            let all_through_newest = [kind::ACK as u8, newest, 0, 0, newest];
            let Some(Frame::Ack(ack)) = Frame::take(&mut &all_through_newest[..]) else {
                panic!("it is an acknowledgement");
            };
            assert_eq!(reordering.review(Time(1), &ack, 10), expected);
        }
    }

    #[test]
    fn packets_between_the_ranges_remain_watched() {
        let mut reordering = Reordering::default();
        (0..12).for_each(|number| reordering.watch(number, Time(0)));
        reordering.note_arrivals(Time(8), [30..40, 20..21, 9..11, 5..6, 1..3].into_iter());
        let watched = reordering.watched.iter().map(|(number, _)| *number);
        assert!(watched.eq([0, 3, 4, 6, 7, 8, 11]));
        assert_eq!(reordering.wait_ns(), Some(9));
    }
}
