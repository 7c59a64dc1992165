//! All connections of a process to replicas, as a state machine: datagrams, orders and time come in as values.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn_proto::{ConnectionHandle, Transmit};
use synod_engine::ids::{ReplicaId, earliest};

use super::closed_ports::ClosedPorts;
use super::keep_alive::{LOOK_EVERY, on_tick};
use super::leader_watch::LeaderWatch;
use super::line::{Line, Scratch};
use super::orders::Call;
use super::shared::Shared;
use crate::address::same;
use crate::counters::FragmentCounters;
use crate::driver::connections::{Came, Connection, Connections};
use crate::driver::end::End;
use crate::driver::fragmentation::{FRAGMENTING_CLIENTS_MAX, Fragmentation};
use crate::driver::reassembly::Reassembly;
use crate::driver::received::Received;
use crate::endpoint;
use crate::handshake::HandshakeError;
use crate::identity::replica_name;
use crate::limits::FRAGMENTS_FROM_BYTES_PER_S;
use crate::paths::{PACKET_BYTES_MAX, Party, Paths};
use crate::seeded::Seed;
use crate::train_limits::TrainLimits;

/// Answers to datagrams that belong to no connection. If more are waiting, such an answer may be lost.
const RESPONSES_MAX: usize = 64;
/// The connections that are read in one turn. Their users then send again while they are still in the cache of the CPU.
pub const READ_IN_A_TURN_MAX: usize = 16;
/// An alarm that is so late shows that this process has stood still.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// Then timeouts wait for so long. The answers are probably in the sockets, of which the runtime may not know yet.
const GRACE: Duration = Duration::from_millis(20);

/// The connections, each with the socket that it uses.
pub struct Lines {
    /// The time of the current turn.
    now: Instant,
    began_at: Instant,
    connections: Connections<Line>,
    /// The connection for which the last datagram came, if it has not been looked at since.
    current: Option<usize>,
    /// The number of connections that were read in this turn.
    read: usize,
    /// What has to wait for the next turns, with its socket.
    unread: VecDeque<(usize, Received)>,
    /// The connection of each call that has not ended.
    calls: HashMap<u64, usize>,
    /// How many of those go to each replica. Spare ones and those to a former leader say nothing about the load on the others.
    calls_to: HashMap<ReplicaId, usize>,
    closed_ports: ClosedPorts,
    paths: Paths,
    reassembly: Reassembly,
    pub counters: FragmentCounters,
    scratch: Scratch,
    responses: VecDeque<(usize, Transmit, Vec<u8>)>,
    /// When to look at clients again, numbered because several may have the same time.
    alarms: BTreeMap<(Instant, u64), Arc<Shared>>,
    last_alarm: u64,
    leader_watch: LeaderWatch,
    /// The end of the [`GRACE`] after a pause.
    timeouts_from: Option<Instant>,
    pub train_limits: TrainLimits,
}

impl Lines {
    /// `may_fragment` tells whether the network may divide datagrams, so that the path's MTU cannot be discovered. A seed is
    /// only for simulations.
    pub fn new(
        (paths, may_fragment, seed): (Paths, bool, Option<Seed>),
        mtu_max: u16,
        now: Instant,
    ) -> Lines {
        let config = endpoint::endpoint_config(None, mtu_max.max(PACKET_BYTES_MAX), seed);
        Lines {
            now,
            began_at: now,
            connections: Connections::new(config, may_fragment, seed),
            current: None,
            read: 0,
            unread: VecDeque::new(),
            calls: HashMap::new(),
            calls_to: HashMap::new(),
            closed_ports: ClosedPorts::default(),
            paths,
            reassembly: Reassembly::default(),
            counters: FragmentCounters::default(),
            scratch: Scratch::default(),
            responses: VecDeque::new(),
            alarms: BTreeMap::new(),
            last_alarm: 0,
            leader_watch: LeaderWatch::default(),
            timeouts_from: None,
            train_limits: TrainLimits::new(usize::MAX),
        }
    }

    /// Begins a turn.
    pub fn begin(&mut self, now: Instant) {
        self.now = now;
    }

