//! One replica: the roles combined. Inputs go in and plain data comes out, without IO, clock or randomness.

mod cache;
mod catch_up;
mod confirmations;
mod counters;
mod follower;
mod handover;
mod held;
mod input;
mod lag;
mod leader;
mod lease;
mod newcomer;
mod read_index;
mod readmission;
mod references;
mod relay;
mod repair;
mod replay;
mod retransmission;
mod snapshots;
mod succession;
mod throttle;
mod voters;

use std::collections::VecDeque;

use crate::batch::Batcher;
use crate::config::Config;
use crate::ids::{Ballot, Incarnation, Lsn, REPLICAS_MAX, ReplicaId, ReplicaSet, Slot, Time};
use crate::message::{Holdings, Message};
use crate::output::{LeaderEnd, Leadership, Output};
use crate::paxos::acceptor::Acceptor;
use crate::paxos::cache::PeerCommitIndexes;
use crate::paxos::candidate::Candidate;
use crate::paxos::download::Download;
use crate::paxos::election::Election;
use crate::paxos::fetches::Fetches;
use crate::paxos::leader::Leader;
use crate::paxos::learner::Learner;
use crate::paxos::lease::Leases;
use crate::paxos::newcomer::Newcomer;
use crate::paxos::nonvoters::NonVoters;
use crate::paxos::offers::Offers;
use crate::paxos::optional_downloads::OptionalDownloads;
use crate::paxos::persist::Persist;
use crate::paxos::preference::Preference;
use crate::paxos::read_index::ReadQuestions;
use crate::paxos::relay::Relaying;
use crate::paxos::repair::Repair;
use crate::paxos::retention::Retention;
use crate::paxos::slots::Slots;
use crate::paxos::tenure::Tenure;
use crate::paxos::validation::{Validator, Violations};
use crate::quorum::Quorums;
use crate::seams::RoundTrip;

use counters::Counters;
use succession::Succession;

pub use input::Input;
pub use replay::Replay;
pub use voters::VoterRefusal;

/// The protocol of one replica, without the state machine. Call [`Replica::step`] for each event, then
/// [`Replica::flush`] once.
#[derive(Clone, Debug)]
pub struct Replica {
    config: Config,
    /// The quorum sizes with which the cluster was founded.
    founding: Quorums,
    /// Replicas that are heard and do not vote.
    nonvoters: NonVoters,
    /// Present while records are missing that this replica might have to report.
    repair: Option<Repair>,
    /// Present until it is settled whether an empty disk is new.
    newcomer: Option<Newcomer>,
    role: Role,
    acceptor: Acceptor,
    /// What the last candidate has said that it holds.
    holdings: Option<Holdings>,
    relaying: Option<Relaying>,
    slots: Slots,
    peer_commit_indexes: PeerCommitIndexes,
    learner: Learner,
    fetches: Fetches,
    election: Election,
    persist: Persist,
    tenure: Tenure,
    preference: Preference,
    retention: Retention,
    offers: Offers,
    optional_downloads: OptionalDownloads,
    /// The snapshot being downloaded, if this replica was far behind the others.
    download: Option<Download>,
    batcher: Batcher,
    read_questions: ReadQuestions,
    leases: Leases,
    /// The highest round in any ballot seen. The next candidacy uses a higher one.
    round_seen: u64,
    /// The current leadership as far as known, and the one last announced to clients.
    leadership: Leadership,
    announced: Leadership,
    succession: Succession,
    /// Messages from this replica to itself, delivered before the step ends. The leader's own acceptor is treated like
    /// any other.
    to_self: VecDeque<Message>,
    violations: Violations,
    counters: Counters,
}

/// The role of this replica as a proposer. A follower has no leader state.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a replica has one role")]
enum Role {
    Follower,
    Candidate(Candidate),
    Leader(Leader),
}

