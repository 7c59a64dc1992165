//! How large the packets of a new connection may become, by what earlier connections found out about the path.
//!
//! The first hop says how much it carries. Within this machine that is the answer, and a connection begins with it. Beyond
//! an Ethernet of the usual size it nearly always is, so a connection tries that size alone. Only where the first hop takes
//! more than the rest of the world does a connection search, and those after it use what it has found.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::counter::Counter;
use crate::path::{MTU_MIN, Route};

/// The largest UDP payload of an Ethernet frame. If the first hop carries more than this, a later one may not.
pub const ETHERNET_MTU: u16 = 1_472;
/// A search stops when it gets this close. With coarse steps it ends after a few packets.
const STEP_MIN: u16 = 64;
/// The number of sizes that a search tries at most: the distance is halved each time.
const SEARCH_PROBES: u64 = 10;
/// How long a size remains known. After that a connection looks again, because the path may have become wider.
const FOUND_LIFE: Duration = Duration::from_secs(600);
/// The maximum number of hosts whose sizes are known.
const HOSTS_MAX: usize = 1_024;
/// Bytes per second that new connections may spend on large packets. Whoever receives one has to decrypt all of it.
/// When thousands of clients come back at once, most of them remain at packets
/// of [`ETHERNET_MTU`].
const PROBE_BYTES_PER_S: u64 = 2 * 1024 * 1024;

/// The largest packet that is sent in fragments. Two of them fill a train of 44 datagrams. Larger ones would lose more at once.
pub const PACKET_BYTES_MAX: u16 = 31_830;
/// No path needs more fragments for it.
pub const FRAGMENTS_MAX: usize = 32;
/// What each of them has besides its part of the packet.
pub const FRAGMENT_HEADER_BYTES: usize = 5;

/// Which packet sizes a connection tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Discovery {
    /// The size with which the connection begins.
    pub mtu_first: u16,
    /// The largest size.
    pub mtu_max: u16,
    /// QUIC halves the distance between what works and what does not, until it is smaller than this.
    pub step_min: u16,
}

impl Discovery {
    /// Any size up to `mtu_max`.
    pub fn search(mtu_max: u16) -> Discovery {
        Discovery {
            mtu_first: MTU_MIN,
            mtu_max,
            step_min: STEP_MIN,
        }
    }

    /// A size that is certain. Should it be wrong, QUIC notices that all large packets are lost.
    fn known(mtu: u16) -> Discovery {
        Discovery {
            mtu_first: mtu,
            ..Discovery::confirm(mtu)
        }
    }

    /// A size that the path is expected to carry. If it does not, only a few smaller ones are tried.
    pub fn confirm(mtu: u16) -> Discovery {
        Discovery {
            mtu_first: MTU_MIN,
            mtu_max: mtu,
            // Quinn skips the first half if it is smaller than a step, and tries the largest size at once.
            step_min: mtu.saturating_sub(MTU_MIN) / 2 + 1,
        }
    }

    /// The same for quinn's tasks between replicas, which begin small even if the size is certain: only when its packets grow
    /// does quinn adapt to the path how many of them may leave at once.
    #[must_use]
    pub fn between_replicas(self) -> Discovery {
        Discovery {
            mtu_first: MTU_MIN,
            ..self
        }
    }

    /// The same on a network that divides datagrams, where a probe would prove nothing.
    #[must_use]
    pub fn without_probes(self) -> Discovery {
        Discovery::known(self.mtu_first)
    }

    /// Whether the path may turn out so narrow that larger packets in fragments pay.
    pub fn may_be_narrow(self) -> bool {
        self.mtu_first <= ETHERNET_MTU && self.mtu_max > MTU_MIN
    }

    /// Whether it finds out how much the path carries, instead of trying what is expected.
    pub fn is_search(&self) -> bool {
        *self == Discovery::search(self.mtu_max)
    }

    /// The approximate size of the packets with which it tries.
    fn bytes(&self) -> u64 {
        let probes = if self.is_search() { SEARCH_PROBES } else { 1 };
        u64::from(self.mtu_max) * probes
    }
}

pub struct Paths {
    /// Asks the kernel.
    route_to: fn(SocketAddr) -> Option<Route>,
    /// The configured maximum.
    mtu_max: u16,
    found: HashMap<IpAddr, Found>,
    /// What new connections may still spend.
    spare_bytes: u64,
    spare_at: Option<Instant>,
    /// Counts the connections for which nothing was left.
    spared: Arc<Counter>,
}

#[derive(Clone, Copy)]
struct Found {
    mtu: u16,
    until: Instant,
}

/// Who is at the other end of a new connection, as far as its address tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    Peer,
    Other,
}

impl Paths {
    pub fn new(
        mtu_max: u16,
        spared: Arc<Counter>,
        route_to: fn(SocketAddr) -> Option<Route>,
    ) -> Paths {
        Paths {
            route_to,
            mtu_max,
            found: HashMap::new(),
            spare_bytes: PROBE_BYTES_PER_S,
            spare_at: None,
            spared,
        }
    }

