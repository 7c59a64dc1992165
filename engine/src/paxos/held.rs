//! Acknowledgements that do not wait for the disks: how a leader learns that every voter holds a command, and what such a command
//! survives.
//!
//! A client that asks for it is told as soon as all voters hold its commands, in memory or on disk. The commands are chosen, applied
//! and answered as always, when a quorum has them on disk. Nothing else relies on what is only held: neither the commit index nor
//! trimming, snapshots or leases. So nothing here can make replicas differ.
//!
//! # What a held command survives
//!
//! Let every voter have accepted the value of a slot at the ballot of one leader. The next leader has promises from a prepare quorum,
//! and a promise lists everything that its sender holds, whether durable or not. Each of them had accepted the value before it
//! promised, because it would have refused it afterwards. So a single one that still has the value is enough: no other value of that
//! slot has a higher ballot, and the next leader proposes it again. By induction, so does every later one. Therefore:
//!
//! **A command that every voter held is only lost if a whole prepare quorum, which is a majority, has lost it: if each of these
//! replicas lost its memory before it had written the command, or its disk afterwards.**
//!
//! Acceptors take slots in order, so all voters hold the earlier slots as well. What comes back is always the beginning of the log
//! that the old leader had proposed: no command takes effect without those before it.
//!
//! It would not be enough if a majority held the command. One of them loses its power, returns without the command, and elects a
//! leader together with a replica that never had it, while the others are cut off. Then one power cut is enough.
//!
//! # Queries
//!
//! A client that was told may ask at once, and expects to see what it wrote. So a query waits until everything is applied that any
//! client had been told of when it came. Nobody ever reads what could still be lost.

use crate::ids::{ReplicaId, Slot};
use crate::quorum::Tally;

/// What one leader knows about it.
#[derive(Clone, Debug, Default)]
pub struct HeldByAll {
    /// A client has asked since the voters were last asked.
    is_new: bool,
    /// What a client has asked about may still wait for room in the window.
    is_waiting: bool,
    /// Nobody has asked about later slots.
    wanted: Slot,
    /// What each voter has answered.
    answered: Tally,
    /// Clients may know of every slot up to this one.
    told: Slot,
}

impl HeldByAll {
    /// A client wants to know when every voter holds what was admitted last.
    pub fn want(&mut self) {
        self.is_new = true;
        self.is_waiting = true;
    }

    /// Whether something that a client has asked about may still be waiting to be proposed.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Whether anybody waits for an answer. Usually nobody does.
    pub fn is_wanted(&self, commit_index: Slot) -> bool {
        self.is_waiting || self.wanted > commit_index
    }

    /// Every slot up to `proposed` was proposed, and `is_all` says whether that is everything that was admitted.
    pub fn note_proposed(&mut self, proposed: Slot, is_all: bool) {
        if self.is_waiting {
            self.wanted = proposed;
            self.is_waiting = !is_all;
        }
    }

    /// Whether to ask the voters now. `has_sent` says whether they were just sent values.
    pub fn asks(&mut self, has_sent: bool) -> bool {
        std::mem::take(&mut self.is_new) || has_sent
    }

    pub fn on_answer(&mut self, from: ReplicaId, through: Slot) {
        self.answered.acknowledge(from, through);
    }

    /// The last slot that this voter has said it holds.
    pub fn through(&self, replica: ReplicaId) -> Slot {
        self.answered.through(replica)
    }

    /// Every voter holds every slot up to this one. Returns up to where clients learn something from that, if they do.
    pub fn tell(&mut self, through: Slot, commit_index: Slot) -> Option<Slot> {
        let through = through.min(self.wanted);
        if through <= self.told.max(commit_index) {
            return None;
        }
        self.told = through;
        Some(through)
    }

    /// Clients may know of every slot up to this one, chosen or not.
    pub fn told(&self) -> Slot {
        self.told
    }
}
