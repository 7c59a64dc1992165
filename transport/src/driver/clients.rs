//! The table of connected clients, with what they share.

use std::collections::BTreeSet;

use bytes::Bytes;
use synod_engine::ids::{ClientId, IdMap};

use crate::limits::Limits;
use crate::return_times::ReturnTimes;
use crate::total::Total;

/// What is read from all clients in one turn. Their windows hold far more, and heartbeats would wait for all of it.
const TURN_BYTES_MAX: usize = 8 * 1024 * 1024;
/// What is read from each client beyond that, so that a few cannot keep the others from being read.
const TURN_BYTES_OF_EACH: usize = 4 * 1024;

#[derive(Default)]
pub struct Clients {
    /// The connection of each client.
    connections: IdMap<ClientId, usize>,
    /// The last announcement, which is also sent to new clients.
    pub announcement: Option<Bytes>,
    last_id: u64,
    /// The total size of the QUIC windows given to clients, in each direction.
    granted_bytes: usize,
    /// The total size of waiting replies.
    pub queued: Total,
    /// The total size of incomplete requests.
    pub unfinished: Total,
    pub return_times: ReturnTimes,
    /// What was read in this turn, and the clients that have to wait for the next one.
    read_bytes: usize,
    waiting: BTreeSet<ClientId>,
}

impl Clients {
    pub fn len(&self) -> usize {
        self.connections.len()
    }

    pub fn connection(&self, client: ClientId) -> Option<usize> {
        self.connections.get(&client).copied()
    }

    pub fn ids(&self) -> impl Iterator<Item = ClientId> {
        self.connections.keys().copied()
    }

    pub fn connections(&self) -> Vec<usize> {
        self.connections.values().copied().collect()
    }

    /// Begins a turn, and passes the connections of the clients that have waited for it to `resume`.
    pub fn begin(&mut self, resume: impl FnMut(usize)) {
        self.read_bytes = 0;
        if self.has_waiting() {
            let waiting = std::mem::take(&mut self.waiting).into_iter();
            (waiting.filter_map(|client| self.connection(client))).for_each(resume);
        }
    }

    /// How much may be read from this client now, unless it waits for the next turn.
    pub fn allowance(&self, client: ClientId) -> Option<usize> {
        let left = TURN_BYTES_MAX.saturating_sub(self.read_bytes);
        (!self.waiting.contains(&client)).then_some(left.max(TURN_BYTES_OF_EACH))
    }

    /// So much was read from a client. Returns whether it `has_more` that has to wait for the next turn.
    pub fn note_read(&mut self, client: ClientId, bytes: usize, has_more: bool) -> bool {
        self.read_bytes += bytes;
        has_more && self.read_bytes >= TURN_BYTES_MAX && self.waiting.insert(client)
    }

    /// Whether a client waits for the next turn.
    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Adds a client, and returns its id and the size of its windows. `None` if there are too many.
    pub fn add(&mut self, connection: usize, limits: &Limits) -> Option<(ClientId, usize)> {
        if self.len() >= limits.clients_max {
            return None;
        }
        let granted_bytes = limits.client_window_bytes(self.len(), self.granted_bytes);
        self.granted_bytes += granted_bytes;
        self.last_id += 1;
        let id = ClientId(self.last_id);
        self.connections.insert(id, connection);
        Some((id, granted_bytes))
    }

    pub fn remove(&mut self, client: ClientId, granted_bytes: usize) {
        if self.connections.remove(&client).is_some() {
            self.granted_bytes -= granted_bytes;
        }
    }
}
