//! Changes of who votes, with the rules of [`crate::members`].

use crate::entry::{Readmission, VoterChange};
use crate::ids::{Ballot, Incarnation, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{Fetch, Heartbeat, HeartbeatRole, Record, Value};
use crate::output::{LeaderEnd, Output};
use crate::quorum::Quorums;
use crate::wire::client::VoterRequest;

use super::lag::FETCH_EXCHANGES;
use super::{Replica, Role};

/// Why the voters cannot be changed, or not now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VoterRefusal {
    /// Only the leader can.
    #[error("this replica does not lead")]
    NotLeader,
    /// Changes are made one at a time.
    #[error("another change is under way")]
    Busy,
    /// There is nothing to add.
    #[error("replica {} is a member already", .0.0)]
    IsMember(ReplicaId),
    /// There is nothing to remove.
    #[error("replica {} is no member", .0.0)]
    IsNoMember(ReplicaId),
    /// The leader has not heard from it.
    #[error("replica {} is not heard by the leader: start it first", .0.0)]
    Silent(ReplicaId),
    /// The two could not form a quorum together.
    #[error("replica {} does not hear replica {} yet: if that lasts, see whether its [peers] list that one", replica.0, member.0)]
    Unlinked {
        /// The replica to be added.
        replica: ReplicaId,
        /// A member that is connected to the leader.
        member: ReplicaId,
    },
    /// Its disk has voted in an earlier membership.
    #[error("the disk of replica {} has voted before: it has to begin with an empty one", .0.0)]
    HasVoted(ReplicaId),
    /// It would delay the others until it has caught up.
    #[error("replica {} has yet to fetch {slots} slots", replica.0)]
    Behind {
        /// The replica to be added, or one that a quorum would need after the change.
        replica: ReplicaId,
        /// How many slots it lacks.
        slots: u64,
    },
    /// It has to hand over first. Clients of all releases know this refusal by its text.
    #[error("replica {} leads: transfer the leadership first", .0.0)]
    Leads(ReplicaId),
    /// Nobody would be left.
    #[error("replica {} is the only member", .0.0)]
    Last(ReplicaId),
    /// The cluster is as large as it can be.
    #[error("a cluster has at most {REPLICAS_MAX} members")]
    Full,
    /// With the configured sizes, a new leader might not find out what was chosen before.
    #[error("the configured quorums of {before} replicas would miss those of {after}")]
    Quorums {
        /// The number of voters now.
        before: u8,
        /// The number of voters after the change.
        after: u8,
    },
    /// The rest of the cluster could not choose anything.
    #[error(
        "only {connected} of the {after} replicas that would remain can be reached and can write"
    )]
    Disconnected {
        /// The number of voters after the change.
        after: u8,
        /// Those that this leader hears, that hear it, and whose disks work.
        connected: usize,
    },
}

impl VoterRefusal {
    /// Whether the same request may succeed soon.
    pub fn passes(&self) -> bool {
        match self {
            VoterRefusal::NotLeader
            | VoterRefusal::Busy
            | VoterRefusal::Silent(_)
            | VoterRefusal::Unlinked { .. }
            | VoterRefusal::Behind { .. }
            | VoterRefusal::Disconnected { .. }
            | VoterRefusal::Leads(_) => true,
            // The process that said so may have ended, and the next one, with an empty disk, may not have been heard yet.
            VoterRefusal::HasVoted(_) => true,
            VoterRefusal::IsMember(_)
            | VoterRefusal::IsNoMember(_)
            | VoterRefusal::Last(_)
            | VoterRefusal::Full
            | VoterRefusal::Quorums { .. } => false,
        }
    }
}

impl Replica {
    /// The change that fulfils a request, to be passed to [`Replica::step`] as [`super::Input::Change`] in the same turn.
    pub fn change_of_voters(
        &self,
        now: Time,
        request: VoterRequest,
    ) -> Result<VoterChange, VoterRefusal> {
        let Role::Leader(leader) = &self.role else {
            return Err(VoterRefusal::NotLeader);
        };
        let commit_index = self.slots.commit_index();
        if !leader.established(commit_index) {
            return Err(VoterRefusal::NotLeader);
        }
        let is_readmitting =
            leader.readmission.is_some() || !self.slots.open_readmissions().is_empty();
        let is_leaving = leader.handover.is_some();
        if self.is_changing_voters() || is_readmitting || is_leaving || !self.persist.has_room() {
            return Err(VoterRefusal::Busy);
        }
        match request {
            VoterRequest::Add(replica) => self.addition(now, replica),
            VoterRequest::Remove(replica) => self.removal(now, replica),
        }
    }

