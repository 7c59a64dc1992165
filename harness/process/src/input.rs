//! Lines of stdin, for processes that take orders while they work; and passwords, which don't belong into a command line.

use std::io::BufRead;
use std::path::Path;

use tokio::sync::mpsc;

use crate::failure::{unread, usage};

/// Lines that wait to be taken; a parent sends a few ahead at most.
const LINES_MAX: usize = 64;

/// The channel closes when stdin does. To be called once per process.
pub fn lines() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(LINES_MAX);
    // A thread of its own: whatever kind of file stdin is, nothing else waits for it, and the process may end
    // while it still reads.
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines() {
            let Ok(line) = line else { return };
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    });
    receiver
}

/// The first line of a file.
pub fn password(path: &Path) -> anyhow::Result<Vec<u8>> {
    let text = std::fs::read(path).map_err(|error| unread(path, &error))?;
    let line = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
    match line.trim_ascii() {
        [] => Err(usage(format!(
            "{}: its first line is empty; it has to be the password",
            path.display()
        ))),
        password => Ok(password.to_owned()),
    }
}
