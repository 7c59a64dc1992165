//! Buffers for the replies that commands write while they execute: in place, without a separate buffer for each reply,
//! and within limits that no command can exceed. A small request of reads could ask for gigabytes of replies. Whatever
//! does not fit is dropped as it is written, so that it is not hashed, and copied only as far as there was room.

use bytes::{BufMut, Bytes};

use crate::ids::{CommandNumber, SessionId};
use crate::wire::client::{LENGTH_BYTES, put_replies_header};

/// Maximum bytes of one replies frame. It affects what clients see, so it is a constant, equal on every replica.
pub const REPLIES_BYTES_MAX: usize = 4 << 20;

/// Maximum bytes of all replies of one slot, which may contain tens of thousands of requests. A constant for the same
/// reason.
pub const SLOT_REPLIES_BYTES_MAX: usize = 64 << 20;

/// To copy so much costs no more than to share it.
const COPIED_BYTES_MAX: usize = 256;

/// The reply of one command, written by its state machine. If it does not fit, it is dropped as a whole and remains
/// empty, whatever else is written to it.
pub struct Reply<'a> {
    buffer: &'a mut Vec<u8>,
    start: usize,
    /// The maximum length of this reply.
    room: usize,
    /// How much had been written when it was dropped.
    dropped: Option<usize>,
}

/// State kept from request to request: the buffer in which frames are built, and the remaining room of this slot.
#[derive(Debug)]
pub struct Scratch {
    /// A plain vector, because appending to it compiles to a few instructions and happens for every command.
    buffer: Vec<u8>,
    slot_room: usize,
    /// Replies dropped because they did not fit.
    pub replies_dropped: u64,
    /// Bytes of all other replies.
    pub bytes_written: u64,
}

/// Builds a replies frame in place while commands are executed.
pub struct RepliesFrame<'a> {
    scratch: &'a mut Scratch,
    count: u32,
}

