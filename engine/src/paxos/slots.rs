//! The recent part of the replicated log: the values that this replica has accepted or knows to be chosen.

use std::collections::VecDeque;

use crate::entry::Readmission;
use crate::ids::{Ballot, Lsn, ReplicaSet, Slot};
use crate::members::Members;
use crate::message::{AcceptedValue, Value};
use crate::output::Output;
use crate::paxos::chosen_bytes::ChosenBytes;

/// The values of consecutive slots: first a bounded number of chosen ones, kept for lagging peers, then the open ones.
///
/// There are never any gaps, since an acceptor accepts the slots of a ballot in order from its commit index on.
#[derive(Clone, Debug)]
pub struct Slots {
    /// The slot of `entries[0]`.
    base: Slot,
    entries: VecDeque<SlotEntry>,
    /// Every slot up to this one is chosen, and held in memory or in the WAL.
    commit_index: Slot,
    /// Every slot up to this one is chosen, and durable here as chosen.
    stored: Slot,
    /// Bytes of the values up to the commit index.
    chosen_bytes: usize,
    /// Bytes of the values after the commit index.
    open_bytes: usize,
    /// The membership according to the values up to the commit index.
    members: Members,
    /// This reaches further back than the values in memory.
    history: ChosenBytes,
}

#[derive(Clone, Debug)]
pub struct SlotEntry {
    pub ballot: Ballot,
    pub value: Value,
    /// The record that holds this value.
    lsn: Lsn,
}

