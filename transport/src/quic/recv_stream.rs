//! The bytes of a stream from their arrival in any order until they are read.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use quinn_proto::{TransportError, TransportErrorCode};
use synod_engine::queue::Queue;

use super::violation;

/// A shorter chunk that has to wait behind another one is copied. It would keep its whole packet in memory.
const CHUNK_BYTES_MIN: usize = 512;
/// So is any chunk that has to wait behind so many. Each of them may keep a whole train.
pub const READY_CHUNKS_MAX: usize = 64;
/// The limit on pieces beyond a gap. A full window of the smallest packets has fewer, in whichever order they come.
const EARLY_PIECES_MAX: u64 = 16_384;
/// A connection with a small window may have a piece for each so many bytes of it. Each takes about 70 bytes beside its contents.
const WINDOW_BYTES_PER_PIECE: u64 = 128;

pub struct RecvStream {
    /// What can be read: these chunks, and then `tail`.
    ready: Queue<Bytes>,
    tail: Vec<u8>,
    /// Everything is copied, until the reader has caught up.
    is_copying: bool,
    /// The offset of the first gap, and the end of all that has come.
    ready_end: u64,
    end: u64,
    /// Copies of what lies beyond a gap, by their offsets. They don't overlap.
    early: BTreeMap<u64, Vec<u8>>,
    /// Where the stream ends, if its sender has said so.
    last_offset: Option<u64>,
    pub window: Window,
}

/// The sender has ended a stream, and all of it has been read.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended;

/// How much may arrive beyond what has been read (RFC 9000, section 4).
pub struct Window {
    pub bytes: u64,
    read: u64,
    /// What the other side has been told.
    credit: u64,
}

impl RecvStream {
    pub fn new(window_bytes: u64) -> RecvStream {
        RecvStream {
            ready: Queue::default(),
            tail: Vec::new(),
            is_copying: false,
            ready_end: 0,
            end: 0,
            early: BTreeMap::new(),
            last_offset: None,
            window: Window::new(window_bytes),
        }
    }

    /// Takes in bytes, which may have come before. Returns by how much the stream has grown. `shared_bytes` is the window of its connection.
    #[inline]
    pub fn insert(
        &mut self,
        offset: u64,
        data: Bytes,
        shared_bytes: u64,
    ) -> Result<u64, TransportError> {
        let end = offset + data.len() as u64;
        self.window.check(end)?;
        let growth = end.saturating_sub(self.end);
        self.end += growth;
        if offset > self.ready_end {
            let pieces_max = EARLY_PIECES_MAX.min(shared_bytes / WINDOW_BYTES_PER_PIECE);
            return self.keep_early(offset, &data, pieces_max).map(|()| growth);
        }
        self.append(offset, data);
        while let Some(next) = self.early.first_entry()
            && *next.key() <= self.ready_end
        {
            let (offset, piece) = next.remove_entry();
            self.append(offset, piece.into());
        }
        Ok(growth)
    }

    /// `offset` is not beyond the first gap.
    #[inline]
    fn append(&mut self, offset: u64, mut data: Bytes) {
        let known = self.ready_end - offset;
        if known >= data.len() as u64 {
            return;
        }
        data.advance(known as usize);
        self.ready_end += data.len() as u64;
        let is_short = data.len() < CHUNK_BYTES_MIN && !self.ready.is_empty();
        if is_short || self.is_copying || self.ready.len() >= READY_CHUNKS_MAX {
            return self.tail.extend_from_slice(&data);
        }
        if !self.tail.is_empty() {
            self.ready.push_back(std::mem::take(&mut self.tail).into());
        }
        self.ready.push_back(data);
    }

    #[cold]
    fn keep_early(
        &mut self,
        offset: u64,
        mut data: &[u8],
        pieces_max: u64,
    ) -> Result<(), TransportError> {
        if data.is_empty() {
            return Ok(());
        }
        // Covered pieces are removed. A sender could otherwise have each byte of each packet looked up, by repeating it.
        let end = offset + data.len() as u64;
        while let Some((&start, held)) = self.early.range(offset + 1..end).next() {
            if start + held.len() as u64 > end {
                data = &data[..(start - offset) as usize];
                break;
            }
            self.early.remove(&start);
        }
        match self.early.range_mut(..=offset).next_back() {
            Some((start, held)) if start + held.len() as u64 >= offset => {
                let known = held.len() - (offset - start) as usize;
                held.extend_from_slice(data.get(known..).unwrap_or_default());
            }
            _ => _ = self.early.insert(offset, data.to_vec()),
        }
        if self.early.len() as u64 > pieces_max {
            let reason = "a stream has too many gaps";
            return Err(violation(TransportErrorCode::INTERNAL_ERROR, reason));
        }
        Ok(())
    }

