//! A simulated client: the production session with a workload. It checks every reply as it arrives.

mod copies;

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::client::{Event, Session, SessionConfig};
use synod_engine::ids::{ClientId, CommandNumber, ReplicaId, ReplicaSet, SessionId, Time};
use synod_engine::machine::kv::KvCommand;
use synod_engine::wire::client::{ClientMessage, Replies, ServerMessage};
use xxhash_rust::xxh3::xxh3_64;

use crate::checker::{Agreement, HELD, LINEARIZABLE, Model, Violation};
use crate::random::Random;
use crate::reader::{Reader, mode_of};
use crate::repeats::SentCommands;
use crate::swarm::ClientPlan;

/// The session only reports late commands and never gives up on them, so the exact deadline hardly matters.
const DEADLINE_NS: u64 = 10_000_000_000;

/// The mean pause between the last submissions, when the simulation is waiting for the cluster and not for the client.
const FINISHING_THINK_NS: u64 = 20_000_000;

pub struct Client {
    pub index: usize,
    pub plan: ClientPlan,
    session: Session,
    resend_delay_ns: u64,
    session_id: Option<SessionId>,
    token: u64,
    replicas: u8,
    connections: Vec<Option<ClientId>>,
    operations: VecDeque<Operation>,
    submit_at: u64,
    /// The number of commands that it may still submit.
    pub left: u64,
    /// The number of commands whose reply was checked.
    pub completed: u64,
    /// The requests sent in the current session, and in the previous one.
    sent: Option<SentCommands>,
    sent_before: Option<SentCommands>,
    /// The last request sent, and the number after the highest one ever sent.
    last_request: Option<Bytes>,
    sent_end: CommandNumber,
    /// Replicas have said that all of them hold the commands of this session below this one.
    held_end: CommandNumber,
    /// Unique for each command of this client.
    serial: u64,
    /// The last value written, which a compare-and-swap expects.
    last_value: Option<Bytes>,
    /// If it sends queries as well.
    pub reader: Option<Reader>,
    /// Whether every other run is to be acknowledged before it is durable.
    pub replicates: bool,
    random: Random,
    pub tick_at: Option<u64>,
}

struct Operation {
    number: CommandNumber,
    command: u64,
    invoked: u64,
}

impl Client {
    pub fn new(
        index: usize,
        plan: ClientPlan,
        replicas: u8,
        resend_delay_ns: u64,
        mut random: Random,
    ) -> Client {
        let token = random.draw();
        Client {
            index,
            plan,
            session: session(&plan, replicas, token, resend_delay_ns),
            resend_delay_ns,
            session_id: None,
            token,
            replicas,
            connections: vec![None; usize::from(replicas)],
            operations: VecDeque::new(),
            submit_at: random.below(plan.think_ns.max(1)),
            left: u64::MAX,
            completed: 0,
            sent: None,
            sent_before: None,
            last_request: None,
            sent_end: CommandNumber(1),
            held_end: CommandNumber(1),
            serial: 0,
            last_value: None,
            reader: None,
            replicates: false,
            random,
            tick_at: None,
        }
    }

    pub fn done(&self) -> bool {
        self.left == 0
            && self.operations.is_empty()
            && self.reader.as_ref().is_none_or(Reader::done)
    }

    /// What it does with its queries, in words.
    pub fn reading(&self) -> String {
        let mode = self.session.reads();
        let (deadline, tick) = (self.session.deadline(), self.tick_at);
        let reader = self.reader.as_ref().map(Reader::describe);
        format!("{mode:?}, {reader:?}, session due at {deadline:?}, client at {tick:?}")
    }

    pub fn outstanding(&self) -> usize {
        self.operations.len()
    }

    /// The number of commands submitted in all sessions except abandoned ones.
    pub fn submitted(&self) -> u64 {
        self.completed + self.operations.len() as u64
    }

    pub fn retries(&self) -> u64 {
        self.session.counters().retries
    }

