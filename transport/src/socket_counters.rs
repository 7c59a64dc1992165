//! What one socket passes to the kernel and takes from it: system calls and packets, which cost more than what is in them.

use synod_engine::metrics::Report;

use crate::counter::Counter;
use crate::metrics;

#[derive(Debug, Default)]
pub struct SocketCounters {
    sends: Counter,
    sent_packets: Counter,
    sends_blocked: Counter,
    receives: Counter,
    received_packets: Counter,
}

impl SocketCounters {
    /// One system call sent so many packets.
    pub fn note_sent(&self, packets: u64) {
        self.sends.add(1);
        self.sent_packets.add(packets);
    }

    /// The kernel's buffer was too full for a datagram.
    pub fn note_no_room(&self) {
        self.sends_blocked.add(1);
    }

    /// So many packets were received at once.
    pub fn note_received(&self, packets: u64) {
        self.receives.add(1);
        self.received_packets.add(packets);
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        report(metrics::UDP_SENDS, self.sends.get());
        report(metrics::UDP_SENDS_BLOCKED, self.sends_blocked.get());
        report(metrics::UDP_SENT_PACKETS, self.sent_packets.get());
        report(metrics::UDP_RECEIVES, self.receives.get());
        report(metrics::UDP_RECEIVED_PACKETS, self.received_packets.get());
    }
}

/// The number of packets in a train.
pub fn packets_in(bytes: usize, packet_bytes: Option<usize>) -> u64 {
    packet_bytes.map_or(1, |each| bytes.div_ceil(each.max(1)) as u64)
}
