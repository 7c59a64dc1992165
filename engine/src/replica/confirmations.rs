//! The question whether a leader still leads, on both sides ([`crate::paxos::confirmations`]).

use crate::ids::{ReplicaId, Time};
use crate::message::{Confirmation, Confirmed, Message};
use crate::output::Output;

use super::{Replica, Role};

impl Replica {
    /// What a query that is taken in now has to wait for, if this replica leads and may answer it.
    pub fn next_confirmation(&self) -> Option<Confirmation> {
        match &self.role {
            Role::Leader(leader)
                if leader.established(self.slots.commit_index()) || self.awaits_leases() =>
            {
                Some(Confirmation {
                    ballot: leader.ballot,
                    number: leader.confirmations.next(),
                })
            }
            Role::Follower | Role::Candidate(_) | Role::Leader(_) => None,
        }
    }

    pub(super) fn on_query(&mut self) {
        match &mut self.role {
            Role::Leader(leader) => leader.confirmations.want(),
            Role::Follower | Role::Candidate(_) => {
                panic!("a query was taken in by a replica that does not lead");
            }
        }
    }

    /// Asks once for all queries that were taken in during this turn. Not while a successor takes over: that would have to
    /// wait for the lease that the answers give.
    pub(super) fn ask_for_confirmation(&mut self, now: Time, out: &mut Output) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        leader.confirmations.pace.end_wait();
        let round_trips = &self.election.round_trips;
        if !leader.handover.is_some_and(|handover| handover.is_asked)
            && let Some(number) = leader.confirmations.ask(now, round_trips, &self.config)
        {
            let ballot = leader.ballot;
            let question = Message::Confirm(Confirmation { ballot, number });
            self.counters.confirmations_asked += 1;
            out.broadcast(self.voting_peers(), question.clone());
            self.to_self.push_back(question);
        }
    }

    /// Asks again, because the question or the answers may be lost.
    pub(super) fn repeat_confirmation(&self, out: &mut Output) {
        if let Role::Leader(leader) = &self.role
            && let Some(number) = leader.confirmations.open(&self.config)
        {
            let ballot = leader.ballot;
            out.broadcast(
                self.voting_peers(),
                Message::Confirm(Confirmation { ballot, number }),
            );
        }
    }

    /// The answer needs no record: a promise that a crash takes back was never sent.
    pub(super) fn on_confirm(
        &mut self,
        now: Time,
        from: ReplicaId,
        confirmation: Confirmation,
        out: &mut Output,
    ) {
        if !self.is_member() {
            self.acceptor.counters.votes_withheld += 1;
            return;
        }
        if confirmation.ballot < self.acceptor.promised() {
            return self.reject(from, out);
        }
        self.leases.confirm(now, confirmation);
        let confirmed = Confirmed {
            confirmation,
            member_since: self.acceptor.member_since(&self.slots),
        };
        self.send(from, Message::Confirmed(confirmed), out);
    }

    pub(super) fn on_confirmed(&mut self, from: ReplicaId, confirmed: Confirmed, out: &mut Output) {
        let Confirmation { ballot, number } = confirmed.confirmation;
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if ballot != leader.ballot {
            return;
        }
        if !self
            .slots
            .members()
            .is_current(from, confirmed.member_since)
        {
            self.counters.former_lives_ignored += 1;
            return;
        }
        let before = leader.confirmations.confirmed(&self.config);
        if leader.confirmations.on_answer(from, number) {
            let number = leader.confirmations.confirmed(&self.config);
            if number > before {
                leader.confirmations.renew_lease(number);
                out.confirmed = Some(Confirmation { ballot, number });
                self.answer_read_questions(number, out);
            }
        }
    }
}
