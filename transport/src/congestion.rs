//! The congestion control of all connections: Cubic (RFC 9438), which only learns of losses that exceed those of a bad
//! connection.
//!
//! Cubic interprets every loss as a full queue. With 1 % of random loss and a round trip of 140 ms, this leaves it
//! with a dozen packets per round trip, whatever the connection could carry. The leader's Accepts would then wait in
//! the send buffer, no value would be chosen for seconds, and leaders would change. If less than
//! [`LOSS_TOLERATED_PERCENT`] of the data is lost, it is therefore only retransmitted, as in BBRv3
//! (draft-ietf-ccwg-bbr, BBRLossThresh). A queue that overflows immediately loses more than that, and then Cubic
//! reacts as usual.
//!
//! The window also never exceeds what the path needs to be busy ([`synod_engine::flow`]). Cubic alone would fill the queue
//! in front of the slowest link, whatever its length, and heartbeats would wait there behind values or be lost.

mod cubic;
mod for_quinn;
mod socket_share;

use synod_engine::flow::Flow;
use synod_engine::ids::Time;

use cubic::Cubic;
pub use for_quinn::LossTolerant;
use socket_share::SocketShare;

/// The same value as in BBRv3. A connection that loses more is considered congested.
const LOSS_TOLERATED_PERCENT: u64 = 2;
/// The approximate number of packets over which the loss rate is measured. With 1 % of random loss, the chance of
/// losing 2 % of this many is below one in a thousand, and a full queue is noticed within a few round trips.
const REMEMBERED_PACKETS: u64 = 1_024;
/// Fewer lost packets than this are not significant: the first one on a connection would be a loss rate of 100 %.
const LOST_PACKETS_MIN: u64 = 8;
/// The limit of a path is never below this many packets, so that acknowledgements and heartbeats pass while it is drained.
const PACKETS_MIN: u64 = 10;
/// Where those would have more bytes than this, two are enough. A path that becomes slow keeps its large packets, and ten of them would
/// fill its queue.
const FLOOR_BYTES_MAX: u64 = 90_000;
/// A connection may have at least this many packets in flight until the rate of its path is known.
const PACKETS_FIRST: u64 = 44;
/// On a shorter path, what single round trips show lets the window grow faster than slow start.
const LONG_PATH_NS: u64 = 25_000_000;
/// So much of a round trip may be due to the receiver.
const ACK_DELAY_NS: u64 = 10_000_000;
/// Two flights that are lost within this time have the same cause.
const COLLAPSE_NS: u64 = 1_000_000_000;
/// A path counts as congested for so long after the window was reduced.
const CONGESTED_NS: u64 = 60_000_000_000;

/// Of one connection.
#[derive(Clone)]
pub struct Congestion {
    cubic: Cubic,
    losses: Losses,
    /// When the window was last reduced. Older losses say nothing about the current window.
    reduced_at: Option<Time>,
    /// Window and `reduced_at` from before the reductions whose packets may only be late.
    former: Option<Box<(Cubic, Option<Time>)>>,
    /// Bytes in flight at the last acknowledgement.
    in_flight: u64,
    flight: Flight,
    path: Path,
    socket_share: Option<Box<SocketShare>>,
}

/// What was in flight when the window was last reduced.
#[derive(Clone, Default)]
struct Flight {
    bytes: u64,
    lost_bytes: u64,
    /// Most of the one shortly before was lost.
    follows_loss: bool,
}

impl Flight {
    /// How much may have arrived, if most of it was lost.
    fn survivors(&self) -> Option<u64> {
        let bytes = self.bytes.saturating_sub(self.lost_bytes);
        Some(bytes.max(FLOOR_BYTES_MAX)).filter(|bytes| self.lost_bytes > *bytes)
    }
}