    /// Takes in datagrams that came to this socket, or keeps them for a later turn.
    pub fn receive(&mut self, socket: usize, received: Received) {
        self.unread.push_back((socket, received));
        self.read_on();
    }

    /// Whether datagrams are kept. Until they are read, further ones should stay in their sockets, which limit them.
    pub fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    fn read_on(&mut self) {
        while let Some((socket, mut received)) = self.unread.pop_front() {
            self.read_from(socket, &mut received);
            if !received.bytes.is_empty() {
                return self.unread.push_front((socket, received));
            }
        }
    }

    fn read_from(&mut self, socket: usize, received: &mut Received) {
        while self.read < READ_IN_A_TURN_MAX
            && let Some(datagram) = self.reassembly.next_packet(received, &self.counters)
        {
            match self.connections.receive(self.now, received, datagram) {
                Came::For(at) if self.current == Some(at) => {}
                Came::For(at) => {
                    self.leave_current();
                    self.current = Some(at);
                    self.read += 1;
                }
                Came::Answer(transmit, contents) if self.responses.len() < RESPONSES_MAX => {
                    self.responses.push_back((socket, transmit, contents));
                }
                Came::Caller(caller) => self.connections.quic.ignore(*caller),
                Came::Answer(..) | Came::OverResetLimit | Came::Nothing => {}
            }
        }
    }

    /// Datagrams for another connection follow. This one is dealt with at once, as in a replica.
    fn leave_current(&mut self) {
        let Some(at) = self.current.take() else {
            return;
        };
        let is_listed = self.connections.is_listed(at);
        if is_listed || self.responses.len() >= RESPONSES_MAX {
            self.connections.note_event(at);
            return;
        }
        self.drive(at);
        let socket = self.write(at);
        let response = self.connections.respond(at, self.now);
        if let (Some(socket), Some((transmit, contents))) = (socket, response) {
            self.copy((at, socket), &transmit, &contents);
            self.responses.push_back((socket, transmit, contents));
        }
    }

    /// Sends datagrams once more, if their path calls for that.
    fn copy(&mut self, (at, socket): (usize, usize), transmit: &Transmit, contents: &[u8]) {
        if let Some((copy, contents)) = self.connections.copy((at, self.now), transmit, contents) {
            self.responses.push_back((socket, copy, contents));
        }
    }

    /// Passes on what waits for a connection, and returns its socket.
    fn write(&mut self, at: usize) -> Option<usize> {
        let connection = self.connections.get_mut(at)?;
        let Connection { quic, stage, .. } = connection;
        if stage.write(quic) {
            // Some clients were waiting for the room that there is now.
            let clients = Arc::clone(stage.clients());
            self.attend(&clients);
            let connection = self.connections.get_mut(at)?;
            connection.stage.write(&mut connection.quic);
        }
        Some(self.connections.get(at)?.stage.socket)
    }

    /// The port at this address has refused a datagram, or so it seems.
    pub fn refused(&mut self, address: SocketAddr) {
        let is_there = |each: &Connection<Line>| same(each.quic.remote_address(), address);
        let all = self.connections.iter().filter(|(_, each)| is_there(each));
        let all = || all.map(|(at, _)| at).collect();
        for at in self.closed_ports.report(self.now, address, all) {
            let connection = self.connections.get(at);
            if connection.is_some_and(|each| is_there(each) && each.stage.doubt()) {
                self.close_one(at, HandshakeError::Absent.into());
            }
        }
    }

    /// Begins to connect.
    pub fn call(&mut self, call: Call, socket: usize) {
        let (to, now) = (&call.to, self.now);
        let name = replica_name(to.local.cluster, to.replica);
        let discovery = self
            .paths
            .discovery(now, to.address, Party::Other, |_| None);
        let others = self.calls_to.entry(to.replica).or_default();
        let is_one_of_few =
            *others < FRAGMENTING_CLIENTS_MAX && self.train_limits.to(to.address) > 1;
        let rate = is_one_of_few.then_some(FRAGMENTS_FROM_BYTES_PER_S);
        let (transport, settings) = endpoint::for_line(discovery, *others);
        let mut config = to.config.clone();
        config.transport_config(transport);
        match self
            .connections
            .quic
            .connect(now, config, to.address, &name)
        {
            Ok(begun) => {
                let (ConnectionHandle(at), timeout) = (begun.0, to.local.timeout);
                self.calls.insert(call.number, at);
                self.closed_ports.note_call(now, to.address, at);
                *others += 1;
                let line = Line::new(call, socket);
                let connection = self.connections.insert(now, begun, settings, line);
                connection.fragmentation = Fragmentation::of(discovery, rate, now);
                connection.limit = Some((now + timeout, timeout));
            }
            Err(error) => {
                // The caller may have given up.
                let _ = call.answered.send(Err(HandshakeError::Dial(error)));
            }
        }
    }

