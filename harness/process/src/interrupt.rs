//! The signals that end a command with a clean-up: ctrl-C, SIGTERM, and SIGHUP of a terminal that closes.
//!
//! They are heard from the first [`listen`] to the end of the process and remembered, so that none falls between two
//! waits of a command with many steps. SIGQUIT (ctrl-\) is left as it is: the way out if a clean-up itself hangs.

use std::sync::OnceLock;

use anyhow::Context;
use nix::sys::signal::SigSet;
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::log::note;
use crate::proc_fs::mask;

const BY_CTRL_C: &str = "interrupted";

/// A signal ended the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Interrupted(pub &'static str);

type Heard = watch::Receiver<Option<Interrupted>>;

static HEARD: OnceLock<Result<Heard, String>> = OnceLock::new();

/// From now on a signal is remembered and does not end the process by itself. Call this before making anything that has to be
/// cleaned up.
pub fn listen() -> anyhow::Result<()> {
    heard().map(|_| ())
}

/// Returns when a signal was heard; at once if it was before.
pub async fn interrupted() -> anyhow::Result<Interrupted> {
    let mut heard = heard()?;
    let seen = heard.wait_for(Option::is_some).await;
    let seen = *seen.context("nobody listens for signals any more")?;
    seen.context("a signal that is none")
}

/// Fails if a signal was heard: for work that never awaits anything.
pub fn check() -> anyhow::Result<()> {
    match *heard()?.borrow() {
        Some(interrupted) => Err(interrupted.into()),
        None => Ok(()),
    }
}

/// Whether a signal was heard.
pub fn is_heard() -> bool {
    check().is_err()
}

/// Does `work`, and no longer than until a signal is heard.
pub async fn unless_interrupted<T>(
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        done = work => done,
        heard = interrupted() => Err(heard?.into()),
    }
}

fn heard() -> anyhow::Result<Heard> {
    let heard = HEARD.get_or_init(|| start().map_err(|error| format!("{error:#}")));
    heard.clone().map_err(anyhow::Error::msg)
}

/// On a thread of its own: commands have several runtimes, one after the other, and do much without any.
fn start() -> anyhow::Result<Heard> {
    let (sender, heard) = watch::channel(None);
    let (ready, is_ready) = std::sync::mpsc::sync_channel(1);
    let body = move || {
        let runtime = match tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
        {
            Ok(runtime) => runtime,
            Err(error) => return drop(ready.send(Err(error))),
        };
        runtime.block_on(async {
            let signals = (|| {
                outlive_file_size_limit()?;
                // A process that is started with SIGHUP ignored (`nohup`) is meant to outlive its terminal.
                let hangup = match ignores_hangup() {
                    true => None,
                    false => Some(signal(SignalKind::hangup())?),
                };
                let (interrupt, terminate) = (SignalKind::interrupt(), SignalKind::terminate());
                std::io::Result::Ok((signal(interrupt)?, signal(terminate)?, hangup))
            })();
            let (mut interrupt, mut terminate, mut hangup) = match signals {
                Ok(signals) => signals,
                Err(error) => return drop(ready.send(Err(error))),
            };
            let _ = ready.send(Ok(()));
            loop {
                let word = tokio::select! {
                    _ = interrupt.recv() => BY_CTRL_C,
                    _ = terminate.recv() => "terminated",
                    Some(_) = async { hangup.as_mut()?.recv().await } => "the terminal was closed",
                };
                let earlier = sender.send_replace(Some(Interrupted(word)));
                // The other signals may arrive twice by themselves.
                if earlier.is_some() && word == BY_CTRL_C {
                    note!("still cleaning up; ctrl-\\ quits at once, without cleaning up");
                }
            }
        });
    };
    std::thread::Builder::new()
        .name("signals".into())
        .spawn(body)
        .context("no thread for signals")?;
    is_ready
        .recv()
        .context("the thread for signals ended")?
        .context("signals can't be heard")?;
    Ok(heard)
}

/// From now on, a limit on file sizes is an error of the write that meets it. Its signal would end the process without a word.
/// Needs a runtime.
pub fn outlive_file_size_limit() -> std::io::Result<()> {
    signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map(drop)
}

/// Undoes what a parent may have handed on: blocked signals, which would never be heard, and an ignored SIGCHLD, with which no child
/// can be waited for. Call this before there is a second thread.
pub fn reset_inherited() -> anyhow::Result<()> {
    SigSet::empty()
        .thread_set_mask()
        .context("signals can't be unblocked")?;
    if is_ignored(Signal::CHILD) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build();
        // The handler stays when the runtime is gone.
        let handled =
            runtime.and_then(|runtime| runtime.block_on(async { signal(SignalKind::child()) }));
        drop(handled.context("SIGCHLD can't be heard")?);
    }
    Ok(())
}

/// Whether this process runs under `nohup`.
pub fn ignores_hangup() -> bool {
    is_ignored(Signal::HUP)
}

/// `SigIgn` has a bit for each ignored signal; the lowest one is that of signal 1.
fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    mask(&status, "SigIgn").is_some_and(|ignored| ignored >> (signal.as_raw() - 1) & 1 == 1)
}