    /// The replica that it considers the leader.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.session.leader()
    }

    pub fn connection(&self, replica: ReplicaId) -> Option<ClientId> {
        self.connections[usize::from(replica.0) - 1]
    }

    pub fn connected(&mut self, now: u64, replica: ReplicaId, connection: ClientId) {
        self.connections[usize::from(replica.0) - 1] = Some(connection);
        self.session.on_connected(Time(now), replica);
    }

    pub fn disconnected(&mut self, replica: ReplicaId) -> Option<ClientId> {
        let connection = self.connections[usize::from(replica.0) - 1].take();
        if connection.is_some() {
            self.session.on_disconnected(replica);
        }
        connection
    }

    /// Abandons its session with everything under way, and opens another one.
    pub fn abandon(&mut self, now: u64) {
        self.token = self.random.draw();
        self.session = session(&self.plan, self.replicas, self.token, self.resend_delay_ns);
        self.session_id = None;
        self.operations.clear();
        self.reader.iter_mut().for_each(Reader::abandon);
        if let Some(mut sent) = self.sent.take() {
            sent.is_left = true;
            self.sent_before = Some(sent);
        }
        self.last_request = None;
        self.sent_end = CommandNumber(1);
        self.held_end = CommandNumber(1);
        for replica in (1..=self.replicas).map(ReplicaId) {
            if self.connection(replica).is_some() {
                self.session.on_connected(Time(now), replica);
            }
        }
    }

    /// Closes its session, and opens another one after that. Returns false if there is none to close.
    pub fn leave(&mut self, now: u64) -> bool {
        self.session.close(Time(now))
    }

    /// Does everything that is due, and passes frames to `send`.
    pub fn act(&mut self, now: u64, mut send: impl FnMut(ReplicaId, Bytes)) {
        self.session.tick(Time(now));
        self.submit_if_due(now);
        if let Some(reader) = &mut self.reader {
            let replicas = (1..=self.replicas).map(ReplicaId);
            let connected = replicas.zip(&self.connections);
            let connected = connected.filter(|(_, connection)| connection.is_some());
            let connected: Vec<ReplicaId> = connected.map(|(replica, _)| replica).collect();
            reader.act(now, &mut self.session, &connected, &mut send);
        }
        while let Some((to, frame)) = self.session.poll(Time(now)) {
            let whole = frame.payload();
            if let Ok(ClientMessage::Request(request)) = ClientMessage::decode(whole.clone()) {
                self.sent_end = self.sent_end.max(request.end());
                let sent = self.sent.iter_mut();
                sent.for_each(|sent| sent.note(&request));
                self.last_request = Some(whole.clone());
            }
            send(to, whole);
        }
    }

    /// Allows this many further commands, submitted in quick succession.
    pub fn finish_with(&mut self, now: u64, commands: u64) {
        self.left = commands;
        self.plan.think_ns = self.plan.think_ns.min(FINISHING_THINK_NS);
        self.submit_at = self.submit_at.min(now + FINISHING_THINK_NS);
        let readers = self.reader.iter_mut();
        readers.for_each(|reader| reader.finish_with(now, commands));
    }

    /// When [`Client::act`] is next due.
    pub fn due(&self, now: u64) -> u64 {
        let mut due = self
            .session
            .deadline()
            .map_or(u64::MAX, |deadline| deadline.0);
        let has_room = self.operations.len() < self.plan.window as usize;
        if self.session.is_open() && self.left > 0 && has_room {
            due = due.min(self.submit_at);
        }
        due = due.min(self.reader.as_ref().map_or(u64::MAX, Reader::due));
        due.max(now + 1_000)
    }

    fn submit_if_due(&mut self, now: u64) {
        let room = u64::from(self.plan.window).saturating_sub(self.operations.len() as u64);
        let count = self
            .random
            .between(1, u64::from(self.plan.run))
            .min(room)
            .min(self.left);
        if now < self.submit_at || count == 0 || !self.session.is_open() {
            return;
        }
        let mut commands = BytesMut::new();
        let mut hashes = Vec::new();
        for _ in 0..count {
            let command = self.command();
            commands.put_u32_le(command.len() as u32);
            commands.put_slice(&command);
            hashes.push(xxh3_64(&command));
        }
        let submit = match self.replicates && self.serial.is_multiple_of(2) {
            true => Session::submit_replicated,
            false => Session::submit,
        };
        let (commands, count_u32) = (commands.freeze(), count as u32);
        let first = submit(&mut self.session, Time(now), commands, count_u32)
            .expect("the session is open and has room");
        for (number, command) in (first.0..).map(CommandNumber).zip(hashes) {
            self.operations.push_back(Operation {
                number,
                command,
                invoked: now,
            });
        }
        self.left -= count;
        self.submit_at = now + self.random.exponential(self.plan.think_ns);
    }

    /// A command on one of a few keys. Written values are unique.
    fn command(&mut self) -> Bytes {
        let key = [b'k', self.random.below(self.plan.keys) as u8];
        let value = self.value();
        let kind = self.random.below(100);
        let command = match kind {
            0..50 => KvCommand::Put {
                key: &key,
                value: &value,
            },
            50..80 => KvCommand::Get { key: &key },
            80..90 => KvCommand::Delete { key: &key },
            _ => KvCommand::Cas {
                key: &key,
                expected: self.last_value.as_deref(),
                value: &value,
            },
        };
        let command = command.encode().expect("the key is short");
        if kind < 50 {
            self.last_value = Some(value);
        }
        command
    }

    fn value(&mut self) -> Bytes {
        self.serial += 1;
        let mut value = BytesMut::new();
        value.put_u32_le(self.index as u32);
        value.put_u64_le(self.serial);
        let padding = self.random.below(self.plan.value_bytes + 1) as usize;
        value.put_bytes(b'.', padding);
        value.freeze()
    }

    /// Handles a message from a replica and checks all replies against the model. Returns the number of replies.
    pub fn on_message(
        &mut self,
        now: u64,
        from: ReplicaId,
        message: ServerMessage,
        agreement: &Agreement,
        model: &Model,
    ) -> Result<u64, Violation> {
        if let ServerMessage::Opened { token, session } = message
            && token == self.token
        {
            self.session_id.get_or_insert(session);
            self.sent
                .get_or_insert_with(|| SentCommands::new(session, token));
        }
        if let ServerMessage::Held { session, end, .. } = message
            && Some(session) == self.session_id
        {
            self.held_end = self.held_end.max(end);
        }
        if let ServerMessage::Answers(answers) = &message
            && let Some(reader) = &mut self.reader
            && reader.is_probed(answers)
        {
            reader.check_probed(now, answers, agreement, model)?;
            return Ok(0);
        }
        self.session.on_message(Time(now), from, message);
        self.take_events(now, agreement, model)
    }

    /// Handles what the session has to say, after a message or after a deadline. Returns the number of replies.
    pub fn take_events(
        &mut self,
        now: u64,
        agreement: &Agreement,
        model: &Model,
    ) -> Result<u64, Violation> {
        let mut checked = 0;
        while let Some(event) = self.session.event() {
            match event {
                Event::Opened => self.submit_at = now,
                Event::Replies(replies) => {
                    checked += u64::from(replies.count);
                    self.check_replies(now, &replies, agreement, model)?;
                }
                // The world has checked what the replicas said.
                Event::Held { end } if end <= self.held_end => {}
                Event::Held { end } => {
                    let what = format!(
                        "client {} takes all below {end:?} for held, which no replica said",
                        self.index
                    );
                    return Err(Violation::new(HELD, what));
                }
                // The reply may still arrive, and the client keeps waiting for it.
                Event::TimedOut { .. } => {}
                Event::Answers(answers) => {
                    if let Some(reader) = &mut self.reader {
                        reader.check(now, &answers, agreement, model)?;
                    }
                }
                Event::Unanswered { count, .. } => {
                    let readers = self.reader.iter_mut();
                    readers.for_each(|reader| reader.unanswered(count));
                }
                Event::Closed => {
                    self.abandon(now);
                    break;
                }
                Event::Gone { first, count } => {
                    checked += u64::from(count);
                    self.check_gone(now, first, count, agreement, model)?;
                }
                // The outcome of its commands remains unknown, and it continues with a new session.
                Event::Failed(_) if self.session_id.is_some_and(|id| model.evicted(id)) => {
                    self.abandon(now);
                    break;
                }
                Event::Failed(failed) => {
                    let what = format!("client {} lost its session: {failed}", self.index);
                    return Err(Violation::new(LINEARIZABLE, what));
                }
            }
        }
        self.completed += checked;
        Ok(checked)
    }

    /// Each operation took effect in a slot that was committed between its invocation and now. As the replies also
    /// match the order of the slots, the history is linearizable.
    fn check_replies(
        &mut self,
        now: u64,
        replies: &Replies,
        agreement: &Agreement,
        model: &Model,
    ) -> Result<(), Violation> {
        let wrong = |what: String| Err(Violation::new(LINEARIZABLE, what));
        for (number, reply) in (replies.first.0..).map(CommandNumber).zip(replies.iter()) {
            let Some(operation) = self.operations.pop_front().filter(|o| o.number == number) else {
                return wrong(format!(
                    "client {} gets a reply to {number:?}, which it never sent",
                    self.index
                ));
            };
            let Some((executed, slot)) = model.lookup(replies.session, number) else {
                return wrong(format!(
                    "client {}'s {number:?} is acknowledged and in no slot",
                    self.index
                ));
            };
            if executed.reply != xxh3_64(reply) {
                return wrong(format!(
                    "client {}'s {number:?} has another reply than in {slot}",
                    self.index
                ));
            }
            if executed.command != operation.command {
                return wrong(format!(
                    "client {}'s {number:?} is another command in {slot}",
                    self.index
                ));
            }
            let committed_at = agreement.committed_at(slot).unwrap_or(u64::MAX);
            if committed_at < operation.invoked || committed_at > now {
                return wrong(format!(
                    "client {}'s {number:?} ran from {} to {now}, {slot} was committed at {committed_at}",
                    self.index, operation.invoked
                ));
            }
        }
        Ok(())
    }

    /// Commands whose replies were dropped were executed nevertheless.
    fn check_gone(
        &mut self,
        now: u64,
        first: CommandNumber,
        count: u32,
        agreement: &Agreement,
        model: &Model,
    ) -> Result<(), Violation> {
        for number in (first.0..first.0 + u64::from(count)).map(CommandNumber) {
            let operation = self.operations.pop_front().filter(|o| o.number == number);
            let session = self.session_id.unwrap_or_default();
            let executed = model.lookup(session, number).filter(|(executed, slot)| {
                let at = agreement.committed_at(*slot).unwrap_or(u64::MAX);
                operation.as_ref().is_some_and(|operation| {
                    executed.command == operation.command && (operation.invoked..=now).contains(&at)
                })
            });
            if executed.is_none() {
                let what = format!(
                    "client {} is told that {number:?} was executed, and it was not",
                    self.index
                );
                return Err(Violation::new(LINEARIZABLE, what));
            }
        }
        Ok(())
    }
}

fn session(plan: &ClientPlan, replicas: u8, token: u64, resend_delay_ns: u64) -> Session {
    Session::new(SessionConfig {
        replicas: ReplicaSet::first(replicas),
        token,
        reads: mode_of(token),
        outstanding_max: plan.window,
        request_bytes_max: synod_engine::client::REQUEST_BYTES_MAX,
        retry_after_ns: plan.retry_after_ns,
        resend_delay_ns,
        deadline_ns: DEADLINE_NS,
    })
}
