//! Validation of messages from peers. A replica with a valid certificate is trusted to report the truth (for example
//! that it accepted a value, or that a slot is chosen), so this does not provide Byzantine fault tolerance. But a peer
//! with a bug or a flipped bit must not be able to stop the others, least of all permanently. Every message is
//! therefore checked once, before anything else happens: it must respect the bounds that hold for every correct
//! message, and speak in the name of its sender. Other messages are counted by reason and dropped.
//!
//! The contents of values are not checked here. A malformed value counts as a no-op when it is applied, on every
//! replica alike ([`crate::batch`]). Refusing it here would make it impossible to recover or fetch a slot whose value
//! may have been chosen.

use crate::config::Config;
use crate::ids::{Ballot, REPLICAS_MAX, ReplicaId, Slot};
use crate::message::{
    Accept, AcceptByReference, Accepted, CHOSEN_SLOTS_MAX, Chosen, Confirmation, Confirmed, Fetch,
    FetchSnapshot, Heartbeat, HeartbeatRole, Held, Holdings, Known, Message, PROMISE_SLOTS_MAX,
    Prefix, Prepare, Promise, ReadIndex, Reject, Relay, SNAPSHOT_PART_BYTES_MAX, SnapshotPart,
    TakeOver, Value,
};
use crate::metrics::{self, Metric, Report};

/// The largest plausible distance between a new round and the highest round seen. Rounds grow by one with each
/// candidacy, so no cluster ever gets this far, even as seen by a replica that knows none of its rounds. And after a
/// wrong one there is room for many more. It lies between two powers of two, so that after a flipped bit which passes, an
/// empty replica still accepts the next rounds.
pub const ROUNDS_AHEAD_MAX: u64 = 3 << 46;

/// What messages are checked against.
#[derive(Clone, Copy, Debug)]
pub struct Validator {
    own: ReplicaId,
    round_max: u64,
    value_bytes_max: usize,
}

/// Why a message was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// The ballot belongs to another replica than it should, or to none that can exist.
    Ballot,
    /// No correct replica can have reached this round.
    Round,
    /// Impossible slot or offset.
    Slot,
    /// The value or part exceeds the maximum length.
    Bytes,
    /// Too many items, or out of order.
    Count,
}

/// The number of messages dropped, by reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations([u64; REASONS.len()]);

const REASONS: [(Violation, &Metric); 5] = [
    (Violation::Ballot, metrics::MESSAGES_REFUSED_BALLOT),
    (Violation::Round, metrics::MESSAGES_REFUSED_ROUND),
    (Violation::Slot, metrics::MESSAGES_REFUSED_SLOT),
    (Violation::Bytes, metrics::MESSAGES_REFUSED_SIZE),
    (Violation::Count, metrics::MESSAGES_REFUSED_COUNT),
];

impl Validator {
    /// Validates messages for a replica that has seen no round above `round_seen`.
    pub fn new(config: &Config, round_seen: u64) -> Validator {
        Validator {
            own: config.replica,
            round_max: round_seen.saturating_add(ROUNDS_AHEAD_MAX),
            value_bytes_max: config.value_bytes_max,
        }
    }

