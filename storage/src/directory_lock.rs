//! The lock that lets one process at a time use a data directory.

use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::error::OpenError;
use crate::format::LOCK_FILE;
use crate::retries::is_full;

/// Holds the lock until it is dropped.
///
/// The lock belongs to the open file, which a process that is being forked shares until it executes its own program.
/// Closing our handle would then leave the directory locked for a moment, so the lock is given back explicitly.
pub(crate) struct DirectoryLock(File);

impl DirectoryLock {
    /// Takes the lock, or reports who holds it.
    pub(crate) fn take(directory: &Path) -> Result<DirectoryLock, OpenError> {
        let path = directory.join(LOCK_FILE);
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(OpenError::io("opening", path.clone()))?;
        let lock = hold(file, directory, FlockOperation::NonBlockingLockExclusive)?;
        // The old content is overwritten, because on a full disk a truncated file might stay empty. In that case nobody
        // learns who holds the lock, but the lock itself works.
        let holder = format!("{}\n", std::process::id());
        match lock
            .0
            .write_all_at(holder.as_bytes(), 0)
            .and_then(|()| lock.0.set_len(holder.len() as u64))
        {
            Err(error) if !is_full(&error) => Err(OpenError::io("writing", path)(error)),
            Ok(()) | Err(_) => Ok(lock),
        }
    }

    /// Keeps writers away while the directory is read. The lock file is never created or written, because reading
    /// changes nothing; without one, there is no writer to keep away.
    pub(crate) fn share(directory: &Path) -> Result<Option<DirectoryLock>, OpenError> {
        let path = directory.join(LOCK_FILE);
        match File::open(&path) {
            Ok(file) => hold(file, directory, FlockOperation::NonBlockingLockShared).map(Some),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(OpenError::io("opening", path)(error)),
        }
    }
}

fn hold(
    mut file: File,
    directory: &Path,
    operation: FlockOperation,
) -> Result<DirectoryLock, OpenError> {
    match flock(&file, operation) {
        Ok(()) => Ok(DirectoryLock(file)),
        // The file names the last writer, which has ended if there is room for a reader.
        Err(Errno::WOULDBLOCK) if flock(&file, FlockOperation::NonBlockingLockShared).is_ok() => {
            drop(DirectoryLock(file));
            let path = directory.to_path_buf();
            Err(OpenError::BeingRead { path })
        }
        Err(Errno::WOULDBLOCK) => Err(OpenError::Locked {
            path: directory.to_path_buf(),
            holder: holder(&mut file),
        }),
        // Some network file systems have no locks.
        Err(error) => Err(OpenError::io("locking", directory.join(LOCK_FILE))(
            error.into(),
        )),
    }
}

fn holder(file: &mut File) -> String {
    let mut pid = String::new();
    match file.read_to_string(&mut pid) {
        Ok(bytes) if bytes > 0 => format!("process {}", pid.trim()),
        Ok(_) | Err(_) => "another process".to_string(),
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // This fails for no lock that is held, and closing the file is the second way.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_that_inherited_the_file_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::take(directory.path()).unwrap();
        // It shares the open file, as a process does between `fork` and `exec`.
        let inherited = lock.0.try_clone().unwrap();
        assert!(DirectoryLock::take(directory.path()).is_err());
        drop(lock);
        let lock = DirectoryLock::take(directory.path()).unwrap();
        drop((inherited, lock));
        let reader = DirectoryLock::share(directory.path()).unwrap().unwrap();
        let inherited = reader.0.try_clone().unwrap();
        assert!(DirectoryLock::take(directory.path()).is_err());
        drop(reader);
        DirectoryLock::take(directory.path()).unwrap();
        drop(inherited);
    }

    #[test]
    fn a_reader_does_without_the_lock_only_if_there_is_none() {
        let directory = tempfile::tempdir().unwrap();
        assert!(DirectoryLock::share(directory.path()).unwrap().is_none());
        // A link to itself cannot be opened, even by root.
        std::os::unix::fs::symlink(LOCK_FILE, directory.path().join(LOCK_FILE)).unwrap();
        assert!(DirectoryLock::share(directory.path()).is_err());
    }

    #[test]
    fn a_reader_is_not_taken_for_the_last_writer_and_both_are_worth_waiting_for() {
        let directory = tempfile::tempdir().unwrap();
        let refusal = || DirectoryLock::take(directory.path()).err().unwrap();
        let writer = DirectoryLock::take(directory.path()).unwrap();
        // It may be a former process of this replica that waits for its disk.
        assert!(refusal().is_worth_repeating());
        drop(writer);
        let _reader = DirectoryLock::share(directory.path()).unwrap();
        let error = refusal();
        assert!(error.is_worth_repeating(), "{error}");
        assert!(!error.to_string().contains("in use by"), "{error}");
    }

    #[test]
    fn a_file_that_cannot_be_locked_is_not_said_to_be_in_use() {
        use rustix::fs::{Mode, OFlags, open};

        let directory = tempfile::tempdir().unwrap();
        let file = open(directory.path(), OFlags::PATH, Mode::empty()).unwrap();
        let held = hold(
            file.into(),
            directory.path(),
            FlockOperation::NonBlockingLockExclusive,
        );
        let error = held.err().unwrap().to_string();
        assert!(error.contains("locking"), "{error}");
    }
}
