//! Client sessions with exactly-once execution, part of the replicated state.
//!
//! The commands of a session are executed in the order of their numbers, each exactly once: command `n` only executes
//! right after `n - 1`. Repeated commands are answered from cached replies, and a command that would leave a gap is
//! skipped, so that its client sends the missing one again. Sessions are opened, closed and evicted by log
//! entries, so that all replicas agree on them (after RIFL, Lee et al., SOSP 2015).
//!
//! When there are too many sessions, the owner with the most sessions loses one: first one that was never used, then
//! one that was hardly used, then any other, and the longest idle of each kind. The leader chooses it, because it knows
//! which clients are connected ([`crate::admission`]).

mod longest_idle;
mod rank;
mod snapshot;

use std::collections::BTreeSet;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::entry::Entry;
use crate::ids::{CommandNumber, IdMap, Owner, SessionId, Slot};
use crate::prefetch::ReadAhead;
use crate::queue::Queue;
use crate::reply::{RepliesFrame, Scratch, copy_to_keep};
use crate::seams::{PREFETCH_MAX, StateMachine};
use crate::walk::{SnapshotWalk, Stamp};
use crate::wire::client::Request;

use longest_idle::LongestIdle;
pub use rank::LITTLE_COMMANDS;
pub use rank::Rank;
use rank::Ranks;
use snapshot::Walk;

/// The maximum number of sessions. These limits decide what is executed, so they are constants, equal on every
/// replica.
pub const SESSIONS_MAX: usize = 16_384;
/// The maximum number of commands per session whose replies have not been acknowledged.
pub const SESSION_OUTSTANDING_MAX: u64 = 65_536;
/// The maximum size of the cached replies of one session. The oldest are dropped first.
pub const SESSION_REPLY_BYTES_MAX: usize = 4 << 20;
/// The maximum size of all cached replies. Those of the longest idle session are dropped first.
pub const REPLY_BYTES_MAX: usize = 256 << 20;

/// The session table. It is part of the replicated state: equal on every replica after the same slots.
#[derive(Clone, Debug)]
pub struct Sessions {
    table: IdMap<SessionId, Session>,
    ranks: Ranks,
    /// The sessions that were active since they were ranked. The order is rarely needed, and to keep it would move a session in a
    /// tree for each request, so it is brought up to date on demand.
    outdated: BTreeSet<SessionId>,
    reply_bytes: usize,
    longest_idle: LongestIdle,
    walk: Walk,
    /// Statistics.
    pub counters: Counters,
}

/// Statistics on commands and sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Commands executed.
    pub commands_applied: u64,
    /// Commands skipped because they had been executed before.
    pub duplicates_skipped: u64,
    /// Commands skipped because an earlier one was missing.
    pub gaps_skipped: u64,
    /// Commands skipped because their session was not open.
    pub unknown_skipped: u64,
    /// Sessions opened.
    pub sessions_opened: u64,
    /// Sessions evicted.
    pub sessions_evicted: u64,
    /// Sessions not opened because there were too many.
    pub sessions_refused: u64,
    /// Sessions closed by their clients.
    pub sessions_closed: u64,
    /// Sessions examined to make room for the replies of others.
    pub sessions_emptied: u64,
}

#[derive(Clone, Debug)]
struct Session {
    /// The secret that its client generated when it opened the session. Anyone who knows it may use the session.
    token: u64,
    owner: Owner,
    /// The last command executed.
    last: CommandNumber,
    /// The client has received the reply to every command below this one.
    acknowledged: CommandNumber,
    /// The slot in which this session was last active. The longest idle one is evicted first.
    active: Slot,
    /// The rank under which it is still listed, if it was active since.
    outdated_rank: Option<Rank>,
    /// Encoded replies to commands that the client has not acknowledged yet, in order.
    replies: Queue<CachedFrame>,
    reply_bytes: usize,
    stamp: Stamp,
}

#[derive(Clone, Debug)]
struct CachedFrame {
    end: CommandNumber,
    frame: Bytes,
}