impl Congestion {
    pub fn new(mtu: u16) -> Congestion {
        Congestion {
            cubic: Cubic::default(),
            losses: Losses::new(u64::from(mtu)),
            reduced_at: None,
            former: None,
            in_flight: 0,
            flight: Flight::default(),
            path: Path::new(u64::from(mtu)),
            socket_share: None,
        }
    }

    /// So many bytes may be in flight.
    #[inline]
    pub fn window(&self) -> u64 {
        self.cubic.window(self.losses.mtu).min(self.path.window)
    }

    /// A packet of `bytes` that was `sent` then has arrived. `is_idle` tells that the sender had no more to send.
    #[inline]
    pub fn acked(
        &mut self,
        now: Time,
        (sent, bytes): (Time, u64),
        is_idle: bool,
        round_trip_ns: u64,
    ) {
        self.path.acked(sent, bytes);
        if self.is_answered(sent) {
            return;
        }
        self.losses.delivered(bytes);
        // Whether the path could take more than it may is not known.
        let mtu = self.losses.mtu;
        if !is_idle && self.path.window >= self.cubic.window(mtu) {
            self.cubic.grow(now, bytes, round_trip_ns, mtu);
            let shortest_ns = self.path.flow.shortest_latency_ns();
            let has_queue = round_trip_ns >= shortest_ns + shortest_ns / 4;
            if !has_queue && !self.losses.are_frequent() {
                self.cubic.hasten(bytes);
            }
        }
    }

    /// All packets of an acknowledgement have been reported, and `in_flight` bytes remain.
    pub fn end_acks(&mut self, now: Time, in_flight: u64) {
        self.in_flight = in_flight;
        let (allowed, acked) = (self.window(), self.path.acked_bytes);
        self.path.end_acks(now, in_flight, allowed, self.losses.mtu);
        self.socket_share.take_if(|share| share.is_over(now));
        if let Some(share) = &mut self.socket_share {
            let latency_ns = now.since(self.path.newest_sent);
            let shortest_ns = self.path.flow.shortest_latency_ns();
            let window = share.window(now, (acked, in_flight), (latency_ns, shortest_ns));
            self.path.window = self.path.window.min(window.max(2 * self.losses.mtu));
        }
    }

    /// The socket has just been full, while this connection has so much `in_flight`.
    pub fn share_socket(&mut self, now: Time, socket_bytes: u64, in_flight: u64) {
        match &mut self.socket_share {
            Some(share) => share.renew(now),
            none => *none = SocketShare::new(now, socket_bytes, in_flight).map(Box::new),
        }
    }

    /// Packets were lost, of which the last was `sent` then. With no bytes lost, a router has marked one.
    pub fn congested(&mut self, now: Time, sent: Time, is_persistent: bool, lost_bytes: u64) {
        // An explicit congestion mark from a router always counts.
        let said = lost_bytes == 0 || is_persistent;
        if said {
            self.keep_reductions();
        }
        if self.is_answered(sent) {
            return self.keep_to_survivors(lost_bytes);
        }
        if !(self.losses.lost(lost_bytes) || said) {
            return;
        }
        if !said && self.former.is_none() {
            self.former = Some(Box::new((self.cubic.clone(), self.reduced_at)));
        }
        self.cubic.reduce(now, is_persistent, self.losses.mtu);
        // The measurement starts again. A full queue loses a tenth of the packets in a round trip, so every random
        // loss among the next thousands of packets would otherwise look like congestion and reduce the window again.
        self.losses = Losses::new(self.losses.mtu);
        let before = self.reduced_at.replace(now);
        let is_soon = before.is_some_and(|at| now.since(at) < COLLAPSE_NS);
        self.flight = Flight {
            bytes: self.in_flight,
            lost_bytes: 0,
            follows_loss: is_soon && self.flight.survivors().is_some(),
        };
        self.keep_to_survivors(lost_bytes);
    }

    /// The packets that seemed lost have arrived, so the window was reduced for nothing (RFC 9438, section 4.9).
    pub fn undo_reductions(&mut self) {
        if let Some(former) = self.former.take() {
            (self.cubic, self.reduced_at) = *former;
            self.flight = Flight::default();
        }
    }

