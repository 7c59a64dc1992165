//! The UDP socket of a replica: receives and sends many datagrams with one system call.

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use nix::sys::socket::{getsockopt, setsockopt, sockopt};
use quinn::udp::{self, RecvMeta, UdpSocketState};
use quinn_proto::{EcnCodepoint, Transmit};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::batch::Batch;
use super::received::Received;
use super::refusals;
use super::trains::{Train, Trains};
use super::uring::Ring;
use crate::offload::{Offload, Outcome};
use crate::socket::bind;
use crate::socket_counters::{SocketCounters, packets_in};
use crate::socket_memory;
use crate::train_limits::TrainLimits;

/// The maximum size of datagrams that the kernel combines when they are received.
pub const TRAIN_BYTES_MAX: usize = 64 * 1024;
/// From this size on, a train costs more for its bytes than for its system call.
pub const LONG_TRAIN_BYTES: usize = TRAIN_BYTES_MAX / 2;
/// The number of trains received with one system call.
pub const TRAINS: usize = 16;
/// A datagram, and a call that receives, count as at least so many bytes towards a limit. Empty ones take time as well.
const DATAGRAM_BYTES_MIN: usize = 1_200;
/// The number of events that may end a sleep, beside datagrams.
pub const EVENTS: usize = 2;

pub struct DatagramSocket {
    socket: UdpSocket,
    offload: Offload,
    train_limits: TrainLimits,
    /// How much may wait to leave the machine.
    pub send_buffer_bytes: u64,
    calls: Calls,
    /// The kernel may have reports about datagrams that were refused.
    has_reports: bool,
    trains: Trains,
    batch: Batch,
    /// There was no room for what waits to be sent.
    is_blocked: bool,
    /// System calls beside those of a ring.
    plain_calls: u64,
    counters: Arc<SocketCounters>,
}

/// How the kernel is asked for what has arrived. Trains always leave by `sendmmsg`, which costs less than a ring does.
enum Calls {
    /// With `recvmmsg` and `ppoll`. This is room for [`TRAINS`] trains.
    Plain(Box<[u8]>),
    Ring(Box<Ring>),
}

/// What has ended a sleep. If it is nothing, the time has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Woken {
    /// Something may have arrived.
    pub by_datagrams: bool,
    /// For each of the events, whether it is readable, or has been since the last sleep.
    pub by_events: [bool; EVENTS],
}

impl DatagramSocket {
    /// `gro` allows the kernel to combine datagrams that it has received, which it does if it can.
    pub fn bind(
        listen: SocketAddr,
        gro: bool,
        counters: Arc<SocketCounters>,
    ) -> io::Result<DatagramSocket> {
        let socket = bind(listen)?;
        if let Err(error) = refusals::enable(&socket) {
            tracing::info!(
                "the system does not report closed ports, so that only silence shows that a peer is gone: {error}"
            );
        }
        let offload = Offload::new(&socket)?;
        if !gro {
            // A kernel that cannot do it refuses this as well.
            let _ = setsockopt(&socket, sockopt::UdpGroSegment, &false);
        }
        Ok(DatagramSocket {
            train_limits: offload.limits(),
            offload,
            send_buffer_bytes: getsockopt(&socket, sockopt::SndBuf)? as u64,
            socket,
            calls: Calls::Plain(vec![0; TRAINS * TRAIN_BYTES_MAX].into()),
            has_reports: false,
            trains: Trains::default(),
            batch: Batch::default(),
            is_blocked: false,
            plain_calls: 0,
            counters,
        })
    }

    /// Receives and sleeps through io_uring from now on. If that fails, everything remains as it was.
    pub fn use_ring(&mut self) -> io::Result<()> {
        self.calls = Calls::Ring(Box::new(Ring::new(self.socket.as_fd())?));
        Ok(())
    }

    /// The packets for which its buffer had no room.
    pub fn drops(&self) -> u64 {
        socket_memory::drops(&self.socket)
    }

    /// What it has sent that still waits for the interface.
    pub fn interface_bytes(&self) -> usize {
        socket_memory::interface_bytes(&self.socket)
    }

