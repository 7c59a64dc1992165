//! A founding member whose disk contains no promise. The disk may be new, or it may have been wiped and initialised
//! again, in which case the promises and values it held are forgotten and a vote could lose chosen values. The replica
//! therefore asks its peers in its heartbeats, and has no vote until enough of them have answered:
//!
//! - If a peer knows that it has taken part before, it stops, and can return by readmission ([`crate::members`]).
//! - If a quorum answers and no member of it knows of anything chosen, it gets its vote. This is how a new cluster starts. But
//!   those may have been wiped too, so all other replicas that it knows of get some seconds to answer.
//! - Otherwise it needs answers from so many peers that they include another member of every accept quorum that it may
//!   have belonged to, and must first hold everything that those peers knew to be chosen when they answered.
//! - The only founder needs no answer.
//! - Only the answers of founders count for these rules. Others are waited for all the same, since they may be the cluster by now.
//!
//! This does not make a wiped disk safe: a peer that has restarted may no longer know who took part, and the newest
//! values may be accepted but not yet known to be chosen. It detects what can be detected.

use crate::config::Config;
use crate::ids::{Lsn, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::Known;

/// In so many election timeouts, even a member that is far away, or does not know the address of this replica, has connected to it.
const ANSWER_TIMEOUTS: u64 = 15;

#[derive(Clone, Debug)]
pub struct Newcomer {
    since: Time,
    /// The commit index in each peer's first answer. Whatever is chosen later is chosen without this replica.
    answers: [Option<Slot>; REPLICAS_MAX as usize + 1],
    recognised_by: Option<ReplicaId>,
    /// The record that tells the disk that this replica may vote. Nobody hears of the vote before it is durable.
    pub vote: Option<Lsn>,
}

impl Newcomer {
    pub fn new(now: Time) -> Newcomer {
        Newcomer {
            since: now,
            answers: [None; REPLICAS_MAX as usize + 1],
            recognised_by: None,
            vote: None,
        }
    }

    pub fn on_answer(&mut self, from: ReplicaId, known: Known) {
        self.answers[usize::from(from.0)].get_or_insert(known.commit_index);
        if known.took_part {
            self.recognised_by.get_or_insert(from);
        }
    }

    /// The peers that know that this replica has taken part before.
    pub fn recognised_by(&self) -> Option<ReplicaId> {
        self.recognised_by
    }

    /// Whether it may vote while holding every chosen slot up to `held`.
    pub fn may_vote(&self, now: Time, config: &Config, held: Slot) -> bool {
        if self.recognised_by.is_some() {
            return false;
        }
        let quorums = &config.quorums;
        let founders = &self.answers[..=usize::from(config.replicas)];
        let answered = founders.iter().flatten().count();
        let chosen = self.answers.iter().flatten().max().copied();
        let chosen = chosen.unwrap_or(Slot::ZERO);
        let others = usize::from(config.replicas) - 1;
        if chosen == Slot::ZERO && self.awaits_others(now, config) {
            return false;
        }
        if others == 0 {
            return now.since(self.since) >= config.timers.election_timeout_ns;
        }
        let meets_all = usize::from(config.replicas - quorums.accept + 1).min(others);
        if answered >= meets_all && held >= chosen {
            return true;
        }
        chosen == Slot::ZERO && answered + 1 >= quorums.connected()
    }

    fn awaits_others(&self, now: Time, config: &Config) -> bool {
        let founders = ReplicaSet::first(config.replicas);
        let mut all = founders.iter().chain(config.peers.iter());
        all.any(|peer| peer != config.replica && self.answers[usize::from(peer.0)].is_none())
            && now.since(self.since) < ANSWER_TIMEOUTS * config.timers.election_timeout_ns
    }
}
