//! A TCP connection for systems that are compared over TCP, encrypted by TLS or not. What is sent is written right where it is
//! made, as far as the socket takes it, so that no task has to wake up for it.

use std::collections::VecDeque;
use std::io::{self, BufRead, IoSlice, Write};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, Bytes, BytesMut};
use rustls::Connection;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::Notify;

const PREFIX_BYTES: usize = 4;
/// Room for each read: a few turns' worth of a busy peer.
const READ_BYTES: usize = 256 << 10;
/// A read with less room than this would be cut short too often.
const READ_BYTES_MIN: usize = 16 << 10;
/// Parts that one system call writes at most; more than any turn produces.
const SLICES_MAX: usize = 64;

/// The end that writes.
pub struct Stream {
    socket: TcpStream,
    tls: Option<Mutex<Connection>>,
    queue: Mutex<Queue>,
    /// The socket is full, or broke: [`Stream::keep_writing`] takes over.
    blocked: Notify,
}

#[derive(Default)]
struct Queue {
    parts: VecDeque<Bytes>,
    bytes: usize,
}

/// The end that reads: whole frames, each `length u32 | content`.
pub struct Frames {
    stream: Arc<Stream>,
    frame_bytes_max: usize,
    /// What was read and not cut yet, as it was before it was encrypted.
    buffer: BytesMut,
    /// How long frames have lately been at most. One that does not fit into the rest of a block is copied.
    expected_bytes: usize,
    /// As it comes from the socket.
    encrypted: Vec<u8>,
}

/// Both ends of a connection that is ready, after its handshake if it has one.
pub async fn open(
    socket: TcpStream,
    tls: Option<Connection>,
    frame_bytes_max: usize,
) -> io::Result<(Arc<Stream>, Frames)> {
    socket.set_nodelay(true)?;
    let stream = Arc::new(Stream {
        socket,
        tls: tls.map(Mutex::new),
        queue: Mutex::default(),
        blocked: Notify::new(),
    });
    let mut frames = Frames {
        stream: Arc::clone(&stream),
        frame_bytes_max,
        buffer: BytesMut::new(),
        expected_bytes: 0,
        encrypted: Vec::new(),
    };
    while stream.is_shaking_hands() {
        stream.write_all().await?;
        if stream.is_shaking_hands() {
            frames.fill().await?;
        }
    }
    stream.write_all().await?;
    Ok((stream, frames))
}

impl Stream {
    /// Adds a part to what is to be sent; [`Stream::flush`] sends it.
    pub fn push(&self, part: Bytes) {
        if !part.is_empty() {
            let mut queue = self.queue();
            queue.bytes += part.len();
            queue.parts.push_back(part);
        }
    }

    /// What the socket did not take yet.
    pub fn waiting_bytes(&self) -> usize {
        self.queue().bytes
    }

    /// Writes what was added, right here as far as the socket takes it.
    pub fn flush(&self) {
        if !matches!(self.write(), Ok(true)) {
            self.blocked.notify_one();
        }
    }

    /// Writes what [`Stream::flush`] could not, and calls `written` each time that all is written. Returns when the connection
    /// breaks.
    pub async fn keep_writing(&self, written: impl Fn()) -> io::Error {
        loop {
            self.blocked.notified().await;
            if let Err(error) = self.write_all().await {
                return error;
            }
            written();
        }
    }

    async fn write_all(&self) -> io::Result<()> {
        while !self.write()? {
            self.socket.writable().await?;
        }
        Ok(())
    }

    /// Returns whether everything is written; if not, the socket is full.
    fn write(&self) -> io::Result<bool> {
        let mut queue = self.queue();
        let Some(mut tls) = self.tls() else {
            while queue.bytes > 0 {
                let written = queue.write_to(|slices| self.socket.try_write_vectored(slices));
                if !unless_blocked(written)? {
                    return Ok(false);
                }
            }
            return Ok(true);
        };
        loop {
            while tls.wants_write() {
                if !unless_blocked(tls.write_tls(&mut Socket(&self.socket)))? {
                    return Ok(false);
                }
            }
            if queue.bytes == 0 || tls.is_handshaking() {
                return Ok(true);
            }
            // Takes as much as it may keep.
            queue.write_to(|slices| tls.writer().write_vectored(slices))?;
        }
    }

    fn is_shaking_hands(&self) -> bool {
        self.tls().is_some_and(|tls| tls.is_handshaking())
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no holder of a queue panics")
    }

    fn tls(&self) -> Option<MutexGuard<'_, Connection>> {
        let tls = self.tls.as_ref()?;
        Some(tls.lock().expect("no holder of a connection panics"))
    }
}

