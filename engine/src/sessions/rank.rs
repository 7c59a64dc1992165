//! The order in which sessions are evicted.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::ids::{CommandNumber, Owner, SessionId, Slot};

/// A session that executed fewer commands counts as hardly used. Calls from the command line leave such sessions
/// behind.
pub const LITTLE_COMMANDS: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    Never,
    Little,
    Much,
}

/// The rank of a session among those that can be evicted. The fields are compared in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// Who opened it.
    pub owner: Owner,
    used: Use,
    /// The slot in which it was last active.
    pub active: Slot,
    /// The session.
    pub session: SessionId,
}

impl Rank {
    pub(super) fn new(owner: Owner, last: CommandNumber, active: Slot, session: SessionId) -> Rank {
        let used = match last.0 {
            0 => Use::Never,
            1..LITTLE_COMMANDS => Use::Little,
            _ => Use::Much,
        };
        Rank {
            owner,
            used,
            active,
            session,
        }
    }
}

/// Contains every session once.
#[derive(Clone, Debug, Default)]
pub struct Ranks {
    ranks: BTreeSet<Rank>,
    /// The number of sessions of each owner that has any. There are only as many owners as certificates.
    owners: BTreeMap<Owner, usize>,
    /// The same, the owner with the most sessions last.
    by_count: BTreeSet<(usize, Owner)>,
}

impl Ranks {
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.ranks.len()
    }

    #[cfg(test)]
    pub fn contains(&self, rank: &Rank) -> bool {
        self.ranks.contains(rank)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Rank> {
        self.ranks.iter()
    }

    pub fn insert(&mut self, rank: Rank) {
        if self.ranks.insert(rank) {
            self.set_count(rank.owner, self.count(rank.owner) + 1);
        }
    }

    pub fn remove(&mut self, rank: Rank) {
        if self.ranks.remove(&rank) {
            self.set_count(rank.owner, self.count(rank.owner) - 1);
        }
    }

    pub fn count(&self, owner: Owner) -> usize {
        self.owners.get(&owner).copied().unwrap_or(0)
    }

    fn set_count(&mut self, owner: Owner, count: usize) {
        if let Some(before) = self.owners.remove(&owner) {
            self.by_count.remove(&(before, owner));
        }
        if count > 0 {
            self.owners.insert(owner, count);
            self.by_count.insert((count, owner));
        }
    }

    /// The rank of a session changes; its owner does not.
    pub fn replace(&mut self, before: Rank, after: Rank) {
        if before != after {
            self.ranks.remove(&before);
            self.ranks.insert(after);
        }
    }

    /// The owner with the most sessions if one more were opened for `opener`.
    pub fn largest_owner(&self, opener: Owner) -> Owner {
        match self.by_count.last() {
            Some(&(most, owner)) if most > self.count(opener) + 1 => owner,
            _ => opener,
        }
    }

    /// The sessions of all owners behind `after`.
    pub fn after(&self, after: Option<Rank>) -> impl Iterator<Item = Rank> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.ranks.range((from, Bound::Unbounded)).copied()
    }

    /// The sessions of one owner behind `after`, those to be evicted first at the front.
    pub fn of(&self, owner: Owner, after: Option<Rank>) -> impl Iterator<Item = Rank> {
        let first = Rank {
            owner,
            used: Use::Never,
            active: Slot::ZERO,
            session: SessionId::NONE,
        };
        let after = after.filter(|rank| rank.owner == owner).unwrap_or(first);
        self.after(Some(after))
            .take_while(move |rank| rank.owner == owner)
    }
}
