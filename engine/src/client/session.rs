//! The state machine of a client session, without IO, clock or randomness.
//!
//! Commands are numbered from 1 and kept until they are answered. A resent command keeps its number, so that the
//! replicas recognise it. Even a command whose deadline has passed is kept: it may or may not execute, but as the
//! commands of a session are admitted in order, no later command could execute without it.

mod answers;
mod held;
mod queries;
mod silence;

use bytes::Bytes;

use crate::ids::{CommandNumber, ReplicaId, SessionId, Time, earliest};
use crate::queue::Queue;
use crate::sessions::SESSION_OUTSTANDING_MAX;
use crate::wire::Frame;
use crate::wire::client::{ClientMessage, ServerMessage};

use super::allowance::Allowance;
use super::config::SessionConfig;
use super::event::{Event, SessionCounters, SessionError, SubmitError};
use super::queries::PendingQueries;
use super::routing::Routing;
use super::runs::{OUTSTANDING_BYTES_MAX, Run, Runs};
use held::HeldCommands;

pub use answers::BUSY_NS_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Opening {
        sent: bool,
    },
    Open(SessionId),
    Closing {
        session: SessionId,
        sent: bool,
    },
    /// There is no session, or not any more.
    Over,
}

/// One client session: commands go in through [`Session::submit`], replies come out through [`Session::event`].
///
/// The caller moves the frames: it sends what [`Session::poll`] returns, and reports connections and received
/// messages.
pub struct Session {
    config: SessionConfig,
    phase: Phase,
    failure: Option<SessionError>,
    routing: Routing,
    runs: Runs,
    queries: PendingQueries,
    held: HeldCommands,
    /// The next command to send to the target.
    cursor: CommandNumber,
    /// Commands from this number on have never been sent.
    sent_below: CommandNumber,
    /// Those below were sent under an earlier leadership, and may be executed although the present leader refuses them.
    uncertain_below: CommandNumber,
    /// Where the last resend started, until that command is acknowledged.
    resent_from: Option<CommandNumber>,
    paused_until: Option<Time>,
    allowance: Allowance,
    /// The last time anything came back, or when sending started.
    waiting_since: Time,
    retry_factor: u64,
    /// A reply took longer than `retry_after_ns`, so until then others have twice that time.
    slow_until: Time,
    /// The leader was silent, and is given until then.
    postponed_until: Time,
    /// The target may not know yet that this connection belongs to the session.
    attach_due: bool,
    /// Everything was resent because the target did not know this connection. Requests that it refused before that are
    /// irrelevant.
    attaching: bool,
    /// Nothing has come back for too long: until something does, only the oldest request is sent.
    probing: bool,
    /// See [`Session::take_wish_for_others`].
    wishes_others: bool,
    /// When queries that any replica may answer last went to another one, or one was doubted.
    reader_changed_at: Time,
    /// See [`Session::note_arrivals`].
    reader_heard_at: Time,
    /// How often they were taken from the leader only because time had passed.
    reader_returns: u32,
    events: Queue<Event>,
    counters: SessionCounters,
}

impl Session {
    /// A new session. It opens itself as soon as a replica is connected.
    pub fn new(config: SessionConfig) -> Session {
        assert!(
            config.outstanding_max > 0,
            "a session without outstanding commands does nothing"
        );
        let first = CommandNumber(1);
        Session {
            routing: Routing::new(config.replicas, config.token),
            phase: Phase::Opening { sent: false },
            failure: None,
            runs: Runs::new(first, config.request_bytes_max),
            queries: PendingQueries::new(config.request_bytes_max),
            config,
            held: HeldCommands::default(),
            cursor: first,
            sent_below: first,
            uncertain_below: first,
            resent_from: None,
            paused_until: None,
            allowance: Allowance::UNLIMITED,
            waiting_since: Time::default(),
            retry_factor: 1,
            slow_until: Time::default(),
            postponed_until: Time::default(),
            attach_due: false,
            attaching: false,
            probing: false,
            wishes_others: false,
            reader_changed_at: Time::default(),
            reader_heard_at: Time::default(),
            reader_returns: 0,
            events: Queue::default(),
            counters: SessionCounters::default(),
        }
    }