    /// Ends the connection of a call, unless it has ended.
    pub fn hang_up(&mut self, call: u64) {
        if let Some(at) = self.calls.get(&call).copied() {
            self.close_one(at, End::Withdrawn);
        }
    }

    /// Sends what these clients have to say.
    pub fn attend(&mut self, clients: &Arc<Shared>) {
        let mut sends = false;
        let deadline = clients.drive(|at| {
            self.connections.note_output(at);
            sends = true;
        });
        self.watch(clients, sends, deadline);
    }

    /// Looks at these clients again at their deadline, and sooner if they have sent something and wait for an answer.
    fn watch(&mut self, clients: &Arc<Shared>, has_sent: bool, deadline: Option<Instant>) {
        if has_sent && deadline.is_some() {
            self.leader_watch.note_sent(clients, self.now);
        }
        self.schedule(clients, deadline);
    }

    /// Does everything that follows from what was received and from the time.
    pub fn process(&mut self) {
        self.read_on();
        self.read = 0;
        self.leave_current();
        // What seems overdue may be among the datagrams that are kept.
        if !self.has_unread() && !self.has_just_resumed() {
            self.handle_timeouts();
        }
        while let Some(at) = self.connections.next_event() {
            self.drive(at);
        }
    }

    fn has_just_resumed(&mut self) -> bool {
        if self
            .next_alarm()
            .is_some_and(|at| at + PAUSE_MIN <= self.now)
        {
            self.timeouts_from.get_or_insert(self.now + GRACE);
        }
        self.timeouts_from.take_if(|from| *from <= self.now);
        self.timeouts_from.is_some()
    }

    fn next_alarm(&self) -> Option<Instant> {
        self.alarms.first_key_value().map(|((at, _), _)| *at)
    }

    fn handle_timeouts(&mut self) {
        while let Some(alarm) = self.alarms.first_entry()
            && alarm.key().0 <= self.now
        {
            let clients = alarm.remove();
            clients.expire();
            self.attend(&clients);
        }
        (self.leader_watch).expire(self.now, |at| self.connections.note_output(at));
        while let Some(at) = self.connections.next_expired(self.now) {
            self.expire(at);
        }
    }

    /// The next datagrams to be sent, written to `buffer`, and their socket. The connections take turns.
    pub fn transmit(&mut self, buffer: &mut Vec<u8>) -> Option<(usize, Transmit)> {
        buffer.clear();
        if let Some((socket, transmit, contents)) = self.responses.pop_front() {
            buffer.extend_from_slice(&contents);
            return Some((socket, transmit));
        }
        while let Some(at) = self.connections.next_output() {
            let socket = self.write(at).expect("it is listed");
            let connection = self.connections.get(at).expect("it is listed");
            let packets_max = self.train_limits.to(connection.quic.remote_address());
            let transmit = (self.connections).transmit((at, self.now), packets_max, buffer);
            if let Some(transmit) = transmit {
                self.copy((at, socket), &transmit, buffer);
                return Some((socket, transmit));
            }
        }
        None
    }

    /// Whether there is something to do at once.
    pub fn is_busy(&self) -> bool {
        self.has_unread() || self.connections.has_events()
    }

    /// Whether [`Lines::transmit`] may return something.
    pub fn has_output(&self) -> bool {
        !self.responses.is_empty() || self.connections.has_output()
    }

    /// When the next turn is due, even if nothing arrives.
    pub fn deadline(&self) -> Option<Instant> {
        let timeouts = [
            self.connections.deadline(),
            self.next_alarm(),
            self.leader_watch.deadline(),
        ];
        let timeout = self.timeouts_from.or(earliest(&timeouts));
        let unread = self.has_unread().then_some(self.now);
        earliest(&[timeout, unread])
    }