    fn addition(&self, now: Time, replica: ReplicaId) -> Result<VoterChange, VoterRefusal> {
        let config = &self.config;
        if config.voters.contains(replica) {
            return Err(VoterRefusal::IsMember(replica));
        }
        if config.voters.len() == usize::from(REPLICAS_MAX) {
            return Err(VoterRefusal::Full);
        }
        let heard = self.nonvoters.get(now, config, replica);
        let heard = heard.ok_or(VoterRefusal::Silent(replica))?;
        let incarnation = heard.incarnation.ok_or(VoterRefusal::Silent(replica))?;
        let known = self.slots.members().incarnation(replica);
        if incarnation == Incarnation::FOUNDING || incarnation == known {
            return Err(VoterRefusal::HasVoted(replica));
        }
        let slots = self.slots.commit_index().0.saturating_sub(heard.held.0);
        let expected = self.expected_of(replica, FETCH_EXCHANGES);
        if expected.0.saturating_sub(heard.held.0) > config.limits.window_slots_max {
            return Err(VoterRefusal::Behind { replica, slots });
        }
        let mut unheard = config
            .voters
            .iter()
            .filter(|id| !heard.heard_from.contains(*id));
        if let Some(member) = unheard.find(|id| self.election.is_heard_by(now, config, *id)) {
            return Err(VoterRefusal::Unlinked { replica, member });
        }
        let mut writing = self.writing(now, config.voters);
        if heard.writes {
            writing.insert(replica);
        }
        self.check_quorums(self.quorums_of(config.voters.len() + 1)?, writing)?;
        Ok(VoterChange::Add(Readmission {
            replica,
            incarnation,
        }))
    }

    fn removal(&self, now: Time, replica: ReplicaId) -> Result<VoterChange, VoterRefusal> {
        let config = &self.config;
        if !config.voters.contains(replica) {
            return Err(VoterRefusal::IsNoMember(replica));
        }
        let rest = config.voters.without(replica);
        if rest == ReplicaSet::EMPTY {
            return Err(VoterRefusal::Last(replica));
        }
        // A successor may reach more than this leader does, and checks again.
        let is_for_successor =
            replica == config.replica && self.election.others_hear_more(now, config);
        let next = self.quorums_of(rest.len())?;
        if !is_for_successor {
            self.check_quorums(next, self.writing(now, rest))?;
        }
        // This comes last, so that no leader hands over for nothing.
        if replica == config.replica {
            return Err(VoterRefusal::Leads(replica));
        }
        Ok(VoterChange::Remove(replica))
    }

    /// Those of these voters that are connected and have a disk that works.
    fn writing(&self, now: Time, of: ReplicaSet) -> ReplicaSet {
        let writes =
            |voter: &ReplicaId| self.count_writing(now, [*voter].into_iter().collect()) > 0;
        of.iter().filter(writes).collect()
    }

    fn quorums_of(&self, after: usize) -> Result<Quorums, VoterRefusal> {
        let (before, after) = (self.config.quorums, after as u8);
        let next = self.founding.resized(after);
        if !before.precede(&next) {
            let before = before.replicas;
            return Err(VoterRefusal::Quorums { before, after });
        }
        Ok(next)
    }

    /// Whether the cluster would go on at once with those that are `writing`.
    fn check_quorums(&self, next: Quorums, writing: ReplicaSet) -> Result<(), VoterRefusal> {
        let (after, connected) = (next.replicas, writing.len());
        if connected < next.connected() {
            return Err(VoterRefusal::Disconnected { after, connected });
        }
        // The quorums can do without so many.
        let spare = connected - usize::from(next.accept);
        let peers = writing.without(self.config.replica);
        if let Some(replica) = peers.iter().filter(|peer| self.lags(*peer)).nth(spare) {
            let slots = (self.slots.commit_index().0).saturating_sub(self.held_by(replica).0);
            return Err(VoterRefusal::Behind { replica, slots });
        }
        Ok(())
    }

    /// Takes on a change that [`Replica::change_of_voters`] has allowed.
    pub(super) fn begin_change(&mut self, now: Time, change: VoterChange, out: &mut Output) {
        let Role::Leader(leader) = &mut self.role else {
            unreachable!("only a leader changes the voters");
        };
        leader.waiting_change = Some(change);
        self.propose_change(now, out);
    }

    /// Proposes the change that waits, as soon as every slot before it is chosen. It is given up if a replica that it needs has
    /// failed meanwhile.
    pub(super) fn propose_change(&mut self, now: Time, out: &mut Output) {
        if let Role::Leader(leader) = &mut self.role
            && leader.in_flight_slots() == 0
            && let Some(change) = leader.waiting_change.take()
        {
            let allowed = match change {
                VoterChange::Add(added) => self.addition(now, added.replica),
                VoterChange::Remove(replica) => self.removal(now, replica),
            };
            if allowed == Ok(change) {
                self.propose(now, change.encode(), out);
            }
        }
    }

    /// Who votes may have changed with what was just chosen. Must be called whenever the commit index has moved.
    pub(super) fn follow_voters(&mut self, now: Time) {
        // A replica whose disk was replaced stores nothing any more. As a leader, it would send its old values under its new ballot.
        if !matches!(self.role, Role::Follower) && self.is_superseded() {
            self.step_down(now, LeaderEnd::Removed);
        }
        let voters = self.slots.members().voters();
        if voters == self.config.voters {
            return;
        }
        self.counters.voter_changes += 1;
        // The answers so far may be a quorum of the new voters, and then no further one would confirm an open question.
        if let Role::Leader(leader) = &mut self.role
            && leader.confirmations.open(&self.config).is_some()
        {
            leader.confirmations.want();
        }
        self.config.voters = voters;
        self.config.quorums = self.founding.resized(voters.len() as u8);
        self.preference.best_bytes_per_s = 0;
        if let Role::Leader(leader) = &mut self.role {
            leader.follow_voters(now, &self.config);
            leader.confirmations.void_lease();
        }
        if self.hands_over_to().is_some_and(|to| !voters.contains(to)) {
            self.abandon_handover();
        }
        if !voters.contains(self.config.replica) && !matches!(self.role, Role::Follower) {
            self.step_down(now, LeaderEnd::Removed);
        }
    }

