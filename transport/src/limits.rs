//! All limits of a replica's transport in one place, so that they add up to a memory budget.

use synod_engine::ids::REPLICAS_MAX;
use synod_engine::reply::SLOT_REPLIES_BYTES_MAX;
use synod_engine::wire::Lane;

use crate::endpoint::{
    CALLERS_BYTES_MAX, CLIENT_WINDOW_BYTES_MAX, CLIENT_WINDOW_BYTES_MIN, CONNECTION_BYTES_MAX,
};
use crate::gso::PACKETS_MAX;
use crate::handshake::{HANDSHAKE_MS, PATIENT_HANDSHAKE_MS};
use crate::paths::{FRAGMENT_HEADER_BYTES, FRAGMENTS_MAX, PACKET_BYTES_MAX};
use crate::version::{PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, Version};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
/// The memory used by a connection to a peer or during a handshake: keys and certificates, the state of QUIC, and the packets
/// being sent.
const CONNECTION_STATE_BYTES: usize = 128 * KIB;
/// The same for a client that says nothing: 26 KiB, or 36 KiB with quinn's tasks. What it sends and receives counts as part of
/// its windows and queues. Without quinn, gaps between its packets can add 17 KiB.
const CLIENT_STATE_BYTES: usize = 48 * KIB;
/// A client has a backlog if its replies take this part of the room that is left for answers. For the first one, that is 3 MiB by default.
const BACKLOG_PART: usize = 32;

/// The default rate from which fragments are sent. At it, a packet of the largest size leaves every four milliseconds.
pub const FRAGMENTS_FROM_BYTES_PER_S: u64 = 8_000_000;
/// The fragments of a packet leave together, and nearly always arrive together. So few packets are unfinished at a time, and the
/// oldest one gives way to another.
pub const UNFINISHED_PACKETS_MAX: usize = 64;
/// The memory for them, which strangers can fill.
pub const REASSEMBLY_BYTES_MAX: usize =
    UNFINISHED_PACKETS_MAX * (PACKET_BYTES_MAX as usize + FRAGMENTS_MAX * FRAGMENT_HEADER_BYTES);

/// The limits of a replica's transport.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes waiting to be sent to one peer on the Control lane. Frames beyond that are dropped and counted.
    pub control_queue_bytes_max: usize,
    /// The same for the Data lane.
    pub data_queue_bytes_max: usize,
    /// The same for the Bulk lane.
    pub bulk_queue_bytes_max: usize,
    /// Bytes waiting to be sent to one client. A client beyond that is disconnected and counted.
    pub client_queue_bytes_max: usize,
    /// The same for all clients together. Beyond that, the client with the most waiting bytes is disconnected.
    pub clients_queue_bytes_max: usize,
    /// The total size of the QUIC windows of all clients, in each direction. Each client gets a share of what is left.
    pub clients_window_bytes_max: usize,
    /// The total size of incomplete requests from clients. A request that would exceed it is skipped, and refused as busy.
    pub clients_unfinished_bytes_max: usize,
    /// The time in which another 16 KiB of such a request must arrive. A client beyond that is disconnected and counted.
    pub request_stall_ms_max: u64,
    /// Bytes of control frames from peers waiting for the engine.
    pub inbox_control_bytes_max: usize,
    /// The same for data and bulk frames from peers.
    pub inbox_peer_bytes_max: usize,
    /// The same for requests from clients. Requests beyond that are refused as busy.
    pub inbox_client_bytes_max: usize,
    /// The maximum length of a frame from a peer.
    pub frame_bytes_max: usize,
    /// The maximum length of a frame from a client.
    pub request_bytes_max: usize,
    /// The maximum number of connected clients. Others are refused and counted.
    pub clients_max: usize,
    /// Concurrent handshakes with callers from the addresses of peers. Others get no answer.
    pub peer_handshakes_max: usize,
    /// The same for all other callers.
    pub stranger_handshakes_max: usize,
    /// The time limit for TLS, and again for the Hello, for which a caller waits twice as long. It must exceed a round trip.
    pub handshake_ms_max: u64,
    /// The same for strangers. A client may have a longer path than there is between replicas.
    pub stranger_handshake_ms_max: u64,
    /// The retry delay for requests refused because the inbox is full.
    pub busy_retry_us: u32,
    /// The maximum number of packets that the event loop's own driver passes to the kernel at once. The kernel, or the
    /// network card, divides them; 1 is for a card that does it wrongly. With fewer than 32, no packet is sent in fragments.
    pub gso_packets_max: usize,
    /// The newest version of the network format to speak. An older one imitates an earlier release.
    pub protocol_max: u16,
    /// Whether the event loop's own driver receives the packets of a sender combined, as far as the kernel can do it.
    pub gro: bool,
    /// From this rate on, a link of the event loop's own driver makes packets larger than an Ethernet carries, and sends them in
    /// fragments. With `None`, this replica neither sends nor accepts any.
    pub fragments_from_bytes_per_s: Option<u64>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            control_queue_bytes_max: MIB,
            data_queue_bytes_max: 16 * MIB,
            bulk_queue_bytes_max: 16 * MIB,
            // However fast a client reads, all replies of a slot may be for it, and come at once.
            client_queue_bytes_max: SLOT_REPLIES_BYTES_MAX + 16 * MIB,
            clients_queue_bytes_max: 128 * MIB,
            clients_window_bytes_max: 256 * MIB,
            clients_unfinished_bytes_max: 64 * MIB,
            request_stall_ms_max: 10_000,
            inbox_control_bytes_max: 4 * MIB,
            inbox_peer_bytes_max: 16 * MIB,
            inbox_client_bytes_max: 16 * MIB,
            frame_bytes_max: 16 * MIB,
            request_bytes_max: MIB,
            clients_max: 1024,
            peer_handshakes_max: 2 * REPLICAS_MAX as usize,
            stranger_handshakes_max: 64,
            handshake_ms_max: HANDSHAKE_MS,
            stranger_handshake_ms_max: PATIENT_HANDSHAKE_MS,
            busy_retry_us: 2_000,
            gso_packets_max: PACKETS_MAX,
            protocol_max: PROTOCOL_VERSION,
            gro: true,
            fragments_from_bytes_per_s: Some(FRAGMENTS_FROM_BYTES_PER_S),
        }
    }
}

