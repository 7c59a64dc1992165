//! Prepares segments in advance and recycles the files of dropped ones. These operations may block, so they run in the
//! background.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use synod_engine::ids::{ClusterId, ReplicaId};

use crate::buffer::{AlignedBuffer, HUGE_PAGE_BYTES};
use crate::disk::{Disk, OpenMode, REST_MAX, UNSYNCED_BYTES_MAX};
use crate::error::explain;
use crate::format::{PAGE, SegmentHeader, SegmentIdentity, Sequence};
use crate::operator_log::OperatorLog;
use crate::removal::remove_gradually;
use crate::retries::{Retries, is_full, is_passing, is_unreadable};

/// The number of zeros written at once. It is small, so that a group does not have to wait long behind them.
const ZERO_BYTES: usize = 256 << 10;
/// How many times as long as a write of zeros the disk then belongs to the log, if that is being written.
const REST_FACTOR: u32 = 9;
/// How far the log may get ahead of the zeros before they are given up.
const AHEAD_BYTES: u64 = 1 << 20;
/// The delay before the next attempt on a full disk, divided into short sleeps so that a closing WAL does not wait for
/// the whole delay.
const PAUSES_WHILE_FULL: u32 = 20;
/// The number of attempts at a job if there is no background thread that could wait.
const TRIES_IN_PLACE_MAX: u32 = 3;
const PAUSE: Duration = Duration::from_millis(5);

/// The jobs of the allocator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Job {
    /// Give the empty segment with this number, left over from before, a new identity.
    Renew(Sequence),
    /// Prepare the next segment, from a recycled file if possible.
    Prepare,
    /// Remove the segment with this number from the WAL and keep its file.
    Recycle(Sequence),
}

pub enum Outcome<F> {
    Prepared(Prepared<F>),
    Dropped(Dropped),
    /// The disk is full, or no file handle is free. The attempt has left nothing behind, and a later one may succeed.
    NoRoom {
        what: String,
        full: bool,
    },
    Failed(String),
}

/// The file of a dropped segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dropped {
    /// The number of files deleted, including other ones.
    pub deleted: u64,
}

/// The origin of a prepared segment's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Prepared before the WAL was opened.
    Earlier,
    Recycled,
    /// A new file, filled with zeros.
    Filled,
    /// A new file that is not filled with zeros, or not to its end.
    Preallocated,
}

/// An empty segment. It has its full size, and its header and name are durable.
pub struct Prepared<F> {
    pub sequence: Sequence,
    pub identity: SegmentIdentity,
    pub file: F,
    pub origin: Origin,
}

/// Why a segment could not be prepared.
#[derive(Debug)]
pub enum PrepareError {
    NoRoom(io::Error),
    Failed(io::Error),
}

impl PrepareError {
    fn of(error: io::Error) -> PrepareError {
        match is_passing(&error) {
            true => PrepareError::NoRoom(error),
            false => PrepareError::Failed(error),
        }
    }
}

/// A recycled file.
struct Source<F> {
    name: String,
    file: F,
    /// The identity that it had before.
    identity: SegmentIdentity,
}

/// What the event loop tells the allocator while it is working.
#[derive(Clone, Default)]
pub struct Hints {
    /// The WAL is closing: stop as soon as possible.
    pub stop: Arc<AtomicBool>,
    /// How many bytes of groups have been written since the WAL was opened.
    pub written: Arc<AtomicU64>,
    /// Records wait for the next segment.
    pub waiting: Arc<AtomicBool>,
}

impl Hints {
    /// Whether records wait for the allocator, or the end of the process does.
    fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) || self.stop.load(Ordering::Relaxed)
    }

    /// Whether zeros only hold up the log, which had written `first` bytes when the first of now `zeros` bytes were.
    fn forbid_zeros(&self, first: u64, zeros: u64) -> bool {
        let written = self.written.load(Ordering::Relaxed) - first;
        written > zeros + AHEAD_BYTES || self.waiting.load(Ordering::Relaxed)
    }
}

