//! Answers on stdout and files of results. A reader that has gone (`| head`) is an error like any other, not a panic.

use std::fmt::Arguments;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::failure::{Unheard, Usage, usage};
use crate::log;

/// Like `println!`, with a result.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => {
        $crate::output::line(format_args!($($text)*))
    };
}
pub use say;

pub fn line(text: Arguments<'_>) -> anyhow::Result<()> {
    answer(|stdout| {
        stdout.write_fmt(text)?;
        stdout.write_all(b"\n")
    })
}

/// Writes to stdout, after everything that was written to stderr before.
pub fn answer(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<()> {
    log::flush();
    // Not locked for the whole time: a simulation writes from a thread of its own.
    let mut stdout = io::stdout();
    write(&mut stdout)
        .and_then(|()| stdout.flush())
        .map_err(|error| Unheard(error).into())
}

/// Fails if results in `folder` could not be recorded. Call this before anything that takes long.
pub fn expect_text(folder: &Path) -> anyhow::Result<()> {
    match std::path::absolute(folder) {
        Ok(path) if path.to_str().is_none() => Err(not_text(&path)),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn not_text(path: &Path) -> anyhow::Error {
    usage(format!(
        "{}: the path of this folder is not valid UTF-8, and results are recorded as text: choose another place",
        path.display()
    ))
}

/// Makes a folder and those above it; returns its full path.
pub fn make_folder(path: &Path) -> anyhow::Result<PathBuf> {
    let made = std::fs::create_dir_all(path).and_then(|()| path.canonicalize());
    let made =
        made.map_err(|error| usage(format!("{}: cannot be made: {error}", path.display())))?;
    // The folder may be named well and yet lie in one that is not.
    match made.to_str() {
        Some(_) => Ok(made),
        None => Err(not_text(&made)),
    }
}

/// Writes a file and the folder for it. A reader never sees half of it.
pub fn write_whole(path: &Path, content: &str) -> anyhow::Result<()> {
    replace(path, content).map_err(|error| unwritten(path, error))
}

/// The error for a file that the caller has named. Its cause is kept, because some have a remedy.
pub fn unwritten(path: &Path, error: std::io::Error) -> anyhow::Error {
    let text = format!("{}: cannot be written: {error}", path.display());
    anyhow::Error::from(error).context(Usage(text))
}

/// How the name of a file begins until it is whole.
const PARTIAL: &str = ".synod-";

/// Whether this is the name of what [`write_whole`] leaves if its process is killed.
pub fn is_partial(name: &std::ffi::OsStr) -> bool {
    name.as_encoded_bytes().starts_with(PARTIAL.as_bytes())
}

fn replace(path: &Path, content: &str) -> io::Result<()> {
    let directory = match path.parent() {
        Some(directory) if !directory.as_os_str().is_empty() => directory,
        Some(_) | None => Path::new("."),
    };
    std::fs::create_dir_all(directory)?;
    let mut partial = tempfile::Builder::new()
        .prefix(PARTIAL)
        .permissions(std::fs::Permissions::from_mode(0o666))
        .tempfile_in(directory)?;
    partial.write_all(content.as_bytes())?;
    partial.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::{EXIT_USAGE, describe, exit_code};

    #[test]
    fn a_failed_write_keeps_its_cause_and_tells_it_once() {
        let path = Path::new("/dev/null/result.json");
        let error = write_whole(path, "{}").expect_err("that is no folder");
        let cause = error.downcast_ref::<io::Error>().expect("it is kept");
        assert_eq!(describe(&error).matches(&cause.to_string()).count(), 1);
        assert_eq!(exit_code(&error), EXIT_USAGE);
    }
}
