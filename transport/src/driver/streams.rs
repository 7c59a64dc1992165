//! The two ends of a stream: frames that QUIC has not accepted yet, and frames cut from what it delivers.

use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use quinn_proto::StreamId;

use crate::arrivals::cost;
use crate::frame::{FrameCutter, FrameError};
use crate::quic::{Connection, Ended};
use crate::reader::FrameReadError;
use crate::total::Total;
use crate::write_buffer::WriteBuffer;

/// The sending end.
pub struct OutStream {
    id: StreamId,
    buffer: WriteBuffer,
    /// What QUIC has not accepted of the last chunk that was taken from the buffer.
    chunk: Bytes,
    /// What it has accepted of that chunk. The rest keeps it in memory, so it still counts towards the total.
    passed_bytes: usize,
    /// Bytes that QUIC has not accepted.
    bytes: usize,
    bytes_max: usize,
    /// The other side knows frames of kinds up to this. Others are not sent.
    pub kind_max: u8,
    /// The total size of this queue and others, if that has a limit.
    total: Option<Total>,
}

impl OutStream {
    pub fn new(id: StreamId, bytes_max: usize, total: Option<Total>) -> OutStream {
        OutStream {
            id,
            buffer: WriteBuffer::default(),
            chunk: Bytes::new(),
            passed_bytes: 0,
            bytes: 0,
            bytes_max,
            kind_max: u8::MAX,
            total,
        }
    }

    /// Adds a frame consisting of two parts, and returns whether there was room. A frame that exceeds the limit is only
    /// accepted if nothing else is waiting, so that it is not refused forever.
    pub fn push(&mut self, head: &Bytes, body: &Bytes) -> bool {
        let bytes = head.len() + body.len();
        if self.bytes > 0 && self.bytes + bytes > self.bytes_max {
            return false;
        }
        self.buffer.put(head);
        self.buffer.put(body);
        self.bytes += bytes;
        if let Some(total) = &self.total {
            total.add(bytes);
        }
        true
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Its part of the total.
    pub fn held_bytes(&self) -> usize {
        self.bytes + self.passed_bytes
    }

    /// Including those that QUIC has accepted.
    pub fn unsent_bytes(&self, quic: &Connection) -> usize {
        self.bytes + quic.unsent_bytes(self.id)
    }

    /// Passes on as much as QUIC accepts. There is room for more when a packet has come.
    pub fn write(&mut self, quic: &mut Connection) {
        while self.bytes > 0 {
            if self.chunk.is_empty() {
                self.chunk = self.buffer.take().expect("bytes are waiting");
            }
            let written = quic.write(self.id, &mut self.chunk);
            if written == 0 {
                return;
            }
            self.bytes -= written;
            self.passed_bytes += written;
            if self.chunk.is_empty() {
                let chunk_bytes = std::mem::take(&mut self.passed_bytes);
                self.release(chunk_bytes);
            }
        }
    }

    fn release(&self, bytes: usize) {
        if let Some(total) = &self.total {
            total.sub(bytes);
        }
    }
}

impl Drop for OutStream {
    fn drop(&mut self) {
        self.release(self.held_bytes());
    }
}

/// The receiving end.
pub struct InStream {
    id: StreamId,
    cutter: FrameCutter,
    /// The part of a chunk that has not been divided into frames.
    rest: Bytes,
}

impl InStream {
    pub fn new(id: StreamId, frame_bytes_max: usize) -> InStream {
        InStream {
            id,
            cutter: FrameCutter::new(frame_bytes_max),
            rest: Bytes::new(),
        }
    }

    pub fn id(&self) -> StreamId {
        self.id
    }

    /// Sets the maximum length, starting with the next frame.
    pub fn allow(&mut self, frame_bytes_max: usize) {
        self.cutter.allow(frame_bytes_max);
    }

    /// Counts incomplete frames towards `unfinished`.
    pub fn share(&mut self, unfinished: Total, bytes_max: usize) {
        self.cutter.share(unfinished, bytes_max);
    }

    /// When a frame that counts towards that must have made progress, if there is one.
    pub fn due(
        &mut self,
        now: Instant,
        stall_max: Duration,
    ) -> Result<Option<Instant>, FrameError> {
        self.cutter.due(now, stall_max)
    }

    /// The first byte of the stream, which is not part of a frame, if it has arrived.
    pub fn byte(&mut self, quic: &mut Connection) -> Result<Option<u8>, FrameReadError> {
        if self.rest.is_empty() && !self.fill(quic)? {
            return Ok(None);
        }
        Ok(Some(self.rest.get_u8()))
    }

    /// A single frame, if it has arrived. What follows it is kept for later.
    pub fn one(&mut self, quic: &mut Connection) -> Result<Option<Bytes>, FrameReadError> {
        loop {
            if !self.rest.is_empty()
                && let Some(frame) = self.cutter.cut(&mut self.rest)?
            {
                return Ok(Some(frame));
            }
            if !self.fill(quic)? {
                return Ok(None);
            }
        }
    }

    /// Appends the frames that have arrived, until they [`cost`] `bytes_max`. Returns whether there may be more.
    pub fn many(
        &mut self,
        quic: &mut Connection,
        bytes_max: usize,
        frames: &mut Vec<Bytes>,
    ) -> Result<bool, FrameReadError> {
        let mut bytes = 0;
        while bytes < bytes_max {
            let Some(frame) = self.one(quic)? else {
                return Ok(false);
            };
            bytes += cost(&frame);
            frames.push(frame);
        }
        Ok(true)
    }

    /// What has arrived has to wait. Each chunk of it could keep a whole train in memory, which no window counts.
    pub fn release_packets(&mut self, quic: &mut Connection) {
        if quic.release_packets(self.id) {
            self.rest = Bytes::copy_from_slice(&self.rest);
        }
    }

    /// Takes the next chunk, if one has arrived.
    fn fill(&mut self, quic: &mut Connection) -> Result<bool, FrameReadError> {
        let chunk = quic.read(self.id);
        let chunk = chunk.map_err(|Ended| FrameReadError::Finished)?;
        let has_arrived = chunk.is_some();
        // Even if nothing is left of the last chunk, it keeps its whole train in memory.
        self.rest = chunk.unwrap_or_default();
        Ok(has_arrived)
    }
}
