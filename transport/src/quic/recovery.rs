//! Which packets are in flight, when they count as lost, and when the next one may leave (RFC 9002).

use synod_engine::ids::Time;
use synod_engine::queue::Queue;

use super::frames::Ack;
use super::marking::Marking;
use super::pacer::{Burst, Pacer};
use super::packet_size::PacketSize;
use super::reordering::{REORDERED_PACKETS_MAX, Reordering};
use super::round_trip::RoundTrip;
use super::sent::{Contents, Fate, Sent};
use crate::congestion::Congestion;
use crate::path::MTU_MIN;

/// A packet is lost when one has arrived that was sent so many later, unless the path is known to reorder.
const REORDERED_PACKETS: u64 = 3;
/// Then it is waited for, but no longer than so many timeouts.
const REORDERED_TIMEOUTS: u64 = 2;
/// A path counts as lossy for so long after a loss.
const LOSSY_NS: u64 = 1_000_000_000;
/// Longer delays of acknowledgements are those of a crowd, which loses packets because it sends too many. It must not send more then.
const LOSSY_ACK_DELAY_NS_MAX: u64 = 10_000_000;
/// The acknowledgements for each window on a congested path. Each lets as much leave as it covers, which a short queue has to hold.
const CONGESTED_ACKS: u64 = 8;
/// If everything was lost for so many timeouts, congestion control begins again.
const PERSISTENT_TIMEOUTS: u64 = 3;
/// The packets that ask for an acknowledgement after a timeout, whatever the window says.
const PROBES: u8 = 2;
/// The wait doubles up to so many timeouts. If it went on, a sender could stay silent after an outage for as long again.
const WAITED_TIMEOUTS_MAX: u64 = 16;
/// It does go on, up to so many times, in a crowd and when no more packets can be remembered.
const DOUBLINGS_MAX: u32 = 16;
/// No more packets wait for their acknowledgement, apart from probes. The window of a lane has fewer, unless they are short.
const SENT_MAX: u64 = 16_384;
/// A smaller window has a packet for each so many bytes, since the memory budget of a client goes by its window.
const WINDOW_BYTES_PER_PACKET: u64 = 256;
/// The probes beyond that. A silent side gets fewer before it is given up, since their timeout doubles.
const SENT_PROBES_MAX: usize = 64;
/// So many of the oldest packets are searched for something that can travel with probes.
const SEARCHED_MAX: usize = 64;

pub struct Recovery {
    /// The packets that have to be acknowledged, by their numbers. The first one has not been.
    sent: Queue<Sent>,
    sent_max: usize,
    in_flight_bytes: u64,
    /// One more than the highest number that was acknowledged.
    acked_end: u64,
    last_sent_at: Time,
    /// When the oldest packet is lost, if a later one has arrived.
    loss_at: Option<Time>,
    /// Packets below this number were already missing when a loss last counted against the size of packets. They don't count again.
    suspected_end: u64,
    /// The last packet that has left the list was lost.
    is_in_gap: bool,
    /// Only after the first loss.
    reordering: Option<Box<Reordering>>,
    /// See [`Recovery::is_lossy`].
    lossy_until: Time,
    /// The timeouts since the last acknowledgement, and the probes that are owed.
    timeouts: u32,
    probes: u8,
    /// How long the other side may delay an acknowledgement.
    pub ack_delay_ns: u64,
    /// The same for this side, as the other one has asked. Only that tells a lone client that its replica has a crowd.
    pub own_ack_delay_ns: u64,
    pub round_trip: RoundTrip,
    pub size: PacketSize,
    congestion: Congestion,
    pacer: Pacer,
    /// When the pacer lets the next packet go, if it holds one back.
    paced_until: Option<Time>,
    /// The last packets left because there were no more, so they say nothing about what the path could take.
    is_idle: bool,
    pub marking: Marking,
    pub losses: Losses,
}

/// Since the connection began.
#[derive(Clone, Copy, Default)]
pub struct Losses {
    pub packets: u64,
    pub bytes: u64,
    /// Runs of lost packets between those that arrived, and packets that were overtaken.
    pub gaps: u64,
    /// How often congestion control was told of losses or marks.
    pub events: u64,
}

/// What one acknowledgement has newly covered.
#[derive(Default)]
struct Acked {
    packets: u64,
    /// Those of them that routers could mark.
    markable: u64,
    bytes_max: u16,
    /// When the highest packet that it names was sent, if that is among them.
    newest_at: Option<Time>,
}

