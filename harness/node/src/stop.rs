//! What tells a replica to end in an orderly way.

use std::future::pending;
use std::time::Duration;

use synod_process::parent;
use tokio::signal::unix::{SignalKind, signal};

use crate::error::Error;

/// A replica that is told to end tries to hand over for at most so long, however long the paths are.
pub(crate) const RETIRE_MAX: Duration = Duration::from_secs(3);
/// Its disk may then take so long for what was written last.
pub(crate) const FINISH_MAX: Duration = Duration::from_secs(3);
/// How long our tools wait after SIGTERM before they kill a process.
pub const TERMINATE_MAX: Duration =
    Duration::from_secs(RETIRE_MAX.as_secs() + FINISH_MAX.as_secs() + 1);

/// Completes when the process receives SIGTERM or SIGINT.
///
/// Both signals are caught from this call on, and no longer end the process by themselves. If it comes before
/// [`Replica::open`](crate::Replica::open), a signal that arrives while the disk is being read is not lost.
///
/// # Panics
/// Outside a tokio runtime.
pub fn stop_signal() -> Result<impl Future<Output = ()>, Error> {
    stop_requested(false).map_err(|error| Error::of(&error))
}

/// Like [`stop_signal`], and optionally when stdin closes: no replica is to outlive the experiment that started it.
#[doc(hidden)]
pub fn stop_requested(exit_with_parent: bool) -> anyhow::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let parent_gone = async move {
        match exit_with_parent {
            true => parent::gone().await,
            false => pending().await,
        }
    };
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = interrupt.recv() => tracing::info!("SIGINT: stopping"),
            () = parent_gone => tracing::info!("the parent is gone: stopping"),
        }
    })
}
