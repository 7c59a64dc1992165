//! Many clients that return at once, on a network without sockets and a clock.

mod absence;
mod crowd;
mod greedy;
mod heavy;
mod idle;
mod restless;
pub(super) mod searching;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_engine::ids::{ClientId, ClusterId, MachineName, REPLICAS_MAX, ReplicaId, ReplicaSet};
use synod_engine::seams::Arrival;
use synod_engine::wire::client::{ReadMode, ReplicaStatus, ServerMessage};
use tokio::sync::oneshot::error::TryRecvError;

use super::ClientConfig;
use super::detached::DetachedClients;
use super::search::Search;
use super::shared::Shared;
use crate::counters::Counters;
use crate::driver::endpoint::Endpoint;
use crate::driver::received::Received;
use crate::driver::streams::OutStream;
use crate::driver::trains::Trains;
use crate::paths::Paths;
use crate::terms::Terms;
use crate::{
    AuthorityKey, Identity, Limits, MTU_MIN, Resolver, TransportConfig, make_certificates,
};

const CLUSTER: ClusterId = ClusterId(7);
const REPLICA: ReplicaId = ReplicaId(1);
/// How long a replica is usually busy with the beginning of a handshake, and with a turn without one.
const HANDSHAKE: Duration = Duration::from_millis(1);
const TURN: Duration = Duration::from_micros(20);

fn address(host: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, host], 7_000))
}

fn search() -> Search {
    Search::new(ReplicaSet::one(REPLICA), 1)
}

/// Of a replica and of a client.
fn identities() -> [Identity; 2] {
    let directory = tempfile::tempdir().expect("a temporary directory");
    make_certificates(directory.path(), CLUSTER, &[REPLICA], AuthorityKey::Kept)
        .expect("certificates");
    ["replica-1", "client"].map(|who| {
        let file = |name: String| directory.path().join(name);
        let (leaf, key) = (file(format!("{who}.pem")), file(format!("{who}.key")));
        Identity::load(&file("ca.pem".to_owned()), &leaf, &key).expect("an identity")
    })
}

fn calling(identity: Identity, mtu_max: u16) -> ClientConfig {
    ClientConfig {
        cluster: CLUSTER,
        replicas: vec![(REPLICA, address(1).into())],
        resolver: Resolver::default(),
        identity,
        deadline: Duration::from_secs(60),
        reads: ReadMode::default(),
        outstanding_max: 1,
        request_bytes_max: super::REQUEST_BYTES_MAX,
        mtu_max,
        seed: 1,
    }
}

fn started(config: &TransportConfig, counters: &Arc<Counters>, now: Instant) -> Endpoint {
    let paths = Paths::new(config.mtu_max, Arc::default(), |_| None);
    Endpoint::new(config, counters, (paths, false, None), now).expect("it starts")
}

/// One replica and the clients of one host.
struct World {
    replica: Endpoint,
    config: TransportConfig,
    counters: Arc<Counters>,
    /// How long a packet takes.
    delay: Duration,
    /// Until when the replica is busy.
    busy_until: Duration,
    clients: DetachedClients,
    calling: ClientConfig,
    /// The datagrams that the replica has sent to other hosts.
    elsewhere: Vec<Vec<u8>>,
    /// By time and number: whether it is for the replica, and its contents.
    datagrams: BTreeMap<(Duration, u64), (bool, Vec<u8>)>,
    carried: u64,
    origin: Instant,
    now: Duration,
    /// How often the replica sent something.
    sends: u64,
    /// Whom it has answered last.
    answered: Option<ClientId>,
    /// A client that asks something twenty times a second, and when it does so next.
    regular: Option<(usize, Duration)>,
}

impl World {
    /// All clients call at the same moment.
    fn new(clients: usize, delay: Duration) -> World {
        World::with_mtu(clients, delay, MTU_MIN)
    }

    fn with_mtu(clients: usize, delay: Duration, mtu_max: u16) -> World {
        let [replica, client] = identities();
        let (origin, counters) = (Instant::now(), Arc::default());
        let config = TransportConfig {
            cluster: CLUSTER,
            replica: REPLICA,
            founders: REPLICAS_MAX,
            machine: MachineName::NONE,
            listen: address(1),
            peers: Vec::new(),
            resolver: Resolver::default(),
            identity: replica,
            mtu_max,
            limits: Limits::default(),
            terms: Terms::default(),
            seed: 1,
        };
        let calling = calling(client, mtu_max);
        World {
            replica: started(&config, &counters, origin),
            config,
            counters,
            delay,
            busy_until: Duration::ZERO,
            clients: DetachedClients::new(&calling, clients, origin).expect("TLS"),
            calling,
            elsewhere: Vec::new(),
            datagrams: BTreeMap::new(),
            carried: 0,
            origin,
            now: Duration::ZERO,
            sends: 0,
            answered: None,
            regular: None,
        }
    }