pub struct SegmentAllocator<D: Disk> {
    pub disk: D,
    pub cluster: ClusterId,
    pub replica: ReplicaId,
    pub segment_bytes: u64,
    /// Derived from the incarnation and the seed of this opening.
    pub seed: u64,
    /// The number of the next segment to prepare. They are prepared in order, however many attempts that takes.
    pub next: Sequence,
    /// The names of recycled files.
    pub ready_files: VecDeque<String>,
    pub ready_files_max: usize,
    /// Segments whose files are not used again: a page that can't be read behind the end of the WAL prevents the next start.
    pub unreadable: BTreeSet<Sequence>,
    pub hints: Hints,
    /// Whether the event loop uses the same real disk, which is then left idle from time to time. Without a background
    /// thread there is nothing to make room for, and a simulation has no clock.
    pub throttled: bool,
    /// The last attempt to prepare a segment found no room, and none was freed since.
    pub lacked_room: bool,
    /// They tell of a job that can't be put off and is being repeated, since that has no outcome until it succeeds.
    pub retries: Retries,
    pub log: OperatorLog,
}

impl<D: Disk> SegmentAllocator<D> {
    pub fn run(&mut self, job: Job) -> Outcome<D::File> {
        // The rest comes before the next attempt, because the log keeps its reserve only once it has heard of the failure.
        if std::mem::take(&mut self.lacked_room) && matches!(job, Job::Prepare) {
            self.rest();
        }
        match job {
            Job::Renew(sequence) => {
                match self.until_it_passes(job, |allocator| allocator.renew(sequence)) {
                    Ok(prepared) => Outcome::Prepared(prepared),
                    Err(error) => Outcome::Failed(self.told(job, &error)),
                }
            }
            Job::Prepare => match self.prepare() {
                Ok(prepared) => Outcome::Prepared(prepared),
                Err(PrepareError::Failed(error)) => Outcome::Failed(self.told(job, &error)),
                Err(PrepareError::NoRoom(error)) => {
                    self.lacked_room = true;
                    Outcome::NoRoom {
                        what: self.told(job, &error),
                        full: is_full(&error),
                    }
                }
            },
            Job::Recycle(sequence) => {
                match self.until_it_passes(job, |allocator| allocator.recycle(sequence)) {
                    Ok(dropped) => Outcome::Dropped(dropped),
                    Err(error) => Outcome::Failed(self.told(job, &error)),
                }
            }
        }
    }

