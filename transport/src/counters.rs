//! The counters of the transport. Everything that is dropped or exceeds a limit is counted here.

use std::ffi::c_long;
use std::sync::Arc;

use nix::sys::resource::{Usage, UsageWho, getrusage};
use synod_engine::metrics::{Metric, Report};
use synod_engine::wire::Lane;

use crate::counter::Counter;
use crate::metrics;
use crate::socket_counters::SocketCounters;

/// Frames and bytes in one direction, for one lane or for all clients.
#[derive(Default)]
pub struct Traffic {
    pub frames: Counter,
    pub bytes: Counter,
}

impl Traffic {
    pub fn add(&self, frames: u64, bytes: u64) {
        self.frames.add(frames);
        self.bytes.add(bytes);
    }
}

/// Packets that arrived in fragments, and fragments that became part of none.
#[derive(Default)]
pub struct FragmentCounters {
    pub reassembled_packets: Counter,
    pub dropped: Counter,
}

#[derive(Default)]
pub struct Counters {
    /// Of the only socket of a replica.
    pub socket: Arc<SocketCounters>,
    /// Indexed by lane, for all peers together.
    pub sent: [Traffic; 3],
    pub received: [Traffic; 3],
    pub client_sent: Traffic,
    pub client_received: Traffic,
    /// Frames that could not be sent, or were lost with a broken connection.
    pub link_dropped_frames: Counter,
    /// Those of them that did not fit into a queue.
    pub link_full_frames: Counter,
    /// Connections to peers that were re-established.
    pub link_reconnects: Counter,
    /// Connections ended by a peer that no longer knew them after a restart.
    pub link_resets: Counter,
    /// Reports that the port of a peer is closed, which were ignored because a recent one had proved false.
    pub link_hints_ignored: Counter,
    /// Failed connection attempts in either direction.
    pub handshake_failures: Counter,
    /// Callers that had to prove their address first.
    pub handshakes_asked_for_proof: Counter,
    /// Callers that got no answer because too many handshakes were under way, or because they had called again.
    pub handshakes_ignored: Counter,
    /// Handshakes begun with callers.
    pub handshakes_begun: Counter,
    /// Handshakes in which a valid ticket took the place of the certificates.
    pub handshakes_resumed: Counter,
    /// Callers that waited for a place, since too many handshakes were under way.
    pub handshakes_waited: Counter,
    /// Callers refused before TLS because there was no room for another client.
    pub handshakes_refused: Counter,
    /// Connections that tried no large packets, because others had just tried too many.
    pub paths_spared: Arc<Counter>,
    /// Certificates replaced at run time.
    pub certificate_renewals: Counter,
    /// Attempts to replace certificates that failed, so that the old ones remain in use.
    pub certificate_renewals_refused: Counter,
    /// Connections closed because their certificate was revoked.
    pub revoked_connections: Counter,
    /// Times that reading from a client paused because clients had sent too much for one turn.
    pub client_read_waits: Counter,
    /// Times that reading data from a peer paused because the inbox was full.
    pub inbox_peer_waits: Counter,
    /// The same for control frames.
    pub inbox_control_waits: Counter,
    /// Requests refused as busy because the inbox was full.
    pub inbox_refused: Counter,
    /// Status requests answered together with an earlier one.
    pub inbox_status_coalesced: Counter,
    pub gateway_accepted: Counter,
    /// Clients disconnected because they did not read their replies, or left a request incomplete.
    pub gateway_slow_clients: Counter,
    /// Clients refused because `clients_max` were connected.
    pub gateway_over_limit_clients: Counter,
    /// Connections closed because they sent invalid frames or messages.
    pub protocol_violations: Counter,
    /// Packets that were sent twice, because their path is long and loses some.
    pub udp_copied_packets: Counter,
    pub udp_resets_omitted: Counter,
    pub fragments: FragmentCounters,
}

/// Of each lane: frames and bytes sent, frames and bytes received.
const TRAFFIC: [[&Metric; 4]; 3] = [
    [
        metrics::CONTROL_SENT_FRAMES,
        metrics::CONTROL_SENT_BYTES,
        metrics::CONTROL_RECEIVED_FRAMES,
        metrics::CONTROL_RECEIVED_BYTES,
    ],
    [
        metrics::DATA_SENT_FRAMES,
        metrics::DATA_SENT_BYTES,
        metrics::DATA_RECEIVED_FRAMES,
        metrics::DATA_RECEIVED_BYTES,
    ],
    [
        metrics::BULK_SENT_FRAMES,
        metrics::BULK_SENT_BYTES,
        metrics::BULK_RECEIVED_FRAMES,
        metrics::BULK_RECEIVED_BYTES,
    ],
];

