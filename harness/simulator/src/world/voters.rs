//! Replicas that are added to the cluster and removed from it, one at a time and with one to spare.

use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::VoterRequest;

use crate::faults::Fault;
use crate::milestones::Milestone;
use crate::seams::Seams;

use super::World;

impl<S: Seams> World<S> {
    /// An operator adds the replica that is missing, or removes one if there are more than at the beginning. He waits as
    /// long as a disk is to be replaced.
    pub(super) fn change_voters(&mut self, replica: ReplicaId) {
        let voters = self.agreement.voters();
        let mut others = self.replicas().filter(|other| !voters.contains(*other));
        let request = match others.next() {
            Some(missing) => VoterRequest::Add(missing),
            None => VoterRequest::Remove(replica),
        };
        let Some(leader) = self.serving().filter(|_| self.impaired() == 0) else {
            return;
        };
        let now = self.now;
        let member = self.member_mut(leader);
        let local = member.clock.at(now);
        let Some(running) = &mut member.running else {
            return;
        };
        match running.driver.change_voters(local, request) {
            Ok(()) => {
                self.strikes.note(Fault::VoterChange);
                self.trace_line(format_args!("{leader} is asked to {request:?}"));
                self.turn_soon(leader);
            }
            Err(refusal) => self.trace_line(format_args!("{request:?}: {refusal}")),
        }
    }

    /// Whether a change is under way. A leader may have taken one on that it has not proposed yet.
    pub(super) fn is_changing_voters(&self) -> bool {
        let drivers = self.replicas().filter_map(|replica| self.driver(replica));
        let mut replicas = drivers.map(|driver| driver.replica());
        self.agreement.is_changing_voters()
            || replicas.any(|replica| replica.leads() && replica.is_changing_voters())
    }

    /// After a turn: the process of a replica that was removed ends. It begins again with an empty disk, to be added later.
    pub(super) fn dismiss_removed(&mut self, replica: ReplicaId) {
        let is_removed = self
            .driver(replica)
            .is_some_and(|driver| driver.replica().is_removed());
        if is_removed {
            self.noted.note(Milestone::VoterDismissed);
            self.wipe(replica);
            self.restart_later(replica);
        }
    }
}
