//! Checks agreement using the records on the acceptors' disks. A value is chosen when an accept quorum has durably
//! accepted it at one ballot (Paxos Made Simple), and from then on no other value may be chosen. This does not rely on
//! what any replica reports.

use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot};
use synod_engine::members::Members;
use synod_engine::message::Value;
use synod_engine::quorum::Quorums;
use xxhash_rust::xxh3::xxh3_64;

use super::held::HeldSlots;
use super::{AGREEMENT, Violation};

pub struct Agreement {
    founding: Quorums,
    members: Members,
    /// Who votes, after each slot that changed it.
    voters: Vec<(Slot, ReplicaSet)>,
    slots: Vec<SlotHistory>,
    /// Every slot up to this one was committed by some replica.
    committed: Slot,
    /// The highest ballot that each acceptor has ever had on its disk. A leader elected with the promise of an
    /// acceptor whose disk was replaced afterwards need not fear a vote of that acceptor at a lower ballot
    /// (`synod_engine::members` explains why).
    promised: [Ballot; REPLICAS_MAX as usize + 1],
    pub(super) held: HeldSlots,
}

#[derive(Default)]
struct SlotHistory {
    votes: Vec<Vote>,
    chosen: Option<u64>,
    /// When a replica first relied on it, in nanoseconds of simulated time.
    committed_at: u64,
}

struct Vote {
    ballot: Ballot,
    hash: u64,
    value: Value,
    durable_at: ReplicaSet,
}

impl Agreement {
    /// For a cluster that begins with quorums of these sizes.
    pub fn new(founding: Quorums) -> Agreement {
        Agreement {
            founding,
            members: Members::founding(founding.replicas),
            voters: vec![(Slot::ZERO, ReplicaSet::first(founding.replicas))],
            slots: Vec::new(),
            committed: Slot::ZERO,
            promised: [Ballot::ZERO; REPLICAS_MAX as usize + 1],
            held: HeldSlots::default(),
        }
    }

    /// The replicas that vote on the next slot.
    pub fn voters(&self) -> ReplicaSet {
        self.members.voters()
    }

    /// The quorum sizes of the next slot.
    pub fn quorums(&self) -> Quorums {
        self.founding.resized(self.voters().len() as u8)
    }

    /// Whether a change of voters may be chosen, or the slot after it is not.
    pub fn is_changing_voters(&self) -> bool {
        let open = self.slots.iter().skip(self.committed.0 as usize);
        let mut votes = open.flat_map(|history| &history.votes);
        let changed = self.members.changed();
        (changed > Slot::ZERO && changed == self.committed)
            || votes.any(|vote| VoterChange::decode(&vote.value).is_some())
    }

    /// Who votes on a slot, and how many of them choose a value.
    fn electorate(&self, slot: Slot) -> (ReplicaSet, usize) {
        let mut changes = self.voters.iter().rev();
        let (_, voters) = changes
            .find(|(changed, _)| *changed < slot)
            .expect("the founding members vote on the first slot");
        let quorums = self.founding.resized(voters.len() as u8);
        (*voters, usize::from(quorums.accept))
    }

    pub fn hash_of(value: &Value) -> u64 {
        xxh3_64(value)
    }

    fn slot_mut(&mut self, slot: Slot) -> &mut SlotHistory {
        let index = slot.0 as usize - 1;
        if self.slots.len() <= index {
            self.slots.resize_with(index + 1, SlotHistory::default);
        }
        &mut self.slots[index]
    }

    fn slot(&self, slot: Slot) -> Option<&SlotHistory> {
        self.slots.get((slot.0 as usize).checked_sub(1)?)
    }

    /// A replica proposes or accepts this value. A ballot may have only one value per slot.
    pub fn proposed(
        &mut self,
        slot: Slot,
        ballot: Ballot,
        hash: u64,
        value: &Value,
    ) -> Result<(), Violation> {
        let history = self.slot_mut(slot);
        match history.votes.iter().find(|vote| vote.ballot == ballot) {
            None => history.votes.push(Vote {
                ballot,
                hash,
                value: value.clone(),
                durable_at: ReplicaSet::EMPTY,
            }),
            Some(known) if known.hash == hash => {}
            Some(_) => {
                let what = format!("two values are proposed for {slot} at {ballot}");
                return Err(Violation::new(AGREEMENT, what));
            }
        }
        Ok(())
    }

