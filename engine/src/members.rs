//! Who votes, and with which incarnation of its disk.
//!
//! # Changing who votes
//!
//! The log itself says who votes: first the founding members, and after a [`VoterChange`] in slot *s* one replica more or
//! less, for all slots above *s*. The rules are those of the single-server changes of Raft (Ongaro, "Consensus: Bridging
//! Theory and Practice", 2014, chapter 4), with slots in place of terms:
//!
//! 1. Only a leader that is established changes anything, so nothing from earlier leaders is open. It also waits until its
//!    own slots are chosen. Otherwise the change could outlive its leader in a slot that the next ones don't reach, and be
//!    recovered when the voters are no longer those for which it was checked. As it is, it is settled as soon as a later
//!    leader has had a value of its own chosen. (Safety does not depend on this wait, and earlier releases lack it.)
//! 2. It proposes nothing above *s* until *s* is chosen. So each slot has one set of voters, and who proposes in a slot
//!    knows its voters.
//! 3. It proposes the next change only when a slot above *s* is chosen. Whoever accepted that slot has noted, durably and
//!    together with the value, that *s* is chosen.
//! 4. One change adds or removes one replica, and the quorum sizes are such that a prepare quorum from before it meets
//!    every accept quorum from after it ([`Quorums::precede`](crate::quorum::Quorums::precede)).
//!
//! Why a candidate needs promises only from a quorum of the voters that it knows: let it hold every slot up to *c*, and
//! let a quorum of the voters after *c* have promised, none of which knows more to be chosen. If a value was chosen above
//! *c* by these same voters, the quorum has a replica that accepted it, as always. If it was chosen by the voters of the
//! next change, it has one by rule 4. And voters from further ahead have not chosen anything: before the second change was
//! proposed, a quorum of the voters after the first one had accepted a value above it (rule 3), and by rule 4 one of them
//! is among the promisers and would have reported that it knows more. For the same reasons, this quorum keeps leaders of
//! lower ballots from choosing anything else in a slot of these voters or the next.
//!
//! A replica that was removed in slot *s* goes on to vote until it learns that a slot above *s* is chosen. Until then,
//! the others might need it to find out that it was removed. A replica that is added begins to vote when it holds the
//! slot that added it. It has never voted before, or its earlier votes ended with a removal that everyone who counts it
//! knows of: a leader ignores a replica that was admitted in a slot of which it knows nothing.
//!
//! # Losing a disk
//!
//! A replica that lost its disk has forgotten what it promised and accepted. It takes part again only after the
//! cluster has readmitted it under a new incarnation, through a value in the log that was proposed after the loss.
//!
//! An incarnation is a random number, generated when the disk is initialised. Incarnations are only compared for
//! equality; their order is that of the log slots that readmitted them. A leader never returns to an earlier
//! incarnation, whose last request may arrive late:
//!
//! - It only readmits a replica that holds the slot of its previous readmission. An earlier incarnation stopped asking
//!   before the current one began to ask, and therefore before that slot was proposed, so it cannot hold it.
//! - It proposes a readmission only when it is established and no slot is open, as in rule 1. (Earlier releases don't wait
//!   for open slots, so what a deposed leader of theirs has proposed may still be chosen after a later readmission. The disk
//!   it names is gone and gets no vote, nothing else is counted in its name, and the current disk asks again or reports that
//!   it was superseded.)
//! - A disk that has ever had a vote never asks. It stops, as superseded, once the log names another one.
//!
//! Why a readmission is safe:
//!
//! - Once the readmission is chosen and the replica holds every slot up to it, everything that the replica may have
//!   accepted before is either chosen and held here, or can no longer be chosen. Acceptors accept slots in order, so the
//!   quorum for the readmission, which consists of other replicas, has settled all earlier slots, no matter which leader
//!   proposed the readmission first. Later slots had not been proposed by that leader when the disk was lost. And the
//!   leader that reports the readmission as chosen is established, so that nothing from earlier leaders is open after it.
//! - A promise from before the loss may still be under way, or have reached a candidate. Every prepare quorum that it
//!   could complete has another member that had accepted the readmission before, because the quorum for the readmission
//!   consists of other replicas. The candidate therefore knows of the readmission, and does not count promises of
//!   earlier incarnations (`paxos::candidate`).
//! - The replica starts with the ballot of a leader that reports the readmission as chosen, and accepts nothing below.
//!
//! The crash vectors of Michael, Ports, Sharma and Szekeres ("Recovering Shared Objects Without Stable Storage",
//! DISC 2017) achieve the same with a number in every message. Here the log carries it.

