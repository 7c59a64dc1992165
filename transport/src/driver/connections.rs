//! QUIC's endpoint with all of its connections, and lists of those that need attention.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quinn_proto::{ConnectionHandle, DatagramEvent, Event, Incoming, Transmit};
use synod_engine::ids::ReplicaId;

use super::client::ClientStream;
use super::deadlines::Deadlines;
use super::fragmentation::Fragmentation;
use super::greeting::{ClientGreeting, PeerGreeting};
use super::peer::PeerStreams;
use super::received::Received;
use super::redundancy::{PathState, ROUND_TRIP_MIN, Redundancy};
use crate::cache::{Prefetch, Region};
use crate::gso::packets_of;
use crate::handshake_limiter::HandshakePermit;
use crate::holder::ClientIdentity;
use crate::key_regions::KeyRegions;

pub struct Connection<S = Stage> {
    pub quic: quinn_proto::Connection,
    /// What it is used for.
    pub stage: S,
    /// When the current stage has to be over, and how long it may take.
    pub limit: Option<(Instant, Duration)>,
    /// When to acknowledge what has arrived, if that is sooner than QUIC would.
    pub acknowledge_at: Option<Instant>,
    /// Only if its packets may grow beyond what its path carries.
    pub fragmentation: Option<Fragmentation>,
    redundancy: Redundancy,
    keys: KeyRegions,
}

/// What the other side or the time has done to a connection.
#[derive(Default)]
pub struct News {
    /// TLS is done.
    pub is_connected: bool,
    pub lost: Option<quinn::ConnectionError>,
}

impl<S> Connection<S> {
    pub fn news(&mut self) -> News {
        let mut news = News::default();
        while let Some(event) = self.quic.poll() {
            match event {
                Event::Connected => news.is_connected = true,
                Event::ConnectionLost { reason } => news.lost = Some(reason),
                // Streams are looked at in any case.
                Event::Stream(_) | Event::HandshakeDataReady => {}
                Event::DatagramReceived | Event::DatagramsUnblocked => {}
            }
        }
        news
    }

    /// The size of its largest datagrams.
    pub fn mtu(&self) -> u16 {
        let (mtu, fragmentation) = (self.quic.current_mtu(), self.fragmentation.as_ref());
        fragmentation.map_or(mtu, |each| each.datagram_bytes(mtu))
    }

    /// Writes up to `datagrams_max` datagrams to `buffer`. `spare` is an empty one, and may be exchanged for it.
    fn transmit(
        &mut self,
        (now, datagrams_max): (Instant, usize),
        buffer: &mut Vec<u8>,
        spare: &mut Vec<u8>,
    ) -> Option<Transmit> {
        self.keys.watch(|| {
            let Some(fragmentation) = &mut self.fragmentation else {
                let packets_max =
                    packets_of(usize::from(self.quic.current_mtu())).min(datagrams_max);
                return self.quic.poll_transmit(now, packets_max, buffer);
            };
            fragmentation.transmit(&mut self.quic, (now, datagrams_max), buffer, spare)
        })
    }

    /// When something has to be done with it, even if nothing arrives.
    fn deadline(&mut self) -> Option<Instant> {
        let limit = self.limit.map(|(until, _)| until);
        let deadlines = [self.quic.poll_timeout(), limit, self.acknowledge_at];
        deadlines.into_iter().flatten().min()
    }
}

