//! Two ends of one connection, each of them ours or quinn's, and a simulated path between them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use quinn_proto::{
    ConnectionError, ConnectionHandle, DatagramEvent, Dir, EcnCodepoint, Event, StreamId, Transmit,
};
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_engine::random::SplitMix64;

use crate::paths::Discovery;
use crate::quic::{Connection, Settings, split};
use crate::seeded::Seed;
use crate::version::{Role, Version};
use crate::{Cipher, Identity, endpoint, replica_name};

const CLUSTER: ClusterId = ClusterId(7);
const REPLICA: ReplicaId = ReplicaId(1);
const MTU_MAX: u16 = 9_000;

static IDENTITY: LazyLock<Identity> = LazyLock::new(|| Identity::for_test(CLUSTER, REPLICA));

/// The places of the two ends.
pub const CALLER: usize = 0;
pub const CALLED: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Make {
    Ours,
    Quinn,
}

pub struct Pair {
    pub ends: [End; 2],
    pub path: Path,
    pub now: Instant,
    /// Every datagram so far, with its destination.
    pub sent: Vec<(SocketAddr, usize)>,
    under_way: BTreeMap<(Instant, usize), Datagram>,
    random: SplitMix64,
    /// What a failure says about this pair.
    pub name: String,
}

#[derive(Clone, Copy)]
pub struct Path {
    pub lost_percent: u64,
    pub repeated_percent: u64,
    pub delay: Duration,
    pub jitter: Duration,
    pub mtu: usize,
    /// Whether it drops every packet that routers could mark.
    pub drops_markable: bool,
    /// What routers make of a packet's mark.
    pub mark: fn(Option<EcnCodepoint>) -> Option<EcnCodepoint>,
}

pub const CALM: Path = Path {
    lost_percent: 0,
    repeated_percent: 0,
    delay: Duration::from_micros(200),
    jitter: Duration::ZERO,
    mtu: 1_472,
    drops_markable: false,
    mark: |mark| mark,
};

struct Datagram {
    from: SocketAddr,
    to: SocketAddr,
    mark: Option<EcnCodepoint>,
    bytes: BytesMut,
}

pub struct End {
    pub address: SocketAddr,
    pub is_connected: bool,
    pub lost: Option<ConnectionError>,
    endpoint: quinn_proto::Endpoint,
    settings: Option<Settings>,
    ours: Option<Connection>,
    quinn: Option<quinn_proto::Connection>,
}

/// Every third seed has the standard cipher.
pub fn cipher_of(seed: u64) -> Cipher {
    [Cipher::Aegis, Cipher::Aegis, Cipher::AesGcm][seed as usize % 3]
}

impl Pair {
    /// Two replicas, of which one has just begun to call.
    pub fn new([caller, called]: [Make; 2], seed: u64, path: Path) -> Pair {
        let (now, identity) = (
            Instant::now(),
            &IDENTITY.clone().with_cipher(cipher_of(seed)),
        );
        let (discovery, calling) = (Discovery::search(MTU_MAX), (Role::Peer, Version::NEWEST));
        let (version, counters) = (Version::NEWEST, Arc::default());
        let mut accepting = match called {
            Make::Ours => endpoint::accepting_config(identity, version, &counters).unwrap(),
            Make::Quinn => {
                endpoint::server_config(identity, (version, MTU_MAX), &counters).unwrap()
            }
        };
        let mut dialling = match caller {
            Make::Ours => endpoint::dialling_config(identity, calling).unwrap(),
            Make::Quinn => endpoint::client_config(identity, calling, MTU_MAX).unwrap(),
        };
        let mut ends = [(caller, 1), (called, 2)].map(|(make, host)| End::new(make, host, seed));
        if called == Make::Ours {
            let (transport, settings) = endpoint::for_caller(discovery, 0);
            accepting.transport_config(transport);
            ends[CALLED].settings = Some(settings);
        }
        if caller == Make::Ours {
            let (transport, settings) = endpoint::for_link(discovery);
            dialling.transport_config(transport);
            ends[CALLER].settings = Some(settings);
        }
        (ends[CALLED].endpoint).set_server_config(Some(Arc::new(accepting)));
        let (to, name) = (ends[CALLED].address, replica_name(CLUSTER, REPLICA));
        let begun = ends[CALLER].endpoint.connect(now, dialling, to, &name);
        ends[CALLER].adopt(now, begun.unwrap().1);
        Pair {
            ends,
            path,
            now,
            sent: Vec::new(),
            under_way: BTreeMap::new(),
            random: SplitMix64::new(seed),
            name: format!("seed {seed}, {caller:?} calls {called:?}"),
        }
    }

