//! Messages for the operator while the WAL is in use.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The maximum number of messages kept. When there are more, the oldest are dropped; every event is also counted
/// elsewhere.
const NOTES_MAX: usize = 64;

/// A log of messages for the operator. Clones share them.
#[derive(Clone, Default)]
pub struct OperatorLog(Arc<Shared>);

#[derive(Default)]
struct Shared {
    lines: Mutex<VecDeque<String>>,
    /// A replica looks in every turn, and needs no lock to find nothing. It is only changed under the lock.
    has_lines: AtomicBool,
}

impl OperatorLog {
    pub(crate) fn add(&self, line: String) {
        let mut lines = self.0.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() >= NOTES_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
        self.0.has_lines.store(true, Ordering::Relaxed);
    }

    /// The messages since the last call, oldest first.
    pub fn take(&self) -> Vec<String> {
        if !self.0.has_lines.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let mut lines = self.0.lines.lock().unwrap_or_else(PoisonError::into_inner);
        self.0.has_lines.store(false, Ordering::Relaxed);
        lines.drain(..).collect()
    }
}
