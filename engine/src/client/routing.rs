//! Which replica a session talks to.

use crate::ids::{Ballot, ReplicaId, ReplicaSet};

pub struct Routing {
    replicas: ReplicaSet,
    connected: ReplicaSet,
    /// The highest ballot known.
    ballot: Ballot,
    /// The leader of that ballot, if known.
    leader: Option<ReplicaId>,
    /// The replica that requests are sent to. Not always the leader: while that is unknown, it is a guess.
    target: Option<ReplicaId>,
    /// The last guess. The search continues from there, so that every replica gets its turn.
    tried: ReplicaId,
    /// The replica that gets queries which any may answer, if it is connected.
    reader: ReplicaId,
    /// Those whose ports are closed or that have left queries unanswered. Their connections last until QUIC gives them up, which takes seconds.
    doubted: ReplicaSet,
    /// Those that have led, and have not said yet that they no longer do. If one was replaced, it has probably fallen silent.
    unresigned: ReplicaSet,
}

impl Routing {
    /// Clients with different `seed`s read from different replicas.
    pub fn new(replicas: ReplicaSet, seed: u64) -> Routing {
        let nth = seed as usize % replicas.len().max(1);
        Routing {
            replicas,
            connected: ReplicaSet::EMPTY,
            ballot: Ballot::ZERO,
            leader: None,
            target: None,
            tried: ReplicaId(0),
            reader: replicas.iter().nth(nth).unwrap_or_default(),
            doubted: ReplicaSet::EMPTY,
            unresigned: ReplicaSet::EMPTY,
        }
    }

    /// There is another replica, and its address is known.
    pub fn learn(&mut self, replica: ReplicaId) {
        self.replicas.insert(replica);
    }

    pub fn leader(&self) -> Option<ReplicaId> {
        self.leader
    }

    pub fn target(&self) -> Option<ReplicaId> {
        self.target
    }

    /// The target, if it is connected.
    pub fn reachable(&self) -> Option<ReplicaId> {
        self.target
            .filter(|target| self.connected.contains(*target))
    }

    /// The leader becomes the target again, since others may have been asked while it could not be reached. Returns whether the target
    /// changed.
    pub fn connected(&mut self, replica: ReplicaId) -> bool {
        self.connected.insert(replica);
        self.trust(replica);
        self.leader == Some(replica) && self.aim(Some(replica))
    }

    pub fn disconnected(&mut self, replica: ReplicaId) {
        self.connected.remove(replica);
    }

    /// It gets queries only if there is nobody else.
    pub fn doubt(&mut self, replica: ReplicaId) {
        self.doubted.insert(replica);
    }

    pub fn trust(&mut self, replica: ReplicaId) {
        self.doubted.remove(replica);
    }

    pub fn trust_all(&mut self) {
        self.doubted = ReplicaSet::EMPTY;
    }

    /// One that seems to be replaced may still lead, if those who say otherwise are a minority.
    pub fn trust_former_leaders(&mut self) {
        self.unresigned = ReplicaSet::EMPTY;
    }

    pub fn doubts_leader(&self) -> bool {
        self.leader.is_some_and(|leader| self.is_doubted(leader))
    }

    fn is_doubted(&self, replica: ReplicaId) -> bool {
        let is_replaced = self.unresigned.contains(replica) && self.leader != Some(replica);
        is_replaced || self.doubted.contains(replica)
    }

    /// Those among which the reader is chosen.
    fn readers(&self) -> ReplicaSet {
        let trusted = self.connected.iter().filter(|each| !self.is_doubted(*each));
        let trusted: ReplicaSet = trusted.collect();
        if trusted.is_empty() {
            self.connected
        } else {
            trusted
        }
    }

    /// Handles an announcement of the leader of `ballot`. Returns whether the target changed, or was elected again and has
    /// therefore forgotten what it had admitted.
    ///
    /// A higher ballot without a leader does not change the target: a candidate on the far side of a partition
    /// announces one too, and a target that has really lost its leadership will refuse requests.
    pub fn announced(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        leader: Option<ReplicaId>,
    ) -> bool {
        // The leader so far may only be known from others.
        self.unresigned = self.unresigned.iter().chain(self.leader).collect();
        match leader == Some(from) {
            true => self.unresigned.insert(from),
            false => self.unresigned.remove(from),
        }
        if leader.is_none() && ballot.round == self.ballot.round {
            // If the leader says so itself, it has forgotten what it had admitted, even if it carries on with the same ballot.
            self.leader.take_if(|leader| *leader == from);
        }
        let news = ballot > self.ballot || (ballot == self.ballot && self.leader.is_none());
        if !news {
            return false;
        }
        // The first announcement only confirms a guess.
        let is_first = std::mem::replace(&mut self.ballot, ballot) == Ballot::ZERO;
        self.leader = leader.filter(|leader| self.replicas.contains(*leader));
        match self.leader {
            Some(leader) => self.aim(Some(leader)) || !is_first,
            None => false,
        }
    }

    /// The target `replica` refused because it is not the leader. Returns whether the target changed.
    pub fn refused(&mut self, replica: ReplicaId) -> bool {
        if self.leader == Some(replica) {
            self.leader = None;
        }
        self.tried = replica;
        self.aim(self.leader)
    }