    /// The same when both have the streams and windows of a link, and have come to rest.
    pub fn linked(makes: [Make; 2], seed: u64, path: Path) -> Pair {
        let mut pair = Pair::new(makes, seed, path);
        pair.run_until(|pair| pair.ends.iter().all(|end| end.is_connected));
        pair.ends[CALLED].open_to_peer();
        pair.run(Duration::from_secs(2));
        pair
    }

    pub fn run(&mut self, duration: Duration) {
        let until = self.now + duration;
        while self.now < until {
            self.step(until);
        }
    }

    pub fn run_until(&mut self, mut is_done: impl FnMut(&mut Pair) -> bool) {
        let until = self.now + Duration::from_secs(120);
        while !is_done(self) {
            let lost = self.ends.each_ref().map(|end| &end.lost);
            assert!(self.now < until, "{}: stuck, with {lost:?}", self.name);
            self.step(until);
        }
    }

    /// Sends what is due, and goes on to the next thing that happens.
    fn step(&mut self, until: Instant) {
        let mut buffer = Vec::new();
        for at in [CALLER, CALLED] {
            while let Some(train) = self.ends[at].transmit(self.now, &mut buffer) {
                for bytes in buffer.chunks(train.segment_size.unwrap_or(train.size)) {
                    self.carry(self.ends[at].address, &train, bytes);
                }
                buffer.clear();
            }
        }
        let deadlines = self.ends.each_mut().map(End::deadline);
        let arrival = self.under_way.keys().next().map(|(at, _)| *at);
        let next = deadlines.into_iter().flatten().chain(arrival);
        let next = next.fold(until, Instant::min);
        self.now = next.max(self.now + Duration::from_micros(1));
        while let Some(entry) = self.under_way.first_entry()
            && entry.key().0 <= self.now
        {
            let datagram = entry.remove();
            if let Some(end) = self.ends.iter_mut().find(|end| end.address == datagram.to) {
                end.receive(self.now, datagram);
            }
        }
        self.ends.iter_mut().for_each(|end| end.expire(self.now));
    }

    fn carry(&mut self, from: SocketAddr, train: &Transmit, bytes: &[u8]) {
        let (path, to) = (self.path, train.destination);
        self.sent.push((to, bytes.len()));
        let copies = match self.random.below(100) {
            _ if path.drops_markable && train.ecn.is_some() => 0,
            draw if draw < path.lost_percent || bytes.len() > path.mtu => 0,
            draw if draw < path.lost_percent + path.repeated_percent => 2,
            _ => 1,
        };
        for copy in 0..copies {
            let at = self.now + path.delay + path.jitter.mul_f64(self.random.fraction());
            let datagram = Datagram {
                from,
                to,
                mark: (path.mark)(train.ecn),
                bytes: bytes.into(),
            };
            self.under_way
                .insert((at, 2 * self.sent.len() + copy), datagram);
        }
    }

    /// Gives a packet to one end at once, as if it came from this address.
    pub fn inject(&mut self, at: usize, from: SocketAddr, packet: &[u8]) {
        let end = &mut self.ends[at];
        end.ours().receive(self.now, (from, None), packet.into());
        end.expire(self.now);
    }
}

impl End {
    fn new(make: Make, host: u8, seed: u64) -> End {
        let seed = Seed(seed << 8 | u64::from(host));
        let config = Arc::new(endpoint::endpoint_config(None, MTU_MAX, Some(seed)));
        let probes = make == Make::Quinn;
        End {
            address: SocketAddr::from(([10, 0, 0, host], 7_000)),
            is_connected: false,
            lost: None,
            endpoint: quinn_proto::Endpoint::new(config, None, probes, Some(seed.bytes())),
            settings: None,
            ours: None,
            quinn: None,
        }
    }

    fn adopt(&mut self, now: Instant, handshake: quinn_proto::Connection) {
        match self.settings {
            Some(settings) => self.ours = Some(Connection::new(now, handshake, settings)),
            None => self.quinn = Some(handshake),
        }
    }

    pub fn ours(&mut self) -> &mut Connection {
        self.ours.as_mut().expect("it is ours")
    }

