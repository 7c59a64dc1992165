//! Leases on the side of the leader that has one, and of the one that comes after it ([`crate::paxos::lease`]).

use crate::entry::{Entry, Readmission, VoterChange};
use crate::ids::Time;
use crate::message::Value;
use crate::output::Output;
use crate::paxos::candidate::Candidate;

use super::{Replica, Role};

impl Replica {
    /// Whether this leader may answer queries at once. `now` must have been read after they came.
    pub fn has_lease(&self, now: Time) -> bool {
        self.lease_age_ns(now)
            .is_some_and(|age_ns| age_ns < self.config.timers.lease.interval_ns)
    }

    /// Whether the lease should be renewed, if there are still queries.
    pub fn lease_is_old(&self, now: Time) -> bool {
        self.lease_age_ns(now)
            .is_none_or(|age_ns| age_ns >= self.config.timers.lease.interval_ns / 2)
    }

    /// How long ago this leader asked the question that gave it the lease, if later leaders wait long enough for it.
    fn lease_age_ns(&self, now: Time) -> Option<u64> {
        let leader = match &self.role {
            Role::Leader(leader) if leader.established(self.slots.commit_index()) => leader,
            Role::Leader(_) | Role::Candidate(_) | Role::Follower => return None,
        };
        let since = leader.confirmations.lease_since()?;
        let is_obeyed = self.slots.members().lease_hold_ns() >= self.config.timers.lease.hold_ns();
        is_obeyed.then(|| now.since(since))
    }

    /// Whether this replica leads, and lets nothing be chosen yet because an earlier leader may have a lease. It may answer queries
    /// whose answers do not depend on what [`Replica::recovered`] returns.
    pub fn awaits_leases(&self) -> bool {
        self.leads() && self.leases.others_until().is_some()
    }

    /// Whether such a leader does not know yet whose confirmation counts.
    pub fn awaits_voters(&self) -> bool {
        self.leases.has_open_members && self.awaits_leases()
    }

    /// What a leader that waits for leases has recovered, from the slot after its commit index on: all values that earlier leaders
    /// may have chosen there. `None` if it has more of them than it could propose so far.
    pub fn recovered(&self) -> Option<impl Iterator<Item = &Value>> {
        let is_complete = match &self.role {
            Role::Leader(leader) => leader.recovered.is_empty(),
            Role::Candidate(_) | Role::Follower => false,
        };
        (is_complete && self.awaits_leases()).then(|| self.slots.open_values())
    }

    /// This replica begins to lead with these values: how long must it wait for leases of earlier leaders?
    pub(super) fn wait_for_leases(
        &mut self,
        now: Time,
        candidate: &Candidate,
        recovered: &[Value],
    ) {
        self.leases.has_open_members = recovered.iter().any(|value| {
            VoterChange::decode(value).is_some() || Readmission::decode(value).is_some()
        });
        let members = self.slots.members();
        let recovered = recovered.iter().filter_map(Entry::lease_hold_ns);
        let hold_ns = recovered.fold(members.lease_hold_ns(), u64::max);
        let until = candidate.leases_until(members, hold_ns);
        self.leases.begin_leading(now, until);
        self.counters.leases_awaited += u64::from(self.leases.others_until().is_some());
    }

    /// No earlier leader answers from a lease any more, so what a quorum has accepted meanwhile is chosen now.
    pub(super) fn end_wait_for_leases(&mut self, now: Time, out: &mut Output) {
        if self.leases.end_wait(now)
            && let Role::Leader(leader) = &mut self.role
        {
            let own = self.config.replica;
            let known = leader.acknowledged_by(own);
            let chosen = leader.on_accepted(now, own, known, &self.config);
            self.choose(now, chosen, out);
        }
    }

    /// Has the log say how long later leaders must wait, if the configuration of this leader differs from it.
    pub(super) fn settle_lease_terms(&mut self, now: Time, out: &mut Output) {
        let hold_ns = self.config.timers.lease.hold_ns();
        if hold_ns == self.slots.members().lease_hold_ns() || self.leases.has_proposed_terms {
            return;
        }
        if let Role::Leader(leader) = &self.role
            && self.serves()
            && leader.has_room(&self.config)
            && self.persist.has_room()
        {
            self.leases.has_proposed_terms = true;
            self.propose(now, Entry::Lease { hold_ns }.alone(), out);
        }
    }
}
