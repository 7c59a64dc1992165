//! Limits the handshakes under way, separately for peers and for strangers, so that neither handshakes that never
//! finish nor any number of clients can keep a peer out.
//!
//! Before TLS, only the address of a caller is known, and it may be forged. A caller with an unproven address
//! therefore gets one of a few places. Once these are taken, it is asked to prove its address (with QUIC's Retry),
//! which uses no memory here. Callers that have done so get one of the remaining places or no answer at all, in which
//! case they try again on their own. A place is occupied until the Hello has been exchanged, which takes a limited
//! time.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use synod_engine::ids::ReplicaId;

use crate::address::same;
use crate::limits::Limits;

/// While the gateway is full, peers from unknown addresses, and clients that are to be told why they are refused, can
/// still connect one after another.
const PLACES_WHILE_FULL: usize = 2;

pub struct HandshakeLimiter {
    state: Mutex<State>,
    limits: Limits,
}

#[derive(Default)]
struct State {
    /// The expected addresses of each peer, and the last known one.
    peers: HashMap<ReplicaId, (Vec<SocketAddr>, Option<SocketAddr>)>,
    known: Occupancy,
    strangers: Occupancy,
}

/// The handshakes under way.
#[derive(Default)]
struct Occupancy {
    all: usize,
    /// Counted by network, because a single network may not use more than half of the places, unless all peers are in
    /// it.
    of_network: HashMap<IpAddr, usize>,
}

/// The two kinds of callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    /// It calls from the address of a peer.
    Known,
    Stranger,
}

/// A caller before TLS.
#[derive(Clone, Copy, Debug)]
pub struct HandshakeRequest {
    pub address: SocketAddr,
    /// Whether it has proved that it receives what is sent to its address.
    pub proven: bool,
    /// Whether the gateway has no room for another client.
    pub gateway_full: bool,
}

pub enum Verdict {
    /// It may begin the handshake.
    Accept(HandshakePermit),
    /// It has to prove its address first.
    Prove,
    /// It is told that there is no room.
    Refuse,
    /// It gets no answer.
    Ignore,
}

/// Permission for one handshake, released when it is dropped.
pub struct HandshakePermit {
    limiter: Arc<HandshakeLimiter>,
    caller: Caller,
    network: IpAddr,
}

impl HandshakeLimiter {
    /// `peers` are those that may dial or invite this replica.
    pub fn new(
        limits: Limits,
        peers: impl Iterator<Item = (ReplicaId, Option<SocketAddr>)>,
    ) -> HandshakeLimiter {
        let peers = peers.map(|(peer, address)| (peer, (Vec::from_iter(address), None)));
        let state = State {
            peers: peers.collect(),
            ..State::default()
        };
        HandshakeLimiter {
            state: Mutex::new(state),
            limits,
        }
    }

    pub fn decide(self: &Arc<HandshakeLimiter>, request: HandshakeRequest) -> Verdict {
        let mut state = self.lock();
        let caller = state.caller(request.address);
        let network = network(request.address.ip());
        let taken = state.taken(caller);
        let places = match caller {
            Caller::Known => self.limits.peer_handshakes_max,
            Caller::Stranger if request.gateway_full => {
                PLACES_WHILE_FULL.min(self.limits.stranger_handshakes_max)
            }
            Caller::Stranger => self.limits.stranger_handshakes_max,
        };
        if !request.proven && taken.all >= places.div_ceil(4) {
            return match caller {
                Caller::Stranger if request.gateway_full && taken.all >= places => Verdict::Refuse,
                _ => Verdict::Prove,
            };
        }
        let of_network = taken.of_network.get(&network).copied().unwrap_or(0);
        // Several peers may be in the same network.
        let crowded = caller == Caller::Stranger && of_network >= places.div_ceil(2);
        if taken.all >= places || crowded {
            return match caller {
                Caller::Stranger if request.gateway_full => Verdict::Refuse,
                _ => Verdict::Ignore,
            };
        }
        taken.all += 1;
        *taken.of_network.entry(network).or_default() += 1;
        drop(state);
        Verdict::Accept(HandshakePermit {
            limiter: Arc::clone(self),
            caller,
            network,
        })
    }

    /// Whether any peer is expected to call from there.
    pub fn is_peer_address(&self, address: SocketAddr) -> bool {
        self.lock().caller(address) == Caller::Known
    }

    /// `peer` has proved with its certificate that it is calling from `address`.
    pub fn confirm_address(&self, peer: ReplicaId, address: SocketAddr) {
        if let Some((_, known)) = self.lock().peers.get_mut(&peer) {
            *known = Some(address);
        }
    }

    /// `peer` is expected to call from one of these, according to its host name.
    pub fn expect_addresses(&self, peer: ReplicaId, addresses: &[SocketAddr]) {
        if let Some((expected, _)) = self.lock().peers.get_mut(&peer) {
            *expected = addresses.to_vec();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state
            .lock()
            .expect("no thread panics while it holds the lock")
    }
}

impl State {
    fn caller(&self, address: SocketAddr) -> Caller {
        let mut known = self
            .peers
            .values()
            .flat_map(|(expected, last)| expected.iter().chain(last));
        match known.any(|known| same(*known, address)) {
            true => Caller::Known,
            false => Caller::Stranger,
        }
    }

