//! When a connection makes packets larger than its path carries, and sends them in [`fragments`](super::fragments).
//!
//! What QUIC does for a packet costs several times as much as its encryption. TCP does that once for 64 KiB, since the kernel divides
//! them afterwards. The same is done here while a connection sends much over a short path that loses nothing.
//!
//! QUIC cannot be told the size of its packets: it searches the largest one that arrives. So it is allowed to search beyond the path's
//! limit, and its probes are either dropped here or sent in fragments. It searches anew whenever that changes.

use std::time::{Duration, Instant};

use quinn_proto::{Connection, Transmit};

use super::fragments::{cut, fragments_of};
use super::redundancy::ROUND_TRIP_MIN;
use crate::gso::packets_of;
use crate::path::MTU_MIN;
use crate::paths::Discovery;
use crate::version::Role;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// One lost fragment loses its whole packet. Beyond this share, congestion control would take that for a full queue.
const LOST_PERCENT_MAX: u64 = 2;
/// How long packets then remain small. It doubles each time, so that a bad path is rarely tried.
const PAUSE_FIRST: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// A path that has carried fragments for so long is a good one again, and its next pause is the first.
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);

/// Of one connection whose search for a packet size goes beyond what its path may carry.
pub struct Fragmentation {
    /// No larger datagram leaves.
    datagram_bytes_max: usize,
    from_bytes_per_s: u64,
    /// The size of fragments at most, while there are any.
    fragment_bytes: Option<usize>,
    /// When they last began.
    began_at: Instant,
    /// The time of the last look, the bytes lost until then, and those sent since.
    looked_at: Instant,
    lost_bytes: u64,
    sent_bytes: u64,
    paused_until: Instant,
    pause: Duration,
    /// The number of the last packet that was cut.
    packet: u8,
}

impl Fragmentation {
    /// What a new connection tries instead of `discovery`, and its state if that goes beyond its path. Without a rate from which
    /// to send fragments, it does not.
    pub fn plan(
        discovery: Discovery,
        role: Role,
        from_bytes_per_s: Option<u64>,
        now: Instant,
    ) -> (Discovery, Option<Fragmentation>) {
        match discovery.with_fragments(role).zip(from_bytes_per_s) {
            Some((beyond, rate)) => (
                beyond,
                Some(Fragmentation::new(discovery.mtu_max, rate, now)),
            ),
            None => (discovery, None),
        }
    }

    fn new(datagram_bytes_max: u16, from_bytes_per_s: u64, now: Instant) -> Fragmentation {
        Fragmentation {
            datagram_bytes_max: usize::from(datagram_bytes_max),
            from_bytes_per_s,
            fragment_bytes: None,
            began_at: now,
            looked_at: now,
            lost_bytes: 0,
            sent_bytes: 0,
            paused_until: now,
            pause: PAUSE_FIRST,
            packet: 0,
        }
    }

    /// The largest datagram, where QUIC has packets of `mtu` bytes.
    pub fn datagram_bytes(&self, mtu: u16) -> u16 {
        mtu.min(self.limit() as u16)
    }

    /// Lets QUIC write packets to `buffer`, and makes datagrams of them, of which the kernel takes `datagrams_max` at once. `spare`
    /// is an empty buffer, and may be exchanged for the other one.
    pub fn transmit(
        &mut self,
        quic: &mut Connection,
        (now, datagrams_max): (Instant, usize),
        buffer: &mut Vec<u8>,
        spare: &mut Vec<u8>,
    ) -> Option<Transmit> {
        if now >= self.looked_at + LOOK_EVERY {
            self.look(quic, now);
        }
        let (mtu, limit) = (usize::from(quic.current_mtu()), self.limit());
        let datagrams_max = datagrams_max.min(packets_of(mtu.min(limit)));
        let packets_max = match mtu <= limit {
            true => datagrams_max,
            false => (datagrams_max / fragments_of(mtu, limit)).max(1),
        };
        loop {
            let mut transmit = quic.poll_transmit(now, packets_max, buffer)?;
            let packet_bytes = transmit.segment_size.unwrap_or(transmit.size);
            // Only a probe is larger than what QUIC has found to arrive.
            if packet_bytes > limit.max(mtu) && self.fragment_bytes.is_none() {
                buffer.clear();
                continue;
            }
            self.sent_bytes += transmit.size as u64;
            if packet_bytes > limit {
                let packets = (&buffer[..transmit.size], packet_bytes);
                transmit.segment_size = Some(cut(packets, limit, &mut self.packet, spare));
                transmit.size = spare.len();
                std::mem::swap(buffer, spare);
                spare.clear();
            }
            return Some(transmit);
        }
    }

    fn limit(&self) -> usize {
        self.fragment_bytes.unwrap_or(self.datagram_bytes_max)
    }

    /// Begins or ends, by what was sent and lost since the last look.
    fn look(&mut self, quic: &mut Connection, now: Instant) {
        let elapsed = now - std::mem::replace(&mut self.looked_at, now);
        let sent = std::mem::take(&mut self.sent_bytes);
        let lost_ever = quic.stats().path.lost_bytes;
        let lost = lost_ever - std::mem::replace(&mut self.lost_bytes, lost_ever);
        if self.fragment_bytes.is_some() {
            if 100 * lost > LOST_PERCENT_MAX * sent {
                self.fragment_bytes = None;
                if now >= self.began_at + FORGIVEN_AFTER {
                    self.pause = PAUSE_FIRST;
                }
                self.paused_until = now + self.pause;
                self.pause = (2 * self.pause).min(PAUSE_MAX);
                quic.path_changed(now);
            }
            return;
        }
        let is_heavy = sent as f64 >= self.from_bytes_per_s as f64 * elapsed.as_secs_f64();
        // A new search also forgets round trip and window, which takes a long path many round trips to learn again.
        let is_good = lost == 0 && quic.min_rtt() < ROUND_TRIP_MIN && !quic.is_handshaking();
        if is_heavy && is_good && now >= self.paused_until {
            // If no size has been confirmed, the next probe does that for its fragments.
            let confirmed = Some(quic.current_mtu()).filter(|mtu| *mtu > MTU_MIN);
            let bytes = confirmed.map_or(usize::MAX, usize::from);
            self.fragment_bytes = Some(bytes.min(self.datagram_bytes_max));
            self.began_at = now;
            quic.path_changed(now);
        }
    }
}
