//! Writes and deletes snapshot files. These operations may block, so they run in the background.

use std::io;
use std::time::Instant;

use synod_engine::ids::Slot;
use synod_engine::message::SnapshotInfo;
use synod_engine::seams::Origin;

use super::file::Owner;
use super::format::{
    self, CHUNK_BYTES, Footer, Header, add_to_seal, chunk_at, footer_at, seal_chunk,
};
use super::joined_chunks::JoinedChunks;
use super::urgency::{Attempt, Urgency};
use crate::buffer::AlignedBuffer;
use crate::disk::{Disk, OpenMode, UNSYNCED_BYTES_MAX, rest_since};
use crate::error::explain;
use crate::format::{PAGE, mix};
use crate::removal::{Removal, remove_gradually};

/// A single name is enough: only one snapshot is written at a time, and a start deletes any file with this name.
pub const TEMPORARY: &str = "snap-new.tmp";
const UNSYNCED_CHUNKS_MAX: u64 = UNSYNCED_BYTES_MAX / CHUNK_BYTES as u64;
/// The rest of an old file gets a step after so many chunks, and is then freed twice as fast as the new one grows.
const CHUNKS_PER_REMOVAL_STEP: u64 = 8;

pub enum Job {
    Begin(Attempt, Slot),
    /// The next bytes of the body, already in their place within a chunk.
    Chunk(Attempt, AlignedBuffer, usize),
    Finish {
        attempt: Attempt,
        checksum: u64,
        origin: Origin,
        /// Whether this replaces a complete snapshot of the same slot.
        replaces: bool,
    },
    Abandon(Attempt),
    Remove(Vec<Slot>),
}

pub struct Outcome {
    pub attempt: Attempt,
    /// The number of body bytes processed, successfully or not.
    pub bytes: usize,
    /// The buffer, for reuse.
    pub buffer: Option<AlignedBuffer>,
    pub news: WriterEvent,
}

pub enum WriterEvent {
    Nothing,
    Durable(SnapshotInfo, Origin),
    /// Nothing remains of the attempt, except that it may already have `replaced` a snapshot of the same slot.
    Failed {
        why: String,
        cause: io::Error,
        replaced: Option<(SnapshotInfo, Origin)>,
    },
    Removed {
        count: u64,
        /// Files that could not be deleted.
        left: Vec<Slot>,
    },
}

pub struct Writer<D: Disk> {
    disk: D,
    owner: Owner,
    seed: u64,
    /// Whether the event loop uses the same real disk, which is then left idle half of the time.
    throttled: bool,
    /// While an urgent snapshot or the end of the process waits for the writer, it joins chunks, and neither syncs nor rests
    /// between them.
    urgency: Urgency,
    ended: Attempt,
    current: Option<Current<D::File>>,
    /// What remains of files that an urgent snapshot could not wait for. They go when that attempt ends, at the latest.
    removals: Vec<Removal<D>>,
}

/// The file being written.
struct Current<F> {
    attempt: Attempt,
    file: F,
    header: Header,
    chunks: u64,
    bytes: u64,
    seal: u32,
    joined: JoinedChunks,
}

/// The error, and what was being done.
struct WriteError {
    what: &'static str,
    error: io::Error,
}

fn during(what: &'static str) -> impl FnOnce(io::Error) -> WriteError {
    move |error| WriteError { what, error }
}

impl<D: Disk> Writer<D> {
    pub fn new(disk: D, owner: Owner, seed: u64, throttled: bool, urgency: Urgency) -> Writer<D> {
        Writer {
            disk,
            owner,
            seed,
            throttled,
            urgency,
            ended: Attempt::NONE,
            current: None,
            removals: Vec::new(),
        }
    }

    pub fn run(&mut self, job: Job) -> Outcome {
        // The snapshot that cuts a removal short may not have begun yet.
        let is_removal = matches!(job, Job::Remove(_));
        let outcome = self.carry_out(job);
        if self.current.is_none() && !is_removal {
            self.ended = outcome.attempt;
            self.removals.clear();
        }
        outcome
    }

    fn carry_out(&mut self, job: Job) -> Outcome {
        match job {
            Job::Begin(attempt, slot) => {
                let begun = self.begin(attempt, slot);
                self.outcome(attempt, begun)
            }
            Job::Chunk(attempt, mut buffer, bytes) => {
                let written = self.chunk(attempt, &mut buffer, bytes);
                Outcome {
                    bytes,
                    buffer: Some(buffer),
                    ..self.outcome(attempt, written)
                }
            }
            Job::Finish {
                attempt,
                checksum,
                origin,
                replaces,
            } => {
                let news = self.finish(attempt, (checksum, origin), replaces);
                outcome(attempt, news)
            }
            Job::Abandon(attempt) => {
                if self.is_current(attempt) {
                    self.give_up();
                }
                outcome(attempt, WriterEvent::Nothing)
            }
            Job::Remove(slots) => outcome(Attempt::NONE, self.remove(slots)),
        }
    }

    fn is_current(&self, attempt: Attempt) -> bool {
        self.current
            .as_ref()
            .is_some_and(|current| current.attempt == attempt)
    }

    /// A failed step ends the attempt. Unlike in the WAL nothing was promised, so the replica continues.
    fn outcome(&mut self, attempt: Attempt, done: Result<(), WriteError>) -> Outcome {
        let news = match done {
            Ok(()) => WriterEvent::Nothing,
            Err(trouble) => {
                self.give_up();
                self.failed(trouble, None)
            }
        };
        outcome(attempt, news)
    }

    fn failed(&self, trouble: WriteError, replaced: Option<(SnapshotInfo, Origin)>) -> WriterEvent {
        let path = self.disk.path(TEMPORARY);
        let error = explain(&trouble.error);
        let why = format!("{} {}: {error}", trouble.what, path.display());
        let cause = trouble.error;
        WriterEvent::Failed {
            why,
            cause,
            replaced,
        }
    }

