//! The size of a connection's packets: what probes have confirmed, until such packets vanish (RFC 8899).

use synod_engine::ids::Time;

use crate::path::MTU_MIN;
use crate::paths::{Discovery, ETHERNET_MTU, PACKET_BYTES_MAX};

/// A size is given up when so many probes of it were lost.
const TRIES: u8 = 3;
/// What is tried after an Ethernet's size has failed.
const TUNNEL_MTU: u16 = MTU_MIN.midpoint(ETHERNET_MTU);
/// The path has become narrower if large packets were lost so many times in a row, while small ones arrived.
const LOSSES_MAX: u8 = 4;
/// The next search follows after these times: when one has ended, and when the path has become narrower or the result is doubtful.
const SEARCH_AGAIN_NS: u64 = 600_000_000_000;
const NARROWED_PAUSE_NS: u64 = 10_000_000_000;
/// A full queue or late packets can look like a narrower path. So the first search follows soon, unless that has just been tried.
const FIRST_PAUSE_NS: u64 = 100_000_000;

pub struct PacketSize {
    /// The largest datagram that is known to arrive, and the largest that would be of use.
    mtu: u16,
    mtu_max: u16,
    step_min: u16,
    /// Whether `mtu_max` is only what the path was expected to carry.
    is_guess: bool,
    search: Search,
    /// Other packets were lost during this search, so its probes may have been lost by chance.
    is_doubtful: bool,
    /// How many such searches have ended in a row. Each doubles the pause before the next.
    doubtful_searches: u8,
    /// Whether the other side takes packets of [`PACKET_BYTES_MAX`], and whether they are sent.
    may_outgrow: bool,
    has_outgrown: bool,
    /// The size of the probe that is under way, if any, and how many of that size were lost before.
    probe: Option<u16>,
    lost_probes: u8,
    /// How often packets of at least `suspect` bytes were lost since one of them arrived.
    losses: u8,
    suspect: u16,
    /// If the path becomes narrower before this time, it has done so twice in a row.
    wary_until: Time,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    Resting {
        until: Time,
    },
    /// The largest size is tried first, because it is nearly always right.
    Largest,
    /// The distance to the largest size that is still possible is halved.
    UpTo(u16),
    /// For packets that leave in fragments.
    Beyond,
}

impl PacketSize {
    /// The other side takes packets of up to `bytes_max`.
    pub fn new(discovery: Discovery, bytes_max: u16) -> PacketSize {
        PacketSize {
            mtu: discovery.mtu_first.min(bytes_max),
            mtu_max: discovery.mtu_max.min(bytes_max),
            step_min: discovery.step_min.max(1),
            is_guess: !discovery.is_search(),
            search: Search::Largest,
            is_doubtful: false,
            doubtful_searches: 0,
            may_outgrow: bytes_max >= PACKET_BYTES_MAX,
            has_outgrown: false,
            probe: None,
            lost_probes: 0,
            losses: 0,
            suspect: u16::MAX,
            wary_until: Time(0),
        }
    }

    pub fn mtu(&self) -> u16 {
        self.mtu
    }

    /// The same, unless the path may carry more than this connection was allowed to try, or was able to show.
    pub fn found_mtu(&self) -> Option<u16> {
        let is_certain =
            !self.is_doubtful && self.doubtful_searches == 0 || self.mtu == self.mtu_max;
        (is_certain && (!self.is_guess || self.mtu < self.mtu_max)).then_some(self.mtu)
    }

    pub fn packet_bytes(&self) -> u16 {
        match self.has_outgrown {
            true => PACKET_BYTES_MAX,
            false => self.mtu,
        }
    }

    /// Whether packets may be larger than [`PacketSize::mtu`], and then have to leave in fragments.
    pub fn is_outgrowing(&self) -> bool {
        self.has_outgrown || self.search == Search::Beyond
    }

    /// Tries packets that are larger than the path carries, once a search has found what that is.
    pub fn outgrow(&mut self) {
        let is_found = self.mtu > MTU_MIN && matches!(self.search, Search::Resting { .. });
        if self.may_outgrow && is_found {
            self.search = Search::Beyond;
        }
    }

    /// Returns to packets that the path carries.
    pub fn shrink(&mut self, now: Time) {
        if self.is_outgrowing() {
            self.has_outgrown = false;
            self.rest(now, SEARCH_AGAIN_NS);
        }
    }

    /// Forgets all that is known of the path.
    pub fn start_over(&mut self, now: Time) {
        self.rest(now, 0);
        (self.mtu, self.has_outgrown) = (MTU_MIN, false);
        self.doubtful_searches = 0;
    }

