//! Received frames waiting for the engine's next turn. Control frames, data from peers, and clients have separate
//! limits in bytes, so that none of them can starve the others.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use synod_engine::ids::{ClientId, Owner, ReplicaId, ReplicaSet};
use synod_engine::seams::Arrival;
use synod_engine::wire::Lane;
use synod_engine::wire::client::ClientMessage;

use crate::counters::Counters;
use crate::limits::Limits;

/// The memory used by a frame in addition to its bytes: its entry in a queue and the reference to its buffer. Without
/// this, very short frames could occupy fifty times the limit.
pub const ARRIVAL_BYTES: usize = 64;
/// A single client may use this fraction of the limit for clients, and more while half of that remains free.
const CLIENT_SHARES: usize = 8;

/// Everything that has arrived since the last turn.
pub struct Arrivals {
    limits: Limits,
    counters: Arc<Counters>,
    control: Vec<Arrival>,
    control_bytes: usize,
    rest: Vec<Arrival>,
    peer_bytes: usize,
    client_bytes: usize,
    /// Peers whose processes seem to have ended since the last turn.
    peers_gone: ReplicaSet,
    /// Peers whose links have become ready since the last turn.
    links_ready: ReplicaSet,
    /// Clients that have disconnected since the last turn. The engine need not process their frames.
    gone: HashSet<ClientId>,
    /// How often everything was taken.
    drains: u64,
}

/// What a client has among the arrivals. Its reader keeps this.
pub struct ClientShare {
    client: ClientId,
    /// The number of `drains` for which the other fields are valid.
    drains: u64,
    bytes: usize,
    status: bool,
    snapshot: bool,
}

impl ClientShare {
    /// Of a client from which nothing has come yet.
    pub fn new(client: ClientId) -> ClientShare {
        ClientShare {
            client,
            drains: 0,
            bytes: 0,
            status: false,
            snapshot: false,
        }
    }
}

impl Arrivals {
    pub fn new(limits: Limits, counters: Arc<Counters>) -> Arrivals {
        Arrivals {
            limits,
            counters,
            control: Vec::new(),
            control_bytes: 0,
            rest: Vec::new(),
            peer_bytes: 0,
            client_bytes: 0,
            peers_gone: ReplicaSet::EMPTY,
            links_ready: ReplicaSet::EMPTY,
            gone: HashSet::new(),
            drains: 0,
        }
    }

    /// Moves everything to `arrivals`, control frames first. Frames of one lane or one client stay in order.
    pub fn drain(&mut self, arrivals: &mut Vec<Arrival>) {
        let links_ready = std::mem::replace(&mut self.links_ready, ReplicaSet::EMPTY);
        arrivals.extend(links_ready.iter().map(|peer| Arrival::LinkReady { peer }));
        arrivals.append(&mut self.control);
        self.skip_gone();
        arrivals.append(&mut self.rest);
        let peers_gone = std::mem::replace(&mut self.peers_gone, ReplicaSet::EMPTY);
        arrivals.extend(peers_gone.iter().map(|peer| Arrival::PeerGone { peer }));
        self.drains += 1;
        self.control_bytes = 0;
        self.peer_bytes = 0;
        self.client_bytes = 0;
    }

    pub fn is_empty(&self) -> bool {
        self.control.is_empty()
            && self.rest.is_empty()
            && self.peers_gone.is_empty()
            && self.links_ready.is_empty()
    }

    /// Whether there is room for frames from this lane. Control has a separate limit, so it never waits for data.
    pub fn has_room(&self, lane: Lane) -> bool {
        match lane {
            Lane::Control => self.control_bytes < self.limits.inbox_control_bytes_max,
            Lane::Data | Lane::Bulk => self.peer_bytes < self.limits.inbox_peer_bytes_max,
        }
    }

