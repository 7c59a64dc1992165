//! Writing groups to disk. Everything below this interface may fail, tear or lie.

mod blocking;
mod completion;
mod file;
mod uring;

use std::io;

use crate::buffer::AlignedBuffer;
use crate::disk::Disk;
use crate::retries::Retries;
use crate::signal::Signal;

pub use blocking::BlockingWriter;
pub use file::{FileBackend, Writer};
pub use uring::UringWriter;

/// A group to be written.
pub struct GroupWrite<F> {
    /// Returned with the result. The caller numbers its writes.
    pub ticket: u64,
    pub file: F,
    pub offset: u64,
    /// Its current part is written.
    pub buffer: AlignedBuffer,
}

/// A completed write. If it succeeded, the group is durable.
pub struct FinishedWrite {
    pub ticket: u64,
    pub outcome: io::Result<()>,
    /// It had no sync of its own, but was covered by that of a later write.
    pub shares_sync: bool,
}

/// Durable writes in the background. No call blocks.
pub trait Backend: Send {
    type Disk: Disk;

    fn disk(&self) -> &Self::Disk;

    /// The signal that background threads raise. Without one there are no threads, and all work is done by the calls
    /// themselves.
    fn signal(&self) -> Option<Signal>;

    /// An empty buffer, unless the maximum number of writes is under way.
    fn take_buffer(&mut self) -> Option<AlignedBuffer>;

    /// Queues a write. It may not start before [`Backend::flush`].
    fn start_write(&mut self, write: GroupWrite<<Self::Disk as Disk>::File>);

    /// Starts queued writes, and repeats those that were waiting for another attempt. Called once per turn.
    fn flush(&mut self) -> io::Result<()>;

    /// The next completed write, in any order. Its buffer can be reused.
    fn take_written(&mut self) -> Option<FinishedWrite>;

    /// Statistics on repeated writes.
    fn retries(&self) -> Retries;

    /// How often its ring was entered, if it has one.
    fn ring_calls(&self) -> u64 {
        0
    }
}
