//! All connections of a replica as a state machine: datagrams and time come in as values, and so do frames in both
//! directions.

mod callers;
mod credentials;
mod frames;
mod greetings;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn_proto::{ClientConfig, Incoming, ServerConfig, Transmit};
use synod_engine::ids::{ReplicaId, earliest};
use synod_engine::seams::Arrival;

use super::burst::Burst;
use super::caller_queue::CallerQueue;
use super::churn::Churn;
use super::clients::Clients;
use super::connections::{Came, Connection, Connections, Stage};
use super::end::End;
use super::greeting::Manners;
use super::links::Links;
use super::reassembly::Reassembly;
use super::received::{Packet, Received};
use super::roll_call::RollCall;
use crate::arrivals::Arrivals;
use crate::calls::Calls;
use crate::close::CloseCode;
use crate::counters::Counters;
use crate::endpoint;
use crate::handshake::{HandshakeError, Local};
use crate::handshake_limiter::HandshakeLimiter;
use crate::identity::Identity;
use crate::limits::Limits;
use crate::path::check_mtu_max;
use crate::paths::{PACKET_BYTES_MAX, Paths};
use crate::quic;
use crate::rate_limited_log::RateLimitedLog;
use crate::seeded::Seed;
use crate::socket_counters::packets_in;
use crate::train_limits::TrainLimits;
use crate::{TransportConfig, TransportError};
pub use credentials::Credentials;

/// Answers to datagrams that belong to no connection. If more are waiting, the socket is full, and such an answer may be
/// lost.
const RESPONSES_MAX: usize = 256;
/// A full socket concerns the connections that send within this time. To tell all of them would take too long.
const FULL_FOR: Duration = Duration::from_millis(100);

/// The connections of a replica to its peers and clients.
///
/// Each turn begins with [`Endpoint::begin`], takes in what was received, and continues with [`Endpoint::process`] and
/// [`Endpoint::drain`]. At its end, [`Endpoint::transmit`] returns what is to be sent. When that has left, new connections have
/// their turn with [`Endpoint::answer_callers`], and there may be more to send.
pub struct Endpoint {
    /// The time of the current turn.
    now: Instant,
    identity: Identity,
    /// The configurations for connections from anybody and to peers.
    accepting: ServerConfig,
    dialling: ClientConfig,
    paths: Paths,
    /// Whether the socket is one of IPv6, which may serve both families.
    is_v6: bool,
    local: Local,
    limits: Limits,
    /// The peers that initiate their connections to this replica.
    diallers: Vec<ReplicaId>,
    limiter: Arc<HandshakeLimiter>,
    /// Callers waiting for a decision.
    callers: Calls<Incoming>,
    /// When there last were none.
    callers_since: Instant,
    /// Those that have proved their address and found no place.
    waiting: CallerQueue,
    /// Whether the last turn began a handshake with a peer.
    was_turn_of_peer: bool,
    churn: Churn,
    /// What is sent before the output of the connections.
    responses: VecDeque<(Transmit, Vec<u8>)>,
    reassembly: Reassembly,
    connections: Connections,
    /// The connection for which the last datagram came, if it has not been looked at since.
    current: Option<usize>,
    /// What has come for it in a row.
    burst: Burst,
    links: Links,
    clients: Clients,
    roll_call: RollCall,
    arrivals: Arrivals,
    train_limits: TrainLimits,
    /// Until when the socket counts as full, and how much it holds.
    full_socket: (Instant, u64),
    is_closing: bool,
    counters: Arc<Counters>,
    /// Separate logs for callers from the addresses of peers and for all others, so that the latter cannot hide
    /// messages about the former.
    log: RateLimitedLog,
    strangers: RateLimitedLog,
}

