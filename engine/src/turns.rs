//! Turns between sessions: one that sends thousands of commands at a time must not fill the slots in which others wait for
//! one.
//!
//! A slot takes as long as its commands need, and everybody in it waits for all of them. So as long as there are sessions
//! with little to say, one with much more gives a part of it to each slot. Where everybody has much, or nobody else is
//! there, nothing waits: slots are as large as they can be, which is what makes them cheap.
//!
//! Sessions are judged by what they add in a round. That is one batch, or as many as all that was waiting at its start would
//! fill. On a narrow link, batches are so short that even a heavy session has little in each.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::entry::Entry;
use crate::ids::{IdMap, SessionId};
use crate::wire::client::{LENGTH_BYTES, REQUEST_HEADER_BYTES, Request, runs};

/// What a session may add in a round before it counts as greedy, and about the size of the pieces into which the rest is
/// divided.
pub const SESSION_TURN_BYTES: usize = 16 << 10;
/// A single modest session is expected to come back within this many batches. Many are waited for longer, because hundreds that
/// were answered together take a while to send again.
const BATCHES_REMEMBERED: usize = 8;
/// Each batch forgets this fraction of the modest sessions that are expected.
const FADING: usize = 16;
/// A session is not modest for this many rounds after it was greedy, however little it has in them. Otherwise the short requests
/// of heavy clients would get each other's long ones cut, whose replies come in pieces and lead to further short requests.
const ROUNDS_GREEDY: u8 = 32;

/// What each session has added in this round, and what greedy ones have beyond that.
#[derive(Clone, Debug, Default)]
pub struct Turns {
    shares: IdMap<SessionId, usize>,
    /// The sessions that were greedy lately, and for how many more rounds that counts.
    greedy: IdMap<SessionId, u8>,
    /// The number of sessions in this round that are not among those.
    modest: usize,
    /// The most that a recent round had, times [`BATCHES_REMEMBERED`].
    remembered: usize,
    /// Whose turn is next.
    order: VecDeque<SessionId>,
    waiting: IdMap<SessionId, VecDeque<Entry>>,
    waiting_bytes: usize,
}

impl Turns {
    /// Decides whether an entry belongs into the open batch. If not, it is kept for a later turn of its session, and this
    /// returns the bytes that it has now.
    pub fn defer(&mut self, entry: &Entry) -> Option<usize> {
        let session = entry.session()?;
        if !self.waiting.contains_key(&session) && !self.is_greedy(session, entry.encoded_bytes()) {
            return None;
        }
        let queue = self.waiting.entry(session).or_insert_with(|| {
            self.order.push_back(session);
            VecDeque::new()
        });
        let before = queue.len();
        match entry {
            Entry::Commands(request) => queue.extend(pieces(request)),
            // The end of a session comes after its commands.
            other => queue.push_back(other.clone()),
        }
        let bytes = queue.range(before..).map(Entry::encoded_bytes).sum();
        self.waiting_bytes += bytes;
        Some(bytes)
    }

    /// Whether a session has had its turn in this round while others want theirs.
    fn is_greedy(&mut self, session: SessionId, bytes: usize) -> bool {
        let share = self.shares.entry(session).or_default();
        let before = *share;
        *share += bytes;
        if *share <= SESSION_TURN_BYTES {
            self.modest += usize::from(before == 0 && !self.greedy.contains_key(&session));
            return false;
        }
        let was_greedy = self.greedy.insert(session, ROUNDS_GREEDY).is_some();
        self.modest -= usize::from(before > 0 && !was_greedy);
        self.expects_modest()
    }

    /// Whether there is anybody for whose sake others should wait.
    pub fn expects_modest(&self) -> bool {
        self.modest > 0 || self.remembered > 0
    }

    /// The size of all that is waiting.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// The size of the next piece, if any is waiting.
    pub fn next_bytes(&self) -> Option<usize> {
        let next = self.order.front()?;
        self.waiting[next].front().map(Entry::encoded_bytes)
    }

    /// How much of what is waiting belongs into the open batch, which has `batch_bytes` and room for `room_bytes`. Greedy
    /// sessions add at most as much as the others have in it, so that it takes at most twice as long. A batch of their own
    /// delays the modest sessions that are about to come, so the more of those are expected, the shorter it is.
    pub fn allowance(&self, batch_bytes: usize, room_bytes: usize) -> usize {
        let share = match self.modest {
            0 => room_bytes / self.remembered.div_ceil(BATCHES_REMEMBERED).max(1),
            _ => batch_bytes,
        };
        share.max(SESSION_TURN_BYTES).min(room_bytes)
    }

    /// The next piece of the session whose turn it is.
    pub fn next(&mut self) -> Option<Entry> {
        let session = self.order.pop_front()?;
        let queue = self.waiting.get_mut(&session);
        let queue = queue.expect("who is in the order has something waiting");
        let next = queue.pop_front().expect("no queue is empty");
        self.waiting_bytes -= next.encoded_bytes();
        match queue.is_empty() {
            true => drop(self.waiting.remove(&session)),
            false => self.order.push_back(session),
        }
        Some(next)
    }

    /// A batch has left.
    pub fn end_batch(&mut self) {
        self.remembered -= self.remembered.div_ceil(FADING);
    }

    /// That batch was the last of its round.
    pub fn end_round(&mut self) {
        self.remembered = self.remembered.max(self.modest * BATCHES_REMEMBERED);
        self.modest = 0;
        self.shares.clear();
        self.greedy.retain(|session, rounds| {
            *rounds -= u8::from(!self.waiting.contains_key(session));
            *rounds > 0
        });
    }
}

/// Divides a request into several with the same commands. Their memory is their own: that of the request may belong to a much
/// larger buffer.
fn pieces(request: &Request) -> impl Iterator<Item = Entry> {
    let mut rest = Request {
        commands: Bytes::copy_from_slice(&request.commands),
        ..request.clone()
    };
    std::iter::from_fn(move || {
        let (mut bytes, mut count) = (0, 0);
        for command in runs(&rest.commands) {
            let length = LENGTH_BYTES + command.len();
            if count > 0 && REQUEST_HEADER_BYTES + bytes + length > SESSION_TURN_BYTES {
                break;
            }
            bytes += length;
            count += 1;
        }
        if count == 0 {
            return None;
        }
        let piece = Request {
            count,
            commands: rest.commands.split_to(bytes),
            ..rest.clone()
        };
        rest.first = piece.end();
        rest.count -= count;
        Some(Entry::Commands(piece))
    })
}

#[cfg(test)]
mod tests;
