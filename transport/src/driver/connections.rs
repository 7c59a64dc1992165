//! QUIC's endpoint with all of its connections, and lists of those that need attention.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quinn_proto::{
    ConnectionHandle, DatagramEvent, EcnCodepoint, EndpointConfig, EndpointEvent, Incoming,
    Transmit,
};
use synod_engine::ids::{ReplicaId, earliest};
use synod_engine::prefetch::{Prefetch, Region};

use super::client::ClientStream;
use super::deadlines::Deadlines;
use super::fragmentation::Fragmentation;
use super::greeting::{ClientGreeting, PeerGreeting};
use super::output_queue::{OutputQueue, Sender};
use super::peer::PeerStreams;
use super::received::{Packet, Received};
use super::redundancy::{PathState, ROUND_TRIP_MIN, Redundancy};
use super::reset_limit::ResetLimit;
use crate::gso::packets_of;
use crate::handshake_limiter::HandshakePermit;
use crate::holder::ClientIdentity;
use crate::quic::{self, Routes, Settings};
use crate::seeded::Seed;

/// So many connections stay in the cache of a CPU by themselves.
const CACHED_CONNECTIONS_MAX: usize = 16;

pub struct Connection<S = Stage> {
    pub quic: quic::Connection,
    /// What it is used for.
    pub stage: S,
    /// When the current stage has to be over, or a request must have made progress, and how long that may take.
    pub limit: Option<(Instant, Duration)>,
    /// Only if its packets may grow beyond what its path carries.
    pub fragmentation: Option<Box<Fragmentation>>,
    /// Only if its path is long.
    redundancy: Option<Box<Redundancy>>,
}

impl<S> Connection<S> {
    /// Writes up to `datagrams_max` datagrams to `buffer`.
    fn transmit(
        &mut self,
        (now, datagrams_max): (Instant, usize),
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        let Some(fragmentation) = &mut self.fragmentation else {
            let packets_max = packets_of(usize::from(self.quic.mtu())).min(datagrams_max);
            return self.quic.transmit(now, packets_max, buffer);
        };
        fragmentation.transmit(&mut self.quic, (now, datagrams_max), buffer)
    }

    /// When something has to be done with it, even if nothing arrives.
    fn deadline(&mut self) -> Option<Instant> {
        let limit = self.limit.map(|(until, _)| until);
        earliest(&[self.quic.deadline(), limit])
    }
}

impl Connection {
    /// Passes on as much as QUIC accepts of what waits to be sent.
    pub fn write(&mut self) {
        match &mut self.stage {
            Stage::PeerHello(greeting, _) => greeting.write(&mut self.quic),
            Stage::Peer(streams) => streams.write(&mut self.quic),
            Stage::Client(client) => client.write(&mut self.quic),
            Stage::Dialled(_)
            | Stage::Inviting
            | Stage::Called(_)
            | Stage::ClientHello(..)
            | Stage::Closed => {}
        }
    }
}

/// What a connection of a replica is used for.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all are clients, and a box would be another wait for memory"
)]
pub enum Stage {
    /// This replica dialled a peer, and TLS is under way.
    Dialled(ReplicaId),
    /// This replica invites a peer, which closes the connection when TLS is done.
    Inviting,
    /// Somebody called, and TLS is under way.
    Called(HandshakePermit),
    /// TLS has identified a replica. A caller holds its permit until it has said which one it is.
    PeerHello(
        Box<PeerGreeting>,
        #[expect(dead_code, reason = "it counts until it is dropped")] Option<HandshakePermit>,
    ),
    /// TLS has identified a client.
    ClientHello(
        Box<ClientGreeting>,
        ClientIdentity,
        #[expect(dead_code, reason = "it counts until it is dropped")] HandshakePermit,
    ),
    Peer(Box<PeerStreams>),
    Client(ClientStream),
    /// It has ended, and QUIC only tells the other side.
    Closed,
}

/// A client has nothing elsewhere, and the few peers are in the cache anyway.
impl Prefetch for Stage {
    fn prefetch(&self) {}
}

