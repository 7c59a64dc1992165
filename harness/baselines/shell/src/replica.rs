//! One replica: a protocol between Synod's door, WAL, sessions and links.

mod report;

use std::collections::VecDeque;
use std::future::Future;

use synod_engine::admission::{Admission, CloseVerdict, OpenVerdict, RequestVerdict};
use synod_engine::batch::Batcher;
use synod_engine::config::{Config, Limits};
use synod_engine::entry::Entry;
use synod_engine::ids::{
    ClientId, CommandNumber, Lsn, MachineName, ReplicaId, SessionId, Slot, Time,
};
use synod_engine::output::Leadership;
use synod_engine::seams::{Arrival, Network, StateMachine, Wal, WalError};
use synod_engine::state::State;
use synod_engine::status::StatusQueue;
use synod_engine::wire::client::{
    ClientMessage, Queries, REQUEST_HEADER_BYTES, Reason, Refused, Request, ServerMessage,
};
use synod_node::event_loop::Node;
use synod_node::member::Links;
use synod_records::system::SETTLED_TIMEOUTS;
use synod_storage::FileWal;

use crate::network::PeerNetwork;
use crate::output::Output;
use crate::protocol::Protocol;
use crate::reads::Reads;

/// How long a client should wait that cannot open a session now, in microseconds: as Synod says.
const OPEN_RETRY_US: u32 = 100_000;
/// The time from a refusal by the library until the clients are asked for their requests again.
const REFUSAL_PAUSE_NS: u64 = 100_000_000;

pub struct Replica<P, M> {
    id: ReplicaId,
    machine: MachineName,
    limits: Limits,
    protocol: P,
    state: State<M>,
    admission: Admission,
    reads: Reads,
    batcher: Batcher,
    /// Lengths of the values that were proposed here and are not applied yet.
    in_flight: VecDeque<usize>,
    in_flight_bytes: usize,
    wal: FileWal,
    network: PeerNetwork,
    out: Output,
    appended: Lsn,
    durable: Lsn,
    /// Whether this replica served clients when the last turn ended.
    serving: bool,
    announced: Leadership,
    /// When to tell the clients that what they have sent was forgotten.
    refusal_due_at: Option<Time>,
    /// Who leads and since when, as long as this replica is to be the first lasting leader of a new cluster.
    first_leadership: Option<(Leadership, Time)>,
    settled_after_ns: u64,
    /// Reads that the WAL has not taken yet.
    to_read: VecDeque<(Slot, Slot)>,
    status: StatusQueue,
    counters: Counters,
}

#[derive(Default)]
struct Counters {
    turns: u64,
    proposals: u64,
    frames_malformed: u64,
    leaderships: u64,
}

impl<P: Protocol, M: StateMachine> Replica<P, M> {
    /// `last` is the last record of the WAL that `protocol` and `state` were recovered from.
    pub fn new(
        config: &Config,
        protocol: P,
        state: State<M>,
        wal: FileWal,
        last: Lsn,
        network: PeerNetwork,
    ) -> Replica<P, M> {
        let limits = config.limits;
        let is_first_leader =
            config.preferred_leader == Some(config.replica) && state.applied() == Slot::ZERO;
        Replica {
            id: config.replica,
            machine: config.machine,
            batcher: Batcher::new(limits.batch_bytes_max),
            limits,
            protocol,
            state,
            admission: Admission::default(),
            reads: Reads::default(),
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            wal,
            network,
            out: Output::new(last),
            appended: last,
            durable: last,
            serving: false,
            announced: Leadership::UNKNOWN,
            refusal_due_at: None,
            first_leadership: is_first_leader.then_some((Leadership::UNKNOWN, Time(0))),
            settled_after_ns: SETTLED_TIMEOUTS * config.timers.election_timeout_ns,
            to_read: VecDeque::new(),
            status: StatusQueue::default(),
            counters: Counters::default(),
        }
    }

