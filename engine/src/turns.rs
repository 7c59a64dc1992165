//! Turns between sessions: one that sends thousands of commands at a time must not fill the slots in which others wait for
//! one.
//!
//! A slot takes as long as its commands need, and everybody in it waits for all of them. So as long as there are sessions
//! with little to say, one with much more gives a part of it to each slot. Where everybody has much, or nobody else is
//! there, nothing waits: slots are as large as they can be, which is what makes them cheap.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::entry::Entry;
use crate::ids::{IdMap, SessionId};
use crate::wire::client::{LENGTH_BYTES, REQUEST_HEADER_BYTES, Request, runs};

/// What a session may add to a batch before it counts as greedy, and about the size of the pieces into which the rest is
/// divided.
pub const SESSION_TURN_BYTES: usize = 16 << 10;
/// A single modest session is expected to come back within this many batches. Many are waited for longer, because hundreds that
/// were answered together take a while to send again.
const BATCHES_REMEMBERED: usize = 8;
/// Each batch forgets this fraction of the modest sessions that are expected.
const FADING: usize = 16;
/// A session is not modest for this many batches after it was greedy, however little it has in them. Otherwise the short requests
/// of heavy clients would get each other's long ones cut, whose replies come in pieces and lead to further short requests.
const BATCHES_GREEDY: u8 = 32;