use crate::config::LEASE_HOLD_NS_MAX;
use crate::entry::{Entry, Readmission, VoterChange};
use crate::ids::{Incarnation, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot};
use crate::message::Value;

/// The members according to the chosen part of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    voters: ReplicaSet,
    /// The slot of the last change of voters, or zero.
    changed: Slot,
    /// How long a new leader waits for the leases of those before it.
    lease_hold_ns: u64,
    current: [Member; REPLICAS_MAX as usize + 1],
}

/// What the log says about one replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The incarnation of the disk with which it takes part.
    pub incarnation: Incarnation,
    /// The slot that readmitted, added or removed it, or zero for a founding member.
    pub since: Slot,
    /// Whether that slot added it.
    pub was_added: bool,
}

impl Members {
    /// The members of a new cluster: replicas 1 to `replicas`.
    pub fn founding(replicas: u8) -> Members {
        Members::restored(ReplicaSet::first(replicas), Slot::ZERO, 0, [].into_iter())
            .expect("no member is one too many")
    }

    /// Processes the value chosen for `slot`. Slots must be passed in order.
    pub fn note(&mut self, slot: Slot, value: &Value) {
        if let Some(Readmission {
            replica,
            incarnation,
        }) = Readmission::decode(value)
        {
            self.current[usize::from(replica.0)] = Member {
                incarnation,
                since: slot,
                was_added: false,
            };
        }
        if let Some(change) = VoterChange::decode(value) {
            self.change(slot, change);
        }
        if let Some(hold_ns) = Entry::lease_hold_ns(value) {
            self.lease_hold_ns = hold_ns;
        }
    }

    fn change(&mut self, slot: Slot, change: VoterChange) {
        let replica = change.replica();
        let member = &mut self.current[usize::from(replica.0)];
        match change {
            VoterChange::Add(_) => {
                member.was_added = true;
                self.voters.insert(replica);
            }
            // No leader proposes that. But in earlier releases, what a deposed one proposed may be recovered after other changes.
            VoterChange::Remove(_) if self.voters == ReplicaSet::one(replica) => return,
            VoterChange::Remove(_) => {
                member.since = slot;
                self.voters.remove(replica);
            }
        }
        self.changed = slot;
    }

    /// The replicas that vote on the next slot.
    pub fn voters(&self) -> ReplicaSet {
        self.voters
    }

    /// The slot of the last change of voters, or zero.
    pub fn changed(&self) -> Slot {
        self.changed
    }

    /// How long a new leader waits for the leases of those before it, in nanoseconds.
    pub fn lease_hold_ns(&self) -> u64 {
        self.lease_hold_ns
    }

    /// Whether a replica votes that holds every slot up to `held`.
    pub fn votes(&self, replica: ReplicaId, held: Slot) -> bool {
        self.voters.contains(replica) || (self.has_left(replica) && held == self.since(replica))
    }

    /// Whether this replica was removed, and not added again.
    pub fn has_left(&self, replica: ReplicaId) -> bool {
        !self.voters.contains(replica) && self.since(replica) > Slot::ZERO
    }