impl Replica {
    /// Handles one input. This never fails: invalid messages are counted and ignored.
    pub fn step(&mut self, now: Time, input: Input, out: &mut Output) {
        match input {
            Input::Entry(entry) => {
                assert!(
                    self.serves(),
                    "an entry was admitted by a replica that does not lead"
                );
                let is_deferred = self.batcher.push(&entry);
                self.counters.requests_deferred += u64::from(is_deferred);
            }
            Input::Change(change) => self.begin_change(now, change, out),
            Input::Query => self.on_query(),
            Input::QueryOfFollower => self.read_questions.want(),
            Input::WantHeld => self.on_want_held(now),
            Input::Message { from, message } => {
                if ReplicaSet::first(REPLICAS_MAX)
                    .without(self.config.replica)
                    .contains(from)
                {
                    let admission = Validator::new(&self.config, self.round_seen);
                    match admission.admit(from, &message) {
                        Ok(()) => self.on_message(now, from, message, out),
                        Err(refusal) => self.violations.count(refusal),
                    }
                }
            }
            Input::Durable(lsn) => self.on_durable(now, lsn, out),
            Input::ReadBack { from, values } => self.on_read_back(now, from, values, out),
            Input::NothingToRead { to, from } => self.offer_snapshot(now, to, from, out),
            Input::WantSnapshot => self.retention.want(self.slots.commit_index()),
            Input::SnapshotBegun => self.on_snapshot_begun(),
            Input::SnapshotDurable(snapshot) => self.on_snapshot_durable(snapshot, out),
            Input::SnapshotFailed => self.on_snapshot_failed(),
            Input::SnapshotUnreadable(slot) => self.retention.mark_unreadable(slot),
            Input::StoreHasRoom(has_room) => self.pace_download(now, has_room, out),
            Input::SnapshotInstalled { snapshot, members } => {
                self.on_installed(now, snapshot, *members, out);
            }
            Input::DownloadFailed => self.on_download_failed(now, out),
            Input::HandOver(to) => self.begin_handover(now, to),
            Input::PeerGone(peer) => self.on_peer_gone(now, peer, out),
            Input::LinkReady(peer) => self.on_link_ready(now, peer, out),
            Input::RoundTrip { peer, round_trip } => self.on_round_trip(now, peer, round_trip),
            Input::Replied { bytes } => self.on_replied(bytes),
            Input::Interface { bytes } => self.on_interface(bytes),
            Input::Unsent { peer, bytes } => self.on_unsent(peer, bytes),
            Input::Paused { gap_ns } => self.on_pause(now, gap_ns),
            Input::Deadline => self.on_deadline(now, out),
        }
        self.deliver_to_self(now, out);
    }

    /// Messages from peers may still be waiting in the sockets, so neither their silence nor a lack of progress means
    /// anything.
    fn on_pause(&mut self, now: Time, gap_ns: u64) {
        self.counters.own_stalls += 1;
        self.election.on_pause(gap_ns);
        self.persist.on_pause(gap_ns);
        self.nonvoters.on_pause(gap_ns);
        self.retention.on_pause(gap_ns);
        self.tenure.on_pause(gap_ns);
        if let Some(download) = &mut self.download {
            download.on_pause(gap_ns);
        }
        if let Role::Candidate(candidate) = &mut self.role {
            candidate.wait.excuse(gap_ns);
            self.learner.on_pause(gap_ns);
        } else if let Role::Leader(leader) = &mut self.role {
            leader.on_pause(gap_ns);
            // Its disk may have been suspended with it.
            let excused_until = now.plus(self.config.timers.election_timeout_ns);
            leader.excused_until = leader.excused_until.max(excused_until);
        }
    }

    fn on_round_trip(&mut self, now: Time, peer: ReplicaId, round_trip: RoundTrip) {
        self.election.round_trips.set(peer, round_trip);
        if let Role::Leader(leader) = &mut self.role {
            leader.follow_round_trips(now, &self.election.round_trips, &self.config);
        }
    }

    fn on_peer_gone(&mut self, now: Time, peer: ReplicaId, out: &mut Output) {
        self.nonvoters.forget(peer);
        if self.config.prefers(peer) {
            self.preference.forget_attempts();
        }
        // A replica that is behind may fetch from a voter that it does not know as one yet.
        if self.config.voters.contains(peer) || self.election.has_heard(peer) {
            let promised = self.acceptor.promised();
            let is_news = self.election.on_gone(now, peer, promised, &self.config);
            self.counters.peers_gone += u64::from(is_news);
            if is_news {
                self.fetch_again(now, peer, out);
            }
            if self.hands_over_to() == Some(peer) {
                self.abandon_handover();
            }
        }
    }

    /// Ends a turn, after all its inputs: proposes what has gathered, as far as the window allows, and sends lagging
    /// peers what they lack. Batches result from turns.
    pub fn flush(&mut self, now: Time, out: &mut Output) {
        self.end_wait_for_leases(now, out);
        self.propose_recovered(now, out);
        self.settle_lease_terms(now, out);
        self.propose_change(now, out);
        self.readmit_waiting(now, out);
        self.tell_held(out);
        self.propose_batches(now, out);
        self.settle_voters(now, out);
        self.serve_lagging(now, out);
        self.report_missing(out);
        self.settle_held(out);
        self.ask_for_read_index(now, out);
        self.ask_for_confirmation(now, out);
        self.continue_handover(now, out);
        self.deliver_to_self(now, out);
        self.slots.note_durable(self.persist.durable());
        self.settle_newcomer(now, out);
        self.begin_voting(now, out);
        self.send_heartbeat(now, out);
        self.announce_leader(out);
        self.retain(now, out);
        self.relay(out);
        out.snapshot_due = self.snapshot_due();
        self.evict(now);
        self.check();
    }