    /// Lets time pass until `count` clients are connected, and returns how long that took.
    fn until_connected(&mut self, count: usize) -> Duration {
        self.run_until(|world| world.clients.connected() >= count);
        self.now
    }

    fn run_until(&mut self, mut is_over: impl FnMut(&mut World) -> bool) {
        while !is_over(self) {
            assert!(self.now < Duration::from_secs(120), "it takes forever");
            self.turn_of_clients();
            if self.busy_until <= self.now {
                self.turn_of_replica();
            }
            self.now = self.next().max(self.now + Duration::from_nanos(1));
        }
    }

    fn next(&mut self) -> Duration {
        let since = |at: Instant| at.saturating_duration_since(self.origin);
        let has_more = self.replica.has_input() || self.replica.has_output();
        let for_replica = |((at, _), (is_for_it, _)): (&(Duration, u64), &(bool, Vec<u8>))| {
            is_for_it.then_some(*at)
        };
        let replica = [
            self.datagrams.iter().find_map(for_replica),
            self.replica.deadline().map(since),
            has_more.then_some(self.now),
        ];
        let replica = replica.into_iter().flatten().min();
        let clients = [
            Some(since(self.clients.deadline())),
            self.regular.map(|(_, due)| due),
            self.datagrams
                .iter()
                .find_map(|((at, _), (is_for_replica, _))| (!is_for_replica).then_some(*at)),
        ];
        let all = clients.into_iter().flatten();
        let all = all.chain(replica.map(|at| at.max(self.busy_until)));
        all.min().expect("somebody waits for something")
    }

    /// The datagrams that have arrived.
    fn arrived(&mut self, for_replica: bool) -> Vec<Received> {
        let due = self.datagrams.iter();
        let due = due.filter(|((at, _), (is_for, _))| *at <= self.now && *is_for == for_replica);
        let due: Vec<(Duration, u64)> = due.map(|(key, _)| *key).collect();
        due.iter()
            .map(|key| {
                let (_, bytes) = self.datagrams.remove(key).expect("just seen");
                Received {
                    from: address(if for_replica { 2 } else { 1 }),
                    to: None,
                    ecn: None,
                    datagram_bytes: bytes.len(),
                    bytes: bytes[..].into(),
                }
            })
            .collect()
    }

    fn turn_of_clients(&mut self) {
        if let Some((at, _)) = self.regular.filter(|(_, due)| *due <= self.now) {
            (self.clients.clients(at)).change(|core| core.ask_status(REPLICA));
            self.regular = Some((at, self.now + Duration::from_millis(50)));
        }
        let now = self.origin + self.now;
        for received in self.arrived(false) {
            self.clients.receive(now, received.from, &received.bytes);
        }
        let mut sent = Vec::new();
        self.clients
            .turn(now, |_, datagram| sent.push(datagram.to_vec()));
        for datagram in sent {
            self.carry(true, self.now, None, &datagram);
        }
    }

    fn turn_of_replica(&mut self) {
        self.replica.begin(self.origin + self.now);
        for received in self.arrived(true) {
            self.replica.receive(received);
        }
        self.replica.process();
        let mut arrivals = Vec::new();
        self.replica.drain(&mut arrivals);
        let status = ServerMessage::StatusReply(ReplicaStatus::default()).encode();
        for arrival in arrivals {
            if let Arrival::Client { client, .. } = arrival {
                self.replica.reply(client, &status);
                self.answered = Some(client);
            }
        }
        self.busy_until = self.now + TURN;
        self.send_all();
        let before = self.counters.handshakes_begun.get();
        self.replica.answer_callers();
        if self.counters.handshakes_begun.get() > before {
            self.busy_until += HANDSHAKE;
        }
        self.send_all();
    }

    /// Sends what the replica has to say when it has done all that it is busy with.
    fn send_all(&mut self) {
        let mut trains = Trains::default();
        loop {
            let mut buffer = trains.buffer();
            let transmit = self.replica.transmit(&mut buffer);
            let has_ended = transmit.is_none();
            let leaves = transmit.is_some_and(|transmit| trains.add(transmit, buffer, 64));
            if leaves || has_ended {
                self.sends += u64::from(!trains.first().is_empty());
                for train in trains.first() {
                    let bytes = &train.contents[..train.transmit.size];
                    let segment = train.transmit.segment_size;
                    if train.transmit.destination == address(2) {
                        self.carry(false, self.busy_until, segment, bytes);
                    } else {
                        let datagrams = bytes.chunks(segment.unwrap_or(bytes.len()));
                        self.elsewhere.extend(datagrams.map(<[u8]>::to_vec));
                    }
                }
                trains.remove(trains.first().len());
            }
            if has_ended {
                return;
            }
        }
    }

