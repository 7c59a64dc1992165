//! Frames waiting to be written to a stream, combined so that QUIC receives a few large chunks.

use bytes::Bytes;
use synod_engine::queue::Queue;

/// Shorter pieces are copied to the tail buffer, longer ones are passed on by reference. Copying this much is cheaper
/// than another chunk in quinn's send buffer, where every lookup scans all chunks.
const COPY_BYTES_MAX: usize = 4 * 1024;
/// At this size, a new tail buffer is started.
const TAIL_BYTES: usize = 64 * 1024;

/// It keeps no tail buffer from one turn to the next: with thousands of streams, that would be outside of the cache each time.
#[derive(Default)]
pub struct WriteBuffer {
    chunks: Queue<Bytes>,
    tail: Vec<u8>,
    /// The length of the last tail buffer. The next one is probably as long.
    expected_bytes: usize,
}

impl WriteBuffer {
    pub fn put(&mut self, piece: &Bytes) {
        if piece.len() >= COPY_BYTES_MAX {
            self.close_tail();
            self.chunks.push_back(piece.clone());
            return;
        }
        if self.tail.len() + piece.len() > TAIL_BYTES {
            self.close_tail();
            // A buffer that was a byte too short would double.
            self.expected_bytes = TAIL_BYTES;
        }
        if self.tail.is_empty() && !piece.is_empty() {
            self.tail = Vec::with_capacity(self.expected_bytes.max(piece.len()));
        }
        self.tail.extend_from_slice(piece);
    }

    /// Removes the oldest chunk.
    pub fn take(&mut self) -> Option<Bytes> {
        if self.chunks.is_empty() {
            self.close_tail();
        }
        self.chunks.shrink();
        self.chunks.pop_front()
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            self.expected_bytes = self.tail.len();
            self.chunks.push_back(std::mem::take(&mut self.tail).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_frame_keeps_no_more_than_its_own_bytes() {
        let mut buffer = WriteBuffer::default();
        let capacities = [40, 40, 3_000, 40, 40].map(|bytes| {
            buffer.put(&vec![0; bytes].into());
            let chunk = buffer.take().unwrap().try_into_mut();
            chunk.expect("nobody else holds it").capacity()
        });
        assert_eq!(capacities, [40, 40, 3_000, 3_000, 40]);
        assert_eq!(buffer.tail.capacity(), 0);
    }

    #[test]
    fn a_backlog_takes_little_more_than_its_bytes_and_gives_them_back() {
        let mut buffer = WriteBuffer::default();
        let lengths = (0..10_000).map(|nth| 1_000 + nth * 997 % 3_000);
        let bytes: usize = lengths.clone().sum();
        let measured = allocation_counter::measure(|| {
            lengths.for_each(|length| buffer.put(&vec![0; length].into()));
            while buffer.take().is_some() {}
        });
        assert!(
            measured.bytes_max < (bytes + bytes / 8) as u64,
            "{bytes}: {measured:?}"
        );
        assert!(measured.bytes_current < 4_096, "{measured:?}");
    }
}
