//! A network that loses, repeats, delays and swallows datagrams, and replicas that check what arrives.

mod callers;

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{BufMut, Bytes, BytesMut};
use synod_engine::ids::{ClusterId, MachineName, REPLICAS_MAX, ReplicaId};
use synod_engine::random::SplitMix64;
use synod_engine::seams::Arrival;
use synod_engine::wire::{Frame, Lane};

use crate::counters::{Counters, lane_index};
use crate::driver::endpoint::Endpoint;
use crate::driver::received::Received;
use crate::path::Route;
use crate::paths::Paths;
use crate::{
    AuthorityKey, Identity, Limits, MTU_MIN, Resolver, Terms, TransportConfig, make_certificates,
};

const CLUSTER: ClusterId = ClusterId(7);
const PORT: u16 = 7_000;
/// The interval between frames from each replica to each other.
const FRAME_EVERY: Duration = Duration::from_millis(2);
/// More turns without any time passing would go on forever.
const TURNS_AT_ONCE_MAX: u32 = 10_000;
/// The life, the number and the lane of a frame.
const STAMP_BYTES: usize = 17;

/// The path between any two replicas.
pub struct Path {
    pub lost_percent: u64,
    pub repeated_percent: u64,
    pub delay: Duration,
    pub jitter: Duration,
    /// Larger datagrams vanish.
    pub mtu: usize,
}

impl Default for Path {
    fn default() -> Path {
        Path {
            lost_percent: 0,
            repeated_percent: 0,
            delay: Duration::from_micros(50),
            jitter: Duration::ZERO,
            mtu: 1_452,
        }
    }
}

struct Datagram {
    from: SocketAddr,
    to: SocketAddr,
    bytes: Vec<u8>,
}

#[derive(Default)]
struct Replica {
    endpoint: Option<Endpoint>,
    counters: Arc<Counters>,
    life: u64,
    /// The number of frames sent in this life, by peer and lane.
    sent: HashMap<(usize, usize), u64>,
    /// The life and the number of the last frame received, by peer and lane.
    seen: HashMap<(usize, usize), (u64, u64)>,
}

pub struct World {
    pub path: Path,
    /// What the kernel says about the first hop.
    route_to: fn(SocketAddr) -> Option<Route>,
    limits: Limits,
    /// Bytes of packets that are larger than any path carries.
    pub large_bytes: usize,
    directory: tempfile::TempDir,
    replicas: Vec<Replica>,
    datagrams: BTreeMap<(Duration, u64), Datagram>,
    /// Shares of the memory of delivered datagrams, which show whether a replica still holds it.
    buffers: Vec<Bytes>,
    random: SplitMix64,
    seed: u64,
    origin: Instant,
    now: Duration,
    /// The number of datagrams, which orders those that arrive at the same time.
    carried: u64,
    gaps: u64,
    /// The number of frames that have arrived.
    arrived: u64,
}

impl World {
    pub fn new(replicas: usize, seed: u64) -> World {
        World::with(replicas, seed, |_| None, Limits::default())
    }

    pub fn with(
        replicas: usize,
        seed: u64,
        route_to: fn(SocketAddr) -> Option<Route>,
        limits: Limits,
    ) -> World {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let ids: Vec<ReplicaId> = (0..replicas).map(id).collect();
        make_certificates(directory.path(), CLUSTER, &ids, AuthorityKey::Kept)
            .expect("certificates");
        let mut world = World {
            path: Path::default(),
            route_to,
            limits,
            large_bytes: 0,
            directory,
            replicas: Vec::new(),
            datagrams: BTreeMap::new(),
            buffers: Vec::new(),
            random: SplitMix64::new(!seed),
            seed,
            origin: Instant::now(),
            now: Duration::ZERO,
            carried: 0,
            gaps: 0,
            arrived: 0,
        };
        world.replicas.resize_with(replicas, Replica::default);
        for at in 0..replicas {
            world.start(at);
        }
        world
    }

    /// The process dies without a word.
    pub fn stop(&mut self, at: usize) {
        self.replicas[at].endpoint = None;
    }

