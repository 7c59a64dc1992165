//! Whether the kernel takes several packets at once, which shows only when it refuses them.
//!
//! It says so with an error that it also has for a datagram to port 0 or into a black hole, and for a train of packets that are too
//! large. quinn-udp gives up trains for good in all of these cases, so its opinion counts only at the start.

use std::io;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use quinn::udp::{Transmit, UdpSocketState};

use crate::rate_limited_log::RateLimitedLog;

#[derive(Debug)]
pub struct Offload {
    pub state: UdpSocketState,
    packets_max: AtomicUsize,
    log: RateLimitedLog,
}

/// What has become of datagrams that the kernel was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Sent,
    /// They can be sent later.
    NoRoom,
    /// They are lost, as on any network.
    Refused,
}

impl Offload {
    /// Also sets the options of the socket.
    pub fn new(socket: &UdpSocket) -> io::Result<Offload> {
        let state = UdpSocketState::new(socket.into())?;
        let packets_max = state.max_gso_segments().into();
        let log = RateLimitedLog::rare();
        Ok(Offload {
            state,
            packets_max,
            log,
        })
    }

    /// The number of packets that the kernel takes at once. It falls to 1 if the network card refuses to divide them.
    pub fn packets_max(&self) -> usize {
        self.packets_max.load(Relaxed)
    }

    /// Gives datagrams to the kernel.
    pub fn send(&self, socket: &UdpSocket, transmit: &Transmit<'_>) -> Outcome {
        let attempt = |transmit: &Transmit<'_>| self.state.try_send(socket.into(), transmit);
        // The first error may be that of an earlier datagram.
        let again = |error: io::Error| match error.kind() {
            io::ErrorKind::WouldBlock => Err(error),
            _ => attempt(transmit),
        };
        let Err(error) = attempt(transmit).or_else(again) else {
            return Outcome::Sent;
        };
        match error.raw_os_error() {
            Some(libc::EAGAIN) => return Outcome::NoRoom,
            // Probes find the size of packets that way, and closed ports are reported elsewhere.
            Some(libc::EMSGSIZE | libc::ECONNREFUSED) => {}
            // The queue of the interface is full, which is a loss like any other. To wait would hold up all other addresses.
            Some(libc::ENOBUFS) => {}
            Some(libc::EIO | libc::EINVAL)
                if first_of(transmit).is_some_and(|first| attempt(&first).is_ok()) =>
            {
                if self.packets_max.swap(1, Relaxed) > 1 {
                    tracing::warn!(
                        "the system refuses to send several packets at once, so they now leave one by one, which is slower: {error}"
                    );
                }
            }
            _ => {
                let to = transmit.destination;
                self.log.warn(format!(
                    "the system refuses to send a datagram to {to}: {error}"
                ));
            }
        }
        Outcome::Refused
    }
}

/// The first datagram of a train, if it has several.
fn first_of<'a>(train: &Transmit<'a>) -> Option<Transmit<'a>> {
    let bytes = train
        .segment_size
        .filter(|bytes| *bytes < train.contents.len())?;
    Some(Transmit {
        contents: &train.contents[..bytes],
        segment_size: None,
        ..*train
    })
}
