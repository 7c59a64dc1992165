//! QUIC endpoints, with every transport setting and the reason for it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{
    AckFrequencyConfig, Connection, Endpoint, EndpointConfig, IdleTimeout, MtuDiscoveryConfig,
    TokioRuntime, TransportConfig as QuicConfig, VarInt,
};
use rustls::client::Resumption;

use crate::TransportError;
use crate::congestion::LossTolerant;
use crate::connection_ids::ConnectionIds;
use crate::counters::Counters;
use crate::identity::Identity;
use crate::path::check_mtu_max;
use crate::paths::Discovery;
use crate::quic::{self, Accepting, Dialling, Settings};
use crate::seeded::Seed;
use crate::socket::GsoSocket;
use crate::ticket_stock::TicketStock;
use crate::tls;
use crate::version::{Role, Version};

/// Maximum unread bytes of one lane. A leader only sends that much to a far peer.
const LANE_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// The same behind quinn's tasks. They end a connection whose stream has 1,024 gaps, as a larger window could after a full queue.
const QUINN_STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// Maximum unread bytes of the connection of a peer, and unacknowledged ones that are kept for retransmission. Even if Data and Bulk
/// are full, there is some left for Control.
const PEER_WINDOW_BYTES: u32 = 2 * LANE_WINDOW_BYTES + 2 * 1024 * 1024;
/// Memory that QUIC may use for the connection of one peer, in both directions. Pieces that came early may take twice their length.
pub const CONNECTION_BYTES_MAX: usize = 3 * PEER_WINDOW_BYTES as usize;
/// Maximum unread or unacknowledged bytes in each direction while the other side is unknown: enough for a Hello.
const STRANGER_WINDOW_BYTES: u32 = 16 * 1024;
/// The same for a client, as long as there are few of them. All clients together may use a large part of the memory
/// budget, and larger windows were slower on loopback, because the data no longer fits into the caches.
pub const CLIENT_WINDOW_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The minimum for a client, however many there are.
pub const CLIENT_WINDOW_BYTES_MIN: usize = 64 * 1024;

/// A connection between replicas has one stream per lane.
const UNI_STREAMS_MAX: u32 = 3;
/// A client has a single stream.
const BIDI_STREAMS_MAX: u32 = 1;

/// Callers that have proved their address and wait for a place.
pub const WAITING_MAX: usize = 1_024;
/// First packets waiting for a decision, most of them in the queue of callers. Quinn drops any others.
const INCOMING_MAX: usize = WAITING_MAX + 256;
/// Further packets that arrive before the decision, for example the rest of a long ClientHello.
const INCOMING_BYTES_MAX: u64 = 16 * 1024;
/// The total size of such packets.
const INCOMING_TOTAL_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The memory of all those callers, if each first packet is as long as a datagram can be.
pub const CALLERS_BYTES_MAX: usize =
    INCOMING_MAX * u16::MAX as usize + INCOMING_TOTAL_BYTES_MAX as usize;

/// After packets of the discovered size were lost, discovery waits this long before trying again.
const MTU_BLACK_HOLE_COOLDOWN: Duration = Duration::from_secs(10);

/// Only for cleaning up. The engine notices a silent peer much earlier through its heartbeats.
const PEER_IDLE_TIMEOUT: Duration = Duration::from_millis(2_500);
const PEER_KEEP_ALIVE: Duration = Duration::from_millis(500);
pub const CLIENT_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
pub const CLIENT_KEEP_ALIVE: Duration = Duration::from_millis(1_500);
/// A client that finds so many others at a replica is part of a crowd, and may be silent for longer. It shows that it is alive
/// after a third of that time, which is less than the half minute for which a NAT remembers it.
pub const CROWD_FROM: usize = 128;
pub const CROWD_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time between two stateless resets. With quinn's default, all clients of a replica that has restarted would share fifty a second.
pub const RESET_INTERVAL: Duration = Duration::from_micros(100);

/// Assumed until a round trip has been measured. The first packet is retransmitted after 3 × this, with doubling
/// delays. A peer that starts in the meantime answers the next one, so the default of 333 ms would cost a second.
const INITIAL_RTT: Duration = Duration::from_millis(25);

