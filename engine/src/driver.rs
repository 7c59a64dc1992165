//! The event loop of one replica, generic over disk, network and application. Production, simulator and benchmarks all
//! run this code.

mod announcement;
mod divergence;
mod elected;
mod held;
mod links;
mod members;
mod queries;
mod report;
mod sessions;
mod snapshots;
mod stages;
mod transfer;
mod wal_reads;

use std::collections::{HashMap, VecDeque};

use crate::admission::{Admission, RequestVerdict};
use crate::divergence::Comparison;
use crate::entry::Entry;
use crate::ids::{ClientId, CommandNumber, ReplicaId, SessionId, Time, earliest};
use crate::message::StateHash;
use crate::metrics::Metric;
use crate::output::{Output, ReadForPeer};
use crate::queries::QueryQueue;
use crate::replica::{Input, Replica};
use crate::seams::{Arrival, Network, SnapshotStore, StateMachine, Wal, WalError, WalRead};
use crate::sessions::ApplyOutcome;
use crate::snapshot::NoSnapshots;
use crate::state::State;
use crate::status::StatusQueue;
use crate::wire::client::{ClientMessage, Reason, Refused, Request, ServerMessage};
use crate::wire::peer;
use crate::work::{Stage, Work};

use announcement::Announced;
use elected::Elected;
use held::HeldNotices;
use snapshots::Snapshots;
use stages::Stages;

pub use self::divergence::DriverError;

/// Retry delay, in microseconds, for a client whose session cannot be opened now.
const OPEN_RETRY_US: u32 = 100_000;

/// A client is disconnected after this many malformed frames, and its remaining frames are ignored.
pub const CLIENT_MALFORMED_MAX: u32 = 16;

/// One replica of the cluster: the protocol and the replicated state, with the disk and network they use.
///
/// [`Recovery::start`](crate::recovery::Recovery::start) creates it; then [`Driver::turn`] does all the work.
pub struct Driver<W, N, M, S = NoSnapshots> {
    replica: Replica,
    state: State<M>,
    admission: Admission,
    queries: QueryQueue,
    elected: Elected,
    held: HeldNotices,
    wal: W,
    network: N,
    snapshots: Snapshots<S, M>,
    out: Output,
    /// The replicas for which the WAL is reading, in the order of the reads.
    reading: VecDeque<ReplicaId>,
    /// Reads for peers that it has no room for yet.
    to_read: VecDeque<ReadForPeer>,
    /// A read for this replica itself, which the WAL has not accepted yet. There is at most one.
    to_read_back: Option<ReadForPeer>,
    /// The result of such a read, to be handled in the next turn.
    read_back: Option<WalRead>,
    /// Whether this replica served clients at the end of the last turn. A leader elected during a turn starts to serve
    /// in the next one, when everything it recovered has been applied.
    serving: bool,
    /// When the last turn began.
    turned_at: Option<Time>,
    /// When to ask the network about its links again.
    links_at: Time,
    status: StatusQueue,
    comparison: Comparison,
    announced: Announced,
    stages: Stages,
    /// State hashes taken in this turn.
    noted: Vec<StateHash>,
    /// The number of malformed frames from each connected client.
    malformed: HashMap<ClientId, u32>,
    counters: Counters,
    /// The work done before this turn.
    before: Work,
    /// Metrics of the surrounding process, to be included in reports.
    noted_outside: Vec<(&'static Metric, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Counters {
    turns: u64,
    messages: u64,
    applied_bytes: u64,
    frames_malformed: u64,
    clients_expelled: u64,
    reads_dropped: u64,
}

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// A driver for a replica recovered from its WAL; see [`crate::recovery::Recovery`].
    pub fn new(
        replica: Replica,
        state: State<M>,
        wal: W,
        network: N,
        snapshots: S,
    ) -> Driver<W, N, M, S> {
        assert_eq!(
            state.applied(),
            replica.commit_index(),
            "recovery applies everything that it finds chosen"
        );
        let pending = replica.config().wal_pending_bytes_max();
        assert!(
            wal.pending_bytes_max() >= pending,
            "the WAL lets {} bytes wait, the limits of the replica allow {pending}",
            wal.pending_bytes_max()
        );
        let comparison = Comparison::new(replica.config());
        let announced = Announced::new(replica.config().voters);
        Driver {
            replica,
            state,
            admission: Admission::default(),
            queries: QueryQueue::default(),
            elected: Elected::default(),
            held: HeldNotices::default(),
            wal,
            network,
            snapshots: Snapshots::new(snapshots),
            out: Output::default(),
            reading: VecDeque::new(),
            to_read: VecDeque::new(),
            to_read_back: None,
            read_back: None,
            serving: false,
            turned_at: None,
            links_at: Time::default(),
            status: StatusQueue::default(),
            comparison,
            announced,
            stages: Stages::default(),
            noted: Vec::new(),
            malformed: HashMap::new(),
            counters: Counters::default(),
            before: Work::default(),
            noted_outside: Vec::new(),
        }
    }