    /// Nothing has come back for a while: switches to the leader, or to the next connected replica if the leader is
    /// already the target. Returns whether the target changed.
    pub fn rotate(&mut self) -> bool {
        let connected = self.connected;
        let leader = self
            .leader
            .filter(|leader| self.target != Some(*leader) && connected.contains(*leader));
        if leader.is_some() {
            return self.aim(leader);
        }
        let target = self.target;
        let others = || {
            connected
                .iter()
                .filter(move |replica| target != Some(*replica))
        };
        let later = others().find(|replica| *replica > self.tried);
        let Some(next) = later.or_else(|| others().next()) else {
            return false;
        };
        self.tried = next;
        self.aim(Some(next))
    }

    /// The replica that gets queries which any may answer, if one is connected.
    pub fn reader(&self) -> Option<ReplicaId> {
        Some(self.reader).filter(|reader| self.connected.contains(*reader))
    }

    /// Whether another replica is needed as reader, and there is one.
    pub fn lacks_reader(&self) -> bool {
        self.reader().is_none() && !self.connected.is_empty()
    }

    /// Whether the leader or a replaced one is the reader, although another replica could be.
    pub fn reads_from_leader(&self) -> bool {
        let has_led = self.leader == Some(self.reader) || self.unresigned.contains(self.reader);
        has_led && !self.readers().without(self.reader).is_empty()
    }

    /// Chooses the next connected replica that does not lead, or the leader if there is no other.
    pub fn next_reader(&mut self) {
        let (connected, leader, before) = (self.readers(), self.leader, self.reader);
        let others = || {
            let others = connected.iter().filter(move |replica| *replica != before);
            others.filter(move |replica| leader != Some(*replica))
        };
        let later = others().find(|replica| *replica > before);
        let next = later.or_else(|| others().next());
        let leader = leader.filter(|leader| connected.contains(*leader));
        self.reader = next.or(leader).unwrap_or(before);
    }

    /// Two others that refuse would pass the queries to each other for ever, and the leader would never be asked.
    pub fn read_from_leader_unless(&mut self, refuser: ReplicaId) {
        let is_fit = |leader: &ReplicaId| *leader != refuser && self.connected.contains(*leader);
        self.reader = self.leader.filter(is_fit).unwrap_or(self.reader);
    }

    fn aim(&mut self, target: Option<ReplicaId>) -> bool {
        let changed = self.target != target;
        self.target = target;
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(round: u64, replica: u8) -> Ballot {
        Ballot {
            round,
            replica: ReplicaId(replica),
        }
    }

    #[test]
    fn the_highest_ballot_wins() {
        let mut routing = Routing::new(ReplicaSet::first(3), 0);
        assert!(routing.announced(ReplicaId(3), ballot(2, 2), Some(ReplicaId(2))));
        assert!(!routing.announced(ReplicaId(3), ballot(1, 1), Some(ReplicaId(1))));
        assert_eq!(routing.leader(), Some(ReplicaId(2)));
        // Somebody is a candidate: the target stays until it refuses.
        assert!(!routing.announced(ReplicaId(3), ballot(3, 3), None));
        assert_eq!(routing.target(), Some(ReplicaId(2)));
        assert!(routing.announced(ReplicaId(3), ballot(3, 3), Some(ReplicaId(3))));
        assert_eq!(routing.target(), Some(ReplicaId(3)));
        // No member of this cluster.
        assert!(!routing.announced(ReplicaId(3), ballot(4, 9), Some(ReplicaId(9))));
    }

    #[test]
    fn queries_that_anybody_may_answer_go_to_who_does_not_lead() {
        let mut routing = Routing::new(ReplicaSet::first(3), 0);
        assert_eq!((routing.reader(), routing.lacks_reader()), (None, false));
        routing.announced(ReplicaId(3), ballot(2, 1), Some(ReplicaId(1)));
        routing.connected(ReplicaId(1));
        assert_eq!(routing.reader(), Some(ReplicaId(1)), "there is no other");
        assert!(!routing.reads_from_leader());
        routing.connected(ReplicaId(3));
        assert!(routing.reads_from_leader());
        routing.next_reader();
        assert_eq!(routing.reader(), Some(ReplicaId(3)));
        assert!(!routing.reads_from_leader());
        // It has refused: the next one is asked, and at last the leader.
        routing.connected(ReplicaId(2));
        routing.next_reader();
        assert_eq!(routing.reader(), Some(ReplicaId(2)));
        routing.disconnected(ReplicaId(2));
        routing.disconnected(ReplicaId(3));
        assert!(routing.lacks_reader());
        routing.next_reader();
        assert_eq!(routing.reader(), Some(ReplicaId(1)));
    }

    #[test]
    fn rotation_visits_every_connected_replica() {
        let mut routing = Routing::new(ReplicaSet::first(3), 0);
        assert!(!routing.rotate(), "nobody is connected");
        routing.connected(ReplicaId(1));
        routing.connected(ReplicaId(3));
        assert!(routing.rotate());
        assert_eq!(routing.reachable(), Some(ReplicaId(1)));
        assert!(routing.rotate());
        assert_eq!(routing.reachable(), Some(ReplicaId(3)));
        assert!(routing.rotate());
        assert_eq!(routing.reachable(), Some(ReplicaId(1)));
        // When a guess refuses, there is no target until a leader is announced.
        assert!(routing.refused(ReplicaId(1)));
        assert_eq!(routing.target(), None);
        // The search continues after the replica that refused.
        assert!(routing.rotate());
        assert_eq!(routing.reachable(), Some(ReplicaId(3)));
    }
}