impl Connection {
    /// Passes on as much as QUIC accepts of what waits to be sent.
    pub fn write(&mut self) {
        match &mut self.stage {
            Stage::PeerHello(greeting, _) => greeting.write(&mut self.quic),
            Stage::Peer(streams) => streams.write(&mut self.quic),
            Stage::Client(client) => client.write(&mut self.quic),
            Stage::Dialled(_) | Stage::Called(_) | Stage::ClientHello(..) | Stage::Closed => {}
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
    pub quic: quinn_proto::Endpoint,
    all: Vec<Option<Box<Connection<S>>>>,
    notes: Vec<Note>,
    /// Connections to which something has happened.
    fresh: Vec<usize>,
    /// Connections that may have something to send. They take turns.
    dirty: VecDeque<usize>,
    /// As of the last output of each.
    deadlines: Deadlines,
    /// An empty buffer.
    spare: Vec<u8>,
    /// The connection that was last loaded into the cache.
    loaded: usize,
}

#[derive(Clone, Default)]
struct Note {
    /// Whether it is listed in `fresh` and in `dirty`.
    is_fresh: bool,
    is_dirty: bool,
}

/// What follows from a datagram.
pub enum Came {
    /// Something has happened to this connection.
    For(usize),
    /// Somebody wants to connect.
    Caller(Box<Incoming>),
    /// An answer to somebody without a connection.
    Answer(Transmit, Vec<u8>),
    Nothing,
}

impl<S: Prefetch> Connections<S> {
    pub fn new(quic: quinn_proto::Endpoint) -> Connections<S> {
        Connections {
            quic,
            all: Vec::new(),
            notes: Vec::new(),
            fresh: Vec::new(),
            dirty: VecDeque::new(),
            deadlines: Deadlines::default(),
            spare: Vec::new(),
            loaded: usize::MAX,
        }
    }

    /// Takes in one of the datagrams that were `received`.
    pub fn receive(&mut self, now: Instant, received: &Received, datagram: BytesMut) -> Came {
        let (from, to, ecn) = (received.from, received.to, received.ecn);
        let mut answer = Vec::new();
        let event = self.quic.handle(now, from, to, ecn, datagram, &mut answer);
        match event {
            Some(DatagramEvent::ConnectionEvent(ConnectionHandle(at), event)) => {
                self.load(at);
                let connection = self.get_mut(at).expect("QUIC knows this connection");
                connection
                    .keys
                    .watch(|| connection.quic.handle_event(event));
                Came::For(at)
            }
            Some(DatagramEvent::NewConnection(incoming)) => Came::Caller(Box::new(incoming)),
            Some(DatagramEvent::Response(transmit)) => Came::Answer(transmit, answer),
            None => Came::Nothing,
        }
    }

    /// Loads a connection into the cache. A packet touches most of its kilobytes.
    fn load(&mut self, at: usize) {
        if std::mem::replace(&mut self.loaded, at) != at
            && let Some(connection) = self.get(at)
        {
            // These tell where the rest is, so they are asked for first.
            Region::of(&connection.keys).prefetch();
            Region::of(&connection.stage).prefetch();
            Region::of(connection).prefetch();
            connection.keys.prefetch();
            connection.stage.prefetch();
            Region::of(connection.quic.congestion_state()).prefetch();
        }
    }

    pub fn insert(
        &mut self,
        at: usize,
        quic: quinn_proto::Connection,
        stage: S,
    ) -> &mut Connection<S> {
        if self.all.len() <= at {
            self.all.resize_with(at + 1, || None);
            self.notes.resize(at + 1, Note::default());
        }
        assert!(self.all[at].is_none(), "QUIC gave a number twice");
        self.all[at] = Some(Box::new(Connection {
            quic,
            stage,
            limit: None,
            acknowledge_at: None,
            fragmentation: None,
            redundancy: Redundancy::default(),
            keys: KeyRegions::of_new_connection(),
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

    /// Exchanges events between a connection and QUIC's endpoint, and keeps it unless it is gone.
    pub fn put(&mut self, at: usize, mut connection: Box<Connection<S>>) {
        while let Some(event) = connection.quic.poll_endpoint_events() {
            let is_last = event.is_drained();
            if let Some(answer) = self.quic.handle_event(ConnectionHandle(at), event) {
                connection.quic.handle_event(answer);
            }
            if is_last {
                self.notes[at] = Note::default();
                self.deadlines.remove(at);
                return;
            }
        }
        self.all[at] = Some(connection);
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
        !self.dirty.is_empty()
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
            self.dirty.push_back(at);
        }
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
        while let Some(at) = self.dirty.front().copied() {
            if self.notes[at].is_dirty && self.all[at].is_some() {
                self.load(at);
                return Some(at);
            }
            self.notes[at].is_dirty = false;
            self.dirty.pop_front();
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
        let mtu = usize::from(connection.quic.current_mtu());
        let transmit = connection.transmit((now, packets_max), buffer, &mut self.spare);
        match &transmit {
            // It is the turn of the others. After a short packet there is rarely another one, which is found out while
            // the connection is at hand.
            Some(transmit) if transmit.size >= mtu => self.dirty.rotate_left(1),
            Some(_) => {}
            None => {
                let listed = self.dirty.pop_front();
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
        let round_trip_min = quic.min_rtt();
        let path = || PathState {
            lost_packets: quic.stats().path.lost_packets,
            round_trip: quic.rtt(),
            round_trip_min,
        };
        // Until the handshake is done, QUIC limits what is sent to an address that may be forged.
        let is_long = round_trip_min >= ROUND_TRIP_MIN && !quic.is_handshaking();
        let copies = is_long && redundancy.copies(now, transmit.size, path);
        copies.then(|| (Transmit { ..*transmit }, contents[..transmit.size].to_vec()))
    }

    /// What QUIC has to say at once to what was received, such as an acknowledgement that is due. Usually that is nothing.
    pub fn respond(&mut self, at: usize, now: Instant) -> Option<(Transmit, Vec<u8>)> {
        let connection = self.all.get_mut(at).and_then(Option::as_deref_mut)?;
        let mut contents = Vec::new();
        match connection.transmit((now, 1), &mut contents, &mut self.spare) {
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
