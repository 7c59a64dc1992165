//! Readmission of a replica that lost its disk ([`crate::members`]), and whether a replica takes part at all.

use crate::entry::Readmission;
use crate::ids::{Ballot, Incarnation, ReplicaId, Slot, Time};
use crate::message::Record;
use crate::output::Output;

use super::{Replica, Role};

impl Replica {
    /// Whether this replica takes part at all: either there is no sign that it ever lost its disk, or the cluster has
    /// readmitted it since.
    pub(super) fn is_member(&self) -> bool {
        let own = self.acceptor.incarnation();
        let members = self.slots.members();
        members.votes(self.config.replica, self.slots.commit_index())
            && members.incarnation(self.config.replica) == own
            && (own == Incarnation::FOUNDING || self.acceptor.promised() > Ballot::ZERO)
            && self.newcomer.is_none()
    }

    /// Whether a later incarnation of this replica has been readmitted, so that this disk must never vote again. The
    /// numbers are not ordered but the log is: a disk with a vote holds its own readmission, so any other one must
    /// have come later. After losing records it may not have reached its own readmission again yet.
    pub fn is_superseded(&self) -> bool {
        let current = self.slots.members().incarnation(self.config.replica);
        let own = self.acceptor.incarnation();
        let had_a_vote = self.acceptor.promised() > Ballot::ZERO && self.repair.is_none();
        current != own
            && current != Incarnation::FOUNDING
            && (own == Incarnation::FOUNDING || had_a_vote)
    }

    /// The incarnation that this replica asks to be readmitted as. A disk that once had a vote does not ask, because
    /// it has not forgotten what it took part in.
    pub(super) fn readmission_incarnation(&self) -> Incarnation {
        if self.acceptor.promised() == Ballot::ZERO {
            self.acceptor.incarnation()
        } else {
            Incarnation::FOUNDING
        }
    }

    /// Whether this replica can report everything it accepted. Otherwise it neither makes promises nor becomes a
    /// candidate.
    pub fn may_promise(&self) -> bool {
        self.is_member() && self.repair.is_none()
    }

    /// The leader hears from a replica that has lost its disk and holds every slot up to `held`. It proposes the
    /// readmission once, when no slot is open.
    pub(super) fn readmit(
        &mut self,
        now: Time,
        replica: ReplicaId,
        incarnation: Incarnation,
        held: Slot,
        out: &mut Output,
    ) {
        let readmission = Readmission {
            replica,
            incarnation,
        };
        let members = self.slots.members();
        let has_another_disk = self.config.voters.contains(replica)
            && incarnation != Incarnation::FOUNDING
            && incarnation != members.incarnation(replica);
        let serves = self.serves();
        let was_counted = has_another_disk && self.election.is_heard_by(now, &self.config, replica);
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        // That change was checked with this replica's vote. Whoever wants it asks again.
        leader
            .waiting_change
            .take_if(|change| was_counted && change.replica() != replica);
        // Never back to an earlier incarnation, whose heartbeat may arrive late: it was sent before the current one
        // asked, and so without the slot that readmitted the current one.
        let news = has_another_disk && held >= members.since(replica);
        let is_open = self.slots.open_readmissions().contains(replica);
        if !news || !serves || is_open {
            return;
        }
        let is_next = leader.in_flight_slots() == 0 && leader.waiting_change.is_none();
        if is_next && self.persist.has_room() {
            self.counters.readmissions_proposed += 1;
            self.propose(now, readmission.encode(), out);
        } else {
            leader.readmission = Some((readmission, held));
        }
    }

    /// Proposes a readmission that has waited for the open slots or the disk. This is as safe as a heartbeat that arrives late.
    pub(super) fn readmit_waiting(&mut self, now: Time, out: &mut Output) {
        if let Role::Leader(leader) = &mut self.role
            && let Some((waiting, held)) = leader.readmission.take()
        {
            self.readmit(now, waiting.replica, waiting.incarnation, held, out);
        }
    }

    /// The leader of `ballot` reports that every slot up to `chosen` is chosen. If that includes this replica's
    /// readmission and the replica holds every slot up to it, it takes part from now on and accepts nothing below
    /// `ballot`.
    pub(super) fn start_voting(
        &mut self,
        now: Time,
        ballot: Ballot,
        chosen: Slot,
        out: &mut Output,
    ) {
        let members = self.slots.members();
        let replica = self.config.replica;
        let readmitted = self.acceptor.incarnation() != Incarnation::FOUNDING
            && members.incarnation(replica) == self.acceptor.incarnation()
            && chosen >= members.since(replica);
        if readmitted && self.acceptor.promised() == Ballot::ZERO {
            self.acceptor.raise_promise(ballot);
            self.persist.append(now, Record::Promised { ballot }, out);
        }
    }
}