    /// A client that only sends queries, and therefore never opens a session.
    pub fn reader(config: SessionConfig) -> Session {
        Session {
            phase: Phase::Over,
            ..Session::new(config)
        }
    }

    /// Submits a run of `count` commands, encoded as count × (length u32 | command), and returns the number of the
    /// first.
    pub fn submit(
        &mut self,
        now: Time,
        commands: Bytes,
        count: u32,
    ) -> Result<CommandNumber, SubmitError> {
        match (&self.failure, self.phase) {
            (Some(failure), _) => return Err(failure.clone().into()),
            (None, Phase::Open(_)) => {}
            (None, Phase::Opening { .. } | Phase::Closing { .. } | Phase::Over) => {
                return Err(SubmitError::NotOpen);
            }
        }
        let bytes = commands.len();
        self.runs.check(&commands, count)?;
        let commands_max = self
            .config
            .outstanding_max
            .min(SESSION_OUTSTANDING_MAX as u32);
        let outstanding = self.outstanding() + u64::from(count);
        if outstanding > u64::from(commands_max)
            || self.runs.bytes() + bytes > OUTSTANDING_BYTES_MAX
        {
            return Err(SubmitError::WouldExceed { commands_max });
        }
        if self.runs.is_empty() {
            self.wait_from(now);
            self.retry_factor = 1;
        }
        Ok(self.runs.append(now, commands, count))
    }

    /// The number of unanswered commands.
    pub fn outstanding(&self) -> u64 {
        self.runs.next().0 - self.runs.acknowledged().0
    }

    /// How many more commands can be sent at once. A busy leader takes in only so many, and others that are submitted
    /// wait here for those before them.
    pub fn room(&self) -> u64 {
        let outstanding_max = SESSION_OUTSTANDING_MAX.min(self.config.outstanding_max.into());
        let capacity = self.allowance.capacity.min(outstanding_max);
        capacity.saturating_sub(self.outstanding())
    }

    /// The session's id, while it is open.
    pub fn id(&self) -> Option<SessionId> {
        match self.phase {
            Phase::Open(id) | Phase::Closing { session: id, .. } => Some(id),
            Phase::Opening { .. } | Phase::Over => None,
        }
    }

    /// Closes the session. Commands without a reply may never be executed. Returns false if it is not open; otherwise
    /// [`Event::Closed`] or a failure follows.
    pub fn close(&mut self, now: Time) -> bool {
        let Phase::Open(session) = self.phase else {
            return false;
        };
        self.phase = Phase::Closing {
            session,
            sent: false,
        };
        self.wait_from(now);
        self.retry_factor = 1;
        true
    }

