//! The replicated state: equal on every replica after the same slots.

use crate::batch;
use crate::checked_values::CheckedValues;
use crate::entry::Entry;
use crate::ids::Slot;
use crate::message::{Accept, Record, StateHash, Value};
use crate::reply::Scratch;
use crate::seams::StateMachine;
use crate::sessions::{ApplyOutcome, Sessions};

/// The application and its sessions after every slot up to [`State::applied`].
#[derive(Debug, Default)]
pub struct State<M> {
    /// The application.
    pub machine: M,
    /// The client sessions.
    pub sessions: Sessions,
    /// Every slot up to this one has been applied.
    applied: Slot,
    /// Malformed values, which had no effect, since the start.
    pub values_malformed: u64,
    /// Also counts the replies.
    pub scratch: Scratch,
    checked: CheckedValues,
}

impl<M: StateMachine> State<M> {
    /// The initial state, before the first slot.
    pub fn new(machine: M) -> State<M> {
        State::at(Slot::ZERO, machine, Sessions::default())
    }

    /// A state from its parts, after every slot up to `applied`.
    pub fn at(applied: Slot, machine: M, sessions: Sessions) -> State<M> {
        State {
            machine,
            sessions,
            applied,
            values_malformed: 0,
            scratch: Scratch::default(),
            checked: CheckedValues::default(),
        }
    }

    /// The last slot applied.
    pub fn applied(&self) -> Slot {
        self.applied
    }

    /// A hash that depends only on the applied slots, not on how they were divided into turns, nor on restarts or
    /// snapshots.
    pub fn hash(&self) -> StateHash {
        StateHash {
            slot: self.applied,
            machine: self.machine.hash(),
            sessions: self.sessions.hash(),
        }
    }

    /// The value of this record has just been written, and will probably be applied. To say so makes that cheaper, and changes nothing else.
    pub fn check_early(&mut self, record: &Record) {
        if let Record::Accepted(Accept { value, .. }) | Record::Chosen { value, .. } = record {
            self.checked.check(value);
        }
    }

    /// The length of the values that were checked early and have not been applied.
    pub(crate) fn checked_bytes(&self) -> usize {
        self.checked.bytes()
    }

    /// Applies the next slot and passes the outcome of each entry to `done`. A malformed value has no effect.
    pub fn apply(&mut self, slot: Slot, value: Value, mut done: impl FnMut(&Entry, ApplyOutcome)) {
        assert_eq!(slot, self.applied.next(), "slots are applied in order");
        self.applied = slot;
        if !self.checked.take(&value) && batch::check(&value).is_err() {
            self.values_malformed += 1;
            return;
        }
        self.scratch.begin_slot();
        for (index, entry) in batch::checked_entries(value).enumerate() {
            let outcome =
                self.sessions
                    .apply(slot, index, &entry, &mut self.machine, &mut self.scratch);
            done(&entry, outcome);
        }
    }
}