    /// Runs one turn: takes in everything that has arrived, lets the core process it, and carries out the results. The
    /// loop needs no pacing: the more has gathered, the more one turn does.
    pub fn turn(&mut self, now: Time, arrivals: &mut Vec<Arrival>) -> Result<(), DriverError> {
        self.watched_turn(now, arrivals, |_| {})
    }

    /// Like [`Driver::turn`], but calls `ended` after each stage, so that the caller can time them.
    pub fn watched_turn(
        &mut self,
        now: Time,
        arrivals: &mut Vec<Arrival>,
        mut ended: impl FnMut(Stage),
    ) -> Result<(), DriverError> {
        self.counters.turns += 1;
        self.before = self.done();
        self.counters.messages += arrivals.len() as u64;
        self.note_sleep(now);
        self.look_at_links(now);
        self.take_from_store(now);
        ended(Stage::Store);
        // A leader that has slept through its own write counts it first, or the first follower to answer would not seem to be enough.
        self.take_durable(now)?;
        self.take_kept(now);
        for arrival in arrivals.drain(..) {
            self.take(now, arrival);
        }
        ended(Stage::Arrivals);
        if let Some(WalRead { from, values }) = self.read_back.take() {
            let input = Input::ReadBack { from, values };
            self.replica.step(now, input, &mut self.out);
        }
        if now >= self.replica.deadline() {
            self.replica.step(now, Input::Deadline, &mut self.out);
        }
        self.replica.flush(now, &mut self.out);
        ended(Stage::Core);
        self.replicate();
        ended(Stage::Replicate);
        self.persist();
        ended(Stage::Persist);
        self.note_leader(now);
        self.apply();
        self.compare(now)?;
        ended(Stage::Apply);
        self.announce();
        self.tell_held();
        self.answer_queries(now);
        self.replicate_first(self.out.messages.len());
        self.serve_reads(now)?;
        self.run_snapshots(now);
        self.report_status(now);
        self.out.clear();
        let waiting = self.replica.intake_bytes();
        self.admission.limit_intake(self.replica.intake_limit());
        self.admission.end_turn(now, waiting, &self.state.sessions);
        self.serving = self.replica.serves();
        self.stages.end_turn(now, &self.replica);
        ended(Stage::Serve);
        self.network.flush();
        self.check();
        ended(Stage::Flush);
        Ok(())
    }

    /// There is a turn at least once per heartbeat, so a gap of two heartbeats means that the process was suspended.
    fn note_sleep(&mut self, now: Time) {
        let gap_ns = self.turned_at.map_or(0, |at| now.since(at));
        if gap_ns > 2 * self.replica.config().timers.heartbeat_ns {
            let input = Input::Paused { gap_ns };
            self.replica.step(now, input, &mut self.out);
        }
        self.turned_at = Some(now);
    }

    /// The latest time at which to call [`Driver::turn`].
    pub fn deadline(&self) -> Time {
        if self.read_back.is_some() || self.queries.is_due() || self.can_take_kept() {
            return Time::default();
        }
        let postponed = self
            .turned_at
            .and_then(|at| self.queries.postponed_until(at));
        let others = earliest(&[self.snapshots.wake_at(), self.status.deadline(), postponed]);
        let replica = self.replica.deadline();
        others.map_or(replica, |other| other.min(replica))
    }