    /// One replica revokes the certificate of another one.
    pub fn revoke(&mut self, at: usize, whom: usize) {
        let list = self.directory.path().join("revoked.txt");
        std::fs::write(&list, self.identity(whom).fingerprint().to_string()).expect("written");
        let revoked = crate::Revoked::read(&list).expect("a list");
        self.endpoint(at).revoke(revoked);
    }

    fn identity(&self, at: usize) -> Identity {
        let directory = self.directory.path();
        let file = |end| directory.join(format!("replica-{}.{end}", at + 1));
        Identity::load(&directory.join("ca.pem"), &file("pem"), &file("key")).expect("an identity")
    }

    pub fn start(&mut self, at: usize) {
        self.start_with(at, |_| {});
    }

    pub fn start_with(&mut self, at: usize, change: impl FnOnce(&mut TransportConfig)) {
        let peers = (0..self.replicas.len()).filter(|peer| *peer != at);
        let mut config = TransportConfig {
            cluster: CLUSTER,
            replica: id(at),
            founders: REPLICAS_MAX,
            machine: MachineName::NONE,
            listen: address(at),
            peers: peers.map(|at| (id(at), address(at).into())).collect(),
            resolver: Resolver::default(),
            identity: self.identity(at),
            mtu_max: 65_000,
            limits: self.limits.clone(),
            terms: Terms::default(),
            seed: self.seed,
        };
        change(&mut config);
        let now = self.origin + self.now;
        let replica = &mut self.replicas[at];
        let paths = Paths::new(config.mtu_max, Arc::default(), self.route_to);
        let endpoint = Endpoint::new(&config, &replica.counters, (paths, false, None), now);
        replica.endpoint = Some(endpoint.expect("it starts"));
        replica.life += 1;
        replica.sent.clear();
    }

    /// Lets time pass. With `loaded`, every replica sends frames to every other one.
    pub fn run(&mut self, duration: Duration, loaded: bool) {
        let until = self.now + duration;
        let mut next_frames = self.now;
        let mut turns_at_once = 0;
        loop {
            let deadlines = self.replicas.iter_mut().filter_map(|replica| {
                let endpoint = replica.endpoint.as_mut()?;
                let deadline = endpoint.deadline().map(|at| at - self.origin);
                let busy = endpoint.has_input() || endpoint.has_output();
                let busy = busy.then_some(self.now);
                [deadline, busy].into_iter().flatten().min()
            });
            let arrival = self.datagrams.keys().next().map(|(at, _)| *at);
            let load = loaded.then_some(next_frames);
            let next = deadlines.chain(arrival).chain(load).min();
            let Some(next) = next.map(|at| at.max(self.now)).filter(|at| *at <= until) else {
                self.now = until;
                return;
            };
            turns_at_once = if next == self.now {
                turns_at_once + 1
            } else {
                0
            };
            assert!(
                turns_at_once < TURNS_AT_ONCE_MAX,
                "seed {}: no end",
                self.seed
            );
            self.now = next;
            if loaded && next_frames <= self.now {
                next_frames = self.now + FRAME_EVERY;
                self.send_frames();
            }
            self.deliver();
            for at in 0..self.replicas.len() {
                self.turn(at);
            }
        }
    }

    fn deliver(&mut self) {
        let now = self.origin + self.now;
        self.buffers.retain(|buffer| !buffer.is_unique());
        while let Some(entry) = self.datagrams.first_entry() {
            if entry.key().0 > self.now {
                return;
            }
            let datagram = entry.remove();
            let to = (0..self.replicas.len()).find(|at| address(*at) == datagram.to);
            let Some(endpoint) = to.and_then(|at| self.replicas[at].endpoint.as_mut()) else {
                continue;
            };
            let mut bytes = BytesMut::from(&datagram.bytes[..]);
            self.buffers.push(bytes.split_to(0).freeze());
            endpoint.begin(now);
            endpoint.receive(Received {
                from: datagram.from,
                to: None,
                ecn: None,
                datagram_bytes: datagram.bytes.len(),
                bytes,
            });
        }
    }

