//! What every voter holds, on the side that asks and on that of the acceptors ([`crate::paxos::held`]).

use crate::ids::{Ballot, ReplicaId, Slot, Time};
use crate::message::{Held, Message, Value};
use crate::output::Output;
use crate::quorum::highest;

use super::{Replica, Role};

impl Replica {
    /// While a voter is away, the questions would only cost packets and keep batches short.
    pub(super) fn on_want_held(&mut self, now: Time) {
        let heard = self.election.heard_from(now, &self.config);
        if let Role::Leader(leader) = &mut self.role
            && self.config.voters.iter().all(|voter| heard.contains(voter))
        {
            leader.held.want();
        }
    }

    /// Clients may have been told of every slot up to this one, chosen or not. Queries that come now must see them.
    pub fn told(&self) -> Slot {
        match &self.role {
            Role::Leader(leader) => leader.held.told(),
            Role::Candidate(_) | Role::Follower => Slot::ZERO,
        }
    }

    /// A value that is in memory, chosen or not.
    pub fn value(&self, slot: Slot) -> Option<&Value> {
        self.slots.get(slot).map(|entry| &entry.value)
    }

    /// Asks the others what they hold, behind the values that this turn sends them, and sees what all hold by now.
    pub(super) fn settle_held(&mut self, out: &mut Output) {
        let commit_index = self.slots.commit_index();
        let peers = self.voting_peers();
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if !leader.held.is_wanted(commit_index) {
            return;
        }
        let proposed = leader.next().previous();
        leader
            .held
            .note_proposed(proposed, self.batcher.bytes() == 0);
        let mut sent = out.messages.iter();
        let has_sent = sent.any(|outgoing| matches!(outgoing.message, Message::Accept(_)));
        if leader.held.asks(has_sent) {
            out.broadcast(peers, Message::AskHeld(leader.ballot));
        }
        self.tell_held(out);
    }

    /// Sees what all hold. That makes room in the window, so it also precedes the proposals of a turn.
    pub(super) fn tell_held(&mut self, out: &mut Output) {
        let (own, commit_index) = (self.config.replica, self.slots.commit_index());
        let leader = match &mut self.role {
            Role::Leader(leader) if leader.held.is_wanted(commit_index) => leader,
            Role::Leader(_) | Role::Candidate(_) | Role::Follower => return,
        };
        let voters = self.config.voters;
        let received = self.acceptor.received(leader.ballot, commit_index);
        let held = |replica: ReplicaId| match replica == own {
            true => received,
            // What is durable is held as well.
            false => leader
                .held
                .through(replica)
                .max(leader.acknowledged_by(replica)),
        };
        let through = highest(voters, voters.len() as u8, held);
        out.held = leader.held.tell(through, commit_index).or(out.held);
    }

    /// The answer needs no record: it says nothing about the disk.
    pub(super) fn on_ask_held(&mut self, from: ReplicaId, ballot: Ballot, out: &mut Output) {
        // Who has promised more has said so when it refused the values.
        if !self.is_member() || ballot != self.acceptor.promised() {
            return;
        }
        let held = Held {
            ballot,
            through: self.acceptor.received(ballot, self.slots.commit_index()),
            member_since: self.acceptor.member_since(&self.slots),
        };
        self.send(from, Message::Held(held), out);
    }

    pub(super) fn on_held(&mut self, from: ReplicaId, held: Held) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if held.ballot != leader.ballot || held.through >= leader.next() {
            return;
        }
        if !self.slots.members().is_current(from, held.member_since) {
            self.counters.former_lives_ignored += 1;
            return;
        }
        leader.held.on_answer(from, held.through);
    }
}
