//! Nobody waits out a timeout for a leader, a candidate or a veto that is known to be gone.

use super::{Candidacy, Election};
use crate::config::Config;
use crate::ids::{Ballot, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::HeartbeatRole;

/// When a leader has stepped down or its process has ended, everyone notices at about the same time, and candidacies may be this many times
/// closer together than after a timeout.
const GONE_JITTER_SHARE: u64 = 16;

impl Election {
    /// The process of `peer` is said to have ended. If it leads or stands at the ballot `promised` or above, this replica becomes a
    /// candidate soon, unless it hears that peer again. Returns whether the peer has been heard since the last such report.
    pub fn on_gone(
        &mut self,
        now: Time,
        peer: ReplicaId,
        promised: Ballot,
        config: &Config,
    ) -> bool {
        if self.gone.contains(peer) {
            return false;
        }
        self.gone.insert(peer);
        // Its veto now ends sooner.
        self.look_again_at = now;
        if let Some((ballot, silence)) = self.leader
            && ballot.replica == peer
            && ballot >= promised
        {
            let usual_ns = self.round_trips.silence_ns(peer, config);
            let missed_at = silence.began_at().plus(usual_ns);
            self.hasten_campaign(missed_at.max(now), config);
        } else {
            let candidates = self.candidates(now, promised, config);
            if candidates.contains(peer) {
                self.hasten_if_gone(now, candidates, config);
            }
        }
        true
    }

    /// `peer` says that it does not lead, and has promised `ballot`. It never leads at that ballot or a lower one again.
    pub fn on_leaderless(
        &mut self,
        now: Time,
        (peer, ballot): (ReplicaId, Ballot),
        promised: Ballot,
        config: &Config,
    ) {
        let has_ended = |(led, _): &mut (Ballot, _)| led.replica == peer && *led <= ballot;
        let Some((led, _)) = self.leader.take_if(has_ended) else {
            return;
        };
        self.resigned = led;
        // A successor rejects the leader before its own promise is durable, and so before it asks anybody.
        let mut successors = self.candidates(now, led, config);
        let highest = promised.max(ballot);
        if highest > led {
            successors.insert(highest.replica);
        }
        self.hasten_if_gone(now, successors, config);
    }

    /// When a reason not to stand may have passed: after a heartbeat's time, or when a peer that is gone no longer counts.
    pub(super) fn next_look(&mut self, now: Time, config: &Config) -> Time {
        let usual = now.plus(config.timers.heartbeat_ns);
        let ends = self
            .gone
            .iter()
            .filter_map(|peer| self.missed_at(peer, config));
        let first = ends.filter(|at| *at > now).min();
        first.map_or(usual, |at| usual.min(self.soon_after(at, config)))
    }

    /// The peers that stand at `lowest` or above.
    fn candidates(&self, now: Time, lowest: Ballot, config: &Config) -> ReplicaSet {
        let standing = self.fresh(now, config).filter(|(_, last)| {
            matches!(last.role, HeartbeatRole::Candidate | HeartbeatRole::Elected)
                && last.ballot >= lowest
        });
        standing.map(|(peer, _)| peer).collect()
    }

    /// One of these that is alive after all has time for its next heartbeat, which puts the candidacy off as usual.
    fn hasten_if_gone(&mut self, now: Time, awaited: ReplicaSet, config: &Config) {
        if awaited.iter().all(|peer| self.gone.contains(peer)) {
            let ends = awaited
                .iter()
                .filter_map(|peer| self.missed_at(peer, config));
            self.hasten_campaign(ends.fold(now, Time::max), config);
        }
    }

    /// Whether only peers that are gone and overdue have chosen slots above `commit_index`.
    pub fn has_lost_source(&self, now: Time, config: &Config, commit_index: Slot) -> bool {
        self.highest_commit_index(now, config) > commit_index
            && self
                .present(now, config)
                .all(|(_, last)| last.commit_index <= commit_index)
    }

    /// This replica becomes a candidate soon after `from`, unless there is a reason not to.
    pub fn hasten_campaign(&mut self, from: Time, config: &Config) {
        let from = from.max(self.retired_until);
        self.campaign_at = self.campaign_at.min(self.soon_after(from, config));
    }

    /// Even a few slots may take long to fetch. So a replica that lacks chosen values stands after those that have them, unless they are late.
    /// After a timeout they often are, since candidacies are further apart then.
    pub(super) fn give_way(&mut self, now: Time, config: &Config, own: Candidacy) {
        let is_behind = self
            .present(now, config)
            .any(|(_, last)| last.commit_index > own.last);
        if is_behind && !std::mem::replace(&mut self.has_given_way, true) {
            self.campaign_at = now.plus(2 * config.timers.election_jitter_ns / GONE_JITTER_SHARE);
        }
    }

    /// Whether the process of this peer is said to have ended, and its heartbeat is overdue.
    pub fn has_departed(&self, now: Time, peer: ReplicaId, config: &Config) -> bool {
        self.gone.contains(peer) && self.missed_at(peer, config).is_none_or(|at| at <= now)
    }

    /// When the next heartbeat of this peer is overdue.
    pub fn missed_at(&self, peer: ReplicaId, config: &Config) -> Option<Time> {
        let last = self.heard[usize::from(peer.0)].as_ref()?;
        let usual_ns = self.round_trips.silence_ns(peer, config);
        Some(last.silence.began_at().plus(usual_ns))
    }

    fn soon_after(&mut self, time: Time, config: &Config) -> Time {
        time.plus(
            self.random
                .below(config.timers.election_jitter_ns / GONE_JITTER_SHARE),
        )
    }
}
