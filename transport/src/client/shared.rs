//! State shared by the clients that use the same connections, and by the tasks of these connections.
//!
//! Whatever happens to a client puts it on a list, and everything on the list is dealt with at once: the requests of many
//! clients go to a replica with one wake-up, and its replies to them come back the same way.

mod departures;
mod footprint;
mod homing;
mod leader;
mod learned;
mod sending;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use synod_engine::client::Session;
use synod_engine::ids::{IdMap, REPLICAS_MAX, ReplicaId, ReplicaSet, SessionId, Time, earliest};
use synod_engine::wire::client::{
    Answers, ClientMessage, ReplicaStatus, ServerMessage, Unanswered,
};
use tokio::sync::{oneshot, watch};

use super::member::Member;
use super::orders::Orders;
use super::refusal::Refusal;
use super::replica::ReplicaState;
use super::search::Search;
use super::transfer::OpenOrder;
use crate::address::Address;
use crate::driver::streams::OutStream;
use crate::quic::Connection;
pub use footprint::Footprint;
use homing::Homing;
use leader::News;

/// The sessions are asked for more frames only if fewer bytes than this are queued for a replica. What remains in a
/// session can still be sent to another replica.
const QUEUE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The queue has room for one more request and for status requests.
pub const QUEUE_BYTES_LIMIT: usize = 2 * QUEUE_BYTES_MAX;

pub struct Shared {
    core: Mutex<Core>,
    start: Instant,
    /// Wakes the task that drives the connections.
    orders: Arc<Orders>,
    /// Held from an order to a replica until its answer, which does not say what it answers. Has the orders that were cancelled.
    pub order_turn: tokio::sync::Mutex<HashMap<ReplicaId, OpenOrder>>,
}

pub struct Core {
    pub replicas: Vec<ReplicaState>,
    pub search: Search,
    /// The replicas to which there should be connections.
    sought: watch::Sender<ReplicaSet>,
    /// Replicas that were added to the cluster, with their addresses.
    learned: watch::Sender<Vec<(ReplicaId, Address)>>,
    /// What the other connections of this process have to be told.
    news: News,
    /// Until then, the silence of the leader has been dealt with.
    doubts_from: Time,
    /// When the connections of an inquiry are released, unless a session of this process asks for another one.
    inquiry_until: Option<Time>,
    /// Whether these connections are listed among those that wait for a spare one.
    awaits_spare: bool,
    homing: Homing,
    members: Vec<Option<Box<Member>>>,
    by_session: IdMap<SessionId, usize>,
    by_token: HashMap<u64, usize>,
    /// Sessions that nobody uses, and that the leader could not close when it was asked to.
    unclosed: BTreeSet<SessionId>,
    /// When to look at a client again. It may turn out that this was too early.
    timers: BTreeSet<(Time, usize)>,
    /// Dropped when a session begins to wait for something.
    idle_calls: Vec<oneshot::Sender<()>>,
    /// Clients to which something has happened.
    pending: Vec<usize>,
    /// Clients whose requests found a queue full, in the order in which they get room.
    blocked: Vec<usize>,
    /// Replicas for which something was queued.
    unsent: ReplicaSet,
    /// Whether the driving task has been told that there is something to do.
    is_listed: bool,
    /// When the driving task looks at these clients again, and the number of that alarm.
    pub alarm: Option<(Instant, u64)>,
}