    /// Whether another turn is due as soon as the disk has completed something. Otherwise the next one takes that in,
    /// whenever it comes.
    pub fn awaits_disk(&self) -> bool {
        self.replica.awaits_disk()
            || self.wal.has_backlog()
            || self.to_read_back.is_some()
            || !self.reading.is_empty()
            || !self.to_read.is_empty()
            || self.snapshots.wake_at().is_some()
    }

    /// Whether the disk has completed something, or failed, since the last turn. If so, another turn is due.
    pub fn has_durable_news(&mut self) -> bool {
        self.wal
            .durable()
            .map_or(true, |durable| durable > self.replica.durable())
    }

    /// The protocol state, for instance who leads.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// The replicated state.
    pub fn state(&self) -> &State<M> {
        &self.state
    }

    /// The network.
    pub fn network(&self) -> &N {
        &self.network
    }

    /// The network, for use between turns.
    pub fn network_mut(&mut self) -> &mut N {
        &mut self.network
    }

    /// The WAL, to be set up before the first turn.
    pub fn wal_mut(&mut self) -> &mut W {
        &mut self.wal
    }

    /// Ends the loop and returns disk, network and snapshots, so that they can be closed.
    pub fn into_parts(self) -> (W, N, S) {
        (self.wal, self.network, self.snapshots.end(self.state))
    }

    fn take(&mut self, now: Time, arrival: Arrival) {
        match arrival {
            Arrival::Peer { from, frame } => match peer::decode(frame) {
                Ok(message) => {
                    let input = Input::Message { from, message };
                    self.replica.step(now, input, &mut self.out);
                }
                Err(_) => self.counters.frames_malformed += 1,
            },
            Arrival::PeerGone { peer } => {
                self.replica.step(now, Input::PeerGone(peer), &mut self.out);
            }
            Arrival::LinkReady { peer } => {
                self.announced.has_new_link = true;
                self.replica
                    .step(now, Input::LinkReady(peer), &mut self.out);
            }
            Arrival::ClientNamed { client, owner } => self.admission.name_client(client, owner),
            Arrival::Client { client, .. } if self.is_expelled(client) => {}
            Arrival::Client { client, frame } => match ClientMessage::decode(frame) {
                Ok(message) => self.take_or_keep(now, client, message),
                Err(_) => self.note_malformed(client),
            },
            Arrival::ClientGone { client } => {
                self.forget_kept(client);
                self.admission.client_gone(now, client);
                self.status.client_gone(client);
                self.queries.client_gone(client);
                self.malformed.remove(&client);
            }
        }
    }

    fn take_message(&mut self, now: Time, client: ClientId, message: ClientMessage) {
        match message {
            ClientMessage::Open { token } => self.open(now, client, token),
            ClientMessage::Request(request) => self.intake(now, client, request),
            ClientMessage::Attach { session, token } => self.attach(client, session, token),
            ClientMessage::Close { session } => self.close(now, client, session),
            ClientMessage::AskHeld { session, end } => {
                self.want_held(now, client, (session, end));
            }
            ClientMessage::Status => self.status.ask(client),
            ClientMessage::Transfer(transfer) => self.transfer(now, client, transfer),
            ClientMessage::Members(change) => self.change_members(now, client, change),
            ClientMessage::Snapshot => self.replica.step(now, Input::WantSnapshot, &mut self.out),
            ClientMessage::Queries(queries) => self.take_queries(now, client, queries),
        }
    }

    fn serves(&self) -> bool {
        self.serving && self.replica.serves()
    }

