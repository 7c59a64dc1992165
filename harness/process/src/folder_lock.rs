//! Keeps a second command out of a folder in which one is at work.

use std::fs::{File, TryLockError};
use std::path::Path;

use crate::failure::{is_passing, unread, usage};

/// Held until it is dropped or the process ends, however it does.
pub struct FolderLock(Option<File>);

impl FolderLock {
    /// Fails if another `command` has the folder, or a file that stands for it. Where folders can't be locked, as on NFS, nobody is kept out.
    pub fn take(folder: &Path, command: &str) -> anyhow::Result<FolderLock> {
        let opened = match File::open(folder) {
            Err(error) if is_passing(&error) => return Err(unread(folder, &error)),
            opened => opened.ok(),
        };
        match opened.as_ref().map(File::try_lock) {
            Some(Err(TryLockError::WouldBlock)) => Err(usage(format!(
                "{}: another {command} is at work with it; wait for it, or stop it",
                folder.display()
            ))),
            Some(Ok(())) => Ok(FolderLock(opened)),
            Some(Err(TryLockError::Error(_))) | None => Ok(FolderLock(None)),
        }
    }
}

/// Closing is not enough: a child that is being started still shares the open file for a moment.
impl Drop for FolderLock {
    fn drop(&mut self) {
        if let Some(folder) = &self.0 {
            let _ = folder.unlock();
        }
    }
}