/// Requests an acknowledgement for every this many packets instead of every second one. It then usually travels with an
/// answer, instead of waking the sender. The delay remains short, because unacknowledged data occupies the send window.
const PEER_ACK_PACKETS: u32 = 250;
const PEER_ACK_DELAY: Duration = Duration::from_millis(1);
/// The event loop asks for an acknowledgement when its window needs one, so the others may wait this long for an answer. That is beyond
/// the next tick of most kernels, before which a sleep has to set a hardware timer twice. See docs/decisions/47-wake-ups.md.
const ANSWERED_ACK_DELAY: Duration = Duration::from_millis(5);
/// The same for clients. A lone command is usually answered within this time, and its client sends the next one, so that
/// both acknowledgements travel with data instead of in packets of their own. Long replies need them sooner, because the
/// windows of clients are small.
const CLIENT_ACK_PACKETS: u32 = 8;
const CLIENT_ACK_DELAY: Duration = Duration::from_millis(10);
/// In a crowd a command takes longer, and each timer that expires has to fetch its connection from memory.
const CROWD_ACK_DELAY: Duration = Duration::from_millis(25);

/// The version of QUIC that replicas speak, and one that only clients do.
const QUIC_VERSION: u32 = 1;
const QUIC_LAST_DRAFT: u32 = 0xff00_0022;

const HAS_FIRST_SUITE: &str = "our algorithms include the one with which QUIC begins";

/// Binds a socket and starts an endpoint on the current runtime. That of a replica, which has counters, also accepts
/// connections.
pub fn bind(
    listen: SocketAddr,
    identity: &Identity,
    mtu_max: u16,
    replica: Option<(&Counters, &quinn::ServerConfig)>,
) -> Result<(Endpoint, Arc<GsoSocket>), TransportError> {
    check_mtu_max(mtu_max)?;
    let counters = replica.map(|(counters, _)| Arc::clone(&counters.socket));
    let socket =
        GsoSocket::bind(listen, mtu_max, counters.unwrap_or_default()).map_err(|source| {
            TransportError::Bind {
                address: listen,
                source,
            }
        })?;
    let socket = Arc::new(socket);
    Endpoint::new_with_abstract_socket(
        endpoint_config(replica.map(|_| identity), mtu_max, None),
        replica.map(|(_, accepting)| accepting.clone()),
        socket.clone(),
        Arc::new(TokioRuntime),
    )
    .map(|endpoint| (endpoint, socket))
    .map_err(|source| TransportError::Bind {
        address: listen,
        source,
    })
}

/// The configuration with which quinn's tasks call peers.
pub fn client_config(
    identity: &Identity,
    (role, newest): (Role, Version),
    mtu_max: u16,
) -> Result<quinn::ClientConfig, TransportError> {
    let crypto = tls::client_config(identity, (role, newest), resumption(role))?;
    let mut config = quinn::ClientConfig::new(for_tasks(crypto));
    config.transport_config(dialling_transport(role, Discovery::search(mtu_max)));
    Ok(config)
}

/// TLS for a connection that quinn runs from its beginning to its end.
pub fn for_tasks(tls: Arc<rustls::ClientConfig>) -> Arc<QuicClientConfig> {
    Arc::new(tls.try_into().expect(HAS_FIRST_SUITE))
}

/// The configuration for initiating connections without tasks. Each one gets its settings from [`for_link`] or [`for_line`].
pub fn dialling_config(
    identity: &Identity,
    (role, newest): (Role, Version),
) -> Result<quinn::ClientConfig, TransportError> {
    let crypto = tls::client_config(identity, (role, newest), resumption(role))?;
    Ok(quinn::ClientConfig::new(Arc::new(Dialling(crypto))))
}

fn resumption(role: Role) -> Resumption {
    match role {
        // A replica has few peers, which prove who they are each time.
        Role::Peer => Resumption::disabled(),
        Role::Client => Resumption::store(Arc::new(TicketStock::default())),
    }
}

