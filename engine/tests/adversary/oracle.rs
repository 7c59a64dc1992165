//! What must hold, judged with knowledge that no replica has.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use synod_engine::entry::{Readmission, VoterChange};
use synod_engine::ids::{Ballot, ReplicaId, ReplicaSet, Slot, Time};
use synod_engine::members::Members;
use synod_engine::message::{Accept, Accepted, Confirmation, Message, Promise, Record, Value};
use synod_engine::output::Output;
use synod_engine::quorum::Quorums;
use synod_engine::replica::Replica;

use crate::disk::Disk;
use crate::node::{Node, Process};

#[derive(Clone)]
pub struct Oracle {
    pub events: BTreeMap<Event, u64>,
    /// The value of each slot from the first, and the ballot at which it was chosen.
    chosen: Vec<(Ballot, Value)>,
    /// The members after each number of slots.
    members: Vec<Rc<Members>>,
    /// The slots that changed them.
    pub admissions: Vec<Slot>,
    /// Everything that any leader has proposed.
    proposed: BTreeMap<Slot, BTreeMap<Ballot, Value>>,
    /// Who has accepted each proposal durably.
    votes: BTreeMap<(Slot, Ballot), ReplicaSet>,
    leaders: BTreeSet<Ballot>,
    founding: Quorums,
    /// The highest ballot whose leader has served.
    pub established: Ballot,
    /// The last question whose lease a leader has given up.
    pub given_up: Confirmation,
}

/// What has to happen now and then, or the test proves nothing about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Leadership,
    ChangeOfVoters,
    Readmission,
    RepairedDisk,
    InstalledSnapshot,
    ConfirmedQuery,
    QueryOfFollower,
    Lease,
    Recovery,
}

impl Event {
    pub const ALL: [Event; 9] = [
        Event::Leadership,
        Event::ChangeOfVoters,
        Event::Readmission,
        Event::RepairedDisk,
        Event::InstalledSnapshot,
        Event::ConfirmedQuery,
        Event::QueryOfFollower,
        Event::Lease,
        Event::Recovery,
    ];
}

impl Oracle {
    pub fn new(founding: Quorums) -> Oracle {
        Oracle {
            events: BTreeMap::new(),
            chosen: Vec::new(),
            members: vec![Rc::new(Members::founding(founding.replicas))],
            admissions: Vec::new(),
            proposed: BTreeMap::new(),
            leaders: BTreeSet::new(),
            votes: BTreeMap::new(),
            founding,
            established: Ballot::ZERO,
            given_up: Confirmation::default(),
        }
    }

    /// Judges what a replica has done in one step.
    pub fn observe(&mut self, node: &mut Node, out: &Output) {
        let (id, disk) = (node.id, &mut node.disk);
        let process = node.process.as_mut().expect("it has had a step");
        for (_, record) in &out.records {
            if let Record::Accepted(accept) = record {
                let is_own = accept.commit_index <= process.replica.commit_index();
                assert!(is_own, "{id} writes a commit index that it does not have");
                if accept.ballot.replica == id && !self.leaders.contains(&accept.ballot) {
                    self.check_election(process, accept.ballot);
                }
                self.note_proposal(accept);
            }
        }
        let promised = process.replica.promised();
        for (slot, value) in &out.chosen {
            self.learn(id, *slot, value);
        }
        if process.replica.serves() && promised > self.established {
            self.established = promised;
            self.count(Event::Leadership);
        }
        for outgoing in &out.messages {
            match &outgoing.message {
                Message::Heartbeat(heartbeat) => process.role = heartbeat.role,
                Message::Prepare(prepare) => disk.promised = disk.promised.max(prepare.ballot),
                Message::Promise(promise) => self.note_promise(id, disk, promise),
                Message::Accepted(accepted) => self.note_acknowledgement(id, disk, accepted),
                Message::TakeOver(it) => {
                    let (ballot, number) = (it.ballot, it.lease_void_through);
                    self.given_up = Confirmation { ballot, number };
                }
                Message::Chosen(chosen) => {
                    for (slot, value) in (chosen.from.0..).map(Slot).zip(&chosen.values) {
                        let is_true = self.value(slot) == Some(value);
                        assert!(is_true, "{id} hands out for {slot} what was not chosen");
                    }
                }
                _ => {}
            }
        }
        let given = disk.promised;
        assert!(promised >= given, "{id} has forgotten its promise {given}");
        self.check_answers(id, process, out);
    }

    /// The last slot that anybody knows to be chosen.
    pub fn known(&self) -> Slot {
        Slot(self.chosen.len() as u64)
    }

    pub fn members_after(&self, slot: Slot) -> Members {
        Members::clone(&self.members[slot.0 as usize])
    }

    pub fn count(&mut self, event: Event) {
        *self.events.entry(event).or_default() += 1;
    }

    pub fn value(&self, slot: Slot) -> Option<&Value> {
        let (_, value) = self.chosen.get(slot.0 as usize - 1)?;
        Some(value)
    }

