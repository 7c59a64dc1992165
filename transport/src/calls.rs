//! The first packets of connections about which nothing has been decided yet.
//!
//! A peer calls several times a second until it is answered, and gives each call up after a second. A replica that has fallen behind
//! could therefore spend all its handshakes on calls that were given up, and never catch up. So of a peer's calls, only the one that
//! arrived last is worth a handshake.

use std::collections::VecDeque;
use std::net::SocketAddr;

use synod_engine::ids::REPLICAS_MAX;

/// Calls from the addresses of peers that overtake others. These addresses may be forged, so the others have their turn as well.
pub const OVERTAKING_MAX: usize = REPLICAS_MAX as usize;

/// In the order in which they are to be answered. QUIC limits their number.
pub struct Calls<I>(VecDeque<Call<I>>);

pub struct Call<I> {
    /// What QUIC knows it by.
    pub incoming: I,
    /// The same peer has called again since. That call may be forged, so this one should be asked to prove its address, which is cheap.
    /// A proven call is outdated only by another proven one, and can be ignored.
    pub is_outdated: bool,
    origin: Origin,
}

/// What is known about a call before TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub address: SocketAddr,
    /// Whether it has proved that it receives what is sent there.
    pub is_proven: bool,
    /// Whether a peer is expected to call from there. Many clients may share one address.
    pub is_peer: bool,
}

impl<I> Calls<I> {
    pub fn new() -> Calls<I> {
        Calls(VecDeque::new())
    }

    /// Adds a call behind all others.
    pub fn push(&mut self, incoming: I, origin: Origin) {
        self.insert(self.len(), incoming, origin);
    }

    /// The same, except that peers overtake other callers.
    pub fn push_peers_first(&mut self, incoming: I, origin: Origin) {
        let peers = origin.is_peer.then(|| self.peers_ahead());
        let place = peers.filter(|peers| *peers < OVERTAKING_MAX);
        self.insert(place.unwrap_or(self.len()), incoming, origin);
    }

    fn insert(&mut self, place: usize, incoming: I, origin: Origin) {
        let mut call = Call {
            incoming,
            is_outdated: false,
            origin,
        };
        let is_before = |other: &Call<I>| other.origin == origin && !other.is_outdated;
        if origin.is_peer
            && let Some(at) = self.0.iter().position(is_before)
        {
            let before = &mut self.0[at];
            before.is_outdated = true;
            // The peer keeps its place, or in a long queue each of its calls would be outdated before its turn.
            if at < place {
                std::mem::swap(before, &mut call);
            }
        }
        self.0.insert(place, call);
    }

    /// The number of calls of peers that wait before all others.
    pub fn peers_ahead(&self) -> usize {
        self.0.iter().take_while(|call| call.origin.is_peer).count()
    }

    /// Takes the call that has so many before it.
    pub fn remove(&mut self, place: usize) -> Option<Call<I>> {
        self.0.remove(place)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All of them, in order to send them away.
    pub fn drain(&mut self) -> impl Iterator<Item = I> {
        self.0.drain(..).map(|call| call.incoming)
    }

    /// The address of the first one.
    #[cfg(test)]
    pub fn first_address(&self) -> Option<SocketAddr> {
        self.0.front().map(|call| call.origin.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ports below 10 are those of peers.
    fn origin(port: u16, is_proven: bool) -> Origin {
        Origin {
            address: SocketAddr::from(([10, 0, 0, 1], port)),
            is_proven,
            is_peer: port < 10,
        }
    }

    /// The numbers of the calls that are not outdated.
    fn current(mut calls: Calls<usize>) -> Vec<usize> {
        let all = std::iter::from_fn(|| calls.remove(0));
        let current = all.filter(|call| !call.is_outdated);
        current.map(|call| call.incoming).collect()
    }

    #[test]
    fn a_call_is_outdated_only_by_the_same_peer_with_the_same_proof() {
        let mut calls = Calls::new();
        let ports = [1, 1, 2, 20, 20, 1, 1, 1];
        let proofs = [true, false, false, true, true, true, false, false];
        for (nth, (port, is_proven)) in ports.into_iter().zip(proofs).enumerate() {
            calls.push(nth, origin(port, is_proven));
        }
        assert_eq!(current(calls), [5, 7, 2, 3, 4]);
    }

    #[test]
    fn a_peer_that_calls_again_keeps_its_place_in_a_crowd() {
        let mut calls = Calls::new();
        for nth in 0..3 {
            calls.push(100 + nth, origin(20, true));
            calls.push(nth, origin(1, true));
        }
        assert_eq!(current(calls), [100, 2, 101, 102]);
    }

    #[test]
    fn the_later_call_counts_even_if_it_overtakes_the_earlier_one() {
        let mut calls = Calls::new();
        calls.push_peers_first(100, origin(20, false));
        for nth in 0..OVERTAKING_MAX {
            calls.push_peers_first(nth, origin(2, true));
        }
        calls.push_peers_first(49, origin(1, true));
        assert_eq!(calls.peers_ahead(), OVERTAKING_MAX);
        calls.remove(0);
        calls.push_peers_first(50, origin(1, true));
        assert_eq!(current(calls), [50, 100]);
    }
}