    /// Counts a reader that has to wait for room.
    pub fn note_wait(&self, lane: Lane) {
        match lane {
            Lane::Control => self.counters.inbox_control_waits.add(1),
            Lane::Data | Lane::Bulk => self.counters.inbox_peer_waits.add(1),
        }
    }

    /// Adds frames from one lane. The limit may be exceeded by one batch, because a reader looks for room before it
    /// reads.
    pub fn push_peer(&mut self, from: ReplicaId, lane: Lane, frames: &mut Vec<Bytes>) {
        let bytes: usize = frames.iter().map(cost).sum();
        let arrivals = frames.drain(..).map(|frame| Arrival::Peer { from, frame });
        match lane {
            Lane::Control => {
                self.control.extend(arrivals);
                self.control_bytes += bytes;
            }
            Lane::Data | Lane::Bulk => {
                self.rest.extend(arrivals);
                self.peer_bytes += bytes;
            }
        }
    }

    /// Adds frames from one client, and leaves those in `frames` that exceed the limit for all clients or the share of
    /// this one. If there are no others, a frame of any length is accepted, so that none is refused forever. At most
    /// one status request per client waits here; further ones are dropped, because one answer serves them all. The first
    /// request for a snapshot is never refused either, because its sender waits for no answer.
    pub fn offer_client(&mut self, share: &mut ClientShare, frames: &mut Vec<Bytes>) {
        if share.drains != self.drains {
            *share = ClientShare::new(share.client);
            share.drains = self.drains;
        }
        frames.retain(|frame| !self.takes(share, frame));
    }

    /// Whether the frame does not have to be refused.
    fn takes(&mut self, share: &mut ClientShare, frame: &Bytes) -> bool {
        let bytes = cost(frame);
        if ClientMessage::is_status(frame) {
            if std::mem::replace(&mut share.status, true) {
                self.counters.inbox_status_coalesced.add(1);
                return true;
            }
        } else if !ClientMessage::is_snapshot(frame) || std::mem::replace(&mut share.snapshot, true)
        {
            let bytes_max = self.limits.inbox_client_bytes_max;
            let full = self.client_bytes > 0 && self.client_bytes + bytes > bytes_max;
            let over = share.bytes > 0 && share.bytes + bytes > bytes_max / CLIENT_SHARES;
            // A whole window arrives at once after a long turn, or when a lost packet is repaired.
            let is_scarce = self.client_bytes + bytes > bytes_max / 2;
            if full || over && is_scarce {
                return false;
            }
        }
        self.client_bytes += bytes;
        share.bytes += bytes;
        self.rest.push(Arrival::Client {
            client: share.client,
            frame: frame.clone(),
        });
        true
    }

    /// Adds a peer whose process seems to have ended. It follows everything that the peer has sent.
    pub fn push_peer_gone(&mut self, peer: ReplicaId) {
        self.peers_gone.insert(peer);
    }

    /// Adds a link that takes frames again. It precedes all frames of the turn.
    pub fn push_link_ready(&mut self, peer: ReplicaId) {
        self.links_ready.insert(peer);
    }

    /// Adds the owner of a client, which precedes its first frame. Never refused, like its end.
    pub fn push_client_named(&mut self, client: ClientId, owner: Owner) {
        self.rest.push(Arrival::ClientNamed { client, owner });
    }

    /// Never refused. There are at most about `clients_max` of these in each turn.
    pub fn push_client_gone(&mut self, client: ClientId) {
        self.gone.insert(client);
        self.rest.push(Arrival::ClientGone { client });
    }

    fn skip_gone(&mut self) {
        if self.gone.is_empty() {
            return;
        }
        let gone = std::mem::take(&mut self.gone);
        self.rest.retain(|arrival| match arrival {
            Arrival::Client { client, .. } => !gone.contains(client),
            Arrival::Peer { .. }
            | Arrival::PeerGone { .. }
            | Arrival::LinkReady { .. }
            | Arrival::ClientNamed { .. }
            | Arrival::ClientGone { .. } => true,
        });
    }
}

