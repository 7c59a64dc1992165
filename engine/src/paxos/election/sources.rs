//! Whom a replica asks for what it lacks. A near peer is preferred, and then one that does not lead, since the leader has other work.

use std::cmp::Reverse;

use super::{Candidacy, Election, is_far_behind};
use crate::config::Config;
use crate::ids::{ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{Heartbeat, HeartbeatRole};
use crate::paxos::round_trips::NEAR_NS;

/// A source that has failed is remembered for so long, which is enough for all others to have their turn.
const IN_VAIN_NS: u64 = 60_000_000_000;

impl Election {
    /// The highest slot that any replica heard reports as chosen.
    pub fn highest_commit_index(&self, now: Time, config: &Config) -> Slot {
        let heard = self.fresh(now, config);
        let held = heard.map(|(_, heartbeat)| heartbeat.commit_index);
        held.max().unwrap_or(Slot::ZERO)
    }

    /// Whether this replica would have to fetch for long before it could lead: many slots, or any that only far peers have.
    pub(super) fn far_behind(&self, now: Time, config: &Config, own: Candidacy) -> bool {
        let chosen_within = |limit_ns| {
            let peers = self.present(now, config);
            let within = peers.filter(|(peer, _)| self.round_trips.ns(*peer) <= limit_ns);
            within
                .map(|(_, heartbeat)| heartbeat.commit_index)
                .fold(own.last, Slot::max)
        };
        let highest = self.highest_commit_index(now, config);
        chosen_within(u64::MAX) > chosen_within(NEAR_NS)
            || is_far_behind(own.commit_index, highest, config)
    }

    /// A replica that holds chosen slots above `commit_index`, preferably all of them up to `through`.
    pub fn best_source(
        &self,
        now: Time,
        config: &Config,
        commit_index: Slot,
        through: Slot,
        except: Option<ReplicaId>,
    ) -> Option<ReplicaId> {
        self.fresh(now, config)
            .filter(|(replica, heartbeat)| {
                Some(*replica) != except && has_next(heartbeat, commit_index)
            })
            // Asking a replica that has ended or does not hear this one would cost a timeout.
            .max_by_key(|(replica, heartbeat)| {
                (
                    !self.gone.contains(*replica),
                    heartbeat.heard_from.contains(config.replica),
                    Reverse(
                        self.failed_at(now, *replica)
                            .filter(|_| is_retry(except, config)),
                    ),
                    heartbeat.commit_index >= through,
                    self.is_near(now, config, *replica),
                    heartbeat.role != HeartbeatRole::Leader,
                    heartbeat.commit_index,
                )
            })
            .map(|(replica, _)| replica)
    }

    /// The replicas that may still answer a fetch. One that is gone and overdue counts only while no other has the slot after `held`.
    pub fn worth_waiting_for(&self, now: Time, config: &Config, held: Slot) -> ReplicaSet {
        let present = || self.present(now, config);
        match present().any(|(_, last)| has_next(last, held)) {
            true => present().map(|(peer, _)| peer).collect(),
            false => self.heard_from(now, config),
        }
    }

    /// Whether `peer` reports that it hears this replica, so that it can answer.
    pub fn is_heard_by(&self, now: Time, config: &Config, peer: ReplicaId) -> bool {
        self.fresh(now, config).any(|(replica, heartbeat)| {
            replica == peer && heartbeat.heard_from.contains(config.replica)
        })
    }

    /// A replica that holds more, but not every slot after `commit_index`: it has a snapshot of the rest.
    pub fn snapshot_source(
        &self,
        now: Time,
        config: &Config,
        commit_index: Slot,
        except: Option<ReplicaId>,
    ) -> Option<ReplicaId> {
        self.fresh(now, config)
            .filter(|(replica, heartbeat)| {
                Some(*replica) != except && heartbeat.trim_floor > commit_index.next()
            })
            .max_by_key(|(replica, heartbeat)| {
                (
                    !self.gone.contains(*replica),
                    heartbeat.heard_from.contains(config.replica),
                    Reverse(
                        self.failed_at(now, *replica)
                            .filter(|_| is_retry(except, config)),
                    ),
                    self.is_near(now, config, *replica),
                    heartbeat.role != HeartbeatRole::Leader,
                    heartbeat.trim_floor,
                )
            })
            .map(|(replica, _)| replica)
    }

    /// Those that have failed take turns behind all others. Otherwise two whose disks hang would be asked alternately, and a third never.
    pub fn note_asked_in_vain(&mut self, now: Time, source: ReplicaId) {
        self.asked_in_vain_at[usize::from(source.0)] = Some(now);
    }

    fn failed_at(&self, now: Time, source: ReplicaId) -> Option<Time> {
        self.asked_in_vain_at[usize::from(source.0)].filter(|at| now.since(*at) < IN_VAIN_NS)
    }

    fn is_near(&self, now: Time, config: &Config, peer: ReplicaId) -> bool {
        let present = self.present(now, config).map(|(replica, _)| replica);
        self.round_trips.is_near(peer, present)
    }
}

/// Earlier failures count only then. One lost packet must not leave all further requests to a far peer.
fn is_retry(except: Option<ReplicaId>, config: &Config) -> bool {
    except.is_some_and(|source| source != config.replica)
}

/// Whether the slot after `held` can be fetched from the sender.
fn has_next(heartbeat: &Heartbeat, held: Slot) -> bool {
    heartbeat.commit_index > held && heartbeat.trim_floor <= held.next()
}