/// Indexed by the number that QUIC gives to a connection.
///
/// The state of hundreds of connections does not fit into the cache of a CPU, so reading it costs more than working with
/// it. What is looked up often is therefore kept apart from it, and a connection is worked on as rarely as possible.
pub struct Connections<S = Stage> {
    /// It begins handshakes, and answers packets that belong to no connection.
    pub quic: quinn_proto::Endpoint,
    routes: Routes,
    resets: ResetLimit,
    may_fragment: bool,
    all: Vec<Option<Box<Connection<S>>>>,
    notes: Vec<Note>,
    /// Connections to which something has happened.
    fresh: Vec<usize>,
    /// Connections that may have something to send.
    dirty: OutputQueue,
    /// As of the last output of each.
    deadlines: Deadlines,
    /// The connection that was last loaded into the cache.
    loaded: usize,
}

#[derive(Clone, Default)]
struct Note {
    /// Whether it is listed in `fresh` and in `dirty`.
    is_fresh: bool,
    is_dirty: bool,
    sender: Sender,
}

/// What follows from a datagram.
pub enum Came {
    /// Something has happened to this connection.
    For(usize),
    /// Somebody wants to connect.
    Caller(Box<Incoming>),
    /// An answer to somebody without a connection.
    Answer(Transmit, Vec<u8>),
    /// It belongs to no connection, and too many others have just been told so.
    OverResetLimit,
    Nothing,
}

impl<S: Prefetch> Connections<S> {
    /// `may_fragment` tells whether the network may divide datagrams, so that the path's MTU cannot be discovered.
    pub fn new(
        mut config: EndpointConfig,
        may_fragment: bool,
        seed: Option<Seed>,
    ) -> Connections<S> {
        // `resets` takes the place of this limit.
        config.min_reset_interval(Duration::ZERO);
        Connections {
            quic: quinn_proto::Endpoint::new(Arc::new(config), None, false, seed.map(Seed::bytes)),
            routes: Routes::default(),
            resets: ResetLimit::default(),
            may_fragment,
            all: Vec::new(),
            notes: Vec::new(),
            fresh: Vec::new(),
            dirty: OutputQueue::default(),
            deadlines: Deadlines::default(),
            loaded: usize::MAX,
        }
    }

    /// Takes in one of the datagrams that were `received`.
    pub fn receive(&mut self, now: Instant, received: &Received, datagram: Packet) -> Came {
        let envelope = (received.from, datagram.mark);
        let (handshake, packet) = quic::split(datagram.bytes);
        let came = handshake.map(|packets| self.pass_to_quinn(now, received, &packets));
        let Some(packet) = packet else {
            return came.unwrap_or(Came::Nothing);
        };
        match (came, self.routes.find(&packet)) {
            // All packets of a datagram belong to one connection.
            (Some(Came::For(at)), Some(named)) if at == named => {
                self.pass(at, now, envelope, packet)
            }
            (Some(came), _) => came,
            (None, Some(at)) => self.pass(at, now, envelope, packet),
            (None, None) => match self.routes.find_reset(received.from, &packet) {
                Some(at) => {
                    self.known(at).quic.receive_reset(now);
                    Came::For(at)
                }
                None if self.resets.is_reached(now) => Came::OverResetLimit,
                None => {
                    let came = self.pass_to_quinn(now, received, &packet);
                    if matches!(came, Came::Answer(..)) {
                        self.resets.note_sent(now);
                    }
                    came
                }
            },
        }
    }

    fn pass(
        &mut self,
        at: usize,
        now: Instant,
        envelope: (SocketAddr, Option<EcnCodepoint>),
        packet: BytesMut,
    ) -> Came {
        self.load(at);
        self.known(at).quic.receive(now, envelope, packet);
        Came::For(at)
    }

    /// Quinn gets a copy. It may keep the packets and counts only their length, while a part of a train would keep all of that in memory.
    fn pass_to_quinn(&mut self, now: Instant, received: &Received, packets: &[u8]) -> Came {
        let (from, to, ecn) = (received.from, received.to, received.ecn);
        let (datagram, mut answer) = (BytesMut::from(packets), Vec::new());
        let event = self.quic.handle(now, from, to, ecn, datagram, &mut answer);
        match event {
            Some(DatagramEvent::ConnectionEvent(ConnectionHandle(at), event)) => {
                let connection = self.all[at].as_deref_mut().expect("QUIC knows it");
                connection.quic.receive_handshake(now, event);
                self.routes.learn(at, &connection.quic);
                Came::For(at)
            }
            Some(DatagramEvent::NewConnection(incoming)) => Came::Caller(Box::new(incoming)),
            Some(DatagramEvent::Response(transmit)) => Came::Answer(transmit, answer),
            None => Came::Nothing,
        }
    }

