//! Which connection a packet belongs to, once the handshake is over.

use std::collections::HashMap;
use std::net::SocketAddr;

use synod_engine::ids::IdMap;

use super::connection::Connection;
use super::header;
use super::parameters::ResetToken;

/// The numbers of connections.
#[derive(Default)]
pub struct Routes {
    /// The ids are random and of our own choice, so nobody can make them collide.
    by_id: IdMap<u64, usize>,
    /// The hash of this table has a secret key, so the time of a lookup tells nothing about a token.
    by_reset: HashMap<(SocketAddr, ResetToken), usize>,
}

impl Routes {
    /// Notes what is known of a connection by now.
    pub fn learn(&mut self, at: usize, connection: &Connection) {
        self.by_id.insert(connection.id(), at);
        self.by_reset
            .extend(connection.reset().map(|key| (key, at)));
    }

    pub fn forget(&mut self, connection: &Connection) {
        self.by_id.remove(&connection.id());
        if let Some(key) = connection.reset() {
            self.by_reset.remove(&key);
        }
    }

    /// The connection that this packet names.
    #[inline]
    pub fn find(&self, packet: &[u8]) -> Option<usize> {
        self.by_id.get(&header::destination(packet)?).copied()
    }

    /// The connection that the other side has forgotten, if this packet says so (RFC 9000, section 10.3).
    pub fn find_reset(&self, from: SocketAddr, packet: &[u8]) -> Option<usize> {
        self.by_reset.get(&(from, *packet.last_chunk()?)).copied()
    }
}