    fn carry(&mut self, for_replica: bool, sent: Duration, segment: Option<usize>, bytes: &[u8]) {
        for datagram in bytes.chunks(segment.unwrap_or(bytes.len())) {
            self.carried += 1;
            let key = (sent + self.delay, self.carried);
            self.datagrams.insert(key, (for_replica, datagram.to_vec()));
        }
    }
}

/// A lone request and its answer take two packets, whose acknowledgements travel with the next ones. The answers to all
/// clients leave together.
#[test]
fn lone_requests_take_two_packets_and_few_system_calls() {
    const REQUESTS: u64 = 50;
    let mut world = World::new(64, Duration::from_micros(50));
    world.until_connected(64);
    let mut requests = 0;
    let (mut carried, mut sends) = (0, 0);
    for nth in 0..2 * REQUESTS {
        if nth == REQUESTS {
            // The first ones still wait for acknowledgements of the handshake.
            (carried, sends) = (world.carried, world.sends);
        }
        let asking = (0..64).map(|at| {
            let clients = world.clients.clients(at);
            let asked = clients.change(|core| core.ask_status(REPLICA));
            asked.expect("it is connected")
        });
        let mut asking: Vec<_> = asking.collect();
        requests += u64::from(nth >= REQUESTS) * asking.len() as u64;
        world.run_until(|_| {
            asking.retain_mut(|answer| answer.try_recv().is_err());
            asking.is_empty()
        });
    }
    let (carried, sends) = (world.carried - carried, world.sends - sends);
    assert!(
        10 * carried <= 23 * requests,
        "{carried} packets for {requests} requests"
    );
    assert!(
        8 * sends <= requests,
        "{sends} system calls for {requests} answers"
    );
}

const CLIENTS: usize = 300;

#[test]
fn clients_that_return_at_once_are_let_in_one_after_the_other() {
    let mut world = World::new(CLIENTS, Duration::from_micros(50));
    let took = world.until_connected(CLIENTS);
    // None of them waited for the time to send its first packet again, and no work was thrown away.
    assert!(took < 2 * HANDSHAKE * CLIENTS as u32, "{took:?}");
    assert_eq!(world.counters.handshakes_ignored.get(), 0);
    assert_eq!(world.counters.handshake_failures.get(), 0);
}

/// On a long path, each of them takes a place for so long that the others have to wait.
#[test]
fn clients_wait_for_a_place_and_are_not_sent_away() {
    let mut world = World::new(CLIENTS, Duration::from_millis(20));
    world.until_connected(CLIENTS);
    assert!(world.counters.handshakes_waited.get() > 0);
    assert_eq!(world.counters.handshakes_ignored.get(), 0);
    assert_eq!(world.counters.handshake_failures.get(), 0);
}

#[test]
fn a_status_is_requested_again_when_a_connection_is_replaced() {
    let clients = Arc::new(Shared::new(search(), Arc::default()));
    let stream = || {
        let id = quinn_proto::StreamId::new(quinn_proto::Side::Client, quinn_proto::Dir::Bi, 0);
        OutStream::new(id, 1_000, None)
    };
    clients.connected(REPLICA, 1, stream());
    let first = clients.lock().ask_status(REPLICA);
    let mut first = first.expect("it is connected");
    assert!(
        first
            .try_recv()
            .is_err_and(|state| state == TryRecvError::Empty)
    );
    // The process has ended, which was noticed only after the request. Its successor knows nothing of it.
    clients.connected(REPLICA, 2, stream());
    assert!(
        first
            .try_recv()
            .is_err_and(|state| state == TryRecvError::Closed)
    );
    let _again = clients.lock().ask_status(REPLICA).expect("it is connected");
    let mut core = clients.lock();
    let (_, out) = core.replica(REPLICA).up.as_ref().expect("it is connected");
    assert!(out.bytes() > 0, "the successor is asked");
}

/// All connections read into the same buffers.
#[test]
fn what_precedes_a_malformed_frame_reaches_no_other_client() {
    let mut world = World::new(2, Duration::from_micros(50));
    world.until_connected(2);
    let is_leading = |world: &mut World, at| {
        let clients = world.clients.clients(at);
        let asked = clients.change(|core| core.ask_status(REPLICA));
        let mut asked = asked.expect("it is connected");
        world.run_until(|_| !asked.is_empty());
        asked.try_recv().expect("it has come").leading
    };
    assert!(!is_leading(&mut world, 0));
    let first = world.answered.expect("it has asked");
    let status = ServerMessage::StatusReply(ReplicaStatus {
        leading: true,
        ..ReplicaStatus::default()
    });
    world.replica.reply(first, &status.encode());
    world.replica.reply(first, &vec![1, 0, 0, 0, 0xff].into());
    world.run_until(|world| world.clients.connected() == 1);
    assert!(!is_leading(&mut world, 1));
}