    fn known(&mut self, at: usize) -> &mut Connection<S> {
        self.get_mut(at).expect("it has a route")
    }

    /// Loads a connection into the cache. A packet touches most of it.
    fn load(&mut self, at: usize) {
        if self.all.len() > CACHED_CONNECTIONS_MAX
            && std::mem::replace(&mut self.loaded, at) != at
            && let Some(connection) = self.get(at)
        {
            Region::of(connection).prefetch();
            connection.quic.prefetch();
            connection.stage.prefetch();
        }
    }

    /// Adds a connection whose handshake has just begun.
    pub fn insert(
        &mut self,
        now: Instant,
        (ConnectionHandle(at), handshake): (ConnectionHandle, quinn_proto::Connection),
        mut settings: Settings,
        stage: S,
    ) -> &mut Connection<S> {
        if self.may_fragment {
            settings.discovery = settings.discovery.without_probes();
        }
        let quic = quic::Connection::new(now, handshake, settings);
        self.routes.learn(at, &quic);
        if self.all.len() <= at {
            self.all.resize_with(at + 1, || None);
            self.notes.resize(at + 1, Note::default());
        }
        assert!(self.all[at].is_none(), "QUIC gave a number twice");
        self.all[at] = Some(Box::new(Connection {
            quic,
            stage,
            limit: None,
            fragmentation: None,
            redundancy: None,
        }));
        self.note_event(at);
        self.get_mut(at).expect("just inserted")
    }

    pub fn get(&self, at: usize) -> Option<&Connection<S>> {
        self.all.get(at)?.as_deref()
    }

    pub fn get_mut(&mut self, at: usize) -> Option<&mut Connection<S>> {
        self.all.get_mut(at)?.as_deref_mut()
    }

    /// Takes a connection out while it is worked on. [`Connections::put`] returns it.
    pub fn take(&mut self, at: usize) -> Option<Box<Connection<S>>> {
        self.all.get_mut(at)?.take()
    }

    /// Keeps a connection, unless it is over.
    pub fn put(&mut self, at: usize, connection: Box<Connection<S>>) {
        if !connection.quic.is_over() {
            self.all[at] = Some(connection);
            return;
        }
        // Until now, quinn had to keep its number and its id from others.
        (self.quic).handle_event(ConnectionHandle(at), EndpointEvent::drained());
        self.routes.forget(&connection.quic);
        self.notes[at] = Note::default();
        self.deadlines.remove(at);
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, &Connection<S>)> {
        let all = self.all.iter().enumerate();
        all.filter_map(|(at, connection)| Some((at, connection.as_deref()?)))
    }

    pub fn is_empty(&self) -> bool {
        self.all.iter().all(Option::is_none)
    }

    /// Whether something has happened to a connection.
    pub fn has_events(&self) -> bool {
        !self.fresh.is_empty()
    }

    /// Whether a connection may have something to send.
    pub fn has_output(&self) -> bool {
        self.dirty.first().is_some()
    }

    /// Something has happened to this connection.
    pub fn note_event(&mut self, at: usize) {
        if let Some(note) = self.notes.get_mut(at)
            && !std::mem::replace(&mut note.is_fresh, true)
        {
            self.fresh.push(at);
        }
        self.note_output(at);
    }

    /// This connection may have something to send.
    pub fn note_output(&mut self, at: usize) {
        if let Some(note) = self.notes.get_mut(at)
            && !std::mem::replace(&mut note.is_dirty, true)
        {
            self.dirty.push(at, note.sender);
        }
    }

    /// This connection leads to a peer, so from now on it does not wait in line with the clients.
    pub fn note_peer(&mut self, at: usize) {
        self.notes[at].sender.is_peer = true;
    }