    /// The reader has fallen behind, so no packet is kept from now on until it has caught up. Returns whether that is news.
    #[cold]
    pub fn release_packets(&mut self) -> bool {
        if std::mem::replace(&mut self.is_copying, true) {
            return false;
        }
        for at in 0..self.ready.len() {
            self.ready[at] = Bytes::copy_from_slice(&self.ready[at]);
        }
        true
    }

    /// Nothing is to come beyond this offset.
    pub fn finish(&mut self, offset: u64) {
        self.last_offset = Some(self.last_offset.map_or(offset, |last| last.min(offset)));
    }

    /// The next chunk, if one has arrived.
    #[inline]
    pub fn read(&mut self) -> Result<Option<Bytes>, Ended> {
        let chunk = match self.ready.pop_front() {
            Some(chunk) => chunk,
            None if !self.tail.is_empty() => std::mem::take(&mut self.tail).into(),
            None if self.last_offset.is_some_and(|last| last <= self.ready_end) => {
                return Err(Ended);
            }
            None => {
                self.is_copying = false;
                return Ok(None);
            }
        };
        self.window.consume(chunk.len());
        Ok(Some(chunk))
    }
}

impl Window {
    pub fn new(bytes: u64) -> Window {
        Window {
            bytes,
            read: 0,
            credit: bytes,
        }
    }

    /// Fails unless bytes up to `end` were allowed.
    #[inline]
    pub fn check(&self, end: u64) -> Result<(), TransportError> {
        if end > self.credit {
            let reason = "more was sent than was allowed";
            return Err(violation(TransportErrorCode::FLOW_CONTROL_ERROR, reason));
        }
        Ok(())
    }

    pub fn consume(&mut self, bytes: usize) {
        self.read += bytes as u64;
    }

    /// Whether anything was read.
    pub fn has_moved(&self) -> bool {
        self.read > 0
    }

    /// Whether so much was read that the sender should get new credit.
    pub fn is_low(&self) -> bool {
        self.read + self.bytes > self.credit + self.bytes / 8
    }

    /// The credit that the sender is told now.
    pub fn grant(&mut self) -> u64 {
        self.credit = self.credit.max(self.read + self.bytes);
        self.credit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_that_nobody_reads_keeps_few_packets_in_memory() {
        let mut stream = RecvStream::new(1 << 20);
        let packets: Vec<Bytes> = (0..=255).map(|nth| vec![nth; 9_000].into()).collect();
        for (nth, packet) in (0..).zip(&packets) {
            stream
                .insert(nth * 600, packet.slice(..600), 1 << 20)
                .unwrap();
        }
        let kept = packets.iter().filter(|packet| !packet.is_unique());
        assert_eq!(kept.count(), READY_CHUNKS_MAX);
        let read = std::iter::from_fn(|| stream.read().unwrap()).flatten();
        assert!(read.eq((0..=255).flat_map(|nth| [nth; 600])));
    }

    #[test]
    fn a_packet_that_repeats_many_pieces_leaves_one() {
        let mut stream = RecvStream::new(1 << 20);
        let bytes: Bytes = (0..=255).collect();
        let singles = (1..200).rev().map(|at| at..at + 1);
        for range in singles.chain([210..256, 1..220]) {
            stream
                .insert(range.start as u64, bytes.slice(range), 1 << 20)
                .unwrap();
        }
        let pieces = stream.early.iter().map(|(at, piece)| (*at, piece.len()));
        assert!(pieces.eq([(1, 209), (210, 46)]));
        stream.insert(0, bytes.slice(..1), 1 << 20).unwrap();
        assert!(
            std::iter::from_fn(|| stream.read().unwrap())
                .flatten()
                .eq(bytes)
        );
    }

    #[test]
    fn a_reader_that_has_fallen_behind_keeps_no_packets_until_it_has_caught_up() {
        let mut stream = RecvStream::new(1 << 20);
        let train: Bytes = (0..=255).cycle().take(64_000).collect();
        let is_kept = |stream: &mut RecvStream, at: usize| {
            let data = train.slice(at..at + 600);
            stream.insert(at as u64, data, 1 << 20).unwrap();
            !train.is_unique()
        };
        assert!(is_kept(&mut stream, 0));
        assert!(stream.release_packets() && !stream.release_packets());
        assert!(!is_kept(&mut stream, 600));
        let read = std::iter::from_fn(|| stream.read().unwrap()).flatten();
        assert!(read.eq(train.slice(..1_200)));
        assert!(is_kept(&mut stream, 1_200));
    }
}