impl Counters {
    /// The received frames that bring work: requests and values, but no heartbeats or acknowledgements.
    pub fn work_frames(&self) -> u64 {
        let of = |lane| self.received[lane_index(lane)].frames.get();
        self.client_received.frames.get() + of(Lane::Data) + of(Lane::Bulk)
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        for lane in Lane::ALL {
            let at = lane_index(lane);
            report(TRAFFIC[at][0], self.sent[at].frames.get());
            report(TRAFFIC[at][1], self.sent[at].bytes.get());
            report(TRAFFIC[at][2], self.received[at].frames.get());
            report(TRAFFIC[at][3], self.received[at].bytes.get());
        }
        report(metrics::CLIENT_SENT_FRAMES, self.client_sent.frames.get());
        report(metrics::CLIENT_SENT_BYTES, self.client_sent.bytes.get());
        report(
            metrics::CLIENT_RECEIVED_FRAMES,
            self.client_received.frames.get(),
        );
        report(
            metrics::CLIENT_RECEIVED_BYTES,
            self.client_received.bytes.get(),
        );
        report(metrics::LINK_DROPPED_FRAMES, self.link_dropped_frames.get());
        report(metrics::LINK_FULL_FRAMES, self.link_full_frames.get());
        report(metrics::LINK_RECONNECTS, self.link_reconnects.get());
        report(metrics::LINK_RESETS, self.link_resets.get());
        report(metrics::LINK_HINTS_IGNORED, self.link_hints_ignored.get());
        report(metrics::HANDSHAKE_FAILURES, self.handshake_failures.get());
        report(
            metrics::HANDSHAKES_ASKED_FOR_PROOF,
            self.handshakes_asked_for_proof.get(),
        );
        report(metrics::HANDSHAKES_IGNORED, self.handshakes_ignored.get());
        report(metrics::HANDSHAKES_BEGUN, self.handshakes_begun.get());
        report(metrics::HANDSHAKES_RESUMED, self.handshakes_resumed.get());
        report(metrics::HANDSHAKES_WAITED, self.handshakes_waited.get());
        report(metrics::HANDSHAKES_REFUSED, self.handshakes_refused.get());
        report(metrics::PATHS_SPARED, self.paths_spared.get());
        report(
            metrics::CERTIFICATE_RENEWALS,
            self.certificate_renewals.get(),
        );
        report(
            metrics::CERTIFICATE_RENEWALS_REFUSED,
            self.certificate_renewals_refused.get(),
        );
        report(metrics::REVOKED_CONNECTIONS, self.revoked_connections.get());
        report(metrics::CLIENT_READ_WAITS, self.client_read_waits.get());
        report(metrics::INBOX_PEER_WAITS, self.inbox_peer_waits.get());
        report(metrics::INBOX_CONTROL_WAITS, self.inbox_control_waits.get());
        report(metrics::INBOX_REFUSED, self.inbox_refused.get());
        report(
            metrics::INBOX_STATUS_COALESCED,
            self.inbox_status_coalesced.get(),
        );
        report(metrics::GATEWAY_ACCEPTED, self.gateway_accepted.get());
        report(
            metrics::GATEWAY_SLOW_CLIENTS,
            self.gateway_slow_clients.get(),
        );
        report(
            metrics::GATEWAY_OVER_LIMIT_CLIENTS,
            self.gateway_over_limit_clients.get(),
        );
        report(metrics::PROTOCOL_VIOLATIONS, self.protocol_violations.get());
        self.report_datagrams(report);
        report_process(report);
    }

    fn report_datagrams(&self, report: &mut Report<'_>) {
        report(metrics::UDP_COPIED_PACKETS, self.udp_copied_packets.get());
        report(metrics::UDP_RESETS_OMITTED, self.udp_resets_omitted.get());
        report(
            metrics::UDP_REASSEMBLED_PACKETS,
            self.fragments.reassembled_packets.get(),
        );
        report(metrics::UDP_FRAGMENTS_DROPPED, self.fragments.dropped.get());
        self.socket.report_metrics(report);
    }
}

/// The index of a lane in arrays with one element per lane.
pub fn lane_index(lane: Lane) -> usize {
    match lane {
        Lane::Control => 0,
        Lane::Data => 1,
        Lane::Bulk => 2,
    }
}

/// The user and system time of the process, so that a status reply shows the cost of the load.
fn process_cpu_us() -> u64 {
    let spent = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let micros = spent.tv_sec * 1_000_000 + spent.tv_nsec / 1_000;
    u64::try_from(micros).unwrap_or(0)
}

/// What the kernel does not tell is 0.
fn report_process(report: &mut Report<'_>) {
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok();
    let count = |of: fn(&Usage) -> c_long| usage.as_ref().map_or(0, of).try_into().unwrap_or(0);
    let sleeps = count(Usage::voluntary_context_switches);
    let major_faults = count(Usage::major_page_faults);
    let minor_faults = count(Usage::minor_page_faults);
    report(metrics::PROCESS_CPU_US, process_cpu_us());
    report(metrics::PROCESS_SLEEPS, sleeps);
    report(metrics::PROCESS_MAJOR_FAULTS, major_faults);
    report(metrics::PROCESS_MINOR_FAULTS, minor_faults);
}