    /// Checks whether `message` can have been sent by the peer `from`.
    pub fn admit(&self, from: ReplicaId, message: &Message) -> Result<(), Violation> {
        match message {
            Message::Accept(accept) => self.accept(from, accept),
            Message::Relay(relay) => self.relay(from, *relay),
            Message::Relayed(accept) => self.relayed(from, accept),
            Message::Accepted(Accepted {
                ballot,
                through,
                member_since,
            })
            | Message::Held(Held {
                ballot,
                through,
                member_since,
            }) => {
                self.ballot_of(self.own, *ballot)?;
                slot(*through)?;
                slot(*member_since)
            }
            Message::Missing(missing) => {
                self.ballot_of(self.own, missing.ballot)?;
                real_slot(missing.from)
            }
            Message::Heartbeat(heartbeat) => self.heartbeat(from, heartbeat),
            Message::Prepare(prepare) => self.prepare(from, prepare),
            Message::Promise(promise) => self.promise(promise),
            Message::Holdings(holdings) => self.holdings(from, *holdings),
            Message::AcceptByReference(reference) => self.reference(from, *reference),
            Message::Known(Known { commit_index, .. }) => slot(*commit_index),
            Message::Reject(Reject { promised }) => self.ballot(*promised),
            Message::Fetch(Fetch { from, .. }) => slot(*from),
            Message::Chosen(chosen) => self.chosen(chosen),
            Message::FetchSnapshot(fetch) => admit_fetch_snapshot(fetch),
            Message::SnapshotPart(part) => admit_part(part),
            Message::StateHash(hash) => real_slot(hash.slot),
            Message::Confirm(Confirmation { ballot, .. }) | Message::AskHeld(ballot) => {
                self.ballot_of(from, *ballot)
            }
            Message::Confirmed(Confirmed {
                confirmation,
                member_since,
            }) => {
                self.ballot_of(self.own, confirmation.ballot)?;
                slot(*member_since)
            }
            Message::TakeOver(TakeOver {
                ballot,
                commit_index,
                ..
            })
            | Message::ReadIndex(ReadIndex {
                ballot,
                commit_index,
                ..
            }) => {
                self.ballot_of(from, *ballot)?;
                slot(*commit_index)
            }
            Message::ReadQuestion(_) => Ok(()),
        }
    }

    fn accept(&self, from: ReplicaId, accept: &Accept) -> Result<(), Violation> {
        self.ballot_of(from, accept.ballot)?;
        real_slot(accept.slot)?;
        slot(accept.commit_index)?;
        self.value(&accept.value)
    }

    fn relay(&self, from: ReplicaId, relay: Relay) -> Result<(), Violation> {
        self.ballot_of(from, relay.ballot)?;
        if !(1..=REPLICAS_MAX).contains(&relay.to.0) || [from, self.own].contains(&relay.to) {
            return Err(Violation::Ballot);
        }
        real_slot(relay.kept_from)?;
        real_slot(relay.from)?;
        slot(Slot(relay.slots().end))
    }

    /// This one speaks in the name of a third replica.
    fn relayed(&self, from: ReplicaId, accept: &Accept) -> Result<(), Violation> {
        if [from, self.own].contains(&accept.ballot.replica) {
            return Err(Violation::Ballot);
        }
        // A relay vouches only for the value that it sends.
        if accept.commit_index > accept.slot {
            return Err(Violation::Slot);
        }
        self.accept(accept.ballot.replica, accept)
    }

    fn reference(&self, from: ReplicaId, reference: AcceptByReference) -> Result<(), Violation> {
        self.ballot_of(from, reference.ballot)?;
        real_slot(reference.slot)?;
        slot(reference.commit_index)?;
        self.ballot(reference.accepted_at)
    }

    fn prepare(&self, from: ReplicaId, prepare: &Prepare) -> Result<(), Violation> {
        let Prepare {
            ballot,
            commit_index,
            successor_of,
        } = prepare;
        self.ballot_of(from, *ballot)?;
        if *successor_of != Ballot::ZERO {
            self.ballot(*successor_of)?;
        }
        slot(*commit_index)
    }

    fn holdings(&self, from: ReplicaId, holdings: Holdings) -> Result<(), Violation> {
        self.ballot_of(from, holdings.ballot)?;
        self.prefix(holdings.prefix, holdings.ballot)
    }

    fn prefix(&self, prefix: Prefix, promised: Ballot) -> Result<(), Violation> {
        self.ballot(prefix.ballot)?;
        if prefix.ballot > promised {
            return Err(Violation::Ballot);
        }
        if prefix.commit_index > prefix.through {
            return Err(Violation::Slot);
        }
        slot(prefix.through)
    }

    fn heartbeat(&self, from: ReplicaId, heartbeat: &Heartbeat) -> Result<(), Violation> {
        match heartbeat.role {
            HeartbeatRole::Leader | HeartbeatRole::Candidate | HeartbeatRole::Elected => {
                self.ballot_of(from, heartbeat.ballot)?;
            }
            // A replica that has promised nothing yet reports ballot zero.
            HeartbeatRole::Leaderless
            | HeartbeatRole::Readmitting { .. }
            | HeartbeatRole::Newcomer
                if heartbeat.ballot == Ballot::ZERO => {}
            HeartbeatRole::Follower
            | HeartbeatRole::Leaderless
            | HeartbeatRole::Readmitting { .. }
            | HeartbeatRole::Newcomer => self.ballot(heartbeat.ballot)?,
        }
        slot(heartbeat.member_since)?;
        slot(heartbeat.commit_index)?;
        slot(heartbeat.received)?;
        slot(heartbeat.stored)?;
        slot(heartbeat.trim_floor.previous())
    }