/// The cached replies to a repeated request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedReplies {
    /// Commands below this one were executed, but their replies are no longer cached.
    pub from: CommandNumber,
    /// The frames, in the order of their commands.
    pub frames: Vec<Bytes>,
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyOutcome {
    /// The frame with the replies of the commands that were executed.
    Executed(Bytes),
    /// A session was opened.
    Opened(SessionId),
    /// The session is over, as its client asked.
    Closed,
    /// There are too many sessions.
    Crowded,
    /// Nothing was executed.
    Skipped,
    /// The session is not open.
    Unknown,
}

impl Sessions {
    /// The number of open sessions.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Whether there are no open sessions.
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Each session with its last executed command, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (SessionId, CommandNumber)> + '_ {
        self.table.iter().map(|(id, session)| (*id, session.last))
    }

    /// A hash of the session table that depends only on the log, no matter whether the table was built by replay or
    /// from a snapshot. It includes the number and size of cached replies; their contents are covered by the hash of
    /// the state machine. This takes one pass over at most [`SESSIONS_MAX`] sessions, in any order.
    pub fn hash(&self) -> u64 {
        let of_one = |(id, session): (&SessionId, &Session)| {
            let fields = [
                id.0,
                session.token,
                session.owner.0,
                session.last.0,
                session.acknowledged.0,
                session.active.0,
                session.replies.len() as u64,
                session.reply_bytes as u64,
            ];
            let mut bytes = [0; 8 * 8];
            for (at, field) in bytes.chunks_exact_mut(8).zip(fields) {
                at.copy_from_slice(&field.to_le_bytes());
            }
            xxh3_64(&bytes)
        };
        self.table.iter().map(of_one).fold(0, u64::wrapping_add)
    }

    /// The last executed command of a session, if the session is open.
    pub fn last(&self, session: SessionId) -> Option<CommandNumber> {
        self.table.get(&session).map(|session| session.last)
    }

    /// The token of a session, if the session is open.
    pub fn token(&self, session: SessionId) -> Option<u64> {
        self.table.get(&session).map(|session| session.token)
    }

    /// The client of an open session has received the reply to every command below the returned one.
    pub fn acknowledged(&self, session: SessionId) -> CommandNumber {
        self.table
            .get(&session)
            .map_or(CommandNumber(0), |session| session.acknowledged)
    }

    /// The cached replies to the executed commands from `first` up to but not including `end`. Never more than that: a
    /// session may have tens of thousands of frames, and repeating each of its requests must not resend all of them
    /// every time.
    pub fn cached(
        &self,
        session: SessionId,
        first: CommandNumber,
        end: CommandNumber,
    ) -> Option<CachedReplies> {
        let session = self.table.get(&session)?;
        let at = session
            .replies
            .partition_point(|cached| cached.end <= first);
        let begin = match session.replies.get(at) {
            Some(oldest) => oldest.begin(),
            None => session.last.plus(1),
        };
        let from = begin.max(first);
        let mut frames = Vec::new();
        let mut next = from;
        for cached in session.replies.iter().skip(at) {
            if next >= end {
                break;
            }
            frames.push(cached.frame.clone());
            next = cached.end;
        }
        Some(CachedReplies { from, frames })
    }

    /// The sessions of which one has to go if `opener` opens another one, in this order.
    pub fn candidates(&mut self, opener: Owner, after: Option<Rank>) -> impl Iterator<Item = Rank> {
        self.update_ranks();
        self.ranks.of(self.ranks.largest_owner(opener), after)
    }

    /// The same for the sessions of all owners, one owner after the other.
    pub(crate) fn ranks_after(&mut self, after: Option<Rank>) -> impl Iterator<Item = Rank> {
        self.update_ranks();
        self.ranks.after(after)
    }

    fn update_ranks(&mut self) {
        for id in std::mem::take(&mut self.outdated) {
            let session = self.table.get_mut(&id).expect("only open ones are listed");
            let before = session.outdated_rank.take().expect("it was active");
            self.ranks.replace(before, session.rank(id));
        }
    }

    /// The number of sessions that an owner has.
    pub fn count_of(&self, owner: Owner) -> usize {
        self.ranks.count(owner)
    }

    /// Who has to make room for another session of `opener`: that owner itself, unless another one would still have more.
    pub fn largest_owner(&self, opener: Owner) -> Owner {
        self.ranks.largest_owner(opener)
    }

    /// Applies the entry at position `index` of a slot.
    pub fn apply<M: StateMachine>(
        &mut self,
        slot: Slot,
        index: usize,
        entry: &Entry,
        machine: &mut M,
        scratch: &mut Scratch,
    ) -> ApplyOutcome {
        match entry {
            Entry::Commands(request) => self.execute(slot, request, machine, scratch),
            Entry::Open { token, owner } => self.open(slot, index, *token, *owner),
            Entry::Close { session, token } => self.close(*session, *token),
            Entry::Evict { session, active } => self.evict(*session, *active),
            Entry::Readmit(_) | Entry::Change(_) | Entry::Lease { .. } => ApplyOutcome::Skipped,
        }
    }

    fn execute<M: StateMachine>(
        &mut self,
        slot: Slot,
        request: &Request,
        machine: &mut M,
        scratch: &mut Scratch,
    ) -> ApplyOutcome {
        let id = request.session;
        let Some(session) = self.table.get_mut(&id) else {
            self.counters.unknown_skipped += u64::from(request.count);
            return ApplyOutcome::Unknown;
        };
        if request.count == 0 {
            return ApplyOutcome::Skipped;
        }
        session.save_to(&mut self.walk, id);
        if session.outdated_rank.is_none() {
            session.outdated_rank = Some(session.rank(id));
            self.outdated.insert(id);
        }
        session.active = slot;
        self.longest_idle.note(slot, id);
        let cached = session.reply_bytes;
        let applied = session.execute(request, machine, scratch, &mut self.counters);
        self.reply_bytes = self.reply_bytes + session.reply_bytes - cached;
        if self.reply_bytes > REPLY_BYTES_MAX {
            self.bound_replies(slot);
        }
        applied
    }

    fn close(&mut self, id: SessionId, token: u64) -> ApplyOutcome {
        match self.table.get(&id) {
            None => ApplyOutcome::Unknown,
            Some(session) if session.token != token => ApplyOutcome::Skipped,
            Some(_) => {
                self.remove(id);
                self.counters.sessions_closed += 1;
                ApplyOutcome::Closed
            }
        }
    }

    /// Drops the cached replies of the longest idle sessions until the rest fits. If one of them retries, it only
    /// learns that its commands were executed.
    fn bound_replies(&mut self, slot: Slot) {
        while self.reply_bytes > REPLY_BYTES_MAX {
            let holders = self.table.iter().filter(|(_, each)| each.reply_bytes > 0);
            let holders = holders.map(|(id, each)| (each.active, *id));
            let next = self.longest_idle.next(slot, holders);
            let (active, id) = next.expect("some session has these replies");
            self.counters.sessions_emptied += 1;
            let Some(session) = self.table.get_mut(&id).filter(|s| s.active == active) else {
                continue;
            };
            if session.reply_bytes == 0 {
                continue;
            }
            session.save_to(&mut self.walk, id);
            self.reply_bytes -= session.drop_replies(CommandNumber(u64::MAX));
        }
    }

    fn open(&mut self, slot: Slot, index: usize, token: u64, owner: Owner) -> ApplyOutcome {
        assert!(
            index < 1 << SessionId::OPENS_PER_SLOT_BITS,
            "a batch holds at most 65536 requests"
        );
        if self.table.len() >= SESSIONS_MAX {
            self.counters.sessions_refused += 1;
            return ApplyOutcome::Crowded;
        }
        let id = session_id(slot, index);
        let session = Session {
            token,
            owner,
            last: CommandNumber(0),
            acknowledged: CommandNumber(0),
            active: slot,
            outdated_rank: None,
            replies: Queue::default(),
            reply_bytes: 0,
            stamp: self.walk.stamp(),
        };
        self.ranks.insert(session.rank(id));
        self.table.insert(id, session);
        self.counters.sessions_opened += 1;
        ApplyOutcome::Opened(id)
    }

    fn evict(&mut self, id: SessionId, active: Slot) -> ApplyOutcome {
        match self.table.get(&id) {
            None => ApplyOutcome::Unknown,
            Some(session) if session.active != active => ApplyOutcome::Skipped,
            Some(_) => {
                self.remove(id);
                self.counters.sessions_evicted += 1;
                // If its client has come back by now, it is told so.
                ApplyOutcome::Unknown
            }
        }
    }

    fn remove(&mut self, id: SessionId) {
        let mut session = self.table.remove(&id).expect("only open ones are removed");
        self.ranks.remove(session.listed_rank(id));
        self.outdated.remove(&id);
        session.save_to(&mut self.walk, id);
        self.reply_bytes -= session.reply_bytes;
    }
}

