//! A bounded queue of frames to be written to a stream by a task.

use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use quinn::SendStream;
use tokio::sync::Notify;

use crate::total::Total;
use crate::write_buffer::WriteBuffer;

/// The queue for one stream. It ends with its connection.
pub struct OutQueue {
    state: Mutex<State>,
    bytes_max: usize,
    /// The total size of this queue and others.
    total: Total,
    /// Notifies the writer.
    news: Notify,
}

#[derive(Default)]
struct State {
    buffer: WriteBuffer,
    /// Bytes not yet passed to QUIC, including those that the writer is processing.
    bytes: usize,
    /// Frames not yet completely passed to QUIC.
    frames: u64,
    /// Something was added of which the writer has not been notified.
    dirty: bool,
    /// A frame has found no room since somebody last asked.
    has_dropped: bool,
    closed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushed {
    /// Added as the first frame since the last flush, so the queue must be flushed.
    First,
    Queued,
    /// The queue is full, and the frame was not added.
    Full,
    /// The connection is gone, and the frame was not added.
    Closed,
}

impl OutQueue {
    pub fn new(bytes_max: usize) -> OutQueue {
        OutQueue::counted(bytes_max, Total::default())
    }

    /// A queue that also counts towards a total.
    pub fn counted(bytes_max: usize, total: Total) -> OutQueue {
        OutQueue {
            state: Mutex::default(),
            bytes_max,
            total,
            news: Notify::new(),
        }
    }

    /// Adds a frame consisting of two parts. [`OutQueue::flush`] notifies the writer. A frame that exceeds the limit
    /// is only accepted by an empty queue, so that it is not refused forever.
    pub fn push(&self, head: &Bytes, body: &Bytes) -> Pushed {
        let bytes = head.len() + body.len();
        let mut state = self.lock();
        if state.closed {
            return Pushed::Closed;
        }
        if state.bytes > 0 && state.bytes + bytes > self.bytes_max {
            state.has_dropped = true;
            return Pushed::Full;
        }
        state.bytes += bytes;
        self.total.add(bytes);
        state.frames += 1;
        state.buffer.put(head);
        state.buffer.put(body);
        if std::mem::replace(&mut state.dirty, true) {
            Pushed::Queued
        } else {
            Pushed::First
        }
    }

    /// Notifies the writer if anything was added.
    pub fn flush(&self) {
        self.lock().dirty = false;
        self.news.notify_one();
    }

    pub fn bytes(&self) -> usize {
        self.lock().bytes
    }

    /// Whether a frame has found no room since the last call.
    pub fn take_dropped(&self) -> bool {
        std::mem::take(&mut self.lock().has_dropped)
    }

    /// Closes the queue and returns the number of frames that were not written.
    pub fn close(&self) -> u64 {
        let mut state = self.lock();
        state.closed = true;
        state.buffer = WriteBuffer::default();
        self.total.sub(std::mem::take(&mut state.bytes));
        std::mem::take(&mut state.frames)
    }

    /// Writes everything that is added until the stream fails. After each write, `written` is called with the number
    /// of remaining bytes.
    pub async fn write_to(
        &self,
        stream: &mut SendStream,
        written: impl Fn(usize),
    ) -> quinn::WriteError {
        let mut chunks = Vec::new();
        loop {
            let frames = self.take(&mut chunks);
            if chunks.is_empty() {
                self.news.notified().await;
                continue;
            }
            let mut at = 0;
            while at < chunks.len() {
                match stream.write_chunks(&mut chunks[at..]).await {
                    Ok(progress) => {
                        at += progress.chunks;
                        written(self.wrote(progress.bytes));
                    }
                    Err(error) => return error,
                }
            }
            let mut state = self.lock();
            state.frames = state.frames.saturating_sub(frames);
        }
    }

    /// Moves the contents of the queue to `chunks`, which must be empty, and returns the number of frames.
    fn take(&self, chunks: &mut Vec<Bytes>) -> u64 {
        chunks.clear();
        let mut state = self.lock();
        chunks.extend(std::iter::from_fn(|| state.buffer.take()));
        state.frames
    }

    fn wrote(&self, bytes: usize) -> usize {
        let mut state = self.lock();
        // After close() the count is already 0.
        let counted = bytes.min(state.bytes);
        state.bytes -= counted;
        self.total.sub(counted);
        state.bytes
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of a queue panics")
    }
}
