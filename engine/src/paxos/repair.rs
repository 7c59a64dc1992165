//! Repair of a replica whose WAL lost records in the middle (protocol-aware recovery, after Alagappan et al.,
//! "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).
//!
//! The group after the lost records states the highest promise among them, so the promise is known. But the lost
//! records may have held accepted values. A slot whose newest record may be lost is *missing* until its chosen value
//! has been obtained from a peer. As long as any slot is missing, the replica makes no promises, because it could not
//! report what it accepted. It does accept values, since those accepted at the newest ballot stand on their own. What
//! was lost is never treated as "nothing accepted".
//!
//! Slots may have been chosen at a ballot that this replica never promised, and its commit index does not cover them yet.
//! A deposed leader could then replace their records. So no value is accepted for a slot that can be read back, and
//! one that is accepted for a missing slot does not show what was chosen.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{Ballot, Slot};
use crate::message::Value;

#[derive(Clone, Debug)]
pub struct Repair {
    /// The promise after the last hole, and later that after the restart. Nothing that was lost was accepted at a higher ballot.
    promised: Ballot,
    /// Every slot up to this one is chosen, according to records after the hole. Those that are not missing can be
    /// read back.
    chosen: Slot,
    /// Ranges of slots (first, last) whose newest record may be lost.
    missing: BTreeMap<Slot, Slot>,
    /// Values accepted according to records after every hole and not known to be chosen. Their number is bounded by
    /// how far an acceptor goes ahead of its commit index.
    open: BTreeMap<Slot, (Ballot, Value)>,
    /// Chosen slots that are missing because a value was accepted for them again. That is the chosen one if the commit
    /// index of a later record covers it. Their number has the same bound.
    replaced: BTreeSet<Slot>,
    /// The last slot whose record could not be read back. It may be readable after a restart.
    unreadable: Option<Slot>,
    /// Whether a read from the WAL is under way.
    reading: bool,
}

impl Repair {
    /// The replay has reached a hole, with every slot up to `commit_index` applied.
    pub fn new(commit_index: Slot) -> Repair {
        Repair {
            promised: Ballot::ZERO,
            chosen: commit_index,
            missing: BTreeMap::new(),
            open: BTreeMap::new(),
            replaced: BTreeSet::new(),
            unreadable: None,
            reading: false,
        }
    }

    /// Records of slots up to `slot_max` and of ballots up to `promised` are lost. Slots up to `chosen` were settled by earlier
    /// records.
    pub fn hole(&mut self, slot_max: Slot, promised: Ballot) {
        self.promised = promised;
        self.open.clear();
        self.replaced.clear();
        let first = self.chosen.next();
        if slot_max < first {
            return;
        }
        let before = self.missing.range(..first).next_back();
        let start = before
            .filter(|(_, last)| **last >= first)
            .map_or(first, |(start, _)| *start);
        // No record so far has a slot above `slot_max`, so there is nothing missing after it.
        self.missing.split_off(&start);
        self.missing.insert(start, slot_max);
    }

    /// A record after the hole, written when the commit index was `commit_index`.
    pub fn accepted(&mut self, slot: Slot, ballot: Ballot, value: Value, commit_index: Slot) {
        self.advance(commit_index);
        if slot <= self.chosen {
            self.replaced.insert(slot);
            return self.distrust(slot);
        }
        self.found(slot);
        self.open.insert(slot, (ballot, value));
    }

    pub fn learned(&mut self, slot: Slot) {
        self.found(slot);
        self.advance(slot);
    }

    /// A record after the hole: every slot up to `chosen` was chosen and held here, and nothing that was accepted below
    /// `ballot` in later ones counts any more, whether it was lost or not. The leader of `ballot` may have proposed some
    /// of them already. If a hole may hold those, it came about after this record, and is not settled by it.
    pub fn settled(&mut self, ballot: Ballot, chosen: Slot) {
        self.advance(chosen);
        self.open.retain(|_, (accepted, _)| *accepted >= ballot);
        if !self.settled_by(ballot) {
            return;
        }
        drop(self.missing.split_off(&chosen.next()));
        if let Some(mut last) = self.missing.last_entry() {
            let end = (*last.get()).min(chosen);
            last.insert(end);
        }
    }