impl Limits {
    /// The newest one that this release speaks within the limit, or its oldest one.
    pub fn newest_version(&self) -> Version {
        Version::up_to(self.protocol_max.max(PROTOCOL_VERSION_MIN))
            .expect("the oldest is within it")
    }

    /// The limit for one peer on this lane.
    pub fn lane_queue_bytes_max(&self, lane: Lane) -> usize {
        match lane {
            Lane::Control => self.control_queue_bytes_max,
            Lane::Data => self.data_queue_bytes_max,
            Lane::Bulk => self.bulk_queue_bytes_max,
        }
    }

    /// The total size of the QUIC windows of all clients in each direction, which is at least the sum of their
    /// minimums.
    pub fn clients_window_bytes(&self) -> usize {
        self.clients_window_bytes_max
            .max(self.clients_max * CLIENT_WINDOW_BYTES_MIN)
    }

    /// Whether the queries of a client have to wait, if all clients have `all_bytes` of replies to take. `own_bytes` returns its part, and is
    /// rarely needed. Its share shrinks with the room that is left (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory
    /// packet switches", 1998). A quarter is kept back, since a client without any replies gets a frame in any case.
    pub fn is_reply_backlog(
        &self,
        all_bytes: usize,
        own_bytes: impl FnOnce() -> Option<usize>,
    ) -> bool {
        let room = (self.clients_queue_bytes_max / 4 * 3).saturating_sub(all_bytes);
        let bytes = (room / BACKLOG_PART)
            .min(self.client_queue_bytes_max / 4)
            .max(1);
        all_bytes >= bytes && own_bytes() >= Some(bytes)
    }

    /// The QUIC window for another client if `clients` of them have `granted_bytes`: a part of what remains after
    /// reserving the minimum for every client that may still connect.
    pub fn client_window_bytes(&self, clients: usize, granted_bytes: usize) -> usize {
        let to_come = self.clients_max - clients;
        let left = self.clients_window_bytes() - granted_bytes;
        let spare = left.saturating_sub(to_come * CLIENT_WINDOW_BYTES_MIN);
        (CLIENT_WINDOW_BYTES_MIN + spare / 8).min(CLIENT_WINDOW_BYTES_MAX)
    }
}

/// The memory that the transport of a replica with `peers` peers may use, by name. A replica prints the total when it
/// starts.
pub fn memory_budget(limits: &Limits, peers: usize) -> Vec<(&'static str, u64)> {
    let link = limits.control_queue_bytes_max
        + limits.data_queue_bytes_max
        + limits.bulk_queue_bytes_max
        + CONNECTION_BYTES_MAX
        + CONNECTION_STATE_BYTES;
    let inbox = limits.inbox_control_bytes_max
        + limits.inbox_peer_bytes_max
        + limits.inbox_client_bytes_max;
    let handshakes = limits.peer_handshakes_max + limits.stranger_handshakes_max;
    let each = [
        ("links", peers * link),
        // The reader of each lane may receive one more frame than there was room for.
        (
            "inbox",
            inbox + peers * Lane::ALL.len() * limits.frame_bytes_max,
        ),
        ("callers", CALLERS_BYTES_MAX),
        ("handshakes", handshakes * CONNECTION_STATE_BYTES),
        ("reassembly", REASSEMBLY_BYTES_MAX),
        ("clients_queue_bytes_max", limits.clients_queue_bytes_max),
        ("clients_windows", 2 * limits.clients_window_bytes()),
        // The records of packets that were sent, and the pieces of streams that came early, are limited by the windows too.
        // Those pieces may take twice their length.
        ("clients_packets", 2 * limits.clients_window_bytes()),
        (
            "clients_unfinished_bytes_max",
            limits.clients_unfinished_bytes_max,
        ),
        (
            "clients_connections",
            limits.clients_max * CLIENT_STATE_BYTES,
        ),
    ];
    each.map(|(name, bytes)| (name, bytes as u64)).to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_fit_together_and_a_client_that_reads_nothing_leaves_room() {
        let (limits, frame_bytes) = (Limits::default(), 64 * KIB);
        let (mut all, mut queues) = (0, vec![0; limits.clients_max]);
        for client in (0..queues.len()).cycle().take(100_000) {
            if !limits.is_reply_backlog(all, || Some(queues[client])) {
                all += frame_bytes;
                queues[client] += frame_bytes;
            }
        }
        assert!(all <= limits.clients_queue_bytes_max);
        assert!(!limits.is_reply_backlog(all, || Some(0)));
        let (stalled, own) = (limits.client_queue_bytes_max, 256 * KIB);
        assert!(!limits.is_reply_backlog(stalled + own, || Some(own)));
    }
}