impl Default for Sessions {
    fn default() -> Sessions {
        Sessions {
            table: IdMap::default(),
            ranks: Ranks::default(),
            outdated: BTreeSet::new(),
            reply_bytes: 0,
            longest_idle: LongestIdle::default(),
            walk: SnapshotWalk::new(0),
            counters: Counters::default(),
        }
    }
}

/// The id of the session opened by the entry at position `index` of a slot. It is never reused, because slots are not.
pub fn session_id(slot: Slot, index: usize) -> SessionId {
    SessionId((slot.0 << SessionId::OPENS_PER_SLOT_BITS) | index as u64)
}

impl Session {
    fn rank(&self, session: SessionId) -> Rank {
        Rank::new(self.owner, self.last, self.active, session)
    }

    fn listed_rank(&self, session: SessionId) -> Rank {
        self.outdated_rank.unwrap_or_else(|| self.rank(session))
    }

    /// Executes the part of a request that is next, and caches the replies.
    fn execute<M: StateMachine>(
        &mut self,
        request: &Request,
        machine: &mut M,
        scratch: &mut Scratch,
        counters: &mut Counters,
    ) -> ApplyOutcome {
        self.acknowledged = self.acknowledged.max(request.acknowledged);
        self.drop_replies(request.acknowledged);
        let next = self.last.plus(1);
        if request.first > next {
            counters.gaps_skipped += u64::from(request.count);
            return ApplyOutcome::Skipped;
        }
        let repeated = (next.0 - request.first.0).min(u64::from(request.count));
        counters.duplicates_skipped += repeated;
        let fresh = u64::from(request.count) - repeated;
        if fresh == 0 {
            return ApplyOutcome::Skipped;
        }
        let mut frame = RepliesFrame::new(scratch, request.session, next);
        let commands = || request.iter().skip(repeated as usize);
        let mut ahead = commands();
        // Under a heavy load, a value has left the caches by the time it is chosen.
        let mut memory = ReadAhead::new(&request.commands);
        for (nth, command) in commands().enumerate() {
            if nth % PREFETCH_MAX == 0 {
                machine.prefetch(ahead.by_ref().take(PREFETCH_MAX));
            }
            memory.pass(command);
            frame.push(|reply| machine.apply(command, reply));
        }
        let frame = frame.finish();
        counters.commands_applied += fresh;
        self.last = next.plus(fresh as u32 - 1);
        self.remember(copy_to_keep(&frame));
        ApplyOutcome::Executed(frame)
    }

