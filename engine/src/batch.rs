//! Batches: the commands of one slot. A value is a sequence of requests (see [`crate::wire::client`]), encoded as they
//! arrived; an empty value is a no-op. Nothing is allocated per command between admission and execution.
//!
//! A malformed value, produced by a bug or a flipped bit on some replica, counts as a no-op as a whole. This depends
//! only on its bytes, so that every replica, every replay and the verifier agree, and no chosen value can ever stop a
//! replica.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use crate::entry::Entry;
use crate::message::{MEMORY_PER_BYTE_MAX, Value};
use crate::turns::Turns;
use crate::wire::DecodeError;
use crate::wire::client::Request;

/// Admitted requests waiting for room in the window.
#[derive(Clone, Debug)]
pub struct Batcher {
    batch_bytes_max: usize,
    /// A batch of this length is closed, though it could hold more.
    aim_bytes: usize,
    /// So is one that has reached this length, if it consists of long requests.
    part_bytes: usize,
    /// Full batches, oldest first.
    closed: VecDeque<Bytes>,
    open: BytesMut,
    turns: Turns,
    /// How many batches have to leave before the round of the turns ends.
    round_batches: usize,
    bytes: usize,
    new_entries: usize,
    /// About the size of the longest of the last batches. The next one starts with half as much room again, so that it is not
    /// moved as it grows: long and short ones often take turns.
    recent_bytes: usize,
}

impl Batcher {
    /// An empty batcher for values of at most `batch_bytes_max` bytes.
    pub fn new(batch_bytes_max: usize) -> Batcher {
        Batcher {
            batch_bytes_max,
            aim_bytes: batch_bytes_max,
            part_bytes: batch_bytes_max,
            closed: VecDeque::new(),
            open: BytesMut::new(),
            turns: Turns::default(),
            round_batches: 0,
            bytes: 0,
            new_entries: 0,
            recent_bytes: 0,
        }
    }

    /// Total bytes waiting.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The least that the next batch has. What waits for the turn of its session does not count.
    pub fn next_bytes(&self) -> usize {
        self.closed.front().map_or(self.open.len(), Bytes::len)
    }

    /// How many entries have come since a batch was last taken.
    pub fn new_entries(&self) -> usize {
        self.new_entries
    }

    /// Whether as much is waiting as a batch should have.
    pub fn is_full(&self) -> bool {
        self.bytes >= self.aim_bytes
    }

    /// Prefers batches of at most this length from now on. A longer entry is a batch of its own.
    pub fn aim_at(&mut self, bytes: usize) {
        self.aim_bytes = bytes.min(self.batch_bytes_max);
    }

    /// Begins another batch from now on when one has at least this length. This does not apply beside sessions
    /// with short requests: those cost so much each that shorter batches gain nothing, and heavy sessions are divided for them anyway.
    pub fn divide_at(&mut self, bytes: usize) {
        self.part_bytes = bytes;
    }

    /// Takes an entry in, for the open batch or for a later turn of its session, and returns whether it has to wait for that.
    /// Entries are never split across slots, but a long request may become several.
    pub fn push(&mut self, entry: &Entry) -> bool {
        let length = entry.encoded_bytes();
        assert!(length <= self.batch_bytes_max, "an entry of {length} bytes");
        self.new_entries += 1;
        if let Some(deferred) = self.turns.defer(entry) {
            self.bytes += deferred;
            return true;
        }
        self.bytes += length;
        // Those who wait for their turns get up to half of every batch.
        let reserved = self.turns.waiting_bytes().min(self.aim_bytes / 2);
        let lacks_room = self.open.len() + length > self.aim_bytes - reserved;
        let has_part = self.open.len() >= self.part_bytes && !self.turns.expects_modest();
        if !self.open.is_empty() && (lacks_room || has_part) {
            self.close();
        }
        self.append(entry);
        false
    }

    fn append(&mut self, entry: &Entry) {
        if self.open.is_empty() {
            let expected = (self.recent_bytes + self.recent_bytes / 2).min(self.aim_bytes);
            self.open.reserve(expected.max(entry.encoded_bytes()));
        }
        entry.put(&mut self.open);
    }

    /// Completes the open batch with pieces of those who wait for their turns.
    fn close(&mut self) {
        let begun = self.open.len();
        let room = self.aim_bytes.saturating_sub(begun);
        let allowed = begun + self.turns.allowance(begun, room);
        while let Some(length) = self.turns.next_bytes() {
            let is_first = self.open.len() == begun;
            let end = self.open.len() + length;
            if !is_first && end > allowed {
                break;
            }
            if end > self.batch_bytes_max {
                // A long command has a batch of its own.
                self.seal();
            }
            let next = self.turns.next().expect("it has a length");
            self.append(&next);
        }
        self.seal();
    }

    /// A short batch after a long one moves out of its buffer, since windows and the cache count only its length.
    fn seal(&mut self) {
        let length_min = self.open.capacity() / MEMORY_PER_BYTE_MAX;
        if self.open.len() >= length_min {
            return self.closed.push_back(self.open.split().freeze());
        }
        self.closed.push_back(Bytes::copy_from_slice(&self.open));
        self.open.clear();
        // Otherwise every batch would be copied from now on.
        if self.recent_bytes < length_min {
            self.open = BytesMut::new();
        }
    }