    /// The slots from `first`, which follows the commit index, to `last` are chosen, but neither a snapshot nor the
    /// WAL contains them any more.
    pub fn absent(&mut self, first: Slot, last: Slot) {
        self.replaced.clear();
        let mut end = last;
        while let Some((start, known)) = self.missing.range(..=end).next_back() {
            let (start, known) = (*start, *known);
            end = end.max(known);
            self.missing.remove(&start);
        }
        self.missing.insert(first, end);
        self.advance(last);
    }

    fn advance(&mut self, commit_index: Slot) {
        let later = self.replaced.split_off(&commit_index.next());
        for slot in std::mem::replace(&mut self.replaced, later) {
            self.found(slot);
        }
        if commit_index > self.chosen {
            self.chosen = commit_index;
            self.open = self.open.split_off(&commit_index.next());
        }
    }

    /// The newest record of `slot` exists after all.
    fn found(&mut self, slot: Slot) {
        let Some((first, last)) = self.missing.range(..=slot).next_back() else {
            return;
        };
        let (first, last) = (*first, *last);
        if last < slot {
            return;
        }
        self.missing.remove(&first);
        if first < slot {
            self.missing.insert(first, slot.previous());
        }
        if slot < last {
            self.missing.insert(slot.next(), last);
        }
    }

    /// The record of `slot` in this replica's WAL turned out to be unreadable.
    pub fn mark_unreadable(&mut self, slot: Slot) {
        self.unreadable = Some(slot);
        self.distrust(slot);
    }

    /// Whether the newest record of a slot has its chosen value, so that no other value may be written for it.
    pub fn has_chosen_record(&self, slot: Slot) -> bool {
        self.readable_through(slot).is_some() || self.unreadable == Some(slot)
    }

    /// The newest record of `slot` is not to be read back.
    fn distrust(&mut self, slot: Slot) {
        if self.readable_through(slot).is_some() {
            self.missing.insert(slot, slot);
        }
    }

    /// Every slot up to this one is chosen.
    pub fn chosen(&self) -> Slot {
        self.chosen
    }