    /// A slot near the commit index of a replica, for which it would accept another value than the chosen one if it did not know that.
    pub fn rival(&self, replica: &Replica) -> Option<Slot> {
        const NEAR: u64 = 6;
        let (id, held) = (replica.config().replica, replica.commit_index().0);
        let near = held.saturating_sub(NEAR) + 1..=self.known().0.min(held + NEAR);
        near.map(Slot).rfind(|slot| {
            let mut proposals = self.proposed[slot].range(replica.promised()..);
            proposals.any(|(at, value)| at.replica != id && Some(value) != self.value(*slot))
        })
    }

    /// Whether a change of the voters has been proposed that may still be chosen.
    pub fn has_open_change(&self) -> bool {
        let open = self.proposed.range(self.known().next()..);
        let mut values = open.flat_map(|(_, proposals)| proposals.values());
        values.any(|value| VoterChange::decode(value).is_some())
    }

    /// Whether the disk of this promise has been replaced at a lower ballot.
    pub fn is_void(&self, from: ReplicaId, promise: &Promise) -> bool {
        let mut later = self
            .admissions
            .iter()
            .filter(|it| **it > promise.commit_index);
        later.any(|slot| {
            let (at, value) = &self.chosen[slot.0 as usize - 1];
            let replaces =
                |it: Readmission| it.replica == from && it.incarnation != promise.incarnation;
            *at < promise.ballot && Readmission::decode(value).is_some_and(replaces)
        })
    }

    /// A promise from a replaced disk does not count, because the new disk may still accept lower ballots.
    fn check_election(&self, process: &Process, ballot: Ballot) {
        let config = process.replica.config();
        let promises = process.promises.iter();
        let valid = promises.filter(|(from, it)| !self.is_void(*from, it));
        let valid: ReplicaSet = valid.map(|(from, _)| *from).collect();
        let count = valid.intersection(config.voters).len() + 1;
        let is_quorum = count >= usize::from(config.quorums.prepare);
        assert!(is_quorum, "{ballot} leads with only {count} valid promises");
    }

    /// A record of an accepted value has become durable. A leader counts its own without a message.
    pub fn note_vote(&mut self, node: &mut Node, slot: Slot, ballot: Ballot) {
        let votes = self.votes.entry((slot, ballot));
        votes.or_insert(ReplicaSet::EMPTY).insert(node.id);
        if ballot.replica == node.id {
            node.disk.acknowledged.insert(slot, ballot);
        }
    }

    fn note_proposal(&mut self, accept: &Accept) {
        let Accept { ballot, slot, .. } = *accept;
        self.leaders.insert(ballot);
        let proposed = self.proposed.entry(slot).or_default();
        let is_recovered = proposed.values().any(|value| *value == accept.value);
        assert!(
            is_recovered || !is_about_members(&accept.value) || accept.commit_index.next() == slot,
            "{ballot} proposes other members in {slot} while earlier slots are open"
        );
        let first = proposed.entry(ballot).or_insert(accept.value.clone());
        assert!(*first == accept.value, "{ballot} has two values for {slot}");
        self.check_proposals(slot);
    }

    /// P2b of "Paxos Made Simple": every proposal at a higher ballot has the chosen value, whether it came earlier or later.
    fn check_proposals(&self, slot: Slot) {
        let Some((chosen_at, chosen)) = self.chosen.get(slot.0 as usize - 1) else {
            return;
        };
        for (ballot, value) in self.proposed[&slot].range(chosen_at..) {
            assert!(
                value == chosen,
                "{ballot} proposes another value for {slot} than was chosen at {chosen_at}"
            );
        }
    }

    fn learn(&mut self, id: ReplicaId, slot: Slot, value: &Value) {
        if let Some(known) = self.value(slot) {
            return assert!(known == value, "{id} learns a second value for {slot}");
        }
        assert_eq!(slot, self.known().next(), "{id} skips a slot");
        let mut members = self.members_after(self.known());
        let voters = members.voters();
        let quorum = usize::from(self.founding.resized(voters.len() as u8).accept);
        // What was proposed before these voters were chosen was meant for others.
        let change = self.chosen[..members.changed().0 as usize].last();
        let since = change.map_or(Ballot::ZERO, |(at, _)| *at);
        let mut votes = self.votes.range((slot, since)..(slot.next(), Ballot::ZERO));
        let Some((&(_, ballot), _)) = votes.find(|(_, it)| it.intersection(voters).len() >= quorum)
        else {
            panic!("{id} learns {slot}, which no quorum has accepted");
        };
        members.note(slot, value);
        self.members.push(Rc::new(members));
        self.chosen.push((ballot, value.clone()));
        self.check_proposals(slot);
        if is_about_members(value) {
            self.admissions.push(slot);
            let change = VoterChange::decode(value);
            self.count(change.map_or(Event::Readmission, |_| Event::ChangeOfVoters));
        }
    }

