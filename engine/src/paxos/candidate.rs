//! Phase 1: from a quorum of promises to the values that a new leader must propose again.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::config::Timers;
use crate::entry::Readmission;
use crate::ids::{Ballot, Incarnation, ReplicaId, ReplicaSet, Slot, Time};
use crate::members::Members;
use crate::message::{Confirmation, PROMISE_SLOTS_MAX, Promise, Value};
use crate::paxos::references::References;
use crate::paxos::silence::Silence;
use crate::quorum::Quorums;

/// A proposer in Phase 1, which runs once for all slots above the commit index.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub ballot: Ballot,
    /// The time since this replica became a candidate or, once it has announced that, since it asked for promises.
    pub wait: Silence,
    /// When to ask the replicas again that have not answered.
    pub ask_at: Time,
    /// Whether this replica's own promise is durable. Only then does it ask the others, because a ballot must survive
    /// a restart before anyone hears of it.
    pub announced: bool,
    /// The leader that asked this replica to take over, or zero. It has no lease any more from its questions up to this one.
    pub successor_of: Confirmation,
    promises: Vec<Promiser>,
    /// For each slot, the value accepted at the highest ballot.
    accepted: BTreeMap<Slot, (Ballot, Value)>,
    pub references: References,
}

/// Who has promised, with its incarnation and the slot up to which it holds all chosen values.
#[derive(Clone, Copy, Debug)]
struct Promiser {
    replica: ReplicaId,
    incarnation: Incarnation,
    commit_index: Slot,
    /// Below this slot, the acceptor can only provide a snapshot.
    trim_floor: Slot,
    /// The last leader that it has confirmed, and when that was at the latest.
    confirmed: Confirmation,
    confirmed_at: Time,
}

/// The progress of Phase 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase1 {
    Waiting,
    /// The quorum knows of chosen slots up to `through` that this replica lacks. They have to be fetched first.
    Behind {
        through: Slot,
    },
    /// Slots that this replica lacks were trimmed everywhere they are known to be chosen. It needs a snapshot.
    BelowTrimFloor,
    /// Finished: propose these values at the new ballot, starting with the slot after the commit index, without gaps.
    Recovered(Vec<Value>),
}

impl Candidate {
    pub fn new(ballot: Ballot, now: Time) -> Candidate {
        Candidate {
            ballot,
            wait: Silence::since(now),
            ask_at: now,
            announced: false,
            successor_of: Confirmation::default(),
            promises: Vec::new(),
            accepted: BTreeMap::new(),
            references: References::default(),
        }
    }

    /// When to ask again, or to give up because this replica's own promise is still not durable.
    pub fn deadline(&self, timers: &Timers) -> Time {
        if self.announced {
            self.ask_at
        } else {
            self.wait.began_at().plus(timers.disk_stall_ns)
        }
    }

    /// The promises that count. A promise made before the loss of a disk is void once this candidate knows that the
    /// replica has been readmitted since, either from the chosen log or from a value that another replica accepted. And
    /// only voters count; see [`crate::members`].
    pub fn promised(&self, members: &Members) -> ReplicaSet {
        self.counted(members)
            .map(|promised| promised.replica)
            .collect()
    }