impl Recovery {
    /// `window_bytes` is how much the streams keep for retransmission.
    pub fn new(
        round_trip: RoundTrip,
        size: PacketSize,
        ack_delay_ns: u64,
        window_bytes: u64,
    ) -> Recovery {
        Recovery {
            sent: Queue::default(),
            sent_max: sent_max(window_bytes),
            in_flight_bytes: 0,
            acked_end: 0,
            last_sent_at: Time(0),
            loss_at: None,
            suspected_end: 0,
            is_in_gap: false,
            reordering: None,
            lossy_until: Time(0),
            timeouts: 0,
            probes: 0,
            ack_delay_ns,
            own_ack_delay_ns: 0,
            round_trip,
            congestion: Congestion::new(size.packet_bytes()),
            size,
            pacer: Pacer::default(),
            paced_until: None,
            is_idle: true,
            marking: Marking::default(),
            losses: Losses::default(),
        }
    }

    /// The streams keep so much from now on.
    pub fn widen(&mut self, window_bytes: u64) {
        self.sent_max = sent_max(window_bytes);
    }

    pub fn acked_end(&self) -> u64 {
        self.acked_end
    }

    pub fn window(&self) -> u64 {
        self.congestion.window()
    }

    /// The socket, which holds so much for all connections, has just been full.
    pub fn share_socket(&mut self, now: Time, socket_bytes: u64) {
        (self.congestion).share_socket(now, socket_bytes, self.in_flight_bytes);
    }

    /// Whether window and pacer allow another packet. It is asked only if there is something to send.
    #[inline]
    pub fn may_send(&mut self, now: Time) -> bool {
        let (bytes, window) = (u64::from(self.size.packet_bytes()), self.window());
        (self.is_idle, self.paced_until) = (false, None);
        if self.in_flight_bytes + bytes > window || self.is_full() {
            return false;
        }
        let round_trip = self.round_trip.usual();
        let burst = match self.congestion.is_congested(now) {
            true => Burst::SHORT,
            false => Burst::LONG,
        };
        self.paced_until = self.pacer.delay(now, bytes, (window, round_trip), burst);
        self.paced_until.is_none()
    }

    /// Whether no further packet can be remembered.
    pub fn is_full(&self) -> bool {
        self.sent.len() >= self.sent_max
    }

    /// Whether there is room for probes that no timeout calls for, such as those to a new address.
    pub fn has_room_for_probes(&self) -> bool {
        self.sent.len() < self.sent_max + SENT_PROBES_MAX / 2
    }

    /// Whether the other side keeps drawing probes, and acknowledges fewer than it gets.
    pub fn is_overfull(&self) -> bool {
        self.sent.len() >= self.sent_max + SENT_PROBES_MAX
    }

    /// There is nothing to send.
    pub fn rest(&mut self) {
        (self.is_idle, self.paced_until) = (true, None);
    }

    /// Whether a packet of the full size would fill the window, or its first half. If its acknowledgement was delayed, the path
    /// would be idle meanwhile. On a congested path, packets with some `number`s in between need one as well.
    pub fn needs_ack(&self, number: u64) -> bool {
        let (bytes, window) = (u64::from(self.size.packet_bytes()), self.window());
        let room = window.saturating_sub(self.in_flight_bytes);
        let is_step = || {
            self.congestion.is_congested(self.last_sent_at)
                && number.is_multiple_of((window / bytes / CONGESTED_ACKS).max(2))
        };
        room < 2 * bytes || room < window / 2 + bytes && (room >= window / 2 || is_step())
    }

    /// Whether a short path has just lost packets. The last packet of each burst then asks for an acknowledgement, so that its loss shows
    /// after a round trip and not only after the delay that acknowledgements may have.
    pub fn is_lossy(&self, now: Time) -> bool {
        now < self.lossy_until
    }

    /// Whether the next packet is a probe after a timeout.
    pub fn take_probe(&mut self) -> bool {
        let is_due = self.probes > 0;
        self.probes -= u8::from(is_due);
        is_due
    }

    /// A probe leaves now, however full the window is.
    pub fn owe_probe(&mut self) {
        self.probes = self.probes.max(u8::from(self.has_room_for_probes()));
    }

    /// A packet has left that has to be acknowledged.
    #[inline]
    pub fn sent(&mut self, packet: Sent) {
        if !packet.is_size_probe {
            self.in_flight_bytes += u64::from(packet.bytes);
            self.pacer.spend(u64::from(packet.bytes));
        }
        self.last_sent_at = packet.at;
        self.sent.push_back(packet);
    }