    /// The next batch: the oldest full one, or else whatever has gathered so far.
    pub fn take(&mut self) -> Option<Value> {
        if self.bytes == 0 {
            return None;
        }
        if self.closed.is_empty() {
            self.close();
        }
        let value = self.closed.pop_front().expect("something is waiting");
        self.bytes -= value.len();
        self.new_entries = 0;
        let faded = self.recent_bytes - self.recent_bytes / 16;
        self.recent_bytes = value.len().max(faded);
        self.turns.end_batch();
        // Batches may have become longer since the round began.
        self.round_batches = self
            .round_batches
            .saturating_sub(1)
            .min(self.full_batches());
        if self.round_batches == 0 {
            self.end_round();
        }
        Some(value)
    }

    fn end_round(&mut self) {
        self.turns.end_round();
        self.round_batches = self.full_batches();
        // Once there is nobody to wait for, waiting requests join the line. Otherwise newer ones would keep overtaking them.
        if self.round_batches > 0 && !self.turns.expects_modest() {
            while self.turns.waiting_bytes() > 0 {
                self.close();
            }
        }
    }

    /// How many batches all that is waiting would fill.
    fn full_batches(&self) -> usize {
        self.bytes / self.aim_bytes.max(1)
    }

    /// Discards everything that was not proposed.
    pub fn clear(&mut self) {
        *self = Batcher::new(self.batch_bytes_max);
    }
}

/// Maximum number of entries in a batch: a session id has 16 bits for the position of the entry that opened it. This
/// is far more than fits into the longest value.
pub const ENTRIES_MAX: usize = 1 << 16;

/// Iterates over the entries of a value, after checking all of it.
pub fn entries(value: Value) -> Result<impl Iterator<Item = Entry>, DecodeError> {
    check(&value)?;
    Ok(checked_entries(value))
}

/// Iterates over the entries of a value that has passed [`check`].
pub(crate) fn checked_entries(mut value: Value) -> impl Iterator<Item = Entry> {
    std::iter::from_fn(move || {
        if value.is_empty() {
            return None;
        }
        let request = Request::take_checked(&mut value).expect("the value was checked");
        Some(request.into())
    })
}

/// Whether a value is a well-formed batch, down to the last command of its last request.
pub fn check(value: &[u8]) -> Result<(), DecodeError> {
    let mut rest = value;
    let mut count = 0;
    while !rest.is_empty() {
        rest = Request::check(rest)?;
        count += 1;
    }
    if count > ENTRIES_MAX {
        return Err(DecodeError::Range);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use proptest::prelude::*;

    use super::*;
    use crate::ids::{CommandNumber, SessionId};

    fn request(session: u64, first: u64, commands: &[Vec<u8>]) -> Request {
        let mut encoded = BytesMut::new();
        for command in commands {
            encoded.put_u32_le(command.len() as u32);
            encoded.put_slice(command);
        }
        Request {
            session: SessionId(session),
            first: CommandNumber(first),
            acknowledged: CommandNumber(1),
            count: commands.len() as u32,
            commands: encoded.freeze(),
        }
    }

    proptest! {
        #[test]
        fn batches_give_back_every_entry_in_order_and_stay_within_the_limit(
            runs in proptest::collection::vec(
                proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..30), 0..4), 0..40),
        ) {
            let mut batcher = Batcher::new(256);
            let entries_in: Vec<Entry> = runs
                .iter()
                .enumerate()
                .map(|(index, commands)| request(7, index as u64 + 1, commands).into())
                .collect();
            for entry in &entries_in {
                batcher.push(entry);
            }
            let mut out = Vec::new();
            while let Some(value) = batcher.take() {
                prop_assert!(value.len() <= 256);
                out.extend(entries(value).expect("what was pushed is well-formed"));
            }
            prop_assert_eq!(out, entries_in);
            prop_assert_eq!(batcher.bytes(), 0);
        }
    }

    #[test]
    fn a_batch_that_is_somewhat_longer_than_the_last_needs_no_larger_buffer() {
        let mut batcher = Batcher::new(1 << 20);
        let push = |batcher: &mut Batcher, sessions: std::ops::Range<u64>| {
            for session in sessions {
                batcher.push(&request(session, 1, &[vec![0; 100]]).into());
            }
            batcher.open.capacity()
        };
        push(&mut batcher, 1..65);
        // While it is in flight, its buffer can't be used again.
        let _last = batcher.take();
        let at_first = push(&mut batcher, 1..2);
        assert_eq!(push(&mut batcher, 2..91), at_first);
    }

    #[test]
    fn a_lone_entry_is_a_batch_at_once() {
        let mut batcher = Batcher::new(1 << 20);
        assert_eq!(batcher.take(), None);
        batcher.push(&request(1, 1, &[b"x".to_vec()]).into());
        assert!(batcher.take().is_some());
        assert_eq!(batcher.take(), None);
    }
}
