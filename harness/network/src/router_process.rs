//! The experiment's hold on the router process.

use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use rustix::io::{Errno, retry_on_intr};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{
    AddressFamily, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags,
    SocketType, recv, sendmsg, socketpair,
};

use crate::router::messages::{
    Answer, HOSTS_MAX, Impaired, LINKS_MAX, MESSAGE_BYTES_MAX, Order, RouterReport,
};

/// The router answers between two packets. Only a machine that stands still makes it take longer.
const ANSWER_MAX: Duration = Duration::from_secs(20);

pub struct RouterProcess {
    process: Option<Child>,
    orders: OwnedFd,
}

impl RouterProcess {
    /// Starts it as a process of its own, where this thread starts processes.
    pub fn start() -> anyhow::Result<RouterProcess> {
        let executable = std::env::current_exe().context("this executable has no path")?;
        RouterProcess::spawn(Command::new(executable).args(["network", "router"]))
    }

    fn spawn(command: &mut Command) -> anyhow::Result<RouterProcess> {
        let (ours, its) = socketpair(
            AddressFamily::UNIX,
            SocketType::SEQPACKET,
            SocketFlags::CLOEXEC,
            None,
        )
        .context("no socket for the router")?;
        set_socket_timeout(&ours, Timeout::Recv, Some(ANSWER_MAX)).context("a timeout")?;
        let process = command
            .stdin(Stdio::from(its))
            .stdout(Stdio::null())
            // A ctrl-C in the terminal is ours to handle, in our order.
            .process_group(0)
            .spawn()
            .context("the router cannot be started")?;
        Ok(RouterProcess {
            process: Some(process),
            orders: ours,
        })
    }

    /// Gives it a device of each host.
    pub fn begin(
        &self,
        seed: u64,
        hosts: Vec<Ipv4Addr>,
        devices: &[OwnedFd],
    ) -> anyhow::Result<()> {
        self.ask(&Order::Begin { seed, hosts }, devices)?;
        Ok(())
    }

    pub fn impair(&self, links: &[Impaired]) -> anyhow::Result<()> {
        for links in links.chunks(LINKS_MAX) {
            let links = links.to_vec();
            self.ask(&Order::Impair { links }, &[])?;
        }
        Ok(())
    }

    pub fn hold(&self, links: Vec<(Ipv4Addr, Ipv4Addr)>) -> anyhow::Result<()> {
        self.ask(&Order::Hold { links }, &[])?;
        Ok(())
    }

    pub fn report(&self) -> anyhow::Result<RouterReport> {
        match self.ask(&Order::Report, &[])? {
            Answer::Report(report) => Ok(*report),
            Answer::Done => anyhow::bail!("the router did not report"),
        }
    }

    /// By its socket, because it cannot be waited for before the processes beside it were.
    pub fn has_ended(&self) -> bool {
        let peeked = recv(
            &self.orders,
            &mut [0],
            RecvFlags::PEEK | RecvFlags::DONTWAIT,
        );
        matches!(peeked, Ok((0, _)) | Err(Errno::CONNRESET))
    }

    fn ask(&self, order: &Order, devices: &[OwnedFd]) -> anyhow::Result<Answer> {
        let text = serde_json::to_vec(order)?;
        assert!(text.len() <= MESSAGE_BYTES_MAX, "an order is too long");
        let devices: Vec<_> = devices.iter().map(AsFd::as_fd).collect();
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(HOSTS_MAX))];
        let mut attached = SendAncillaryBuffer::new(&mut space);
        if !devices.is_empty() {
            let fits = attached.push(SendAncillaryMessage::ScmRights(&devices));
            anyhow::ensure!(fits, "more than {HOSTS_MAX} hosts");
        }
        let text = [IoSlice::new(&text)];
        sendmsg(&self.orders, &text, &mut attached, SendFlags::NOSIGNAL)
            .context("the router has ended")?;
        let mut answer = vec![0; MESSAGE_BYTES_MAX];
        // The kernel does not restart a call on a socket that has a timeout.
        let bytes = match retry_on_intr(|| recv(&self.orders, &mut answer, RecvFlags::empty())) {
            Err(Errno::AGAIN) => {
                anyhow::bail!("the router has not answered for {} s", ANSWER_MAX.as_secs())
            }
            received => received.context("the router has ended")?.0,
        };
        anyhow::ensure!(bytes > 0, "the router has ended");
        serde_json::from_slice(&answer[..bytes]).context("the router answered nonsense")
    }
}

impl Drop for RouterProcess {
    fn drop(&mut self) {
        let Some(mut process) = self.process.take() else {
            return;
        };
        let _ = process.kill();
        // It cannot end before the processes beside it were waited for, which may be up to this thread.
        std::thread::spawn(move || process.wait());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Being stopped and continued ends the wait as a signal with a handler does, such as the SIGCHLD of a replica.
    #[test]
    fn a_signal_does_not_end_the_wait_for_an_answer() {
        let script = r#"sleep 0.1; kill -STOP $PPID; sleep 0.02; kill -CONT $PPID; sleep 0.02
                        echo '{"answer": "done"}' >&0; exec sleep 60"#;
        let router = RouterProcess::spawn(Command::new("sh").args(["-c", script]));
        router.unwrap().hold(Vec::new()).unwrap();
    }
}
