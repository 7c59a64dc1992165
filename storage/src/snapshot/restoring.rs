//! Chooses the snapshot from which a replica starts.

use synod_engine::message::SnapshotInfo;

use super::file::{Body, SnapshotError, SnapshotFile};
use super::{Snapshots, format};
use crate::disk::Disk;
use crate::error::OpenError;

impl<D: Disk> Snapshots<D> {
    /// Restores the newest snapshot that is intact and accepted by `attempt`, and returns it with the result. If a
    /// file is damaged, the data passed to `attempt` ends early, and the result is discarded. Unusable snapshots are
    /// reported and no longer count as complete. This blocks, so it must be called before the event loop starts.
    ///
    /// # Errors
    /// A file could not be read for a reason that is [not its own](SnapshotError::of_file).
    pub fn restore<T>(
        &mut self,
        mut attempt: impl FnMut(&SnapshotInfo, &mut Body<D>) -> Result<T, String>,
    ) -> Result<Option<(SnapshotInfo, T)>, OpenError> {
        while let Some(info) = self.complete.last().copied() {
            match self.restore_one(&info, &mut attempt) {
                Ok(restored) => return Ok(Some((info, restored))),
                Err(error) => {
                    let error = error.of_file()?;
                    self.refuse(info.slot, &error);
                    let next = match self.complete.last() {
                        Some(older) => format!("the one of slot {} is tried", older.slot.0),
                        None => "there is no other".to_string(),
                    };
                    self.log.add(format!("{error}; {next}"));
                }
            }
        }
        Ok(None)
    }

    fn restore_one<T>(
        &self,
        info: &SnapshotInfo,
        attempt: &mut impl FnMut(&SnapshotInfo, &mut Body<D>) -> Result<T, String>,
    ) -> Result<T, SnapshotError> {
        let mut body = Body::new(SnapshotFile::open(&self.disk, self.owner, info.slot)?);
        let restored = attempt(info, &mut body);
        // Damage is the better explanation for a rejection, and counts even without one.
        body.finish()?;
        restored.map_err(|why| SnapshotError::Refused {
            path: self.disk.path(&format::name(info.slot)),
            why,
        })
    }
}