    fn take(&mut self, now: Time, arrival: Arrival) {
        match arrival {
            Arrival::Peer { from, frame } => {
                if self.protocol.receive(from, frame).is_err() {
                    self.counters.frames_malformed += 1;
                }
            }
            // The other protocols have their own ways to notice that.
            Arrival::PeerGone { .. } => {}
            Arrival::LinkReady { peer } => self.protocol.link_ready(peer),
            Arrival::ClientNamed { client, owner } => self.admission.name_client(client, owner),
            Arrival::Client { client, frame } => match ClientMessage::decode(frame) {
                Ok(ClientMessage::Request(request)) => self.request(client, request),
                Ok(ClientMessage::Open { token }) => self.open(now, client, token),
                Ok(ClientMessage::Attach { session, token }) => {
                    self.attach(client, session, token);
                }
                Ok(ClientMessage::Close { session }) => self.close_session(client, session),
                Ok(ClientMessage::Status) => self.status.ask(client),
                Ok(ClientMessage::Queries(queries)) if P::ANSWERS_QUERIES => {
                    self.query(client, queries);
                }
                Ok(
                    ClientMessage::Queries(_)
                    | ClientMessage::Transfer(_)
                    | ClientMessage::Members(_)
                    | ClientMessage::AskHeld { .. }
                    | ClientMessage::Snapshot,
                )
                | Err(_) => {
                    self.counters.frames_malformed += 1;
                    self.network.expel(client);
                }
            },
            Arrival::ClientGone { client } => {
                self.admission.client_gone(now, client);
                self.status.client_gone(client);
                self.reads.client_gone(client);
            }
        }
    }

    fn request(&mut self, client: ClientId, request: Request) {
        let (session, first) = (request.session, request.first);
        if !self.serving {
            self.admission.counters.refused_not_leader += 1;
            return self.refuse(client, session, first, Reason::NotLeader);
        }
        let has_room = self.has_room_for(request.encoded_bytes());
        let sessions = &self.state.sessions;
        let admission = self
            .admission
            .admit(client, request, sessions, has_room, &self.limits);
        let (repeated, admitted) = match admission {
            RequestVerdict::Admit(request) => (Vec::new(), Some(request)),
            RequestVerdict::Repeat(frames) => (frames, None),
            RequestVerdict::Partly(frames, request) => (frames, Some(request)),
            RequestVerdict::Refuse { expected, reason } => {
                return self.refuse(client, session, expected, reason);
            }
        };
        for frame in repeated {
            self.network.reply(client, frame);
        }
        if let Some(request) = admitted {
            self.batcher.push(&Entry::Commands(request));
        }
    }

    fn query(&mut self, client: ClientId, queries: Queries) {
        let refusal = match self.serving {
            true => self.reads.take(client, queries).err(),
            false => Some(self.reads.refuse(&queries)),
        };
        if let Some(refusal) = refusal {
            self.network.reply(client, refusal);
        }
    }

    /// Everything that was handed out in this turn is applied.
    fn answer_queries(&mut self, now: Time) {
        let network = &mut self.network;
        let send = |client, frame| network.reply(client, frame);
        match self.protocol.serves() {
            true => self.reads.confirm(self.protocol.confirmed()),
            false => self.reads.give_up(send),
        }
        self.reads.answer(now, &self.state, network);
    }

    fn open(&mut self, now: Time, client: ClientId, token: u64) {
        // What opens a session in a slot is the same for Synod: see `synod_engine::sessions`.
        let owner = self.admission.owner(client);
        let expected = CommandNumber(token);
        let reason = if !self.serving {
            self.admission.counters.refused_not_leader += 1;
            Reason::NotLeader
        } else {
            let has_room = self.has_room_for(REQUEST_HEADER_BYTES);
            let sessions = &mut self.state.sessions;
            match has_room.then(|| self.admission.open(now, client, token, sessions)) {
                Some(OpenVerdict::New) => {
                    self.batcher.push(&Entry::Open { token, owner });
                    return;
                }
                Some(OpenVerdict::InsteadOf(rank)) => {
                    let (session, active) = (rank.session, rank.active);
                    self.batcher.push(&Entry::Evict { session, active });
                    self.batcher.push(&Entry::Open { token, owner });
                    return;
                }
                Some(OpenVerdict::UnderWay) => return,
                Some(OpenVerdict::Refused) | None => {
                    self.admission.counters.refused_busy += 1;
                    Reason::Busy {
                        retry_after_us: OPEN_RETRY_US,
                    }
                }
            }
        };
        self.refuse(client, SessionId::NONE, expected, reason);
    }

