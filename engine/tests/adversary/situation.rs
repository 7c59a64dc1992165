//! What tells one state of a cluster from another for the search. Slots and ballots only count in relation to each other.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

use synod_engine::ids::{ReplicaSet, Slot};
use synod_engine::message::{HeartbeatRole, Value};
use synod_engine::replica::Replica;

use crate::cluster::Cluster;
use crate::node::{Node, Process, Questions};
use crate::oracle::{Oracle, is_about_members};
use crate::plan::Subject;

#[derive(Clone, Copy)]
pub struct Situation {
    /// A hash of all that matters.
    pub key: u64,
    /// How many dangerous conditions hold at once.
    pub hazards: usize,
}

impl Situation {
    /// Those of each running replica, or one for all of them.
    pub fn all(cluster: &Cluster) -> Vec<Situation> {
        let each = cluster.nodes.iter().filter_map(|node| {
            let process = node.process.as_ref()?;
            let situation = match cluster.plan.subject {
                Subject::Holes => log(node, &process.replica, &cluster.oracle),
                Subject::Readmissions => candidacy(cluster, process),
                Subject::Voters => voters(cluster, process),
                Subject::Leases => lease(cluster, node, &process.replica),
            };
            let order = process.replica.promised().cmp(&cluster.oracle.established);
            let key = hash((situation.key, discriminant(&process.role), order));
            Some(Situation { key, ..situation })
        });
        match cluster.plan.subject {
            Subject::Leases => each.reduce(Situation::with).into_iter().collect(),
            Subject::Holes | Subject::Readmissions | Subject::Voters => each.collect(),
        }
    }

    /// Each hazard only counts with those before it.
    fn new(hazards: &[bool], details: impl Hash) -> Situation {
        Situation {
            key: hash((hazards, details)),
            hazards: hazards.iter().take_while(|it| **it).count(),
        }
    }

    fn with(self, other: Situation) -> Situation {
        Situation {
            key: self.key.wrapping_add(other.key),
            hazards: self.hazards + other.hazards,
        }
    }
}

/// What a replica has lost, and what a deposed leader could still make it accept.
fn log(node: &Node, replica: &Replica, oracle: &Oracle) -> Situation {
    let held = replica.commit_index();
    let rival = oracle.rival(replica);
    let is_stale = |(slot, value): (Slot, &Value)| oracle.value(slot).is_some_and(|it| it != value);
    let hazards = [
        rival.is_some(),
        rival.is_some_and(|slot| slot <= node.disk.chosen()),
        rival > Some(held) && !replica.may_promise(),
        open(replica).any(is_stale),
    ];
    let has_more = node.disk.acknowledged.contains_key(&held.next());
    let repair = (replica.may_promise(), replica.slots_missing() > 0);
    Situation::new(&hazards, (repair, has_more, node.disk.ending()))
}

/// Which disks have promised to a candidate, and what it has heard of their readmissions.
fn candidacy(cluster: &Cluster, process: &Process) -> Situation {
    let oracle = &cluster.oracle;
    let may_win = process.role == HeartbeatRole::Candidate
        && !process.replica.leads()
        && process.replica.promised() > oracle.established;
    let (mut all, mut is_lost, mut is_void) = (ReplicaSet::EMPTY, false, false);
    let mut is_listed = open(&process.replica).any(|(_, value)| is_about_members(value));
    for (from, promise) in process.promises.iter().filter(|_| may_win) {
        all.insert(*from);
        let disk = &cluster.nodes[usize::from(from.0) - 1].disk;
        is_lost |= disk.incarnation != promise.incarnation;
        is_void |= oracle.is_void(*from, promise);
        is_listed |= promise
            .accepted
            .iter()
            .any(|it| is_about_members(&it.value));
    }
    let hazards = [!all.is_empty(), is_lost, is_void];
    let situation = Situation::new(&hazards, (all.len(), news(oracle, &process.replica)));
    situation.with(Situation::new(&[is_listed && may_win], ()))
}

/// What a replica does not know of the voters, and on whom it could still count as a leader.
fn voters(cluster: &Cluster, process: &Process) -> Situation {
    let replica = &process.replica;
    let (missed, proposed, has_stale) = news(&cluster.oracle, replica);
    let voters = replica.config().voters;
    let peers = cluster.nodes.iter().filter(|it| voters.contains(it.id));
    let mut peers: Vec<_> = peers
        .map(|peer| {
            let is_known = replica.members().incarnation(peer.id) == peer.disk.incarnation;
            let obeys = |it: &Replica| it.may_promise() && it.promised() <= replica.promised();
            (
                replica.leads() && peer.replica().is_some_and(obeys),
                is_known,
            )
        })
        .collect();
    peers.sort_unstable();
    let is_misled = peers.contains(&(true, false));
    let hazards = [
        replica.leads() && missed > 0,
        missed > 1,
        missed > 2,
        is_misled,
    ];
    Situation::new(&hazards, (missed, proposed, has_stale, peers))
}

/// What a replica has to do with leases, and with the last handover.
fn lease(cluster: &Cluster, node: &Node, replica: &Replica) -> Situation {
    let given_up = cluster.oracle.given_up;
    let Questions { highest, last } = node.questions;
    let has_lease = |it: &Replica| it.promised() == given_up.ballot && it.has_lease(cluster.now());
    // A leader that has handed over in vain has a new lease.
    let is_renewed = cluster
        .nodes
        .iter()
        .filter_map(Node::replica)
        .any(has_lease);
    let is_behind = last.ballot == given_up.ballot && last <= given_up;
    let is_deposed = replica.promised() > given_up.ballot;
    let details = (
        replica.has_lease(cluster.now()),
        replica.hands_over_to().is_some(),
    );
    let own = Situation::new(&[is_renewed && is_behind, is_deposed], details);
    // This is the rarest hazard, so it counts twice.
    let overtaken = Situation::new(&[is_renewed && is_behind && highest > given_up; 2], ());
    own.with(overtaken)
        .with(Situation::new(&[has_lease(replica)], ()))
}

/// How many slots about members a replica has missed, how many such values it has open, and whether one of these has lost.
fn news(oracle: &Oracle, replica: &Replica) -> (usize, usize, bool) {
    let admissions = oracle.admissions.iter();
    let missed = admissions.filter(|it| **it > replica.commit_index());
    let (mut proposed, mut has_stale) = (0, false);
    for (slot, value) in open(replica).filter(|(_, value)| is_about_members(value)) {
        proposed += 1;
        has_stale |= oracle.value(slot).is_some_and(|it| it != value);
    }
    (missed.count().min(4), proposed.min(2), has_stale)
}

/// What a replica has accepted and does not know to be chosen.
fn open(replica: &Replica) -> impl Iterator<Item = (Slot, &Value)> {
    let slots = (replica.commit_index().0 + 1..).map(Slot);
    slots.map_while(|slot| Some((slot, replica.value(slot)?)))
}

fn hash(what: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}
