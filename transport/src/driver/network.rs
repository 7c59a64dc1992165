//! The network of a replica whose loop does everything itself.

use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use synod_engine::ids::{ClientId, ReplicaId, ReplicaSet, earliest};
use synod_engine::metrics::Report;
use synod_engine::seams::{Arrival, Network, RoundTrip};
use synod_engine::wire::{Frame, Lane};

use super::endpoint::Endpoint;
use super::renewals::Renewals;
use super::socket::{DatagramSocket, EVENTS, Woken};
use crate::counters::Counters;
use crate::handshake::{HandshakeError, Local};
use crate::invitation;
use crate::lookup::{Family, Lookup};
use crate::metrics;
use crate::path::route_to;
use crate::paths::Paths;
use crate::renewal::Renewal;
use crate::{Address, TransportConfig, TransportError, members};

/// How long [`DirectNetwork::close`] waits until the other sides know.
const CLOSE_WAIT: Duration = Duration::from_millis(300);
/// Bytes received or sent in one turn. More would delay heartbeats.
const TURN_BYTES_MAX: usize = 4 * 1024 * 1024;
/// When to try again after the socket had no room. The kernel only wakes a sender once half of the buffer is free, which takes long on a slow interface.
const BLOCKED_WAIT: Duration = Duration::from_millis(1);
/// The interval between looks at a lookup that is under way.
const LOOKUP_EVERY: Duration = Duration::from_millis(10);

/// Sends frames to peers and clients over QUIC, without any task or thread. The loop that owns it calls
/// [`DirectNetwork::sleep`], and then [`DirectNetwork::receive`] and [`DirectNetwork::drain`]. All connections are
/// closed when it is dropped.
pub struct DirectNetwork {
    endpoint: Endpoint,
    socket: DatagramSocket,
    /// The last turn left datagrams in the socket.
    is_unread: bool,
    turned_at: Instant,
    named: Vec<NamedPeer>,
    /// When to look at the lookups again.
    look_up_at: Option<Instant>,
    renewals: Arc<Renewals>,
    counters: Arc<Counters>,
    local_addr: SocketAddr,
    replica: ReplicaId,
    /// As configured.
    peers: Vec<(ReplicaId, Address)>,
}

/// A peer whose address is a host name.
struct NamedPeer {
    peer: ReplicaId,
    /// Whether this replica initiates the connection.
    is_dialled: bool,
    lookup: Lookup,
    /// When to look it up again, if the peer initiates its connections to this replica.
    expect_at: Instant,
}

impl DirectNetwork {
    /// Binds the port and begins to connect.
    pub fn new(config: &TransportConfig) -> Result<DirectNetwork, TransportError> {
        let address = config.listen;
        let refused = |source| TransportError::Bind { address, source };
        let (counters, now) = (Arc::new(Counters::default()), Instant::now());
        let socket = DatagramSocket::bind(address, config.limits.gro, Arc::clone(&counters.socket))
            .map_err(refused)?;
        let local_addr = socket.local_addr().map_err(refused)?;
        let paths = Paths::new(config.mtu_max, Arc::clone(&counters.paths_spared), route_to);
        let network = (paths, socket.may_fragment(), None);
        let mut endpoint = Endpoint::new(config, &counters, network, now)?;
        endpoint.set_train_limits(socket.train_limits());
        let family = Family::of_listener(local_addr.ip());
        let named = config.peers.iter().filter(|(_, at)| at.socket().is_none());
        let named = named.map(|(peer, address)| NamedPeer {
            peer: *peer,
            is_dialled: config.dials(*peer),
            lookup: Lookup::new(address.clone(), family, config.resolver.clone()),
            expect_at: now,
        });
        let renewals = Renewals::new(
            config.identity.clone(),
            Local::of(config),
            Arc::clone(&counters),
        );
        Ok(DirectNetwork {
            endpoint,
            socket,
            is_unread: false,
            turned_at: now,
            named: named.collect(),
            look_up_at: None,
            renewals: Arc::new(renewals),
            counters,
            local_addr,
            replica: config.replica,
            peers: config.peers.clone(),
        })
    }