/// The configuration of a client that only wants to know whether a replica is there. It asks for a version of QUIC that
/// replicas do not speak, which they say without a handshake (RFC 9000, section 6). One of an earlier release accepts it.
pub fn inquiry_config(identity: &Identity) -> Result<quinn::ClientConfig, TransportError> {
    let calling = (Role::Client, Version::NEWEST);
    let crypto = tls::client_config(identity, calling, Resumption::disabled())?;
    let mut config = quinn::ClientConfig::new(Arc::new(Dialling(crypto)));
    config.version(QUIC_LAST_DRAFT);
    Ok(config)
}

pub fn dialling_transport(role: Role, discovery: Discovery) -> Arc<QuicConfig> {
    Arc::new(quic_config(role, suited(role, discovery)))
}

/// The settings of a connection that the event loop initiates to a peer: those of its handshake, and those for the time after it.
pub fn for_link(discovery: Discovery) -> (Arc<QuicConfig>, Settings) {
    let settings = Settings {
        keep_alive: Some(PEER_KEEP_ALIVE),
        ..settings(Role::Peer, discovery, 0)
    };
    (for_handshake(quic_config(Role::Peer, discovery)), settings)
}

/// The same for the client library beside so many `others`. It leaves the idle timeout to the replica, and shows by itself that it
/// is alive.
pub fn for_line(discovery: Discovery, others: usize) -> (Arc<QuicConfig>, Settings) {
    let mut transport = quic_config(Role::Client, discovery);
    transport.max_idle_timeout(Some(idle(CROWD_IDLE_TIMEOUT)));
    let settings = settings(Role::Client, discovery, others);
    (for_handshake(transport), settings)
}

/// The same for a connection that the event loop accepts beside so many `clients`. It counts as a client until [`open_state_to_peer`].
pub fn for_caller(discovery: Discovery, clients: usize) -> (Arc<QuicConfig>, Settings) {
    let transport = caller_transport(discovery, clients);
    let settings = Settings {
        send_window: u64::from(STRANGER_WINDOW_BYTES),
        ..settings(Role::Client, discovery, clients)
    };
    (for_handshake(transport), settings)
}

/// The settings for a caller that is presumably a client, beside so many others.
pub fn caller_transport(discovery: Discovery, clients: usize) -> QuicConfig {
    let mut transport = stranger_config(Role::Client, discovery);
    if clients >= CROWD_FROM {
        transport.max_idle_timeout(Some(idle(CROWD_IDLE_TIMEOUT)));
        let mut frequency = ack_frequency(Role::Client);
        frequency.max_ack_delay(Some(CROWD_ACK_DELAY));
        transport.ack_frequency_config(Some(frequency));
    }
    transport
}

fn settings(role: Role, discovery: Discovery, clients: usize) -> Settings {
    let (ack_packets, ack_delay) = match role {
        Role::Peer => (PEER_ACK_PACKETS, ANSWERED_ACK_DELAY),
        Role::Client if clients >= CROWD_FROM => (CLIENT_ACK_PACKETS, CROWD_ACK_DELAY),
        Role::Client => (CLIENT_ACK_PACKETS, CLIENT_ACK_DELAY),
    };
    Settings {
        discovery,
        ack_packets: u64::from(ack_packets),
        ack_delay,
        keep_alive: None,
        send_window: window_bytes(role).into(),
    }
}

/// Quinn announces the limits, and must not attempt anything that needs the keys which it does not get.
fn for_handshake(mut transport: QuicConfig) -> Arc<QuicConfig> {
    transport
        .stream_receive_window(VarInt::from_u32(LANE_WINDOW_BYTES))
        .mtu_discovery_config(None)
        .keep_alive_interval(None)
        .ack_frequency_config(None);
    Arc::new(transport)
}

/// The configuration with which quinn's tasks accept peers. Other callers get [`caller_transport`].
pub fn server_config(
    identity: &Identity,
    (newest, mtu_max): (Version, u16),
    counters: &Arc<Counters>,
) -> Result<quinn::ServerConfig, TransportError> {
    let crypto = QuicServerConfig::try_from(tls::server_config(identity, newest, counters)?);
    let mut config = with_queue(Arc::new(crypto.expect(HAS_FIRST_SUITE)));
    let transport = stranger_config(Role::Peer, Discovery::search(mtu_max));
    config.transport_config(Arc::new(transport));
    Ok(config)
}