    /// The size of a probe that is to be sent now.
    #[inline]
    pub fn next_probe(&mut self, now: Time) -> Option<u16> {
        let bytes = match self.search {
            Search::Resting { until } if now < until || self.has_outgrown => return None,
            _ if self.probe.is_some() => return None,
            Search::Resting { .. } | Search::Largest if self.mtu < self.mtu_max => {
                self.search = Search::Largest;
                self.mtu_max
            }
            Search::UpTo(high) if high - self.mtu >= self.step_min => {
                self.mtu + (high - self.mtu).div_ceil(2)
            }
            // The path is nothing like the one that was expected, but it may still be an Ethernet, or a tunnel through one.
            Search::UpTo(high) if self.mtu == MTU_MIN && high >= TUNNEL_MTU => match high {
                ETHERNET_MTU.. => ETHERNET_MTU,
                _ => TUNNEL_MTU,
            },
            Search::Beyond => PACKET_BYTES_MAX,
            Search::UpTo(_) if self.is_doubtful => {
                let pause_ns = NARROWED_PAUSE_NS << self.doubtful_searches;
                self.doubtful_searches += u8::from(pause_ns < SEARCH_AGAIN_NS);
                self.is_doubtful = false;
                self.rest(now, pause_ns.min(SEARCH_AGAIN_NS));
                return None;
            }
            Search::Resting { .. } | Search::Largest | Search::UpTo(_) => {
                (self.is_doubtful, self.doubtful_searches) = (false, 0);
                self.rest(now, SEARCH_AGAIN_NS);
                return None;
            }
        };
        self.probe = Some(bytes);
        self.probe
    }

    /// A probe has arrived, or is lost.
    pub fn probed(&mut self, now: Time, bytes: u16, has_arrived: bool) {
        if self.probe.take_if(|probe| *probe == bytes).is_none() {
            return;
        }
        self.lost_probes += 1;
        match (self.search, has_arrived) {
            (_, false) if self.lost_probes < TRIES => return,
            (Search::Beyond, _) => {
                self.has_outgrown = has_arrived;
                self.rest(now, SEARCH_AGAIN_NS);
            }
            (_, true) => self.mtu = bytes,
            (_, false) => self.search = Search::UpTo(bytes - 1),
        }
        self.lost_probes = 0;
    }

    /// An acknowledgement has shown that packets of up to this size arrive.
    #[inline]
    pub fn arrived(&mut self, bytes: u16) {
        if bytes >= self.suspect {
            (self.losses, self.suspect) = (0, u16::MAX);
        }
    }

    /// Packets were lost. `bytes` is the smallest of those that are larger than any that has just arrived, or else `u16::MAX`.
    pub fn lost(&mut self, now: Time, bytes: u16) {
        self.is_doubtful |= matches!(self.search, Search::Largest | Search::UpTo(_));
        // A packet of a size that has been given up says nothing about the present one.
        if bytes <= MTU_MIN || bytes > self.packet_bytes() {
            return;
        }
        (self.losses, self.suspect) = (self.losses + 1, self.suspect.min(bytes));
        if self.losses >= LOSSES_MAX {
            let pause_ns = match now < self.wary_until {
                true => NARROWED_PAUSE_NS,
                false => FIRST_PAUSE_NS,
            };
            if self.suspect <= self.mtu {
                (self.mtu, self.wary_until) = (MTU_MIN, now.plus(2 * NARROWED_PAUSE_NS));
                self.doubtful_searches = 0;
            }
            self.has_outgrown = false;
            self.rest(now, pause_ns);
        }
    }