    fn turn(&mut self, at: usize) {
        let Some(mut endpoint) = self.replicas[at].endpoint.take() else {
            return;
        };
        endpoint.begin(self.origin + self.now);
        endpoint.process();
        let mut arrivals = Vec::new();
        endpoint.drain(&mut arrivals);
        for arrival in arrivals {
            match arrival {
                Arrival::Peer { from, frame } => self.check(at, usize::from(from.0) - 1, &frame),
                Arrival::LinkReady { .. } => {}
                other => panic!("seed {}: {other:?}", self.seed),
            }
        }
        endpoint.answer_callers();
        let mut buffer = Vec::new();
        while let Some(transmit) = endpoint.transmit(&mut buffer) {
            let bytes = transmit.segment_size.unwrap_or(transmit.size);
            for datagram in buffer[..transmit.size].chunks(bytes) {
                self.carry(address(at), transmit.destination, datagram);
            }
        }
        self.replicas[at].endpoint = Some(endpoint);
    }

    fn carry(&mut self, from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        let copies = match self.random.below(100) {
            draw if draw < self.path.lost_percent => 0,
            draw if draw < self.path.lost_percent + self.path.repeated_percent => 2,
            _ => 1,
        };
        if bytes.len() > usize::from(MTU_MIN) {
            self.large_bytes += bytes.len();
        }
        if bytes.len() > self.path.mtu {
            return;
        }
        for _ in 0..copies {
            let jitter = self.path.jitter.mul_f64(self.random.fraction());
            let datagram = Datagram {
                from,
                to,
                bytes: bytes.to_vec(),
            };
            self.carried += 1;
            let arrives = self.now + self.path.delay + jitter;
            self.datagrams.insert((arrives, self.carried), datagram);
        }
    }

    fn send_frames(&mut self) {
        for from in 0..self.replicas.len() {
            for to in (0..self.replicas.len()).filter(|to| *to != from) {
                let lane = Lane::ALL[self.random.below(3) as usize];
                let length = match lane {
                    Lane::Control => self.random.below(200),
                    Lane::Data | Lane::Bulk => 1 << self.random.below(15),
                };
                self.send_frame(from, to, lane, length as usize);
            }
        }
    }

    pub fn send_frame(&mut self, from: usize, to: usize, lane: Lane, length: usize) {
        let replica = &mut self.replicas[from];
        let Some(endpoint) = &mut replica.endpoint else {
            return;
        };
        let number = replica.sent.entry((to, lane_index(lane))).or_default();
        *number += 1;
        let mut head = BytesMut::new();
        head.put_u32_le((STAMP_BYTES + length) as u32);
        head.put_u64_le(replica.life);
        head.put_u64_le(*number);
        head.put_u8(lane_index(lane) as u8);
        let frame = Frame {
            head: head.freeze(),
            body: Bytes::from(vec![*number as u8; length]),
        };
        endpoint.begin(self.origin + self.now);
        endpoint.send(id(to), lane, &frame);
    }

    /// How many frames `at` has received from another replica on one lane.
    pub fn received(&self, at: usize, from: usize, lane: Lane) -> u64 {
        let last = self.replicas[at].seen.get(&(from, lane_index(lane)));
        last.map_or(0, |(_, number)| *number)
    }

    /// Within a life of the sender, numbers grow. One is left out only where a link was replaced.
    fn check(&mut self, at: usize, from: usize, frame: &Bytes) {
        let number_at = |at: usize| frame[at..at + 8].try_into().expect("eight bytes");
        let life = u64::from_le_bytes(number_at(0));
        let number = u64::from_le_bytes(number_at(8));
        let lane = usize::from(frame[16]);
        let (seed, body) = (self.seed, &frame[STAMP_BYTES..]);
        let is_whole = body.iter().all(|byte| *byte == number as u8);
        assert!(is_whole, "seed {seed}: frame {number} is damaged");
        let last = self.replicas[at].seen.insert((from, lane), (life, number));
        let last = last.unwrap_or_default();
        assert!(
            last < (life, number),
            "seed {seed}: {last:?}, then {life}, {number}"
        );
        if last.0 == life && last.1 + 1 != number {
            self.gaps += 1;
        }
        self.arrived += 1;
    }

