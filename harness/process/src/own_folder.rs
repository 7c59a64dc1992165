//! A folder that this program made, and may therefore remove.
//!
//! Its last component must not have existed before. A file in it names its owner and is locked as long as the owner runs, so
//! that a folder that a killed process left behind can be distinguished from one in use.

use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;

/// The file in the folder that names its owner.
const OWNER: &str = "owner";

pub struct OwnFolder {
    path: PathBuf,
    /// Locked until the folder is gone or we are. `None` only while this is dropped.
    owner: Option<File>,
    keep: bool,
}

impl OwnFolder {
    /// Makes `path`; those above it must be there. `owner` is one line.
    pub fn make(path: &Path, owner: &str) -> io::Result<OwnFolder> {
        std::fs::create_dir(path)?;
        let claim = || {
            let path = path.canonicalize()?;
            let mut file = File::create_new(path.join(OWNER))?;
            file.lock()?;
            writeln!(file, "{owner}")?;
            Ok(OwnFolder {
                path,
                owner: Some(file),
                keep: false,
            })
        };
        claim().inspect_err(|_| {
            // Only while there is nothing else in it.
            let _ = std::fs::remove_file(path.join(OWNER));
            let _ = std::fs::remove_dir(path);
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// It stays when this handle goes.
    pub fn keep(&mut self) {
        self.keep = true;
    }

    pub fn is_kept(&self) -> bool {
        self.keep
    }

    /// Removes the folder if a process that was killed made it for this same owner. Anything else is left alone.
    pub fn reclaim(path: &Path, owner: &str) -> anyhow::Result<()> {
        let file = path.join(OWNER);
        let Ok(text) = std::fs::read_to_string(&file) else {
            return Ok(());
        };
        if text.trim_end_matches('\n') != owner {
            return Ok(());
        }
        // NFS locks only what is open for writing.
        let lock = File::options().write(true).open(&file);
        let lock = lock.with_context(|| file.display().to_string())?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => anyhow::bail!(
                "{}: the run that made it is still running; wait for it, or stop it",
                path.display()
            ),
            Err(TryLockError::Error(error)) => {
                return Err(error).with_context(|| file.display().to_string());
            }
        }
        remove(path, lock).with_context(|| format!("{}: not removed", path.display()))
    }
}

/// However the owner ends, its data, which may be gigabytes, is removed.
impl Drop for OwnFolder {
    fn drop(&mut self) {
        let Some(owner) = self.owner.take() else {
            return;
        };
        if self.keep {
            release(owner);
        } else if let Err(error) = remove(&self.path, owner) {
            tracing::warn!("{}: not removed: {error}", self.path.display());
        }
    }
}

/// Removes the folder of this locked file.
fn remove(path: &Path, owner: File) -> io::Result<()> {
    let removed = std::fs::remove_dir_all(path);
    release(owner);
    // NFS keeps a removed file under another name for as long as it is open.
    removed.or_else(|error| std::fs::remove_dir(path).map_err(|_| error))
}

fn release(owner: File) {
    // Closing it is not enough: a child that is being started still shares the open file for a moment.
    let _ = owner.unlock();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_there_before_is_neither_taken_nor_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x");
        std::fs::create_dir(&path).unwrap();
        std::fs::write(path.join("precious"), "1").unwrap();
        let error = OwnFolder::make(&path, "me").err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        OwnFolder::reclaim(&path, "me").unwrap();
        assert!(path.join("precious").exists() && !path.join(OWNER).exists());
        // An empty one and a link are somebody else's as well.
        std::fs::create_dir(directory.path().join("empty")).unwrap();
        std::os::unix::fs::symlink(&path, directory.path().join("link")).unwrap();
        for name in ["empty", "link"] {
            let path = directory.path().join(name);
            assert!(OwnFolder::make(&path, "me").is_err());
            OwnFolder::reclaim(&path, "me").unwrap();
            assert!(path.exists(), "{name}");
        }
        assert!(path.join("precious").exists());
    }

    #[test]
    fn only_the_same_owner_takes_back_what_a_dead_maker_left() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x");
        let mut made = OwnFolder::make(&path, "me").unwrap();
        std::fs::write(path.join("wal"), "1").unwrap();
        let error = OwnFolder::reclaim(&path, "me").unwrap_err();
        assert!(error.to_string().contains("still running"), "{error}");
        made.keep();
        drop(made);
        OwnFolder::reclaim(&path, "somebody else").unwrap();
        assert!(path.join("wal").exists());
        OwnFolder::reclaim(&path, "me").unwrap();
        assert!(!path.exists());
        drop(OwnFolder::make(&path, "me").unwrap());
        assert!(!path.exists());
    }
}
