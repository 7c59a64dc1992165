//! Who may begin a handshake, and the calls to peers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn_proto::{ConnectError, ConnectionError, ConnectionHandle, Incoming};
use synod_engine::ids::ReplicaId;

use super::Endpoint;
use crate::backoff;
use crate::calls::{OVERTAKING_MAX, Origin};
use crate::driver::connections::Stage;
use crate::driver::end::End;
use crate::driver::fragmentation::Fragmentation;
use crate::endpoint;
use crate::handshake::{HANDSHAKE_MS, HandshakeError};
use crate::handshake_limiter::{HandshakePermit, HandshakeRequest, Verdict};
use crate::identity::replica_name;
use crate::invitation;
use crate::paths::{Discovery, FRAGMENTS_MAX, Party};
use crate::rate_limited_log;

/// The number of refusals per turn. A handshake takes about a millisecond of the thread that also runs the engine, and a
/// refusal about a hundredth of that, so a turn has a single handshake or this many refusals.
const REFUSALS_IN_A_TURN: usize = 16;
/// How long callers may hear nothing, well within the time after which they give up.
const SILENCE_MAX: Duration = Duration::from_millis(HANDSHAKE_MS / 10);
const _: () = assert!(OVERTAKING_MAX < REFUSALS_IN_A_TURN);

impl Endpoint {
    /// Somebody wants to connect. Without its peers, a replica is of no use to clients, so peers come first.
    pub(super) fn note_caller(&mut self, incoming: Incoming) {
        if self.callers.is_empty() {
            self.callers_since = self.now;
        }
        let origin = Origin {
            address: incoming.remote_address(),
            is_proven: incoming.remote_address_validated(),
            is_peer: self.is_peer(&incoming),
        };
        self.callers.push_peers_first(incoming, origin);
    }

    fn is_peer(&self, caller: &Incoming) -> bool {
        self.limiter.is_peer_address(caller.remote_address())
    }

