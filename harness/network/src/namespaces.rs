//! The namespaces that a thread is in. Others of the same process stay where they are, and so do sockets.

use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;

use anyhow::Context;
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};

use crate::kernel::unshare;

/// This thread is on another network as long as this lives.
pub struct Stay {
    home: File,
}

impl Stay {
    pub fn on(network: impl AsFd) -> anyhow::Result<Stay> {
        let home = network_of_thread()?;
        enter(network, LinkNameSpaceType::Network)?;
        Ok(Stay { home })
    }

    /// On that of a process, whose files may be read. `None` if this thread is there already: to enter even that takes privileges.
    pub fn with(pid: i32) -> anyhow::Result<Option<Stay>> {
        let path = format!("/proc/{pid}/ns/net");
        let network = File::open(&path).with_context(|| format!("{path}: cannot be opened"))?;
        let is_here = network.metadata()?.ino() == network_of_thread()?.metadata()?.ino();
        (!is_here).then(|| Stay::on(network)).transpose()
    }

    /// On one that is new and empty.
    pub fn on_new() -> anyhow::Result<Stay> {
        let home = network_of_thread()?;
        unshare(UnshareFlags::NEWNET).context("no new network namespace")?;
        Ok(Stay { home })
    }
}

impl Drop for Stay {
    fn drop(&mut self) {
        // Whatever came next would happen in the wrong place.
        move_into_link_name_space(self.home.as_fd(), Some(LinkNameSpaceType::Network))
            .expect("the kernel lets a thread return to where it was");
    }
}

/// That of this thread, by which others can enter it.
pub fn network_of_thread() -> anyhow::Result<File> {
    open("net")
}

/// Does `start` so that the process it starts is the first of a new process namespace. Returns that as well.
pub fn among_new_processes<T: Send>(
    start: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<(T, File)> {
    on_thread(|| {
        unshare(UnshareFlags::NEWPID).context("no new process namespace")?;
        Ok((start()?, open("pid_for_children")?))
    })
}

/// Does `start` so that the process it starts is on `network`, and among `processes`.
pub fn among_processes<T: Send>(
    network: &File,
    processes: &File,
    start: impl FnOnce() -> T + Send,
) -> anyhow::Result<T> {
    on_thread(|| {
        enter(network, LinkNameSpaceType::Network)?;
        enter(processes, LinkNameSpaceType::ProcessID)?;
        Ok(start())
    })
}

/// On a thread that ends with it: without privileges on the machine there is no way back to its process namespace, and
/// elsewhere a thread can start no others.
fn on_thread<T: Send>(work: impl FnOnce() -> anyhow::Result<T> + Send) -> anyhow::Result<T> {
    std::thread::scope(|scope| {
        let done = scope.spawn(work).join();
        done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn enter(namespace: impl AsFd, kind: LinkNameSpaceType) -> anyhow::Result<()> {
    move_into_link_name_space(namespace.as_fd(), Some(kind))
        .context("a namespace cannot be entered")
}

fn open(name: &str) -> anyhow::Result<File> {
    let path = format!("/proc/thread-self/ns/{name}");
    File::open(&path).with_context(|| format!("{path}: cannot be opened"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_network_that_a_thread_is_on_is_not_entered() {
        let thread = rustix::thread::gettid().as_raw_nonzero().get();
        assert!(Stay::with(thread).unwrap().is_none());
    }
}