    /// Repeats an attempt that may succeed later, unless the WAL is closing. Each of these jobs can be started again
    /// from the beginning.
    fn until_it_passes<T>(
        &mut self,
        job: Job,
        mut attempt: impl FnMut(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
        let (mut tries, mut waits_for_room) = (0, false);
        loop {
            // Without a background thread, nothing changes while this waits.
            let tries_left = self.throttled || tries < TRIES_IN_PLACE_MAX;
            tries += 1;
            match attempt(self) {
                Err(error)
                    if is_passing(&error)
                        && tries_left
                        && !self.hints.stop.load(Ordering::Relaxed) =>
                {
                    if tries == 1 {
                        let what = self.told(job, &error);
                        self.log.add(format!(
                            "{what}; no further segment is prepared until this succeeds"
                        ));
                    }
                    if is_full(&error) {
                        self.retries.note_full(&mut waits_for_room);
                    }
                    self.rest();
                }
                done => {
                    self.retries.note_room(&mut waits_for_room);
                    return done;
                }
            }
        }
    }

    fn told(&self, job: Job, error: &io::Error) -> String {
        let (what, name) = match job {
            Job::Renew(sequence) if error.kind() == io::ErrorKind::WouldBlock => {
                let path = self.disk.path(&sequence.segment_name());
                let path = path.display();
                return format!(
                    "{path} is locked: a write of an earlier process has not ended yet"
                );
            }
            Job::Renew(sequence) => ("preparing segment", sequence.segment_name()),
            Job::Prepare => ("preparing segment", self.next.segment_name()),
            Job::Recycle(sequence) => ("recycling segment", sequence.ready_name()),
        };
        let path = self.disk.path(&name);
        format!("{what} {}: {}", path.display(), explain(error))
    }

    /// The header is a single sector, so a crash leaves either the old or the new identity, and both belong to an
    /// empty segment.
    fn renew(&mut self, sequence: Sequence) -> io::Result<Prepared<D::File>> {
        let name = sequence.segment_name();
        let old = self.identity_of(&name)?.unwrap_or(SegmentIdentity(0));
        let file = self.disk.open(&name, OpenMode::EmptySegment)?;
        let identity = self.write_header(&file, sequence, old)?;
        self.next = self.next.max(sequence.next());
        Ok(Prepared {
            sequence,
            identity,
            file,
            origin: Origin::Earlier,
        })
    }

    /// Prepares the next segment. If the disk is full or no file handle is free, everything remains as it was.
    pub fn prepare(&mut self) -> Result<Prepared<D::File>, PrepareError> {
        let source = self.take_ready_file().map_err(PrepareError::of)?;
        let tried = match &source {
            Some(source) => self.reuse(source),
            None => self.make(),
        };
        let (file, identity, origin) = match tried {
            Ok(made) => made,
            Err(error) if is_passing(&error) => {
                self.tidy(source).map_err(PrepareError::Failed)?;
                return Err(PrepareError::NoRoom(error));
            }
            Err(error) => return Err(PrepareError::Failed(error)),
        };
        // If this has to be repeated, the next attempt replaces the file with another one of the same name.
        self.disk.sync_directory().map_err(PrepareError::of)?;
        let sequence = self.next;
        self.next = sequence.next();
        Ok(Prepared {
            sequence,
            identity,
            file,
            origin,
        })
    }

    fn reuse(&self, source: &Source<D::File>) -> io::Result<(D::File, SegmentIdentity, Origin)> {
        let identity = self.write_header(&source.file, self.next, source.identity)?;
        self.disk.rename(&source.name, &self.next.segment_name())?;
        Ok((source.file.clone(), identity, Origin::Recycled))
    }

    /// The file is renamed last, so that every file with a segment's name has its full size and a current header.
    fn make(&self) -> io::Result<(D::File, SegmentIdentity, Origin)> {
        let temporary = self.next.temporary_name();
        let (file, origin) = self.new_file(&temporary)?;
        let identity = self.write_header(&file, self.next, SegmentIdentity(0))?;
        self.disk.rename(&temporary, &self.next.segment_name())?;
        Ok((file, identity, origin))
    }

    /// Cleans up after an attempt on a full disk. A recycled file is kept, but an unfinished new one is deleted,
    /// because others are waiting for the space.
    fn tidy(&mut self, source: Option<Source<D::File>>) -> io::Result<()> {
        if let Some(source) = source {
            self.ready_files.push_front(source.name);
            return Ok(());
        }
        match self.disk.remove(&self.next.temporary_name()) {
            // The next attempt deletes it.
            Err(error) if is_passing(&error) => Ok(()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Avoids asking a full disk continuously.
    fn rest(&self) {
        for _ in 0..PAUSES_WHILE_FULL {
            if !self.throttled || self.hints.stop.load(Ordering::Relaxed) {
                return;
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// The file durably loses its name before it can get a new header, so that the header of a segment never changes.
    fn recycle(&mut self, sequence: Sequence) -> io::Result<Dropped> {
        let ready = sequence.ready_name();
        if !self.ready_files.contains(&ready) {
            match self.disk.rename(&sequence.segment_name(), &ready) {
                // Renamed by an earlier attempt that could not sync the directory.
                Err(error)
                    if error.kind() == io::ErrorKind::NotFound && self.has_full_size(&ready)? => {}
                renamed => renamed?,
            }
            self.disk.sync_directory()?;
            if self.unreadable.contains(&sequence) {
                self.delete(&ready)?;
                return Ok(Dropped { deleted: 1 });
            }
            self.ready_files.push_back(ready);
        }
        let mut deleted = 0;
        // There is more than one if the limit was lowered, or if a crash occurred between renaming and deleting.
        while self.ready_files.len() > self.ready_files_max {
            if let Some(surplus) = self.ready_files.front() {
                self.delete(surplus)?;
                self.ready_files.pop_front();
                deleted += 1;
            }
        }
        if deleted > 0 {
            self.disk.sync_directory()?;
        }
        Ok(Dropped { deleted })
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        let is_waiting = || self.hints.is_waiting();
        unless_gone(remove_gradually(&self.disk, name, self.throttled, is_waiting).map(drop))
    }

    /// A recycled file with the right size and a readable header. Others are deleted.
    fn take_ready_file(&mut self) -> io::Result<Option<Source<D::File>>> {
        while let Some(name) = self.ready_files.front().cloned() {
            if self.has_full_size(&name)?
                && let Some(identity) = unless_unreadable(self.identity_of(&name))?
            {
                let file = self.disk.open(&name, OpenMode::Segment)?;
                self.ready_files.pop_front();
                return Ok(Some(Source {
                    name,
                    file,
                    identity,
                }));
            }
            unless_gone(self.disk.remove(&name))?;
            self.ready_files.pop_front();
        }
        Ok(None)
    }

    /// A damaged segment of any size is recycled like all others.
    fn has_full_size(&self, name: &str) -> io::Result<bool> {
        let files = self.disk.list()?;
        let bytes = files.iter().find(|(file, _)| file == name);
        Ok(bytes.is_some_and(|(_, bytes)| *bytes == self.segment_bytes))
    }

    fn identity_of(&self, name: &str) -> io::Result<Option<SegmentIdentity>> {
        let file = self.disk.open(name, OpenMode::Read)?;
        let mut page = vec![0; PAGE];
        self.disk.read_at(&file, 0, &mut page)?;
        let header = SegmentHeader::decode(&page).ok();
        Ok(header
            .filter(|header| header.segment_bytes == self.segment_bytes)
            .map(|header| header.identity))
    }

    fn write_header(
        &self,
        file: &D::File,
        sequence: Sequence,
        old: SegmentIdentity,
    ) -> io::Result<SegmentIdentity> {
        let identity = old.following(self.seed, sequence);
        let header = SegmentHeader {
            cluster: self.cluster,
            replica: self.replica,
            segment_bytes: self.segment_bytes,
            sequence,
            identity,
        };
        let mut page = AlignedBuffer::new(PAGE);
        header.encode(page.as_mut_slice());
        self.disk.write_at(file, 0, page.as_ref())?;
        self.disk.sync(file)?;
        Ok(identity)
    }

    /// The zeros are really written: in preallocated, unwritten extents, each group updates metadata, which makes its
    /// sync longer. But under a load that fills a segment sooner than this could, zeros would take more
    /// from the log than they give. Then the rest of the file remains preallocated.
    fn new_file(&self, name: &str) -> io::Result<(D::File, Origin)> {
        let file = match self.disk.open(name, OpenMode::CreateSegment) {
            // Left over from an attempt that could not be cleaned up.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                self.disk.remove(name)?;
                self.disk.open(name, OpenMode::CreateSegment)?
            }
            opened => opened?,
        };
        // Or each attempt would fill a full disk with zeros, again and again, while others wait for it.
        let reserved = self.disk.reserve(&file, self.segment_bytes)?;
        let zeros = zeros()?;
        let written = || self.hints.written.load(Ordering::Relaxed);
        let (first, mut before, mut at) = (written(), written(), 0);
        while at < self.segment_bytes {
            if self.hints.stop.load(Ordering::Relaxed) {
                return Err(io::Error::other("the WAL was closed meanwhile"));
            }
            if reserved && self.hints.forbid_zeros(first, at) {
                return Ok((file, Origin::Preallocated));
            }
            let started = Instant::now();
            let bytes = (self.segment_bytes - at).min(ZERO_BYTES as u64);
            self.disk
                .write_at(&file, at, &zeros.as_ref()[..bytes as usize])?;
            at += bytes;
            if at.is_multiple_of(UNSYNCED_BYTES_MAX) {
                self.disk.sync(&file)?;
            }
            if self.throttled && written() > before {
                std::thread::sleep((REST_FACTOR * started.elapsed()).min(REST_MAX));
            }
            before = written();
        }
        // The last ones become durable with the header, before the file is renamed.
        Ok((file, Origin::Filled))
    }
}

/// At least [`ZERO_BYTES`] of them, in one piece of memory. A virtual disk may cache a file in the pieces in which it was first written,
/// and small ones then slow down every later write (docs/decisions/59-the-first-write.md).
fn zeros() -> io::Result<AlignedBuffer> {
    AlignedBuffer::in_huge_pages(HUGE_PAGE_BYTES)
}

/// Only for a file that can be deleted instead. One that is used again needs another identity than it has.
fn unless_unreadable<T>(read: io::Result<Option<T>>) -> io::Result<Option<T>> {
    match read {
        Err(error) if is_unreadable(&error) => Ok(None),
        read => read,
    }
}

/// An operator who needs room may delete the files that wait to be used again.
fn unless_gone(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests;