/// What each session has in the open batch, and what greedy ones have beyond that.
#[derive(Clone, Debug, Default)]
pub struct Turns {
    shares: IdMap<SessionId, usize>,
    /// The sessions that were greedy lately, and for how many more batches that counts.
    greedy: IdMap<SessionId, u8>,
    /// The number of sessions in the open batch that are not among those.
    modest: usize,
    /// The most that a recent batch had, times [`BATCHES_REMEMBERED`].
    remembered: usize,
    /// Whose turn is next.
    order: VecDeque<SessionId>,
    waiting: IdMap<SessionId, VecDeque<Entry>>,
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
        Some(queue.range(before..).map(Entry::encoded_bytes).sum())
    }

    /// Whether a session has had its turn in this batch while others want theirs.
    fn is_greedy(&mut self, session: SessionId, bytes: usize) -> bool {
        let share = self.shares.entry(session).or_default();
        let before = *share;
        *share += bytes;
        if *share <= SESSION_TURN_BYTES {
            self.modest += usize::from(before == 0 && !self.greedy.contains_key(&session));
            return false;
        }
        let was_greedy = self.greedy.insert(session, BATCHES_GREEDY).is_some();
        self.modest -= usize::from(before > 0 && !was_greedy);
        self.modest > 0 || self.remembered > 0
    }

    /// The size of the next piece, if any is waiting. Each batch leaves room for it.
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
        let next = queue.pop_front();
        match queue.is_empty() {
            true => drop(self.waiting.remove(&session)),
            false => self.order.push_back(session),
        }
        next
    }

    /// The open batch is complete.
    pub fn end_batch(&mut self) {
        let faded = self.remembered - self.remembered.div_ceil(FADING);
        self.remembered = faded.max(self.modest * BATCHES_REMEMBERED);
        self.modest = 0;
        self.shares.clear();
        self.greedy.retain(|session, batches| {
            *batches -= u8::from(!self.waiting.contains_key(session));
            *batches > 0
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
mod tests {
    use std::collections::HashMap;

    use bytes::{BufMut, BytesMut};

    use super::*;
    use crate::batch::{Batcher, entries};
    use crate::ids::CommandNumber;

    const BATCH_BYTES_MAX: usize = 1 << 20;
    const COMMAND_BYTES: usize = 100;

    fn request(session: u64, first: u64, count: u32) -> Entry {
        let mut commands = BytesMut::new();
        for number in first..first + u64::from(count) {
            commands.put_u32_le(COMMAND_BYTES as u32);
            commands.put_u64_le(number);
            commands.put_bytes(0, COMMAND_BYTES - 8);
        }
        Entry::Commands(Request {
            session: SessionId(session),
            first: CommandNumber(first),
            acknowledged: CommandNumber(1),
            count,
            commands: commands.freeze(),
        })
    }

    /// The number of commands of each session in the next batch, and their numbers are checked to be the next ones.
    fn take(batcher: &mut Batcher, next: &mut HashMap<u64, u64>) -> Option<HashMap<u64, u32>> {
        let mut counts = HashMap::new();
        for entry in entries(batcher.take()?).expect("well-formed") {
            let Entry::Commands(request) = entry else {
                continue;
            };
            let expected = next.entry(request.session.0).or_insert(1);
            assert_eq!(request.first.0, *expected, "{:?}", request.session);
            *expected = request.end().0;
            *counts.entry(request.session.0).or_default() += request.count;
        }
        Some(counts)
    }

    /// One session with 4,096 commands does not keep those waiting that have one each, and gets its turns.
    #[test]
    fn a_greedy_session_shares_each_slot_with_the_modest_ones() {
        let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
        let mut sent = 1;
        // Before the others are known, it has a slot for itself.
        batcher.push(&request(1, sent, 4_000));
        sent += 4_000;
        assert_eq!(take(&mut batcher, &mut next), Some([(1, 4_000)].into()));
        for slot in 1..=50 {
            let greedy = 4_096 - (sent - next[&1]) as u32;
            for session in 2..=256 {
                batcher.push(&request(session, slot, 1));
                if session == 100 && greedy > 0 {
                    batcher.push(&request(1, sent, greedy));
                    sent += u64::from(greedy);
                }
            }
            let counts = take(&mut batcher, &mut next).expect("a batch");
            assert_eq!(counts.len(), 256, "slot {slot}: everybody has a turn");
            assert!((100..=700).contains(&counts[&1]), "{}", counts[&1]);
        }
        // When nobody else comes, nothing waits any more.
        let mut left = 0;
        while let Some(counts) = take(&mut batcher, &mut next) {
            left += counts[&1];
        }
        assert_eq!((next[&1], batcher.bytes()), (sent, 0));
        assert!(left > 3_000);
    }

    /// The commands of a greedy session in each batch, after so many modest ones were in a batch and while none comes back.
    fn batches_after(modest: u64) -> Vec<u32> {
        let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
        for session in 2..2 + modest {
            batcher.push(&request(session, 1, 1));
        }
        take(&mut batcher, &mut next);
        let mut sent = 0;
        let mut one = || {
            let waiting = sent + 1 - next.get(&1).unwrap_or(&1);
            batcher.push(&request(1, sent + 1, 4_096 - waiting as u32));
            sent += 4_096 - waiting;
            take(&mut batcher, &mut next).expect("a batch")[&1]
        };
        (0..100).map(|_| one()).collect()
    }

    /// Modest sessions come in waves, and a long slot between two of them would delay the whole next one.
    #[test]
    fn a_greedy_session_has_short_slots_while_many_modest_ones_are_expected() {
        let batches = batches_after(255);
        let longest = batches[..20].iter().max();
        assert!(longest <= Some(&160), "{batches:?}");
        assert_eq!(batches.last(), Some(&4_096), "they are forgotten");
    }

    #[test]
    fn one_modest_session_costs_a_greedy_one_only_the_slots_that_they_share() {
        assert_eq!(batches_after(1), [4_096; 100]);
    }

    /// The replies to a request that was cut come in pieces, and make a closed loop send short requests. If those counted as modest,
    /// heavy clients would keep each other's requests cut for ever.
    #[test]
    fn the_short_requests_of_a_heavy_session_do_not_get_long_ones_cut() {
        let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
        let mut sent = [1; 3];
        for slot in 0..60 {
            for (session, sent) in sent.iter_mut().enumerate() {
                let is_short = slot > 0 && slot % 3 == session;
                let count = if is_short { 2 } else { 2_000 };
                let is_cut = batcher.push(&request(session as u64 + 1, *sent, count));
                assert!(!is_cut, "slot {slot}, session {session}");
                *sent += u64::from(count);
            }
            take(&mut batcher, &mut next);
        }
    }

    #[test]
    fn a_session_that_was_greedy_long_ago_is_modest_again() {
        let mut batcher = Batcher::new(BATCH_BYTES_MAX);
        batcher.push(&request(1, 1, 2_000));
        batcher.take();
        for first in 2_001..=2_000 + u64::from(BATCHES_GREEDY) {
            batcher.push(&request(1, first, 1));
            batcher.take();
        }
        batcher.push(&request(1, 2_001 + u64::from(BATCHES_GREEDY), 1));
        assert!(batcher.push(&request(2, 1, 2_000)), "it has to wait");
    }

    #[test]
    fn where_everybody_has_much_slots_are_full() {
        let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
        for slot in 0..10 {
            for session in 1..=4 {
                batcher.push(&request(session, 1 + slot * 2_000, 2_000));
            }
            let counts = take(&mut batcher, &mut next).expect("a batch");
            assert_eq!(counts.values().sum::<u32>(), 8_000);
            assert_eq!(batcher.take(), None);
        }
    }

    /// Under overload, when the modest ones alone fill every slot.
    #[test]
    fn nobody_starves() {
        let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
        batcher.push(&request(1, 1, 100));
        batcher.push(&request(2, 1, 1));
        batcher.push(&request(1, 101, 4_000));
        let mut slots = 0;
        for round in 0_u64.. {
            for session in 3..=200 {
                batcher.push(&request(session, 1 + round * 60, 60));
            }
            take(&mut batcher, &mut next);
            slots += 1;
            if next.get(&1) == Some(&4_101) {
                break;
            }
            assert!(slots < 100, "{next:?}");
        }
    }

    #[test]
    fn the_end_of_a_session_does_not_overtake_its_commands() {
        let mut batcher = Batcher::new(BATCH_BYTES_MAX);
        batcher.push(&request(2, 1, 1));
        batcher.push(&request(1, 1, 3_000));
        let close = Entry::Close {
            session: SessionId(1),
            token: 7,
        };
        batcher.push(&close);
        let mut all = Vec::new();
        while let Some(value) = batcher.take() {
            all.extend(entries(value).expect("well-formed"));
        }
        assert_eq!(all.last(), Some(&close));
        let count = |entry: &Entry| match entry {
            Entry::Commands(request) => request.count,
            _ => 0,
        };
        assert_eq!(all.iter().map(count).sum::<u32>(), 3_001);
    }
}