    /// Whoever acknowledges a slot above a change of voters has noted that the change is chosen (`members`, rule 3).
    fn note_acknowledgement(&self, id: ReplicaId, disk: &mut Disk, accepted: &Accepted) {
        let before = accepted.through.previous().min(self.known());
        let changed = self.members[before.0 as usize].changed();
        // A deposed leader may have had something else in that slot.
        let is_known = |(at, _): &(Ballot, Value)| *at <= accepted.ballot;
        let is_noted = disk.chosen() >= changed || !is_known(&self.chosen[changed.0 as usize - 1]);
        assert!(is_noted, "{id} has not noted the change in {changed}");
        disk.promised = disk.promised.max(accepted.ballot);
        for slot in (1..=accepted.through.0).rev().map(Slot) {
            let known = disk.acknowledged.entry(slot).or_default();
            if *known >= accepted.ballot {
                return;
            }
            *known = accepted.ballot;
        }
    }

    /// What a disk has acknowledged above a slot, except what a later leader has made sure is never chosen.
    fn owed<'a>(
        &'a self,
        disk: &'a Disk,
        above: Slot,
    ) -> impl Iterator<Item = (Slot, Ballot)> + 'a {
        let acknowledged = disk.acknowledged.range(above.next()..);
        acknowledged
            .map(|(slot, ballot)| (*slot, *ballot))
            .filter(|(slot, ballot)| {
                let chosen = self.chosen.get(slot.0 as usize - 1);
                self.established <= *ballot || chosen.is_some_and(|(at, _)| at <= ballot)
            })
    }

    fn note_promise(&self, id: ReplicaId, disk: &mut Disk, promise: &Promise) {
        disk.promised = disk.promised.max(promise.ballot);
        for (slot, ballot) in self.owed(disk, promise.commit_index) {
            let mut listed = promise.ballots().filter(|(listed, _)| *listed == slot);
            let is_chosen = |at| Some(&self.proposed[&slot][&at]) == self.value(slot);
            let is_told = listed.any(|(_, at)| at >= ballot || is_chosen(at));
            assert!(is_told, "the promise of {id} hides {slot} of {ballot}");
        }
    }

    /// The same for a replica that would promise, whether or not anybody asks.
    fn check_memory(&self, replica: &Replica, disk: &Disk) {
        let id = replica.config().replica;
        for (slot, ballot) in self.owed(disk, replica.commit_index()) {
            let is_kept = replica.value(slot).is_some_and(|kept| {
                let mut proposals = self.proposed[&slot].range(ballot..);
                Some(kept) == self.value(slot) || proposals.any(|(_, value)| value == kept)
            });
            assert!(is_kept, "{id} has forgotten {slot} of {ballot}");
        }
    }

    /// An answer has everything that anybody knew to be chosen when its query came.
    fn check_answers(&mut self, id: ReplicaId, process: &mut Process, out: &Output) {
        if let Some(confirmed) = out.confirmed {
            let reach = reach(&process.replica);
            for (waited, known) in process.queries.extract_if(.., |(it, _)| *it <= confirmed) {
                if let Some(reach) = reach.filter(|_| waited.ballot == confirmed.ballot) {
                    assert!(reach >= known, "{id} is confirmed, but lacks {known}");
                    self.count(Event::ConfirmedQuery);
                }
            }
        }
        if let Some((number, reach)) = out.read_index {
            let queries = &mut process.queries_of_follower;
            for (_, known) in queries.extract_if(.., |(it, _)| *it <= number) {
                assert!(reach >= known, "{id} is told to read without {known}");
                self.count(Event::QueryOfFollower);
            }
        }
    }

    /// This holds at any moment, also for a replica that stands still.
    pub fn check_lease(&mut self, now: Time, replica: &Replica) {
        if replica.has_lease(now) {
            let (id, known) = (replica.config().replica, self.known());
            assert!(
                replica.commit_index() >= known,
                "{id} has a lease, but lacks {known}"
            );
            self.count(Event::Lease);
        }
    }

    /// Judges a replica at the end of its turn.
    pub fn check_state(&self, node: &Node) {
        let Some(replica) = node.replica() else {
            return;
        };
        let (id, config) = (node.id, replica.config());
        let members = &self.members[replica.commit_index().0 as usize];
        assert_eq!(*replica.members(), **members, "the members of {id}");
        assert_eq!(config.voters, members.voters(), "the voters of {id}");
        let sizes = match config.voters.len() as u8 {
            replicas if replicas == self.founding.replicas => self.founding,
            replicas => self.founding.resized(replicas),
        };
        assert_eq!(config.quorums, sizes, "the quorums of {id}");
        if replica.may_promise() {
            self.check_memory(replica, &node.disk);
        }
    }
}

pub fn is_about_members(value: &Value) -> bool {
    Readmission::decode(value).is_some() || VoterChange::decode(value).is_some()
}

/// The last slot that the answers of a confirmed leader take into account, if it answers now.
fn reach(replica: &Replica) -> Option<Slot> {
    let held = replica.commit_index();
    if !replica.awaits_leases() {
        return replica.next_confirmation().map(|_| held);
    }
    let mut recovered = replica.recovered()?;
    recovered.try_fold(held, |slot, value| {
        VoterChange::decode(value).is_none().then(|| slot.next())
    })
}