    /// The next connection to which something has happened.
    pub fn next_event(&mut self) -> Option<usize> {
        while let Some(at) = self.fresh.pop() {
            if std::mem::take(&mut self.notes[at].is_fresh) {
                return Some(at);
            }
        }
        None
    }

    /// Whether [`Connections::next_event`] and [`Connections::next_output`] will return this connection.
    pub fn is_listed(&self, at: usize) -> bool {
        let note = self.notes.get(at);
        note.is_some_and(|note| note.is_fresh || note.is_dirty)
    }

    /// A connection that may have something to send. It remains listed until [`Connections::transmit`] finds nothing.
    pub fn next_output(&mut self) -> Option<usize> {
        while let Some(at) = self.dirty.first() {
            if self.notes[at].is_dirty && self.all[at].is_some() {
                self.load(at);
                return Some(at);
            }
            self.notes[at].is_dirty = false;
            self.dirty.pop();
        }
        None
    }

    /// Lets the connection that [`Connections::next_output`] has returned write datagrams to `buffer`.
    pub fn transmit(
        &mut self,
        (at, now): (usize, Instant),
        packets_max: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        let connection = self.all[at].as_deref_mut().expect("it is listed");
        let mtu = usize::from(connection.quic.mtu());
        // The kernel may begin to refuse trains at any time, and fragments only leave as one.
        if packets_max == 1 && connection.fragmentation.take().is_some() {
            connection.quic.set_outgrowing(now, false);
        }
        let transmit = connection.transmit((now, packets_max), buffer);
        match &transmit {
            // After a short packet there is rarely another one, which is found out while the connection is at hand.
            Some(Transmit { size, .. }) => {
                self.dirty
                    .note_sent(&mut self.notes[at].sender, *size, *size >= mtu)
            }
            None => {
                let listed = self.dirty.pop();
                assert_eq!(listed, Some(at), "another one was asked for");
                self.notes[at].is_dirty = false;
                self.schedule(at);
            }
        }
        transmit
    }

    /// A copy of what this connection has just written, if its path calls for one.
    pub fn copy(
        &mut self,
        (at, now): (usize, Instant),
        transmit: &Transmit,
        contents: &[u8],
    ) -> Option<(Transmit, Vec<u8>)> {
        let Connection {
            quic, redundancy, ..
        } = self.get_mut(at)?;
        // Until the handshake is done, QUIC limits what is sent to an address that may be forged. So does a challenge of one.
        let round_trip_min = quic.round_trip_min().filter(|it| *it >= ROUND_TRIP_MIN)?;
        let path = || {
            let path = quic.stats().path;
            PathState {
                lost_packets: path.lost_packets,
                round_trip: path.rtt,
                round_trip_min,
            }
        };
        let redundancy = redundancy.get_or_insert_default();
        let copies = transmit.destination == quic.remote_address()
            && redundancy.copies(now, transmit.size, path);
        copies.then(|| (Transmit { ..*transmit }, contents[..transmit.size].to_vec()))
    }

    /// What QUIC has to say at once to what was received, such as an acknowledgement that is due. Usually that is nothing.
    pub fn respond(&mut self, at: usize, now: Instant) -> Option<(Transmit, Vec<u8>)> {
        let connection = self.all.get_mut(at).and_then(Option::as_deref_mut)?;
        let mut contents = Vec::new();
        match connection.transmit((now, 1), &mut contents) {
            Some(transmit) => {
                self.note_output(at);
                Some((transmit, contents))
            }
            None => {
                self.schedule(at);
                None
            }
        }
    }

    /// Updates the deadline of a connection, after anything was done with it.
    fn schedule(&mut self, at: usize) {
        let Some(connection) = self.all.get_mut(at).and_then(Option::as_deref_mut) else {
            return;
        };
        self.deadlines.set(at, connection.deadline());
    }

    /// Makes [`Connections::deadline`] more exact, before a sleep.
    pub fn update_first_deadlines(&mut self) {
        self.deadlines.update_first();
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.deadlines.first()
    }

    /// The next connection whose deadline has passed. It is scheduled again when its output has been sent.
    pub fn next_expired(&mut self, now: Instant) -> Option<usize> {
        let at = self.deadlines.next_expired(now)?;
        self.load(at);
        Some(at)
    }
}