    /// What a new connection to or from `address` should try. A link between replicas is not charged to the budget: it keeps its size for long,
    /// and often begins just when a crowd of clients has used that up. `current` returns the largest size that the present
    /// connections with the same host have found, and is only asked if nothing else is known.
    pub fn discovery(
        &mut self,
        now: Instant,
        address: SocketAddr,
        party: Party,
        current: impl FnOnce(IpAddr) -> Option<u16>,
    ) -> Discovery {
        let host = address.ip().to_canonical();
        let route = (self.route_to)(address);
        let mtu_max = route.map_or(self.mtu_max, |route| route.mtu.min(self.mtu_max));
        if route.is_some_and(|route| route.is_local) {
            return Discovery::known(mtu_max);
        }
        let is_usual = mtu_max <= ETHERNET_MTU;
        if !is_usual
            && !self.is_known(now, host)
            && let Some(mtu) = current(host)
        {
            self.learn(now, host, mtu);
        }
        let wanted = match self.found.get(&host) {
            Some(found) if found.until > now => Discovery::confirm(found.mtu.min(mtu_max)),
            _ if is_usual => Discovery::confirm(mtu_max),
            _ => Discovery::search(mtu_max),
        };
        if wanted.mtu_max <= ETHERNET_MTU || party == Party::Peer || self.spend(now, wanted.bytes())
        {
            return wanted;
        }
        self.spared.add(1);
        Discovery::confirm(ETHERNET_MTU)
    }

    fn is_known(&self, now: Instant, host: IpAddr) -> bool {
        self.found.get(&host).is_some_and(|found| found.until > now)
    }

    /// A connection with `host` has found this size. One that only confirmed it must not say so, or it would never be forgotten.
    pub fn learn(&mut self, now: Instant, host: IpAddr, mtu: u16) {
        let host = host.to_canonical();
        if mtu <= MTU_MIN {
            // It was too short to try anything else, or larger packets no longer arrive. The next one finds out.
            self.found.remove(&host);
            return;
        }
        if self.found.len() >= HOSTS_MAX && !self.found.contains_key(&host) {
            self.found.retain(|_, found| found.until > now);
            if self.found.len() >= HOSTS_MAX {
                return;
            }
        }
        let until = now + FOUND_LIFE;
        self.found.insert(host, Found { mtu, until });
    }

    /// Takes from the budget, which grows with time.
    fn spend(&mut self, now: Instant, bytes: u64) -> bool {
        let elapsed = self
            .spare_at
            .replace(now)
            .map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
        let earned = elapsed.as_secs_f64() * PROBE_BYTES_PER_S as f64;
        self.spare_bytes = (self.spare_bytes + earned as u64).min(PROBE_BYTES_PER_S);
        let has_enough = self.spare_bytes >= bytes;
        if has_enough {
            self.spare_bytes -= bytes;
        }
        has_enough
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local(_: SocketAddr) -> Option<Route> {
        Some(Route {
            mtu: 65_000,
            is_local: true,
        })
    }

    fn jumbo(_: SocketAddr) -> Option<Route> {
        Some(Route {
            mtu: 8_972,
            is_local: false,
        })
    }

    fn host(last: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, last], 7_000))
    }

    #[test]
    fn what_the_first_hop_settles_is_not_searched() {
        let now = Instant::now();
        let mut paths = Paths::new(65_000, Arc::default(), local);
        let found = paths.discovery(now, host(1), Party::Other, |_| {
            panic!("nothing else is asked")
        });
        assert_eq!((found.mtu_first, found.mtu_max), (65_000, 65_000));
        let mut narrow = Paths::new(1_452, Arc::default(), jumbo);
        assert_eq!(
            narrow.discovery(now, host(1), Party::Other, |_| None),
            Discovery::confirm(1_452)
        );
    }

    #[test]
    fn one_connection_searches_and_the_others_know() {
        let now = Instant::now();
        let mut paths = Paths::new(65_000, Arc::default(), jumbo);
        let unknown = |_| None;
        assert_eq!(
            paths.discovery(now, host(1), Party::Other, unknown),
            Discovery::search(8_972)
        );
        assert_eq!(
            paths.discovery(now, host(1), Party::Other, |_| Some(1_420)),
            Discovery::confirm(1_420)
        );
        assert_eq!(
            paths.discovery(now, host(1), Party::Other, unknown),
            Discovery::confirm(1_420)
        );
        assert_eq!(
            paths.discovery(now, host(2), Party::Other, unknown),
            Discovery::search(8_972)
        );
        // A path that became narrow, and one that may have become wide, are searched again.
        paths.learn(now, host(1).ip(), MTU_MIN);
        assert_eq!(
            paths.discovery(now, host(1), Party::Other, unknown),
            Discovery::search(8_972)
        );
        paths.learn(now, host(1).ip(), 1_420);
        let later = now + FOUND_LIFE;
        assert_eq!(
            paths.discovery(later, host(1), Party::Other, unknown),
            Discovery::search(8_972)
        );
    }

    #[test]
    fn a_crowd_spends_no_more_than_the_budget() {
        let now = Instant::now();
        let mut paths = Paths::new(65_000, Arc::default(), jumbo);
        let mut spent = |at: Instant| {
            let all =
                (0..1_000).map(|_| paths.discovery(at, host(1), Party::Other, |_| Some(8_972)));
            all.filter(|each| each.mtu_max > ETHERNET_MTU)
                .map(|each| each.bytes())
                .sum::<u64>()
        };
        let first = spent(now);
        assert!(first <= PROBE_BYTES_PER_S && first > PROBE_BYTES_PER_S / 2);
        assert_eq!(spent(now), 0);
        let second = spent(now + Duration::from_secs(1));
        assert!(second <= PROBE_BYTES_PER_S && second > PROBE_BYTES_PER_S / 2);
    }

    #[test]
    fn a_crowd_does_not_keep_a_link_from_large_packets() {
        let (now, mut paths) = (Instant::now(), Paths::new(65_000, Arc::default(), jumbo));
        let mut tried = |party| {
            paths
                .discovery(now, host(1), party, |_| Some(8_972))
                .mtu_max
        };
        while tried(Party::Other) > ETHERNET_MTU {}
        assert_eq!(tried(Party::Peer), 8_972);
    }
}
