//! QUIC's settings, shared by the connections that have the same.

use std::collections::VecDeque;
use std::sync::Arc;

use quinn::TransportConfig as QuicConfig;

use crate::endpoint::CROWD_FROM;
use crate::paths::Discovery;
use crate::version::Role;

/// Paths have few different sizes. Beyond so many settings, the oldest ones are made again when they are needed.
const SETTINGS_MAX: usize = 8;

/// All that the settings of a connection depend on: who calls, the packet sizes, and whether there is a crowd.
type Kind = (Role, Discovery, bool);

/// QUIC reads the settings for each packet. If all connections have the same ones, they are always in the cache of the CPU.
pub struct SettingsCache {
    make: fn(Role, Discovery, bool) -> QuicConfig,
    made: VecDeque<(Kind, Arc<QuicConfig>)>,
}

impl SettingsCache {
    pub fn new(make: fn(Role, Discovery, bool) -> QuicConfig) -> SettingsCache {
        let made = VecDeque::new();
        SettingsCache { make, made }
    }

    /// The settings of a new connection beside so many of clients.
    pub fn get(&mut self, caller: Role, discovery: Discovery, clients: usize) -> Arc<QuicConfig> {
        let is_crowded = clients >= CROWD_FROM;
        let kind = (caller, discovery, is_crowded);
        if let Some((_, settings)) = self.made.iter().find(|(each, _)| *each == kind) {
            return Arc::clone(settings);
        }
        let settings = Arc::new((self.make)(caller, discovery, is_crowded));
        self.made.push_front((kind, Arc::clone(&settings)));
        self.made.truncate(SETTINGS_MAX);
        settings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connections_of_one_kind_share_their_settings() {
        let mut cache = SettingsCache::new(crate::endpoint::accepting_transport);
        let first = cache.get(Role::Client, Discovery::confirm(1_472), 0);
        let mut is_shared = |caller, mtu, clients| {
            Arc::ptr_eq(&first, &cache.get(caller, Discovery::confirm(mtu), clients))
        };
        assert!(!is_shared(Role::Peer, 1_472, 0));
        assert!(!is_shared(Role::Client, 1_472, CROWD_FROM));
        assert!(is_shared(Role::Client, 1_472, CROWD_FROM - 1));
        assert!((2_000..2_100).all(|mtu| !is_shared(Role::Client, mtu, 0)));
        assert_eq!(cache.made.len(), SETTINGS_MAX);
    }
}