    /// Receives, sends and sleeps through io_uring from now on. Fails if the kernel is older than 6.0 or refuses io_uring,
    /// and then everything remains as it was.
    pub fn use_ring(&mut self) -> io::Result<()> {
        self.socket.use_ring()
    }

    /// The address on which this replica listens, with the actual port if the configuration contains 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// The number of connected peers.
    pub fn links_up(&self) -> usize {
        self.endpoint.links_up()
    }

    /// A handle to replace the certificates at run time.
    pub fn renewal(&self) -> Renewal {
        Renewal::new(&self.renewals)
    }

    /// Takes in what has arrived, if the socket is readable, and does everything that is due. Fails if the socket has
    /// failed, so that nothing will ever arrive again.
    pub fn receive(&mut self, is_readable: bool) -> io::Result<()> {
        let now = Instant::now();
        self.turned_at = now;
        self.endpoint.begin(now);
        if self.is_unread || is_readable {
            let take = |received| self.endpoint.receive(received);
            self.is_unread = self.socket.receive(TURN_BYTES_MAX, take)?;
        }
        for address in self.socket.take_refusals() {
            self.endpoint.refused(address);
        }
        if let Some(credentials) = self.renewals.take() {
            self.endpoint.renew(credentials);
        }
        self.look_up(now);
        self.endpoint.process();
        Ok(())
    }

    /// Appends the frames that have arrived to `arrivals`, control frames first. As long as nobody does this, the other
    /// sides are slowed down.
    pub fn drain(&mut self, arrivals: &mut Vec<Arrival>) {
        self.endpoint.drain(arrivals);
    }

    /// Whether frames have arrived.
    pub fn has_arrivals(&self) -> bool {
        self.endpoint.has_arrivals()
    }

    /// Whether there is something to do at once.
    fn is_busy(&self) -> bool {
        self.is_unread
            || self.endpoint.has_input()
            || (self.endpoint.has_output() && !self.socket.is_blocked())
    }

    /// Whether a datagram has arrived, or something else is to be done at once.
    pub fn has_arrived(&mut self) -> bool {
        self.deadline().is_some_and(|due| due <= Instant::now()) || self.socket.has_arrived()
    }