    /// Drops the cached replies of commands below `end` and returns their size.
    fn drop_replies(&mut self, end: CommandNumber) -> usize {
        let mut dropped = 0;
        while let Some(oldest) = self.replies.front() {
            if oldest.end > end {
                break;
            }
            dropped += oldest.frame.len();
            self.replies.pop_front();
        }
        self.replies.shrink();
        self.reply_bytes -= dropped;
        dropped
    }

    /// Caches the replies of the commands just executed, and drops older ones if necessary.
    fn remember(&mut self, frame: Bytes) {
        self.reply_bytes += frame.len();
        self.replies.push_back(CachedFrame {
            end: self.last.plus(1),
            frame,
        });
        let mut dropped = 0;
        while self.reply_bytes - dropped > SESSION_REPLY_BYTES_MAX && self.replies.len() > 1 {
            let oldest = self.replies.pop_front().expect("there are several");
            dropped += oldest.frame.len();
        }
        self.reply_bytes -= dropped;
    }
}

impl CachedFrame {
    /// The number of the first command answered. A frame damaged in a snapshot answers nothing.
    fn begin(&self) -> CommandNumber {
        let begin = self
            .frame
            .get(RepliesFrame::FIRST_AT..RepliesFrame::FIRST_AT + 8)
            .and_then(|bytes| bytes.try_into().ok())
            .map(u64::from_le_bytes);
        begin.map_or(self.end, CommandNumber)
    }
}

#[cfg(test)]
mod tests;
