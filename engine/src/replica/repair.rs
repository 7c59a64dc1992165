//! Repair of a replica whose WAL lost some records ([`crate::paxos::repair`]).

use crate::ids::{Ballot, Lsn, Slot, Time};
use crate::message::{Record, Value};
use crate::output::{Output, ReadForPeer};
use crate::paxos::repair::Repair;

use super::Replica;

impl Replica {
    /// The number of slots whose chosen value must be obtained from a peer before this replica makes any promise.
    pub fn slots_missing(&self) -> u64 {
        let held = self.slots.commit_index();
        let missing = self.repair.iter().flat_map(|repair| repair.missing());
        missing
            .map(|(first, last)| (last.0 + 1).saturating_sub(first.max(held.next()).0))
            .sum()
    }

    /// Advances the repair: with values from this replica's own WAL if it has them, otherwise from a peer.
    pub(super) fn catch_up(&mut self, now: Time, patience_ns: u64, out: &mut Output) {
        if self.download.is_some() {
            return self.continue_download(now, out);
        }
        let next = self.slots.commit_index().next();
        let Some(repair) = &mut self.repair else {
            return self.fetch_if_behind(now, patience_ns, Slot(u64::MAX), out);
        };
        if let Some(through) = repair.readable_through(next) {
            if repair.may_read() {
                let to = self.config.replica;
                let from = next;
                out.reads.push(ReadForPeer { to, from, through });
            }
            return;
        }
        // Only the missing slots: the others are held here, and perhaps nowhere else.
        let through = repair.missing_through(next).unwrap_or(Slot(u64::MAX));
        self.fetch_if_behind(now, patience_ns, through, out);
    }

    /// Values from this replica's own WAL, requested during the repair. They are already durable, so nothing is
    /// appended.
    pub(super) fn on_read_back(
        &mut self,
        now: Time,
        from: Slot,
        values: Vec<Value>,
        out: &mut Output,
    ) {
        let Some(repair) = &mut self.repair else {
            return;
        };
        repair.read_ended();
        let next = self.slots.commit_index().next();
        if values.is_empty() && from == next && repair.readable_through(from).is_some() {
            self.counters.slots_unreadable += 1;
            repair.mark_unreadable(from);
        }
        let mut slot = from;
        for value in values {
            if slot == self.slots.commit_index().next() && repair.readable_through(slot).is_some() {
                self.slots.choose(slot, value, Lsn::ZERO, out);
                self.acceptor.caught_up(slot, Lsn::ZERO);
                self.counters.slots_recalled += 1;
            }
            slot = slot.next();
        }
        self.follow_voters(now);
        self.caught_up(now, out);
    }

    /// The commit index has moved independently of the leader, and the repair continues from there.
    pub(super) fn caught_up(&mut self, now: Time, out: &mut Output) {
        self.advance_by_leader(now, out);
        self.learner.progressed(now, self.slots.commit_index());
        self.end_repair();
        self.catch_up(now, 0, out);
    }

    /// Restores the accepted values that are still open, once no slot is missing.
    pub(super) fn end_repair(&mut self) {
        let commit_index = self.slots.commit_index();
        if let Some(repair) = self.repair.take_if(|repair| repair.done(commit_index)) {
            for (slot, ballot, value) in repair.into_open() {
                // What the current leader has sent in the meantime is newer.
                if slot > self.slots.last() {
                    self.slots.accept(slot, ballot, value, Lsn::ZERO);
                }
            }
        }
    }

    /// The leader of `ballot` reports that exactly the slots up to `chosen` are chosen. When they are all held here, a
    /// new leader ends the repair even if nothing is ever proposed for a missing slot.
    pub(super) fn settle_repair(
        &mut self,
        now: Time,
        ballot: Ballot,
        chosen: Slot,
        out: &mut Output,
    ) {
        if !self.is_member() {
            // Its first promise has to come from the leader that reports its readmission.
            return;
        }
        let held = self.slots.commit_index();
        let settled = |repair: &mut Repair| {
            held >= chosen && held >= repair.chosen() && repair.settled_by(ballot)
        };
        if self.repair.take_if(settled).is_some() {
            self.acceptor.raise_promise(ballot);
            // The log still has its hole. Without this record, another restart would ask for yet another leader.
            let record = Record::Settled {
                ballot,
                chosen: held,
            };
            self.persist.append(now, record, out);
        }
    }
}
