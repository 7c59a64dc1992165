//! Runs what a command does to processes, here and on hosts: to its end, or until a signal ends it; and whatever it started
//! has gone when this returns.
//!
//! Every process, folder, mount and packet filter belongs to a value whose drop takes it away, so dropping the work is all
//! that an interruption takes. Only what is on hosts needs a connection for that, which [`supervise_on_hosts`] keeps.

use anyhow::Context;
use synod_cluster::fleet::Fleet;
use synod_cluster::inventory::Inventory;
use synod_cluster::{LeftOver, with};
use synod_process::interrupt::{self, Interrupted, unless_interrupted};
use tokio::task::LocalSet;

/// A signal ended the command.
#[derive(Debug, thiserror::Error)]
#[error("{0}: the replicas and the load were killed")]
pub struct Stopped(&'static str);

/// What was done on hosts.
pub struct Supervised<T> {
    pub done: T,
    /// What could not be removed from the hosts afterwards. What was measured is kept all the same.
    pub left_over: Option<anyhow::Error>,
}

/// Does `work` on this machine.
pub fn supervise<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    block_on(unless_interrupted(work)).map_err(stopped)
}

/// Does `work` with connections to the `wanted` hosts of an inventory, and removes from them what it put there.
pub fn supervise_on_hosts<T>(
    inventory: &Inventory,
    wanted: &[usize],
    work: impl AsyncFnOnce(&Fleet) -> anyhow::Result<T>,
) -> anyhow::Result<Supervised<T>> {
    let mut done = None;
    let finished = block_on(with(inventory, wanted, async |fleet| {
        done = Some(work(fleet).await?);
        Ok(())
    }));
    match (done, finished) {
        (Some(done), finished) => Ok(Supervised {
            done,
            left_over: finished.err(),
        }),
        (None, Err(error)) => Err(stopped(error)),
        (None, Ok(())) => anyhow::bail!("the work on the hosts ended without a result"),
    }
}

/// Does `work`, which hears signals itself.
pub fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    interrupt::listen()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    let local = LocalSet::new();
    let done = local.block_on(&runtime, work);
    drop(local);
    // A check that still reads gigabytes must not hold up an interrupted command.
    runtime.shutdown_background();
    done
}

fn stopped(error: anyhow::Error) -> anyhow::Error {
    let Some(Interrupted(word)) = error.downcast_ref::<Interrupted>() else {
        return error;
    };
    let stopped = anyhow::Error::from(Stopped(word));
    match error.downcast::<LeftOver>() {
        Ok(left_over) => stopped.context(left_over),
        Err(_) => stopped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interruption_does_not_hide_what_is_left_on_hosts() {
        let left_over = LeftOver("host a".to_owned());
        let error = stopped(anyhow::Error::from(Interrupted("interrupted")).context(left_over));
        assert!(error.is::<Stopped>() && format!("{error:#}").contains("host a"));
    }
}
