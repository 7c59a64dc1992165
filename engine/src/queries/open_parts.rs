//! What a new leader cannot answer yet: queries about a part of the state that the commands concern which it has recovered.

use crate::batch;
use crate::entry::Entry;
use crate::ids::Slot;
use crate::message::Value;
use crate::seams::StateMachine;
use crate::state::State;

/// The parts of the state that may be different if recovered values are chosen; see [`crate::paxos::lease`].
#[derive(Debug)]
pub struct OpenParts {
    /// Sorted. `None`: everything may be different.
    parts: Option<Vec<u64>>,
    /// The slot of the last recovered value.
    through: Slot,
}

impl OpenParts {
    /// `recovered` are the values of the slots after those that `state` has applied, or `None` if they are not all known.
    pub fn of<'a, M: StateMachine>(
        recovered: Option<impl Iterator<Item = &'a Value>>,
        state: &State<M>,
    ) -> OpenParts {
        let mut through = state.applied();
        let mut parts = recovered.is_some().then(Vec::new);
        for value in recovered.into_iter().flatten() {
            through = through.next();
            parts = parts.and_then(|parts| with_parts_of(value, &state.machine, parts));
        }
        if let Some(parts) = &mut parts {
            parts.sort_unstable();
            parts.dedup();
        }
        OpenParts { parts, through }
    }

    /// Whether a recovered command may change the answer to a query that concerns this part of the state.
    pub fn include(&self, part: Option<u64>) -> bool {
        match (&self.parts, part) {
            (Some(parts), _) if parts.is_empty() => false,
            (Some(parts), Some(part)) => parts.binary_search(&part).is_ok(),
            (None, _) | (_, None) => true,
        }
    }

    /// The answers to other queries are the same after each slot up to this one.
    pub fn through(&self) -> Slot {
        self.through
    }
}

/// Adds the parts that the commands of a value concern. `None` if that is everything.
fn with_parts_of<M: StateMachine>(
    value: &Value,
    machine: &M,
    mut parts: Vec<u64>,
) -> Option<Vec<u64>> {
    // A malformed value has no effect.
    for entry in batch::entries(value.clone()).into_iter().flatten() {
        match entry {
            Entry::Commands(request) => {
                for command in request.iter() {
                    parts.push(machine.part(command)?);
                }
            }
            // No query is taken in while one of these is open.
            Entry::Readmit(_) | Entry::Change(_) => return None,
            // Queries see nothing of these.
            Entry::Open { .. }
            | Entry::Close { .. }
            | Entry::Evict { .. }
            | Entry::Lease { .. } => {}
        }
    }
    Some(parts)
}
