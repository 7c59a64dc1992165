//! A change of leaders without sending the open values back and forth.
//!
//! Phase 1 brings every open value to the candidate, and Phase 2 brings it back. Usually both sides have had it from the last leader.
//! A ballot proposes only one value in a slot, so slot and ballot can stand for it:
//!
//! 1. A candidate says what it has accepted ([`Holdings`]).
//! 2. A promise omits the values for which the candidate has one of the same ballot or a higher one, since they could not change what it
//!    proposes. It still names their slots and ballot, and the candidate checks them before it counts the promise.
//! 3. The leader asks these acceptors to accept again what they hold ([`AcceptByReference`]). They treat that as any other Accept, and
//!    write the whole value.
//!
//! If the first message is lost, as it is on the way to an earlier release, values travel as usual. So do all that are sent again.
//!
//! [`Holdings`]: crate::message::Holdings
//! [`AcceptByReference`]: crate::message::AcceptByReference

use std::collections::BTreeMap;

use crate::ids::{Ballot, ReplicaId, ReplicaSet, Slot};
use crate::message::Promise;

/// Which peers hold the values that a proposer has recovered.
#[derive(Clone, Debug, Default)]
pub struct References {
    /// For each slot, the highest ballot in any promise, and who has accepted its value and knows of references.
    slots: BTreeMap<Slot, (Ballot, ReplicaSet)>,
}

impl References {
    /// Takes note of a promise whose values compete for their slots.
    pub fn on_promise(&mut self, from: ReplicaId, promise: &Promise) {
        for (slot, ballot) in promise.ballots() {
            if self.ballot(slot) < Some(ballot) {
                self.slots.insert(slot, (ballot, ReplicaSet::EMPTY));
            }
        }
        self.on_late_promise(from, promise);
    }

    /// The same when the values have been selected.
    pub fn on_late_promise(&mut self, from: ReplicaId, promise: &Promise) {
        if promise.omitted.is_none() {
            return;
        }
        for (slot, ballot) in promise.ballots() {
            if let Some((highest, holders)) = self.slots.get_mut(&slot)
                && *highest == ballot
            {
                holders.insert(from);
            }
        }
    }

    /// Only the slots after `commit_index` and up to `last` get recovered values. A chosen one may be of any ballot, unless its `leader`
    /// has `told` so.
    pub fn restrict(&mut self, commit_index: Slot, last: Slot, (leader, told): (Ballot, Slot)) {
        self.slots
            .retain(|slot, (ballot, _)| match *slot > commit_index {
                true => *slot <= last,
                false => *ballot == leader && *slot <= told,
            });
    }

    fn ballot(&self, slot: Slot) -> Option<Ballot> {
        self.slots.get(&slot).map(|(ballot, _)| *ballot)
    }

    /// Whether some peer needs only a reference for this slot.
    pub fn has_holder(&self, slot: Slot) -> bool {
        let found = self.slots.get(&slot);
        found.is_some_and(|(_, holders)| !holders.is_empty())
    }

    /// The ballot at which a peer has accepted the value of this slot. It is returned only once, since the peer may have lost the value.
    pub fn take(&mut self, peer: ReplicaId, slot: Slot) -> Option<Ballot> {
        let (ballot, holders) = self.slots.get_mut(&slot)?;
        let holds = holders.contains(peer);
        holders.remove(peer);
        holds.then_some(*ballot)
    }
}