    /// When to step with [`Input::Deadline`] at the latest. A replica has no timers of its own.
    pub fn deadline(&self) -> Time {
        let timers = &self.config.timers;
        let follows = matches!(self.role, Role::Follower);
        let mut deadline = self.election.deadline(&self.config, follows);
        let mut or = |other: Option<Time>| {
            if let Some(other) = other {
                deadline = deadline.min(other);
            }
        };
        or(self.read_questions.pace.deadline());
        match &self.role {
            Role::Follower => or(self.catch_up_deadline()),
            Role::Candidate(candidate) => or(Some(candidate.deadline(timers))),
            Role::Leader(leader) => {
                or(leader.backlog_deadline(self.slots.commit_index(), &self.config));
                or(leader.gathering.deadline());
                or(leader.linger.deadline());
                or(leader.throttle.deadline());
                or(leader.confirmations.pace.deadline());
                or(self.persist.stall_at(timers.disk_stall_ns));
                or(self.leases.others_until());
            }
        }
        deadline
    }

    /// Whether this replica leads and has applied everything that earlier leaders may have chosen, so that it can
    /// serve clients. While it hands over, it does not.
    pub fn serves(&self) -> bool {
        match &self.role {
            Role::Leader(leader) => {
                leader.handover.is_none() && leader.established(self.slots.commit_index())
            }
            Role::Follower | Role::Candidate(_) => false,
        }
    }

    /// Whether the intake has memory for an entry of `bytes` bytes.
    pub fn has_room_for(&self, bytes: usize) -> bool {
        self.batcher.bytes() + bytes <= self.config.limits.intake_bytes_max
    }

    /// How many bytes of requests should wait now. On a slow path that can be less than a single one has.
    pub fn intake_limit(&self) -> usize {
        match &self.role {
            Role::Leader(leader) => leader.intake_bytes(&self.config),
            Role::Follower | Role::Candidate(_) => self.config.limits.intake_bytes_max,
        }
    }

    /// Bytes admitted but not yet proposed.
    pub fn intake_bytes(&self) -> usize {
        self.batcher.bytes()
    }

    /// The configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Every slot up to this one is chosen and held here.
    pub fn commit_index(&self) -> Slot {
        self.slots.commit_index()
    }

    /// The highest commit index that a peer is known to have. While its own is lower, this replica is behind.
    pub fn known_commit_index(&self) -> Slot {
        self.learner.known()
    }