    fn taken(&mut self, caller: Caller) -> &mut Occupancy {
        match caller {
            Caller::Known => &mut self.known,
            Caller::Stranger => &mut self.strangers,
        }
    }
}

impl HandshakePermit {
    /// The time limit for TLS, and again for the Hello.
    pub fn handshake_max(&self) -> Duration {
        let limits = &self.limiter.limits;
        Duration::from_millis(match self.caller {
            Caller::Known => limits.handshake_ms_max,
            Caller::Stranger => limits
                .stranger_handshake_ms_max
                .max(limits.handshake_ms_max),
        })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut state = self.limiter.lock();
        let taken = state.taken(self.caller);
        taken.all -= 1;
        let of_network = taken.of_network.get_mut(&self.network);
        let of_network = of_network.expect("it was counted when it was taken");
        *of_network -= 1;
        if *of_network == 0 {
            taken.of_network.remove(&self.network);
        }
    }
}

/// The range of addresses that a single caller can easily obtain: one IPv4 address, or an IPv6 /64.
pub fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: &str = "10.0.0.1:7001";

    fn limiter() -> Arc<HandshakeLimiter> {
        let limits = Limits {
            peer_handshakes_max: 8,
            stranger_handshakes_max: 16,
            ..Limits::default()
        };
        let peer = (ReplicaId(1), Some(PEER.parse().expect("an address")));
        Arc::new(HandshakeLimiter::new(limits, [peer].into_iter()))
    }

    fn decide(address: &str, proven: bool, gateway_full: bool) -> HandshakeRequest {
        HandshakeRequest {
            address: address.parse().expect("an address"),
            proven,
            gateway_full,
        }
    }

    fn accept(
        limiter: &Arc<HandshakeLimiter>,
        request: HandshakeRequest,
    ) -> Option<HandshakePermit> {
        match limiter.decide(request) {
            Verdict::Accept(permit) => Some(permit),
            Verdict::Prove | Verdict::Refuse | Verdict::Ignore => None,
        }
    }

    #[test]
    fn the_unproven_get_a_quarter_and_then_have_to_prove_their_address() {
        let limiter = limiter();
        let from = |n: usize| decide(&format!("192.0.2.{n}:9"), false, false);
        let mut permits: Vec<_> = (0..4)
            .map(|n| accept(&limiter, from(n)).expect("free"))
            .collect();
        assert!(matches!(limiter.decide(from(5)), Verdict::Prove));
        // Those with a proven address find the rest free.
        for n in 4..16 {
            let proven = decide(&format!("192.0.2.{n}:9"), true, false);
            permits.push(accept(&limiter, proven).expect("free"));
        }
        let late = decide("192.0.2.99:9", true, false);
        assert!(matches!(limiter.decide(late), Verdict::Ignore));
        permits.pop();
        assert!(accept(&limiter, late).is_some(), "a place that became free");
    }

    #[test]
    fn a_peer_finds_its_place_however_many_strangers_and_forgers_there_are() {
        let limiter = limiter();
        let strangers: Vec<_> = (0..64)
            .filter_map(|n| accept(&limiter, decide(&format!("192.0.2.{n}:9"), true, false)))
            .collect();
        assert_eq!(strangers.len(), 16);
        // Packets with the forged address of a peer.
        let forged: Vec<_> = (0..64)
            .filter_map(|_| accept(&limiter, decide(PEER, false, true)))
            .collect();
        assert_eq!(forged.len(), 2);
        assert!(matches!(
            limiter.decide(decide(PEER, false, true)),
            Verdict::Prove
        ));
        assert!(accept(&limiter, decide(PEER, true, true)).is_some());
    }

    #[test]
    fn one_network_holds_half_of_the_places() {
        let limiter = limiter();
        let held: Vec<_> = (0..64)
            .filter_map(|n| {
                accept(
                    &limiter,
                    decide(&format!("[2001:db8::{n:x}]:9"), true, false),
                )
            })
            .collect();
        assert_eq!(held.len(), 8);
        assert!(accept(&limiter, decide("[2001:db8:1::1]:9", true, false)).is_some());
    }

    #[test]
    fn while_the_gateway_is_full_a_forger_leaves_a_place_to_those_that_prove_their_address() {
        let limiter = limiter();
        let _forged = accept(&limiter, decide("192.0.2.1:9", false, true)).expect("free");
        let moved = |proven| decide("192.0.2.7:9", proven, true);
        assert!(matches!(limiter.decide(moved(false)), Verdict::Prove));
        let _second = accept(&limiter, moved(true)).expect("free");
        assert!(matches!(limiter.decide(moved(false)), Verdict::Refuse));
    }

    #[test]
    fn while_the_gateway_is_full_strangers_hear_so_and_a_moved_peer_gets_in() {
        let limiter = limiter();
        let full = |n: usize| decide(&format!("192.0.2.{n}:9"), true, true);
        let first = accept(&limiter, full(1)).expect("one after the other");
        assert!(matches!(limiter.decide(full(1)), Verdict::Refuse));
        let _second = accept(&limiter, full(2)).expect("of another network");
        assert!(matches!(limiter.decide(full(3)), Verdict::Refuse));
        drop(first);
        assert!(accept(&limiter, full(3)).is_some());
        // A caller with a valid certificate is no longer a stranger.
        let moved = decide("192.0.2.7:9", true, true);
        let _third = accept(&limiter, full(4)).expect("free");
        assert!(matches!(limiter.decide(moved), Verdict::Refuse));
        limiter.confirm_address(ReplicaId(1), moved.address);
        assert!(accept(&limiter, moved).is_some());
    }
}
