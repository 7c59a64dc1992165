//! Deletes a large file without holding up the log. A file system may have the disk discard what is freed, and the disk serves nothing
//! else meanwhile (docs/decisions/89-beside-the-log.md).

use std::io;
use std::time::Instant;

use crate::disk::{Disk, rest_since};
use crate::retries::is_passing;

/// A file that has lost its name, but not all of its space. Dropping it frees the rest at once.
pub struct Removal<D: Disk> {
    file: D::File,
    bytes: u64,
    is_name_durably_gone: bool,
}

/// Deletes a file and frees its space in steps, with a rest after each if `throttled`. As soon as something `is_waiting` for this thread,
/// it returns what remains.
pub fn remove_gradually<D: Disk>(
    disk: &D,
    name: &str,
    throttled: bool,
    is_waiting: impl Fn() -> bool,
) -> io::Result<Option<Removal<D>>> {
    let mut rest = disk.unlink(name)?.and_then(|(file, bytes)| {
        let removal = Removal {
            file,
            bytes,
            is_name_durably_gone: false,
        };
        removal.if_large()
    });
    while let Some(removal) = rest.take_if(|_| !is_waiting()) {
        let started = Instant::now();
        rest = removal.step(disk)?;
        if throttled {
            rest_since(started);
        }
    }
    Ok(rest)
}

impl<D: Disk> Removal<D> {
    /// Frees [`Disk::FREED_BYTES_MAX`], and returns the file unless that is done with.
    pub fn step(mut self, disk: &D) -> io::Result<Option<Removal<D>>> {
        match self.shorten(disk) {
            Ok(()) => Ok(self.if_large()),
            // The name is gone, so the caller has nothing to repeat.
            Err(error) if is_passing(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn shorten(&mut self, disk: &D) -> io::Result<()> {
        // After a crash, the name must not come back with a part of the file.
        if !self.is_name_durably_gone {
            disk.sync_directory()?;
            self.is_name_durably_gone = true;
        }
        self.bytes -= D::FREED_BYTES_MAX;
        disk.truncate(&self.file, self.bytes)?;
        // A journal would otherwise save up the steps for its next commit.
        disk.sync(&self.file)
    }

    fn if_large(self) -> Option<Removal<D>> {
        (self.bytes > D::FREED_BYTES_MAX).then_some(self)
    }
}

#[cfg(test)]
mod tests;