    /// One of them was really lost.
    pub fn keep_reductions(&mut self) {
        self.former = None;
    }

    /// If most of two flights in a row is lost, the path has collapsed, and Cubic would flood it for a dozen round trips. So no more is sent than may
    /// have arrived, and slow start follows, much as with the reduction bound of RFC 6937. A single flight may have met a short outage.
    fn keep_to_survivors(&mut self, lost_bytes: u64) {
        self.flight.lost_bytes += lost_bytes;
        if self.flight.follows_loss
            && let Some(bytes) = self.flight.survivors()
        {
            self.cubic.restart_from(bytes);
        }
    }

    /// Packets have this size from now on.
    pub fn set_mtu(&mut self, mtu: u16) {
        let mtu = u64::from(mtu);
        if std::mem::replace(&mut self.losses.mtu, mtu) != mtu {
            self.path.window = self.path.window.max(PACKETS_FIRST * mtu);
        }
    }

    /// Whether the window had to be reduced lately.
    #[inline]
    pub fn is_congested(&self, now: Time) -> bool {
        self.reduced_at
            .is_some_and(|at| now.since(at) < CONGESTED_NS)
    }

    fn is_answered(&self, sent: Time) -> bool {
        self.reduced_at.is_some_and(|reduced_at| sent <= reduced_at)
    }
}

/// What the path has carried lately.
#[derive(Clone)]
struct Path {
    flow: Flow,
    /// What the current batch of acknowledgements covers, and when its oldest and its newest packet were sent.
    acked_bytes: u64,
    oldest_sent: Time,
    newest_sent: Time,
    /// So many bytes may be in flight.
    window: u64,
}

impl Path {
    fn new(mtu: u64) -> Path {
        Path {
            flow: Flow::default(),
            acked_bytes: 0,
            oldest_sent: Time(0),
            newest_sent: Time(0),
            window: PACKETS_FIRST * mtu,
        }
    }

    fn acked(&mut self, sent: Time, bytes: u64) {
        if self.acked_bytes == 0 {
            self.oldest_sent = sent;
        }
        self.acked_bytes += bytes;
        self.oldest_sent = self.oldest_sent.min(sent);
        self.newest_sent = self.newest_sent.max(sent);
    }

    /// All acknowledgements of a batch have been reported. `in_flight` bytes remain, and at most `allowed` could have been.
    fn end_acks(&mut self, now: Time, in_flight: u64, allowed: u64, mtu: u64) {
        let bytes = std::mem::take(&mut self.acked_bytes);
        if bytes == 0 {
            return;
        }
        let latencies_ns = now.since(self.newest_sent)..=now.since(self.oldest_sent);
        (self.flow).delivered_together(now, bytes as usize, latencies_ns);
        let is_full = in_flight + bytes + 2 * mtu >= allowed;
        if is_full {
            self.flow.note_full(now);
        }
        let bytes_min = (PACKETS_MIN * mtu).min(FLOOR_BYTES_MAX).max(2 * mtu);
        let needed = (self.flow.needed_bytes() as u64).max(self.grown(now, bytes, in_flight, mtu));
        self.window = match self.flow.has_rate() {
            _ if self.flow.is_draining() => bytes_min,
            true => needed.max(bytes_min),
            false => needed.max(self.window),
        };
    }

    /// The window that slow start would give, for as long as a long path shows no queue. What was measured lags behind by a round trip,
    /// so by that alone the window would only grow by half in each.
    fn grown(&self, now: Time, acked_bytes: u64, in_flight: u64, mtu: u64) -> u64 {
        let shortest_ns = self.flow.shortest_latency_ns();
        let has_queue =
            now.since(self.newest_sent) > shortest_ns + (shortest_ns / 8).max(ACK_DELAY_NS);
        // A path that holds only a few packets may be narrow rather than long.
        let is_long = shortest_ns >= LONG_PATH_NS && in_flight >= PACKETS_MIN * mtu;
        match is_long && !has_queue {
            true => self
                .window
                .saturating_add(acked_bytes)
                .min(2 * (in_flight + acked_bytes)),
            false => 0,
        }
    }
}