    /// Whether there are no connections left, not even those that are ending.
    pub fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    /// Whether a connection uses this socket.
    pub fn uses(&self, socket: usize) -> bool {
        let mut all = self.connections.iter();
        all.any(|(_, connection)| connection.stage.socket == socket)
    }

    /// An earlier alarm stays where it is: to look too early once is cheaper than to move it with every reply.
    fn schedule(&mut self, clients: &Arc<Shared>, deadline: Option<Instant>) {
        let Some(deadline) = deadline else {
            return;
        };
        let mut core = clients.lock();
        if core.alarm.is_some_and(|(at, _)| at <= deadline) {
            return;
        }
        self.last_alarm += 1;
        let alarm = (deadline, self.last_alarm);
        // Each alarm that rings sets the next one, so a second one would never go away.
        if let Some(later) = core.alarm.replace(alarm) {
            self.alarms.remove(&later);
        }
        self.alarms.insert(alarm, Arc::clone(clients));
    }

    fn expire(&mut self, at: usize) {
        let connection = self.connections.get_mut(at).expect("its deadline passed");
        connection.quic.expire(self.now);
        let limit = connection.limit;
        if let Some((until, timeout)) = limit
            && until <= self.now
        {
            match connection.stage.expire(&mut connection.quic, timeout) {
                Ok((more, in_all)) => {
                    connection.limit = Some((on_tick(self.began_at, self.now + more), in_all));
                }
                Err(end) => self.close_one(at, end),
            }
        }
        self.connections.note_event(at);
    }

    /// Handles what has happened to a connection.
    fn drive(&mut self, at: usize) {
        let Some(mut connection) = self.connections.take(at) else {
            return;
        };
        let news = connection.quic.news();
        let advanced = match news.lost {
            Some(reason) => Err(End::Lost(reason)),
            None => self.advance(at, &mut connection, news.is_connected),
        };
        if let Err(end) = advanced {
            self.end(&mut connection, end);
        }
        self.connections.put(at, connection);
    }

    /// Does what has become possible on the stream of a connection. One that `is_new` has just completed TLS.
    fn advance(
        &mut self,
        at: usize,
        connection: &mut Connection<Line>,
        is_new: bool,
    ) -> Result<(), End> {
        let Connection {
            quic, stage, limit, ..
        } = connection;
        if is_new {
            let timeout = stage.greet(quic)?;
            *limit = Some((self.now + timeout, timeout));
        }
        if let Some((until, timeout)) = limit.filter(|_| is_new || !quic.is_established()) {
            stage.report_silence(quic, timeout.saturating_sub(until - self.now));
        }
        if stage.advance(at, quic)? {
            *limit = Some((self.now + LOOK_EVERY, LOOK_EVERY));
        }
        let (connections, mut sends) = (&mut self.connections, false);
        let deadline = stage.read(quic, &mut self.scratch, |at| {
            connections.note_output(at);
            sends = true;
        })?;
        self.watch(stage.clients(), sends, deadline);
        Ok(())
    }

    /// Ends a connection that is not being driven.
    fn close_one(&mut self, at: usize, end: End) {
        if let Some(mut connection) = self.connections.take(at) {
            self.end(&mut connection, end);
            self.connections.put(at, connection);
            self.connections.note_event(at);
        }
    }

    /// Tells the replica, if it does not know, and those who use the connection.
    fn end(&mut self, connection: &mut Connection<Line>, end: End) {
        if let Some((code, reason)) = end.farewell() {
            connection.quic.close(self.now, code as u32, &reason);
        }
        connection.limit = None;
        if self.calls.remove(&connection.stage.call).is_some() {
            *self
                .calls_to
                .get_mut(&connection.stage.replica)
                .expect("it was counted") -= 1;
        }
        if connection.stage.end(end) {
            let address: SocketAddr = connection.quic.remote_address();
            if let Some(mtu) = connection.quic.found_mtu() {
                self.paths.learn(self.now, address.ip(), mtu);
            }
        }
    }
}

#[cfg(test)]
mod tests;