impl Shared {
    pub fn new(search: Search, orders: Arc<Orders>) -> Shared {
        let mut states: Vec<ReplicaState> = Vec::new();
        states.resize_with(usize::from(REPLICAS_MAX) + 1, ReplicaState::default);
        for replica in search.replicas().iter() {
            states[usize::from(replica.0)].configured = true;
        }
        Shared {
            core: Mutex::new(Core {
                replicas: states,
                sought: watch::Sender::new(search.sought()),
                search,
                learned: watch::Sender::default(),
                news: News::default(),
                doubts_from: Time::default(),
                inquiry_until: None,
                awaits_spare: false,
                homing: Homing::NEW,
                members: Vec::new(),
                by_session: IdMap::default(),
                by_token: HashMap::new(),
                unclosed: BTreeSet::new(),
                timers: BTreeSet::new(),
                idle_calls: Vec::new(),
                pending: Vec::new(),
                blocked: Vec::new(),
                unsent: ReplicaSet::EMPTY,
                is_listed: false,
                alarm: None,
            }),
            start: Instant::now(),
            orders,
            order_turn: tokio::sync::Mutex::default(),
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, Core> {
        self.core.lock().expect("no holder of clients panics")
    }

    /// Changes something that may lead to frames or to other deadlines.
    pub fn change<R>(self: &Arc<Shared>, change: impl FnOnce(&mut Core) -> R) -> R {
        let mut core = self.lock();
        let result = change(&mut core);
        let is_listed = std::mem::replace(&mut core.is_listed, true);
        drop(core);
        if !is_listed {
            self.orders.attend(Arc::clone(self));
        }
        result
    }

    pub fn now(&self) -> Time {
        Time(u64::try_from(self.start.elapsed().as_nanos()).expect("584 years have not passed"))
    }

    /// Adds a client, which learns what is known, and returns its number.
    pub fn join(self: &Arc<Shared>, member: Member) -> usize {
        let now = self.now();
        self.change(|core| core.join(now, member))
    }

    /// The alarm of these clients has rung. [`Shared::drive`] has to follow.
    pub fn expire(&self) {
        let (now, mut core) = (self.now(), self.lock());
        core.alarm = None;
        core.expire(now);
    }

    /// Queues what can be sent. `sends` is told the connections that have something to send
    /// because of that. Returns when to call [`Shared::expire`].
    pub fn drive(self: &Arc<Shared>, sends: impl FnMut(usize)) -> Option<Instant> {
        let now = self.now();
        let mut core = self.lock();
        core.is_listed = false;
        core.retry_blocked();
        core.settle(now);
        self.finish(core, sends)
    }

    /// Handles messages from a replica, and tells which memory that needed. The rest is that of [`Shared::drive`].
    pub fn received(
        self: &Arc<Shared>,
        from: ReplicaId,
        messages: &mut Vec<ServerMessage>,
        sends: impl FnMut(usize),
    ) -> (Option<Instant>, Footprint) {
        let now = self.now();
        let mut core = self.lock();
        for message in messages.drain(..) {
            core.take(now, from, message);
        }
        let footprint = self.footprint(&core, from);
        core.settle(now);
        (self.finish(core, sends), footprint)
    }

    fn finish(
        self: &Arc<Shared>,
        mut core: MutexGuard<'_, Core>,
        mut sends: impl FnMut(usize),
    ) -> Option<Instant> {
        for replica in std::mem::replace(&mut core.unsent, ReplicaSet::EMPTY).iter() {
            if let Some((connection, _)) = &core.replica(replica).up {
                sends(*connection);
            }
        }
        let timer = core.timers.first().map(|(at, _)| *at);
        let deadline = earliest(&[timer, core.homing.deadline(), core.inquiry_until]);
        let news = core.take_news();
        drop(core);
        self.share_news(news);
        deadline.map(|Time(at)| self.start + Duration::from_nanos(at))
    }

    /// Passes on what is queued for a replica, as far as this connection accepts it. Returns whether clients were
    /// waiting for the room that there is now.
    pub fn write(&self, replica: ReplicaId, connection: usize, quic: &mut Connection) -> bool {
        let mut core = self.lock();
        let state = core.replica(replica);
        let up = state.up.as_mut();
        // A former one may still be there, and what it took would be lost with it.
        let Some((_, out)) = up.filter(|(used, _)| *used == connection) else {
            return false;
        };
        out.write(quic);
        let has_room = out.bytes() <= QUEUE_BYTES_MAX;
        state.watch(quic, || self.now());
        has_room && !core.blocked.is_empty()
    }

    /// This connection to a replica can be used, and `out` leads to it.
    pub fn connected(self: &Arc<Shared>, replica: ReplicaId, connection: usize, out: OutStream) {
        let now = self.now();
        self.change(|core| core.connected(now, replica, connection, out));
    }

    pub fn disconnected(self: &Arc<Shared>, replica: ReplicaId, reason: String, refused: Refusal) {
        self.change(|core| {
            core.replica(replica).disconnected(reason, refused);
            core.each(|member| member.session.on_disconnected(replica));
            match refused {
                Refusal::None => core.search.failed(replica),
                Refusal::Crowded { .. } | Refusal::Lasting => core.search.refused(replica),
            }
            core.seek();
        });
    }
}

impl Core {
    fn join(&mut self, now: Time, mut member: Member) -> usize {
        for replica in self.search.replicas().iter() {
            member.session.learn(replica);
        }
        if let Some((ballot, leader)) = self.search.leader() {
            let message = ServerMessage::Leader {
                ballot,
                leader: Some(leader),
            };
            member.session.on_message(now, leader, message);
        }
        for (id, state) in (0..).zip(&self.replicas) {
            if state.up.is_some() {
                member.session.on_connected(now, ReplicaId(id));
            }
            if state.is_missed() || self.search.trial() == Some(ReplicaId(id)) {
                member.session.on_doubted(now, ReplicaId(id));
            }
            if let Some((ballot, leader)) = state.announced {
                let message = ServerMessage::Leader { ballot, leader };
                member.session.on_message(now, ReplicaId(id), message);
            }
        }
        let free = self.members.iter().position(Option::is_none);
        let at = free.unwrap_or(self.members.len());
        if at == self.members.len() {
            self.members.push(None);
        }
        self.by_token.insert(member.token, at);
        self.members[at] = Some(Box::new(member));
        self.note(at);
        at
    }

    fn connected(&mut self, now: Time, replica: ReplicaId, connection: usize, out: OutStream) {
        let was_up = self.replica(replica).connected(connection, out);
        self.each(|member| member.session.on_connected(now, replica));
        self.search.connected(replica);
        self.reach_home(now, replica);
        self.seek();
        if was_up && let Some(member) = self.members.iter_mut().flatten().next() {
            member.reconnects += 1;
        }
    }

    /// The client with this number, which has not left.
    pub fn member(&mut self, at: usize) -> &mut Member {
        let member = self.members[at].as_deref_mut();
        member.expect("a client uses its number until it leaves")
    }

    pub fn replica(&mut self, replica: ReplicaId) -> &mut ReplicaState {
        &mut self.replicas[usize::from(replica.0)]
    }

    /// Something has happened to a client. It may have left since.
    pub fn note(&mut self, at: usize) {
        if let Some(member) = &mut self.members[at]
            && !std::mem::replace(&mut member.is_pending, true)
        {
            self.pending.push(at);
        }
    }

    /// Something has happened to all clients, and their users look at the connections again.
    fn each(&mut self, change: impl Fn(&mut Member)) {
        for at in 0..self.members.len() {
            if let Some(member) = &mut self.members[at] {
                change(member);
                member.changed.notify_waiters();
                self.note(at);
            }
        }
    }

    /// Passes a message on to the session that it concerns.
    fn take(&mut self, now: Time, from: ReplicaId, message: ServerMessage) {
        let session = match &message {
            ServerMessage::StatusReply(status) => {
                self.judge_home(now, from, status);
                return self.replica(from).answer_status(status);
            }
            ServerMessage::TransferReply(_) | ServerMessage::MembersReply(_) => {
                return self.replica(from).answer_order(message);
            }
            ServerMessage::Leader { ballot, leader } => {
                return self.announced(now, from, (*ballot, *leader));
            }
            ServerMessage::Addresses(addresses) => return self.hear_addresses(addresses),
            ServerMessage::Opened { token, session } => {
                return self.opened(now, from, *token, *session);
            }
            ServerMessage::Refused(refused) if refused.session == SessionId::NONE => {
                let at = self.by_token.get(&refused.expected.0).copied();
                self.close_again(from);
                return self.tell(now, from, at, message);
            }
            ServerMessage::Answers(Answers { token, applied, .. }) => {
                self.end_inquiry();
                let at = self.by_token.get(token).copied();
                if at.is_some_and(|at| self.member(at).session.reads().is_for_any_replica()) {
                    self.note_answer(now, *applied);
                }
                return self.tell(now, from, at, message);
            }
            ServerMessage::Unanswered(Unanswered { token, .. }) => {
                let at = self.by_token.get(token).copied();
                return self.tell(now, from, at, message);
            }
            ServerMessage::Refused(refused) => {
                self.note_refusal(refused);
                refused.session
            }
            ServerMessage::Replies(replies) => {
                if self.search.find() {
                    self.seek();
                }
                replies.session
            }
            ServerMessage::Gone { session, .. }
            | ServerMessage::Closed { session }
            | ServerMessage::Held { session, .. } => *session,
        };
        let at = self.by_session.get(&session).copied();
        self.tell(now, from, at, message);
    }

    /// A message for a client that has left is ignored.
    fn tell(&mut self, now: Time, from: ReplicaId, at: Option<usize>, message: ServerMessage) {
        if let Some(at) = at {
            self.step(now, at, |session| session.on_message(now, from, message));
        }
    }

    /// Tells a session something, after which it may doubt that the leader is where it was.
    fn step(&mut self, now: Time, at: usize, step: impl FnOnce(&mut Session)) {
        let session = &mut self.member(at).session;
        let asked = session.answering();
        step(session);
        if session.take_wish_for_others() {
            let leader = session.leader();
            if let Some(silent) = asked.filter(|_| asked != session.answering()) {
                self.search.note_unfit(silent);
            }
            self.doubt_leader(now, leader);
        }
        self.note(at);
    }

    fn opened(&mut self, now: Time, from: ReplicaId, token: u64, session: SessionId) {
        let at = self.by_token.get(&token).copied();
        self.tell(now, from, at, ServerMessage::Opened { token, session });
        if let Some(at) = at
            && self.member(at).session.id() == Some(session)
        {
            self.member(at).opened = Some(session);
            self.by_session.insert(session, at);
        } else {
            // A repeated request has opened a second one, which nobody uses.
            self.close(from, session);
        }
        self.close_again(from);
    }

    /// Lets the sessions handle their timeouts.
    pub fn expire(&mut self, now: Time) {
        if self.inquiry_until.is_some_and(|until| until <= now) {
            self.end_inquiry();
        }
        self.expire_homing(now);
        while let Some((wake_at, at)) = self.timers.first().copied()
            && wake_at <= now
        {
            self.timers.pop_first();
            let member = self.members[at].as_mut().expect("it has a timer");
            member.wake_at = None;
            (member.session).note_arrivals(|id| self.replicas[usize::from(id.0)].heard_at);
            self.step(now, at, |session| session.tick(now));
        }
    }

    /// Requests the status of a replica. Returns `None` if it is not connected yet.
    pub fn ask_status(&mut self, replica: ReplicaId) -> Option<oneshot::Receiver<ReplicaStatus>> {
        let state = self.replica(replica);
        state.status.retain(|waiting| !waiting.is_closed());
        if state.status.is_empty() && !self.say(replica, &ClientMessage::Status) {
            self.search.ask(replica);
            self.seek();
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        self.replica(replica).status.push(sender);
        Some(receiver)
    }

    /// The deadline of a session moves with every reply. Looking too early once is cheaper than moving the timer each
    /// time.
    fn schedule(&mut self, at: usize, member: &mut Member) {
        let Some(deadline) = member.session.deadline() else {
            return;
        };
        self.idle_calls.clear();
        match member.wake_at {
            Some(wake_at) if wake_at <= deadline => return,
            Some(wake_at) => {
                self.timers.remove(&(wake_at, at));
            }
            None => {}
        }
        member.wake_at = Some(deadline);
        self.timers.insert((deadline, at));
    }

    /// Whether this client cannot get a session as things are.
    pub fn is_refused(&mut self, at: usize) -> bool {
        let leader = self.member(at).session.leader();
        let mut configured = self.replicas.iter().filter(|state| state.configured);
        let leader = leader.map(|leader| &self.replicas[usize::from(leader.0)]);
        let by_leader = leader.is_some_and(|leader| leader.refuses() && !leader.may_be_elsewhere());
        by_leader || configured.all(ReplicaState::refuses)
    }

    /// Whether every replica that these clients would try has failed them, at least one of them for a lasting reason.
    pub fn is_refused_for_good(&self) -> bool {
        let has_failed = |id: ReplicaId| self.replicas[usize::from(id.0)].failure.is_some();
        self.replicas.iter().all(|state| state.up.is_none())
            && self.replicas.iter().any(ReplicaState::refuses_for_good)
            && self.search.sought().iter().all(has_failed)
    }

    /// Whether every replica of the configuration has a lasting reason.
    pub fn is_refused_by_all(&self) -> bool {
        let mut configured = self.replicas.iter().filter(|state| state.configured);
        configured.all(ReplicaState::refuses_for_good)
    }
}