impl<'a> Reply<'a> {
    /// A reply of at most `room` bytes, appended to `buffer`.
    pub fn new(buffer: &'a mut Vec<u8>, room: usize) -> Reply<'a> {
        let start = buffer.len();
        Reply {
            buffer,
            start,
            room,
            dropped: None,
        }
    }

    /// Appends one byte.
    pub fn put_u8(&mut self, byte: u8) {
        self.put_slice(&[byte]);
    }

    /// Appends bytes.
    pub fn put_slice(&mut self, bytes: &[u8]) {
        if self.dropped.is_some() {
            return;
        }
        if self.kept().len() + bytes.len() > self.room {
            self.dropped = Some(self.kept().len());
            self.buffer.truncate(self.start);
            return;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// If something did not fit, how many bytes were written in vain before it.
    pub(crate) fn dropped_bytes(&self) -> Option<usize> {
        self.dropped
    }

    /// Everything written so far, or nothing if it did not fit.
    pub fn kept(&self) -> &[u8] {
        &self.buffer[self.start..]
    }
}

impl Scratch {
    /// Resets the room for the next slot.
    pub fn begin_slot(&mut self) {
        self.slot_room = SLOT_REPLIES_BYTES_MAX;
    }
}

impl Default for Scratch {
    fn default() -> Scratch {
        Scratch {
            buffer: Vec::new(),
            slot_room: SLOT_REPLIES_BYTES_MAX,
            replies_dropped: 0,
            bytes_written: 0,
        }
    }
}

impl RepliesFrame<'_> {
    /// The offset of the first command's number in the frame.
    pub const FIRST_AT: usize = 4 + 1 + 8;
    const COUNT_AT: usize = Self::FIRST_AT + 8;
    const BYTES_AT: usize = Self::COUNT_AT + 4;
    /// The offset of the first reply in the frame.
    pub const ITEMS_AT: usize = Self::BYTES_AT + 4;

    /// Starts a frame for a run of commands beginning with `first`.
    pub fn new(
        scratch: &mut Scratch,
        session: SessionId,
        first: CommandNumber,
    ) -> RepliesFrame<'_> {
        let buffer = &mut scratch.buffer;
        buffer.clear();
        buffer.put_u32_le(0);
        put_replies_header(buffer, session, first, 0);
        buffer.put_u32_le(0);
        RepliesFrame { scratch, count: 0 }
    }

    /// Appends the reply that `write` writes. It is empty if the frame or the slot has no room for it.
    pub fn push(&mut self, write: impl FnOnce(&mut Reply<'_>)) {
        let scratch = &mut *self.scratch;
        let at = scratch.buffer.len();
        scratch.buffer.extend_from_slice(&[0; LENGTH_BYTES]);
        let frame_room = REPLIES_BYTES_MAX.saturating_sub(at + LENGTH_BYTES);
        let mut reply = Reply::new(&mut scratch.buffer, frame_room.min(scratch.slot_room));
        write(&mut reply);
        scratch.replies_dropped += u64::from(reply.dropped.is_some());
        let length = scratch.buffer.len() - at - LENGTH_BYTES;
        scratch.slot_room -= length;
        scratch.bytes_written += length as u64;
        scratch.buffer[at..at + LENGTH_BYTES].copy_from_slice(&(length as u32).to_le_bytes());
        self.count += 1;
    }

    /// The frame, including its length prefix, in a buffer of exactly its size: it may be cached for a long time and
    /// must not occupy more than necessary. The buffer in which it was built is reused for the next frame.
    pub fn finish(self) -> Bytes {
        let buffer = &mut self.scratch.buffer;
        let items = (buffer.len() - Self::ITEMS_AT) as u32;
        let length = (buffer.len() - 4) as u32;
        buffer[..4].copy_from_slice(&length.to_le_bytes());
        buffer[Self::COUNT_AT..Self::BYTES_AT].copy_from_slice(&self.count.to_le_bytes());
        buffer[Self::BYTES_AT..Self::ITEMS_AT].copy_from_slice(&items.to_le_bytes());
        Bytes::copy_from_slice(buffer)
    }
}

/// A frame to be kept for long. A short one is copied: a clone would share a counter with it, which is no longer in the cache of the CPU
/// when the clone is dropped.
pub(crate) fn copy_to_keep(frame: &Bytes) -> Bytes {
    match frame.len() <= COPIED_BYTES_MAX {
        true => Bytes::copy_from_slice(frame),
        false => frame.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SESSION: SessionId = SessionId(1 << 16);

    #[test]
    fn what_finds_no_room_is_dropped_as_a_whole_and_what_comes_after_may_fit() {
        let mut buffer = b"before".to_vec();
        let mut reply = Reply::new(&mut buffer, 4);
        reply.put_slice(b"abc");
        assert_eq!(reply.kept(), b"abc");
        reply.put_slice(b"de");
        reply.put_u8(b'f');
        assert_eq!(reply.kept(), b"");
        let mut next = Reply::new(&mut buffer, 4);
        next.put_slice(b"abcd");
        assert_eq!(next.kept(), b"abcd");
        assert_eq!(&buffer[..], b"beforeabcd");
    }

    #[test]
    fn a_slot_has_room_for_so_much_whatever_the_number_of_its_requests() {
        let mut scratch = Scratch::default();
        let reply = vec![1; REPLIES_BYTES_MAX / 2];
        let frames = |scratch: &mut Scratch| {
            let mut bytes = 0;
            for first in 1..=1_000 {
                let mut frame = RepliesFrame::new(scratch, SESSION, CommandNumber(first));
                frame.push(|out| out.put_slice(&reply));
                bytes += frame.finish().len() - RepliesFrame::ITEMS_AT - LENGTH_BYTES;
            }
            bytes
        };
        assert_eq!(frames(&mut scratch), SLOT_REPLIES_BYTES_MAX);
        assert_eq!(frames(&mut scratch), 0);
        scratch.begin_slot();
        assert_eq!(frames(&mut scratch), SLOT_REPLIES_BYTES_MAX);
        let kept = SLOT_REPLIES_BYTES_MAX / reply.len();
        assert_eq!(scratch.replies_dropped, 3_000 - 2 * kept as u64);
    }

    #[test]
    fn a_frame_keeps_no_more_than_its_own_bytes() {
        let mut scratch = Scratch::default();
        let mut long = RepliesFrame::new(&mut scratch, SESSION, CommandNumber(1));
        long.push(|out| out.put_slice(&[1; 1 << 20]));
        long.finish();
        let mut short = RepliesFrame::new(&mut scratch, SESSION, CommandNumber(2));
        short.push(|out| out.put_slice(b"x"));
        let frame = short.finish();
        // The sole owner of a buffer gets it back with its full capacity.
        let frame = frame.try_into_mut().expect("nobody else holds it");
        assert_eq!(frame.capacity(), frame.len());
    }
}