    /// Takes in an acknowledgement of packets that were sent, which the other side has delayed by `delay_ns`.
    pub fn acknowledge(
        &mut self,
        now: Time,
        (ack, delay_ns): (&Ack<'_>, u64),
        mut settle: impl FnMut(&Contents, Fate),
    ) {
        let is_newest = ack.newest.end > self.acked_end;
        let longest_ns = REORDERED_TIMEOUTS * self.timeout_ns();
        match (self.reordering.as_mut()).and_then(|it| it.review(now, ack, longest_ns)) {
            Some(Fate::Acked) => self.congestion.undo_reductions(),
            Some(Fate::Lost) => self.congestion.keep_reductions(),
            None => {}
        }
        // No window could slow down such a sender, and its packets would never widen one again.
        let is_light = self.is_idle && self.in_flight_bytes < u64::from(MTU_MIN);
        let acked = self.mark(now, ack, &mut settle);
        self.acked_end = self.acked_end.max(ack.newest.end);
        if acked.packets > 0 {
            self.timeouts = 0;
            self.size.arrived(acked.bytes_max);
            self.congestion.end_acks(now, self.in_flight_bytes);
            if let Some(sent_at) = acked.newest_at {
                let delay_ns = delay_ns.min(self.ack_delay_ns);
                self.round_trip.measure(now, now.since(sent_at), delay_ns);
                if self.is_idle && !self.congestion.is_congested(now) {
                    self.round_trip.age(now);
                }
            }
            if is_newest && self.marking.count(ack.marks, acked.markable) && !is_light {
                self.losses.events += 1;
                let sent_at = acked.newest_at.unwrap_or(self.last_sent_at);
                self.congestion.congested(now, sent_at, false, 0);
            }
        }
        self.find_losses(now, acked.bytes_max, settle);
    }

    fn mark(
        &mut self,
        now: Time,
        ack: &Ack<'_>,
        settle: &mut impl FnMut(&Contents, Fate),
    ) -> Acked {
        let mut acked = Acked::default();
        let oldest = self.sent.front().map_or(u64::MAX, |first| first.number);
        for range in ack.ranges().take_while(|range| range.end > oldest) {
            let first = self.sent.partition_point(|each| each.number < range.start);
            for at in first..self.sent.len() {
                let packet = &mut self.sent[at];
                if packet.number >= range.end {
                    break;
                }
                if std::mem::replace(&mut packet.is_acked, true) {
                    continue;
                }
                acked.packets += 1;
                acked.markable += u64::from(self.marking.is_on(packet.at));
                acked.bytes_max = acked.bytes_max.max(packet.bytes);
                if packet.number + 1 == ack.newest.end {
                    acked.newest_at = Some(packet.at);
                }
                if packet.number < self.acked_end
                    && let Some(reordering) = &mut self.reordering
                {
                    reordering.overtaken(now.since(packet.at));
                    self.losses.gaps += 1;
                }
                settle(&packet.contents, Fate::Acked);
                if packet.is_size_probe {
                    self.size.probed(now, packet.bytes, true);
                    self.congestion.set_mtu(self.size.packet_bytes());
                    continue;
                }
                let (bytes, round_trip) = (u64::from(packet.bytes), self.round_trip.smoothed());
                self.in_flight_bytes -= bytes;
                (self.congestion).acked(now, (packet.at, bytes), self.is_idle, round_trip);
            }
        }
        acked
    }

    /// Removes packets from the list as long as they are acknowledged or lost. Packets of up to `arrived_bytes` have just arrived.
    fn find_losses(
        &mut self,
        now: Time,
        arrived_bytes: u16,
        mut settle: impl FnMut(&Contents, Fate),
    ) {
        self.loss_at = None;
        let (mut lost_bytes, mut lost_at, mut suspect) = (0, Time(0), u16::MAX);
        let (mut gap_began, mut gap_ns) = (None, 0);
        while let Some(first) = self
            .sent
            .front()
            .filter(|first| first.number < self.acked_end)
        {
            if first.is_acked {
                (gap_began, self.is_in_gap) = (None, false);
                self.sent.pop_front();
                continue;
            }
            let loss_at = self.loss_time(first);
            if now < loss_at {
                self.loss_at = Some(loss_at);
                break;
            }
            let packet = self.sent.pop_front().expect("it was just looked at");
            settle(&packet.contents, Fate::Lost);
            if packet.is_size_probe {
                self.size.probed(now, packet.bytes, false);
                continue;
            }
            self.losses.packets += 1;
            self.losses.gaps += u64::from(!std::mem::replace(&mut self.is_in_gap, true));
            (self.reordering.get_or_insert_default()).watch(packet.number, packet.at);
            (lost_bytes, lost_at) = (lost_bytes + u64::from(packet.bytes), packet.at);
            gap_ns = gap_ns.max(packet.at.since(*gap_began.get_or_insert(packet.at)));
            let is_counted = packet.number < self.suspected_end;
            if packet.bytes > arrived_bytes.max(MTU_MIN) && !is_counted {
                suspect = suspect.min(packet.bytes);
            }
        }
        if suspect < u16::MAX {
            self.suspected_end = self.acked_end;
        }
        if lost_bytes > 0 {
            self.in_flight_bytes -= lost_bytes;
            self.losses.bytes += lost_bytes;
            if self.round_trip.smoothed() <= self.ack_delay_ns && !self.is_in_crowd() {
                self.lossy_until = now.plus(LOSSY_NS);
            }
            self.losses.events += 1;
            self.size.lost(now, suspect);
            self.congestion.set_mtu(self.size.packet_bytes());
            let is_long = gap_ns > PERSISTENT_TIMEOUTS * self.timeout_ns();
            let is_persistent = is_long && self.round_trip.is_measured();
            (self.congestion).congested(now, lost_at, is_persistent, lost_bytes);
        }
    }

    /// From when on a packet is lost that a later one has overtaken.
    fn loss_time(&self, packet: &Sent) -> Time {
        let usual_ns = self.round_trip.loss_delay();
        let longest_ns = REORDERED_TIMEOUTS * self.timeout_ns();
        let wait_ns = match self.reordering.as_ref().and_then(|it| it.wait_ns()) {
            Some(_) if packet.number + REORDERED_PACKETS_MAX < self.acked_end => 0,
            Some(wait_ns) => wait_ns.min(longest_ns).max(usual_ns),
            None if packet.number + REORDERED_PACKETS < self.acked_end => 0,
            None => usual_ns,
        };
        packet.at.plus(wait_ns)
    }

    /// After this time an acknowledgement is overdue.
    pub fn timeout_ns(&self) -> u64 {
        self.round_trip.timeout() + self.ack_delay_ns
    }

    /// When [`Recovery::expire`] has something to do.
    #[inline]
    pub fn loss_deadline(&self) -> Option<Time> {
        let wait_ns = || self.doubled_timeout_ns().min(self.wait_max_ns());
        let overdue_at = || (!self.sent.is_empty()).then(|| self.last_sent_at.plus(wait_ns()));
        self.loss_at.or_else(overdue_at)
    }

    fn doubled_timeout_ns(&self) -> u64 {
        let timeout_ns = match self.is_lossy(self.last_sent_at) {
            true => self.round_trip.timeout(),
            false => self.timeout_ns(),
        };
        timeout_ns.saturating_mul(1 << self.timeouts)
    }

    fn wait_max_ns(&self) -> u64 {
        match self.is_in_crowd() || self.is_full() {
            true => u64::MAX,
            false => WAITED_TIMEOUTS_MAX * self.timeout_ns(),
        }
    }

    fn is_in_crowd(&self) -> bool {
        self.ack_delay_ns.max(self.own_ack_delay_ns) > LOSSY_ACK_DELAY_NS_MAX
    }

    /// When a packet that is held back may leave.
    pub fn paced_until(&self) -> Option<Time> {
        self.paced_until
    }

    /// The loss deadline has passed.
    pub fn expire(&mut self, now: Time, mut settle: impl FnMut(&Contents, Fate)) {
        if self.loss_at.is_some() {
            return self.find_losses(now, 0, settle);
        }
        if self.timeouts > 0 {
            self.marking.note_outage(now);
        }
        let is_doubling = self.doubled_timeout_ns() < self.wait_max_ns();
        self.timeouts = (self.timeouts + u32::from(is_doubling)).min(DOUBLINGS_MAX);
        // Probes for a stopped process pile up in its socket, so those that keep coming are single.
        (self.probes, self.last_sent_at) = (if is_doubling { PROBES } else { 1 }, now);
        // What fits into the probes travels with them, which saves a lone command a round trip.
        let mut waiting = self.sent.iter().take(SEARCHED_MAX);
        let oldest = waiting.find(|packet| packet.contents.parts().next().is_some());
        if let Some(oldest) = oldest.filter(|it| it.bytes <= u16::from(PROBES) * MTU_MIN) {
            settle(&oldest.contents, Fate::Lost);
        }
    }

    /// The connection has ended, so no packet will be acknowledged any more.
    pub fn discard(&mut self) {
        self.sent = Queue::default();
    }

    /// Returns to packets that the path carries.
    pub fn shrink(&mut self, now: Time) {
        self.size.shrink(now);
        self.congestion.set_mtu(self.size.packet_bytes());
    }

    /// The other side has moved, and what was sent to its former address is probably lost. Only another host has another path.
    pub fn moved(&mut self, now: Time, is_other_host: bool) {
        (self.timeouts, self.probes) = (0, PROBES);
        if is_other_host {
            self.size.start_over(now);
            self.congestion = Congestion::new(self.size.packet_bytes());
            self.round_trip = RoundTrip::guessed(self.round_trip.smoothed());
        }
    }
}

fn sent_max(window_bytes: u64) -> usize {
    SENT_MAX.min(window_bytes / WINDOW_BYTES_PER_PACKET) as usize
}