impl Queue {
    /// Hands the first parts to `write`, which says how many bytes of them it took.
    fn write_to(
        &mut self,
        write: impl FnOnce(&[IoSlice<'_>]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let count = self.parts.len().min(SLICES_MAX);
        for (slice, part) in slices.iter_mut().zip(&self.parts) {
            *slice = IoSlice::new(part);
        }
        let written = write(&slices[..count])?;
        self.advance(written);
        Ok(written)
    }

    fn advance(&mut self, mut written: usize) {
        self.bytes -= written;
        while let Some(part) = self.parts.front_mut() {
            if part.len() > written {
                part.advance(written);
                return;
            }
            written -= part.len();
            self.parts.pop_front();
        }
    }
}

/// False if the socket takes nothing now.
fn unless_blocked(written: io::Result<usize>) -> io::Result<bool> {
    match written {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
        Err(error) => Err(error),
    }
}

/// Writes without waiting.
struct Socket<'a>(&'a TcpStream);

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Frames {
    /// Appends all frames that have arrived, at least one. Fails at the end of the stream.
    pub async fn many(&mut self, frames: &mut Vec<Bytes>) -> io::Result<()> {
        loop {
            while let Some(frame) = cut(&mut self.buffer, self.frame_bytes_max)? {
                self.expected_bytes = frame
                    .len()
                    .max(self.expected_bytes - self.expected_bytes / 8);
                frames.push(frame);
            }
            if !frames.is_empty() {
                return Ok(());
            }
            self.fill().await?;
        }
    }

    /// The first bytes of the stream, if they are no frame.
    pub async fn exact(&mut self, count: usize) -> io::Result<Bytes> {
        while self.buffer.len() < count {
            self.fill().await?;
        }
        Ok(self.buffer.split_to(count).freeze())
    }

    /// What has arrived and was not taken, for streams that do not consist of frames.
    pub fn buffer(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Waits until more has arrived.
    pub async fn fill(&mut self) -> io::Result<()> {
        // What was cut off keeps its block alive: a new block for each small read would be mostly empty memory.
        let expected_bytes = if self.buffer.is_empty() {
            self.expected_bytes
        } else {
            0
        };
        if self.buffer.capacity() - self.buffer.len() < READ_BYTES_MIN.max(expected_bytes) {
            self.buffer.reserve(READ_BYTES.max(2 * self.expected_bytes));
        }
        if self.stream.tls.is_some() {
            return self.fill_decrypted().await;
        }
        let (socket, room) = (
            &self.stream.socket,
            self.buffer.capacity() - self.buffer.len(),
        );
        arrived(socket, room, || socket.try_read_buf(&mut self.buffer)).await?;
        Ok(())
    }

    /// TLS reads 4 KiB at a time, which is cheap from memory only.
    async fn fill_decrypted(&mut self) -> io::Result<()> {
        self.encrypted.resize(READ_BYTES, 0);
        let stream = Arc::clone(&self.stream);
        let count = arrived(&stream.socket, READ_BYTES, || {
            stream.socket.try_read(&mut self.encrypted)
        })
        .await?;
        let mut left = &self.encrypted[..count];
        let mut tls = stream.tls().expect("it is encrypted");
        while !left.is_empty() {
            tls.read_tls(&mut left)?;
            let processed = tls.process_new_packets();
            let state =
                processed.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            let mut plain = state.plaintext_bytes_to_read();
            while plain > 0 {
                let mut reader = tls.reader();
                let chunk = reader.fill_buf()?;
                let taken = chunk.len();
                self.buffer.extend_from_slice(chunk);
                reader.consume(taken);
                plain -= taken;
            }
        }
        let answers = tls.wants_write() && !tls.is_handshaking();
        drop(tls);
        if answers {
            stream.flush();
        }
        Ok(())
    }
}

/// Waits until `read`, which has so much `room`, finds something; the end of the stream is an error.
async fn arrived(
    socket: &TcpStream,
    room: usize,
    mut read: impl FnMut() -> io::Result<usize>,
) -> io::Result<usize> {
    // A socket that is never empty would otherwise keep all other tasks from running.
    tokio::task::coop::consume_budget().await;
    loop {
        socket.readable().await?;
        let mut count = None;
        let tried = socket.try_io(Interest::READABLE, || match *count.insert(read()?) {
            // The socket is empty. Unless tokio hears that, the next call makes a system call to find out.
            short if short < room => Err(io::ErrorKind::WouldBlock.into()),
            full => Ok(full),
        });
        unless_blocked(tried)?;
        match count {
            Some(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Some(count) => return Ok(count),
            None => {}
        }
    }
}

/// The next whole frame at the front of `buffer`, without its prefix.
fn cut(buffer: &mut BytesMut, frame_bytes_max: usize) -> io::Result<Option<Bytes>> {
    let Some((prefix, rest)) = buffer.split_first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_le_bytes(*prefix) as usize;
    if length == 0 || length > frame_bytes_max {
        return Err(io::Error::other(format!("a frame of {length} bytes")));
    }
    if rest.len() < length {
        // With less to spare, the last read would move the frame once more.
        buffer.reserve(PREFIX_BYTES + length - buffer.len() + READ_BYTES_MIN);
        return Ok(None);
    }
    buffer.advance(PREFIX_BYTES);
    Ok(Some(buffer.split_to(length).freeze()))
}

#[cfg(test)]
mod tests;