/// The rate of recent losses since the window was reduced. Older packets have less and less weight.
#[derive(Clone, Debug)]
struct Losses {
    delivered_bytes: u64,
    lost_bytes: u64,
    mtu: u64,
}

impl Losses {
    fn new(mtu: u64) -> Losses {
        Losses {
            delivered_bytes: 0,
            lost_bytes: 0,
            mtu,
        }
    }

    fn delivered(&mut self, bytes: u64) {
        self.delivered_bytes += bytes;
        self.forget();
    }

    /// Whether the rate is so high that a queue must be full.
    fn lost(&mut self, bytes: u64) -> bool {
        self.lost_bytes += bytes;
        let congested = self.lost_bytes >= LOST_PACKETS_MIN * self.mtu && self.are_frequent();
        self.forget();
        congested
    }

    fn are_frequent(&self) -> bool {
        self.lost_bytes * 100 > (self.delivered_bytes + self.lost_bytes) * LOSS_TOLERATED_PERCENT
    }

    fn forget(&mut self) {
        if self.delivered_bytes + self.lost_bytes > 2 * REMEMBERED_PACKETS * self.mtu {
            self.delivered_bytes /= 2;
            self.lost_bytes /= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use synod_engine::random::SplitMix64;

    use super::*;

    const MTU: u16 = 1_452;
    const MILLISECOND: u64 = 1_000_000;
    const SECOND: u64 = 1_000 * MILLISECOND;

    /// How many of `packets` random losses at a rate of `percent` are interpreted as congestion. `seed` determines the
    /// losses.
    fn taken_for_congestion(percent: u64, packets: u32, seed: u64) -> u32 {
        let mut losses = Losses::new(u64::from(MTU));
        let mut random = SplitMix64::new(seed);
        let mut taken = 0;
        for _ in 0..packets {
            match random.below(100) < percent {
                true => taken += u32::from(losses.lost(u64::from(MTU))),
                false => losses.delivered(u64::from(MTU)),
            }
        }
        taken
    }

    #[test]
    fn one_percent_of_random_loss_is_a_bad_link_and_five_are_congestion() {
        for seed in 1..20 {
            let at_one = taken_for_congestion(1, 50_000, seed * 7_919);
            assert!(at_one <= 25, "seed {seed}: {at_one} of some 500 losses");
            let at_five = taken_for_congestion(5, 50_000, seed * 7_919);
            assert!(at_five > 2_000, "seed {seed}: {at_five} of some 2,500");
        }
    }

    #[test]
    fn a_queue_that_overflows_is_noticed_within_some_packets() {
        let mut losses = Losses::new(u64::from(MTU));
        losses.delivered(1_000_000);
        let noticed = (1..).find(|_| losses.lost(u64::from(MTU))).unwrap();
        assert!(noticed <= 25, "{noticed}");
    }

    /// Of a path that is so wide that Cubic alone decides.
    fn controller() -> Congestion {
        let mut congestion = Congestion::new(MTU);
        congestion.path.window = u64::MAX;
        congestion
    }

    #[test]
    fn a_few_losses_leave_the_window_and_a_dead_path_or_a_mark_closes_it() {
        let now = Time(0);
        let lose = |mut controller: Congestion, persistent, bytes| {
            let before = controller.window();
            controller.congested(now, now, persistent, bytes);
            controller.window() < before
        };
        assert!(!lose(controller(), false, u64::from(MTU)));
        assert!(lose(controller(), true, u64::from(MTU)));
        assert!(lose(controller(), false, 0));
        assert!(lose(controller(), false, 100 * u64::from(MTU)));
    }

    #[test]
    fn when_most_of_two_flights_is_lost_the_next_one_is_no_larger_than_the_rest() {
        // Each flight has a megabyte, and its losses are found in two halves.
        let window = |lost: [u64; 2], apart_ns| {
            let mut congestion = controller();
            for (now, bytes) in [Time(0), Time(apart_ns)].into_iter().zip(lost) {
                congestion.end_acks(now, 1_000_000);
                congestion.congested(now, now, false, bytes / 2);
                congestion.congested(now, now, false, bytes / 2);
            }
            congestion.window()
        };
        assert_eq!(window([800_000; 2], 1), 200_000);
        assert_eq!(window([1_000_000; 2], 1), FLOOR_BYTES_MAX);
        let of_cubic = 513_802;
        assert_eq!(window([400_000, 800_000], 1), of_cubic);
        assert_eq!(window([800_000, 400_000], 1), of_cubic);
        assert_eq!(window([800_000; 2], SECOND), of_cubic);
    }

    #[test]
    fn a_narrow_path_is_busy_and_its_queue_stays_short() {
        fill_narrow_path(MTU);
    }

    #[test]
    fn that_holds_for_packets_in_fragments_too() {
        fill_narrow_path(crate::paths::PACKET_BYTES_MAX);
    }

    /// 10 Mbit/s with a round trip of 10 ms, on which there is always something to send.
    fn fill_narrow_path(packet_bytes: u16) {
        const SECONDS: u64 = 100;
        let packet = u64::from(packet_bytes);
        let start = Time(0);
        let mut path = Path::new(packet);
        let (mut in_flight, mut delivered, mut queue_max) = (VecDeque::new(), 0, 0);
        let (mut now, mut free_at) = (start, start);
        while now < Time(SECONDS * SECOND) {
            let allowed = path.window.min(1 << 20);
            while (in_flight.len() as u64 + 1) * packet < allowed {
                free_at = free_at.max(now).plus(800 * packet);
                in_flight.push_back((now, free_at.plus(10 * MILLISECOND)));
            }
            let (sent, arrived) = in_flight.pop_front().unwrap();
            now = arrived;
            path.acked(sent, packet);
            let left = in_flight.len() as u64 * packet;
            path.end_acks(now, left, allowed, packet);
            delivered += packet;
            // The first seconds show what the path carries.
            if now > Time(5 * SECOND) {
                queue_max = queue_max.max(left);
            }
        }
        let capacity = SECONDS * 1_250_000;
        assert!(delivered > capacity * 95 / 100, "{delivered} bytes");
        // What passes in 100 ms.
        assert!(queue_max < 125_000, "{queue_max} bytes");
    }

    /// One round trip loses a seventh of its packets, and many others lose one packet in a hundred.
    #[test]
    fn what_a_full_queue_lost_is_not_held_against_the_rounds_after_it() {
        let start = Time(0);
        let mut tolerant = controller();
        let round = |nth: u64| Time(nth * 140 * MILLISECOND);
        let first = tolerant.window();
        tolerant.losses.delivered(1_200 * u64::from(MTU));
        for _ in 0..20 {
            tolerant.congested(round(1), start, false, 10 * u64::from(MTU));
        }
        let reduced = tolerant.window();
        assert!(reduced < first && reduced > first / 2, "{first}, {reduced}");
        for nth in 1..30 {
            let sent = round(nth).plus(MILLISECOND);
            for _ in 0..3 {
                tolerant.losses.delivered(99 * u64::from(MTU));
                tolerant.congested(round(nth + 1), sent, false, u64::from(MTU));
            }
            assert_eq!(tolerant.window(), reduced, "round {nth}");
        }
        // The next full queue is noticed as quickly as the first.
        for _ in 0..20 {
            tolerant.congested(round(40), round(39), false, 10 * u64::from(MTU));
        }
        assert!(tolerant.window() < reduced);
    }
}
