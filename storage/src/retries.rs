//! Which failed writes are repeated and for how long, with statistics.
//!
//! Three kinds of problems do not make a write fail. If the disk is full, the log waits for as long as it takes, as it
//! does for a disk that hangs. If the kernel reports a temporary problem (an interrupting signal, a full queue, a
//! shortage of memory), the write is repeated for a limited time. After a short write, the rest is written. All other
//! errors are final.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use synod_engine::metrics::Report;

use crate::metrics;

/// How long the kernel may report the same temporary problem without any progress.
pub const TRANSIENT_MAX: Duration = Duration::from_secs(10);
/// The delay after a temporary problem.
pub const TRANSIENT_PAUSE: Duration = Duration::from_millis(1);
/// The delay on a full disk.
pub const FULL_PAUSE: Duration = Duration::from_millis(100);

/// Whether the disk is full, so that a later attempt may succeed once there is space.
pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Whether the same call may succeed in a moment.
pub fn is_transient(error: &io::Error) -> bool {
    let transient = [libc::EINTR, libc::EAGAIN, libc::EBUSY, libc::ENOMEM];
    error
        .raw_os_error()
        .is_some_and(|code| transient.contains(&code))
}

/// Whether this process or this machine has run out of file handles. There will be some when others are closed.
pub fn is_out_of_handles(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// Whether the process or the machine lacks something for now. That says nothing about the file that was asked for.
pub fn is_shortage(error: &io::Error) -> bool {
    is_transient(error) || is_out_of_handles(error)
}

/// Whether the disk can't read what was asked for. Some file systems have errors of their own for a wrong checksum.
pub fn is_unreadable(error: &io::Error) -> bool {
    let codes = [libc::EIO, libc::ENODATA, libc::EBADMSG, libc::EILSEQ];
    error
        .raw_os_error()
        .is_some_and(|code| codes.contains(&code))
}

/// Whether a new attempt from the beginning may succeed later, in cases where nothing has been promised yet.
pub fn is_passing(error: &io::Error) -> bool {
    is_full(error) || is_shortage(error)
}

/// Statistics on repeated writes. Clones share them.
#[derive(Clone, Default)]
pub struct Retries(Arc<Counts>);

#[derive(Default)]
struct Counts {
    /// The number of writes waiting for space.
    waiting: AtomicUsize,
    full_tries: AtomicU64,
    transient: AtomicU64,
    short: AtomicU64,
}

impl Retries {
    /// A write found no space. `waits` belongs to that write.
    pub fn note_full(&self, waits: &mut bool) {
        self.0.full_tries.fetch_add(1, Ordering::Relaxed);
        if !std::mem::replace(waits, true) {
            self.0.waiting.fetch_add(1, Ordering::Release);
        }
    }

    /// A write has made progress.
    pub fn note_room(&self, waits: &mut bool) {
        if std::mem::take(waits) {
            self.0.waiting.fetch_sub(1, Ordering::Release);
        }
    }

    pub fn note_transient(&self) {
        self.0.transient.fetch_add(1, Ordering::Relaxed);
    }

    pub fn note_short(&self) {
        self.0.short.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether any write is waiting for space.
    pub fn is_full(&self) -> bool {
        self.0.waiting.load(Ordering::Acquire) > 0
    }

    pub fn full_tries(&self) -> u64 {
        self.0.full_tries.load(Ordering::Relaxed)
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        report(metrics::WAL_WRITE_FULL_TRIES, self.full_tries());
        report(
            metrics::WAL_WRITE_RETRIES,
            self.0.transient.load(Ordering::Relaxed),
        );
        report(
            metrics::WAL_SHORT_WRITES,
            self.0.short.load(Ordering::Relaxed),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_is_of_one_kind() {
        let kinds = |code| {
            let error = io::Error::from_raw_os_error(code);
            [
                is_full(&error),
                is_transient(&error),
                is_out_of_handles(&error),
            ]
        };
        for code in [libc::ENOSPC, libc::EDQUOT] {
            assert_eq!(kinds(code), [true, false, false]);
        }
        for code in [libc::EINTR, libc::EAGAIN, libc::EBUSY, libc::ENOMEM] {
            assert_eq!(kinds(code), [false, true, false]);
        }
        for code in [libc::EMFILE, libc::ENFILE] {
            assert_eq!(kinds(code), [false, false, true]);
        }
        for code in [
            libc::EIO,
            libc::EFBIG,
            libc::EROFS,
            libc::EBADF,
            libc::EINVAL,
        ] {
            assert_eq!(kinds(code), [false; 3]);
        }
        // An error without a code does not show what a failed sync has dropped.
        let told = io::Error::new(io::ErrorKind::WouldBlock, "told");
        assert!(!is_passing(&told));
    }
}
