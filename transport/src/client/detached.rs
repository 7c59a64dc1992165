//! The connections of clients without sockets, tasks and a clock, so that a simulation can let any number of them call a
//! replica at once.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use synod_engine::ids::ReplicaId;
use tokio::sync::mpsc;

use super::ClientConfig;
use super::connections::local;
use super::dialling::Dialling;
use super::lines::Lines;
use super::orders::{Callee, Calling, Orders, Waiting};
use super::persistence::Persistence;
use super::refusal::Refusal;
use super::search::Search;
use super::shared::Shared;
use crate::TransportError;
use crate::driver::received::Received;
use crate::handshake::HandshakeError;
use crate::paths::Paths;
use crate::seeded::{Seed, repeating};

/// The interval between looks at what has become of the calls.
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// Clients of one machine. Each wants a connection of its own to the same replica, and calls it until it has one.
pub struct DetachedClients {
    lines: Lines,
    orders: Arc<Orders>,
    /// The orders of this turn.
    taken: Waiting,
    callers: Vec<Caller>,
    whom: Whom,
    /// When to look at the calls again.
    look_at: Instant,
    buffer: Vec<u8>,
}

/// What all of them call.
struct Whom {
    replica: ReplicaId,
    address: SocketAddr,
    dialling: Dialling,
    config: ClientConfig,
}

struct Caller {
    clients: Arc<Shared>,
    persistence: Persistence,
    stage: Stage,
}

enum Stage {
    Calling(Calling),
    Connected(Calling),
    Resting { until: Instant },
}

impl DetachedClients {
    /// `count` clients that call the first replica of the configuration at the same moment. QUIC's randomness comes from its
    /// seed.
    ///
    /// # Panics
    /// If the address of that replica is a host name.
    pub fn new(
        config: &ClientConfig,
        count: usize,
        now: Instant,
    ) -> Result<DetachedClients, TransportError> {
        let (replica, address) = &config.replicas[0];
        let seed = Seed(config.seed);
        let mut dialling = Dialling::new(&repeating(&config.identity))?;
        seed.apply_to_calls(&mut dialling.handshake);
        let whom = Whom {
            replica: *replica,
            address: address.socket().expect("nobody looks names up here"),
            dialling,
            config: config.clone(),
        };
        let orders = Arc::new(Orders::default());
        let callers = (0..count as u64).map(|nth| Caller::new(&whom, &orders, nth));
        // There is no kernel that knows a route.
        let paths = Paths::new(config.mtu_max, Arc::default(), |_| None);
        Ok(DetachedClients {
            callers: callers.collect(),
            lines: Lines::new((paths, false, Some(seed)), config.mtu_max, now),
            orders,
            taken: Waiting::default(),
            whom,
            look_at: now,
            buffer: Vec::new(),
        })
    }

    /// The number of clients that have a connection.
    pub fn connected(&self) -> usize {
        let all = self.callers.iter();
        all.filter(|caller| matches!(caller.stage, Stage::Connected(_)))
            .count()
    }

    /// Takes in a datagram. [`DetachedClients::turn`] does what follows from it.
    pub fn receive(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) {
        self.lines.begin(now);
        let received = Received {
            from,
            to: None,
            ecn: None,
            datagram_bytes: datagram.len(),
            bytes: BytesMut::from(datagram),
        };
        self.lines.receive(0, received);
    }

    /// Does everything that is due, and gives each datagram with its destination to `transmit`.
    pub fn turn(&mut self, now: Instant, mut transmit: impl FnMut(SocketAddr, &[u8])) {
        self.lines.begin(now);
        if self.look_at <= now {
            self.look_at = now + LOOK_EVERY;
            for caller in &mut self.callers {
                caller.persist(&self.whom, &self.orders, now);
            }
        }
        self.orders.take(&mut self.taken);
        for call in self.taken.calls.drain(..) {
            self.lines.call(call, 0);
        }
        for call in self.taken.hang_ups.drain(..) {
            self.lines.hang_up(call);
        }
        for clients in self.taken.clients.drain(..) {
            self.lines.attend(&clients);
        }
        self.lines.process();
        while let Some((_, train)) = self.lines.transmit(&mut self.buffer) {
            let datagram_bytes = train.segment_size.unwrap_or(train.size);
            for datagram in self.buffer[..train.size].chunks(datagram_bytes) {
                transmit(train.destination, datagram);
            }
        }
    }

    /// When the next turn is due, even if nothing arrives.
    pub fn deadline(&self) -> Instant {
        let deadline = self.lines.deadline();
        deadline.map_or(self.look_at, |deadline| deadline.min(self.look_at))
    }