    /// The slots up to which these replicas hold all chosen values.
    pub fn commit_indexes(
        &self,
        members: &Members,
    ) -> impl Iterator<Item = (ReplicaId, Slot)> + use<'_> {
        let counted: Vec<Promiser> = self.counted(members).collect();
        counted
            .into_iter()
            .map(|promised| (promised.replica, promised.commit_index))
    }

    /// Until when earlier leaders may answer from leases that last for `hold_ns`; see [`crate::paxos::lease`].
    pub fn leases_until(&self, members: &Members, hold_ns: u64) -> Time {
        if hold_ns == 0 {
            return Time::default();
        }
        let until = self
            .counted(members)
            .filter(|promised| !self.is_given_up(promised.confirmed))
            .map(|promised| promised.confirmed_at.plus(hold_ns));
        until.max().unwrap_or_default()
    }

    /// Whether the leader that asked this replica to take over has given up what this confirmation gave it. Whoever led before
    /// it has no lease either, because it has waited for that.
    fn is_given_up(&self, confirmed: Confirmation) -> bool {
        let Confirmation { ballot, number } = self.successor_of;
        ballot != Ballot::ZERO && confirmed.ballot == ballot && confirmed.number <= number
    }

    fn counted<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = Promiser> + 'a {
        self.promises
            .iter()
            .filter(|promised| {
                // A disk only promises when it holds the slot that admitted it.
                members.voters().contains(promised.replica)
                    && promised.commit_index >= members.since(promised.replica)
                    && promised.incarnation == self.incarnation(promised.replica, members)
                    && !self.may_be_replaced(promised)
            })
            .copied()
    }

    /// Whether another disk may have been readmitted after the slots that this one holds. The highest readmission does not tell,
    /// since a deposed leader may have left it there.
    fn may_be_replaced(&self, promised: &Promiser) -> bool {
        self.readmissions(promised.replica, promised.commit_index)
            .any(|incarnation| incarnation != promised.incarnation)
    }

    fn incarnation(&self, replica: ReplicaId, members: &Members) -> Incarnation {
        let latest = self.readmissions(replica, members.since(replica)).last();
        latest.unwrap_or(members.incarnation(replica))
    }

    /// The disks of a replica that are readmitted by values accepted above a slot, in slot order.
    fn readmissions(&self, replica: ReplicaId, above: Slot) -> impl Iterator<Item = Incarnation> {
        let values = self
            .accepted
            .range((Bound::Excluded(above), Bound::Unbounded));
        let readmissions = values.filter_map(|(_, (_, value))| Readmission::decode(value));
        readmissions
            .filter(move |it| it.replica == replica)
            .map(|it| it.incarnation)
    }

    /// Whether none of the values that a promise omits could be the one to propose, unless this candidate has it. Only then may
    /// the promise be added.
    pub fn can_do_without_omitted(&self, promise: &Promise, commit_index: Slot) -> bool {
        promise.omitted_ballots().all(|(slot, ballot)| {
            let best = self.accepted.get(&slot);
            slot <= commit_index || best.is_some_and(|(highest, _)| *highest >= ballot)
        })
    }

    /// Adds a promise for this ballot. A repeated one has no effect, since each replica counts once.
    pub fn on_promise(&mut self, now: Time, from: ReplicaId, promise: Promise) {
        assert_eq!(promise.ballot, self.ballot, "a promise for another ballot");
        let incarnation = promise.incarnation;
        let repeated = |known: &Promiser| known.replica == from && known.incarnation == incarnation;
        if self.promises.iter().any(repeated) {
            return;
        }
        self.promises.push(Promiser {
            replica: from,
            incarnation,
            commit_index: promise.commit_index,
            trim_floor: promise.trim_floor,
            confirmed: promise.granted.confirmed,
            confirmed_at: Time(now.0.saturating_sub(promise.granted.ago_ns)),
        });
        self.references.on_promise(from, &promise);
        for accepted in promise.accepted {
            let best = self
                .accepted
                .entry(accepted.slot)
                .or_insert((Ballot::ZERO, Value::new()));
            if accepted.ballot > best.0 {
                *best = (accepted.ballot, accepted.value);
            }
        }
    }

    /// A value can only have been chosen if this quorum knows of it: its slot is either above every commit index and
    /// listed by some acceptor, or it is at or below one of them and can be fetched.
    pub fn progress(&self, quorums: Quorums, members: &Members, commit_index: Slot) -> Phase1 {
        if self.promised(members).len() < usize::from(quorums.prepare) {
            return Phase1::Waiting;
        }
        let through = self
            .counted(members)
            .map(|promised| promised.commit_index)
            .max()
            .unwrap_or(Slot::ZERO);
        if through > commit_index {
            let mut ahead = self
                .counted(members)
                .filter(|promised| promised.commit_index > commit_index);
            if ahead.all(|promised| promised.trim_floor > commit_index.next()) {
                return Phase1::BelowTrimFloor;
            }
            return Phase1::Behind { through };
        }
        // A valid promise lists a limited number of slots above its sender's commit index, which this replica holds by
        // now. Anything higher comes from a void promise of a former incarnation.
        let end = Slot(commit_index.0.saturating_add(PROMISE_SLOTS_MAX));
        let Some((last, _)) = self.accepted.range(..=end).next_back() else {
            return Phase1::Recovered(Vec::new());
        };
        let values = (commit_index.next().0..=last.0)
            .map(|slot| match self.accepted.get(&Slot(slot)) {
                Some((_, value)) => value.clone(),
                // A gap. Nothing can have been chosen here, so it is filled with a no-op.
                None => Value::new(),
            })
            .collect();
        Phase1::Recovered(values)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::message::{AcceptedValue, Granted};

    /// What an acceptor accepted: slot, round and proposer. The value is derived from round and proposer, because in
    /// Paxos a ballot proposes only one value per slot.
    type Accepted = Vec<(u64, u64, u8)>;

    fn value(slot: u64, round: u64, replica: u8) -> Value {
        Value::from(format!("{slot}/{round}.{replica}"))
    }

    /// The oracle: finds the highest ballot of each slot across all acceptors.
    fn naive(promises: &[Accepted]) -> Vec<Value> {
        let last = promises
            .iter()
            .flatten()
            .map(|(slot, ..)| *slot)
            .max()
            .unwrap_or(0);
        (1..=last)
            .map(|wanted| {
                promises
                    .iter()
                    .flatten()
                    .filter(|(slot, ..)| *slot == wanted)
                    .max_by_key(|(_, round, replica)| (*round, *replica))
                    .map_or(Value::new(), |(slot, round, replica)| {
                        value(*slot, *round, *replica)
                    })
            })
            .collect()
    }

    proptest! {
        #[test]
        fn trap_5_phase_1_recovers_the_value_of_the_highest_ballot_per_slot(
            promises in proptest::collection::vec(
                proptest::collection::vec((1u64..8, 1u64..5, 1u8..6), 0..8), 3),
            repeated in any::<bool>(),
        ) {
            let ballot = Ballot { round: 9, replica: ReplicaId(1) };
            let mut candidate = Candidate::new(ballot, Time(0));
            for (index, accepted) in promises.iter().enumerate() {
                let promise = Promise {
                    ballot,
                    incarnation: Incarnation::FOUNDING,
                    commit_index: Slot::ZERO,
                    trim_floor: Slot(1),
                    omitted: None,
                    accepted: accepted
                        .iter()
                        .map(|(slot, round, replica)| AcceptedValue {
                            slot: Slot(*slot),
                            ballot: Ballot { round: *round, replica: ReplicaId(*replica) },
                            value: value(*slot, *round, *replica),
                        })
                        .collect(),
                    granted: Granted::default(),
                };
                prop_assert_eq!(candidate.progress(Quorums::majority(5), &Members::founding(5), Slot::ZERO), Phase1::Waiting);
                candidate.on_promise(Time(0), ReplicaId(index as u8 + 1), promise.clone());
                if repeated {
                    candidate.on_promise(Time(0), ReplicaId(index as u8 + 1), promise);
                }
            }
            let progress = candidate.progress(Quorums::majority(5), &Members::founding(5), Slot::ZERO);
            prop_assert_eq!(progress, Phase1::Recovered(naive(&promises)));
        }
    }

    #[test]
    fn a_promise_from_before_the_loss_of_a_disk_does_not_count() {
        let ballot = Ballot {
            round: 9,
            replica: ReplicaId(1),
        };
        let promise = |incarnation, accepted: Option<Value>| Promise {
            ballot,
            incarnation: Incarnation(incarnation),
            commit_index: Slot::ZERO,
            trim_floor: Slot(1),
            omitted: None,
            accepted: accepted
                .map(|value| AcceptedValue {
                    slot: Slot(1),
                    ballot: Ballot {
                        round: 3,
                        replica: ReplicaId(2),
                    },
                    value,
                })
                .into_iter()
                .collect(),
            granted: Granted::default(),
        };
        let readmission = Readmission {
            replica: ReplicaId(3),
            incarnation: Incarnation(5),
        };
        let quorums = Quorums::majority(3);
        let founding = Members::founding(3);
        let mut candidate = Candidate::new(ballot, Time(0));
        candidate.on_promise(Time(0), ReplicaId(3), promise(0, None));
        candidate.on_promise(
            Time(0),
            ReplicaId(2),
            promise(0, Some(readmission.encode())),
        );
        // Replica 2 has accepted the readmission of 3, so the promise from 3's former incarnation is void.
        assert_eq!(
            candidate.progress(quorums, &founding, Slot::ZERO),
            Phase1::Waiting
        );
        assert_eq!(candidate.promised(&founding), ReplicaSet::one(ReplicaId(2)));
        candidate.on_promise(Time(0), ReplicaId(3), promise(5, None));
        assert_eq!(
            candidate.progress(quorums, &founding, Slot::ZERO),
            Phase1::Recovered(vec![readmission.encode()])
        );
        // The same if the readmission has already been chosen.
        let mut members = Members::founding(3);
        members.note(Slot(1), &readmission.encode());
        let mut candidate = Candidate::new(ballot, Time(0));
        candidate.on_promise(Time(0), ReplicaId(2), promise(0, None));
        candidate.on_promise(Time(0), ReplicaId(3), promise(0, None));
        assert_eq!(
            candidate.progress(quorums, &members, Slot::ZERO),
            Phase1::Waiting
        );
    }
}