impl Slots {
    /// The log of a replica whose state is a snapshot at `slot`, or that begins at slot zero.
    pub fn from_snapshot(slot: Slot, members: Members) -> Slots {
        Slots {
            base: slot.next(),
            entries: VecDeque::new(),
            commit_index: slot,
            stored: slot,
            chosen_bytes: 0,
            open_bytes: 0,
            members,
            history: ChosenBytes::default(),
        }
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    pub fn commit_index(&self) -> Slot {
        self.commit_index
    }

    pub fn stored(&self) -> Slot {
        self.stored
    }

    /// Every record up to `durable` is on disk.
    pub fn note_durable(&mut self, durable: Lsn) {
        // Values that left memory are durable.
        self.stored = self.stored.max(self.base.previous());
        while self.stored < self.commit_index
            && self
                .get(self.stored.next())
                .is_some_and(|entry| entry.lsn <= durable)
        {
            self.stored = self.stored.next();
        }
    }

    pub fn open_bytes(&self) -> usize {
        self.open_bytes
    }

    /// At least how many bytes were chosen after `held` and up to `through`.
    pub fn bytes_between(&self, held: Slot, through: Slot) -> u64 {
        self.history.between(held, through)
    }

    /// The highest slot with a value, whether or not it is chosen.
    pub fn last(&self) -> Slot {
        Slot(self.base.0 + self.entries.len() as u64 - 1)
    }

    /// The lowest slot whose value is in memory.
    pub fn base(&self) -> Slot {
        self.base
    }

    pub fn get(&self, slot: Slot) -> Option<&SlotEntry> {
        let index = slot.0.checked_sub(self.base.0)?;
        self.entries.get(index as usize)
    }

    /// Adds an accepted value that is stored in the record `lsn`: either that of the next slot, or one that replaces a
    /// value accepted at a lower ballot.
    pub fn accept(&mut self, slot: Slot, ballot: Ballot, value: Value, lsn: Lsn) {
        assert!(
            slot > self.commit_index,
            "{slot} is chosen and cannot be accepted again"
        );
        assert!(slot <= self.last().next(), "{slot} would leave a hole");
        self.open_bytes += value.len();
        let entry = SlotEntry { ballot, value, lsn };
        if slot > self.last() {
            self.entries.push_back(entry);
        } else {
            let old = &mut self.entries[(slot.0 - self.base.0) as usize];
            assert!(
                old.ballot <= ballot,
                "{slot} was accepted at {} and cannot be at {ballot}",
                old.ballot
            );
            self.open_bytes -= old.value.len();
            *old = entry;
        }
    }

    /// Sets the chosen value of the slot after the commit index, whatever was accepted there.
    pub fn choose(&mut self, slot: Slot, value: Value, lsn: Lsn, out: &mut Output) {
        assert_eq!(
            slot,
            self.commit_index.next(),
            "chosen values are learned in slot order"
        );
        let accepted = self.get(slot).map_or(Ballot::ZERO, |entry| entry.ballot);
        self.accept(slot, accepted, value, lsn);
        self.advance(slot, out);
    }

    /// Moves the commit index to `through`. The values held up to there are the chosen ones.
    pub fn advance(&mut self, through: Slot, out: &mut Output) {
        assert!(through <= self.last(), "{through} has no value here");
        while self.commit_index < through {
            let slot = self.commit_index.next();
            let value = self.entries[(slot.0 - self.base.0) as usize].value.clone();
            self.open_bytes -= value.len();
            self.chosen_bytes += value.len();
            self.history.note(slot, value.len());
            self.commit_index = slot;
            self.members.note(slot, &value);
            out.chosen.push((slot, value));
        }
    }

    /// Continues from a snapshot at `slot`, which determines what is chosen up to there. Values accepted above it are
    /// kept, since they may have been chosen with this replica's vote.
    pub fn install(&mut self, slot: Slot, members: Members) {
        assert!(
            slot > self.commit_index,
            "{slot} is chosen and held: a snapshot of it would be a step back"
        );
        while self.base <= slot
            && let Some(entry) = self.entries.pop_front()
        {
            if self.base <= self.commit_index {
                self.chosen_bytes -= entry.value.len();
            } else {
                self.open_bytes -= entry.value.len();
            }
            self.base = self.base.next();
        }
        self.base = slot.next();
        self.commit_index = slot;
        self.stored = slot;
        self.members = members;
    }

    /// Discards values that were accepted but are not known to be chosen, because the records that replaced them may
    /// be lost.
    pub fn forget_open(&mut self) {
        let chosen = (self.commit_index.next().0 - self.base.0) as usize;
        self.entries.truncate(chosen);
        self.open_bytes = 0;
    }

    /// Discards the oldest chosen values until the rest fits into `bytes_max`; they remain in the WAL. A value that is
    /// not durable there yet is kept, because the WAL might otherwise return an older value of the slot that was
    /// accepted but never chosen.
    pub fn evict(&mut self, bytes_max: usize, slots_max: u64, durable: Lsn) {
        while self.base <= self.commit_index
            && self
                .entries
                .front()
                .is_some_and(|entry| entry.lsn <= durable)
            && (self.chosen_bytes > bytes_max || self.commit_index.0 - self.base.0 >= slots_max)
        {
            let entry = self.entries.pop_front().expect("chosen slots have values");
            self.chosen_bytes -= entry.value.len();
            self.base = self.base.next();
        }
    }

    /// Bytes of the values after the commit index, up to but not including `slot`.
    pub fn open_bytes_below(&self, slot: Slot) -> usize {
        (self.commit_index.next().0..slot.0)
            .filter_map(|open| self.get(Slot(open)))
            .map(|entry| entry.value.len())
            .sum()
    }

    /// The replicas whose readmission has been proposed and is not yet chosen, under any incarnation.
    pub fn open_readmissions(&self) -> ReplicaSet {
        self.open_values()
            .filter_map(Readmission::decode)
            .map(|readmission| readmission.replica)
            .collect()
    }

    /// The values that were accepted and are not known to be chosen.
    pub fn open_values(&self) -> impl Iterator<Item = &Value> {
        let first = (self.commit_index.next().0 - self.base.0) as usize;
        self.entries.range(first..).map(|entry| &entry.value)
    }

    /// Everything accepted but not known to be chosen, in slot order.
    pub fn open(&self) -> Vec<AcceptedValue> {
        let first = self.commit_index.next();
        (first.0..=self.last().0)
            .map(|slot| {
                let entry = &self.entries[(slot - self.base.0) as usize];
                AcceptedValue {
                    slot: Slot(slot),
                    ballot: entry.ballot,
                    value: entry.value.clone(),
                }
            })
            .collect()
    }

    /// The values of consecutive slots from `from` to at most `through`, about `bytes_max` bytes, if they are in
    /// memory.
    pub fn run(&self, from: Slot, through: Slot, bytes_max: usize) -> Vec<Value> {
        let mut values = Vec::new();
        let mut bytes = 0;
        let mut slot = from;
        while slot <= through && (values.is_empty() || bytes < bytes_max) {
            let Some(entry) = self.get(slot) else { break };
            bytes += entry.value.len();
            values.push(entry.value.clone());
            slot = slot.next();
        }
        values
    }
}
