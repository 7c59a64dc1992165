//! Lists the snapshots in a directory.

use synod_engine::ids::Slot;
use synod_engine::message::SnapshotInfo;
use synod_engine::seams::Origin;

use super::file::{Owner, SnapshotError, SnapshotFile};
use super::format::{name, slot_of_name};
use crate::disk::{Disk, OpenMode};
use crate::error::OpenError;

/// Snapshots with their origins.
pub type CompleteSnapshots = Vec<(SnapshotInfo, Origin)>;

/// Unusable files, each with the reason.
pub type Refused = Vec<(Slot, SnapshotError)>;

/// The snapshots in a directory, oldest first, according to their headers and footers; and the other files, with the
/// reason why they cannot be used.
pub fn list<D: Disk>(disk: &D, owner: Owner) -> Result<(CompleteSnapshots, Refused), OpenError> {
    let files = disk
        .list()
        .map_err(OpenError::io("listing", disk.path("")))?;
    let (mut complete, mut refused) = (Vec::new(), Vec::new());
    for slot in files.iter().filter_map(|(name, _)| slot_of_name(name)) {
        match SnapshotFile::open(disk, owner, slot) {
            Ok(file) => complete.push((file.info(), file.origin())),
            Err(error) => refused.push((slot, error.of_file()?)),
        }
    }
    complete.sort_by_key(|(info, _)| info.slot);
    Ok((complete, refused))
}

/// Makes these snapshots durable. The log is trimmed in reliance on them, and an earlier life may have had no durability.
pub fn sync<D: Disk>(disk: &D, complete: &CompleteSnapshots) -> Result<(), OpenError> {
    for name in complete.iter().map(|(info, _)| name(info.slot)) {
        disk.open(&name, OpenMode::Read)
            .and_then(|file| disk.sync(&file))
            .map_err(OpenError::io("syncing", disk.path(&name)))?;
    }
    Ok(())
}