    fn receive(
        &mut self,
        now: Instant,
        Datagram {
            from, mark, bytes, ..
        }: Datagram,
    ) {
        let (for_quinn, for_us) = match self.settings {
            Some(_) => split(bytes),
            None => (Some(bytes), None),
        };
        let answer = &mut Vec::new();
        match for_quinn.and_then(|it| self.endpoint.handle(now, from, None, mark, it, answer)) {
            Some(DatagramEvent::NewConnection(caller)) if self.is_connected => {
                self.endpoint.ignore(caller);
            }
            Some(DatagramEvent::NewConnection(caller)) => {
                if let Ok((_, handshake)) = self.endpoint.accept(caller, now, answer, None) {
                    self.adopt(now, handshake);
                }
            }
            Some(DatagramEvent::ConnectionEvent(_, event)) => match &mut self.quinn {
                Some(quinn) => quinn.handle_event(event),
                None => self.ours().receive_handshake(now, event),
            },
            Some(DatagramEvent::Response(_)) | None => {}
        }
        if let (Some(ours), Some(packet)) = (&mut self.ours, for_us) {
            ours.receive(now, (from, mark), packet);
        }
    }

    fn transmit(&mut self, now: Instant, buffer: &mut Vec<u8>) -> Option<Transmit> {
        match &mut self.quinn {
            Some(quinn) => quinn.poll_transmit(now, 7, buffer),
            None => self.ours.as_mut()?.transmit(now, 7, buffer),
        }
    }

    fn deadline(&mut self) -> Option<Instant> {
        match &mut self.quinn {
            Some(quinn) => quinn.poll_timeout(),
            None => self.ours.as_mut().filter(|it| !it.is_over())?.deadline(),
        }
    }

    fn expire(&mut self, now: Instant) {
        if let Some(ours) = &mut self.ours {
            ours.expire(now);
            let news = ours.news();
            self.is_connected |= news.is_connected;
            self.lost = self.lost.take().or(news.lost);
        }
        let Some(quinn) = &mut self.quinn else {
            return;
        };
        quinn.handle_timeout(now);
        while let Some(event) = quinn.poll_endpoint_events() {
            let answer = self.endpoint.handle_event(ConnectionHandle(0), event);
            answer.into_iter().for_each(|it| quinn.handle_event(it));
        }
        while let Some(event) = quinn.poll() {
            match event {
                Event::Connected => self.is_connected = true,
                Event::ConnectionLost { reason } => self.lost = Some(reason),
                _ => {}
            }
        }
    }

    fn open_to_peer(&mut self) {
        let Some(quinn) = &mut self.quinn else {
            return endpoint::open_state_to_peer(self.ours());
        };
        quinn.set_max_concurrent_streams(Dir::Uni, 3_u8.into());
        quinn.set_receive_window(1_000_000_u32.into());
        quinn.set_send_window(1_000_000);
    }

    pub fn open(&mut self, dir: Dir) -> Option<StreamId> {
        match &mut self.quinn {
            Some(quinn) => quinn.streams().open(dir),
            None => self.ours().open(dir),
        }
    }

    pub fn accept(&mut self, dir: Dir) -> Option<StreamId> {
        match &mut self.quinn {
            Some(quinn) => quinn.streams().accept(dir),
            None => self.ours().accept(dir),
        }
    }

    /// Takes from the front of `bytes` what there is room for.
    pub fn write(&mut self, id: StreamId, bytes: &mut Bytes) {
        match &mut self.quinn {
            Some(quinn) => _ = (quinn.send_stream(id)).write_chunks(std::slice::from_mut(bytes)),
            None => _ = self.ours().write(id, bytes),
        }
    }

    /// Appends what has arrived.
    pub fn read(&mut self, id: StreamId, bytes: &mut Vec<u8>) {
        let Some(quinn) = &mut self.quinn else {
            while let Some(chunk) = self.ours().read(id).unwrap() {
                bytes.extend_from_slice(&chunk);
            }
            return;
        };
        let mut stream = quinn.recv_stream(id);
        let mut chunks = stream.read(true).unwrap();
        while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
            bytes.extend_from_slice(&chunk.bytes);
        }
    }

    pub fn renew_keys(&mut self) {
        match &mut self.quinn {
            Some(quinn) => quinn.force_key_update(),
            None => self.ours().established().keys.wear(),
        }
    }

    pub fn close(&mut self, now: Instant, code: u32, reason: &'static str) {
        match &mut self.quinn {
            Some(quinn) => quinn.close(now, code.into(), reason.into()),
            None => self.ours().close(now, code, reason),
        }
    }
}
