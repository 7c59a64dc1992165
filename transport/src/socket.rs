//! The UDP socket used by QUIC, with large kernel buffers and with batches of packets that the kernel accepts.

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use rustix::net::sockopt;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};

use crate::gso::{GSO_BYTES_MAX, GsoBatches, packets_of};
use crate::offload::{Offload, Outcome};
use crate::socket_counters::{SocketCounters, packets_in};
use crate::socket_memory;
use crate::train_limits::TrainLimits;

/// The size of the kernel's buffer for what arrives. The default of 208 KiB loses packets at full rate.
const RECEIVE_BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// The same for what leaves. Linux doubles it. If the interface is full, every heartbeat waits behind that much: 17 ms at 1 Gbit/s.
const SEND_BUFFER_BYTES: usize = 1024 * 1024;
/// A port that is in use is tried for half a second.
const BIND_ATTEMPTS: u32 = 100;
const BIND_AGAIN: Duration = Duration::from_millis(5);

/// Limits how many packets quinn sends at once. Quinn combines 10 packets of any size. Beyond 65,507 bytes the kernel
/// returns EMSGSIZE, which quinn-udp treats like a lost packet, so that throughput would collapse with an MTU above
/// 6,550.
#[derive(Debug)]
pub struct GsoSocket {
    inner: Arc<dyn AsyncUdpSocket>,
    /// Another handle of the same socket, since that one hides why something was not sent.
    sending: UdpSocket,
    offload: Offload,
    /// quinn has one limit for all addresses, so it gets the lowest.
    packets_max: AtomicUsize,
    mtu_max: usize,
    batches: GsoBatches,
    counters: Arc<SocketCounters>,
}

impl GsoSocket {
    pub fn bind(
        listen: SocketAddr,
        mtu_max: u16,
        counters: Arc<SocketCounters>,
    ) -> io::Result<GsoSocket> {
        GsoSocket::new(bind(listen)?, mtu_max, counters)
    }

    fn new(
        sending: UdpSocket,
        mtu_max: u16,
        counters: Arc<SocketCounters>,
    ) -> io::Result<GsoSocket> {
        let offload = Offload::new(&sending)?;
        Ok(GsoSocket {
            inner: TokioRuntime.wrap_udp_socket(sending.try_clone()?)?,
            packets_max: offload.limits().lowest().into(),
            offload,
            sending,
            mtu_max: usize::from(mtu_max),
            batches: GsoBatches::default(),
            counters,
        })
    }

    /// The packets for which its buffer had no room.
    pub fn drops(&self) -> u64 {
        socket_memory::drops(&self.sending)
    }

    /// What it has sent that still waits for the interface.
    pub fn interface_bytes(&self) -> usize {
        socket_memory::interface_bytes(&self.sending)
    }

    fn send(&self, transmit: &Transmit) -> io::Result<()> {
        // Some firewalls drop every packet that offers ECN, and quinn would offer it for ever.
        let transmit = &Transmit {
            ecn: None,
            ..*transmit
        };
        match self.offload.send(&self.sending, transmit) {
            Outcome::Sent => {}
            // The runtime has to see for itself that there is no room, or it would not wait for some.
            Outcome::NoRoom => {
                self.counters.note_no_room();
                self.inner.try_send(transmit)?;
            }
            Outcome::Refused => return Ok(()),
            Outcome::TrainRefused(packets) => {
                let mut limits = TrainLimits::new(self.packets_max.load(Relaxed));
                limits.note_refusal(transmit.destination, packets);
                self.packets_max.fetch_min(limits.lowest(), Relaxed);
                return Ok(());
            }
        }
        let packets = packets_in(transmit.contents.len(), transmit.segment_size);
        self.counters.note_sent(packets);
        Ok(())
    }
}

/// A socket with large buffers that never blocks.
pub fn bind(listen: SocketAddr) -> io::Result<UdpSocket> {
    let socket = open_large(listen)?;
    if let Some(note) = small_buffers(&socket)? {
        tracing::info!("{note}");
    }
    socket.set_nonblocking(true)?;
    bind_patiently(&socket, listen)?;
    Ok(socket.into())
}

/// A process that was killed keeps its port until the kernel has ended its io_uring, which it does some milliseconds later.
fn bind_patiently(socket: &Socket, listen: SocketAddr) -> io::Result<()> {
    let address = SockAddr::from(listen);
    for _ in 1..BIND_ATTEMPTS {
        match socket.bind(&address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                std::thread::sleep(BIND_AGAIN)
            }
            bound => return bound,
        }
    }
    socket.bind(&address)
}

/// What this machine should allow to a socket and does not, with the remedy.
pub fn buffer_caution() -> Option<String> {
    let socket = open_large(SocketAddr::from(([127, 0, 0, 1], 0))).ok()?;
    small_buffers(&socket).ok()?
}

