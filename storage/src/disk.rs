//! The interface to a directory of files. All calls are synchronous, and everything below this interface may fail,
//! tear or lie.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::fs::{Advice, FallocateFlags, FlockOperation, fadvise, fallocate, flock};
use rustix::io::Errno;

use crate::buffer::{AlignedBuffer, PAGE_BYTES};
use crate::directory_lock::DirectoryLock;
use crate::error::OpenError;
use crate::retries::{TRANSIENT_PAUSE, is_full, is_shortage};

/// A file that is written beside the log is synced after so many bytes. A sync empties the whole cache of a disk, so the log's next
/// one would otherwise wait for all of that file (docs/decisions/89-beside-the-log.md).
pub const UNSYNCED_BYTES_MAX: u64 = 1 << 20;
/// After a step of such work, the disk is left to the log for no longer than this: the step may have met a stall.
pub(crate) const REST_MAX: Duration = Duration::from_millis(100);

/// The purpose for which a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Reading. If any process removes the file meanwhile, it stays whole.
    Read,
    /// Reading whole pages of a segment into aligned memory, as the disk has them or will after a sync.
    ReadSegment,
    /// Reading durable groups of a segment into aligned memory, while the log is in use.
    ReadGroups,
    /// Creating a small file, which must not exist.
    Create,
    /// Writing whole pages to a segment.
    Segment,
    /// The same for one that an earlier process has left empty. This fails with `WouldBlock` until that process' writes have ended, which
    /// the kernel may finish after its death.
    EmptySegment,
    /// Creating a segment, which must not exist, to write whole pages.
    CreateSegment,
}

/// The operations of a WAL on its directory and files.
pub trait Disk: Clone + Send + 'static {
    /// An open file. Clones share it.
    type File: Clone + Send + 'static;
    /// A large file is freed in steps of so many bytes.
    const FREED_BYTES_MAX: u64;

    /// Names and sizes of the regular files. A file that is being renamed may be missing.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    /// Opens or creates a file.
    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Self::File>;
    /// Reads exactly the buffer's length.
    fn read_at(&self, file: &Self::File, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Writes all of `bytes`.
    fn write_at(&self, file: &Self::File, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Gives a new file its size of `bytes` and the disk space for it, before anything is written to it. A full file
    /// system says so at once. Returns false where the file system cannot do this: then the writes take the space.
    fn reserve(&self, file: &Self::File, bytes: u64) -> io::Result<bool>;
    /// Makes everything written to a file durable.
    fn sync(&self, file: &Self::File) -> io::Result<()>;
    /// Renames a file, replacing any existing one.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Deletes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// The same, but returns the open file and its size, since its space outlasts its name. Returns `None` if it could not be opened, has
    /// another name, or is being read.
    fn unlink(&self, name: &str) -> io::Result<Option<(Self::File, u64)>>;
    /// Shortens a file to `bytes`.
    fn truncate(&self, file: &Self::File, bytes: u64) -> io::Result<()>;
    /// Makes created, renamed and deleted names durable.
    fn sync_directory(&self) -> io::Result<()>;
    /// The path of a file, for messages.
    fn path(&self, name: &str) -> PathBuf;
}

/// How long a call that may succeed in a moment is repeated. After that the caller may start again from the beginning.
const PATIENCE: Duration = Duration::from_secs(1);

/// Repeats a call as long as it fails temporarily, for at most [`PATIENCE`]. This must not be used for a sync, since a
/// failed one may have dropped the data.
fn patiently<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let started = Instant::now();
    loop {
        match call() {
            Err(error) if is_shortage(&error) && started.elapsed() < PATIENCE => {
                std::thread::sleep(TRANSIENT_PAUSE);
            }
            done => return done,
        }
    }
}

/// Shows other processes that a file is in use. The lock lasts as long as the open file, which a write in the kernel keeps open.
fn announce(file: &File, mode: OpenMode) -> io::Result<()> {
    if mode == OpenMode::EmptySegment {
        patiently(
            || match flock(file, FlockOperation::NonBlockingLockExclusive) {
                Err(Errno::WOULDBLOCK) => Err(Errno::WOULDBLOCK.into()),
                Ok(()) | Err(_) => Ok(()),
            },
        )?;
    }
    if !matches!(mode, OpenMode::ReadSegment | OpenMode::ReadGroups) {
        // This fails if the file is being shortened already, which a reader will notice.
        let _ = flock(file, FlockOperation::NonBlockingLockShared);
    }
    Ok(())
}

/// Leaves the disk to the log for as long as a step of other work has taken.
pub(crate) fn rest_since(started: Instant) {
    std::thread::sleep(started.elapsed().min(REST_MAX));
}

/// A directory of the real file system. Its calls may take long, so they are made in the background.
#[derive(Clone)]
pub struct RealDisk {
    directory: Arc<PathBuf>,
    /// Whether segments bypass the page cache.
    direct: bool,
    /// False for `Durability::None`.
    syncs: bool,
    /// Given back with the last handle.
    _lock: Option<Arc<DirectoryLock>>,
}

impl RealDisk {
    /// With `direct`, segments bypass the page cache. Without `syncs`, nothing is ever made durable.
    pub fn new(directory: &Path, direct: bool, syncs: bool) -> RealDisk {
        RealDisk {
            directory: Arc::new(directory.to_path_buf()),
            direct,
            syncs,
            _lock: None,
        }
    }

    /// A directory that is only read. Its segments bypass the page cache if the file system allows it.
    pub(crate) fn for_reading(directory: &Path) -> RealDisk {
        let disk = RealDisk::new(directory, true, false);
        disk.like(disk.read_direct().is_ok(), false)
    }

