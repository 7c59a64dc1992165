//! The driver without a socket and a clock, so that the simulator can carry its datagrams.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::BytesMut;
use synod_engine::ids::ReplicaId;
use synod_engine::seams::{Arrival, RoundTrip};
use synod_engine::wire::{Frame, Lane};

use super::endpoint::Endpoint;
use super::received::Received;
use crate::counters::Counters;
use crate::paths::Paths;
use crate::seeded::{Seed, repeating};
use crate::{TransportConfig, TransportError};

/// The connections of a replica. What a socket and a clock would tell comes in as values, and QUIC's randomness comes from
/// the seed of the configuration.
pub struct DetachedEndpoint {
    endpoint: Endpoint,
    counters: Arc<Counters>,
    buffer: Vec<u8>,
}

impl DetachedEndpoint {
    /// Begins to connect to the peers.
    pub fn new(config: &TransportConfig, now: Instant) -> Result<DetachedEndpoint, TransportError> {
        let seed = Seed(config.seed);
        let config = &TransportConfig {
            identity: repeating(&config.identity),
            ..config.clone()
        };
        // There is no kernel that knows a route.
        let paths = Paths::new(config.mtu_max, Arc::default(), |_| None);
        let counters = Arc::default();
        let endpoint = Endpoint::new(config, &counters, (paths, false, Some(seed)), now)?;
        Ok(DetachedEndpoint {
            endpoint,
            counters,
            buffer: Vec::new(),
        })
    }

    /// Takes in a datagram. [`DetachedEndpoint::turn`] does what follows from it.
    pub fn receive(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) {
        self.endpoint.begin(now);
        self.endpoint.receive(Received {
            from,
            to: None,
            ecn: None,
            datagram_bytes: datagram.len(),
            bytes: BytesMut::from(datagram),
        });
    }

    /// The port at this address has refused a datagram, or so it seems.
    pub fn refused(&mut self, now: Instant, address: SocketAddr) {
        self.endpoint.begin(now);
        self.endpoint.refused(address);
    }

    /// Sends a frame with the next turn, or drops it if there is no connection.
    pub fn send(&mut self, now: Instant, to: ReplicaId, lane: Lane, frame: &Frame) {
        self.endpoint.begin(now);
        self.endpoint.send(to, lane, frame);
    }

    /// Does everything that is due: appends what has arrived to `arrivals`, and gives each datagram with its destination to
    /// `transmit`. Returns whether it has begun a handshake after that. A real replica is busy with one for about a
    /// millisecond, and the next turn sends what follows from it.
    pub fn turn(
        &mut self,
        now: Instant,
        arrivals: &mut Vec<Arrival>,
        mut transmit: impl FnMut(SocketAddr, &[u8]),
    ) -> bool {
        self.endpoint.begin(now);
        self.endpoint.process();
        self.endpoint.drain(arrivals);
        while let Some(train) = self.endpoint.transmit(&mut self.buffer) {
            let datagram_bytes = train.segment_size.unwrap_or(train.size);
            for datagram in self.buffer[..train.size].chunks(datagram_bytes) {
                transmit(train.destination, datagram);
            }
        }
        let before = self.counters.handshakes_begun.get();
        self.endpoint.answer_callers();
        self.counters.handshakes_begun.get() > before
    }

    /// The round trip to a connected peer, and the bytes of values that wait for it.
    pub fn path(&self, peer: ReplicaId) -> Option<(RoundTrip, usize)> {
        self.endpoint
            .round_trip(peer)
            .zip(self.endpoint.unsent_bytes(peer))
    }

    /// When the next turn is due, even if nothing arrives. `now` is the time of the last one.
    pub fn deadline(&mut self, now: Instant) -> Option<Instant> {
        match self.endpoint.has_input() || self.endpoint.has_output() {
            true => Some(now),
            false => self.endpoint.deadline(),
        }
    }
}