    /// Sleeps until [`DirectNetwork::receive`] has something to do, one of the events is readable, or `until` has come. It
    /// may end earlier. Each place must have the same event whenever it has one.
    pub fn sleep(
        &mut self,
        until: Instant,
        events: [Option<BorrowedFd<'_>>; EVENTS],
    ) -> io::Result<Woken> {
        let until = self.deadline().map_or(until, |due| due.min(until));
        let wait = until.saturating_duration_since(Instant::now());
        self.socket.sleep(wait, events)
    }

    /// When to call [`DirectNetwork::receive`] at the latest.
    fn deadline(&mut self) -> Option<Instant> {
        if self.is_busy() {
            return Some(self.turned_at);
        }
        let is_blocked = self.socket.is_blocked();
        let retry = is_blocked.then(|| self.turned_at + BLOCKED_WAIT);
        earliest(&[self.endpoint.deadline(), self.look_up_at, retry])
    }

    /// Sends everything that is due, as far as there is room. Replies and heartbeats leave before a handshake begins.
    pub fn send_all(&mut self) {
        self.transmit_all();
        self.endpoint.answer_callers();
        if self.endpoint.has_output() && !self.socket.is_blocked() {
            self.transmit_all();
        }
    }

    fn transmit_all(&mut self) {
        self.endpoint.set_train_limits(self.socket.train_limits());
        // What found no room the last time comes first.
        self.socket.flush();
        let mut bytes = 0;
        while !self.socket.is_blocked() && bytes < TURN_BYTES_MAX {
            let mut buffer = self.socket.buffer();
            let Some(transmit) = self.endpoint.transmit(&mut buffer) else {
                self.socket.recycle(buffer);
                break;
            };
            bytes += transmit.size;
            let packets_max = self.endpoint.packets_max(transmit.destination);
            self.socket.post(transmit, buffer, packets_max);
        }
        if !self.socket.is_blocked() {
            self.socket.flush();
        }
        if self.socket.is_blocked() {
            self.endpoint.note_no_room(self.socket.send_buffer_bytes);
        }
    }

    /// Tells peers and clients the reason and gives them a moment to receive it.
    pub fn close(mut self) {
        let until = Instant::now() + CLOSE_WAIT;
        self.say_farewell();
        // Those that do not answer in time will notice through a timeout.
        while !self.endpoint.is_closed() && Instant::now() < until {
            if self.sleep(until, [None; EVENTS]).is_err() || self.receive(true).is_err() {
                return;
            }
            self.drain(&mut Vec::new());
            self.send_all();
        }
    }

    fn say_farewell(&mut self) {
        self.endpoint.begin(Instant::now());
        let reason = format!("replica {} shuts down", self.replica.0);
        self.endpoint.close(&reason);
        self.send_all();
    }

    /// Continues the lookups of peers that are to be dialled, or that are expected to call.
    fn look_up(&mut self, now: Instant) {
        self.look_up_at = None;
        if self.named.is_empty() {
            return;
        }
        let wanted: Vec<ReplicaId> = self.endpoint.unresolved().collect();
        for named in &mut self.named {
            let is_dialled = named.is_dialled;
            let is_due = match is_dialled {
                true => wanted.contains(&named.peer),
                false => named.expect_at <= now,
            };
            let mut next = (!is_dialled).then_some(named.expect_at);
            if is_due {
                next = Some(now + LOOKUP_EVERY);
                if let Some(answer) = named.lookup.poll() {
                    named.expect_at = now + invitation::until_next_lookup(answer.is_ok());
                    let answer = answer.map_err(HandshakeError::Lookup);
                    self.endpoint.resolved(named.peer, answer);
                }
            }
            self.look_up_at = earliest(&[self.look_up_at, next]);
        }
    }
}

impl Drop for DirectNetwork {
    fn drop(&mut self) {
        self.say_farewell();
    }
}

impl Network for DirectNetwork {
    fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame) {
        assert_ne!(
            to, self.replica,
            "a message to the own replica reached the network"
        );
        self.endpoint.send(to, lane, &frame);
    }

    fn reply(&mut self, client: ClientId, frame: Bytes) {
        self.endpoint.reply(client, &frame);
    }

    fn expel(&mut self, client: ClientId) {
        self.endpoint.expel(client);
    }

    fn has_reply_backlog(&self, client: ClientId) -> bool {
        self.endpoint.has_reply_backlog(client)
    }

    fn announce(&mut self, frame: Bytes) {
        self.endpoint.announce(frame);
    }

    fn addresses(&self, of: ReplicaSet, later: ReplicaSet) -> Vec<(ReplicaId, String)> {
        members::addresses(of, later, &self.peers, |peer| {
            self.endpoint.remote_address(peer)
        })
    }

    fn unsent_bytes(&self, peer: ReplicaId) -> usize {
        self.endpoint.unsent_bytes(peer).unwrap_or(0)
    }

    fn replied_bytes(&self) -> u64 {
        self.counters.client_sent.bytes.get()
    }

    fn interface_bytes(&self) -> usize {
        self.socket.interface_bytes()
    }

    fn round_trip(&self, peer: ReplicaId) -> Option<RoundTrip> {
        self.endpoint.round_trip(peer)
    }

    fn flush_peers(&mut self) {
        self.transmit_all();
    }

    fn flush(&mut self) {
        self.send_all();
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        self.counters.report_metrics(report);
        self.endpoint.report_metrics(report);
        report(metrics::UDP_RECEIVE_DROPPED, self.socket.drops());
        report(metrics::UDP_SYSTEM_CALLS, self.socket.system_calls());
    }
}
