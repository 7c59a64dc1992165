//! The learner: what is known to be chosen elsewhere, and how long this replica has been waiting for it.

use crate::ids::{Ballot, Slot, Time};
use crate::paxos::silence::Silence;

#[derive(Clone, Debug)]
pub struct Learner {
    /// The highest slot that any replica is known to hold as chosen.
    known: Slot,
    /// The slot up to which the leader of a ballot reports everything as chosen. Values accepted at that ballot up to
    /// there are therefore chosen.
    by_leader: (Ballot, Slot),
    /// Since when this replica has been behind `known` without making progress.
    behind_since: Option<Silence>,
}

impl Learner {
    pub fn new() -> Learner {
        Learner {
            known: Slot::ZERO,
            by_leader: (Ballot::ZERO, Slot::ZERO),
            behind_since: None,
        }
    }

    pub fn known(&self) -> Slot {
        self.known
    }

    pub fn by_leader(&self) -> (Ballot, Slot) {
        self.by_leader
    }

    /// Some replica holds every slot up to `commit_index` as chosen.
    pub fn observe_commit_index(&mut self, now: Time, commit_index: Slot, own: Slot) {
        self.known = self.known.max(commit_index);
        if self.known > own && self.behind_since.is_none() {
            self.behind_since = Some(Silence::since(now));
        }
    }

    /// The leader of `ballot` reports that every slot up to `commit_index` is chosen.
    pub fn observe_leader_commit(
        &mut self,
        now: Time,
        ballot: Ballot,
        commit_index: Slot,
        own: Slot,
    ) {
        if ballot > self.by_leader.0 {
            self.by_leader = (ballot, commit_index);
        } else if ballot == self.by_leader.0 {
            self.by_leader.1 = self.by_leader.1.max(commit_index);
        }
        self.observe_commit_index(now, commit_index, own);
    }

    /// This replica's commit index has moved to `own`.
    pub fn progressed(&mut self, now: Time, own: Slot) {
        self.behind_since = (self.known > own).then_some(Silence::since(now));
    }

    /// This replica has not run for so long.
    pub fn on_pause(&mut self, gap_ns: u64) {
        if let Some(since) = &mut self.behind_since {
            since.excuse(gap_ns);
        }
    }

    /// How long this replica has been behind without making progress.
    pub fn behind_ns(&self, now: Time) -> u64 {
        self.behind_since.map_or(0, |since| since.ns(now))
    }

    /// Whether to fetch values that the stream should have brought.
    pub fn is_impatient(&self, now: Time, patience_ns: u64) -> bool {
        self.behind_since
            .is_some_and(|since| since.ns(now) >= patience_ns)
    }

    /// When [`Learner::is_impatient`] becomes true.
    pub fn impatient_at(&self, patience_ns: u64) -> Option<Time> {
        self.behind_since
            .map(|since| since.began_at().plus(patience_ns))
    }

    /// No replica that is heard holds more than `known`: the one that reported it is gone, or was wrong.
    pub fn lower(&mut self, known: Slot, own: Slot) {
        self.known = self.known.min(known.max(own));
        if self.known <= own {
            self.behind_since = None;
        }
    }
}

impl Default for Learner {
    fn default() -> Learner {
        Learner::new()
    }
}
