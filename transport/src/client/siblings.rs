//! What the connections of a process tell each other. The first ones search for the leader, and the others go where it is:
//! after a restart of the cluster, hundreds of connections cost one handshake each, most of them with the leader.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use synod_engine::ids::{Ballot, ReplicaId};

use super::shared::Shared;
use crate::address::Address;

#[derive(Default)]
pub struct Siblings {
    known: Mutex<Known>,
}

/// No two siblings have the same one at a time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SiblingNumber(u64);

#[derive(Default)]
struct Known {
    /// All of them, in the order in which they came. The first searches.
    all: BTreeMap<SiblingNumber, Weak<Shared>>,
    /// Those that wait for a spare connection.
    without_spare: VecDeque<Weak<Shared>>,
    /// Those that wait to replace theirs, which is less urgent.
    away_from_home: VecDeque<Weak<Shared>>,
}

impl Siblings {
    /// Adds connections, which learn who leads.
    pub fn join(&self, clients: &Arc<Shared>) -> SiblingNumber {
        let mut known = self.lock();
        let number = SiblingNumber(known.all.keys().next_back().map_or(0, |last| last.0 + 1));
        known.all.insert(number, Arc::downgrade(clients));
        drop(known);
        match self.first() {
            Some(first) if !Arc::ptr_eq(&first, clients) => {
                clients.learn(&first.learned().borrow());
                let leader = first.lock().search.leader();
                if let Some((ballot, leader)) = leader {
                    clients.hear(ballot, leader);
                }
            }
            _ => clients.search(),
        }
        number
    }

    /// Removes connections. If they have searched for the others, the next ones go on.
    pub fn leave(&self, number: SiblingNumber) {
        self.lock().all.remove(&number);
        if let Some(next) = self.first() {
            next.search();
        }
    }

    /// Tells all others who leads.
    pub fn tell(&self, teller: &Shared, ballot: Ballot, leader: ReplicaId) {
        for other in self.others(teller) {
            other.hear(ballot, leader);
        }
    }

    /// Tells all others of replicas that were added to the cluster.
    pub fn teach(&self, teller: &Shared, addresses: &[(ReplicaId, Address)]) {
        for other in self.others(teller) {
            other.learn(addresses);
        }
    }

    fn others(&self, than: &Shared) -> Vec<Arc<Shared>> {
        let mut others = self.all();
        others.retain(|each| !std::ptr::eq(&**each, than));
        others
    }

    pub fn all(&self) -> Vec<Arc<Shared>> {
        self.lock().all.values().filter_map(Weak::upgrade).collect()
    }

    /// Nothing comes back from the leader, whoever has noticed that.
    pub fn lose_leader(&self) {
        if let Some(first) = self.first() {
            first.lose_leader();
        }
    }

    /// Where other replicas say that this one is, if that has changed, or if one that is connected says that it leads.
    pub fn other_address(&self, replica: ReplicaId) -> Option<Address> {
        let first = self.first()?;
        let mut core = first.lock();
        let connected = core.replicas.iter().filter(|each| !each.is_missed());
        let leads = connected
            .filter_map(|each| each.announced?.1)
            .any(|leader| leader == replica);
        let state = core.replica(replica);
        state.named.clone().filter(|_| leads || state.has_moved)
    }

    /// The connections that search for all others.
    fn first(&self) -> Option<Arc<Shared>> {
        self.lock().all.values().next()?.upgrade()
    }

    /// These connections lead to the leader only.
    pub fn lack_spare(&self, clients: &Arc<Shared>) {
        self.lock().without_spare.push_back(Arc::downgrade(clients));
    }

    /// These connections would rather lead to another follower.
    pub fn want_home(&self, clients: &Arc<Shared>) {
        self.lock()
            .away_from_home
            .push_back(Arc::downgrade(clients));
    }

    /// Whether anybody waits for a spare connection.
    pub fn lacks_spares(&self) -> bool {
        let known = self.lock();
        !known.without_spare.is_empty() || !known.away_from_home.is_empty()
    }

    /// Whose turn it is to get a spare connection.
    pub fn next_without_spare(&self) -> Option<Arc<Shared>> {
        let mut known = self.lock();
        let next = || {
            known
                .without_spare
                .pop_front()
                .or_else(|| known.away_from_home.pop_front())
        };
        std::iter::from_fn(next).find_map(|next| next.upgrade())
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("no holder of the list panics")
    }
}
