//! The bytes of a stream from the time they are written until they are acknowledged.

use std::ops::Range;

use bytes::Bytes;
use rangemap::RangeSet;
use synod_engine::queue::Queue;

use super::varint;

/// Offsets are in this order: `acked_end`, `sent_end`, `end`, `credit`.
pub struct SendStream {
    /// What was written and is still needed. Each chunk has the offset of its end.
    chunks: Queue<(u64, Bytes)>,
    acked_end: u64,
    sent_end: u64,
    end: u64,
    /// The other side accepts bytes up to this offset.
    credit: u64,
    /// Between `acked_end` and `sent_end`. Both are empty unless a packet was lost.
    acked: RangeSet<u64>,
    lost: RangeSet<u64>,
}

impl SendStream {
    pub fn new(credit: u64) -> SendStream {
        SendStream {
            chunks: Queue::default(),
            acked_end: 0,
            sent_end: 0,
            end: 0,
            credit,
            acked: RangeSet::new(),
            lost: RangeSet::new(),
        }
    }

    /// How many bytes may be written.
    pub fn room(&self) -> u64 {
        self.credit - self.end
    }

    pub fn allow(&mut self, credit: u64) {
        self.credit = self.credit.max(credit);
    }

    #[inline]
    pub fn push(&mut self, chunk: Bytes) {
        self.end += chunk.len() as u64;
        assert!(self.end <= self.credit, "more was written than has room");
        self.chunks.push_back((self.end, chunk));
    }

    /// Whether everything has been acknowledged.
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// How many chunks are kept.
    pub fn chunks(&self) -> u64 {
        self.chunks.len() as u64
    }

    /// How many bytes have never been sent.
    pub fn unsent_bytes(&self) -> u64 {
        self.end - self.sent_end
    }

    /// Whether anything waits to be sent.
    #[inline]
    pub fn has_output(&self) -> bool {
        self.sent_end < self.end || !self.lost.is_empty()
    }

    /// Appends offset, length and bytes of what is next, in at most `room` bytes, and returns which those are. They fill the room
    /// exactly if there are enough, so that full packets have one size.
    #[inline]
    pub fn write(&mut self, room: usize, buffer: &mut Vec<u8>) -> Range<u64> {
        let lost = self.lost.first().cloned();
        let next = lost.clone().unwrap_or(self.sent_end..self.end);
        let room = (room - varint::length_of(next.start)) as u64;
        let length_bytes = varint::length_of(room.min(next.end - next.start));
        let part = next.start..next.end.min(next.start + room - length_bytes as u64);
        match lost {
            Some(_) => self.lost.remove(part.clone()),
            None => self.sent_end = part.end,
        }
        varint::put(buffer, part.start);
        varint::put_in(buffer, part.end - part.start, length_bytes);
        let mut at = self.chunks.partition_point(|(end, _)| *end <= part.start);
        let mut offset = part.start;
        while offset < part.end {
            let (end, chunk) = &self.chunks[at];
            let rest = &chunk[chunk.len() - (end - offset) as usize..];
            buffer.extend_from_slice(&rest[..rest.len().min((part.end - offset) as usize)]);
            (at, offset) = (at + 1, *end);
        }
        part
    }

    /// These bytes have arrived. Returns how many are no longer kept because of that.
    #[inline]
    pub fn acknowledge(&mut self, part: Range<u64>) -> u64 {
        let before = self.acked_end;
        if !self.lost.is_empty() {
            self.lost.remove(part.clone());
        }
        if part.start > self.acked_end {
            self.acked.insert(part);
            return 0;
        }
        self.acked_end = self.acked_end.max(part.end);
        while let Some(next) = self.acked.first().cloned()
            && next.start <= self.acked_end
        {
            self.acked_end = self.acked_end.max(next.end);
            self.acked.remove(next);
        }
        while (self.chunks.front()).is_some_and(|(end, _)| *end <= self.acked_end) {
            self.chunks.pop_front();
        }
        self.chunks.shrink();
        self.acked_end - before
    }

    /// A packet with these bytes is lost. Some of them may have arrived with another one.
    pub fn lose(&mut self, part: Range<u64>) {
        if part.end > self.acked_end {
            let part = part.start.max(self.acked_end)..part.end;
            self.lost.extend(self.acked.gaps(&part));
        }
    }
}
