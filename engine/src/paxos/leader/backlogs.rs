//! When the followers that no quorum needs get their values, from the leader ([`crate::paxos::thrift`]) or from a relay.

use super::Leader;
use crate::config::Config;
use crate::ids::{ReplicaSet, Slot, Time, earliest};
use crate::output::Output;
use crate::paxos::slots::Slots;
use crate::paxos::thrift::ReleaseTime;

impl Leader {
    /// When values have to be released that are withheld from some peers, if any are.
    fn release_time(&self) -> Option<ReleaseTime> {
        let open = self.in_flight.iter();
        let thrift = self.thrift.as_ref()?;
        thrift.release_time(open.map(|open| (open.slot, open.proposed_at)))
    }

    /// There has to be a turn by this time, for [`Leader::release_due`].
    pub fn backlog_deadline(&self, commit_index: Slot, config: &Config) -> Option<Time> {
        let direct = self.release_time().map(|time| time.deadline);
        earliest(&[direct, self.routes_deadline(commit_index, config)])
    }

    /// Releases the backlogs that are due, and asks relays for theirs. Returns whether a timeout was the cause.
    pub fn release_due(
        &mut self,
        now: Time,
        slots: &Slots,
        config: &Config,
        out: &mut Output,
    ) -> bool {
        let is_overdue = self.serve_routes(now, slots, config, out);
        let due = self.release_time().filter(|time| time.due <= now);
        if let Some(thrift) = &mut self.thrift
            && (is_overdue || due.is_some())
        {
            thrift.release(now);
        }
        is_overdue || due.is_some_and(|time| time.is_timeout)
    }

    /// Every peer may be sent everything that has been proposed, because somebody waits for those in `awaited`. Only the others keep their relays.
    pub fn release(&mut self, now: Time, awaited: ReplicaSet, config: &Config) {
        self.pause_routes(now, awaited, config);
        if let Some(thrift) = &mut self.thrift {
            thrift.release(now);
        }
    }
}
