//! Queries that wait until this replica may answer them, and how they are answered.
//!
//! A query only reads the state machine. Unless its client is content with an old state ([`ReadMode::Stale`]), it is linearizable:
//! its answer contains everything whose reply any client had received before the query was sent. It belongs to no session, so there is no order between a query and the commands
//! that its client has under way: only those answered before are certain to be seen.

mod open_parts;
mod ready;
mod room;

use std::collections::{HashSet, VecDeque};

use bytes::{BufMut, Bytes};

use crate::ids::{ClientId, Slot, Time};
use crate::message::Confirmation;
use crate::reply::{REPLIES_BYTES_MAX, Reply};
use crate::seams::{Network, PREFETCH_MAX, StateMachine};
use crate::state::State;
use crate::wire::client::{
    ANSWERS_HEAD_BYTES, Answers, LENGTH_BYTES, Queries, ReadMode, Reason, ServerMessage,
    Unanswered, put_answers_head,
};

pub use open_parts::OpenParts;
use ready::ReadyQueries;
use room::Room;

/// Once the queries that wait cost this much, clients are refused as busy. The last run may exceed it.
pub const QUERIES_WAITING_BYTES_MAX: usize = 16 << 20;
/// What each query costs in addition to its length, so that the limit also bounds their number.
pub const QUERY_COST_BYTES: usize = 32;
/// The least that a run costs. It has an entry in a queue, and each of the queues keeps the room that it once needed.
const RUN_COST_BYTES_MIN: usize = 256;
/// The memory of the three long queues themselves, of the lists of ready runs, and of the table of who has them.
pub(crate) const QUERY_QUEUES_BYTES_MAX: usize = 4
    * (QUERIES_WAITING_BYTES_MAX / RUN_COST_BYTES_MIN)
    * (size_of::<(Following, Run)>() + size_of::<(ClientId, usize)>());
/// Queries answered in one turn, which takes about a millisecond. The others wait for the next one, and heartbeats leave in
/// between.
pub const QUERIES_PER_TURN_MAX: u32 = 8_192;
/// The same limit in bytes of queries and replies, including those that were dropped. The last frame may exceed it.
pub const ANSWER_BYTES_PER_TURN_MAX: usize = REPLIES_BYTES_MAX;
/// A frame ends with the answer that makes it this long. Then the next client has its turn, and a client on a slow link sees progress.
const FRAME_BYTES_FULL: usize = 32 << 10;
/// Retry delay, in microseconds, when too many queries wait.
const RETRY_US: u32 = 2_000;

/// The queries that this replica has taken in.
#[derive(Debug, Default)]
pub struct QueryQueue {
    /// Those that wait until a quorum has confirmed this leader, oldest first.
    unconfirmed: VecDeque<(Confirmation, Run)>,
    /// The last confirmation.
    confirmed: Confirmation,
    /// Clients may have been told of every slot up to this one, so that queries which come now have to see them.
    pub told: Slot,
    /// This replica has applied every slot up to this one.
    applied: Slot,
    /// Those that are confirmed, and wait until a new leader knows what was chosen before.
    deferred: VecDeque<Run>,
    /// Whose they are. Later ones of these clients wait as well, because each gets its answers in order.
    deferring: HashSet<(ClientId, u64)>,
    /// Those that wait until this replica has applied as much as the leader says, oldest first.
    following: VecDeque<(Following, Run)>,
    /// Those that may be answered now.
    ready: ReadyQueries,
    room: Room,
    /// In which frames are built.
    buffer: Vec<u8>,
    /// Statistics.
    pub counters: Counters,
}

/// Statistics on queries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Queries answered.
    pub answered: u64,
    /// Those among them whose answer could be old.
    pub stale: u64,
    /// Queries taken in by a leader that had a lease.
    pub leased: u64,
    /// Queries answered by a new leader that still waited for the leases of others.
    pub early: u64,
    /// Queries that such a leader could answer only afterwards.
    pub deferred: u64,
    /// How often the queries of a client began to wait until it had taken earlier answers.
    pub waits: u64,
    /// Queries refused.
    pub refused: u64,
}