    fn is_of_offender(&self, caller: &Incoming) -> bool {
        self.churn.is_offender(caller.remote_address(), self.now) && !self.is_peer(caller)
    }

    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.churn.is_idle(self.now)
    }

    /// Whether many callers wait for an answer, or some have done so for long.
    fn has_backlog(&self) -> bool {
        self.callers.len() >= REFUSALS_IN_A_TURN || self.now >= self.callers_since + SILENCE_MAX
    }

    /// Decides about callers, as many as a turn may have. Whatever else there is to send should have left before, as it would
    /// wait for a handshake.
    pub fn answer_callers(&mut self) {
        if self.is_closing {
            return;
        }
        // A peer that hears no answer keeps calling, so the others have every second turn.
        let first = match std::mem::take(&mut self.was_turn_of_peer) {
            true => self.callers.peers_ahead(),
            false => 0,
        };
        for _ in 0..REFUSALS_IN_A_TURN {
            let Some(call) = self.callers.remove(first) else {
                break;
            };
            let incoming = call.incoming;
            let is_held = self.churn.holds_until(self.now).is_some()
                || self.waiting.is_flooded(self.now) && self.is_of_offender(&incoming);
            let verdict = match incoming.remote_address_validated() {
                true if call.is_outdated => {
                    self.ignore(incoming);
                    continue;
                }
                false if call.is_outdated => Verdict::Prove,
                _ if self.is_peer(&incoming) => self.decide(&incoming),
                true if is_held || !self.waiting.is_empty() => Verdict::Ignore,
                false if is_held => Verdict::Prove,
                // It hears at once that somebody is here, and waits for its turn. Otherwise it would give up, and the replica
                // would work for those that have given up.
                false if self.has_backlog() => Verdict::Prove,
                true | false => self.decide(&incoming),
            };
            if self.answer(incoming, verdict) {
                return;
            }
        }
        if !self.waiting.is_empty() {
            self.answer_waiting();
        }
    }

    /// Begins the handshake of the next caller that waits and finds a place.
    fn answer_waiting(&mut self) {
        while let Some(late) = self.waiting.next_late(self.now) {
            self.ignore(late);
        }
        if self.churn.holds_until(self.now).is_some() {
            // Not all of them have been asked whether they find a place.
            self.waiting.may_enter = true;
            return;
        }
        let mut waiting = std::mem::take(&mut self.waiting);
        let (is_flooded, mut has_offenders) = (waiting.is_flooded(self.now), false);
        let mut next = waiting.next(|caller| {
            if is_flooded && self.is_of_offender(caller) {
                has_offenders = true;
                return Verdict::Ignore;
            }
            self.decide(caller)
        });
        let are_offenders_left = next.is_none() && has_offenders;
        if are_offenders_left && self.churn.is_idle(self.now) {
            next = waiting.next(|caller| self.decide(caller));
        } else if are_offenders_left {
            waiting.may_enter = true;
            if self.churn.take_turn_of_offenders(self.now) {
                next = waiting.next_recent(self.now, |caller| self.decide(caller));
            }
        }
        self.waiting = waiting;
        if let Some((incoming, verdict)) = next {
            self.answer(incoming, verdict);
        }
    }

    /// When the next caller that waits may find a place, if one may.
    pub(super) fn next_entry(&self) -> Option<Instant> {
        let may_enter = self.waiting.may_enter && !self.waiting.is_empty();
        may_enter.then(|| self.churn.holds_until(self.now).unwrap_or(self.now))
    }

    fn decide(&self, incoming: &Incoming) -> Verdict {
        self.limiter.decide(HandshakeRequest {
            address: incoming.remote_address(),
            proven: incoming.remote_address_validated(),
            gateway_full: self.clients.len() >= self.limits.clients_max,
        })
    }

    /// Begins a handshake or refuses it. Returns whether it has begun.
    fn answer(&mut self, incoming: Incoming, verdict: Verdict) -> bool {
        let mut response = Vec::new();
        match verdict {
            Verdict::Accept(permit) => {
                self.counters.handshakes_begun.add(1);
                match self.is_peer(&incoming) {
                    true => self.was_turn_of_peer = true,
                    false => self.churn.note_handshake(self.now),
                }
                self.accept(incoming, permit);
                return true;
            }
            Verdict::Prove => {
                self.counters.handshakes_asked_for_proof.add(1);
                let asked = self.connections.quic.retry(incoming, &mut response);
                let transmit = asked.expect("who has not proved its address may be asked");
                self.respond(transmit, response);
            }
            Verdict::Refuse => {
                self.counters.handshakes_refused.add(1);
                self.note_full();
                let transmit = self.connections.quic.refuse(incoming, &mut response);
                self.respond(transmit, response);
            }
            Verdict::Ignore => self.let_wait(incoming),
        }
        false
    }

    /// A client is turned away, because there are too many.
    pub(super) fn note_full(&mut self) {
        self.counters.gateway_over_limit_clients.add(1);
        self.roll_call.begin(self.now, self.clients.ids());
    }

    /// Asks the next clients for a sign of life. They have as long for it as a client that is in no crowd.
    pub(super) fn call_roll(&mut self) {
        for client in self.roll_call.take_due(self.now) {
            if let Some(at) = self.clients.connection(client)
                && let Some(connection) = self.connections.get_mut(at)
            {
                (connection.quic).demand_answer(self.now, endpoint::CLIENT_IDLE_TIMEOUT);
                self.connections.note_output(at);
            }
        }
    }

    /// There is no place for this caller now. If it has proved its address, it may wait for one.
    fn let_wait(&mut self, incoming: Incoming) {
        let turned_away = match incoming.remote_address_validated() {
            true => self.waiting.add(self.now, incoming),
            false => Some(incoming),
        };
        match turned_away {
            Some(incoming) => self.ignore(incoming),
            None => self.counters.handshakes_waited.add(1),
        }
    }

    fn ignore(&mut self, incoming: Incoming) {
        self.counters.handshakes_ignored.add(1);
        self.connections.quic.ignore(incoming);
    }

    fn accept(&mut self, incoming: Incoming, permit: HandshakePermit) {
        let (address, mut response) = (incoming.remote_address(), Vec::new());
        let party = match self.limiter.is_peer_address(address) {
            true => Party::Peer,
            false => Party::Other,
        };
        let discovery = self.discovery(address, party);
        // The address does not tell who calls: a replica that was added later is not listed.
        let fragmentation = self.fragmentation(discovery);
        let (transport, settings) = endpoint::for_caller(discovery, self.clients.len());
        let mut accepting = self.accepting.clone();
        accepting.transport_config(transport);
        let (now, accepting) = (self.now, Some(Arc::new(accepting)));
        match (self.connections.quic).accept(incoming, now, &mut response, accepting) {
            Ok(begun) => {
                let (timeout, stage) = (permit.handshake_max(), Stage::Called(permit));
                let connection = self.connections.insert(now, begun, settings, stage);
                connection.fragmentation = fragmentation;
                connection.limit = Some((now + timeout, timeout));
            }
            Err(error) => match (error.response, error.cause) {
                // It can't be decrypted, as when it comes after its handshake has ended. That says nothing about the caller's certificate.
                (None, ConnectionError::TransportError(_)) => {
                    self.counters.handshakes_ignored.add(1)
                }
                (transmit, cause) => {
                    if let Some(transmit) = transmit {
                        self.respond(transmit, response);
                    }
                    self.note_failed(address, &cause.into());
                }
            },
        }
    }

    /// What divides the packets of a new link that its path does not carry.
    fn fragmentation(&self, discovery: Discovery) -> Option<Box<Fragmentation>> {
        // The fragments of a packet leave as one train.
        let has_trains = self.limits.gso_packets_max >= FRAGMENTS_MAX;
        let rate = self.limits.fragments_from_bytes_per_s;
        Fragmentation::of(discovery, rate.filter(|_| has_trains), self.now)
    }

    /// Which packet sizes a new connection tries.
    fn discovery(&mut self, address: SocketAddr, party: Party) -> Discovery {
        let connections = &self.connections;
        self.paths.discovery(self.now, address, party, |host| {
            let all = connections.iter().map(|(_, each)| each);
            let of_host = all.filter(|each| each.quic.remote_address().ip().to_canonical() == host);
            of_host.filter_map(|each| each.quic.found_mtu()).max()
        })
    }

    /// A caller was not let in.
    pub(super) fn note_failed(&self, address: SocketAddr, error: &HandshakeError) {
        if error.is_withdrawn() {
            return tracing::debug!("the caller at {address} hung up");
        }
        self.counters.handshake_failures.add(1);
        let log = match self.limiter.is_peer_address(address) {
            true => &self.log,
            false => &self.strangers,
        };
        let why = rate_limited_log::words(error);
        log.warn(format!("the connection from {address} was refused: {why}"));
    }

    /// Makes the calls that are due.
    pub(super) fn dial_peers(&mut self) {
        if self
            .links
            .deadline(self.now)
            .is_none_or(|due| due > self.now)
        {
            return;
        }
        let peers: Vec<ReplicaId> = self.links.iter().map(|link| link.peer).collect();
        for peer in peers {
            let link = self.links.get_mut(peer).expect("it is listed");
            let due = link
                .dialler
                .as_mut()
                .and_then(|each| each.take_due(self.now));
            if let Some(address) = due {
                self.dial(peer, address);
            } else if let Some((_, address)) = link.invitation().filter(|(at, _)| *at <= self.now) {
                link.invite_at = self.now + invitation::interval(self.local.timeout);
                link.invitations += 1;
                // To report that a link can't be made is left to the side that dials.
                let _ = self.connect(peer, address, Stage::Inviting);
            }
        }
    }

    /// A peer that this replica dials has proved that it is at this address.
    pub(super) fn take_invitation(&mut self, peer: ReplicaId, address: SocketAddr) {
        let link = self
            .links
            .get_mut(peer)
            .expect("every other replica has a link");
        let dialler = link.dialler.as_mut().expect("it does not dial this one");
        if dialler.follows_invitation(self.now) {
            self.dial(peer, address);
        } else if let Some(at) = dialler.connection()
            && let Some(connection) = self.connections.get_mut(at)
        {
            // The invitation may be older than the connection. If it is not, the peer answers any packet with a reset.
            connection.quic.probe();
            self.connections.note_output(at);
        }
    }

    fn dial(&mut self, peer: ReplicaId, address: SocketAddr) {
        match self.connect(peer, address, Stage::Dialled(peer)) {
            Ok(at) => {
                let link = self.links.get_mut(peer).expect("it is dialled");
                let dialler = link.dialler.as_mut().expect("it is dialled");
                dialler.called(at, self.now);
            }
            // No connection has this number.
            Err(error) => {
                let end = End::Handshake(HandshakeError::Dial(error));
                self.note_unreached(usize::MAX, peer, address, end);
            }
        }
    }

    /// Begins a handshake with a peer, and returns the number of its connection.
    fn connect(
        &mut self,
        peer: ReplicaId,
        address: SocketAddr,
        stage: Stage,
    ) -> Result<usize, ConnectError> {
        // That is how the kernel names the sender of the answer, which QUIC takes only from the address that it has called.
        let address = match address {
            SocketAddr::V4(v4) if self.is_v6 => (v4.ip().to_ipv6_mapped(), v4.port()).into(),
            address => address,
        };
        let name = replica_name(self.local.cluster, peer);
        let discovery = self.discovery(address, Party::Peer);
        let fragmentation = self.fragmentation(discovery);
        let (transport, settings) = endpoint::for_link(discovery);
        let mut dialling = self.dialling.clone();
        dialling.transport_config(transport);
        let begun = (self.connections.quic).connect(self.now, dialling, address, &name)?;
        let (ConnectionHandle(at), timeout) = (begun.0, self.local.timeout);
        let connection = self.connections.insert(self.now, begun, settings, stage);
        connection.fragmentation = fragmentation;
        connection.limit = Some((self.now + timeout, timeout));
        // Another call follows soon. Repetitions for machines that are switched off would fill the socket while they wait for ARP.
        connection.quic.call_once();
        Ok(at)
    }

    /// An attempt to reach a peer has failed. After a pause there are new ones.
    pub(super) fn note_unreached(
        &mut self,
        at: usize,
        peer: ReplicaId,
        address: SocketAddr,
        end: End,
    ) {
        if matches!(end, End::Withdrawn | End::Closed(..)) {
            return;
        }
        let link = self.links.get_mut(peer).expect("it was dialled");
        let dialler = link.dialler.as_mut().expect("it was dialled");
        if !dialler.failed(at) {
            return;
        }
        let error = end.into_handshake_error();
        self.counters.handshake_failures.add(1);
        let why = rate_limited_log::words(&error);
        link.log.warn(format!(
            "cannot reach replica {} at {address}: {why}",
            peer.0
        ));
        if matches!(error, HandshakeError::TimedOut(_)) {
            dialler.reset();
        }
        let delay_max = match error.is_lasting() {
            true => backoff::PEER_REFUSED_DELAY_MAX,
            false => backoff::DELAY_MAX,
        };
        dialler.rest(self.now, delay_max);
    }

    /// The peers that are to be dialled but whose host names have to be looked up first.
    pub fn unresolved(&self) -> impl Iterator<Item = ReplicaId> {
        let now = self.now;
        let diallers = self
            .links
            .iter()
            .filter_map(|link| Some((link, link.dialler.as_ref()?)));
        let waiting = diallers.filter(move |(_, dialler)| dialler.needs_address(now));
        waiting.map(|(link, _)| link.peer)
    }

    /// The answer to a lookup.
    pub fn resolved(
        &mut self,
        peer: ReplicaId,
        addresses: Result<Vec<SocketAddr>, HandshakeError>,
    ) {
        let link = self.links.get_mut(peer).expect("it was asked for");
        let Some(dialler) = &mut link.dialler else {
            // It will call from there.
            if let Ok(addresses) = addresses {
                self.limiter.expect_addresses(peer, &addresses);
                link.expected_from = addresses;
            }
            return;
        };
        match addresses {
            Ok(addresses) => dialler.set_addresses(addresses),
            // An earlier or an invited call was faster than the lookup.
            Err(_) if dialler.is_connected() => {}
            Err(error) => {
                self.counters.handshake_failures.add(1);
                let why = rate_limited_log::words(&error);
                link.log
                    .warn(format!("cannot reach replica {}: {why}", peer.0));
                dialler.rest(self.now, backoff::DELAY_MAX);
            }
        }
    }
}