/// The size of the buffer for what arrives, if this process gets less than it asks for.
pub fn receive_buffer_limit() -> Option<u64> {
    let socket = open_large(SocketAddr::from(([127, 0, 0, 1], 0))).ok()?;
    let bytes = socket.recv_buffer_size().ok()? / 2;
    (bytes < RECEIVE_BUFFER_BYTES).then_some(bytes as u64)
}

fn open_large(listen: SocketAddr) -> io::Result<Socket> {
    let socket = open(listen)?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
    // Exceeds the system's limits if this process is allowed to (CAP_NET_ADMIN); otherwise they apply.
    let _ = sockopt::set_socket_recv_buffer_size_force(&socket, RECEIVE_BUFFER_BYTES);
    let _ = sockopt::set_socket_send_buffer_size_force(&socket, SEND_BUFFER_BYTES);
    Ok(socket)
}

/// Fails if another process is listening on this address, or if it does not belong to this machine.
pub fn expect_free(listen: SocketAddr) -> io::Result<()> {
    bind_patiently(&open(listen)?, listen)
}

/// `[::]` covers both families, regardless of net.ipv6.bindv6only.
fn open(listen: SocketAddr) -> io::Result<Socket> {
    let domain = Domain::for_address(listen);
    let socket = Socket::new(domain, Type::DGRAM, Some(Protocol::UDP))?;
    if listen.is_ipv6() {
        socket.set_only_v6(!listen.ip().is_unspecified())?;
    }
    Ok(socket)
}

/// Linux reports twice the size available for payload, and silently limits it to `net.core.rmem_max` and `wmem_max`.
fn small_buffers(socket: &Socket) -> io::Result<Option<String>> {
    let received = socket.recv_buffer_size()? / 2;
    let sent = socket.send_buffer_size()? / 2;
    Ok((received < RECEIVE_BUFFER_BYTES || sent < SEND_BUFFER_BYTES).then(|| {
        format!(
            "the kernel grants UDP buffers of {received} bytes in and {sent} bytes out instead of {RECEIVE_BUFFER_BYTES} and {SEND_BUFFER_BYTES}: \
             raise net.core.rmem_max and net.core.wmem_max"
        )
    }))
}

