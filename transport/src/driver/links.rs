//! What is known about each peer, whether it is connected or not.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_engine::ids::{REPLICAS_MAX, ReplicaId, ReplicaSet};

use super::dialler::Dialler;
use crate::counters::Counters;
use crate::link_history::LinkHistory;
use crate::rate_limited_log::RateLimitedLog;
use crate::{Address, TransportConfig, TransportError, invitation};

pub struct Link {
    pub peer: ReplicaId,
    /// Its connection.
    pub up: Option<usize>,
    /// `None` if the peer initiates its connections to this replica.
    pub dialler: Option<Dialler>,
    /// Where such a peer may be, and when it is invited unless the link is up.
    pub expected_from: Vec<SocketAddr>,
    pub invite_at: Instant,
    /// The number of invitations so far, which go to those addresses in turn.
    pub invitations: usize,
    pub history: LinkHistory,
    pub log: RateLimitedLog,
}

impl Link {
    /// When and where the next invitation is due.
    pub fn invitation(&self) -> Option<(Instant, SocketAddr)> {
        if self.up.is_some() {
            return None;
        }
        let at = self.invitations.checked_rem(self.expected_from.len())?;
        Some((self.invite_at, self.expected_from[at]))
    }
}

/// There is one for every replica that may become a peer.
pub struct Links {
    /// Indexed by replica id.
    all: Vec<Option<Link>>,
    /// Those that are listed, or were ever changed. The others have no address and no connection, so turns need not look at them.
    used: ReplicaSet,
}

impl Links {
    pub fn new(
        config: &TransportConfig,
        counters: &Arc<Counters>,
        now: Instant,
    ) -> Result<Links, TransportError> {
        let mut links = Vec::new();
        links.resize_with(usize::from(REPLICAS_MAX) + 1, || None);
        let in_range = |replica: ReplicaId| (1..=REPLICAS_MAX).contains(&replica.0);
        if !in_range(config.replica) {
            return Err(TransportError::ReplicaIds(config.replica));
        }
        let timeout = Duration::from_millis(config.limits.handshake_ms_max);
        for (peer, listed) in config.others() {
            let at = usize::from(peer.0);
            if !in_range(peer) || peer == config.replica || links[at].is_some() {
                return Err(TransportError::ReplicaIds(peer));
            }
            let seed = config.seed ^ (u64::from(peer.0) << 32);
            let (address, dials) = (listed.and_then(Address::socket), config.dials(peer));
            links[at] = Some(Link {
                peer,
                up: None,
                dialler: dials.then(|| Dialler::new(seed, timeout, address, now)),
                expected_from: Vec::from_iter(address.filter(|_| !dials)),
                invitations: 0,
                invite_at: now + invitation::first_delay(timeout),
                history: LinkHistory::new(peer, Arc::clone(counters)),
                log: RateLimitedLog::default(),
            });
        }
        Ok(Links {
            all: links,
            used: config.peers.iter().map(|(peer, _)| *peer).collect(),
        })
    }

    /// The caller may give it an address or a connection, so [`Links::iter`] includes it from now on.
    pub fn get_mut(&mut self, peer: ReplicaId) -> Option<&mut Link> {
        let link = self.all.get_mut(usize::from(peer.0))?.as_mut()?;
        self.used.insert(peer);
        Some(link)
    }

    /// All that may have an address or a connection.
    pub fn iter(&self) -> impl Iterator<Item = &Link> {
        let used = self.used.iter();
        used.filter_map(|peer| self.all[usize::from(peer.0)].as_ref())
    }

    /// The connection of a peer.
    pub fn connection(&self, peer: ReplicaId) -> Option<usize> {
        self.all.get(usize::from(peer.0))?.as_ref()?.up
    }

    /// When the next attempt to dial or to invite a peer is due.
    pub fn deadline(&self, now: Instant) -> Option<Instant> {
        let deadlines = self.iter().filter_map(|link| match &link.dialler {
            Some(dialler) => dialler.deadline(now),
            None => link.invitation().map(|(at, _)| at),
        });
        deadlines.min()
    }
}
