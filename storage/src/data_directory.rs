//! Data directories on a real file system: initialising, checking and locking them, and opening their snapshots and
//! WAL.

use std::fs::File;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use bytes::Bytes;
use synod_engine::ids::{Incarnation, Slot};
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};

use crate::clean_stop::STOPPED_FILE;
use crate::config::{Config, Durability, Options};
use crate::directory::{self, initialise, read_identity};
use crate::directory_lock::DirectoryLock;
use crate::disk::{Disk, RealDisk};
use crate::error::OpenError;
use crate::file_system::overwrite_in_place;
use crate::format::{IDENTITY_FILE, Identity, Sequence};
use crate::signal::Signal;
use crate::snapshot::format::CHUNK_BYTES;
use crate::snapshot::{Owner, Snapshots, slot_of_name};

/// The snapshots of a data directory.
pub type FileSnapshots = Snapshots<RealDisk>;

/// The locked data directory of a replica. Its snapshots are opened first, because the WAL is replayed from the one
/// that was restored. Everything opened from it keeps the lock.
pub struct DataDirectory {
    pub(crate) config: Config,
    pub(crate) identity: Identity,
    /// Accessed through the page cache, with syncs.
    pub(crate) plain: RealDisk,
    pub(crate) signal: Signal,
}

impl DataDirectory {
    /// Opens an initialised directory and removes unfinished files of an earlier process.
    pub fn open(config: Config) -> Result<DataDirectory, OpenError> {
        let options = config.options();
        options.check();
        let path = config.directory.clone();
        check_directory(&path)?;
        refuse_links(&path)?;
        let plain = RealDisk::new(&path, false, true);
        // This comes before the lock, so that no lock file is created in an uninitialised or foreign directory.
        directory::check_identity(&plain, &options)?;
        let plain = plain.locked(DirectoryLock::take(&path)?);
        let identity = directory::check_identity(&plain, &options)?;
        directory::take_over(&plain.like(false, config.durability == Durability::Sync))?;
        let signal = Signal::new().map_err(OpenError::io("making an eventfd for", path))?;
        Ok(DataDirectory {
            config,
            identity,
            plain,
            signal,
        })
    }

    /// The size of each segment, as set when the directory was initialised.
    pub fn segment_bytes(&self) -> u64 {
        self.identity.segment_bytes
    }

    /// Whether the directory began with the snapshot of a backup.
    pub fn is_restored(&self) -> bool {
        self.identity.is_restored
    }

    /// Opens the snapshots, which raise the same event as the WAL.
    pub fn open_snapshots(&self) -> Result<FileSnapshots, OpenError> {
        let syncs = self.config.durability == Durability::Sync;
        // Bypasses the page cache, which would otherwise write its contents in bursts that delay the WAL.
        let direct = syncs && self.plain.takes_direct()?;
        let owner = Owner {
            cluster: self.identity.cluster,
            replica: self.identity.replica,
        };
        Snapshots::open(
            self.plain.like(direct, syncs),
            owner,
            self.config.seed,
            Some(self.signal.clone()),
        )
    }
}

/// Initialises a directory for a founding member. This is always explicit, so that no cluster forms by accident. Fails
/// if the directory is already in use.
pub fn init(config: &Config) -> Result<(), OpenError> {
    make(config, initialise)
}

/// Initialises an empty directory for a replica that has lost its disk. `incarnation` must be a random number that the
/// replica has not used before. Fails in the same cases as [`init`].
pub fn readmit(config: &Config, incarnation: Incarnation) -> Result<(), OpenError> {
    make(config, |disk, options| {
        directory::initialise_readmitted(disk, options, incarnation)
    })
}

/// Initialises an empty directory for the founding member of a new cluster, whose state is that of a snapshot after
/// `slot`. `write` passes the parts of the snapshot on, and returns its checksum. Fails in the same cases as [`init`].
pub fn restore(
    config: &Config,
    slot: Slot,
    write: impl FnOnce(&mut dyn FnMut(Bytes) -> Result<(), String>) -> Result<u64, String>,
) -> Result<(), OpenError> {
    let seed = config.seed;
    make(config, |disk, options| {
        directory::initialise_restored(disk, options, |disk| {
            let owner = Owner {
                cluster: options.cluster,
                replica: options.replica,
            };
            // Without a signal, every call does its work before it returns.
            let mut snapshots = Snapshots::open(disk.clone(), owner, seed, None)?;
            let written = write_snapshot(&mut snapshots, slot, write);
            let failed = OpenError::io("writing the snapshot in", disk.path(""));
            written.map_err(|why| {
                failed(
                    snapshots
                        .last_failure
                        .take()
                        .unwrap_or(io::Error::other(why)),
                )
            })
        })
    })
}

