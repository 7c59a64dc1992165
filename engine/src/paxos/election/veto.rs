//! A peer that knows a live leader keeps this replica from becoming a candidate.

use super::{Election, knows_leader};
use crate::config::Config;
use crate::ids::{Ballot, Time};
use crate::message::HeartbeatRole;

impl Election {
    /// Whether any replica that is heard leads, or hears a leader, at `promised` or above. That includes those that still follow this
    /// replica: their heartbeats may be old ones that a link has held up, and otherwise they learn of its end within a round trip.
    /// The followers of a leader that a quorum has lost are the exception.
    pub(super) fn vetoed(&self, now: Time, config: &Config, promised: Ballot) -> bool {
        let lost = self.lost_by_quorum(now, config);
        let mut heard = self.present(now, config);
        heard.any(|(_, heartbeat)| {
            // A far follower misses its leader several of its round trips after the others.
            let is_late =
                heartbeat.role == HeartbeatRole::Follower && lost == Some(heartbeat.ballot);
            heartbeat.ballot >= promised && knows_leader(heartbeat.role) && !is_late
        })
    }

    /// The ballot of the last leader, if it has been silent for a whole election timeout to this replica and to enough voters to elect another
    /// one. Hints don't count here, since they may be false.
    fn lost_by_quorum(&self, now: Time, config: &Config) -> Option<Ballot> {
        let (ballot, _) = self.leader?;
        if self.heard_from(now, config).contains(ballot.replica) {
            return None;
        }
        let others = self.present(now, config).filter(|(peer, heartbeat)| {
            config.voters.contains(*peer)
                && heartbeat.role == HeartbeatRole::Leaderless
                && heartbeat.heard_from.contains(config.replica)
                && !heartbeat.heard_from.contains(ballot.replica)
        });
        (1 + others.count() >= config.quorums.connected()).then_some(ballot)
    }
}