/// What queries wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// They are answered from whatever this replica has applied.
    Nothing,
    /// This leader has a lease, and only has to apply what clients have been told of.
    Apply,
    /// A quorum has to confirm this leader.
    Confirmation(Confirmation),
    /// The leader has to answer this question, and this replica has to apply as much as it says.
    ReadIndex(Following),
}

/// Queries at a replica that does not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Following {
    /// The question to the leader.
    pub question: u64,
    /// The answer: up to where this replica has to apply.
    pub index: Option<Slot>,
    /// When they came.
    pub since: Time,
}

#[derive(Debug)]
struct Run {
    client: ClientId,
    queries: Queries,
    /// What they cost when they came.
    bytes: usize,
    /// What the leader that took them in must have applied before it answers.
    after: Slot,
}

impl QueryQueue {
    /// Takes queries in, or refuses them if too many wait. Their own length does not count, or a crowd of short runs would take
    /// all room before there is enough for a long one.
    pub fn push(&mut self, client: ClientId, queries: Queries, wait: Wait) -> Result<(), Bytes> {
        if !self.room.is_open_to(client) {
            let retry_after_us = RETRY_US;
            return Err(self.refuse(&queries, Reason::Busy { retry_after_us }));
        }
        let bytes = queries.queries.len() + queries.count as usize * QUERY_COST_BYTES;
        let bytes = bytes.max(RUN_COST_BYTES_MIN);
        self.room.take(client, bytes);
        let run = Run {
            client,
            queries,
            bytes,
            after: self.told,
        };
        match wait {
            Wait::Nothing => self.ready.push(run),
            Wait::Apply => self.unconfirmed.push_back((self.confirmed, run)),
            Wait::Confirmation(confirmation) => self.unconfirmed.push_back((confirmation, run)),
            Wait::ReadIndex(following) => self.following.push_back((following, run)),
        }
        Ok(())
    }

    /// The refusal of a run of queries.
    pub fn refuse(&mut self, queries: &Queries, reason: Reason) -> Bytes {
        self.counters.refused += u64::from(queries.count);
        let unanswered = Unanswered {
            token: queries.token,
            first: queries.first,
            reason,
        };
        ServerMessage::Unanswered(unanswered).encode()
    }

    /// A quorum has confirmed this leader.
    pub fn confirm(&mut self, confirmed: Confirmation) {
        self.confirmed = self.confirmed.max(confirmed);
    }

    /// This leader has applied everything that was chosen before, so it can answer whatever a quorum has confirmed, unless a client
    /// had been told of more.
    pub fn release(&mut self) {
        self.deferring.clear();
        for run in self.deferred.drain(..) {
            self.ready.push(run);
        }
        let (confirmed, applied) = (self.confirmed, self.applied);
        while let Some((_, run)) = pop_if(&mut self.unconfirmed, is_seen(confirmed, applied)) {
            self.ready.push(run);
        }
    }

    /// The leader has answered this question and all before it.
    pub fn note_index(&mut self, question: u64, index: Slot) {
        let asked = |(following, _): &(Following, Run)| following.question <= question;
        let asked = self.following.partition_point(asked);
        // Those that were answered before come first.
        let unanswered = self.following.range_mut(..asked).rev();
        for (following, _) in unanswered.take_while(|(following, _)| following.index.is_none()) {
            following.index = Some(index);
        }
    }

    /// This replica has applied every slot up to this one.
    pub fn note_applied(&mut self, applied: Slot) {
        self.applied = applied;
        let has_applied = |(following, _): &(Following, Run)| {
            following.index.is_some_and(|index| index <= applied)
        };
        while let Some((_, run)) = pop_if(&mut self.following, has_applied) {
            self.ready.push(run);
        }
    }

    /// Whether a query may be answered now.
    pub fn is_due(&self) -> bool {
        self.ready.is_due()
            || self
                .unconfirmed
                .front()
                .is_some_and(is_seen(self.confirmed, self.applied))
    }

    /// When queries that wait for their clients need another call of [`QueryQueue::answer`], if the last one was at `answered_at`.
    pub fn postponed_until(&self, answered_at: Time) -> Option<Time> {
        self.ready.postponed_until(answered_at)
    }