impl Endpoint {
    /// `may_fragment` tells whether the network may divide datagrams, so that the path's MTU cannot be discovered. A seed is
    /// only for simulations: without one, QUIC's random numbers cannot be guessed.
    pub fn new(
        config: &TransportConfig,
        counters: &Arc<Counters>,
        (paths, may_fragment, seed): (Paths, bool, Option<Seed>),
        now: Instant,
    ) -> Result<Endpoint, TransportError> {
        check_mtu_max(config.mtu_max)?;
        let local = Local::of(config);
        config.identity.expect_alive()?;
        let mut credentials = Credentials::new(config.identity.clone(), &local, counters)?;
        if let Some(seed) = seed {
            seed.apply_to_calls(&mut credentials.dialling);
            seed.apply_to_tokens(&mut credentials.accepting);
        }
        let links = Links::new(config, counters, now)?;
        let packet_bytes_max = match config.limits.fragments_from_bytes_per_s {
            Some(_) => config.mtu_max.max(PACKET_BYTES_MAX),
            None => config.mtu_max,
        };
        let quic = endpoint::endpoint_config(Some(&config.identity), packet_bytes_max, seed);
        let mut connections = Connections::new(quic, may_fragment, seed);
        let accepting = Some(Arc::new(credentials.accepting.clone()));
        connections.quic.set_server_config(accepting);
        Ok(Endpoint {
            now,
            identity: credentials.identity,
            accepting: credentials.accepting,
            dialling: credentials.dialling,
            paths,
            is_v6: config.listen.is_ipv6(),
            local,
            limits: config.limits.clone(),
            diallers: config.diallers(),
            limiter: Arc::new(HandshakeLimiter::new(
                config.limits.clone(),
                config.callers(),
            )),
            callers: Calls::new(),
            callers_since: now,
            waiting: CallerQueue::default(),
            was_turn_of_peer: false,
            churn: Churn::new(now),
            responses: VecDeque::new(),
            reassembly: Reassembly::default(),
            connections,
            current: None,
            burst: Burst::default(),
            links,
            clients: Clients::default(),
            roll_call: RollCall::new(now),
            arrivals: Arrivals::new(config.limits.clone(), Arc::clone(counters)),
            train_limits: TrainLimits::new(config.limits.gso_packets_max),
            is_closing: false,
            full_socket: (now, 0),
            counters: Arc::clone(counters),
            log: RateLimitedLog::default(),
            strangers: RateLimitedLog::rare(),
        })
    }

    /// Begins a turn.
    pub fn begin(&mut self, now: Instant) {
        self.now = now;
        self.clients.begin(|at| self.connections.note_event(at));
    }

    /// Takes in datagrams.
    pub fn receive(&mut self, mut received: Received) {
        while let Some(packet) = self.next_packet(&mut received) {
            let bytes = packet.bytes.len();
            match self.connections.receive(self.now, &received, packet) {
                Came::For(at) => self.note_packet(at, bytes),
                Came::Caller(incoming) => self.note_caller(*incoming),
                // Anybody can draw these with short packets, so they leave room for the answers to callers.
                Came::Answer(transmit, contents) if self.responses.len() < RESPONSES_MAX / 2 => {
                    self.respond(transmit, contents)
                }
                Came::Answer(..) | Came::OverResetLimit => self.counters.udp_resets_omitted.add(1),
                Came::Nothing => {}
            }
        }
        self.end_train();
    }

    /// The next datagram that is no fragment, or the next packet that fragments complete.
    fn next_packet(&mut self, received: &mut Received) -> Option<Packet> {
        match self.limits.fragments_from_bytes_per_s {
            Some(_) => self
                .reassembly
                .next_packet(received, &self.counters.fragments),
            None => received.take(),
        }
    }

    /// Datagrams for another connection follow. What a client has sent is read at once, and what QUIC has to say to that is
    /// usually nothing: its state is in the cache of the CPU now, and will not be when the other clients have had their turn.
    fn leave_current(&mut self) {
        let Some(at) = self.current.take() else {
            return;
        };
        let connection = self.connections.get(at);
        let is_client =
            connection.is_some_and(|connection| matches!(connection.stage, Stage::Client(_)));
        if !is_client || self.connections.is_listed(at) || self.responses.len() >= RESPONSES_MAX {
            self.connections.note_event(at);
            return;
        }
        self.drive(at);
        if let Some(connection) = self.connections.get_mut(at) {
            connection.write();
        }
        if let Some(response) = self.connections.respond(at, self.now) {
            let (transmit, contents) = &response;
            self.copy(at, transmit, contents);
            self.responses.push_back(response);
        }
    }

    /// Sends datagrams once more, if their path calls for that.
    fn copy(&mut self, at: usize, transmit: &Transmit, contents: &[u8]) {
        if let Some(copy) = self.connections.copy((at, self.now), transmit, contents) {
            let packets = packets_in(transmit.size, transmit.segment_size);
            self.counters.udp_copied_packets.add(packets);
            self.responses.push_back(copy);
        }
    }