/// The same without tasks. Each connection gets its settings from [`for_caller`].
pub fn accepting_config(
    identity: &Identity,
    newest: Version,
    counters: &Arc<Counters>,
) -> Result<quinn::ServerConfig, TransportError> {
    let crypto = tls::server_config(identity, newest, counters)?;
    Ok(with_queue(Arc::new(Accepting(crypto))))
}

fn with_queue(crypto: Arc<dyn quinn::crypto::ServerConfig>) -> quinn::ServerConfig {
    let mut config = quinn::ServerConfig::with_crypto(crypto);
    config
        .max_incoming(INCOMING_MAX)
        .incoming_buffer_size(INCOMING_BYTES_MAX)
        .incoming_buffer_size_total(INCOMING_TOTAL_BYTES_MAX);
    config
}

fn stranger_config(caller: Role, discovery: Discovery) -> QuicConfig {
    // Peers and clients use the same port, so these are the timeouts for clients. For a peer, its own shorter idle
    // timeout applies to both sides.
    let mut transport = quic_config(Role::Client, suited(caller, discovery));
    // The caller is only known after TLS. Until then it has one stream and enough room for a Hello; see
    // `open_to_peer`.
    transport
        .receive_window(VarInt::from_u32(STRANGER_WINDOW_BYTES))
        .send_window(u64::from(STRANGER_WINDOW_BYTES))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .max_concurrent_bidi_streams(VarInt::from_u32(BIDI_STREAMS_MAX))
        // The caller shows that it is alive, and the acknowledgement shows the same of this side.
        .keep_alive_interval(None)
        .ack_frequency_config(Some(ack_frequency(caller)));
    transport
}

/// Gives an accepted connection the streams and windows of a peer, once a certificate has proved that it is one.
pub fn open_to_peer(connection: &Connection) {
    connection.set_max_concurrent_uni_streams(VarInt::from_u32(UNI_STREAMS_MAX));
    connection.set_receive_window(VarInt::from_u32(PEER_WINDOW_BYTES));
    connection.set_send_window(PEER_WINDOW_BYTES.into());
}

/// The same for a client, which has already opened its only stream.
pub fn open_to_client(connection: &Connection, bytes: usize) {
    let window = u32::try_from(bytes.min(CLIENT_WINDOW_BYTES_MAX)).expect("a few megabytes");
    connection.set_receive_window(VarInt::from_u32(window));
    connection.set_send_window(u64::from(window));
}

/// [`open_to_peer`] for a connection without tasks.
pub fn open_state_to_peer(connection: &mut quic::Connection) {
    connection.widen(UNI_STREAMS_MAX, PEER_WINDOW_BYTES);
    connection.set_ack_frequency(PEER_ACK_PACKETS.into(), ANSWERED_ACK_DELAY);
}

/// [`open_to_client`] for a connection without tasks.
pub fn open_state_to_client(connection: &mut quic::Connection, bytes: usize) {
    let window = u32::try_from(bytes.min(CLIENT_WINDOW_BYTES_MAX)).expect("a few megabytes");
    connection.widen(0, window);
}

/// All clients may share one identity. If ids and reset tokens were derived from it, each client could terminate the
/// connections of the others. Without an identity they are random, which is quinn's default.
pub fn endpoint_config(
    identity: Option<&Identity>,
    mtu_max: u16,
    seed: Option<Seed>,
) -> EndpointConfig {
    let mut config =
        identity.map_or_else(EndpointConfig::default, |own| surviving_config(own, seed));
    if let Some(seed) = seed.filter(|_| identity.is_none()) {
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &seed.bytes());
        config.cid_generator(move || Box::new(ConnectionIds::new(key.clone(), Some(seed))));
    }
    // Otherwise a packet could be taken for a fragment.
    config.grease_quic_bit(false);
    config
        .max_udp_payload_size(mtu_max)
        .expect("bind() checked that the MTU is at least 1200");
    config
}