    /// An acceptance by `acceptor` is durable.
    pub fn accepted(
        &mut self,
        acceptor: ReplicaId,
        slot: Slot,
        ballot: Ballot,
        hash: u64,
    ) -> Result<(), Violation> {
        let (voters, quorum) = self.electorate(slot);
        let history = self.slot_mut(slot);
        let vote = history
            .votes
            .iter_mut()
            .find(|vote| vote.ballot == ballot && vote.hash == hash);
        let Some(vote) = vote else {
            let what =
                format!("{acceptor} has a value for {slot} at {ballot} that nobody proposed");
            return Err(Violation::new(AGREEMENT, what));
        };
        vote.durable_at.insert(acceptor);
        let accepted = vote.durable_at.intersection(voters).len();
        if accepted < quorum || history.chosen == Some(hash) {
            return Ok(());
        }
        if history.chosen.is_some() {
            let what = format!("two values are chosen for {slot}, the later one at {ballot}");
            return Err(Violation::new(AGREEMENT, what));
        }
        history.chosen = Some(hash);
        Ok(())
    }

    /// `replica` considers `slot` chosen with this value. Returns the value the first time that any replica does.
    pub fn committed(
        &mut self,
        now: u64,
        replica: ReplicaId,
        slot: Slot,
        hash: u64,
    ) -> Result<Option<Value>, Violation> {
        let first = slot > self.committed;
        let committed = self.committed;
        let history = self.slot_mut(slot);
        if history.chosen != Some(hash) {
            let what = match history.chosen {
                None => format!("{replica} takes {slot} for chosen, but no quorum has accepted it"),
                Some(_) => format!("{replica} holds another value for {slot} than the chosen one"),
            };
            return Err(Violation::new(AGREEMENT, what));
        }
        if !first {
            return Ok(None);
        }
        if slot != committed.next() {
            let what = format!("{replica} commits {slot}, the one before was never committed");
            return Err(Violation::new(AGREEMENT, what));
        }
        history.committed_at = now;
        let vote = history.votes.iter().find(|vote| vote.hash == hash);
        let value = vote.expect("what is chosen was proposed").value.clone();
        self.check_told(slot, hash)?;
        self.committed = slot;
        self.members.note(slot, &value);
        if self.members.changed() == slot {
            self.voters.push((slot, self.members.voters()));
        }
        Ok(Some(value))
    }

    /// A promise by `acceptor` is durable: from now on it accepts nothing lower.
    /// Whether this replica has ever had a vote. A founding member gets it when the others have answered that it is new.
    pub fn has_voted(&self, replica: ReplicaId) -> bool {
        self.promised[usize::from(replica.0)] > Ballot::ZERO
    }

    pub fn promised(&mut self, acceptor: ReplicaId, ballot: Ballot) {
        let known = &mut self.promised[usize::from(acceptor.0)];
        *known = ballot.max(*known);
    }

    /// Whether a value that `acceptor` accepted for `slot`, at `ballot` or earlier, is chosen or may still be chosen,
    /// because those that have accepted it and those that still can form an accept quorum.
    pub fn may_be_chosen(&self, acceptor: ReplicaId, slot: Slot, ballot: Ballot) -> bool {
        let votes = self.slot(slot).map_or(&[][..], |history| &history.votes);
        let (voters, quorum) = self.electorate(slot);
        votes.iter().any(|vote| {
            let could = |other: &ReplicaId| {
                let promised = self.promised[usize::from(other.0)];
                vote.durable_at.contains(*other) || promised <= vote.ballot
            };
            let able = voters.iter().filter(could);
            vote.ballot <= ballot && vote.durable_at.contains(acceptor) && able.count() >= quorum
        })
    }

