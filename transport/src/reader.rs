//! Reads complete frames from a QUIC stream, many at a time.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use quinn::{ReadError, RecvStream};

use crate::frame::{FrameCutter, FrameError};
use crate::total::Total;

/// The number of chunks read each time the connection is locked. A chunk comes from at most one packet.
const CHUNKS_PER_READ: usize = 32;
/// After so many frames, other tasks get a turn. A window holds hundreds of thousands, and reading never has to wait for those.
const FRAMES_IN_A_ROW_MAX: usize = 128;

pub struct FrameReader {
    stream: RecvStream,
    cutter: FrameCutter,
    /// The buffer passed to QUIC.
    slots: Vec<Bytes>,
    /// Chunks that were read but not yet divided into frames.
    pending: VecDeque<Bytes>,
    /// For how long a frame that takes shared room may make no progress.
    stall_max: Duration,
    /// Since other tasks last got a turn for that reason.
    frames_in_a_row: usize,
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum FrameReadError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Stream(#[from] ReadError),
    #[error("the stream ended")]
    Finished,
}

impl FrameReader {
    pub fn new(stream: RecvStream, frame_bytes_max: usize) -> FrameReader {
        FrameReader {
            stream,
            cutter: FrameCutter::new(frame_bytes_max),
            slots: vec![Bytes::new(); CHUNKS_PER_READ],
            pending: VecDeque::new(),
            stall_max: Duration::ZERO,
            frames_in_a_row: 0,
        }
    }

    /// Sets the maximum length of a frame.
    pub fn allow(&mut self, frame_bytes_max: usize) {
        self.cutter.allow(frame_bytes_max);
    }

    /// Counts incomplete frames towards `unfinished`. Each of them may be without progress for `stall_max`.
    pub fn share(&mut self, unfinished: Total, bytes_max: usize, stall_max: Duration) {
        self.cutter.share(unfinished, bytes_max);
        self.stall_max = stall_max;
    }

    /// The first byte of the stream, which is not part of a frame.
    pub async fn byte(&mut self) -> Result<u8, FrameReadError> {
        loop {
            if let Some(chunk) = self.pending.front_mut() {
                if chunk.has_remaining() {
                    return Ok(chunk.get_u8());
                }
                self.pending.pop_front();
            } else {
                self.fill().await?;
            }
        }
    }

    /// Reads a single frame, and keeps what follows it for later.
    pub async fn one(&mut self) -> Result<Bytes, FrameReadError> {
        loop {
            if let Some(frame) = self.cut()? {
                return Ok(frame);
            }
            self.fill().await?;
        }
    }

    /// Appends frames that have arrived, at least one.
    pub async fn many(&mut self, frames: &mut Vec<Bytes>) -> Result<(), FrameReadError> {
        if self.frames_in_a_row >= FRAMES_IN_A_ROW_MAX {
            self.frames_in_a_row = 0;
            tokio::task::yield_now().await;
        }
        let mut next = Some(self.one().await?);
        while let Some(frame) = next.take() {
            frames.push(frame);
            self.frames_in_a_row += 1;
            if self.frames_in_a_row < FRAMES_IN_A_ROW_MAX {
                next = self.cut()?;
            }
        }
        Ok(())
    }

    fn cut(&mut self) -> Result<Option<Bytes>, FrameError> {
        while let Some(chunk) = self.pending.front_mut() {
            if let Some(frame) = self.cutter.cut(chunk)? {
                return Ok(Some(frame));
            }
            self.pending.pop_front();
        }
        Ok(None)
    }

    /// Waits for more chunks, or until an incomplete frame is due to have made progress.
    async fn fill(&mut self) -> Result<(), FrameReadError> {
        let due = match self.cutter.takes_room() {
            true => self.cutter.due(Instant::now(), self.stall_max)?,
            false => None,
        };
        let reading = self.stream.read_chunks(&mut self.slots);
        let count = match due {
            None => reading.await?,
            Some(due) => match tokio::time::timeout_at(due.into(), reading).await {
                Ok(count) => count?,
                Err(_) => return Ok(()),
            },
        };
        let count = count.ok_or(FrameReadError::Finished)?;
        self.pending
            .extend(self.slots[..count].iter_mut().map(std::mem::take));
        Ok(())
    }
}