    /// The missing slots as ranges (first, last).
    pub fn missing(&self) -> impl Iterator<Item = (Slot, Slot)> + '_ {
        self.missing.iter().map(|(first, last)| (*first, *last))
    }

    /// The last slot that can be read back together with `from`, if that one can be read.
    pub fn readable_through(&self, from: Slot) -> Option<Slot> {
        let before = self.missing.range(..=from).next_back();
        if from > self.chosen || before.is_some_and(|(_, last)| *last >= from) {
            return None;
        }
        let next = self.missing.range(from..).next();
        Some(next.map_or(self.chosen, |(first, _)| first.previous().min(self.chosen)))
    }

    /// The last slot of the missing range that contains `slot`.
    pub fn missing_through(&self, slot: Slot) -> Option<Slot> {
        let (_, last) = self.missing.range(..=slot).next_back()?;
        (*last >= slot).then_some(*last)
    }

    /// Whether to read from the WAL now. There is only one read at a time.
    pub fn may_read(&mut self) -> bool {
        !std::mem::replace(&mut self.reading, true)
    }

    pub fn is_reading(&self) -> bool {
        self.reading
    }

    pub fn read_ended(&mut self) {
        self.reading = false;
    }

    /// Whether the repair is complete once everything up to `commit_index` is chosen and held.
    pub fn done(&self, commit_index: Slot) -> bool {
        let missing = self.missing.values().next_back();
        commit_index >= self.chosen && missing.is_none_or(|last| *last <= commit_index)
    }

    /// The replay has ended.
    pub fn restarted(&mut self, promised: Ballot) {
        self.promised = promised;
    }

    /// Whether a leader of `ballot`, all of whose chosen slots are held here, settles what is missing. It was elected
    /// without this replica's vote and above every ballot at which this replica accepted anything, so that values not
    /// chosen by now can never be chosen at a lower ballot.
    pub fn settled_by(&self, ballot: Ballot) -> bool {
        ballot > self.promised
    }

    /// Values accepted but not known to be chosen, in slot order.
    pub fn into_open(self) -> impl Iterator<Item = (Slot, Ballot, Value)> {
        self.open
            .into_iter()
            .map(|(slot, (ballot, value))| (slot, ballot, value))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ids::ReplicaId;

    /// The records of a WAL with holes, in order.
    #[derive(Clone, Debug)]
    enum Said {
        Hole { above: u64 },
        Accepted { above: u64, chosen: u64 },
        Learned { above: u64 },
        Settled { above: u64, before: u64 },
    }

    fn said() -> impl Strategy<Value = Said> {
        prop_oneof![
            (0u64..6).prop_map(|above| Said::Hole { above }),
            (0u64..6, 0u64..6).prop_map(|(above, chosen)| Said::Accepted { above, chosen }),
            (0u64..6).prop_map(|above| Said::Learned { above }),
            (0u64..6, 0u64..4).prop_map(|(above, before)| Said::Settled { above, before }),
        ]
    }

    /// The oracle: examines each slot on its own.
    #[derive(Default)]
    struct Naive {
        chosen: u64,
        missing: BTreeSet<u64>,
        open: BTreeMap<u64, u64>,
    }

    impl Naive {
        fn advance(&mut self, chosen: u64) {
            self.chosen = self.chosen.max(chosen);
            let chosen = self.chosen;
            self.open.retain(|slot, _| *slot > chosen);
        }
    }

    fn ballot(round: u64) -> Ballot {
        Ballot {
            round,
            replica: ReplicaId(1),
        }
    }

    proptest! {
        #[test]
        fn what_is_missing_agrees_with_a_slot_by_slot_count(
            start in 0u64..5,
            records in proptest::collection::vec(said(), 0..30),
        ) {
            let mut repair = Repair::new(Slot(start));
            let mut naive = Naive { chosen: start, ..Naive::default() };
            let mut slot_max = start;
            for (round, record) in (1..).zip(records) {
                match record {
                    Said::Hole { above } => {
                        slot_max = slot_max.max(naive.chosen + above);
                        repair.hole(Slot(slot_max), Ballot::ZERO);
                        naive.open.clear();
                        naive.missing.extend(naive.chosen + 1..=slot_max);
                    }
                    Said::Accepted { above, chosen } => {
                        let slot = naive.chosen + 1 + above;
                        slot_max = slot_max.max(slot);
                        let chosen = naive.chosen + chosen.min(above);
                        repair.accepted(Slot(slot), ballot(round), Value::new(), Slot(chosen));
                        naive.missing.remove(&slot);
                        naive.open.insert(slot, round);
                        naive.advance(chosen);
                    }
                    Said::Learned { above } => {
                        let slot = naive.chosen + 1 + above;
                        slot_max = slot_max.max(slot);
                        repair.learned(Slot(slot));
                        naive.missing.remove(&slot);
                        naive.advance(slot);
                    }
                    Said::Settled { above, before } => {
                        let chosen = naive.chosen + above;
                        slot_max = slot_max.max(chosen);
                        // Its leader may have proposed values before it said what is chosen.
                        let since = round.saturating_sub(before);
                        repair.settled(ballot(since), Slot(chosen));
                        naive.missing.retain(|slot| *slot <= chosen);
                        naive.open.retain(|_, round| *round >= since);
                        naive.advance(chosen);
                    }
                }
                let missing: BTreeSet<u64> = repair
                    .missing()
                    .flat_map(|(first, last)| first.0..=last.0)
                    .collect();
                prop_assert_eq!(&missing, &naive.missing);
                prop_assert_eq!(repair.chosen(), Slot(naive.chosen));
                for slot in 1..=slot_max + 1 {
                    let hand = (slot <= naive.chosen && !missing.contains(&slot)).then(|| {
                        let next = missing.range(slot..).next().copied();
                        next.map_or(naive.chosen, |next| naive.chosen.min(next - 1))
                    });
                    prop_assert_eq!(repair.readable_through(Slot(slot)), hand.map(Slot));
                    let all = naive.chosen <= slot && missing.range(slot + 1..).next().is_none();
                    prop_assert_eq!(repair.done(Slot(slot)), all);
                    let through = repair.missing_through(Slot(slot));
                    prop_assert_eq!(through.is_some(), missing.contains(&slot));
                }
            }
            let open: Vec<_> = repair.into_open().map(|(slot, ballot, _)| (slot.0, ballot.round)).collect();
            prop_assert_eq!(open, naive.open.into_iter().collect::<Vec<_>>());
        }
    }
}