    /// Whether commands may be submitted.
    pub fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open(_))
    }

    /// The leader, as far as this client knows.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.routing.leader()
    }

    /// The counters so far.
    pub fn counters(&self) -> SessionCounters {
        self.counters
    }

    /// The next event.
    pub fn event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Whether the connected replicas have kept silent or refused queries for too long since the last call. They may be cut off from
    /// the leader, so a caller that is not connected to all replicas should call the others.
    pub fn take_wish_for_others(&mut self) -> bool {
        std::mem::take(&mut self.wishes_others)
    }

    /// There is another replica, and its address is known.
    pub fn learn(&mut self, replica: ReplicaId) {
        self.routing.learn(replica);
    }

    /// A connection to this replica is ready.
    pub fn on_connected(&mut self, now: Time, replica: ReplicaId) {
        let changed = self.routing.connected(replica);
        self.redirected(now, changed);
        // Frames sent over an earlier connection may be lost.
        if self.routing.target() == Some(replica) {
            self.probing = false;
            self.restart(now);
        }
        self.review_reader(now, replica);
    }

    /// The connection to this replica is gone. Frames sent over it may be lost.
    pub fn on_disconnected(&mut self, replica: ReplicaId) {
        self.routing.disconnected(replica);
    }

    /// Handles a message from a replica.
    pub fn on_message(&mut self, now: Time, from: ReplicaId, message: ServerMessage) {
        match message {
            ServerMessage::Leader { ballot, leader } => {
                let changed = self.routing.announced(from, ballot, leader);
                self.probing &= !changed;
                self.redirected(now, changed);
                self.spare_leader(now);
            }
            ServerMessage::Opened { token, session } => self.on_opened(now, from, token, session),
            ServerMessage::Replies(replies) => self.on_replies(now, from, replies),
            ServerMessage::Gone {
                session,
                first,
                end,
            } => self.on_gone(now, from, session, first, end),
            ServerMessage::Closed { session } => self.on_closed(session),
            ServerMessage::Held { session, end, .. } => self.on_held(session, end),
            ServerMessage::Refused(refused) => self.on_refused(now, from, &refused),
            ServerMessage::Answers(answers) => self.on_answers(now, from, answers),
            ServerMessage::Unanswered(unanswered) => self.on_unanswered(now, from, &unanswered),
            // These do not concern the session.
            ServerMessage::StatusReply(_)
            | ServerMessage::TransferReply(_)
            | ServerMessage::MembersReply(_)
            | ServerMessage::Addresses(_) => {}
        }
    }

    /// Handles timeouts. Call it when [`Session::deadline`] has come; calling it earlier is harmless.
    pub fn tick(&mut self, now: Time) {
        let deadline_ns = self.config.deadline_ns;
        while let Some((first, count)) = self.runs.expire(now, deadline_ns) {
            self.counters.timed_out += u64::from(count);
            self.events.push_back(Event::TimedOut { first, count });
        }
        while let Some((first, count)) = self.queries.expire(now, deadline_ns) {
            self.counters.timed_out += u64::from(count);
            self.events.push_back(Event::Unanswered { first, count });
        }
        self.paused_until.take_if(|until| *until <= now);
        self.try_other_reader(now);
        self.handle_silence(now);
    }

    /// When [`Session::tick`] or [`Session::poll`] next has something to do, if nothing else happens.
    pub fn deadline(&self) -> Option<Time> {
        let expiry = self.runs.expires_at(self.config.deadline_ns);
        let queries = self.queries.deadline(self.config.deadline_ns);
        let reader = self.reader_retry_at();
        earliest(&[self.retry_at(), self.paused_until, expiry, queries, reader])
    }

    /// The recipient of the next frame, if there is one to send now.
    pub fn wants_to_send(&mut self, now: Time) -> Option<ReplicaId> {
        self.replace_lost_reader(now);
        if self.queries.has_frame(now)
            && let Some(to) = self.answering()
        {
            return Some(to);
        }
        let pending = self.has_frame(now);
        self.routing.reachable().filter(|_| pending)
    }

    /// Whether there is something to send in the session.
    fn has_frame(&mut self, now: Time) -> bool {
        if self.paused_until.is_some_and(|until| now < until) {
            return false;
        }
        self.paused_until = None;
        if self.has_question() {
            return true;
        }
        match self.phase {
            Phase::Opening { sent } => !sent,
            Phase::Open(_) => self.attach_due || self.has_request_to_send(),
            Phase::Closing { sent, .. } => self.attach_due || !sent || self.has_request_to_send(),
            Phase::Over => false,
        }
    }

    /// The next frame to send, and its recipient.
    pub fn poll(&mut self, now: Time) -> Option<(ReplicaId, Frame)> {
        let to = self.wants_to_send(now)?;
        if self.queries.has_frame(now) && self.answering().is_some() {
            let (mode, token) = (self.config.reads, self.config.token);
            return Some((to, self.queries.next_frame(mode, token)));
        }
        if let Some(question) = self.next_question() {
            return Some((to, question));
        }
        let frame = match self.phase {
            Phase::Opening { .. } => {
                self.phase = Phase::Opening { sent: true };
                let token = self.config.token;
                Frame {
                    head: ClientMessage::Open { token }.encode(),
                    body: Bytes::new(),
                }
            }
            Phase::Open(session) | Phase::Closing { session, .. } if self.attach_due => {
                self.attach_due = false;
                let token = self.config.token;
                Frame {
                    head: ClientMessage::Attach { session, token }.encode(),
                    body: Bytes::new(),
                }
            }
            Phase::Open(session) | Phase::Closing { session, .. } if self.has_request_to_send() => {
                self.next_request(session)
            }
            Phase::Closing { session, .. } => {
                self.phase = Phase::Closing {
                    session,
                    sent: true,
                };
                Frame {
                    head: ClientMessage::Close { session }.encode(),
                    body: Bytes::new(),
                }
            }
            Phase::Open(_) | Phase::Over => return None,
        };
        Some((to, frame))
    }

    fn has_request_to_send(&self) -> bool {
        self.cursor < self.runs.next() && (self.on_the_way() == 0 || self.may_send_more())
    }

    /// A run is refused as a whole, so room for its first command is not enough.
    fn may_send_more(&self) -> bool {
        let fits =
            |end: CommandNumber| end.0 - self.runs.acknowledged().0 <= self.allowance.sendable;
        !self.probing && (fits(self.runs.next()) || fits(self.runs.end_of(self.cursor)))
    }

    fn next_request(&mut self, session: SessionId) -> Frame {
        let (frame, count) = self.runs.request(session, self.cursor);
        let first = self.cursor;
        self.cursor = first.plus(count);
        if self.sent_below > first {
            self.counters.resent += self.sent_below.min(self.cursor).0 - first.0;
        }
        self.sent_below = self.sent_below.max(self.cursor);
        frame
    }

    /// Commands that were sent to the target and not answered yet.
    fn on_the_way(&self) -> u64 {
        self.cursor.0 - self.runs.acknowledged().0
    }

    /// Resends from `from` on, unless a resend from there is already under way: all requests sent after a refused one
    /// are refused as well, and one resend makes up for all of them.
    fn resend(&mut self, now: Time, from: CommandNumber) {
        if self.resent_from == Some(from) || self.cursor <= from {
            return;
        }
        self.resent_from = Some(from);
        self.wait_from(now);
        self.rewind(from);
    }

    /// The cursor only moves back here, and never below what is acknowledged.
    fn rewind(&mut self, to: CommandNumber) {
        self.cursor = self.cursor.min(to).max(self.runs.acknowledged());
        self.held.asked = self.held.asked.min(self.cursor);
    }

    fn redirected(&mut self, now: Time, changed: bool) {
        if changed {
            self.counters.redirects += 1;
            self.retry_factor = 1;
            self.restart(now);
        }
    }

    /// Resends everything, to whichever replica is now the target.
    fn restart(&mut self, now: Time) {
        self.uncertain_below = self.sent_below;
        self.rewind(self.runs.acknowledged());
        self.resent_from = None;
        self.paused_until = None;
        self.wait_from(now);
        self.attach_due = self.id().is_some();
        self.attaching = false;
        self.say_again();
        if !self.config.reads.is_for_any_replica() {
            self.queries.restart(now);
        }
    }

    /// The target is asked once to open or close the session. Another target is asked again.
    fn say_again(&mut self) {
        if let Phase::Opening { sent } | Phase::Closing { sent, .. } = &mut self.phase {
            *sent = false;
        }
    }

    /// Ends the session with this error, which also answers everything that is submitted later.
    pub fn fail(&mut self, failure: SessionError) {
        self.phase = Phase::Over;
        self.failure = Some(failure.clone());
        self.runs.clear();
        self.queries.clear();
        self.events.push_back(Event::Failed(failure));
    }
}

/// For the tests of this module and of the client library.
impl Session {
    /// The runs that are not completely answered.
    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter()
    }
}
