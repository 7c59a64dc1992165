//! Values that one follower passes on to another one, on both sides ([`crate::paxos::relay`]).

use crate::ids::{Ballot, ReplicaId, Slot, Time};
use crate::message::{Accept, Message, Relay};
use crate::output::Output;
use crate::paxos::relay::Relaying;

use super::{Replica, Role};

impl Replica {
    pub(super) fn on_relay(&mut self, now: Time, relay: Relay, out: &mut Output) {
        if !self.follows(relay.ballot) {
            return;
        }
        if relay.count > 0 {
            let through = Slot(relay.slots().end - 1);
            self.learn_from_leader(now, relay.ballot, through, out);
        }
        self.relaying = Some(Relaying::new(now, relay, self.relaying));
    }

    /// Sends what this turn has asked for, behind the acknowledgements. If something is not in memory, the recipient reports the gap.
    pub(super) fn relay(&mut self, out: &mut Output) {
        let Some(relaying) = &mut self.relaying else {
            return;
        };
        let Relay { ballot, to, .. } = relaying.asked;
        let asked = relaying.take();
        let end = asked.end.min(self.slots.commit_index().next().0);
        for slot in (asked.start.max(self.slots.base().0)..end).map(Slot) {
            let entry = self.slots.get(slot).expect("chosen slots have values");
            let accept = Accept {
                ballot,
                slot,
                commit_index: slot,
                value: entry.value.clone(),
            };
            self.counters.values_relayed += 1;
            out.backlog_from.get_or_insert(out.messages.len());
            out.send(to, Message::Relayed(accept));
        }
    }

    /// How many bytes of chosen values this replica keeps as a relay. That may be more than a follower usually does.
    pub(super) fn relay_bytes(&self, now: Time) -> usize {
        let Some(kept_from) = self.relaying.and_then(|it| it.kept_from(now, &self.config)) else {
            return 0;
        };
        let slots = kept_from.max(self.slots.base()).0..=self.slots.commit_index().0;
        let entries = slots.filter_map(|slot| self.slots.get(Slot(slot)));
        let bytes: usize = entries.map(|entry| entry.value.len()).sum();
        bytes.min(self.config.limits.cache_bytes_max)
    }

    /// Only the leader itself can raise a promise, or show that it is alive.
    pub(super) fn on_relayed(&mut self, now: Time, from: ReplicaId, it: Accept, out: &mut Output) {
        if !self.follows(it.ballot) {
            return;
        }
        // The two have changed places. An earlier slot is a late answer from the time when the other one was the relay.
        (self.relaying).take_if(|Relaying { asked, .. }| asked.to == from && it.slot >= asked.from);
        if self.acceptor.takes_relayed(&it, self.slots.commit_index()) {
            self.on_accept(now, from, it, out);
        }
    }

    pub(super) fn on_interface(&mut self, bytes: usize) {
        if let Role::Leader(leader) = &mut self.role {
            leader.routes.pressure.look_at_links(bytes, &self.config);
        }
    }

    fn follows(&self, ballot: Ballot) -> bool {
        matches!(self.role, Role::Follower) && self.is_member() && ballot == self.promised()
    }
}
