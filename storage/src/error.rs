//! Errors when opening a data directory. Each message is one line that states the place and the problem. It also
//! suggests a solution, unless that depends on the caller.

use std::io;
use std::path::PathBuf;

use rustix::process::{Resource, getrlimit};
use synod_engine::ids::{ClusterId, Lsn, MachineName, ReplicaId, Slot};

use crate::format::PAGE;
use crate::retries::{is_full, is_shortage, is_unreadable};

/// What to do with a data directory that may have lost promises. A copy would have lost them too.
pub const READMISSION: &str = "if other replicas have the data, remove the directory and start this one with `--readmit`; \
    otherwise keep it, and see `synod snapshot --help`";

/// Why a data directory cannot be used.
#[expect(
    missing_docs,
    reason = "the messages say what the variants and their fields are"
)]
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{what} {} failed: {}{}", path.display(), explain(source), advice(source))]
    Io {
        what: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error(
        "starting a thread for {} failed: {source}; raise `ulimit -u`, or `TasksMax=` in the unit, or free some memory",
        path.display()
    )]
    Thread { path: PathBuf, source: io::Error },
    #[error("{} is not a directory", path.display())]
    NotADirectory { path: PathBuf },
    #[error(
        "{} is a symbolic link, which a data directory can't hold; put the file itself there, or move the whole directory",
        path.display()
    )]
    Link { path: PathBuf },
    #[error("{} holds no WAL", path.display())]
    NotInitialised { path: PathBuf },
    #[error("{} is initialised already", path.display())]
    AlreadyInitialised { path: PathBuf },
    #[error(
        "{} holds {found} but no identity, as if parts of a WAL were lost",
        path.display()
    )]
    Remains { path: PathBuf, found: String },
    #[error("{} is in use by {holder}; only one process can use a data directory, so stop that one or wait until it has ended", path.display())]
    Locked { path: PathBuf, holder: String },
    #[error("{} is being read, as by `synod wal`; try again when that has ended", path.display())]
    BeingRead { path: PathBuf },
    #[error(
        "{} is of format version {found}, and this build reads {expected}; use a build that reads it",
        path.display()
    )]
    Version {
        path: PathBuf,
        found: u32,
        expected: u32,
    },
    #[error(
        "{} belongs to cluster {found}, and this replica to cluster {expected}; choose the right directory",
        path.display()
    )]
    WrongCluster {
        path: PathBuf,
        found: ClusterId,
        expected: ClusterId,
    },
    #[error(
        "{} belongs to replica {found}, and this is replica {expected}; choose the right directory",
        path.display()
    )]
    WrongReplica {
        path: PathBuf,
        found: ReplicaId,
        expected: ReplicaId,
    },
    #[error(
        "{} was made for state_machine = {found}, and this replica is configured with state_machine = {expected}",
        path.display()
    )]
    WrongMachine {
        path: PathBuf,
        found: MachineName,
        expected: MachineName,
    },
    #[error(
        "{} was made for founders = {found}, and this replica is configured with founders = {expected}",
        path.display()
    )]
    WrongFounders {
        path: PathBuf,
        found: u8,
        expected: u8,
    },
    #[error("{}, offset 0: the identity is damaged ({why})", path.display())]
    IdentityDamaged { path: PathBuf, why: String },
    /// Damage at the end of the WAL, where nothing after it shows what had been promised.
    #[error(
        "{} is missing ({why}), and nothing shows which promises and slots above {} it held; {READMISSION}",
        path.display(),
        known.0
    )]
    SegmentMissing {
        path: PathBuf,
        why: String,
        /// The highest slot in the WAL before the damage.
        known: Slot,
    },
    /// Damage at the end of the WAL, where nothing after it shows what had been promised.
    #[error(
        "{}, offset {offset}: durable data is damaged ({why}), and nothing behind it shows which promises and slots \
         above {} it held; {READMISSION}",
        path.display(),
        known.0
    )]
    Damaged {
        path: PathBuf,
        offset: u64,
        why: String,
        /// The highest slot in the WAL before the damage.
        known: Slot,
    },
    /// The WAL is shorter than it was at the last clean stop.
    #[error(
        "{}: records {} to {} are missing at its end: they were durable when the replica was stopped, and nothing shows \
         what they held; {READMISSION}",
        path.display(),
        found.0 + 1,
        last.0
    )]
    CutShort {
        path: PathBuf,
        found: Lsn,
        last: Lsn,
    },
    #[error(
        "{}, offset {offset}: a record of kind {kind} is of a newer format; use the build that wrote it",
        path.display()
    )]
    NewerFormat {
        path: PathBuf,
        offset: u64,
        kind: u8,
    },
    #[error("backend = \"io_uring\": it cannot be used here: {0}; choose `auto` or `blocking`")]
    Uring(io::Error),
}