    /// How often the kernel was asked to receive, send or sleep, apart from what follows an error.
    pub fn system_calls(&self) -> u64 {
        match &self.calls {
            Calls::Plain(_) => self.plain_calls,
            Calls::Ring(ring) => self.plain_calls + ring.system_calls,
        }
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Another handle of the same socket.
    pub fn try_clone(&self) -> io::Result<UdpSocket> {
        self.socket.try_clone()
    }

    pub fn may_fragment(&self) -> bool {
        self.offload.state.may_fragment()
    }

    /// How many packets the kernel takes at once. That falls when it refuses a train.
    pub fn train_limits(&self) -> &TrainLimits {
        &self.train_limits
    }

    /// Passes what has arrived to `take`, until it exceeds `bytes_max`. Returns whether there may be more.
    pub fn receive(
        &mut self,
        bytes_max: usize,
        mut take: impl FnMut(Received),
    ) -> io::Result<bool> {
        let (mut bytes, mut more) = (0, true);
        while more && bytes < bytes_max {
            bytes += DATAGRAM_BYTES_MIN;
            more = self.receive_once(|received| {
                let datagrams = packets_in(received.bytes.len(), Some(received.datagram_bytes));
                let least = datagrams.max(1) as usize * DATAGRAM_BYTES_MIN;
                bytes += received.bytes.len().max(least);
                take(received);
            })?;
        }
        Ok(more)
    }

    fn receive_once(&mut self, mut take: impl FnMut(Received)) -> io::Result<bool> {
        let mut packets = 0;
        let count = |received: Received| {
            packets += packets_in(received.bytes.len(), Some(received.datagram_bytes));
            take(received);
        };
        let more = match &mut self.calls {
            Calls::Plain(room) => {
                self.plain_calls += 1;
                receive_into(room, (&self.socket, &self.offload.state), count)
            }
            Calls::Ring(ring) => ring.receive(count),
        };
        if packets > 0 {
            self.counters.note_received(packets);
        }
        match more {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                // A socket with reports counts as readable.
                self.has_reports = true;
                Ok(false)
            }
            Err(error) if refusals::is_report(&error) => {
                self.has_reports = true;
                Ok(true)
            }
            // Tools such as `ss --kill` cause this, and the socket still works.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::OutOfMemory => Ok(true),
            more => more,
        }
    }

    /// Whether [`DatagramSocket::receive`] may find something, or a full socket may have room. Without a ring, this asks the kernel.
    pub fn has_arrived(&mut self) -> bool {
        match &mut self.calls {
            // A ring only watches for room in a sleep.
            Calls::Ring(ring) => self.is_blocked || ring.has_arrived(),
            Calls::Plain(_) => {
                let woken = self.sleep(Duration::ZERO, [None; EVENTS]);
                woken.is_ok_and(|woken| woken.by_datagrams)
            }
        }
    }

