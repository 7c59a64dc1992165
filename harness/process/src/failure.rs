//! The errors that end a command, and the exit codes by which scripts distinguish them. The rule is the same for every
//! command; `synod --help` has it as a table.

use std::fmt;
use std::io;
use std::path::Path;
use std::process::ExitCode;

use rustix::io::Errno;
use synod_engine::driver::DriverError;
use synod_engine::seams::WalError;

use crate::log;

/// A check or a run failed, or the answer is no: there is no such key.
const EXIT_FAILED: u8 = 1;
/// The request itself was wrong: a flag, a configuration, a file that cannot be read or written.
pub const EXIT_USAGE: u8 = 2;
/// The disk failed under a replica, which must not go on.
pub const EXIT_WAL_FAILED: u8 = 3;
/// No answer came from a cluster: whether a command was executed may be unknown.
pub const EXIT_UNANSWERED: u8 = 4;
/// The reader of stdout has gone (`| head`): what a shell shows for a program that SIGPIPE ended.
const EXIT_READER_GONE: u8 = 141;

/// Marks an error as the caller's to correct; everything else counts as a failed run.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Usage(pub String);

/// Marks an error as the silence of a cluster.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unanswered(pub String);

/// The disk of a replica is full or has failed. What follows from that is not counted as a fault of the system.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DiskFailed(pub String);

/// The answer of a command found no reader, or no room.
#[derive(Debug, thiserror::Error)]
#[error("stdout cannot be written: {0}")]
pub struct Unheard(pub io::Error);

impl Unheard {
    /// A reader that closes its end has read enough and needs no explanation.
    pub fn reader_is_gone(&self) -> bool {
        self.0.kind() == io::ErrorKind::BrokenPipe
    }
}

/// A system that could take part, but is not on this machine.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NotInstalled(pub String);

/// An error that the caller can correct.
pub fn usage(message: impl fmt::Display) -> anyhow::Error {
    Usage(message.to_string()).into()
}

/// The same, unless `cause` is that the machine lacks something for now. A service manager then has to try again.
pub fn usage_unless_passing(cause: &io::Error, message: impl fmt::Display) -> anyhow::Error {
    match is_passing(cause) {
        true => anyhow::anyhow!("{message}"),
        false => usage(message),
    }
}

/// Whether the machine lacks something for now. An address may come late after a boot.
pub(crate) fn is_passing(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::NOBUFS | Errno::ADDRNOTAVAIL)
    )
}

/// The error for a file that the caller has named.
pub fn unread(path: &Path, error: &io::Error) -> anyhow::Error {
    let path = path.display();
    usage_unless_passing(error, format!("{path}: cannot be read: {error}"))
}

/// Prints the one line that says what went wrong, or none if the reader has what it wanted.
pub fn report(error: &anyhow::Error) -> ExitCode {
    let code = exit_code(error);
    if code != EXIT_READER_GONE {
        complain(&(one_line(&describe(error)) + remedy(error)));
    }
    ExitCode::from(code)
}

/// For an error of the system whose own words don't tell what to do.
fn remedy(error: &anyhow::Error) -> &'static str {
    match error.downcast_ref().map(io::Error::kind) {
        Some(io::ErrorKind::FileTooLarge) => "; raise `ulimit -f`",
        _ => "",
    }
}

/// What a process ends with that fails like this.
pub fn exit_code(error: &anyhow::Error) -> u8 {
    if let Some(unheard) = error.downcast_ref::<Unheard>() {
        match unheard.reader_is_gone() {
            true => EXIT_READER_GONE,
            false => EXIT_USAGE,
        }
    } else if error.is::<Usage>() || error.is::<NotInstalled>() || has_diverged(error) {
        EXIT_USAGE
    } else if is_wal_failed(error) {
        EXIT_WAL_FAILED
    } else if error.is::<Unanswered>() {
        EXIT_UNANSWERED
    } else {
        EXIT_FAILED
    }
}

/// Started again, such a replica might serve its wrong state until the next comparison.
fn has_diverged(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(DriverError::Diverged(_)))
}

fn is_wal_failed(error: &anyhow::Error) -> bool {
    error.downcast_ref::<WalError>().is_some()
        || error.downcast_ref::<DiskFailed>().is_some()
        || matches!(
            error.downcast_ref::<DriverError>(),
            Some(DriverError::Wal(_))
        )
}

/// An error and its causes. A cause that the error above it quotes is not repeated.
pub fn describe(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.contains(&cause) {
            text.push_str(": ");
            text.push_str(&cause);
        }
    }
    text
}

/// The last line of a process. It waits for a slow reader, within a bound.
pub(crate) fn complain(what: &str) {
    log::complaint(what);
    log::flush();
}

/// Joins lines, because each mistake is reported in one line. Control characters are spelled out, because the text may come
/// from another host.
pub fn one_line(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.contains(char::is_control) {
        true => spelled_out(&line),
        false => line,
    }
}

fn spelled_out(line: &str) -> String {
    let mut out = String::with_capacity(line.len());
    for c in line.chars() {
        match c.is_control() {
            true => out.extend(c.escape_default()),
            false => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use anyhow::Context;
    use synod_engine::divergence::{Divergence, Verdict};
    use synod_engine::ids::{ReplicaId, Slot};

    #[test]
    fn a_failed_wal_is_told_from_a_state_that_diverged() {
        let failed = WalError("no".to_owned());
        assert!(is_wal_failed(&failed.clone().into()));
        let stopped = anyhow::Error::from(DriverError::Wal(failed.clone()));
        assert!(is_wal_failed(&stopped));
        assert_eq!(describe(&stopped), failed.to_string());
        let diverged = DriverError::Diverged(Divergence {
            own: ReplicaId(1),
            slot: Slot(1_024),
            hashes: Vec::new(),
            verdict: Verdict::OwnIsWrong,
        });
        assert_eq!(exit_code(&diverged.into()), EXIT_USAGE);
    }

    #[test]
    fn every_kind_of_failure_has_its_exit_code() {
        let unheard = |kind: io::ErrorKind| Unheard(kind.into()).into();
        for (error, expected) in [
            (anyhow::anyhow!("a check failed"), EXIT_FAILED),
            (usage("no such flag"), EXIT_USAGE),
            (unread(Path::new("a"), &Errno::NOENT.into()), EXIT_USAGE),
            (unread(Path::new("a"), &Errno::NFILE.into()), EXIT_FAILED),
            (WalError("no".to_owned()).into(), EXIT_WAL_FAILED),
            (Unanswered("no".to_owned()).into(), EXIT_UNANSWERED),
            (unheard(io::ErrorKind::BrokenPipe), EXIT_READER_GONE),
            (unheard(io::ErrorKind::StorageFull), EXIT_USAGE),
        ] {
            let error = error.context("while something was done");
            assert_eq!(exit_code(&error), expected, "{error:#}");
        }
    }

    #[test]
    fn a_usage_error_is_found_below_its_context() {
        let error = Err::<(), _>(usage("payload is too small"))
            .context("run")
            .unwrap_err();
        assert!(error.downcast_ref::<Usage>().is_some());
        assert_eq!(one_line("a\n  b\n\nc"), "a b c");
        assert_eq!(one_line("a\u{1b}[2J\rb"), "a\\u{1b}[2J b");
        assert_eq!(describe(&error), "run: payload is too small");
        let quoted = Err::<(), _>(usage("no room")).context("write: no room");
        assert_eq!(describe(&quoted.unwrap_err()), "write: no room");
    }
}