impl AsyncUdpSocket for GsoSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.inner).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit) -> io::Result<()> {
        let Some(size) = transmit.segment_size else {
            self.batches.note(transmit.contents.len());
            return self.send(transmit);
        };
        self.batches.note(size);
        if transmit.contents.len() <= GSO_BYTES_MAX {
            return self.send(transmit);
        }
        self.batches.was_too_long(size);
        // If the socket is full in the middle, quinn sends all of it again. QUIC ignores duplicate packets.
        for contents in transmit.contents.chunks(packets_of(size) * size) {
            self.send(&Transmit {
                contents,
                segment_size: (contents.len() > size).then_some(size),
                ..*transmit
            })?;
        }
        Ok(())
    }

    fn poll_recv(
        &self,
        cx: &mut Context,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let received = self.inner.poll_recv(cx, bufs, meta);
        if let Poll::Ready(Ok(count)) = &received {
            let trains = meta.iter().take(*count);
            let packets = trains.map(|train| packets_in(train.len, Some(train.stride)));
            self.counters.note_received(packets.sum());
        }
        received
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        let train = self.batches.packets_max();
        self.packets_max.load(Relaxed).min(train)
    }

    /// Packets received together have at most 64 KiB. For each of 32 receive slots, quinn allocates this number times
    /// the maximum packet size. Its own answer is 64, or one if it had no file handle for its probe, which would cut off every train.
    fn max_receive_segments(&self) -> usize {
        (usize::from(u16::MAX) + 1).div_ceil(self.mtu_max)
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gso::PACKETS_MAX;
    use crate::seccomp::fail_calls;

    #[tokio::test]
    async fn a_socket_that_got_the_last_file_handle_sends_and_receives_trains() {
        let last = bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        fail_calls(&[libc::SYS_socket], libc::EMFILE);
        let socket = GsoSocket::new(last, 1_452, Arc::default()).expect("it is open");
        assert_eq!(socket.max_transmit_segments(), PACKETS_MAX);
        assert!(socket.max_receive_segments() * 1_452 >= GSO_BYTES_MAX);
    }

    #[test]
    fn a_port_is_waited_for_but_not_for_ever() {
        let former = UdpSocket::bind("127.0.0.77:0").expect("a free port");
        let listen = former.local_addr().expect("bound");
        let refused = expect_free(listen).expect_err("it is in use");
        assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
        std::thread::spawn(move || {
            std::thread::sleep(4 * BIND_AGAIN);
            drop(former);
        });
        bind(listen).expect("it has become free");
    }

    #[test]
    #[ignore = "needs IPv6; see CONTRIBUTING.md"]
    fn a_socket_on_all_addresses_of_ipv6_is_for_both_families() {
        let only_v6 = |listen: &str| {
            let listen = listen.parse().expect("an address");
            open(listen).and_then(|socket| socket.only_v6())
        };
        assert!(!only_v6("[::]:0").expect("there is IPv6"));
        assert!(only_v6("[::1]:0").expect("there is IPv6"));
    }

    const SEGMENT: usize = 8_952;

    fn train<'a>(to: SocketAddr, contents: &'a [u8], segment: usize) -> Transmit<'a> {
        Transmit {
            destination: to,
            ecn: None,
            contents,
            segment_size: Some(segment),
            src_ip: None,
        }
    }

    fn any_socket() -> Arc<GsoSocket> {
        let socket = GsoSocket::bind(([127, 0, 0, 1], 0).into(), 1_452, Arc::default());
        Arc::new(socket.expect("a free port"))
    }

    /// The same as quinn does, once the runtime knows that the socket has room.
    async fn send(socket: &Arc<GsoSocket>, transmit: &Transmit<'_>) {
        loop {
            let mut poller = Arc::clone(socket).create_io_poller();
            std::future::poll_fn(|context| poller.as_mut().poll_writable(context))
                .await
                .expect("a socket");
            match socket.try_send(transmit) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                sent => return sent.expect("it is sent"),
            }
        }
    }

    #[tokio::test]
    async fn trains_of_small_packets_are_long_whatever_discovery_may_reach() {
        let receiver = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let to = receiver.local_addr().expect("bound");
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        for mtu_max in [1_452, 8_952, 65_000] {
            let socket =
                Arc::new(GsoSocket::bind(listen, mtu_max, Arc::default()).expect("a free port"));
            let contents = [0; 2 * 1_452];
            for _ in 0..1_024 {
                send(&socket, &train(to, &contents, 1_452)).await;
            }
            let segments = socket.max_transmit_segments();
            assert!((44..=45).contains(&segments), "{segments} at {mtu_max}");
            // Everything that the kernel may return at once fits into the buffer that quinn allocates.
            let buffer = socket.max_receive_segments() * usize::from(mtu_max);
            assert!(socket.max_receive_segments() == 1 || buffer >= GSO_BYTES_MAX);
        }
    }

    #[tokio::test]
    async fn an_address_that_the_kernel_refuses_does_not_end_the_trains() {
        let port_zero = SocketAddr::from(([127, 0, 0, 1], 0));
        let socket = any_socket();
        let before = socket.max_transmit_segments();
        send(&socket, &train(port_zero, &[0; 200], 100)).await;
        assert_eq!(socket.max_transmit_segments(), before);
    }

    /// No kernel takes so many packets at once, which it says as it does on a route through IPsec.
    #[tokio::test]
    async fn trains_end_if_one_is_refused_whose_packets_can_leave_alone() {
        let (socket, receiver) = (any_socket(), any_socket());
        let to = receiver.local_addr().expect("bound");
        assert!(socket.max_transmit_segments() > 1);
        send(&socket, &train(to, &[0; 1_000], 1)).await;
        assert_eq!(socket.max_transmit_segments(), 1);
    }

    #[tokio::test]
    async fn no_packet_offers_ecn() {
        let (socket, receiver) = (any_socket(), any_socket());
        let offering = Transmit {
            ecn: Some(quinn::udp::EcnCodepoint::Ect0),
            ..train(receiver.local_addr().expect("bound"), &[0; 100], 100)
        };
        send(&socket, &offering).await;
        let (mut packet, mut arrived) = ([0; 100], [RecvMeta::default()]);
        let buffers = &mut [IoSliceMut::new(&mut packet)];
        let arrival = std::future::poll_fn(|it| receiver.poll_recv(it, buffers, &mut arrived));
        assert_eq!(arrival.await.expect("a packet"), 1);
        assert_eq!(arrived[0].ecn, None);
    }

    #[tokio::test]
    async fn a_train_that_the_kernel_would_refuse_arrives_in_parts() {
        let receiver = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let wait = Some(Duration::from_secs(10));
        receiver.set_read_timeout(wait).expect("a timeout");
        let to = receiver.local_addr().expect("bound");
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        let socket =
            Arc::new(GsoSocket::bind(listen, 65_000, Arc::default()).expect("a free port"));
        // As many packets as quinn combines, the last one shorter than the others.
        let contents: Vec<u8> = (0..9 * SEGMENT + 100).map(|at| at as u8).collect();
        send(&socket, &train(to, &contents, SEGMENT)).await;
        let mut arrived = Vec::new();
        let mut packet = vec![0; 65_536];
        while arrived.len() < contents.len() {
            let length = receiver.recv(&mut packet).expect("every packet arrives");
            arrived.extend_from_slice(&packet[..length]);
        }
        assert_eq!(arrived, contents);
        assert_eq!(socket.max_transmit_segments(), 7, "no more such trains");
    }
}
