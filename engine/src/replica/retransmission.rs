//! Sending again on evidence of a loss. A connection loses nothing that it has taken, so there are three ways to lose a message: the
//! link is down, its queue is full, or the acceptor drops it. Timers cover the cases in which the evidence is lost as well.

use crate::ids::{Ballot, ReplicaId, ReplicaSet, Time};
use crate::message::{Message, Missing};
use crate::output::{Output, ReadForPeer};

use super::{Replica, Role};

impl Replica {
    pub(super) fn on_link_ready(&mut self, now: Time, peer: ReplicaId, out: &mut Output) {
        // All members that this replica knows may have been replaced while it was away.
        self.config.peers.insert(peer);
        // A leader learns from this where to continue, and everybody else who leads. One that is no member may not know that yet.
        let heartbeat = self.heartbeat(now, self.heartbeat_role(now));
        out.send(peer, Message::Heartbeat(heartbeat));
        match &mut self.role {
            Role::Leader(leader) => {
                leader.pause_stream(peer);
                if self.config.prefers(peer) {
                    // If it has just started, it would have to wait for leases that it may have granted before.
                    let ready_at = now.plus(self.slots.members().lease_hold_ns());
                    leader.yields_at = leader.yields_at.max(ready_at);
                }
            }
            Role::Candidate(_) => self.repeat_prepare(peer, out),
            Role::Follower => {
                let acknowledgement = self.acceptor.acknowledgement(&self.slots);
                if let Some((to, message)) = acknowledgement.filter(|(to, _)| *to == peer) {
                    out.send(to, message);
                }
            }
        }
        self.acceptor.note_loss(peer);
        self.fetch_again(now, peer, out);
        if let Some(download) = &mut self.download
            && download.source() == peer
        {
            download.rewind();
            self.continue_download(now, out);
        }
    }

    /// A peer without a leader says what it has `promised`. If the Prepare has had time to arrive, the peer has ignored it for the
    /// sake of a leader, such as a rival whom this candidate has deposed since.
    pub(super) fn repeat_ignored_prepare(
        &self,
        now: Time,
        peer: ReplicaId,
        promised: Ballot,
        out: &mut Output,
    ) {
        if let Role::Candidate(candidate) = &self.role
            && promised < candidate.ballot
            && candidate.wait.ns(now) > self.election.round_trips.ns(peer)
        {
            self.repeat_prepare(peer, out);
        }
    }

    /// If this replica is a candidate, it asks a peer once more that has not promised.
    fn repeat_prepare(&self, peer: ReplicaId, out: &mut Output) {
        let Role::Candidate(candidate) = &self.role else {
            return;
        };
        // Nobody may hear of a ballot before its own promise is durable.
        if candidate.announced && self.config.voters.contains(peer) {
            self.send_prepare(ReplicaSet::one(peer), out);
        }
    }

    /// A follower cannot tell a stream that has ended from a slow one, and would fetch only after a timeout. So it gets its next slot
    /// from the WAL without having asked, which makes it ask for the rest.
    pub(super) fn send_unstreamed(&mut self, to: ReplicaId, out: &mut Output) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(slot) = leader.take_unstreamed(to, self.slots.base())
            && slot >= self.acceptor.trim_floor()
        {
            let (from, through) = (slot, slot);
            out.reads.push(ReadForPeer { to, from, through });
        }
    }

    pub(super) fn on_unsent(&mut self, peer: ReplicaId, bytes: usize) {
        if let Role::Leader(leader) = &mut self.role {
            leader.note_unsent(peer, bytes);
        }
    }

    /// Tells the leader of dropped values, as soon as they would be taken.
    pub(super) fn report_missing(&mut self, out: &mut Output) {
        let next = || {
            self.acceptor
                .received(self.promised(), self.slots.commit_index())
                .next()
        };
        if self.persist.has_much_room()
            && self
                .repair
                .as_ref()
                .is_none_or(|repair| !repair.has_chosen_record(next()))
            && let Some(missing) = self.acceptor.take_missing(self.slots.commit_index())
        {
            self.counters.gaps_reported += 1;
            self.send(missing.ballot.replica, Message::Missing(missing), out);
        }
    }

    pub(super) fn on_missing(&mut self, now: Time, from: ReplicaId, missing: Missing) {
        if let Role::Leader(leader) = &mut self.role
            && leader.ballot == missing.ballot
        {
            leader.on_missing(now, from, missing.from);
        }
    }
}