    /// A correct promise lists a bounded number of slots above its sender's commit index, none of them accepted above
    /// the promised ballot.
    fn promise(&self, promise: &Promise) -> Result<(), Violation> {
        self.ballot_of(self.own, promise.ballot)?;
        slot(promise.commit_index)?;
        if promise.trim_floor > promise.commit_index.next() {
            return Err(Violation::Slot);
        }
        let last = promise.commit_index.0 + PROMISE_SLOTS_MAX;
        let mut before = promise.commit_index;
        if let Some(omitted) = promise.omitted {
            self.prefix(omitted, promise.ballot)?;
            if omitted.through < before || omitted.through.0 > last {
                return Err(Violation::Count);
            }
            before = omitted.through;
        }
        for accepted in &promise.accepted {
            if accepted.slot <= before || accepted.slot.0 > last {
                return Err(Violation::Count);
            }
            before = accepted.slot;
            self.ballot(accepted.ballot)?;
            if accepted.ballot > promise.ballot {
                return Err(Violation::Ballot);
            }
            self.value(&accepted.value)?;
        }
        slot(before)
    }

    fn chosen(&self, chosen: &Chosen) -> Result<(), Violation> {
        real_slot(chosen.from)?;
        if chosen.values.len() > CHOSEN_SLOTS_MAX {
            return Err(Violation::Count);
        }
        slot(Slot(chosen.from.0 + chosen.values.len() as u64))?;
        chosen.values.iter().try_for_each(|value| self.value(value))
    }

    fn value(&self, value: &Value) -> Result<(), Violation> {
        if value.len() > self.value_bytes_max {
            return Err(Violation::Bytes);
        }
        Ok(())
    }

    fn ballot_of(&self, replica: ReplicaId, ballot: Ballot) -> Result<(), Violation> {
        if ballot.replica != replica {
            return Err(Violation::Ballot);
        }
        self.ballot(ballot)
    }

    fn ballot(&self, ballot: Ballot) -> Result<(), Violation> {
        if !(1..=REPLICAS_MAX).contains(&ballot.replica.0) {
            return Err(Violation::Ballot);
        }
        if ballot.round > self.round_max {
            return Err(Violation::Round);
        }
        Ok(())
    }
}

fn admit_fetch_snapshot(fetch: &FetchSnapshot) -> Result<(), Violation> {
    let bytes = fetch.bytes as usize;
    if !(1..=SNAPSHOT_PART_BYTES_MAX).contains(&bytes) {
        return Err(Violation::Bytes);
    }
    fetch.snapshot.map_or(Ok(()), |known| real_slot(known.slot))
}

fn admit_part(part: &SnapshotPart) -> Result<(), Violation> {
    real_slot(part.snapshot.slot)?;
    if !(1..=SNAPSHOT_PART_BYTES_MAX).contains(&part.bytes.len()) {
        return Err(Violation::Bytes);
    }
    let end = part.offset.checked_add(part.bytes.len() as u64);
    if end.is_none_or(|end| end > part.snapshot.bytes) {
        return Err(Violation::Slot);
    }
    Ok(())
}

fn slot(slot: Slot) -> Result<(), Violation> {
    if slot > Slot::MAX {
        return Err(Violation::Slot);
    }
    Ok(())
}

/// A slot that can have a value.
fn real_slot(real: Slot) -> Result<(), Violation> {
    if real == Slot::ZERO {
        return Err(Violation::Slot);
    }
    slot(real)
}

impl Violations {
    pub fn count(&mut self, violation: Violation) {
        let at = REASONS.iter().position(|(reason, _)| *reason == violation);
        self.0[at.expect("every reason is listed")] += 1;
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        for ((_, metric), count) in REASONS.iter().zip(self.0) {
            report(metric, count);
        }
    }
}
