//! The room that waiting queries take, and who takes it.

use super::QUERIES_WAITING_BYTES_MAX;
use crate::ids::{ClientId, IdMap};

#[derive(Debug, Default)]
pub(super) struct Room {
    bytes: usize,
    /// None of them is 0.
    by_client: IdMap<ClientId, usize>,
}

impl Room {
    /// A client may have as much as there is left, so that a slow one leaves some. What it has counts from the start: while a quorum is
    /// asked, nobody knows yet how slowly it will read.
    pub fn is_open_to(&self, client: ClientId) -> bool {
        let left = QUERIES_WAITING_BYTES_MAX.saturating_sub(self.bytes);
        self.bytes < left || self.by_client.get(&client).copied().unwrap_or(0) < left
    }

    pub fn take(&mut self, client: ClientId, bytes: usize) {
        self.bytes += bytes;
        *self.by_client.entry(client).or_default() += bytes;
    }

    pub fn give_back(&mut self, client: ClientId, bytes: usize) {
        self.bytes -= bytes;
        if let Some(taken) = self.by_client.get_mut(&client) {
            *taken -= bytes;
            if *taken == 0 {
                self.by_client.remove(&client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_without_queries_is_forgotten() {
        let mut room = Room::default();
        room.take(ClientId(1), 5);
        room.give_back(ClientId(1), 5);
        assert!(room.by_client.is_empty());
    }
}