    /// What this client shares with its connections.
    #[cfg(test)]
    pub fn clients(&self, at: usize) -> &Arc<Shared> {
        &self.callers[at].clients
    }

    /// If this client has a connection, it hangs up and calls again.
    #[cfg(test)]
    pub fn call_again(&mut self, at: usize) {
        let caller = &mut self.callers[at];
        if matches!(caller.stage, Stage::Connected(_)) {
            let calling = self
                .whom
                .call(&caller.clients, &self.orders, &caller.persistence);
            // The former connection ends when it is dropped.
            caller.stage = Stage::Calling(calling);
        }
    }
}

#[cfg(test)]
impl DetachedClients {
    /// Whether the last call of this client has succeeded.
    pub fn is_connected(&self, at: usize) -> bool {
        matches!(self.callers[at].stage, Stage::Connected(_))
    }

    /// This client gives its call up, and the driving task has not heard of that yet.
    pub fn give_up(&mut self, at: usize, until: Instant) {
        self.callers[at].stage = Stage::Resting { until };
        self.orders.take(&mut Waiting::default());
    }

    /// The first client calls another replica, for as long as what this returns lasts.
    pub fn call_other(&mut self, other: ReplicaId) -> Calling {
        let (first, usual) = (
            &self.callers[0],
            std::mem::replace(&mut self.whom.replica, other),
        );
        let calling = self
            .whom
            .call(&first.clients, &self.orders, &first.persistence);
        self.whom.replica = usual;
        calling
    }

    /// This client calls once more. Its former connection lasts as long as what this returns.
    pub fn call_beside(&mut self, at: usize) -> Calling {
        let caller = &mut self.callers[at];
        let calling = self
            .whom
            .call(&caller.clients, &self.orders, &caller.persistence);
        match std::mem::replace(&mut caller.stage, Stage::Calling(calling)) {
            Stage::Connected(former) => former,
            Stage::Calling(_) | Stage::Resting { .. } => panic!("it is not connected"),
        }
    }
}

impl Caller {
    fn new(whom: &Whom, orders: &Arc<Orders>, nth: u64) -> Caller {
        let search = Search::new([whom.replica].into_iter().collect(), 0);
        let clients = Arc::new(Shared::new(search, Arc::clone(orders)));
        let persistence = Persistence::new(whom.config.seed.wrapping_add(nth));
        let stage = Stage::Calling(whom.call(&clients, orders, &persistence));
        Caller {
            clients,
            persistence,
            stage,
        }
    }

    /// Calls again after a pause, as the task of a connection does.
    fn persist(&mut self, whom: &Whom, orders: &Arc<Orders>, now: Instant) {
        self.stage = match std::mem::replace(&mut self.stage, Stage::Resting { until: now }) {
            Stage::Calling(mut calling) => match calling.look() {
                None => Stage::Calling(calling),
                Some(Ok(())) => {
                    self.persistence.note_success();
                    Stage::Connected(calling)
                }
                Some(Err(error)) => self.rest(&error, now),
            },
            Stage::Connected(mut calling) => match calling.has_ended() {
                false => Stage::Connected(calling),
                true => {
                    self.clients.left(whom.replica);
                    self.persistence.reset();
                    let until = now + self.persistence.pause(Refusal::None);
                    Stage::Resting { until }
                }
            },
            Stage::Resting { until } if until <= now => {
                Stage::Calling(whom.call(&self.clients, orders, &self.persistence))
            }
            resting @ Stage::Resting { .. } => resting,
        };
    }

    fn rest(&mut self, error: &HandshakeError, now: Instant) -> Stage {
        self.persistence.note_failure(error);
        let until = now + self.persistence.pause(Refusal::None);
        Stage::Resting { until }
    }
}

impl Whom {
    fn call(
        &self,
        clients: &Arc<Shared>,
        orders: &Arc<Orders>,
        persistence: &Persistence,
    ) -> Calling {
        let mut local = local(self.config.cluster);
        local.timeout = persistence.timeout(local.timeout);
        orders.call(Callee {
            replica: self.replica,
            address: self.address,
            config: self.dialling.handshake.clone(),
            clock: self.dialling.clock.clone(),
            local,
            // There is one.
            from_other_port: false,
            clients: Arc::clone(clients),
            held: mpsc::channel(1).0,
        })
    }
}

#[cfg(test)]
impl DetachedClients {
    /// The packets that have arrived in fragments.
    pub(super) fn reassembled(&self) -> u64 {
        self.lines.counters.reassembled_packets.get()
    }
}