    /// Sleeps until something has arrived, an event is readable, a full socket is half empty, or `wait` has passed. It may end earlier.
    /// Each place must have the same event whenever it has one.
    pub fn sleep(
        &mut self,
        wait: Duration,
        events: [Option<BorrowedFd<'_>>; EVENTS],
    ) -> io::Result<Woken> {
        if let Calls::Ring(ring) = &mut self.calls {
            // A ring does not tell of a report that a send has met. A send that finds no room only might have met one.
            let has_reports = self.has_reports && !self.is_blocked;
            if self.is_blocked {
                ring.watch_for_room();
            }
            let by_events = ring.sleep(if has_reports { Duration::ZERO } else { wait }, events)?;
            return Ok(Woken {
                by_datagrams: has_reports || ring.has_arrived(),
                by_events,
            });
        }
        self.plain_calls += 1;
        let socket = self.socket.as_fd();
        let mut sources =
            [socket; 1 + EVENTS].map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN));
        if self.is_blocked {
            sources[0] = PollFd::from_borrowed_fd(socket, PollFlags::IN | PollFlags::OUT);
        }
        let mut count = 1;
        for event in events.into_iter().flatten() {
            sources[count] = PollFd::from_borrowed_fd(event, PollFlags::IN);
            count += 1;
        }
        match poll(
            &mut sources[..count],
            Timespec::try_from(wait).ok().as_ref(),
        ) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let mut ready = sources.iter().map(|source| !source.revents().is_empty());
        Ok(Woken {
            by_datagrams: ready.next() == Some(true),
            by_events: events.map(|event| event.is_some() && ready.next() == Some(true)),
        })
    }

    /// The kernel has something to say, which [`DatagramSocket::take_refusals`] reads.
    pub fn note_report(&mut self) {
        self.has_reports = true;
    }

    /// The addresses whose ports have refused a datagram. Anyone can forge that.
    pub fn take_refusals(&mut self) -> Vec<SocketAddr> {
        let mut refused = Vec::new();
        self.has_reports = self.has_reports && refusals::take(&self.socket, &mut refused);
        refused
    }

    /// An empty buffer for [`DatagramSocket::post`].
    pub fn buffer(&mut self) -> Vec<u8> {
        self.trains.buffer()
    }

    /// Takes back a buffer that was not needed.
    pub fn recycle(&mut self, buffer: Vec<u8>) {
        self.trains.recycle(buffer);
    }

    /// Sends datagrams, at the latest with the next [`DatagramSocket::flush`], and at most `packets_max` at once.
    pub fn post(&mut self, transmit: Transmit, contents: Vec<u8>, packets_max: usize) {
        if self.trains.add(transmit, contents, packets_max) {
            self.flush();
        }
    }

    /// Sends everything that was posted, as far as there is room.
    pub fn flush(&mut self) {
        self.is_blocked = false;
        while !self.is_blocked && !self.trains.first().is_empty() {
            self.send_batch();
        }
    }

    /// Sends the first trains with one system call, whatever their addresses. If one fails, it is tried alone, which finds
    /// out why. Those after it wait for the next call.
    fn send_batch(&mut self) {
        let trains = self.trains.first();
        self.plain_calls += 1;
        let mut gone = self.batch.send(self.socket.as_fd(), trains);
        if gone > 0 {
            let transmits = trains[..gone].iter().map(|train| &train.transmit);
            let packets = transmits.map(|it| packets_in(it.size, it.segment_size));
            self.counters.note_sent(packets.sum());
        }
        if let Some(failed) = trains.get(gone) {
            // The error may be that of an earlier datagram.
            self.has_reports = true;
            let outcome = self.send_alone(failed);
            if let Outcome::TrainRefused(packets) = outcome {
                self.train_limits
                    .note_refusal(failed.transmit.destination, packets);
            }
            self.is_blocked = outcome == Outcome::NoRoom;
            gone += usize::from(!self.is_blocked);
        }
        self.trains.remove(gone);
        if self.is_blocked {
            self.counters.note_no_room();
        }
    }

    /// Whether something waits for room.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Sends a train that has failed.
    fn send_alone(&self, train: &Train) -> Outcome {
        let transmit = &train.transmit;
        let transmit = udp::Transmit {
            destination: transmit.destination,
            ecn: transmit.ecn.map(ecn_out),
            contents: &train.contents[..transmit.size],
            segment_size: transmit.segment_size,
            src_ip: transmit.src_ip,
        };
        let outcome = self.offload.send(&self.socket, &transmit);
        if outcome == Outcome::Sent {
            let packets = packets_in(transmit.contents.len(), transmit.segment_size);
            self.counters.note_sent(packets);
        }
        outcome
    }
}

/// Passes up to [`TRAINS`] trains to `take`. Returns whether there may be more.
fn receive_into(
    room: &mut [u8],
    (socket, state): (&UdpSocket, &UdpSocketState),
    mut take: impl FnMut(Received),
) -> io::Result<bool> {
    let mut metas = [RecvMeta::default(); TRAINS];
    let mut room = room.chunks_mut(TRAIN_BYTES_MAX);
    let mut slices: [IoSliceMut; TRAINS] =
        std::array::from_fn(|_| IoSliceMut::new(room.next().expect("room for every train")));
    let count = state.recv(socket.into(), &mut slices, &mut metas)?;
    for (meta, slice) in metas.iter().zip(&slices).take(count) {
        take(Received {
            from: meta.addr,
            to: meta.dst_ip,
            ecn: meta.ecn.map(ecn_in),
            datagram_bytes: meta.stride,
            // The bytes are decrypted in place and parts of them are kept, so they need a buffer of their own.
            bytes: BytesMut::from(&slice[..meta.len]),
        });
    }
    Ok(count == TRAINS)
}

fn ecn_in(ecn: udp::EcnCodepoint) -> EcnCodepoint {
    match ecn {
        udp::EcnCodepoint::Ect0 => EcnCodepoint::Ect0,
        udp::EcnCodepoint::Ect1 => EcnCodepoint::Ect1,
        udp::EcnCodepoint::Ce => EcnCodepoint::Ce,
    }
}

fn ecn_out(ecn: EcnCodepoint) -> udp::EcnCodepoint {
    match ecn {
        EcnCodepoint::Ect0 => udp::EcnCodepoint::Ect0,
        EcnCodepoint::Ect1 => udp::EcnCodepoint::Ect1,
        EcnCodepoint::Ce => udp::EcnCodepoint::Ce,
    }
}

#[cfg(test)]
mod tests;
