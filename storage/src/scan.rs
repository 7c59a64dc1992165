//! Reads a WAL without modifying it, for `synod wal inspect` and `verify` and for checkers.

use std::path::Path;

use synod_engine::ids::{Ballot, Lsn, Slot};
use synod_engine::message::SnapshotInfo;

use crate::clean_stop::{self, STOPPED_FILE};
use crate::data_directory::{identity_of, refuse_links, refuse_links_with};
use crate::directory_lock::DirectoryLock;
use crate::disk::{Disk, RealDisk};
use crate::error::OpenError;
use crate::format::{Identity, Sequence};
use crate::recovery::{Cut, Hole, Replayed, Segment, recover};
use crate::snapshot::file::SnapshotFile;
use crate::snapshot::{self, Owner, slot_of_name};

/// The contents of a WAL. If the WAL ends with damage, the scan fails after visiting everything before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanReport {
    /// The identity of the directory.
    pub identity: Identity,
    /// Segments that contain records, oldest first.
    pub segments: Vec<Segment>,
    /// Prepared segments that have not been used.
    pub empty_segments: Vec<Sequence>,
    /// Files kept for recycling.
    pub ready_files: Vec<String>,
    /// The last record.
    pub last_lsn: Lsn,
    /// The highest promise.
    pub promised: Ballot,
    /// Slots below this one were trimmed.
    pub trim_floor: Slot,
    /// The number of intact records.
    pub records: u64,
    /// The size of the segments that contain them, in bytes.
    pub bytes: u64,
    /// Records that were durable but can no longer be read.
    pub holes: Vec<Hole>,
    /// Where the next start would cut off a torn tail.
    pub tail: Option<Cut>,
    /// The last record according to a clean stop, if the log has not been used since.
    pub stopped_at: Option<Lsn>,
    /// Complete snapshots, oldest first. Only their headers and footers were checked.
    pub snapshots: Vec<SnapshotInfo>,
    /// A message for each snapshot file that cannot be used.
    pub snapshots_refused: Vec<String>,
}

/// Scans a directory, unless a process is using it.
pub fn scan(directory: &Path, visit: &mut dyn FnMut(Replayed)) -> Result<ScanReport, OpenError> {
    scan_directory(directory, false, visit)
}

/// With `force`, also scans a directory that is in use. Concurrent changes may then look like damage.
pub fn scan_directory(
    directory: &Path,
    force: bool,
    visit: &mut dyn FnMut(Replayed),
) -> Result<ScanReport, OpenError> {
    identity_of(directory)?;
    refuse_links(directory)?;
    let _lock = if force {
        None
    } else {
        DirectoryLock::share(directory)?
    };
    scan_disk(&RealDisk::for_reading(directory), visit)
}

/// The snapshots of a directory, oldest first and ready to be read, and the slot of each file that cannot be used, with the
/// reason. Nothing is modified. A running replica may remove a snapshot, which then keeps its space until it is dropped here.
pub fn scan_snapshots(
    directory: &Path,
) -> Result<(Vec<SnapshotFile<RealDisk>>, snapshot::Refused), OpenError> {
    let identity = identity_of(directory)?;
    refuse_links_with(directory, |name| slot_of_name(name).is_some())?;
    let owner = Owner {
        cluster: identity.cluster,
        replica: identity.replica,
    };
    let disk = RealDisk::new(directory, false, false);
    let (complete, mut refused) = snapshot::list(&disk, owner)?;
    let mut files = Vec::new();
    for (info, _) in complete {
        match SnapshotFile::open(&disk, owner, info.slot) {
            Ok(file) => files.push(file),
            Err(error) => refused.push((info.slot, error.of_file()?)),
        }
    }
    Ok((files, refused))
}

/// Scans a disk of any kind.
pub fn scan_disk<D: Disk>(
    disk: &D,
    visit: &mut dyn FnMut(Replayed),
) -> Result<ScanReport, OpenError> {
    let identity = crate::directory::read_identity(disk)?;
    let found = recover(disk, &identity, Slot::ZERO, visit)?;
    let owner = Owner {
        cluster: identity.cluster,
        replica: identity.replica,
    };
    let (snapshots, refused) = snapshot::list(disk, owner)?;
    let stopped_at = clean_stop::read(disk, &identity)
        .map_err(OpenError::io("reading", disk.path(STOPPED_FILE)))?;
    Ok(ScanReport {
        identity,
        segments: found.segments,
        empty_segments: found.empty,
        ready_files: found.ready_files,
        last_lsn: found.last,
        promised: found.carried.promised,
        trim_floor: found.carried.trim_floor,
        records: found.records,
        bytes: found.bytes,
        holes: found.holes,
        tail: found.cut,
        stopped_at,
        snapshots: snapshots.into_iter().map(|(info, _)| info).collect(),
        snapshots_refused: refused.iter().map(|(_, error)| error.to_string()).collect(),
    })
}
