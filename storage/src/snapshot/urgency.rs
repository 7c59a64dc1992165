//! Tells the writer's thread who is waiting for it. This is not a job, because it also concerns those that are queued.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Identifies the attempt that a job belongs to. The first one has number 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Attempt(pub u64);

impl Attempt {
    pub const NONE: Attempt = Attempt(0);
    /// Stands for the end of the process.
    pub const LAST: Attempt = Attempt(u64::MAX);
}

/// The attempt that is urgent. A flag would not do: the writer ends an attempt before the event loop hears of it.
#[derive(Clone, Default)]
pub struct Urgency(Arc<AtomicU64>);

impl Urgency {
    pub fn set(&self, attempt: Attempt) {
        self.0.store(attempt.0, Ordering::Relaxed);
    }

    /// Whether something still waits for a writer that has `ended` this attempt.
    pub fn outlasts(&self, ended: Attempt) -> bool {
        self.0.load(Ordering::Relaxed) > ended.0
    }
}