    /// Whether more than one value was proposed for `slot`.
    pub fn has_rivals(&self, slot: Slot) -> bool {
        let votes = self.slot(slot).map_or(&[][..], |history| &history.votes);
        votes.iter().any(|vote| vote.hash != votes[0].hash)
    }

    /// The hash of the chosen value, if an accept quorum has it.
    pub fn chosen(&self, slot: Slot) -> Option<u64> {
        self.slot(slot)?.chosen
    }

    /// Whether this ballot has proposed the value that is chosen.
    pub fn is_chosen_value(&self, slot: Slot, ballot: Ballot) -> bool {
        let history = self.slots.get(slot.0 as usize - 1);
        let mut votes = history.into_iter().flat_map(|history| &history.votes);
        votes.any(|vote| vote.ballot == ballot && Some(vote.hash) == self.chosen(slot))
    }

    /// Every slot up to this one was committed by some replica.
    pub fn committed_through(&self) -> Slot {
        self.committed
    }

    /// When a replica first relied on `slot`, if any has.
    pub fn committed_at(&self, slot: Slot) -> Option<u64> {
        (slot <= self.committed).then(|| self.slot(slot).map_or(0, |history| history.committed_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: Slot = Slot(1);

    fn ballot(round: u64) -> Ballot {
        Ballot {
            round,
            replica: ReplicaId(1),
        }
    }

    /// Proposes `value` at `round`, and these replicas accept it.
    fn vote(
        agreement: &mut Agreement,
        round: u64,
        value: &'static [u8],
        by: &[u8],
    ) -> Result<(), Violation> {
        let value = Value::from_static(value);
        let hash = Agreement::hash_of(&value);
        agreement.proposed(SLOT, ballot(round), hash, &value)?;
        by.iter()
            .try_for_each(|r| agreement.accepted(ReplicaId(*r), SLOT, ballot(round), hash))
    }

    #[test]
    fn a_second_choice_is_found_and_a_repeated_one_is_none() {
        let mut agreement = Agreement::new(Quorums::majority(3));
        vote(&mut agreement, 1, b"a", &[1]).expect("no quorum yet");
        vote(&mut agreement, 2, b"b", &[2, 3]).expect("the first choice");
        vote(&mut agreement, 3, b"b", &[1, 2]).expect("the same value again");
        let error = vote(&mut agreement, 4, b"a", &[1, 3]).expect_err("another value");
        assert!(
            error.to_string().contains("two values are chosen"),
            "{error}"
        );
    }

    #[test]
    fn a_ballot_with_two_values_is_found() {
        let mut agreement = Agreement::new(Quorums::majority(3));
        vote(&mut agreement, 1, b"a", &[]).expect("one value");
        vote(&mut agreement, 1, b"b", &[]).expect_err("another value at the same ballot");
    }

    #[test]
    fn acting_on_what_no_quorum_accepted_is_found() {
        let mut agreement = Agreement::new(Quorums::majority(3));
        let (a, b) = (Value::from_static(b"a"), Value::from_static(b"b"));
        let (a, b) = (Agreement::hash_of(&a), Agreement::hash_of(&b));
        vote(&mut agreement, 1, b"a", &[1]).expect("no quorum yet");
        agreement
            .committed(7, ReplicaId(1), SLOT, a)
            .expect_err("one of three is no quorum");
        // Repeated acceptances by one acceptor count once.
        vote(&mut agreement, 1, b"a", &[1]).expect("a repeat");
        agreement
            .committed(7, ReplicaId(1), SLOT, a)
            .expect_err("still one of three");
        vote(&mut agreement, 1, b"a", &[2]).expect("the quorum");
        agreement
            .committed(7, ReplicaId(1), SLOT, b)
            .expect_err("not the chosen value");
        let value = agreement
            .committed(7, ReplicaId(1), SLOT, a)
            .expect("chosen");
        assert_eq!(value, Some(Value::from_static(b"a")));
        assert_eq!(agreement.committed(9, ReplicaId(2), SLOT, a), Ok(None));
        assert_eq!(agreement.committed_at(SLOT), Some(7));
    }
}
