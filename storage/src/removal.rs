//! Deletes a large file without holding up the log. A file system may have the disk discard what is freed, and the disk serves nothing
//! else meanwhile (docs/decisions/89-beside-the-log.md).

use std::io;
use std::time::Instant;

use crate::disk::{Disk, rest_since};
use crate::retries::is_passing;

/// Deletes a file and frees its space in steps, with a rest after each if `throttled`. What remains is freed at once as soon as something
/// `is_waiting` for this thread.
pub fn remove_gradually<D: Disk>(
    disk: &D,
    name: &str,
    throttled: bool,
    is_waiting: impl Fn() -> bool,
) -> io::Result<()> {
    let Some((file, mut bytes)) = disk.unlink(name)? else {
        return Ok(());
    };
    let mut steps = || {
        let mut has_name_on_disk = true;
        while bytes > D::FREED_BYTES_MAX && !is_waiting() {
            // After a crash, the name must not come back with a part of the file.
            if std::mem::take(&mut has_name_on_disk) {
                disk.sync_directory()?;
            }
            let started = Instant::now();
            bytes -= D::FREED_BYTES_MAX;
            disk.truncate(&file, bytes)?;
            // A journal would otherwise save up the steps for its next commit.
            disk.sync(&file)?;
            if throttled {
                rest_since(started);
            }
        }
        Ok(())
    };
    match steps() {
        // The name is gone, so there is nothing to repeat. Closing the file frees the rest.
        Err(error) if is_passing(&error) => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests;
