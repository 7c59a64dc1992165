//! Which replicas some clients are connected to: the leader, and a spare one, from which they learn of the next leader.

use synod_engine::ids::{Ballot, ReplicaId, ReplicaSet};

/// How many replicas those who search talk to.
const SEARCHED: usize = 2;

/// Decides whom to connect to, without doing it.
pub struct Search {
    replicas: ReplicaSet,
    /// Who is tried first. Clients differ in this, or they would all go to the same replica.
    first: ReplicaId,
    /// Who takes its place while it leads. Both were listed, since the others may be far away.
    second: ReplicaId,
    /// Otherwise somebody else in this process searches, and tells who leads.
    searches: bool,
    /// The replica that those who do not search are connected to beside the leader.
    spare: Option<ReplicaId>,
    /// A follower that is connected beside those two, until it has shown whether it is fit to replace the other one.
    trial: Option<ReplicaId>,
    up: ReplicaSet,
    /// Those that could not be reached when they were last tried.
    failed: ReplicaSet,
    /// Those that refused these clients when they were last tried. Their next attempt may be half a minute away.
    refusing: ReplicaSet,
    /// Those whose status somebody wants to know.
    asked: ReplicaSet,
    /// The newest leader known.
    leader: Option<(Ballot, ReplicaId)>,
    /// Who led before that. It has probably failed, even if its connection has not ended yet.
    former: Option<ReplicaId>,
    /// The followers that have left queries unanswered or still have to pass a trial, under this leader.
    unfit: ReplicaSet,
    /// Nothing has come back from the leader for a while, and these have not yet said who leads.
    unheard: ReplicaSet,
    /// Those that have answered stay connected. They may not know the next leader yet, and the spare may be as silent as the last one.
    is_lost: bool,
}

impl Search {
    pub fn new(replicas: ReplicaSet, seed: u64) -> Search {
        let draw = |set: ReplicaSet, seed: u64| set.iter().nth(seed as usize % set.len().max(1));
        let first = draw(replicas, seed).unwrap_or(ReplicaId(1));
        let second = draw(replicas.without(first), seed / replicas.len().max(1) as u64);
        Search {
            replicas,
            first,
            second: second.unwrap_or(first),
            searches: false,
            spare: None,
            trial: None,
            up: ReplicaSet::EMPTY,
            failed: ReplicaSet::EMPTY,
            refusing: ReplicaSet::EMPTY,
            asked: ReplicaSet::EMPTY,
            leader: None,
            former: None,
            unfit: ReplicaSet::EMPTY,
            unheard: ReplicaSet::EMPTY,
            is_lost: false,
        }
    }

    pub fn replicas(&self) -> ReplicaSet {
        self.replicas
    }

    /// There is another replica, and its address is known.
    pub fn learn(&mut self, replica: ReplicaId) {
        self.replicas.insert(replica);
    }

    pub fn leader(&self) -> Option<(Ballot, ReplicaId)> {
        self.leader
    }

    /// Whether this one searches, and tells the others in this process what it finds.
    pub fn searches(&self) -> bool {
        self.searches
    }

    pub fn begin(&mut self) {
        self.searches = true;
    }

    /// Whether somebody else in this process finds out when this replica can be used again, and tells.
    pub fn is_told_of(&self, replica: ReplicaId) -> bool {
        !self.searches && !self.asked.contains(replica)
    }

    pub fn connected(&mut self, replica: ReplicaId) {
        self.up.insert(replica);
        self.failed.remove(replica);
        self.refusing.remove(replica);
    }

    /// A connection has ended that was still wanted, or could not be established.
    pub fn failed(&mut self, replica: ReplicaId) {
        self.up.remove(replica);
        self.failed.insert(replica);
        self.refusing.remove(replica);
        self.unheard.remove(replica);
        self.spare.take_if(|spare| *spare == replica);
        self.trial.take_if(|trial| *trial == replica);
        if replica == self.home() {
            // It may be far behind when it is back.
            self.note_unfit(replica);
        }
    }

    /// The same, because the replica does not take these clients.
    pub fn refused(&mut self, replica: ReplicaId) {
        self.failed(replica);
        self.refusing.insert(replica);
    }

    /// Its port has refused a packet. The connection may last for seconds, but nobody should count on an answer.
    pub fn doubt(&mut self, replica: ReplicaId) {
        self.failed.insert(replica);
    }

    /// Any other follower is better for queries than this one.
    pub fn note_unfit(&mut self, replica: ReplicaId) {
        let follows = |each| self.leader.is_none_or(|(_, leader)| leader != each);
        if !follows(replica) {
            return;
        }
        let mut others = self
            .replicas
            .without(replica)
            .iter()
            .filter(|each| follows(*each));
        if others.all(|each| self.unfit.contains(each) || self.failed.contains(each)) {
            // Any of them may have recovered, so they all get another turn.
            self.unfit = ReplicaSet::EMPTY;
        }
        self.unfit.insert(replica);
    }

    /// A connection was no longer wanted.
    pub fn left(&mut self, replica: ReplicaId) {
        self.up.remove(replica);
    }

    /// This replica has said who leads, as far as it knows.
    pub fn heard(&mut self, from: ReplicaId) {
        self.unheard.remove(from);
    }

    /// Somebody knows a leader. Returns whether that is no old news.
    pub fn announced(&mut self, ballot: Ballot, leader: ReplicaId) -> bool {
        let before = self.leader;
        let is_old = before.is_some_and(|(newest, _)| ballot < newest);
        if is_old || !self.replicas.contains(leader) {
            return false;
        }
        if before.map(|(newest, _)| newest) != Some(ballot) {
            (self.unheard, self.unfit, self.is_lost) = Default::default();
        }
        self.leader = Some((ballot, leader));
        let replaced = before
            .map(|(_, before)| before)
            .filter(|before| *before != leader);
        self.former = replaced.or(self.former);
        if self.spare == Some(leader) {
            // If the two have changed places, so do their connections.
            self.spare = replaced.filter(|replaced| self.up.contains(*replaced));
        }
        true
    }