    fn attach(&mut self, client: ClientId, session: SessionId, token: u64) {
        let (sessions, applied) = (&self.state.sessions, self.state.applied());
        let before = self.admission.route(session);
        let attaching = self
            .admission
            .attach(client, session, token, sessions, applied);
        if let Some((refused, reason)) = attaching.refusal(client, before) {
            self.refuse(refused, session, CommandNumber(0), reason);
        }
    }

    fn close_session(&mut self, client: ClientId, session: SessionId) {
        let reason = if !self.serving {
            self.admission.counters.refused_not_leader += 1;
            Reason::NotLeader
        } else if !self.has_room_for(REQUEST_HEADER_BYTES) {
            self.admission.counters.refused_busy += 1;
            Reason::Busy {
                retry_after_us: OPEN_RETRY_US,
            }
        } else {
            match self.admission.close(client, session, &self.state.sessions) {
                CloseVerdict::New(token) => {
                    self.batcher.push(&Entry::Close { session, token });
                    return;
                }
                CloseVerdict::UnderWay => return,
                CloseVerdict::Refused(reason) => reason,
            }
        };
        self.refuse(client, session, CommandNumber(u64::MAX), reason);
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        self.batcher.bytes() + bytes <= self.limits.intake_bytes_max
    }

    fn refuse(
        &mut self,
        client: ClientId,
        session: SessionId,
        expected: CommandNumber,
        reason: Reason,
    ) {
        let refused = ServerMessage::Refused(Refused {
            session,
            expected,
            reason,
        });
        self.network.reply(client, refused.encode());
    }

    /// Hands on what gathered since the last turn, as far as the window has room.
    fn propose(&mut self) {
        let mut values = Vec::new();
        while self.has_room_in_window()
            && let Some(value) = self.batcher.take()
        {
            self.in_flight.push_back(value.len());
            self.in_flight_bytes += value.len();
            values.push(value);
        }
        if !values.is_empty() {
            self.counters.proposals += values.len() as u64;
            self.protocol.propose(values);
        }
    }

    fn has_room_in_window(&self) -> bool {
        (self.in_flight.len() as u64) < self.limits.window_slots_max
            && self.in_flight_bytes < self.limits.window_bytes_max
            && self.protocol.has_room()
    }

    fn apply(&mut self) {
        for value in self.out.chosen.drain(..) {
            // A leader applies what it proposed, in that order. A library whose leader changes behind the loop may
            // hand out others' values first: this only decides how much is proposed at once.
            if !value.is_empty()
                && let Some(length) = self.in_flight.pop_front()
            {
                self.in_flight_bytes -= length;
            }
            let (admission, network) = (&mut self.admission, &mut self.network);
            let slot = self.state.applied().next();
            self.state.apply(slot, value, |entry, outcome| {
                if let Some((client, frame)) = admission.answer(entry, outcome) {
                    network.reply(client, frame);
                }
            });
        }
    }

    /// Forgets what belonged to another leadership, and tells the clients of the new one.
    fn follow_leadership(&mut self) {
        let mut leadership = self.protocol.leadership();
        // Clients that come before everything is applied would be refused, and wait for the next announcement.
        if leadership.leader == Some(self.id) && !self.protocol.serves() {
            leadership.leader = None;
        }
        if leadership == self.announced {
            return;
        }
        if leadership.leader == Some(self.id) {
            self.counters.leaderships += 1;
        }
        self.announced = leadership;
        self.forget_admitted();
        let Leadership { ballot, leader } = leadership;
        tracing::info!("term {}: {leader:?} leads", ballot.round);
        self.network
            .announce(ServerMessage::Leader { ballot, leader }.encode());
    }