    /// For a snapshot: what is known of each replica, starting with replica 1.
    pub fn iter(&self) -> impl Iterator<Item = Member> + '_ {
        self.current[1..].iter().copied()
    }

    /// Restores the members from a snapshot. Returns `None` if there are more than a cluster can have.
    pub fn restored(
        voters: ReplicaSet,
        changed: Slot,
        lease_hold_ns: u64,
        known: impl Iterator<Item = Member>,
    ) -> Option<Members> {
        let mut current = [Member::default(); REPLICAS_MAX as usize + 1];
        let mut places = current[1..].iter_mut();
        for member in known {
            *places.next()? = member;
        }
        Some(Members {
            voters,
            changed,
            // As in the log: a faulty peer must not make this replica wait for ever when it leads.
            lease_hold_ns: lease_hold_ns.min(LEASE_HOLD_NS_MAX),
            current,
        })
    }

    /// What is known of a replica.
    pub fn of(&self, replica: ReplicaId) -> Member {
        self.current[usize::from(replica.0)]
    }

    /// The incarnation with which a replica takes part.
    pub fn incarnation(&self, replica: ReplicaId) -> Incarnation {
        self.of(replica).incarnation
    }

    /// The slot since which a replica takes part with its current incarnation, or the one that removed it.
    pub fn since(&self, replica: ReplicaId) -> Slot {
        self.of(replica).since
    }

    /// The slot that a replica whose disk is of `incarnation` reports as its readmission. A superseded disk reports
    /// none.
    pub fn since_as(&self, replica: ReplicaId, incarnation: Incarnation) -> Slot {
        let member = self.current[usize::from(replica.0)];
        if member.incarnation == incarnation {
            member.since
        } else {
            Slot::ZERO
        }
    }

    /// Whether a replica that reports `member_since` has the disk that is known here. A leader counts no other: a later one was
    /// admitted by a later leader, and may know nothing of the promises that deposed this one.
    pub fn is_current(&self, replica: ReplicaId, member_since: Slot) -> bool {
        member_since == self.since(replica)
    }

    /// Whether a replica that reports `member_since` has been readmitted later than that. Its disk is then a
    /// superseded one, and what it holds no longer counts.
    pub fn is_former(&self, replica: ReplicaId, member_since: Slot) -> bool {
        member_since < self.since(replica)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_snapshot_makes_a_leader_wait_longer_than_the_longest_lease_asks() {
        let members = Members::restored(ReplicaSet::first(3), Slot(1), u64::MAX, [].into_iter());
        assert_eq!(members.unwrap().lease_hold_ns, LEASE_HOLD_NS_MAX);
    }

    #[test]
    fn the_latest_readmission_counts() {
        let mut members = Members::founding(3);
        assert_eq!(members.incarnation(ReplicaId(2)), Incarnation::FOUNDING);
        for (slot, incarnation) in [(5, 11), (9, 12)] {
            let readmission = Readmission {
                replica: ReplicaId(2),
                incarnation: Incarnation(incarnation),
            };
            members.note(Slot(slot), &readmission.encode());
        }
        assert_eq!(members.incarnation(ReplicaId(2)), Incarnation(12));
        assert_eq!(members.since(ReplicaId(2)), Slot(9));
        for (incarnation, since) in [(12, 9), (11, 0), (0, 0)] {
            let since_as = members.since_as(ReplicaId(2), Incarnation(incarnation));
            assert_eq!(since_as, Slot(since), "{incarnation}");
            assert_eq!(members.is_former(ReplicaId(2), since_as), since == 0);
        }
        assert!(!members.is_former(ReplicaId(1), Slot::ZERO));
        assert_eq!(members.incarnation(ReplicaId(1)), Incarnation::FOUNDING);
    }

    #[test]
    fn a_change_counts_from_the_slot_after_it() {
        let mut members = Members::founding(3);
        let added = Readmission {
            replica: ReplicaId(4),
            incarnation: Incarnation(11),
        };
        members.note(Slot(5), &VoterChange::Add(added).encode());
        assert_eq!(members.voters(), ReplicaSet::first(4));
        assert_eq!(members.incarnation(ReplicaId(4)), Incarnation(11));
        assert!(members.of(ReplicaId(4)).was_added);
        members.note(Slot(9), &VoterChange::Remove(ReplicaId(2)).encode());
        assert_eq!(members.voters(), ReplicaSet::first(4).without(ReplicaId(2)));
        assert_eq!(members.changed(), Slot(9));
        // It votes until it learns that a later slot is chosen.
        assert!(members.votes(ReplicaId(2), Slot(9)));
        assert!(!members.votes(ReplicaId(2), Slot(10)));
        assert!(members.has_left(ReplicaId(2)));
        assert!(!members.has_left(ReplicaId(5)));
        assert!(!members.votes(ReplicaId(5), Slot(9)));
    }
}