fn write_snapshot(
    snapshots: &mut FileSnapshots,
    slot: Slot,
    write: impl FnOnce(&mut dyn FnMut(Bytes) -> Result<(), String>) -> Result<u64, String>,
) -> Result<(), String> {
    snapshots.begin(slot);
    let checksum = write(&mut |mut part| {
        while !part.is_empty() {
            snapshots.append(part.split_to(part.len().min(CHUNK_BYTES)));
            if let Some(SnapshotEvent::Failed { why, .. }) = snapshots.poll() {
                return Err(why);
            }
        }
        Ok(())
    })?;
    snapshots.finish(checksum, Origin::Ahead);
    match snapshots.poll() {
        Some(SnapshotEvent::Durable(_)) => Ok(()),
        Some(SnapshotEvent::Failed { why, .. }) => Err(why),
        other => Err(format!("the snapshot is not complete: {other:?}")),
    }
}

/// Checks that a directory is initialised and belongs to this replica, which may be running. Returns the size of its
/// segments. Nothing is changed.
pub fn examine(config: &Config) -> Result<u64, OpenError> {
    check_directory(&config.directory)?;
    refuse_links(&config.directory)?;
    let disk = RealDisk::new(&config.directory, false, true);
    Ok(directory::check_identity(&disk, &config.options())?.segment_bytes)
}

fn make(
    config: &Config,
    how: impl FnOnce(&RealDisk, &Options) -> Result<(), OpenError>,
) -> Result<(), OpenError> {
    let directory = &config.directory;
    if !directory.is_dir() && directory.exists() {
        return Err(OpenError::NotADirectory {
            path: directory.clone(),
        });
    }
    refuse_links(directory)?;
    make_durably(directory).map_err(OpenError::io("making", directory.clone()))?;
    let _lock = DirectoryLock::take(directory)?;
    // If this is refused, the log still works, and opening it reports the problem.
    let _ = overwrite_in_place(directory);
    let disk = RealDisk::new(directory, false, true);
    let direct = disk.try_direct().is_ok();
    how(&RealDisk::new(directory, direct, true), &config.options())
}

/// Distinguishes a missing path from one that is not a directory. A missing directory counts as not initialised.
fn check_directory(directory: &Path) -> Result<(), OpenError> {
    if directory.is_dir() {
        return Ok(());
    }
    let path = directory.to_path_buf();
    match std::fs::metadata(directory) {
        Ok(_) => Err(OpenError::NotADirectory { path }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(OpenError::NotInitialised { path })
        }
        Err(error) => Err(OpenError::io("opening", path)(error)),
    }
}

/// Only regular files are listed. One that was moved to another disk and linked back would count as lost.
pub(crate) fn refuse_links(directory: &Path) -> Result<(), OpenError> {
    refuse_links_with(directory, |name| {
        [IDENTITY_FILE, STOPPED_FILE].contains(&name)
            || Sequence::of_segment_name(name).is_some()
            || slot_of_name(name).is_some()
    })
}

/// The same for the files with certain names.
pub(crate) fn refuse_links_with(
    directory: &Path,
    has_name: fn(&str) -> bool,
) -> Result<(), OpenError> {
    // If it can't be listed, the next step says why.
    let mut items = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let link = items.find(|item| {
        item.file_type().is_ok_and(|kind| kind.is_symlink())
            && item.file_name().to_str().is_some_and(has_name)
    });
    link.map_or(Ok(()), |link| Err(OpenError::Link { path: link.path() }))
}

/// Creates a directory and its parents. Their names must also survive a power failure, and each is an entry of its
/// parent. Those that exist may come from an interrupted `--init`, so they are synced as well where permissions allow
/// it.
fn make_durably(directory: &Path) -> io::Result<()> {
    let before = directory.ancestors().find(|above| above.is_dir());
    let before = before.unwrap_or(Path::new(".")).canonicalize()?;
    // It will hold what the clients store, and the tokens of their sessions.
    std::fs::create_dir_all(directory.parent().unwrap_or(directory))?;
    let mut private = std::fs::DirBuilder::new();
    private.recursive(true).mode(0o700).create(directory)?;
    for above in directory.canonicalize()?.ancestors().skip(1) {
        let synced = File::open(above).and_then(|above| above.sync_all());
        if above.starts_with(&before) {
            synced?;
        }
    }
    Ok(())
}

/// The identity of any initialised directory.
pub fn identity_of(directory: &Path) -> Result<Identity, OpenError> {
    check_directory(directory)?;
    refuse_links_with(directory, |name| name == IDENTITY_FILE)?;
    read_identity(&RealDisk::new(directory, false, true))
}
