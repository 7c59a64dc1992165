//! The apparent first start of a replica ([`crate::paxos::newcomer`]), and how its peers respond.

use crate::ids::{Ballot, Incarnation, ReplicaId, Slot, Time};
use crate::message::{Known, Message, Record};
use crate::output::{LeaderEnd, Output};
use crate::paxos::newcomer::Newcomer;

use super::{Replica, Role};

impl Replica {
    /// Must be called at every start. A founding member that has never made a promise has no vote until its peers have
    /// answered. A cluster of one has no peers to ask, unless it may have grown.
    pub fn begin_as_newcomer(&mut self, now: Time) {
        let never_voted = self.acceptor.incarnation() == Incarnation::FOUNDING
            && self.acceptor.promised() == Ballot::ZERO;
        if never_voted && (self.config.replicas > 1 || self.config.has_peers()) {
            self.newcomer = Some(Newcomer::new(now));
        }
    }

    /// The peer that knows that this replica, whose disk is empty, has taken part before. It has no vote, and
    /// must not be started with this disk again.
    pub fn recognised_by(&self) -> Option<ReplicaId> {
        self.newcomer.as_ref()?.recognised_by()
    }

    /// That the only founder has lost its disk shows when a peer says that it became a member in `member_since`.
    /// The first addition was chosen by this replica alone, so its disk would know of that. It loses its vote then.
    pub(super) fn check_only_founder(&mut self, now: Time, peer: ReplicaId, member_since: Slot) {
        let is_alone =
            self.voting_peers().is_empty() && self.slots.members().changed() == Slot::ZERO;
        let is_exposed = is_alone
            && member_since > Slot::ZERO
            && self.may_promise()
            && !self.is_changing_voters();
        if is_exposed {
            if !matches!(self.role, Role::Follower) {
                self.step_down(now, LeaderEnd::Removed);
            }
            let (took_part, commit_index) = (true, member_since);
            self.newcomer.insert(Newcomer::new(now)).on_answer(
                peer,
                Known {
                    took_part,
                    commit_index,
                },
            );
        }
    }

    /// A peer with an empty disk asks whether it is known.
    pub(super) fn answer_newcomer(&mut self, from: ReplicaId, out: &mut Output) {
        let took_part = self.took_part(from);
        self.counters.newcomers_refused += u64::from(took_part);
        let known = Known {
            took_part,
            commit_index: self.slots.commit_index(),
        };
        out.send(from, Message::Known(known));
    }

    /// Whether `peer` is known to have had a vote: because this process has heard it vote, because the log readmitted
    /// it, because its ballot was promised here, or because nothing can be chosen without every replica. And no founding
    /// member starts for the first time after the voters have changed.
    pub fn took_part(&self, peer: ReplicaId) -> bool {
        let promised = self.acceptor.promised();
        let takes_all = usize::from(self.config.quorums.accept) == self.config.voters.len();
        let members = self.slots.members();
        self.election.has_heard(peer)
            || members.changed() > Slot::ZERO
            || members.incarnation(peer) != Incarnation::FOUNDING
            || promised.round > 0 && promised.replica == peer
            || takes_all && self.slots.commit_index() > Slot::ZERO
    }

    pub(super) fn on_known(&mut self, from: ReplicaId, known: Known) {
        if let Some(newcomer) = &mut self.newcomer {
            newcomer.on_answer(from, known);
        }
    }

    /// Gives a newcomer its vote as soon as that is allowed. This is first recorded on disk, as the promise of a
    /// ballot that nobody proposes with.
    pub(super) fn settle_newcomer(&mut self, now: Time, out: &mut Output) {
        let Some(newcomer) = &mut self.newcomer else {
            return;
        };
        let held = self.slots.commit_index();
        match newcomer.vote {
            Some(lsn) if lsn <= self.persist.durable() => {
                self.newcomer = None;
                if self.election.live_leader(now, &self.config).is_none() {
                    // It has not been a candidate so far, and need not wait for a leader that nobody could elect.
                    self.election.back_off(now, &self.config);
                }
            }
            None if newcomer.may_vote(now, &self.config, held) => {
                let ballot = Ballot {
                    round: 0,
                    replica: self.config.replica,
                };
                self.acceptor.raise_promise(ballot);
                let lsn = self.persist.append(now, Record::Promised { ballot }, out);
                newcomer.vote = Some(lsn);
            }
            Some(_) | None => {}
        }
    }
}
