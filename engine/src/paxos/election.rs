//! Leader election by quorum connectivity, after the ballot leader election of Omni-Paxos (Ng, Haridi, Carbone,
//! EuroSys 2023), with heartbeats that also report whether their sender knows a live leader.
//!
//! A replica becomes a candidate only if it hears a quorum, that quorum hears it, and none of the replicas it hears
//! knows a live leader. Therefore a replica with a broken link to a healthy leader does not disturb anyone, nor does
//! one that could not lead, and in every partial partition a replica that is able to lead does become a candidate.
//! Those who still follow a leader that a quorum has lost do not count, since that leader gets nothing chosen.
//!
//! A report that the leader's process has ended only shortens the silence after which it is given up, to a little more
//! than the interval at which a leader is heard. So a false report deposes nobody who is at work.
//! A leader that says itself that it has stepped down is not waited for at all.
//!
//! An election timeout is the configured one, or more for a peer whose path is long ([`RoundTrips::timeout_ns`]).

mod departures;
pub(super) mod disks;
mod sources;
mod veto;

use crate::config::Config;
use crate::ids::{Ballot, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{Heartbeat, HeartbeatRole};
use crate::paxos::round_trips::RoundTrips;
use crate::paxos::silence::Silence;
use crate::random::SplitMix64;

/// Each failed candidacy in a row doubles the random back-off, up to this power of two.
const BACKOFF_DOUBLINGS_MAX: u32 = 5;

/// The same for the time that a candidate waits for promises.
const PATIENCE_DOUBLINGS_MAX: u32 = 3;

/// A follower that misses its leader sends heartbeats this many times as often, because the port of a process that has
/// ended refuses them.
const QUESTIONS_PER_HEARTBEAT: u64 = 4;

#[derive(Clone, Debug)]
pub struct Election {
    heard: [Option<LastHeartbeat>; REPLICAS_MAX as usize + 1],
    pub round_trips: RoundTrips,
    /// The ballot of the leader heard last, and its silence since.
    leader: Option<(Ballot, Silence)>,
    /// The last ballot whose leader has said that it stepped down. Its Accepts may still arrive.
    resigned: Ballot,
    /// When the last heartbeat was sent, and when to send the next one.
    heartbeat_sent_at: Time,
    heartbeat_at: Time,
    /// When to become a candidate, unless there is a reason not to.
    campaign_at: Time,
    /// Nothing brings that forward to before this time.
    retired_until: Time,
    /// There was a reason not to: when to look again, unless a peer reports earlier that it has lost its leader.
    look_again_at: Time,
    /// Peers whose processes are said to have ended, and that have not been heard since.
    gone: ReplicaSet,
    /// When each peer last failed to send slots or a snapshot.
    asked_in_vain_at: [Option<Time>; REPLICAS_MAX as usize + 1],
    /// Candidacies since a leader was last heard, or this replica had a value chosen.
    attempts: u32,
    /// Whether it has already waited for peers with more values since it last heard a leader.
    has_given_way: bool,
    /// The role in the last heartbeat, so that a change is reported immediately.
    last_role: Option<HeartbeatRole>,
    random: SplitMix64,
}

/// A disk with no more than this fraction of the limit waiting is considered idle.
const KEEPING_UP_SHARE: u64 = 8;

/// What determines whether a replica is fit to be a candidate, apart from time and heartbeats.
#[derive(Clone, Copy, Debug)]
pub struct Candidacy {
    pub promised: Ballot,
    pub commit_index: Slot,
    /// The last slot of which it has a value.
    pub last: Slot,
    /// Its disk has records to write and makes no progress, so it could not lead.
    pub disk_stalled: bool,
}

#[derive(Clone, Debug)]
struct LastHeartbeat {
    silence: Silence,
    heartbeat: Heartbeat,
    /// When its disk was last seen to be idle or to make progress.
    disk_worked_at: Time,
}

impl Election {
    pub fn new(config: &Config, now: Time) -> Election {
        let mut random = SplitMix64::new(config.seed ^ (u64::from(config.replica.0) << 56));
        let campaign_at = now.plus(random.below(config.timers.election_jitter_ns));
        Election {
            heard: [const { None }; REPLICAS_MAX as usize + 1],
            round_trips: RoundTrips::default(),
            leader: None,
            resigned: Ballot::ZERO,
            heartbeat_sent_at: now,
            heartbeat_at: now,
            campaign_at,
            retired_until: Time(0),
            look_again_at: now,
            gone: ReplicaSet::EMPTY,
            asked_in_vain_at: Default::default(),
            attempts: 0,
            has_given_way: false,
            last_role: None,
            random,
        }
    }

    pub fn on_heartbeat(&mut self, now: Time, from: ReplicaId, heartbeat: Heartbeat) {
        self.gone.remove(from);
        let is_leaderless = heartbeat.role == HeartbeatRole::Leaderless;
        let last = &mut self.heard[usize::from(from.0)];
        let stalled = last
            .as_ref()
            .filter(|last| disks::Progress::of(&last.heartbeat).stands_still(&heartbeat));
        let disk_worked_at = stalled.map_or(now, |last| last.disk_worked_at);
        let before = last.replace(LastHeartbeat {
            silence: Silence::since(now),
            heartbeat,
            disk_worked_at,
        });
        if is_leaderless && before.is_some_and(|before| knows_leader(before.heartbeat.role)) {
            // Its veto may have been the last one.
            self.look_again_at = now;
        }
    }

    /// Whether this process has ever heard a heartbeat from this peer. Only voting replicas get that far; others are
    /// only asked whether they are known.
    pub fn has_heard(&self, peer: ReplicaId) -> bool {
        self.heard[usize::from(peer.0)].is_some()
    }

    /// Whether a heartbeat of this peer that came now would be half an election timeout after the one before.
    pub fn is_late(&self, now: Time, peer: ReplicaId, config: &Config) -> bool {
        let last = self.heard[usize::from(peer.0)].as_ref();
        last.is_some_and(|last| last.silence.ns(now) >= config.timers.election_timeout_ns / 2)
    }

    /// The ballot at which this peer has led according to its last heartbeat.
    pub fn led_at(&self, peer: ReplicaId) -> Option<Ballot> {
        let last = &self.heard[usize::from(peer.0)].as_ref()?.heartbeat;
        (last.role == HeartbeatRole::Leader).then_some(last.ballot)
    }

    /// This replica was suspended for a while. Replicas it heard shortly before need not have been silent in the
    /// meantime.
    pub fn on_pause(&mut self, gap_ns: u64) {
        for heard in self.heard.iter_mut().flatten() {
            heard.disk_worked_at = heard.disk_worked_at.plus(heard.silence.excuse(gap_ns));
        }
        if let Some((_, silence)) = &mut self.leader {
            // Never due while the leader is alive; otherwise the replica would keep waking up for nothing.
            self.campaign_at = self.campaign_at.plus(silence.excuse(gap_ns));
        }
    }

    /// A promise is more recent than the sender's last heartbeat.
    pub fn observe_promise(&mut self, from: ReplicaId, commit_index: Slot, trim_floor: Slot) {
        if let Some(heard) = &mut self.heard[usize::from(from.0)] {
            let known = &mut heard.heartbeat;
            known.commit_index = known.commit_index.max(commit_index);
            known.trim_floor = known.trim_floor.max(trim_floor);
        }
    }

    /// Whether the process of this peer is said to have ended, and it has not been heard since.
    pub fn is_gone(&self, peer: ReplicaId) -> bool {
        self.gone.contains(peer)
    }

    /// How long `peer` may be silent before its leadership, or the leader that it reports, no longer counts.
    fn patience_with_ns(&self, peer: ReplicaId, config: &Config) -> u64 {
        if self.gone.contains(peer) {
            self.round_trips.silence_ns(peer, config)
        } else {
            self.round_trips.timeout_ns(peer, config)
        }
    }

    /// The leader of `ballot` has shown that it is alive.
    pub fn on_leader(&mut self, now: Time, ballot: Ballot, config: &Config) {
        if ballot == self.resigned {
            return;
        }
        self.gone.remove(ballot.replica);
        self.leader = Some((ballot, Silence::since(now)));
        self.has_given_way = false;
        (self.attempts, self.retired_until) = (0, Time(0));
        let jitter = self.random.below(config.timers.election_jitter_ns);
        let timeout_ns = self.round_trips.timeout_ns(ballot.replica, config);
        self.campaign_at = now.plus(timeout_ns).plus(jitter);
    }

    /// Forgets the leader and waits for a random time before the next candidacy, longer after each failed one.
    pub fn back_off(&mut self, now: Time, config: &Config) {
        self.leader = None;
        let doublings = self.attempts.min(BACKOFF_DOUBLINGS_MAX);
        let range = config.timers.election_jitter_ns << doublings;
        self.campaign_at = now.plus(self.random.below(range));
    }

    /// Gives a candidate that was just promised a ballot time to become leader.
    pub fn defer_campaign(&mut self, now: Time, config: &Config) {
        let jitter = self.random.below(config.timers.election_jitter_ns);
        let timeout_ns = self.round_trips.longest_timeout_ns(config);
        let until = now.plus(timeout_ns).plus(jitter);
        self.campaign_at = self.campaign_at.max(until);
    }

    /// After an unsuccessful leadership, the other replicas get enough time to notice, to elect another leader, and to
    /// give up on that one as well if it also makes no progress. Otherwise two such leaders could alternate forever.
    pub fn retire(&mut self, now: Time, config: &Config) {
        let next_one_ns = 2 * self.round_trips.progress_ns(config);
        let until = now.plus(config.timers.election_timeout_ns.max(next_one_ns));
        self.retired_until = until;
        self.defer_campaign(until, config);
    }

    /// A replica that may not be a candidate checks again later, instead of waking up for nothing.
    pub fn defer_campaign_if_due(&mut self, now: Time, config: &Config) {
        if now >= self.campaign_at {
            self.campaign_at = now.plus(config.timers.election_timeout_ns);
        }
    }

    pub fn campaign_begun(&mut self) {
        self.leader = None;
        self.attempts += 1;
    }

    /// This replica leads and gets values chosen, so its earlier failures say nothing about its next candidacy.
    pub fn succeeded(&mut self) {
        self.attempts = 0;
    }

    /// How long a candidate waits for promises. This grows after each failure, since a fixed limit would never elect
    /// anyone if the disks of the others were slower than that.
    pub fn patience_ns(&self, config: &Config) -> u64 {
        let doublings = self.attempts.saturating_sub(1).min(PATIENCE_DOUBLINGS_MAX);
        self.round_trips.longest_timeout_ns(config) << doublings
    }

    /// The ballot of the leader, if it was heard within an election timeout, or just now if its process is said to have
    /// ended.
    pub fn live_leader(&self, now: Time, config: &Config) -> Option<Ballot> {
        let (ballot, silence) = self.leader?;
        let patience_ns = self.patience_with_ns(ballot.replica, config);
        (silence.ns(now) < patience_ns).then_some(ballot)
    }

    /// The replicas heard within an election timeout, including this one.
    pub fn heard_from(&self, now: Time, config: &Config) -> ReplicaSet {
        let mut hears = ReplicaSet::one(config.replica);
        for (replica, _) in self.fresh(now, config) {
            hears.insert(replica);
        }
        hears
    }

    fn fresh<'a>(
        &'a self,
        now: Time,
        config: &'a Config,
    ) -> impl Iterator<Item = (ReplicaId, &'a Heartbeat)> + 'a {
        let timeout_ns = |peer| self.round_trips.timeout_ns(peer, config);
        self.heard_within(now, config, timeout_ns)
    }

    /// The replicas heard within an election timeout, or just now if their processes are said to have ended.
    pub(super) fn present<'a>(
        &'a self,
        now: Time,
        config: &'a Config,
    ) -> impl Iterator<Item = (ReplicaId, &'a Heartbeat)> + 'a {
        self.heard_within(now, config, |peer| self.patience_with_ns(peer, config))
    }

    fn heard_within<'a>(
        &'a self,
        now: Time,
        config: &'a Config,
        patience_ns: impl Fn(ReplicaId) -> u64 + 'a,
    ) -> impl Iterator<Item = (ReplicaId, &'a Heartbeat)> + 'a {
        ReplicaSet::first(REPLICAS_MAX)
            .without(config.replica)
            .iter()
            .filter_map(move |replica| {
                let heard = self.heard[usize::from(replica.0)].as_ref()?;
                (heard.silence.ns(now) < patience_ns(replica))
                    .then_some((replica, &heard.heartbeat))
            })
    }

    /// How many of these peers follow closely and have disks that are almost idle.
    pub fn count_keeping_up(
        &self,
        now: Time,
        config: &Config,
        of: ReplicaSet,
        expected: impl Fn(ReplicaId) -> Slot,
    ) -> usize {
        self.fresh(now, config)
            .filter(|(replica, heartbeat)| {
                of.contains(*replica)
                    && heartbeat.role == HeartbeatRole::Follower
                    && keeps_up(heartbeat, config, expected(*replica))
            })
            .count()
    }

    /// Whether this replica hears a quorum that also hears it, so that links are tested in both directions.
    pub fn quorum_connected(&self, now: Time, config: &Config) -> bool {
        self.count_connected(now, config, config.voters) >= config.quorums.connected()
    }

    /// How many of these replicas are connected in both directions, where this one counts as well.
    pub fn count_connected(&self, now: Time, config: &Config, of: ReplicaSet) -> usize {
        let both_ways = self.fresh(now, config).filter(|(replica, heartbeat)| {
            of.contains(*replica) && heartbeat.heard_from.contains(config.replica)
        });
        both_ways.count() + usize::from(of.contains(config.replica))
    }

    /// Whether peers have told of higher ballots, and those that are left can't accept a value at this one.
    pub fn is_outvoted(&self, now: Time, config: &Config, ballot: Ballot) -> bool {
        let fresh = self.fresh(now, config);
        let higher = fresh.filter(|(_, heartbeat)| heartbeat.ballot > ballot);
        let left = higher.fold(config.voters, |left, (peer, _)| left.without(peer));
        left != config.voters
            && self.count_connected(now, config, left) < config.quorums.accept.into()
    }

    /// Whether some peer hears a voter to which this replica is not connected.
    pub fn others_hear_more(&self, now: Time, config: &Config) -> bool {
        self.fresh(now, config).any(|(_, heartbeat)| {
            let heard = heartbeat.heard_from.iter();
            let voters: ReplicaSet = heard.filter(|id| config.voters.contains(*id)).collect();
            self.count_connected(now, config, voters) < voters.len()
        })
    }

    /// Whether to become a candidate now. If it is time but there is a reason not to, the next check is at most one
    /// heartbeat later.
    pub fn should_campaign(&mut self, now: Time, config: &Config, candidacy: Candidacy) -> bool {
        if now < self.campaign_at.max(self.look_again_at) || self.live_leader(now, config).is_some()
        {
            return false;
        }
        if candidacy.disk_stalled
            || !self.quorum_connected(now, config)
            || self.vetoed(now, config, candidacy.promised)
        {
            self.look_again_at = self.next_look(now, config);
            return false;
        }
        if self.attempts == 0 && self.far_behind(now, config, candidacy) {
            // Others could lead sooner, because this replica would have to fetch values first. It still becomes a
            // candidate if nobody else does.
            self.attempts = 1;
            self.campaign_at = now.plus(self.round_trips.longest_timeout_ns(config));
            return false;
        }
        self.give_way(now, config, candidacy);
        now >= self.campaign_at
    }

    /// Whether a heartbeat is due, because of the time or because the role has changed.
    pub fn heartbeat_due(&self, now: Time, role: HeartbeatRole, config: &Config) -> bool {
        now >= self.next_heartbeat_at(config) || self.last_role != Some(role)
    }

    fn next_heartbeat_at(&self, config: &Config) -> Time {
        match (self.leader, self.last_role) {
            (Some((ballot, silence)), Some(HeartbeatRole::Follower)) => {
                let interval_ns = config.timers.heartbeat_ns / QUESTIONS_PER_HEARTBEAT;
                let question_at = self.heartbeat_sent_at.plus(interval_ns);
                let usual_ns = self.round_trips.silence_ns(ballot.replica, config);
                let missed_at = silence.began_at().plus(usual_ns);
                self.heartbeat_at.min(question_at.max(missed_at))
            }
            _ => self.heartbeat_at,
        }
    }

    pub fn heartbeat_sent_at(&self) -> Time {
        self.heartbeat_sent_at
    }

    /// The others need to know something that should not wait for the next heartbeat.
    pub fn hasten_heartbeat(&mut self, now: Time) {
        self.heartbeat_at = now;
    }

    pub fn heartbeat_sent(&mut self, now: Time, role: HeartbeatRole, config: &Config) {
        self.heartbeat_sent_at = now;
        self.heartbeat_at = now.plus(config.timers.heartbeat_ns);
        self.last_role = Some(role);
    }

    /// When the next event here is due. A leader or candidate does not wait for a candidacy.
    pub fn deadline(&self, config: &Config, follows: bool) -> Time {
        if !follows {
            return self.heartbeat_at;
        }
        let campaign_at = self.campaign_at.max(self.look_again_at);
        let next = match self.leader {
            Some((ballot, silence)) => {
                // The others are told at once that this replica has lost its leader.
                let patience_ns = self.patience_with_ns(ballot.replica, config);
                let lost_at = silence.began_at().plus(patience_ns);
                match self.last_role {
                    Some(HeartbeatRole::Follower) => lost_at,
                    _ => campaign_at.max(lost_at),
                }
            }
            None => campaign_at,
        };
        self.next_heartbeat_at(config).min(next)
    }
}

/// Whether a replica leads or hears a leader, and thus has a veto against candidates.
fn knows_leader(role: HeartbeatRole) -> bool {
    match role {
        HeartbeatRole::Leader | HeartbeatRole::Follower => true,
        HeartbeatRole::Candidate
        | HeartbeatRole::Elected
        | HeartbeatRole::Leaderless
        | HeartbeatRole::Readmitting { .. }
        | HeartbeatRole::Newcomer => false,
    }
}

/// Whether a replica with this commit index lacks more of what an `other` one has than a leader can have open.
pub fn is_far_behind(commit_index: Slot, other: Slot, config: &Config) -> bool {
    other.0.saturating_sub(commit_index.0) > config.limits.window_slots_max
}

/// Whether a replica is about as far as `expected`, and its disk is almost idle.
pub(super) fn keeps_up(heartbeat: &Heartbeat, config: &Config, expected: Slot) -> bool {
    let owed_max = config.limits.unsynced_bytes_max as u64 / KEEPING_UP_SHARE;
    let lag_max = 2 * config.limits.window_slots_max;
    u64::from(heartbeat.unsynced_bytes) <= owed_max && heartbeat.received.0 + lag_max >= expected.0
}

#[cfg(test)]
mod tests;