    /// The highest ballot promised.
    pub fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }

    /// The leader that this replica follows, if it knows one.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.leadership.leader
    }

    /// The incarnation of this replica's disk, which a restart needs to know in addition to the records.
    pub fn incarnation(&self) -> Incarnation {
        self.acceptor.incarnation()
    }

    /// This replica's WAL no longer contains slots below this one.
    pub fn trim_floor(&self) -> Slot {
        self.acceptor.trim_floor()
    }

    /// The last record appended to the WAL.
    pub fn appended(&self) -> Lsn {
        self.persist.appended()
    }

    /// The last durable record.
    pub fn durable(&self) -> Lsn {
        self.persist.durable()
    }

    /// Slots that this replica proposed as leader and that are not chosen yet.
    pub fn in_flight_slots(&self) -> u64 {
        match &self.role {
            Role::Leader(leader) => leader.in_flight_slots(),
            Role::Follower | Role::Candidate(_) => 0,
        }
    }

    /// Whether this replica is the leader, although it may not serve clients yet, or not any more.
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// How long a quorum may take to answer: an election timeout, or more if some paths are long.
    pub fn timeout_ns(&self) -> u64 {
        self.election.round_trips.longest_timeout_ns(&self.config)
    }

    fn voting_peers(&self) -> ReplicaSet {
        self.config.voters.without(self.config.replica)
    }

    fn on_message(&mut self, now: Time, from: ReplicaId, message: Message, out: &mut Output) {
        match message {
            Message::Prepare(prepare) => self.on_prepare(now, from, prepare, out),
            Message::Promise(promise) => self.on_promise(now, from, promise, out),
            Message::Reject(reject) => self.on_reject(now, reject),
            Message::Accept(accept) => self.on_accept(now, from, accept, out),
            Message::Relay(relay) => self.on_relay(now, relay, out),
            Message::Relayed(accept) => self.on_relayed(now, from, accept, out),
            Message::Accepted(accepted) => self.on_accepted(now, from, accepted, out),
            Message::Heartbeat(heartbeat) => self.on_heartbeat(now, from, heartbeat, out),
            Message::Known(known) => self.on_known(from, known),
            Message::Fetch(fetch) => self.on_fetch(now, from, fetch, out),
            Message::Chosen(chosen) => self.on_chosen(now, from, chosen, out),
            Message::FetchSnapshot(fetch) => self.on_fetch_snapshot(now, from, &fetch, out),
            Message::SnapshotPart(part) => self.on_snapshot_part(now, from, part, out),
            Message::StateHash(hash) => out.hashes.push((from, hash)),
            Message::Confirm(confirmation) => self.on_confirm(now, from, confirmation, out),
            Message::Confirmed(confirmed) => self.on_confirmed(from, confirmed, out),
            Message::TakeOver(take_over) => self.on_take_over(now, take_over, out),
            Message::ReadQuestion(question) => self.on_read_question(now, from, question),
            Message::ReadIndex(read_index) => self.on_read_index(now, read_index, out),
            Message::AskHeld(ballot) => self.on_ask_held(from, ballot, out),
            Message::Held(held) => self.on_held(from, held),
            Message::Missing(missing) => self.on_missing(now, from, missing),
            Message::Holdings(holdings) => self.on_holdings(now, holdings, out),
            Message::AcceptByReference(it) => self.on_accept_by_reference(now, from, it, out),
        }
    }

    fn deliver_to_self(&mut self, now: Time, out: &mut Output) {
        while let Some(message) = self.to_self.pop_front() {
            self.on_message(now, self.config.replica, message, out);
        }
    }

    fn send(&mut self, to: ReplicaId, message: Message, out: &mut Output) {
        if to == self.config.replica {
            self.to_self.push_back(message);
        } else {
            out.send(to, message);
        }
    }

    fn on_durable(&mut self, now: Time, lsn: Lsn, out: &mut Output) {
        if self.persist.advance(now, lsn) {
            self.release(now, out);
            self.fetch_after_disk(now, out);
        }
    }

    /// Sends every reply whose record is durable.
    fn release(&mut self, now: Time, out: &mut Output) {
        for (to, mut message) in self.acceptor.release(self.persist.durable(), &self.slots) {
            if let Message::Promise(promise) = &mut message {
                let hold_ns = self.slots.members().lease_hold_ns();
                promise.granted = self.leases.granted(now, hold_ns);
                self.omit_values(promise);
                self.acceptor.note_promise_sent(now, promise);
            }
            self.send(to, message, out);
        }
    }

    fn on_deadline(&mut self, now: Time, out: &mut Output) {
        match &mut self.role {
            Role::Follower => {
                self.catch_up(now, self.config.timers.retransmit_ns, out);
                self.campaign_if_due(now, out);
            }
            Role::Candidate(_) => self.on_candidate_deadline(now, out),
            Role::Leader(leader) => {
                leader.slot_rate.observe(now, self.slots.commit_index());
                let established = leader.established(self.slots.commit_index());
                let waiting_ns = if established {
                    leader.stuck_ns(now)
                } else {
                    let others_until = self.leases.others_until().unwrap_or_default();
                    now.since(leader.progress_at().max(others_until))
                };
                let has_slow_links = leader.review_links(now, &self.config);
                self.on_leader_deadline(now, established, waiting_ns);
                self.review_leadership(now, has_slow_links);
            }
        }
    }

    /// Gives up leadership or candidacy.
    fn step_down(&mut self, now: Time, why: LeaderEnd) {
        if let Role::Leader(leader) = &self.role {
            // Its promise passes this on, so that a successor need not fetch what it holds.
            let chosen = self.slots.commit_index();
            (self.learner).observe_leader_commit(now, leader.ballot, chosen, chosen);
            self.counters.step_downs += 1;
            self.note_own_end(why);
        }
        self.role = Role::Follower;
        // Requests that were not proposed are discarded. Their clients resend them to the next leader.
        self.batcher.clear();
        self.tenure.kept_up();
        self.election.back_off(now, &self.config);
    }

    fn see_ballot(&mut self, ballot: Ballot) {
        self.round_seen = self.round_seen.max(ballot.round);
    }

    fn check(&self) {
        let commit_index = self.slots.commit_index();
        self.acceptor.check();
        assert!(
            self.acceptor.trim_floor() <= commit_index.next() || self.repair.is_some(),
            "trimmed to {} beyond the commit index {commit_index}",
            self.acceptor.trim_floor()
        );
        assert!(
            commit_index <= self.slots.last(),
            "chosen to {commit_index} beyond the last slot"
        );
        if let Role::Leader(leader) = &self.role {
            leader.check(commit_index);
        }
    }
}