    fn rest(&mut self, now: Time, pause_ns: u64) {
        let until = now.plus(pause_ns);
        self.search = Search::Resting { until };
        (self.probe, self.lost_probes) = (None, 0);
        (self.losses, self.suspect) = (0, u16::MAX);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the number of probes.
    fn search(size: &mut PacketSize, now: Time, path_mtu: u16) -> usize {
        let probe = || {
            let bytes = size.next_probe(now)?;
            size.probed(now, bytes, bytes <= path_mtu);
            Some(())
        };
        std::iter::from_fn(probe).take(100).count()
    }

    proptest! {
        #[test]
        fn a_search_ends_just_below_what_the_path_carries(path_mtu in MTU_MIN..=u16::MAX) {
            let discovery = Discovery::search(65_000);
            let mut size = PacketSize::new(discovery, 60_000);
            let probes = search(&mut size, Time(0), path_mtu);
            let best = path_mtu.min(60_000);
            prop_assert!((best - discovery.step_min..=best).contains(&size.mtu()));
            let probes_max = if path_mtu >= 60_000 { 1 } else { 33 };
            prop_assert!(probes <= probes_max);
        }
    }

    #[test]
    fn only_losses_in_a_row_shrink_packets_and_they_grow_again_later() {
        let mut size = PacketSize::new(Discovery::confirm(1_472), u16::MAX);
        search(&mut size, Time(0), 1_472);
        for arrived in [MTU_MIN, MTU_MIN, 1_472, MTU_MIN, 1_471, MTU_MIN] {
            size.lost(Time(0), 1_472);
            size.arrived(arrived);
            assert_eq!(size.mtu(), 1_472);
        }
        size.lost(Time(0), 1_472);
        size.shrink(Time(0));
        size.outgrow();
        let mut now = Time(0);
        for pause_ns in [FIRST_PAUSE_NS, NARROWED_PAUSE_NS, NARROWED_PAUSE_NS] {
            assert_eq!(search(&mut size, now.plus(pause_ns - 1), 1_472), 0);
            assert_eq!(size.mtu(), MTU_MIN);
            now = now.plus(pause_ns);
            search(&mut size, now, 1_472);
            assert_eq!(size.mtu(), 1_472);
            (0..LOSSES_MAX).for_each(|_| size.lost(now, 1_472));
        }
    }

    #[test]
    fn an_ethernet_is_found_where_a_much_wider_path_was_expected() {
        for (expected, path_mtu, found) in [(8_972, 1_472, 1_472), (65_000, 1_422, 1_336)] {
            let mut size = PacketSize::new(Discovery::confirm(expected), u16::MAX);
            search(&mut size, Time(0), path_mtu);
            assert_eq!(size.mtu(), found);
        }
    }

    #[test]
    fn the_loss_of_packets_in_fragments_leaves_the_mtu() {
        let mut size = PacketSize::new(Discovery::confirm(1_472), u16::MAX);
        search(&mut size, Time(0), 1_472);
        size.outgrow();
        search(&mut size, Time(0), u16::MAX);
        assert_eq!((size.mtu(), size.packet_bytes()), (1_472, PACKET_BYTES_MAX));
        for _ in 0..3 * LOSSES_MAX {
            size.lost(Time(0), PACKET_BYTES_MAX);
        }
        assert_eq!((size.mtu(), size.packet_bytes()), (1_472, 1_472));
    }

    #[test]
    fn a_search_amid_other_losses_is_soon_repeated_and_not_passed_on() {
        let mut size = PacketSize::new(Discovery::confirm(8_972), u16::MAX);
        size.lost(Time(0), u16::MAX);
        search(&mut size, Time(0), 6_000);
        assert_eq!((size.mtu(), size.found_mtu()), (5_086, None));
        assert!(search(&mut size, Time(NARROWED_PAUSE_NS), 6_000) > 0);
        assert_eq!(size.found_mtu(), Some(5_086));
        assert_eq!(search(&mut size, Time(SEARCH_AGAIN_NS), 6_000), 0);
    }

    #[test]
    fn a_path_that_narrows_under_fragments_is_searched_as_soon_as_any_other() {
        let mut size = PacketSize::new(Discovery::confirm(1_472), u16::MAX);
        search(&mut size, Time(0), 1_472);
        size.outgrow();
        search(&mut size, Time(0), u16::MAX);
        for bytes in [PACKET_BYTES_MAX, 1_472] {
            (0..LOSSES_MAX).for_each(|_| size.lost(Time(0), bytes));
        }
        assert_eq!(size.mtu(), MTU_MIN);
        search(&mut size, Time(FIRST_PAUSE_NS), 1_422);
        assert_eq!(size.mtu(), TUNNEL_MTU);
    }

    #[test]
    fn searches_that_fail_amid_losses_are_repeated_less_and_less_often_until_the_path_changes() {
        let (mut size, mut now) = (
            PacketSize::new(Discovery::confirm(1_472), u16::MAX),
            Time(0),
        );
        for has_moved in [true, false, true] {
            for pause_s in [10, 20, 40, 80, 160, 320, 600, 600] {
                let first = size.next_probe(now).expect("a search is due");
                size.lost(now, u16::MAX);
                size.probed(now, first, false);
                search(&mut size, now, TUNNEL_MTU);
                now = now.plus(pause_s * 1_000_000_000);
                assert_eq!(
                    (size.next_probe(Time(now.0 - 1)), size.found_mtu()),
                    (None, None)
                );
            }
            match has_moved {
                true => size.start_over(now),
                false => (0..LOSSES_MAX).for_each(|_| size.lost(now, TUNNEL_MTU)),
            }
            now = now.plus(FIRST_PAUSE_NS);
        }
    }
}
