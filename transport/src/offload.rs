//! Whether the kernel takes several packets at once, which shows only when it refuses them.
//!
//! It says so with an error that it also has for a datagram to port 0 or into a black hole, and for a train of packets that are too
//! large. quinn-udp gives up trains for good in all of these cases, and if it has no file handle for its probe. So its opinion does not count.

use std::io;
use std::net::UdpSocket;

use nix::sys::socket::{setsockopt, sockopt};
use quinn::udp::{Transmit, UdpSocketState};

use crate::gso::PACKETS_MAX;
use crate::path::MTU_MIN;
use crate::rate_limited_log::RateLimitedLog;
use crate::socket_counters::packets_in;
use crate::train_limits::TrainLimits;

#[derive(Debug)]
pub struct Offload {
    pub state: UdpSocketState,
    packets_max: usize,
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
    /// So is this train of so many packets, although the kernel takes single ones for that address.
    TrainRefused(usize),
}

impl Offload {
    /// Also sets the options of the socket.
    pub fn new(socket: &UdpSocket) -> io::Result<Offload> {
        let state = UdpSocketState::new(socket.into())?;
        // A size of zero changes nothing, but a kernel that can't divide trains refuses it.
        let divides = setsockopt(socket, sockopt::UdpGsoSegment, &0).is_ok();
        Ok(Offload {
            state,
            packets_max: if divides { PACKETS_MAX } else { 1 },
            log: RateLimitedLog::rare(),
        })
    }

    /// What the kernel offers.
    pub fn limits(&self) -> TrainLimits {
        TrainLimits::new(self.packets_max)
    }

    /// Gives datagrams to the kernel.
    pub fn send(&self, socket: &UdpSocket, transmit: &Transmit<'_>) -> Outcome {
        self.send_by(transmit, |it| self.state.try_send(socket.into(), it))
    }

    fn send_by(
        &self,
        transmit: &Transmit<'_>,
        attempt: impl Fn(&Transmit<'_>) -> io::Result<()>,
    ) -> Outcome {
        // The first error may be that of an earlier datagram.
        let again = |error: io::Error| match error.kind() {
            io::ErrorKind::WouldBlock => Err(error),
            _ => attempt(transmit),
        };
        let Err(error) = attempt(transmit).or_else(again) else {
            return Outcome::Sent;
        };
        let to = transmit.destination;
        match error.raw_os_error() {
            Some(libc::EAGAIN) => return Outcome::NoRoom,
            // Every call begins with a packet of this size.
            Some(libc::EMSGSIZE) if transmit.contents.len() == usize::from(MTU_MIN) => {
                self.log.warn(format!(
                    "the interface towards {to} does not carry the {MTU_MIN} bytes of UDP that QUIC needs: raise its MTU to 1280"
                ));
            }
            // Probes find the size of packets that way, and closed ports are reported elsewhere.
            Some(libc::EMSGSIZE | libc::ECONNREFUSED) => {}
            // The queue of the interface is full, which is a loss like any other. To wait would hold up all other addresses.
            Some(libc::ENOBUFS) => {}
            Some(libc::EIO | libc::EINVAL)
                if first_of(transmit).is_some_and(|first| attempt(&first).is_ok()) =>
            {
                // The route may have come back just now.
                match attempt(transmit).map_err(|error| error.raw_os_error()) {
                    Ok(()) => return Outcome::Sent,
                    Err(Some(libc::EIO | libc::EINVAL)) => {}
                    Err(_) => return Outcome::Refused,
                }
                let packets = packets_in(transmit.contents.len(), transmit.segment_size);
                return Outcome::TrainRefused(packets as usize);
            }
            _ => {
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

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn train(packets: usize) -> Transmit<'static> {
        Transmit {
            destination: ([127, 0, 0, 1], 1).into(),
            ecn: None,
            contents: &[0; 30 * PACKETS_MAX][..30 * packets],
            segment_size: Some(30),
            src_ip: None,
        }
    }

    #[test]
    fn a_route_that_returns_between_two_attempts_does_not_end_the_trains() {
        let offload = Offload::new(&UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap();
        let attempts = Cell::new(0);
        let outcome = offload.send_by(&train(3), |_| match attempts.replace(attempts.get() + 1) {
            0 | 1 => Err(io::Error::from_raw_os_error(libc::EINVAL)),
            _ => Ok(()),
        });
        assert_eq!(outcome, Outcome::Sent);
    }

    #[test]
    fn a_packet_that_is_too_long_is_only_worth_a_warning_if_quic_has_none_shorter() {
        let warns = [MTU_MIN, MTU_MIN + 1].map(|bytes| {
            let offload = Offload::new(&UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap();
            let packet = Transmit {
                contents: &vec![0; bytes.into()],
                segment_size: None,
                ..train(1)
            };
            offload.send_by(&packet, |_| {
                Err(io::Error::from_raw_os_error(libc::EMSGSIZE))
            });
            format!("{:?}", offload.log).contains("raise its MTU")
        });
        assert_eq!(warns, [true, false]);
    }
}