/// The bytes for which a frame counts towards a limit.
pub fn cost(frame: &Bytes) -> usize {
    frame.len() + ARRIVAL_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limited(client_bytes_max: usize) -> Arrivals {
        let limits = Limits {
            inbox_client_bytes_max: client_bytes_max,
            ..Limits::default()
        };
        Arrivals::new(limits, Arc::default())
    }

    /// How many of `count` one-byte frames are accepted.
    fn offer(arrivals: &mut Arrivals, share: &mut ClientShare, kind: u8, count: usize) -> usize {
        let mut frames = vec![Bytes::from(vec![kind]); count];
        arrivals.offer_client(share, &mut frames);
        count - frames.len()
    }

    fn drained(arrivals: &mut Arrivals) -> usize {
        let mut all = Vec::new();
        arrivals.drain(&mut all);
        all.len()
    }

    #[test]
    fn the_shortest_frames_hold_no_more_memory_than_the_budget_and_a_client_its_part_of_it() {
        const BYTES: usize = 1 << 20;
        let mut arrivals = limited(BYTES);
        let mut shares: Vec<ClientShare> =
            (1..=12).map(|id| ClientShare::new(ClientId(id))).collect();
        let taken = offer(&mut arrivals, &mut shares[0], 77, 4 << 20);
        assert_eq!(taken, BYTES / 2 / (ARRIVAL_BYTES + 1));
        let of_second = offer(&mut arrivals, &mut shares[1], 77, 1 << 16);
        assert_eq!(of_second, BYTES / CLIENT_SHARES / (ARRIVAL_BYTES + 1));
        let mut all = taken + of_second;
        for share in &mut shares[2..] {
            all += offer(&mut arrivals, share, 77, 1 << 16);
        }
        assert_eq!(all, BYTES / (ARRIVAL_BYTES + 1));
        assert!(all * size_of::<Arrival>() <= BYTES);
        assert_eq!(drained(&mut arrivals), all);
        assert_eq!(offer(&mut arrivals, &mut shares[0], 77, 1), 1);
    }

    #[test]
    fn one_question_for_the_status_waits_even_in_a_full_inbox_and_more_are_dropped() {
        let mut arrivals = limited(100);
        let (mut one, mut other) = (ClientShare::new(ClientId(1)), ClientShare::new(ClientId(2)));
        let status = ClientMessage::Status.encode()[4];
        assert_eq!(offer(&mut arrivals, &mut one, 77, 3), 1);
        assert_eq!(offer(&mut arrivals, &mut one, status, 4 << 20), 4 << 20);
        assert_eq!(offer(&mut arrivals, &mut other, status, 2), 2);
        assert_eq!(drained(&mut arrivals), 3);
        assert_eq!(offer(&mut arrivals, &mut one, status, 2), 2);
        assert_eq!(drained(&mut arrivals), 1);
    }

    #[test]
    fn one_request_for_a_snapshot_waits_even_in_a_full_inbox() {
        let mut arrivals = limited(100);
        let mut share = ClientShare::new(ClientId(1));
        let snapshot = ClientMessage::Snapshot.encode()[4];
        for _ in 0..2 {
            assert_eq!(offer(&mut arrivals, &mut share, 77, 3), 1);
            assert_eq!(offer(&mut arrivals, &mut share, snapshot, 3), 1);
            assert_eq!(drained(&mut arrivals), 2);
        }
    }

    #[test]
    fn what_a_client_sent_that_is_gone_is_skipped() {
        let mut arrivals = limited(1 << 20);
        let (mut gone, mut here) = (ClientShare::new(ClientId(1)), ClientShare::new(ClientId(2)));
        offer(&mut arrivals, &mut gone, 77, 100);
        offer(&mut arrivals, &mut here, 77, 3);
        arrivals.push_client_gone(ClientId(1));
        assert_eq!(drained(&mut arrivals), 4);
    }
}