fn surviving_config(identity: &Identity, seed: Option<Seed>) -> EndpointConfig {
    // Stateless resets are derived from the private key, so that they remain valid after a restart. The first packet
    // that a caller sends on an old connection then tells it that the connection is gone, instead of an idle timeout.
    // The key for connection ids must also survive, because quinn only answers packets whose ids it could have
    // generated.
    let secret = derived(identity, b"synod stateless reset");
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret.as_ref());
    let ids = derived(identity, b"synod connection ids");
    let ids = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, ids.as_ref());
    let mut config = EndpointConfig::new(Arc::new(key));
    config.supported_versions(vec![QUIC_VERSION]);
    config.cid_generator(move || Box::new(ConnectionIds::new(ids.clone(), seed)));
    config.min_reset_interval(RESET_INTERVAL);
    config
}

fn derived(identity: &Identity, purpose: &[u8]) -> ring::digest::Digest {
    let mut seed = purpose.to_vec();
    seed.extend_from_slice(identity.key().secret_der());
    ring::digest::digest(&ring::digest::SHA256, &seed)
}

fn suited(role: Role, discovery: Discovery) -> Discovery {
    match role {
        Role::Peer => discovery.between_replicas(),
        Role::Client => discovery,
    }
}

/// That of the whole connection, in each direction.
fn window_bytes(role: Role) -> u32 {
    match role {
        Role::Peer => PEER_WINDOW_BYTES,
        Role::Client => CLIENT_WINDOW_BYTES_MAX as u32,
    }
}

fn idle(timeout: Duration) -> IdleTimeout {
    IdleTimeout::try_from(timeout).expect("seconds fit a QUIC integer")
}

fn ack_frequency(role: Role) -> AckFrequencyConfig {
    let (packets, delay) = match role {
        Role::Peer => (PEER_ACK_PACKETS, PEER_ACK_DELAY),
        Role::Client => (CLIENT_ACK_PACKETS, CLIENT_ACK_DELAY),
    };
    let mut config = AckFrequencyConfig::default();
    config
        .ack_eliciting_threshold(VarInt::from_u32(packets))
        .max_ack_delay(Some(delay));
    config
}

fn quic_config(role: Role, discovery: Discovery) -> QuicConfig {
    let (idle_timeout, keep_alive) = match role {
        Role::Peer => (PEER_IDLE_TIMEOUT, PEER_KEEP_ALIVE),
        Role::Client => (CLIENT_IDLE_TIMEOUT, CLIENT_KEEP_ALIVE),
    };
    let mut mtu = MtuDiscoveryConfig::default();
    mtu.upper_bound(discovery.mtu_max)
        .minimum_change(discovery.step_min)
        .black_hole_cooldown(MTU_BLACK_HOLE_COOLDOWN);

    // For a connection that this side initiated. A replica that accepts a peer opens lanes, one that accepts a client
    // opens none.
    let uni_streams_max = match role {
        Role::Peer => UNI_STREAMS_MAX,
        Role::Client => 0,
    };
    let mut config = QuicConfig::default();
    config
        .max_concurrent_uni_streams(VarInt::from_u32(uni_streams_max))
        .max_concurrent_bidi_streams(VarInt::from_u32(0))
        .stream_receive_window(VarInt::from_u32(QUINN_STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(window_bytes(role)))
        .send_window(window_bytes(role).into())
        // Otherwise QUIC finishes what it has begun to send, whatever its priority, and heartbeats wait behind values.
        .send_fairness(true)
        .initial_rtt(INITIAL_RTT)
        .initial_mtu(discovery.mtu_first)
        .mtu_discovery_config(Some(mtu))
        .max_idle_timeout(Some(idle(idle_timeout)))
        .keep_alive_interval(Some(keep_alive))
        .ack_frequency_config(Some(ack_frequency(role)))
        // Nothing is sent outside of streams.
        .datagram_receive_buffer_size(None)
        // The spin bit shows the round-trip time to observers and is of no use here.
        .allow_spin(false)
        // Without segmentation offload, throughput falls to a third.
        .enable_segmentation_offload(true)
        .congestion_controller_factory(Arc::new(LossTolerant));
    config
}