    fn take_over_if_due(&mut self, now: Time) {
        let Some((seen, since)) = &mut self.first_leadership else {
            return;
        };
        if *seen != self.announced || seen.leader.is_none() {
            (*seen, *since) = (self.announced, now);
        } else if now.since(*since) >= self.settled_after_ns {
            *since = now;
            match self.serving {
                true => self.first_leadership = None,
                false => self.protocol.take_over(),
            }
        }
    }

    /// Clients resend only on evidence. So a leader whose library has refused a proposal tells them that it has resigned and returned.
    fn handle_refusal(&mut self, now: Time) {
        if self.protocol.take_refusal() {
            self.forget_admitted();
            self.refusal_due_at
                .get_or_insert(now.plus(REFUSAL_PAUSE_NS));
        }
        if self.refusal_due_at.take_if(|at| *at <= now).is_some() && self.serving {
            let Leadership { ballot, leader } = self.announced;
            for leader in [None, leader] {
                let news = ServerMessage::Leader { ballot, leader };
                self.network.announce(news.encode());
            }
        }
    }

    /// What is not chosen yet may never be: the clients' repeats are new again.
    fn forget_admitted(&mut self) {
        self.batcher.clear();
        self.in_flight.clear();
        self.in_flight_bytes = 0;
        self.admission.forget_admitted();
    }

    fn read_back(&mut self) -> Result<(), WalError> {
        self.to_read.extend(self.out.reads.drain(..));
        while let Some((from, through)) = self.to_read.front()
            && self.wal.read(*from, *through, self.limits.fetch_bytes_max)
        {
            self.to_read.pop_front();
        }
        while let Some(read) = self.wal.take_read()? {
            self.protocol.read_back(read);
        }
        Ok(())
    }
}

impl<P: Protocol, M: StateMachine> Node for Replica<P, M> {
    fn turn(&mut self, now: Time, arrivals: &mut Vec<Arrival>) -> anyhow::Result<()> {
        self.counters.turns += 1;
        for arrival in arrivals.drain(..) {
            self.take(now, arrival);
        }
        let durable = self.wal.durable()?;
        if durable > self.durable {
            self.durable = durable;
            self.protocol.durable(durable);
        }
        // Leadership may have been lost by what just arrived: what was taken in then goes to nobody.
        self.follow_leadership();
        self.handle_refusal(now);
        if self.protocol.serves() {
            self.propose();
            if let Some(number) = self.reads.next_question() {
                self.protocol.confirm(number);
            }
        }
        self.take_over_if_due(now);
        self.protocol.flush(now, &mut self.out);
        for (to, lane, frame) in self.out.take_frames() {
            self.network.send(to, lane, frame);
        }
        self.network.flush_peers();
        for (lsn, record) in &self.out.records {
            self.wal.append(*lsn, record);
            self.appended = *lsn;
        }
        self.wal.submit();
        for (_, record) in self.out.records.drain(..) {
            self.state.check_early(&record);
        }
        let leader = self.protocol.leadership().leader;
        self.admission.note_leader(now, leader, self.id);
        self.apply();
        self.answer_queries(now);
        self.follow_leadership();
        self.read_back()?;
        self.report_status(now);
        let waiting = self.batcher.bytes();
        self.admission.end_turn(now, waiting, &self.state.sessions);
        self.serving = self.protocol.serves();
        self.network.flush();
        Ok(())
    }

    fn deadline(&self) -> Time {
        // A turn makes room only after it has proposed.
        if self.serving && self.batcher.bytes() > 0 && self.has_room_in_window() {
            return Time(0);
        }
        let protocol = self.protocol.deadline();
        let others = [self.status.deadline(), self.reads.deadline()];
        others.into_iter().flatten().fold(protocol, Time::min)
    }

    fn has_news(&mut self) -> bool {
        let durable = self.wal.durable();
        durable.map_or(true, |durable| durable > self.durable) || self.protocol.has_news()
    }

    fn is_waited_for(&self) -> bool {
        !self.in_flight.is_empty() || self.appended > self.durable
    }

    fn woken(&self) -> impl Future<Output = ()> {
        self.protocol.woken()
    }

    async fn close(self) -> anyhow::Result<()> {
        self.network.close().await;
        drop(self.wal);
        Ok(())
    }
}
