//! Replicas that are heard and do not vote: those that may be added, and those that were removed and may not know it yet.
//! All of them are sent heartbeats, so that they learn what is chosen and fetch it.

use crate::config::Config;
use crate::ids::{Incarnation, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{Heartbeat, HeartbeatRole};
use crate::paxos::election::disks::Progress;
use crate::paxos::round_trips::RoundTrips;
use crate::paxos::silence::Silence;

#[derive(Clone, Debug, Default)]
pub struct NonVoters {
    heard: [Option<NonVoter>; REPLICAS_MAX as usize + 1],
    /// Only these can have an entry. Each turn looks for those that are heard, and nearly always there are none.
    ever_heard: ReplicaSet,
}

/// What such a replica last said of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NonVoter {
    silence: Silence,
    /// It has been sent the slot that added it.
    was_told: bool,
    disk: Progress,
    /// Its disk has not stood still since the heartbeat before.
    pub writes: bool,
    /// The incarnation of its disk, or the founding one if the disk has voted before. `None` as long as the replica has just started
    /// and finds out what its empty disk means.
    pub incarnation: Option<Incarnation>,
    /// It holds every slot up to this one.
    pub held: Slot,
    /// The replicas that it hears.
    pub heard_from: ReplicaSet,
}

impl NonVoters {
    pub fn on_heartbeat(&mut self, now: Time, from: ReplicaId, heartbeat: &Heartbeat) {
        let incarnation = match heartbeat.role {
            HeartbeatRole::Readmitting { incarnation } => Some(incarnation),
            HeartbeatRole::Newcomer => None,
            HeartbeatRole::Leader
            | HeartbeatRole::Follower
            | HeartbeatRole::Candidate
            | HeartbeatRole::Elected
            | HeartbeatRole::Leaderless => Some(Incarnation::FOUNDING),
        };
        self.ever_heard.insert(from);
        let last = &mut self.heard[usize::from(from.0)];
        *last = Some(NonVoter {
            silence: Silence::since(now),
            was_told: false,
            disk: Progress::of(heartbeat),
            writes: last.is_none_or(|last| !last.disk.stands_still(heartbeat)),
            incarnation,
            held: heartbeat.commit_index,
            heard_from: heartbeat.heard_from,
        });
    }

    /// It is still heard with the same disk, and has yet to fetch the slot that added it.
    pub fn note_fetching(&mut self, now: Time, voter: ReplicaId, incarnation: Incarnation) {
        if let Some(heard) = &mut self.heard[usize::from(voter.0)]
            && heard.incarnation == Some(incarnation)
        {
            heard.silence = Silence::since(now);
        }
    }

    /// This replica has not run for so long.
    pub fn on_pause(&mut self, gap_ns: u64) {
        for heard in self.heard.iter_mut().flatten() {
            heard.silence.excuse(gap_ns);
        }
    }

    /// Its process has ended, they say. The next one may have another disk, so what this one said of its own must not count.
    pub fn forget(&mut self, replica: ReplicaId) {
        self.heard[usize::from(replica.0)] = None;
    }

    /// Notes that a new voter is told of its vote. Returns false if it was before, or was never heard without one.
    pub fn note_told(&mut self, voter: ReplicaId) -> bool {
        let heard = self.heard[usize::from(voter.0)].as_mut();
        heard.is_some_and(|heard| !std::mem::replace(&mut heard.was_told, true))
    }

    /// What a replica that is still heard said last.
    pub fn get(&self, now: Time, config: &Config, replica: ReplicaId) -> Option<NonVoter> {
        let heard = self.heard[usize::from(replica.0)]?;
        let is_fresh = heard.silence.ns(now) < config.timers.election_timeout_ns;
        (is_fresh && !config.voters.contains(replica)).then_some(heard)
    }

    /// The voters that were still heard without their votes a moment ago. Their heartbeats count only once they have learned that they have one,
    /// and for that they have to fetch.
    pub fn new_voters(&self, now: Time, config: &Config, round_trips: &RoundTrips) -> ReplicaSet {
        let is_new = |&voter: &ReplicaId| {
            let patience_ns = round_trips.timeout_ns(voter, config) + round_trips.cold_ns(voter);
            self.heard[usize::from(voter.0)]
                .is_some_and(|heard| heard.silence.ns(now) < patience_ns)
        };
        config.voters.iter().filter(is_new).collect()
    }

    /// Those that are still heard.
    pub fn heard(&self, now: Time, config: &Config) -> ReplicaSet {
        self.ever_heard
            .iter()
            .filter(|replica| self.get(now, config, *replica).is_some())
            .collect()
    }
}