    fn begin(&mut self, attempt: Attempt, slot: Slot) -> Result<(), WriteError> {
        assert!(self.current.is_none(), "two snapshots are written at once");
        let file = match self.disk.open(TEMPORARY, OpenMode::CreateSegment) {
            // A file that could not be deleted.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => self
                .disk
                .remove(TEMPORARY)
                .and_then(|()| self.disk.open(TEMPORARY, OpenMode::CreateSegment)),
            opened => opened,
        };
        let file = file.map_err(during("making"))?;
        let header = Header {
            cluster: self.owner.cluster,
            replica: self.owner.replica,
            slot,
            nonce: mix(mix(self.seed, attempt.0), slot.0),
        };
        let mut page = AlignedBuffer::new(PAGE);
        header.encode(page.as_mut_slice());
        let written = self.disk.write_at(&file, 0, page.as_ref());
        self.current = Some(Current {
            attempt,
            file,
            header,
            chunks: 0,
            bytes: 0,
            seal: 0,
            joined: JoinedChunks::default(),
        });
        written.map_err(during("writing"))
    }

    fn chunk(
        &mut self,
        attempt: Attempt,
        buffer: &mut AlignedBuffer,
        bytes: usize,
    ) -> Result<(), WriteError> {
        let Some(current) = self.current.as_mut().filter(|c| c.attempt == attempt) else {
            return Ok(());
        };
        let started = Instant::now();
        let number = current.chunks;
        let memory = buffer.as_mut_slice();
        let (total, crc) = seal_chunk(memory, current.header.nonce, number, bytes);
        let is_awaited = self.urgency.outlasts(self.ended);
        let write = |at, chunks: &[u8]| self.disk.write_at(&current.file, at, chunks);
        current
            .joined
            .add(chunk_at(number), &memory[..total], is_awaited, write)
            .map_err(during("writing"))?;
        current.chunks += 1;
        current.bytes += bytes as u64;
        current.seal = add_to_seal(current.seal, crc);
        if !is_awaited && current.chunks.is_multiple_of(UNSYNCED_CHUNKS_MAX) {
            let synced = self.disk.sync(&current.file);
            synced.map_err(during("syncing"))?;
        }
        if current.chunks.is_multiple_of(CHUNKS_PER_REMOVAL_STEP)
            && let Some(removal) = self.removals.pop()
        {
            // A step that fails frees the rest at once, and is no reason to give up this snapshot.
            self.removals
                .extend(removal.step(&self.disk).unwrap_or(None));
        }
        if self.throttled && !is_awaited {
            rest_since(started);
        }
        Ok(())
    }

    /// The file is renamed when all of it is durable, and the result is reported when its name is durable.
    fn finish(
        &mut self,
        attempt: Attempt,
        (checksum, origin): (u64, Origin),
        replaces: bool,
    ) -> WriterEvent {
        if !self.is_current(attempt) {
            return WriterEvent::Nothing;
        }
        let Some(mut current) = self.current.take() else {
            return WriterEvent::Nothing;
        };
        let footer = Footer {
            bytes: current.bytes,
            checksum,
            seal: current.seal,
            origin,
        };
        let slot = current.header.slot;
        let name = format::name(slot);
        let mut page = AlignedBuffer::new(PAGE);
        footer.encode(&current.header, page.as_mut_slice());
        let at = footer_at(current.bytes);
        let write = |at, pages: &[u8]| self.disk.write_at(&current.file, at, pages);
        let written = current
            .joined
            .flush(write)
            .and_then(|()| write(at, page.as_ref()))
            .map_err(during("writing"))
            .and_then(|()| self.disk.sync(&current.file).map_err(during("syncing")))
            .and_then(|()| {
                self.disk
                    .rename(TEMPORARY, &name)
                    .map_err(during("renaming"))
            });
        if let Err(trouble) = written {
            // A file that is open is not freed in steps.
            drop(current);
            self.remove_temporary();
            return self.failed(trouble, None);
        }
        match self.disk.sync_directory() {
            Ok(()) => WriterEvent::Durable(footer.info(slot), origin),
            Err(error) => {
                // The old one is gone. Whichever of the two remains after a crash, it is equally good.
                let replaced = replaces.then(|| (footer.info(slot), origin));
                if !replaces {
                    let _ = self.disk.remove(&name);
                }
                self.failed(during("syncing the directory of")(error), replaced)
            }
        }
    }

    fn give_up(&mut self) {
        self.current = None;
        self.remove_temporary();
    }

    /// Files that cannot be deleted are tried again by the next attempt and the next start.
    fn remove_temporary(&mut self) {
        let _ = self.remove_file(TEMPORARY);
    }

    /// The chunks of the next snapshot wait for this, unless they are urgent.
    fn remove_file(&mut self, name: &str) -> io::Result<()> {
        let is_awaited = || self.urgency.outlasts(self.ended);
        let rest = remove_gradually(&self.disk, name, self.throttled, is_awaited)?;
        self.removals.extend(rest);
        Ok(())
    }

    fn remove(&mut self, slots: Vec<Slot>) -> WriterEvent {
        let mut count = 0;
        let mut left = Vec::new();
        for slot in slots {
            match self.remove_file(&format::name(slot)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => left.push(slot),
                Ok(()) | Err(_) => count += 1,
            }
        }
        // Not synced: a deleted file that reappears after a crash is still valid, and is deleted again.
        WriterEvent::Removed { count, left }
    }
}

fn outcome(attempt: Attempt, news: WriterEvent) -> Outcome {
    Outcome {
        attempt,
        bytes: 0,
        buffer: None,
        news,
    }
}