    // Profiles identify the stages of the command path by the names of these functions.
    #[inline(never)]
    fn intake(&mut self, now: Time, client: ClientId, request: Request) {
        let (session, first) = (request.session, request.first);
        if !self.serves() {
            self.admission.counters.refused_not_leader += 1;
            return self.refuse(client, session, first, Reason::NotLeader);
        }
        let has_room = self.replica.has_room_for(request.encoded_bytes());
        let limits = &self.replica.config().limits;
        let verdict = self
            .admission
            .admit(client, request, &self.state.sessions, has_room, limits);
        match verdict {
            RequestVerdict::Admit(request) => self.admit(now, Entry::Commands(request)),
            RequestVerdict::Repeat(frames) => self.reply_again(client, frames),
            RequestVerdict::Partly(frames, request) => {
                self.reply_again(client, frames);
                self.admit(now, Entry::Commands(request));
            }
            RequestVerdict::Refuse { expected, reason } => {
                self.refuse(client, session, expected, reason);
            }
        }
    }

    fn admit(&mut self, now: Time, entry: Entry) {
        self.stages.admitted(&entry);
        self.replica.step(now, Input::Entry(entry), &mut self.out);
    }

    fn refuse(
        &mut self,
        client: ClientId,
        session: SessionId,
        expected: CommandNumber,
        reason: Reason,
    ) {
        let refused = Refused {
            session,
            expected,
            reason,
        };
        self.network
            .reply(client, ServerMessage::Refused(refused).encode());
    }

    #[inline(never)]
    fn take_durable(&mut self, now: Time) -> Result<(), WalError> {
        let durable = self.wal.durable()?;
        if durable > self.replica.durable() {
            self.replica
                .step(now, Input::Durable(durable), &mut self.out);
        }
        Ok(())
    }

    #[inline(never)]
    fn persist(&mut self) {
        for (lsn, record) in &self.out.records {
            self.wal.append(*lsn, record);
        }
        self.wal.submit();
        for (_, record) in &self.out.records {
            self.state.check_early(record);
        }
    }

    /// Sends what precedes a backlog. The rest follows the replies to clients.
    #[inline(never)]
    fn replicate(&mut self) {
        let urgent = self.out.backlog_from.take();
        let urgent = urgent.unwrap_or(self.out.messages.len());
        if urgent > 0 {
            self.replicate_first(urgent);
            self.network.flush_peers();
        }
    }

    fn replicate_first(&mut self, count: usize) {
        for outgoing in self.out.messages.drain(..count) {
            let lane = peer::lane(&outgoing.message);
            let frame = peer::encode(&outgoing.message);
            for to in outgoing.to.iter() {
                self.network.send(to, lane, frame.clone());
            }
        }
    }

    #[inline(never)]
    fn apply(&mut self) {
        let hash_slots = self.replica.config().limits.state_hash_slots;
        let malformed = self.state.values_malformed;
        for (slot, value) in self.out.chosen.drain(..) {
            let (admission, network) = (&mut self.admission, &mut self.network);
            self.counters.applied_bytes += value.len() as u64;
            self.state.apply(slot, value, |entry, outcome| {
                reply(admission, network, entry, outcome);
            });
            if slot.0.is_multiple_of(hash_slots) {
                self.noted.push(self.state.hash());
            }
        }
        if self.state.values_malformed > malformed {
            // The entries admitted with it were not executed, so the clients' retries must be admitted again.
            self.admission.forget_admitted();
        }
    }

    fn report_status(&mut self, now: Time) {
        let waiting = self.status.take(now);
        if waiting.is_empty() {
            return;
        }
        let frame = ServerMessage::StatusReply(self.status()).encode();
        for client in waiting {
            self.network.reply(client, frame.clone());
        }
    }

    /// Asserts `trim ≤ applied = commit index ≤ proposed` and `durable ≤ appended`; the core checks its own part.
    fn check(&self) {
        assert_eq!(
            self.state.applied(),
            self.replica.commit_index(),
            "what is chosen here is applied in the same turn"
        );
        assert!(
            self.replica.durable() <= self.replica.appended(),
            "durable beyond appended"
        );
    }
}

/// Sends the outcome of an entry to the client waiting for it, if it is connected to this replica.
#[inline(never)]
fn reply<N: Network>(
    admission: &mut Admission,
    network: &mut N,
    entry: &Entry,
    outcome: ApplyOutcome,
) {
    if let Some((client, frame)) = admission.answer(entry, outcome) {
        network.reply(client, frame);
    }
}