    /// The leader has a slot chosen above each change, even if no client sends anything: the next change waits for it, and
    /// so does a replica that was removed.
    pub(super) fn settle_voters(&mut self, now: Time, out: &mut Output) {
        let commit_index = self.slots.commit_index();
        let changed = self.slots.members().changed();
        if let Role::Leader(leader) = &self.role
            && leader.handover.is_none()
            && changed > Slot::ZERO
            && changed == commit_index
            && leader.next() == commit_index.next()
            && leader.recovered.is_empty()
            && self.persist.has_room()
        {
            self.propose(now, Value::new(), out);
        }
    }

    /// A follower that was removed gets no more values. It would take that for a loss and fetch only after a timeout, while its clients
    /// wait for their queries. So the leader answers its first heartbeat like a fetch. This must be called before that heartbeat is noted.
    pub(super) fn tell_of_removal(
        &mut self,
        now: Time,
        peer: ReplicaId,
        heartbeat: &Heartbeat,
        out: &mut Output,
    ) {
        if !self.config.voters.contains(peer)
            && self.leads()
            && heartbeat.role == HeartbeatRole::Follower
            && self.nonvoters.get(now, &self.config, peer).is_none()
        {
            let (from, through) = (heartbeat.commit_index.next(), self.slots.commit_index());
            self.on_fetch(now, peer, Fetch { from, through }, out);
        }
    }

    /// The leader does the same for a replica that was added, because a quorum may need it.
    pub(super) fn tell_of_addition(
        &mut self,
        now: Time,
        peer: ReplicaId,
        held: Slot,
        out: &mut Output,
    ) {
        if self.config.voters.contains(peer)
            && self.leads()
            && held < self.slots.members().since(peer)
            && self.nonvoters.note_told(peer)
        {
            let (from, through) = (held.next(), self.slots.commit_index());
            self.on_fetch(now, peer, Fetch { from, through }, out);
        }
    }

    /// Whether this leader hears a quorum, or will as soon as the replicas that it has added have learned of their votes.
    pub(super) fn hears_quorum_soon(&self, now: Time) -> bool {
        let (config, election) = (&self.config, &self.election);
        let new = self
            .nonvoters
            .new_voters(now, config, &election.round_trips);
        let others = new.iter().fold(config.voters, ReplicaSet::without);
        election.count_connected(now, config, others) + new.len() >= config.quorums.connected()
    }

    /// A replica that was added votes as soon as it holds the slot that added it. It records that as the promise of a
    /// ballot that nobody proposes with.
    pub(super) fn begin_voting(&mut self, now: Time, out: &mut Output) {
        let replica = self.config.replica;
        let member = self.slots.members().of(replica);
        let is_new = member.was_added
            && member.incarnation == self.acceptor.incarnation()
            && self.config.voters.contains(replica);
        if is_new && self.acceptor.promised() == Ballot::ZERO {
            let ballot = Ballot { round: 0, replica };
            self.acceptor.raise_promise(ballot);
            self.persist.append(now, Record::Promised { ballot }, out);
        }
    }

    /// Who is sent heartbeats: all voters, and whoever else is there. A replica without a leader may not know the voters any
    /// more, so it tries everyone it was told of.
    pub(super) fn audience(&self, now: Time) -> ReplicaSet {
        let heard = self.nonvoters.heard(now, &self.config);
        let knows_leader = self.leads() || self.election.live_leader(now, &self.config).is_some();
        let known = match self.is_member() && knows_leader {
            true => ReplicaSet::EMPTY,
            false => self.config.peers.without(self.config.replica),
        };
        self.voting_peers().union(heard).union(known)
    }

    /// Whether this replica is about to propose a change of voters, or has accepted one of which it does not know that it is
    /// chosen, or that a later slot is.
    pub fn is_changing_voters(&self) -> bool {
        let waits = matches!(&self.role, Role::Leader(leader) if leader.waiting_change.is_some());
        let changed = self.slots.members().changed();
        let is_last = changed > Slot::ZERO && changed == self.slots.commit_index();
        let mut open = self.slots.open_values();
        waits || is_last || open.any(|value| VoterChange::decode(value).is_some())
    }

    /// Whether this replica was removed and is no longer needed, so that its process can end.
    pub fn is_removed(&self) -> bool {
        let (members, replica) = (self.slots.members(), self.config.replica);
        members.has_left(replica)
            && members.incarnation(replica) == self.acceptor.incarnation()
            && self.slots.commit_index() > members.since(replica)
    }
}
