//! Batches: the commands of one slot. A value is a sequence of requests (see [`crate::wire::client`]), encoded as they
//! arrived; an empty value is a no-op. Nothing is allocated per command between admission and execution.
//!
//! A malformed value, produced by a bug or a flipped bit on some replica, counts as a no-op as a whole. This depends
//! only on its bytes, so that every replica, every replay and the verifier agree, and no chosen value can ever stop a
//! replica.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use crate::entry::Entry;
use crate::flow::LONG_VALUE_BYTES;
use crate::message::Value;
use crate::turns::Turns;
use crate::wire::DecodeError;
use crate::wire::client::Request;

/// Admitted requests waiting for room in the window.
#[derive(Clone, Debug)]
pub struct Batcher {
    batch_bytes_max: usize,
    /// A batch of this length is closed, though it could hold more.
    aim_bytes: usize,
    /// Full batches, oldest first.
    closed: VecDeque<Bytes>,
    open: BytesMut,
    turns: Turns,
    bytes: usize,
    /// About the size of the longest of the last batches that were gathered in `open`. The next one starts with half as much room
    /// again, so that it is not moved as it grows: long and short ones often take turns.
    recent_bytes: usize,
    /// The frame from which the next entry was probably decoded, if that is long.
    long_frame: Option<Bytes>,
}

impl Batcher {
    /// An empty batcher for values of at most `batch_bytes_max` bytes.
    pub fn new(batch_bytes_max: usize) -> Batcher {
        Batcher {
            batch_bytes_max,
            aim_bytes: batch_bytes_max,
            closed: VecDeque::new(),
            open: BytesMut::new(),
            turns: Turns::default(),
            bytes: 0,
            recent_bytes: 0,
            long_frame: None,
        }
    }

    /// Total bytes waiting.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The least that the next batch has. A short one that was closed for a long request counts together with that, or it would hold
    /// it up. What waits for the turn of its session does not count.
    pub fn next_bytes(&self) -> usize {
        let after_next = self.closed.get(1).map(Bytes::len);
        let long = after_next.filter(|bytes| *bytes >= LONG_VALUE_BYTES);
        self.closed.front().map_or(self.open.len(), Bytes::len) + long.unwrap_or(0)
    }

    /// Whether as much is waiting as a batch should have.
    pub fn is_full(&self) -> bool {
        self.bytes >= self.aim_bytes
    }

    /// Prefers batches of at most this length from now on. A longer entry is a batch of its own.
    pub fn aim_at(&mut self, bytes: usize) {
        self.aim_bytes = bytes.min(self.batch_bytes_max);
    }

    /// A client has sent this frame. If it is long, and its request is the next entry, that need not be copied: it can be a batch
    /// where it is.
    pub fn note_frame(&mut self, frame: &Bytes) {
        self.long_frame = (frame.len() > LONG_VALUE_BYTES).then(|| frame.clone());
    }

    /// Takes an entry in, for the open batch or for a later turn of its session, and returns whether it has to wait for that.
    /// Entries are never split across slots, but a long request may become several.
    pub fn push(&mut self, entry: &Entry) -> bool {
        let length = entry.encoded_bytes();
        assert!(length <= self.batch_bytes_max, "an entry of {length} bytes");
        let long_frame = self.long_frame.take();
        if let Some(deferred) = self.turns.defer(entry) {
            self.bytes += deferred;
            return true;
        }
        self.bytes += length;
        if let (Some(frame), Entry::Commands(request)) = (long_frame, entry)
            && self.turns.next_bytes().is_none()
            && let Some(value) = within(&frame, request)
        {
            // For the turns, the batch goes on. A session would seem modest in one that had only the rest of what it has sent.
            if !self.open.is_empty() {
                self.closed.push_back(self.open.split().freeze());
            }
            self.closed.push_back(value);
            return false;
        }
        // Who waits for a turn gets one in every batch.
        let reserved = self.turns.next_bytes().unwrap_or(0).min(self.aim_bytes / 2);
        if !self.open.is_empty() && self.open.len() + length > self.aim_bytes - reserved {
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
                self.closed.push_back(self.open.split().freeze());
            }
            let next = self.turns.next().expect("it has a length");
            self.append(&next);
        }
        self.turns.end_batch();
        let faded = self.recent_bytes - self.recent_bytes / 16;
        self.recent_bytes = self.open.len().max(faded);
        self.closed.push_back(self.open.split().freeze());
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
        Some(value)
    }

    /// Discards everything that was not proposed.
    pub fn clear(&mut self) {
        *self = Batcher::new(self.batch_bytes_max);
    }
}