impl OpenError {
    /// Converts the error of a system call, for use with `map_err`.
    pub fn io(what: &'static str, path: PathBuf) -> impl FnOnce(io::Error) -> OpenError {
        move |source| OpenError::Io { what, path, source }
    }

    /// The same for a call that starts threads and gives them memory.
    pub(crate) fn thread(path: PathBuf) -> impl FnOnce(io::Error) -> OpenError {
        move |source| match source.kind() {
            io::ErrorKind::OutOfMemory => OpenError::io("getting memory for", path)(source),
            _ => OpenError::Thread { path, source },
        }
    }

    /// Whether the process or the machine lacks something for now, or another process is in the way, so that another attempt may succeed.
    pub fn is_worth_repeating(&self) -> bool {
        match self {
            OpenError::Io { source, .. }
            | OpenError::Thread { source, .. }
            | OpenError::Uring(source) => is_shortage(source),
            // A replica that was stopped keeps the lock for as long as its disk hangs.
            OpenError::BeingRead { .. } | OpenError::Locked { .. } => true,
            _ => false,
        }
    }

    /// Whether the disk or its file system has failed.
    pub fn is_disk_failure(&self) -> bool {
        matches!(self, OpenError::Io { source, .. }
            if is_unreadable(source) || source.raw_os_error() == Some(libc::EUCLEAN))
    }
}

/// An error of the system, followed by its remedy if it comes from a limit of the process or the machine.
pub(crate) fn explain(error: &io::Error) -> String {
    match remedy(error) {
        Some(remedy) => format!("{error}; {remedy}"),
        None => error.to_string(),
    }
}

/// The system's words for these errors send an operator to the disk, where nothing is wrong.
fn remedy(error: &io::Error) -> Option<&'static str> {
    const FILE_SIZE: &str = "raise `ulimit -f`, or `LimitFSIZE=` in the unit";
    let is_within_page = |bytes: u64| !bytes.is_multiple_of(PAGE as u64);
    match error.raw_os_error()? {
        libc::EFBIG => Some(FILE_SIZE),
        // The kernel shortens a direct write to the limit, and then refuses its length.
        libc::EINVAL if (getrlimit(Resource::Fsize).current).is_some_and(is_within_page) => {
            Some(FILE_SIZE)
        }
        libc::EMFILE => Some("raise `ulimit -n`, or `LimitNOFILE=` in the unit"),
        libc::ENFILE => Some("raise `sysctl fs.file-max`"),
        libc::ENOMEM => Some("free some memory, or raise `MemoryMax=` in the unit"),
        _ => None,
    }
}

/// What to look at if the cause is the directory.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if is_full(error) => "; make room on that disk",
        io::ErrorKind::PermissionDenied => "; check its owner and its permissions",
        io::ErrorKind::ReadOnlyFilesystem => {
            "; look at its mount, and at `ReadWritePaths=` in the unit"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_has_its_own_remedy_or_none() {
        for (code, remedy) in [
            (libc::EFBIG, "`ulimit -f`"),
            (libc::EMFILE, "`ulimit -n`"),
            (libc::ENFILE, "fs.file-max"),
            (libc::ENOMEM, "free some memory"),
            (libc::ENOSPC, "make room"),
            (libc::EACCES, "its permissions"),
            (libc::EROFS, "its mount"),
            (libc::EIO, ""),
        ] {
            let source = io::Error::from_raw_os_error(code);
            let said = OpenError::io("preparing", "wal".into())(source).to_string();
            let remedies = usize::from(!remedy.is_empty());
            assert!(said.contains(remedy), "{said}");
            assert_eq!(said.matches(';').count(), remedies, "{said}");
        }
    }
}
