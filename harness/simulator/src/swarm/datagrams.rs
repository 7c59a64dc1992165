//! Seeds in which links carry datagrams, and hundreds of clients come at once.

use crate::faults::{Fault, FaultSet};
use crate::random::Random;

use super::{MS, Plan};

const DATAGRAM_STREAM: u64 = 53;

/// So many seeds of a thousand have links that carry datagrams.
const DATAGRAM_SEEDS: u64 = 50;

const CALLER_STREAM: u64 = 62;

/// A replica is busy with a handshake for this part of an election timeout.
const HANDSHAKES_IN_TIMEOUT: u64 = 10;

/// So long a replica is busy with all clients that come at once. Whoever has no patience has given up before.
const CALLERS_NS: u64 = 3_000 * MS;
const CALLERS_MAX: u64 = 64;

/// Clients that all call one replica at the same moment, with the production library.
#[derive(Clone, Copy, Debug)]
pub struct CallerPlan {
    pub clients: usize,
    /// How long the beginning of a handshake keeps a replica busy, in nanoseconds.
    pub handshake_ns: u64,
}

impl Plan {
    /// Handshakes cost time, so only some seeds have them. QUIC has one path for all lanes: none of them fails alone.
    pub(super) fn draw_datagrams(&mut self, seed: u64, allowed: FaultSet) {
        let random = &mut Random::new(seed, DATAGRAM_STREAM);
        let needs_them =
            self.faults.contains(Fault::ConnectStorm) || self.faults.contains(Fault::BlackHole);
        let is_asked_for = allowed != FaultSet::ALL && needs_them;
        if random.permille(DATAGRAM_SEEDS) || is_asked_for {
            self.datagram_bytes = Some(random.one_of(&[1_280, 1_452, 8_952]));
            self.faults = self
                .faults
                .without(Fault::DataCut)
                .without(Fault::NewestLost);
        }
        if self.datagram_bytes.is_none() {
            self.faults = self
                .faults
                .without(Fault::ConnectStorm)
                .without(Fault::BlackHole);
        }
        if self.faults.contains(Fault::ConnectStorm) {
            let handshake_ns = self.timers.election_timeout_ns / HANDSHAKES_IN_TIMEOUT;
            let most = (CALLERS_NS / handshake_ns).min(CALLERS_MAX);
            let clients = Random::new(seed, CALLER_STREAM).between(most / 2, most) as usize;
            self.callers = Some(CallerPlan {
                clients,
                handshake_ns,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::Bounds;

    #[test]
    fn seeds_with_datagrams_have_narrow_links_and_only_they_have_black_holes() {
        let plans = (1..=1_000).map(|seed| Plan::draw(seed, &Bounds::default()));
        let (with, without): (Vec<_>, Vec<_>) =
            plans.partition(|plan| plan.datagram_bytes.is_some());
        let has_black_holes = |plan: &Plan| plan.faults.contains(Fault::BlackHole);
        assert!(with.iter().any(|plan| plan.links.bytes_per_s.is_some()));
        assert!(with.iter().any(has_black_holes));
        assert!(!without.iter().any(has_black_holes));
    }
}