    fn respond(&mut self, transmit: Transmit, contents: Vec<u8>) {
        if self.responses.len() < RESPONSES_MAX {
            self.responses.push_back((transmit, contents));
        }
    }

    /// Does everything that follows from what was received and from the time.
    pub fn process(&mut self) {
        self.leave_current();
        while let Some(at) = self.connections.next_expired(self.now) {
            self.expire(at);
        }
        if !self.is_closing {
            self.dial_peers();
        }
        self.call_roll();
        while let Some(at) = self.connections.next_event() {
            self.drive(at);
            // Its event may be of the last turn, whose output has left since.
            self.connections.note_output(at);
            // It may have had a place that is free now.
            self.waiting.may_enter = true;
        }
        // Refusals wait like replies.
        self.relieve();
    }

    /// Appends everything that has arrived to `arrivals`.
    pub fn drain(&mut self, arrivals: &mut Vec<Arrival>) {
        self.arrivals.drain(arrivals);
        // What had to wait for room is read now, for the next turn.
        for at in self.links.iter().filter_map(|link| link.up) {
            let stage = self.connections.get(at).map(|connection| &connection.stage);
            if matches!(stage, Some(Stage::Peer(streams)) if streams.waits()) {
                self.connections.note_event(at);
            }
        }
    }

    /// Whether [`Endpoint::drain`] would find something.
    pub fn has_arrivals(&self) -> bool {
        !self.arrivals.is_empty()
    }

    /// Whether there is something for the next turn, which should begin at once.
    pub fn has_input(&self) -> bool {
        let may_enter = self.next_entry().is_some_and(|at| at <= self.now);
        let has_callers = may_enter || !self.callers.is_empty();
        let has_frames = !self.arrivals.is_empty() || self.clients.has_waiting();
        has_callers || has_frames || self.connections.has_events()
    }

    /// Whether [`Endpoint::transmit`] may return something.
    pub fn has_output(&self) -> bool {
        !self.responses.is_empty() || self.connections.has_output()
    }

    /// When the next turn is due, even if nothing arrives. Deadlines that have moved are listed anew first, so that they end no sleep.
    pub fn deadline(&mut self) -> Option<Instant> {
        self.connections.update_first_deadlines();
        earliest(&[
            self.connections.deadline(),
            self.links.deadline(self.now).filter(|_| !self.is_closing),
            self.next_entry(),
            self.roll_call.deadline(),
        ])
    }

    /// The next datagrams to be sent, written to `buffer`. The connections take turns.
    pub fn transmit(&mut self, buffer: &mut Vec<u8>) -> Option<Transmit> {
        buffer.clear();
        if let Some((transmit, contents)) = self.responses.pop_front() {
            buffer.extend_from_slice(&contents);
            return Some(transmit);
        }
        while let Some(at) = self.connections.next_output() {
            let connection = self.connections.get_mut(at).expect("it is listed");
            connection.write();
            let (full_until, socket_bytes) = self.full_socket;
            if self.now < full_until {
                connection.quic.share_socket(self.now, socket_bytes);
            }
            let address = connection.quic.remote_address();
            let (which, packets_max) = ((at, self.now), self.packets_max(address));
            if let Some(transmit) = self.connections.transmit(which, packets_max, buffer) {
                self.copy(at, &transmit, buffer);
                return Some(transmit);
            }
        }
        None
    }

    /// The socket, which holds so much, has no room for what was transmitted.
    pub fn note_no_room(&mut self, socket_bytes: u64) {
        self.full_socket = (self.now + FULL_FOR, socket_bytes);
    }

    /// Sets how many packets the kernel takes at once. [`Endpoint::transmit`] combines no more.
    pub fn set_train_limits(&mut self, limits: &TrainLimits) {
        if self.train_limits != *limits {
            self.train_limits = limits.clone();
        }
    }

    /// The maximum number of packets sent to this address at once.
    pub fn packets_max(&self, address: SocketAddr) -> usize {
        let packets_max = self.train_limits.to(address);
        packets_max.min(self.limits.gso_packets_max)
    }