    /// The same directory, including its lock.
    pub(crate) fn locked(self, lock: DirectoryLock) -> RealDisk {
        RealDisk {
            _lock: Some(Arc::new(lock)),
            ..self
        }
    }

    /// The same directory with other options for writing.
    pub(crate) fn like(&self, direct: bool, syncs: bool) -> RealDisk {
        RealDisk {
            direct,
            syncs,
            ..self.clone()
        }
    }

    /// Whether direct writes work here. A shortage leaves that open, and the answer would hold for the life of the process.
    pub fn takes_direct(&self) -> Result<bool, OpenError> {
        match self.try_direct() {
            Err(error) if is_shortage(&error) => {
                let path = self.path(crate::format::PROBE_TEMPORARY);
                Err(OpenError::io("writing", path)(error))
            }
            tried => Ok(tried.is_ok()),
        }
    }

    /// Tries a direct write. Some file systems (tmpfs) refuse it when the file is opened, others only when it is
    /// written.
    pub fn try_direct(&self) -> io::Result<()> {
        let disk = self.like(true, self.syncs);
        let name = crate::format::PROBE_TEMPORARY;
        let page = AlignedBuffer::new(PAGE_BYTES);
        let tried = disk
            .open(name, OpenMode::CreateSegment)
            .and_then(|file| disk.write_at(&file, 0, page.as_ref()));
        let tried = match tried {
            // A full disk says nothing about direct writes, and must not change how the WAL starts.
            Err(error) if is_full(&error) => disk.read_direct(),
            tried => tried,
        };
        match fs::remove_file(self.path(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => tried.and(Err(error)),
            Ok(()) | Err(_) => tried,
        }
    }

    /// Tries a direct read from a segment.
    fn read_direct(&self) -> io::Result<()> {
        let files = self.list()?;
        let segment = files
            .iter()
            .find(|(name, bytes)| name.ends_with(".seg") && *bytes >= PAGE_BYTES as u64);
        let Some((name, _)) = segment else {
            return Ok(());
        };
        let mut page = AlignedBuffer::new(PAGE_BYTES);
        let file = self.open(name, OpenMode::ReadSegment)?;
        self.read_at(&file, 0, page.as_mut_slice())
    }
}

impl Disk for RealDisk {
    type File = Arc<File>;
    const FREED_BYTES_MAX: u64 = 4 << 20;

    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for item in patiently(|| fs::read_dir(self.directory.as_path()))? {
            let item = item?;
            let metadata = match item.metadata() {
                Ok(metadata) => metadata,
                // Renamed or deleted since it was listed, by another thread of this process.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            if metadata.is_file() {
                let name = item.file_name().to_string_lossy().into_owned();
                files.push((name, metadata.len()));
            }
        }
        files.sort();
        Ok(files)
    }

    fn open(&self, name: &str, mode: OpenMode) -> io::Result<Arc<File>> {
        let mut options = OpenOptions::new();
        match mode {
            OpenMode::Read | OpenMode::ReadSegment | OpenMode::ReadGroups => options.read(true),
            OpenMode::Create | OpenMode::CreateSegment => {
                options.read(true).write(true).create_new(true)
            }
            OpenMode::Segment | OpenMode::EmptySegment => options.read(true).write(true),
        };
        if self.direct && !matches!(mode, OpenMode::Read | OpenMode::Create) {
            options.custom_flags(rustix::fs::OFlags::DIRECT.bits() as i32);
        }
        let file = patiently(|| options.open(self.path(name)))?;
        if mode == OpenMode::ReadSegment && self.syncs && !self.direct {
            // A sync that failed in an earlier process has left pages that pass for written. Those that are still dirty remain.
            fadvise(&file, 0, None, Advice::DontNeed)?;
        }
        announce(&file, mode)?;
        Ok(Arc::new(file))
    }

    fn read_at(&self, file: &Arc<File>, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        patiently(|| file.read_exact_at(buffer, offset))
    }

    fn write_at(&self, file: &Arc<File>, offset: u64, bytes: &[u8]) -> io::Result<()> {
        // Repeated from the beginning, with the same bytes at the same offset.
        patiently(|| file.write_all_at(bytes, offset))
    }

    fn reserve(&self, file: &Arc<File>, bytes: u64) -> io::Result<bool> {
        patiently(
            || match fallocate(file, FallocateFlags::empty(), 0, bytes) {
                Err(Errno::NOSYS | Errno::OPNOTSUPP) => Ok(false),
                done => Ok(done.map(|()| true)?),
            },
        )
    }

    fn sync(&self, file: &Arc<File>) -> io::Result<()> {
        if self.syncs { file.sync_data() } else { Ok(()) }
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        patiently(|| fs::rename(self.path(from), self.path(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        patiently(|| fs::remove_file(self.path(name)))
    }

    fn unlink(&self, name: &str) -> io::Result<Option<(Arc<File>, u64)>> {
        // A symbolic link that somebody has put here is not followed.
        let mut options = OpenOptions::new();
        let file = options.write(true).custom_flags(libc::O_NOFOLLOW);
        let file = file.open(self.path(name));
        self.remove(name)?;
        Ok(file.ok().and_then(|file| {
            let metadata = file.metadata().ok()?;
            // Another name may be somebody's backup, and a reader may be making one.
            let lock = flock(&file, FlockOperation::NonBlockingLockExclusive);
            let is_unused = metadata.nlink() == 0 && lock != Err(Errno::WOULDBLOCK);
            is_unused.then(|| (Arc::new(file), metadata.len()))
        }))
    }

    fn truncate(&self, file: &Arc<File>, bytes: u64) -> io::Result<()> {
        file.set_len(bytes)
    }

    fn sync_directory(&self) -> io::Result<()> {
        if !self.syncs {
            return Ok(());
        }
        patiently(|| File::open(self.directory.as_path()))?.sync_all()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}