    /// Lets time pass in which nobody does anything.
    pub fn wait(&mut self, duration: Duration) {
        self.now += duration;
        self.deliver();
    }

    /// A replica at the beginning of a turn.
    pub fn endpoint(&mut self, at: usize) -> &mut Endpoint {
        let endpoint = self.replicas[at].endpoint.as_mut().expect("it runs");
        endpoint.begin(self.origin + self.now);
        endpoint
    }

    pub fn connections(&self, at: usize) -> usize {
        let endpoint = self.replicas[at].endpoint.as_ref().expect("it runs");
        endpoint.connections_len()
    }

    pub fn mtu(&self, at: usize, peer: usize) -> usize {
        let endpoint = self.replicas[at].endpoint.as_ref().expect("it runs");
        endpoint.mtu(id(peer)).expect("a link")
    }

    /// How long a replica may sleep.
    pub fn sleep(&mut self, at: usize) -> Duration {
        let endpoint = self.replicas[at].endpoint.as_mut().expect("it runs");
        endpoint.deadline().expect("a link") - (self.origin + self.now)
    }

    /// The number of datagrams so far.
    pub fn carried(&self) -> u64 {
        self.carried
    }

    pub fn gaps(&self) -> u64 {
        self.gaps
    }

    pub fn arrived(&self) -> u64 {
        self.arrived
    }

    pub fn sum(&self, counter: impl Fn(&Counters) -> u64) -> u64 {
        let replicas = self.replicas.iter();
        replicas.map(|replica| counter(&replica.counters)).sum()
    }

    pub fn expect_links(&self) {
        for (at, replica) in self.replicas.iter().enumerate() {
            let up = replica.endpoint.as_ref().map(Endpoint::links_up);
            let all = self.replicas.len() - 1;
            assert_eq!(up, Some(all), "seed {}: replica {}", self.seed, at + 1);
        }
    }

    /// Everything sent in the current lives has arrived, but for what was lost with a link.
    pub fn expect_all_arrived(&self) {
        for (from, replica) in self.replicas.iter().enumerate() {
            for ((to, lane), number) in &replica.sent {
                let seen = self.replicas[*to].seen.get(&(from, *lane)).copied();
                let expected = Some((replica.life, *number));
                assert_eq!(
                    seen, expected,
                    "seed {}: {from} to {to}, lane {lane}",
                    self.seed
                );
            }
        }
    }

    /// Frames sent now arrive soon, and gaps are explained by replaced links.
    pub fn expect_frames_get_through(&mut self) {
        for from in 0..self.replicas.len() {
            for to in (0..self.replicas.len()).filter(|to| *to != from) {
                for lane in Lane::ALL {
                    self.send_frame(from, to, lane, 20_000);
                }
            }
        }
        self.run(Duration::from_millis(500), false);
        self.expect_all_arrived();
        let links = self.sum(|counters| counters.link_reconnects.get()) + 1;
        let gaps_max = links * Lane::ALL.len() as u64;
        assert!(
            self.gaps <= gaps_max,
            "seed {}: {} gaps",
            self.seed,
            self.gaps
        );
        let full = self.sum(|counters| counters.link_full_frames.get());
        assert_eq!(full, 0, "seed {}", self.seed);
    }

    /// Nothing remains of connections that have ended, or of datagrams that have been read.
    pub fn expect_little_is_kept(&self) {
        let is_free = self.buffers.iter().all(Bytes::is_unique);
        assert!(is_free, "seed {}: a datagram is kept", self.seed);
        for at in 0..self.replicas.len() {
            let connections = self.connections(at);
            let links = self.replicas.len() - 1;
            assert_eq!(connections, links, "seed {}: replica {}", self.seed, at + 1);
        }
    }
}

fn id(at: usize) -> ReplicaId {
    ReplicaId(at as u8 + 1)
}

pub fn address(at: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, at as u8 + 1], PORT))
}
