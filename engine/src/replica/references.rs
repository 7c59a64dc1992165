//! Values by reference, on both sides ([`crate::paxos::references`]).

use crate::ids::{Ballot, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{Accept, AcceptByReference, Holdings, Message, Prefix, Promise, Value};
use crate::output::Output;

use super::Replica;

impl Replica {
    /// Precedes the Prepare for `ballot`, if there are enough open values to make it worthwhile.
    pub(super) fn send_holdings(&self, ballot: Ballot, to: ReplicaSet, out: &mut Output) {
        if self.slots.open_bytes() >= self.config.limits.reference_bytes_min
            && let Some(prefix) = self.prefix()
        {
            out.broadcast(to, Message::Holdings(Holdings { ballot, prefix }));
        }
    }

    pub(super) fn on_holdings(&mut self, now: Time, holdings: Holdings, out: &mut Output) {
        if holdings.ballot >= self.acceptor.promised() {
            self.holdings = Some(holdings);
            self.learn_from_prefix(now, holdings.prefix, out);
        }
    }

    /// The last leader may have told one side more than the other, which would otherwise fetch values that it holds.
    pub(super) fn learn_from_prefix(&mut self, now: Time, prefix: Prefix, out: &mut Output) {
        if !self.leads() && prefix.commit_index > self.slots.commit_index() {
            self.learn_from_leader(now, prefix.ballot, prefix.commit_index, out);
        }
    }

    /// Takes the values out of a promise that its candidate does not need.
    pub(super) fn omit_values(&mut self, promise: &mut Promise) {
        if let Some(Holdings { ballot, prefix }) = self.holdings
            && ballot == promise.ballot
            && let Some(own) = self.prefix()
        {
            let through = match own.ballot <= prefix.ballot {
                true => prefix.through.clamp(promise.commit_index, own.through),
                false => promise.commit_index,
            };
            promise.accepted.retain(|accepted| accepted.slot > through);
            promise.omitted = Some(Prefix { through, ..own });
            self.counters.values_omitted += through.0 - promise.commit_index.0;
        }
    }

    /// The first open values, as far as they are of one ballot.
    fn prefix(&self) -> Option<Prefix> {
        let chosen = self.slots.commit_index();
        let ballot_at = |slot| self.slots.get(slot).map(|entry| entry.ballot);
        let ballot = ballot_at(chosen.next())?;
        let open = (chosen.next().0..).map(Slot);
        let alike = open.take_while(|slot| ballot_at(*slot) == Some(ballot));
        // What was fetched may have been chosen at a later ballot, and says nothing about the values of this one.
        let (leader, told) = self.learner.by_leader();
        let told = if leader == ballot { told } else { Slot::ZERO };
        Some(Prefix {
            ballot,
            through: alike.last()?,
            commit_index: told.min(chosen),
        })
    }

    pub(super) fn on_accept_by_reference(
        &mut self,
        now: Time,
        from: ReplicaId,
        reference: AcceptByReference,
        out: &mut Output,
    ) {
        let AcceptByReference {
            ballot,
            slot,
            commit_index,
            accepted_at,
        } = reference;
        let value = match self.slots.get(slot) {
            // Nothing is written for a chosen slot.
            _ if slot <= self.slots.commit_index() => Value::new(),
            Some(entry) if entry.ballot == accepted_at || entry.ballot == ballot => {
                entry.value.clone()
            }
            // The next Accept shows the gap.
            _ => return self.counters.references_unknown += 1,
        };
        let accept = Accept {
            ballot,
            slot,
            commit_index,
            value,
        };
        self.on_accept(now, from, accept, out);
    }
}
