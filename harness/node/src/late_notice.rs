//! A warning for the operator about a thread that is blocked, and therefore cannot say so itself.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// Logs a warning unless it is dropped in time.
pub struct LateNotice {
    _cancel: SyncSender<()>,
}

impl LateNotice {
    pub fn start(after: Duration, text: String) -> LateNotice {
        let (_cancel, cancelled) = sync_channel(0);
        let watch = move || {
            if cancelled.recv_timeout(after) == Err(RecvTimeoutError::Timeout) {
                tracing::warn!("{text}");
            }
        };
        // Without a thread, only the warning is missing.
        let _ = std::thread::Builder::new()
            .name("notice".into())
            .spawn(watch);
        LateNotice { _cancel }
    }
}
