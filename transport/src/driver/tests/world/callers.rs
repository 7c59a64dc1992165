//! First packets whose handshakes are never completed.

use std::net::SocketAddr;

use super::{PORT, World, address};
use crate::FirstPackets;
use crate::driver::received::Received;

impl World {
    /// Whose call is answered next, or nobody's.
    pub fn next_caller(&self, at: usize) -> Option<usize> {
        let endpoint = self.replicas[at].endpoint.as_ref().expect("it runs");
        let caller = endpoint.next_caller()?;
        (0..self.replicas.len()).find(|at| address(*at) == caller)
    }

    /// First packets of strangers, all at once, and a turn.
    pub fn flood(&mut self, at: usize, packets: u32) {
        self.call_from_strangers(at, packets);
        self.turn(at);
    }

    pub fn call_from_strangers(&mut self, at: usize, packets: u32) {
        let strangers = (0..packets).map(|nth| SocketAddr::from(([192, 0, 2, nth as u8], 9)));
        self.call(at, FirstPackets::new(1), strangers);
    }

    /// Calls that the peer never completes, as if it heard no answer.
    pub fn call_in_vain(&mut self, at: usize, peer: usize, packets: u32) {
        let first = FirstPackets::new(1 + packets);
        self.call(at, first, (0..packets).map(|_| address(peer)));
    }

    /// Ends a turn, and returns whether a stranger was answered.
    pub fn answers_stranger(&mut self, at: usize) -> bool {
        let endpoint = self.replicas[at].endpoint.as_mut().expect("it runs");
        endpoint.answer_callers();
        endpoint.process();
        let sent = std::iter::from_fn(|| endpoint.transmit(&mut Vec::new()));
        sent.filter(|each| each.destination.port() != PORT).count() > 0
    }

    fn call(&mut self, at: usize, mut first: FirstPackets, all: impl Iterator<Item = SocketAddr>) {
        for from in all {
            self.call_with(at, from, &first.write());
        }
    }

    /// A first packet whose tag is wrong.
    pub fn call_unreadably(&mut self, at: usize, peer: usize) {
        let mut bytes = FirstPackets::new(1).write().to_vec();
        *bytes.last_mut().expect("it is a packet") ^= 1;
        self.call_with(at, address(peer), &bytes);
    }

    /// A datagram that is on its way to this replica.
    pub fn overhear(&self, at: usize) -> Vec<u8> {
        let found = self.datagrams.values().find(|each| each.to == address(at));
        found.expect("something is on its way").bytes.clone()
    }

    pub fn call_with(&mut self, at: usize, from: SocketAddr, bytes: &[u8]) {
        self.endpoint(at).receive(Received {
            from,
            to: None,
            ecn: None,
            datagram_bytes: bytes.len(),
            bytes: bytes.into(),
        });
    }
}
