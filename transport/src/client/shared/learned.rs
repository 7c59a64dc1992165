//! Replicas of which clients were not told before: they were added to the cluster later, and those that are known name them.

use std::sync::Arc;

use synod_engine::ids::ReplicaId;
use tokio::sync::watch;

use super::{Core, Shared};
use crate::address::Address;

impl Shared {
    /// Every replica that was learned of so far, with its latest address.
    pub fn learned(&self) -> watch::Receiver<Vec<(ReplicaId, Address)>> {
        self.lock().learned.subscribe()
    }

    /// The latest address of a replica that was learned of.
    pub fn learned_address(&self, replica: ReplicaId) -> Option<Address> {
        let all = self.learned();
        let all = all.borrow();
        let found = all.iter().find(|(id, _)| *id == replica);
        found.map(|(_, address)| address.clone())
    }

    /// Another connection of this process has learned of these.
    pub fn learn(self: &Arc<Shared>, addresses: &[(ReplicaId, Address)]) {
        self.change(|core| {
            for (replica, address) in addresses {
                core.learn(*replica, address);
            }
        });
    }
}

impl Core {
    /// A replica says where the members of the cluster are. What this process was told itself is not changed by that.
    pub(super) fn hear_addresses(&mut self, addresses: &[(ReplicaId, String)]) {
        for (replica, address) in addresses {
            let Ok(address) = address.parse::<Address>() else {
                continue;
            };
            let state = self.replica(*replica);
            let before = state.named.replace(address.clone());
            state.has_moved |= before.is_some_and(|before| before != address);
            if self.learn(*replica, &address) {
                self.news.learned.push((*replica, address));
            }
        }
    }

    /// Returns whether this is news.
    fn learn(&mut self, replica: ReplicaId, address: &Address) -> bool {
        let learned = self
            .learned
            .borrow()
            .iter()
            .position(|(id, _)| *id == replica);
        let is_known = std::mem::replace(&mut self.replica(replica).configured, true);
        let is_news = self.learned.send_if_modified(|all| match learned {
            Some(at) => std::mem::replace(&mut all[at].1, address.clone()) != *address,
            None if is_known => false,
            None => {
                all.push((replica, address.clone()));
                true
            }
        });
        if !is_news {
            return false;
        }
        self.search.learn(replica);
        self.each(|member| member.session.learn(replica));
        self.seek();
        true
    }
}