    /// Forgets the queries of a client that could be answered now. The others are few, or wait only for a moment.
    pub fn client_gone(&mut self, client: ClientId) {
        self.room.give_back(client, self.ready.remove(client));
    }

    /// Answers what may be answered now, as far as one turn goes.
    pub fn answer<M: StateMachine>(
        &mut self,
        now: Time,
        state: &State<M>,
        network: &mut impl Network,
    ) {
        let mut left = TurnLimit::default();
        self.ready.resume();
        while !left.is_reached() {
            let has_backlog = |client| network.has_reply_backlog(client);
            let Some(front) = (self.ready).current(now, has_backlog, &mut self.counters.waits)
            else {
                return;
            };
            let (before, mode) = (front.queries.count, front.queries.mode);
            let (count_max, through) = (left.count, state.applied());
            let buffer = &mut self.buffer;
            let (frame, bytes) =
                answer_first(&mut front.queries, count_max, state, through, buffer);
            let (client, rest) = (front.client, front.queries.count);
            self.room.give_back(client, self.ready.advance());
            let answered = before - rest;
            self.counters.answered += u64::from(answered);
            self.counters.stale += match mode {
                ReadMode::Stale => u64::from(answered),
                ReadMode::Quorum | ReadMode::Lease | ReadMode::Follower => 0,
            };
            left.take(answered, bytes);
            network.reply(client, frame);
        }
    }

    /// The same for a leader that does not know yet whether everything was chosen that it has recovered. What may depend on that is
    /// deferred, and so is what finds its client with a backlog.
    pub fn answer_early<M: StateMachine>(
        &mut self,
        state: &State<M>,
        open: &OpenParts,
        network: &mut impl Network,
    ) {
        let mut left = TurnLimit::default();
        while !left.is_reached()
            && let Some((confirmation, mut run)) =
                pop_if(&mut self.unconfirmed, is_before(self.confirmed))
        {
            let whose = (run.client, run.queries.token);
            let is_certain = |query: &&[u8]| !open.include(state.machine.part(query));
            let certain = match self.deferring.contains(&whose) {
                true => 0,
                false => run.queries.iter().take_while(is_certain).count() as u32,
            };
            let mut end = run.queries.count - certain;
            while run.queries.count > end && !left.is_reached() {
                let before = run.queries.count;
                if network.has_reply_backlog(run.client) {
                    end = before;
                    break;
                }
                let (count_max, through) = (left.count.min(before - end), open.through());
                let buffer = &mut self.buffer;
                let (frame, bytes) =
                    answer_first(&mut run.queries, count_max, state, through, buffer);
                let answered = before - run.queries.count;
                self.counters.answered += u64::from(answered);
                self.counters.early += u64::from(answered);
                left.take(answered, bytes);
                network.reply(run.client, frame);
            }
            if run.queries.count > end {
                self.unconfirmed.push_front((confirmation, run));
            } else if end > 0 {
                self.counters.deferred += u64::from(end);
                self.deferring.insert(whose);
                self.deferred.push_back(run);
            } else {
                self.room.give_back(run.client, run.bytes);
            }
        }
    }

    /// This replica does not lead any more, so it cannot answer what waits for that.
    pub fn give_up(&mut self, mut send: impl FnMut(ClientId, Bytes)) {
        self.deferring.clear();
        if self.deferred.is_empty() && self.unconfirmed.is_empty() {
            return;
        }
        let unconfirmed = self.unconfirmed.drain(..).map(|(_, run)| run);
        for run in self
            .deferred
            .drain(..)
            .chain(unconfirmed)
            .collect::<Vec<_>>()
        {
            self.room.give_back(run.client, run.bytes);
            send(run.client, self.refuse(&run.queries, Reason::NotLeader));
        }
    }

    /// Gives up what has waited for a leader for longer than `patience_ns`, or for so long to be applied.
    pub fn expire(
        &mut self,
        now: Time,
        patience_ns: impl Fn() -> u64,
        mut send: impl FnMut(ClientId, Bytes),
    ) {
        let is_late =
            |(following, _): &(Following, Run)| now.since(following.since) >= patience_ns();
        while let Some((_, run)) = pop_if(&mut self.following, is_late) {
            self.room.give_back(run.client, run.bytes);
            send(run.client, self.refuse(&run.queries, Reason::NotCurrent));
        }
    }
}