    /// Closes all connections, and accepts and initiates no others.
    pub fn close(&mut self, reason: &str) {
        self.is_closing = true;
        self.connections.quic.set_server_config(None);
        for incoming in self.callers.drain().chain(self.waiting.drain()) {
            self.connections.quic.ignore(incoming);
        }
        for at in self.all(|_| true) {
            self.close_one(at, End::Closed(CloseCode::Shutdown, reason.to_owned()));
        }
    }

    /// Whether the other sides of all closed connections know.
    pub fn is_closed(&self) -> bool {
        self.connections.is_empty()
    }

    fn all(&self, which: impl Fn(&Connection) -> bool) -> Vec<usize> {
        let all = self.connections.iter();
        let all = all.filter(|(_, connection)| which(connection));
        all.map(|(at, _)| at).collect()
    }

    fn manners(&self, quic: &quic::Connection) -> Manners<'_> {
        Manners {
            local: self.local.on(quic.handshake_data()),
            diallers: &self.diallers,
            limits: &self.limits,
        }
    }

    fn expire(&mut self, at: usize) {
        let connection = self.connections.get_mut(at).expect("its deadline passed");
        connection.quic.expire(self.now);
        // What has arrived from a client is read before it is judged.
        let is_client = matches!(connection.stage, Stage::Client(_));
        let limit = connection.limit.filter(|_| !is_client);
        self.connections.note_event(at);
        if let Some((until, timeout)) = limit
            && until <= self.now
        {
            self.close_one(at, HandshakeError::TimedOut(timeout).into());
        }
    }

    /// Handles what has happened to a connection.
    fn drive(&mut self, at: usize) {
        let Some(mut connection) = self.connections.take(at) else {
            return;
        };
        let news = connection.quic.news();
        let advanced = match news.lost {
            Some(reason) => Err(End::Lost(reason)),
            None if news.is_connected => self.greet(at, &mut connection),
            None => Ok(()),
        };
        let before = self.counters.work_frames();
        let advanced = advanced.and_then(|()| self.advance(at, &mut connection));
        if self.counters.work_frames() > before {
            let client = match &connection.stage {
                Stage::Client(client) => Some((connection.quic.remote_address(), client.since)),
                _ => None,
            };
            self.churn.note_work(client, self.now);
        }
        if let Err(end) = advanced {
            self.end(at, &mut connection, end);
        }
        self.connections.put(at, connection);
    }

    /// Ends a connection that is not being driven.
    fn close_one(&mut self, at: usize, end: End) {
        if let Some(mut connection) = self.connections.take(at) {
            self.end(at, &mut connection, end);
            self.connections.put(at, connection);
            self.connections.note_event(at);
        }
    }

    /// Tells the other side, if it does not know, and everyone here who used the connection.
    fn end(&mut self, at: usize, connection: &mut Connection, end: End) {
        // The other side may have begun to answer, and would keep a place for this call.
        if matches!(end, End::Withdrawn | End::Closed(..)) {
            connection.quic.end_silence();
        }
        if let Some((code, reason)) = end.farewell() {
            connection.quic.close(self.now, code as u32, &reason);
        }
        connection.limit = None;
        let address = connection.quic.remote_address();
        if matches!(connection.stage, Stage::Peer(_) | Stage::Client(_))
            && let Some(mtu) = connection.quic.found_mtu()
        {
            self.paths.learn(self.now, address.ip(), mtu);
        }
        match std::mem::replace(&mut connection.stage, Stage::Closed) {
            Stage::Dialled(peer) => self.note_unreached(at, peer, address, end),
            Stage::PeerHello(greeting, _) => match greeting.dialled() {
                Some(peer) => self.note_unreached(at, peer, address, end),
                None => self.note_failed(address, &end.into_handshake_error()),
            },
            Stage::Called(_) | Stage::ClientHello(..) => {
                self.note_failed(address, &end.into_handshake_error());
            }
            Stage::Peer(streams) => self.link_down(at, &streams, end),
            Stage::Client(client) => self.client_gone(&client, address, end),
            Stage::Inviting | Stage::Closed => {}
        }
    }
}

/// Callers that were not decided about would be remembered by QUIC with a warning.
impl Drop for Endpoint {
    fn drop(&mut self) {
        for incoming in self.callers.drain().chain(self.waiting.drain()) {
            self.connections.quic.ignore(incoming);
        }
    }
}
