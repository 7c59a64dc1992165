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

use cubic::{Cubic, RESTART_BYTES};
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
        self.cubic.age(now);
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
        // A router's mark is no random loss.
        let said = lost_bytes == 0 || is_persistent;
        if said {
            self.keep_reductions();
        }
        if self.is_answered(sent) {
            return self.keep_to_survivors(lost_bytes);
        }
        // An outage that has met little traffic says nothing about what the path carries, and such traffic would never widen the window again.
        if is_persistent && self.in_flight.max(lost_bytes) < self.window().min(RESTART_BYTES) / 2 {
            return self.cubic.restart_from(RESTART_BYTES);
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
        let is_full = in_flight + bytes + (2 * mtu).min(allowed * 3 / 4) >= allowed;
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
mod tests;