/// What one turn may still answer.
struct TurnLimit {
    count: u32,
    bytes: usize,
}

impl Default for TurnLimit {
    fn default() -> TurnLimit {
        TurnLimit {
            count: QUERIES_PER_TURN_MAX,
            bytes: ANSWER_BYTES_PER_TURN_MAX,
        }
    }
}

impl TurnLimit {
    fn is_reached(&self) -> bool {
        self.count == 0 || self.bytes == 0
    }

    fn take(&mut self, count: u32, bytes: usize) {
        self.count -= count;
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

/// Whether queries wait for this confirmation or an earlier one.
fn is_before(confirmed: Confirmation) -> impl Fn(&(Confirmation, Run)) -> bool {
    move |(confirmation, _)| *confirmation <= confirmed
}

/// The same, and whether everything is applied that the queries have to see.
fn is_seen(confirmed: Confirmation, applied: Slot) -> impl Fn(&(Confirmation, Run)) -> bool {
    move |(confirmation, run)| *confirmation <= confirmed && run.after <= applied
}

/// The oldest entry, if it has this property.
fn pop_if<T>(queue: &mut VecDeque<T>, property: impl FnOnce(&T) -> bool) -> Option<T> {
    match queue.front().is_some_and(property) {
        true => queue.pop_front(),
        false => None,
    }
}

/// Answers the first queries of a run and removes them: at least one, at most `count_max`, and otherwise as many as
/// fill one frame. Only the reply to a single query can be too long, and is then empty. Returns the frame, and how many
/// bytes were read and written for it.
fn answer_first<M: StateMachine>(
    queries: &mut Queries,
    count_max: u32,
    state: &State<M>,
    through: Slot,
    buffer: &mut Vec<u8>,
) -> (Bytes, usize) {
    buffer.clear();
    buffer.resize(ANSWERS_HEAD_BYTES, 0);
    let (mut count, mut taken, mut in_vain) = (0, 0, 0);
    let mut ahead = queries.iter();
    for (nth, query) in queries.iter().take(count_max as usize).enumerate() {
        if nth % PREFETCH_MAX == 0 {
            state.machine.prefetch(ahead.by_ref().take(PREFETCH_MAX));
        }
        let at = buffer.len();
        buffer.extend_from_slice(&[0; LENGTH_BYTES]);
        let room = REPLIES_BYTES_MAX.saturating_sub(buffer.len());
        let mut reply = Reply::new(buffer, room);
        state.machine.query(query, &mut reply);
        in_vain += reply.dropped_bytes().unwrap_or(0);
        if reply.dropped_bytes().is_some() && count > 0 {
            buffer.truncate(at);
            break;
        }
        let length = buffer.len() - at - LENGTH_BYTES;
        buffer[at..at + LENGTH_BYTES].copy_from_slice(&(length as u32).to_le_bytes());
        count += 1;
        taken += LENGTH_BYTES + query.len();
        if buffer.len() >= FRAME_BYTES_FULL {
            break;
        }
    }
    drop(ahead);
    let frame = finish(queries, count, (state.applied(), through), buffer);
    queries.queries = queries.queries.slice(taken..);
    queries.first = queries.first.plus(count);
    queries.count -= count;
    let bytes = taken + in_vain + frame.len();
    (frame, bytes)
}

/// Completes the frame whose replies are in `buffer`.
fn finish(
    queries: &Queries,
    count: u32,
    (applied, through): (Slot, Slot),
    buffer: &mut [u8],
) -> Bytes {
    let answers = Answers {
        token: queries.token,
        first: queries.first,
        applied,
        through,
        count,
        replies: Bytes::new(),
    };
    let length = buffer.len();
    let mut head = &mut *buffer;
    head.put_u32_le((length - 4) as u32);
    put_answers_head(&mut head, &answers, length - ANSWERS_HEAD_BYTES);
    Bytes::copy_from_slice(buffer)
}
