//! The table of connected clients, with what they share.

use bytes::Bytes;
use synod_engine::ids::{ClientId, IdMap};

use crate::limits::Limits;
use crate::return_times::ReturnTimes;
use crate::total::Total;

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
}

impl Clients {
    pub fn len(&self) -> usize {
        self.connections.len()
    }

    pub fn connection(&self, client: ClientId) -> Option<usize> {
        self.connections.get(&client).copied()
    }

    pub fn connections(&self) -> Vec<usize> {
        self.connections.values().copied().collect()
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