    /// Somebody wants to know the status of this replica, and will ask again.
    pub fn ask(&mut self, replica: ReplicaId) {
        self.asked.insert(replica);
    }

    /// Nothing has come back for a while, so all others are asked once who leads now. Returns whether this is news.
    pub fn lose(&mut self) -> bool {
        self.is_lost = self.searches;
        // One that knows of no leader may be connected and never say anything.
        let is_away = |each: &ReplicaId| !self.up.contains(*each);
        let is_called = |each| is_away(&each) && !self.refusing.contains(each);
        if !self.searches || self.unheard.iter().any(is_called) {
            return false;
        }
        let (before, away) = (self.unheard, self.replicas.iter().filter(is_away));
        self.unheard = before.iter().chain(away).collect();
        self.unheard != before
    }

    /// Something has come back. Returns whether nobody needs to be asked any more because of that.
    pub fn find(&mut self) -> bool {
        let unheard = std::mem::replace(&mut self.unheard, ReplicaSet::EMPTY);
        self.release() || !unheard.is_empty()
    }

    /// Those that have answered need not stay connected. Returns whether they had to until now.
    pub fn release(&mut self) -> bool {
        std::mem::take(&mut self.is_lost)
    }

    /// Whether there should be a spare connection, as soon as there is time for it.
    pub fn lacks_spare(&self) -> bool {
        !self.searches && self.spare.is_none() && self.is_led() && self.replicas.len() > 1
    }

    /// Chooses the spare, if there should be one.
    pub fn choose_spare(&mut self) {
        if !self.lacks_spare() {
            return;
        }
        let leader = self.leader.map(|(_, leader)| leader);
        let others = || self.in_turn().filter(|each| Some(*each) != leader);
        let reachable = others().find(|each| !self.failed.contains(*each));
        self.spare = reachable.or_else(|| others().next());
        if reachable.is_none() {
            // Any of them may be back, so they all get another turn.
            self.failed = ReplicaSet::EMPTY;
        }
    }

    /// Whether another follower has the place of the one that the seed has chosen.
    pub fn is_away_from_home(&self) -> bool {
        // One whose status is wanted would stay connected, and keep the queries.
        let leader = self.leader.map(|(_, leader)| leader);
        let is_free = self.asked.iter().all(|asked| Some(asked) == leader);
        is_free && self.is_led() && !self.lacks_spare() && !self.needed().contains(self.home())
    }

    pub fn trial(&self) -> Option<ReplicaId> {
        self.trial
    }

    pub fn begin_trial(&mut self) {
        self.trial = self.is_away_from_home().then(|| self.home());
    }

    pub fn end_trial(&mut self, is_fit: bool) {
        let home = self.home();
        let Some(trial) = self.trial.take() else {
            return;
        };
        if trial == home && is_fit {
            self.spare = (!self.searches).then_some(home);
            self.former.take_if(|former| *former == home);
            self.unfit.remove(home);
        } else {
            self.note_unfit(trial);
        }
    }

    /// The replicas to which there should be connections.
    pub fn sought(&self) -> ReplicaSet {
        self.needed().iter().chain(self.trial).collect()
    }

    fn needed(&self) -> ReplicaSet {
        let wanted = self.asked.iter().chain(self.unheard.iter());
        let leader = self.leader.map(|(_, leader)| leader);
        let mut sought: ReplicaSet = wanted.chain(leader).chain(self.spare).collect();
        if !self.is_led() || self.is_lost || !self.unheard.is_empty() {
            // Whoever is up may be the first to know the next leader.
            sought = sought.iter().chain(self.up.iter()).collect();
        }
        if !self.searches {
            return sought;
        }
        let may_answer = |each: &ReplicaId| !self.failed.contains(*each);
        let is_in_use = |each: &ReplicaId| self.up.contains(*each) && self.trial != Some(*each);
        let in_use = || self.in_turn().filter(is_in_use);
        let others = || in_use().filter(|each| self.former != Some(*each));
        // A connection that is only doubted may turn out to be alive.
        let doubted = others().filter(|each| !may_answer(each));
        doubted.for_each(|each| sought.insert(each));
        let best = others()
            .chain(in_use())
            .filter(|each| !self.unfit.contains(*each));
        let mut next = best.chain(in_use()).chain(self.in_turn());
        while sought.iter().filter(may_answer).count() < SEARCHED {
            let Some(next) = next.find(may_answer) else {
                // Any of the others may be back.
                return self.replicas;
            };
            sought.insert(next);
        }
        sought
    }

    /// Whether there is a connection to the leader.
    fn is_led(&self) -> bool {
        self.leader
            .is_some_and(|(_, leader)| self.up.contains(leader))
    }

    /// The follower that these clients prefer. Each one is that for the same share of all seeds.
    fn home(&self) -> ReplicaId {
        match self.leader {
            Some((_, leader)) if leader == self.first => self.second,
            _ => self.first,
        }
    }

    /// All replicas, beginning with that one.
    fn in_turn(&self) -> impl Iterator<Item = ReplicaId> {
        let (first, all) = (self.home(), self.replicas);
        let later = all.iter().filter(move |each| *each >= first);
        later.chain(all.iter().filter(move |each| *each < first))
    }
}

#[cfg(test)]
mod tests;
