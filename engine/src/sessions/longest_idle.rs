//! Whose cached replies are dropped next when there are too many.
//!
//! The order decides what is replicated, so it must not depend on when this was last brought up to date.

use std::collections::{BTreeSet, VecDeque};

use crate::ids::{SessionId, Slot};

/// A session with the slot in which it was last active.
type Activity = (Slot, SessionId);

/// The sessions that have replies, the longest idle first. Some of them may have been active or emptied since they were listed.
#[derive(Clone, Debug, Default)]
pub struct LongestIdle {
    /// As of some moment. Sessions that were active since then come later than all that were not.
    earlier: VecDeque<Activity>,
    /// Once none of those is left: the current slot, and all that were active in it. More of them may follow, in any order.
    current: Option<(Slot, BTreeSet<Activity>)>,
}

impl LongestIdle {
    /// A session has executed commands in this slot.
    #[inline]
    pub fn note(&mut self, slot: Slot, session: SessionId) {
        self.current.take_if(|(of, _)| *of != slot);
        if let Some((_, current)) = &mut self.current {
            current.insert((slot, session));
        }
    }

    /// Removes the next one while `slot` is applied. `holders` are all that have replies, and are rarely gone through.
    pub fn next(
        &mut self,
        slot: Slot,
        holders: impl Iterator<Item = Activity>,
    ) -> Option<Activity> {
        self.current.take_if(|(of, _)| *of != slot);
        if self.earlier.is_empty() && self.current.is_none() {
            let (mut earlier, current): (Vec<_>, _) =
                holders.partition(|(active, _)| *active < slot);
            self.current = earlier
                .is_empty()
                .then(|| (slot, current.into_iter().collect()));
            earlier.sort_unstable();
            self.earlier = earlier.into();
        }
        self.earlier
            .pop_front()
            .or_else(|| self.current.as_mut()?.1.pop_first())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Each step begins a slot or not, executes in a session, and empties some.
        #[test]
        fn the_longest_idle_is_found_with_two_passes_in_a_slot_at_most(
            steps in prop::collection::vec((prop::bool::weighted(0.1), 0..20_u64, 0..3_usize), 0..200),
        ) {
            let (mut idle, mut holders) = (LongestIdle::default(), BTreeMap::new());
            let (mut slot, passes) = (Slot(1), Cell::new(0));
            for (begins, session, emptied) in steps {
                if begins {
                    slot = slot.next();
                    passes.set(0);
                }
                holders.insert(SessionId(session), slot);
                idle.note(slot, SessionId(session));
                for _ in 0..emptied.min(holders.len()) {
                    let all = || holders.iter().map(|(id, active)| (*active, *id));
                    let counted = || std::iter::once_with(|| passes.set(passes.get() + 1)).flat_map(|()| all());
                    let mut next = std::iter::from_fn(|| idle.next(slot, counted()));
                    let found = next.find(|(active, id)| holders.get(id) == Some(active));
                    prop_assert_eq!(found, all().min());
                    holders.remove(&found.unwrap().1);
                }
                prop_assert!(passes.get() <= 2);
            }
        }
    }
}
