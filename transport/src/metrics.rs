//! The metrics of the connections to peers and clients.

synod_engine::define_metrics! {
    // Frames to and from peers, by lane.
    /// Frames sent to peers on the control lane.
    CONTROL_SENT_FRAMES: Counter, Frames;
    /// What was sent to peers on the control lane.
    CONTROL_SENT_BYTES: Counter, Bytes;
    /// Frames received from peers on the control lane.
    CONTROL_RECEIVED_FRAMES: Counter, Frames;
    /// What was received from peers on the control lane.
    CONTROL_RECEIVED_BYTES: Counter, Bytes;
    /// Frames sent to peers on the data lane.
    DATA_SENT_FRAMES: Counter, Frames;
    /// What was sent to peers on the data lane.
    DATA_SENT_BYTES: Counter, Bytes;
    /// Frames received from peers on the data lane.
    DATA_RECEIVED_FRAMES: Counter, Frames;
    /// What was received from peers on the data lane.
    DATA_RECEIVED_BYTES: Counter, Bytes;
    /// Frames sent to peers on the bulk lane.
    BULK_SENT_FRAMES: Counter, Frames;
    /// What was sent to peers on the bulk lane.
    BULK_SENT_BYTES: Counter, Bytes;
    /// Frames received from peers on the bulk lane.
    BULK_RECEIVED_FRAMES: Counter, Frames;
    /// What was received from peers on the bulk lane.
    BULK_RECEIVED_BYTES: Counter, Bytes;

    // Connections to peers.
    /// Connected peers.
    LINKS_UP: Gauge, Links;
    /// Connected peers that have other limits in their configuration.
    LINKS_WITH_OTHER_LIMITS: Gauge, Links;
    /// The smallest maximum packet size of any connected peer.
    LINK_MTU_MIN_BYTES: Gauge, Bytes;
    /// The smallest congestion window of any connected peer.
    LINK_WINDOW_MIN_BYTES: Gauge, Bytes;
    /// The longest round trip to any connected peer.
    LINK_ROUND_TRIP_MAX_US: Gauge, Microseconds;
    /// Packets sent on the current connections to peers.
    LINK_SENT_PACKETS: Counter, Packets;
    /// Trains in which these packets were passed to the kernel, several at a time.
    LINK_SENT_TRAINS: Counter, Times;
    /// Packets received on the current connections to peers.
    LINK_RECEIVED_PACKETS: Counter, Packets;
    /// Packets lost on the current connections to peers.
    LINK_LOST_PACKETS: Counter, Packets;
    /// Times that a current connection to a peer slowed down because of congestion.
    LINK_CONGESTION_EVENTS: Counter, Times;
    /// Frames to peers that could not be sent or were lost with a broken connection.
    LINK_DROPPED_FRAMES: Counter, Frames;
    /// Frames to peers dropped because a queue was full.
    LINK_FULL_FRAMES: Counter, Frames;
    /// Connections to peers that were established again.
    LINK_RECONNECTS: Counter, Times;
    /// Connections ended by a peer that no longer knew them after a restart.
    LINK_RESETS: Counter, Times;
    /// Reports that the port of a peer is closed, which were ignored because a recent one had proved false.
    LINK_HINTS_IGNORED: Counter, Times;

    // Handshakes and certificates.
    /// Failed attempts to connect, in either direction.
    HANDSHAKE_FAILURES: Counter, Times;
    /// Callers that had to prove their address first.
    HANDSHAKES_ASKED_FOR_PROOF: Counter, Times;
    /// Callers that got no answer because too many handshakes were under way, they had called again, or their packet could not be read.
    HANDSHAKES_IGNORED: Counter, Times;
    /// Handshakes begun with callers, each of which takes about a millisecond.
    HANDSHAKES_BEGUN: Counter, Times;
    /// Those of them in which the caller showed a valid ticket, so that no signature was needed.
    HANDSHAKES_RESUMED: Counter, Times;
    /// Callers that waited for a place, because too many handshakes were under way.
    HANDSHAKES_WAITED: Counter, Times;
    /// Callers refused because there was no room for another client.
    HANDSHAKES_REFUSED: Counter, Times;
    /// Connections that tried no packets larger than those of Ethernet, because others had just tried too many.
    PATHS_SPARED: Counter, Times;
    /// The time until the certificate of this replica expires.
    CERTIFICATE_EXPIRES_S: Gauge, Seconds;
    /// Certificates replaced while the replica was running.
    CERTIFICATE_RENEWALS: Counter, Times;
    /// Failed attempts to replace a certificate, after which the old one remained in use.
    CERTIFICATE_RENEWALS_REFUSED: Counter, Times;
    /// Connections closed because their certificate was revoked.
    REVOKED_CONNECTIONS: Counter, Times;

    // Clients.
    /// Connected clients.
    GATEWAY_CLIENTS: Gauge, Clients;
    /// As many can be connected.
    GATEWAY_CLIENTS_LIMIT: Gauge, Clients;
    /// Clients that connected.
    GATEWAY_ACCEPTED: Counter, Clients;
    /// Clients disconnected because they did not read their replies, or left a request incomplete.
    GATEWAY_SLOW_CLIENTS: Counter, Clients;
    /// Clients refused because as many as allowed were connected.
    GATEWAY_OVER_LIMIT_CLIENTS: Counter, Clients;
    /// Frames sent to clients.
    CLIENT_SENT_FRAMES: Counter, Frames;
    /// What was sent to clients.
    CLIENT_SENT_BYTES: Counter, Bytes;
    /// Frames received from clients.
    CLIENT_RECEIVED_FRAMES: Counter, Frames;
    /// What was received from clients.
    CLIENT_RECEIVED_BYTES: Counter, Bytes;

    // The way to the engine.
    /// Times that reading from a client paused because clients had sent too much for one turn.
    CLIENT_READ_WAITS: Counter, Times;
    /// Times that reading data from a peer paused because the inbox was full.
    INBOX_PEER_WAITS: Counter, Times;
    /// Times that reading control frames from a peer paused because the inbox was full.
    INBOX_CONTROL_WAITS: Counter, Times;
    /// Requests refused as busy because the inbox was full, or too many others had arrived only in part.
    INBOX_REFUSED: Counter, Requests;
    /// Requests for a status that joined an earlier one in the inbox.
    INBOX_STATUS_COALESCED: Counter, Requests;
    /// Connections closed because they sent invalid frames or messages.
    PROTOCOL_VIOLATIONS: Counter, Times;
    /// System calls with which the event loop received, sent or slept. Those of quinn's driver are not counted.
    UDP_SYSTEM_CALLS: Counter, Times;
    /// System calls that sent packets to peers and clients.
    UDP_SENDS: Counter, Times;
    /// Attempts to send that found the socket full, because the interface carries less than the replica has for it.
    UDP_SENDS_BLOCKED: Counter, Times;
    /// Packets sent to peers and clients.
    UDP_SENT_PACKETS: Counter, Packets;
    /// Those of them that were copies, sent because a long path loses packets at random.
    UDP_COPIED_PACKETS: Counter, Packets;
    /// Packets for unknown connections that got no answer, because the event loop's own driver had answered too many.
    UDP_RESETS_OMITTED: Counter, Packets;
    /// Packets of QUIC that arrived in several fragments, each of which counts as a packet received.
    UDP_REASSEMBLED_PACKETS: Counter, Packets;
    /// Fragments that were of no use, usually because another one of their packet was lost or late.
    UDP_FRAGMENTS_DROPPED: Counter, Packets;
    /// Times that packets from peers and clients were received. Without io_uring, each is a system call.
    UDP_RECEIVES: Counter, Times;
    /// Packets received from peers and clients.
    UDP_RECEIVED_PACKETS: Counter, Packets;
    /// Packets that the kernel dropped because the buffer of the socket was full.
    UDP_RECEIVE_DROPPED: Counter, Packets;

    // The process.
    /// User and system time of the process.
    PROCESS_CPU_US: Counter, Microseconds;
    /// Times that a thread of the process went to sleep, and had to be woken.
    PROCESS_SLEEPS: Counter, Times;
    /// Times that a thread of the process waited for a disk, because a page of its program or its memory had been dropped or swapped out.
    PROCESS_MAJOR_FAULTS: Counter, Times;
    /// Times that a thread of the process touched a page that the kernel had to provide first, without a disk.
    PROCESS_MINOR_FAULTS: Counter, Times;
}