/// The end of `frame`, if that is the encoding of `request` and has its commands. Admission may have changed a request.
fn within(frame: &Bytes, request: &Request) -> Option<Value> {
    let value = frame.slice(frame.len().checked_sub(request.encoded_bytes())?..);
    let found = Request::take_checked(&mut value.clone()).ok()?;
    let identity = |of: &Request| {
        let place = of.commands.as_ptr_range();
        (of.session, of.first, of.acknowledged, of.count, place)
    };
    (identity(&found) == identity(request)).then_some(value)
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
    use crate::wire::FRAME_PREFIX_BYTES;
    use crate::wire::client::ClientMessage;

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

    /// A request of this length as a replica receives it, and its frame.
    fn arrived(first: u64, bytes: usize) -> (Request, Bytes) {
        let sent = ClientMessage::Request(request(7, first, &[vec![1; bytes]]));
        let frame = sent.encode().slice(FRAME_PREFIX_BYTES..);
        match ClientMessage::decode(frame.clone()) {
            Ok(ClientMessage::Request(request)) => (request, frame),
            other => panic!("{other:?}"),
        }
    }

    /// The number of entries in each batch, and whether it lies in one of the frames. They must be these requests.
    fn batches(arrivals: &[(Request, Bytes)]) -> Vec<(usize, bool)> {
        let mut batcher = Batcher::new(1 << 20);
        for (request, frame) in arrivals {
            batcher.note_frame(frame);
            batcher.push(&request.clone().into());
        }
        let values: Vec<Value> = std::iter::from_fn(|| batcher.take()).collect();
        let of = |value: &Value| entries(value.clone()).expect("well-formed");
        let sent = arrivals.iter().map(|(request, _)| request.clone().into());
        assert!(values.iter().flat_map(of).eq(sent));
        let frames = || arrivals.iter().map(|(_, frame)| frame.as_ptr_range());
        let is_in_place = |value: &Value| frames().any(|frame| frame.contains(&value.as_ptr()));
        let shape = |value| (of(value).count(), is_in_place(value));
        values.iter().map(shape).collect()
    }

    #[test]
    fn a_long_request_is_not_copied_and_keeps_its_place() {
        let arrivals = [
            (1, LONG_VALUE_BYTES),
            (2, 60_000),
            (3, 60_000),
            (4, LONG_VALUE_BYTES),
        ];
        let arrivals = arrivals.map(|(first, bytes)| arrived(first, bytes));
        assert_eq!(batches(&arrivals), [(1, true), (2, false), (1, true)]);
    }

    #[test]
    fn a_short_batch_does_not_hold_up_the_long_request_for_which_it_was_closed() {
        let mut batcher = Batcher::new(1 << 20);
        for (request, frame) in [arrived(1, 10), arrived(2, LONG_VALUE_BYTES)] {
            batcher.note_frame(&frame);
            batcher.push(&request.into());
        }
        assert_eq!(batcher.closed.len(), 2);
        assert!(batcher.next_bytes() >= LONG_VALUE_BYTES);
    }

    #[test]
    fn a_request_that_was_not_copied_makes_no_later_buffer_larger() {
        let mut batcher = Batcher::new(1 << 20);
        for (request, frame) in [arrived(1, LONG_VALUE_BYTES), arrived(2, 10)] {
            batcher.take();
            batcher.note_frame(&frame);
            batcher.push(&request.into());
        }
        assert!(batcher.open.capacity() < 1_000);
    }

    /// Otherwise its next long request would be cut into pieces for the sake of its own short one.
    #[test]
    fn a_session_does_not_seem_modest_for_what_follows_its_long_request() {
        let mut batcher = Batcher::new(1 << 20);
        for round in [
            [LONG_VALUE_BYTES, 10, 10],
            [10, LONG_VALUE_BYTES, 10],
            [LONG_VALUE_BYTES; 3],
        ] {
            for (request, frame) in round.map(|bytes| arrived(1, bytes)) {
                batcher.note_frame(&frame);
                assert!(!batcher.push(&request.into()), "in {round:?}");
            }
            while batcher.take().is_some() {}
        }
    }

    #[test]
    fn a_frame_does_not_take_the_place_of_a_request_that_differs_from_it() {
        let changes: [fn(&mut Request); 4] = [
            |request| request.session = SessionId(8),
            |request| request.first = CommandNumber(2),
            |request| request.acknowledged = CommandNumber(0),
            |request| {
                request.commands = [&request.commands[..4], &[2; LONG_VALUE_BYTES]]
                    .concat()
                    .into()
            },
        ];
        for change in changes {
            let (mut request, frame) = arrived(1, LONG_VALUE_BYTES);
            change(&mut request);
            assert_eq!(batches(&[(request, frame)]), [(1, false)]);
        }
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
