//! The sockets of a process for its connections to replicas. There is one for each address family, shared by all replicas,
//! except that a replica that does not answer gets its own.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use quinn_proto::Transmit;
use synod_engine::ids::ReplicaId;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::task::AbortHandle;

use super::ClientConfig;
use super::orders::{Callee, Orders};
use crate::TransportError;
use crate::driver::received::Received;
use crate::driver::socket::DatagramSocket;
use crate::lookup::Family;
use crate::path::check_mtu_max;
use crate::rate_limited_log::RateLimitedLog;
use crate::train_limits::TrainLimits;

/// A port that was taken more recently than this counts as another one, so that hundreds of clients that miss a replica
/// don't take a port each.
const FRESH: Duration = Duration::from_secs(1);

pub struct Sockets {
    /// By number. Those that are no longer used are closed.
    all: Vec<Option<Socket>>,
    v4: Option<usize>,
    v6: Option<usize>,
    /// For replicas that did not answer on the shared ones, with the time since when.
    own: HashMap<ReplicaId, (usize, Instant)>,
    /// The last turn left datagrams in a socket.
    is_unread: bool,
    orders: Arc<Orders>,
    log: RateLimitedLog,
}

struct Socket {
    datagrams: DatagramSocket,
    /// The same socket, as the runtime sees it.
    readiness: Arc<AsyncFd<UdpSocket>>,
    /// The kernel has something to say other than datagrams.
    has_reports: Arc<AtomicBool>,
    watching: AbortHandle,
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.watching.abort();
    }
}

impl Sockets {
    pub fn bind(config: &ClientConfig, orders: &Arc<Orders>) -> Result<Sockets, TransportError> {
        let bind = |v4| bind(v4, orders);
        check_mtu_max(config.mtu_max)?;
        let sockets = config.replicas.iter().map(|(_, address)| address.socket());
        let (mut old, mut new, mut named) = (false, false, false);
        for socket in sockets {
            old |= socket.is_some_and(|socket| socket.is_ipv4());
            new |= socket.is_some_and(|socket| socket.is_ipv6());
            named |= socket.is_none();
        }
        let (v4, v6) = match (old, new) {
            (true, true) => (Some(bind(true)?), Some(bind(false)?)),
            (true, false) if !named => (Some(bind(true)?), None),
            (false, true) if !named => (None, Some(bind(false)?)),
            // A name may resolve to either family. It is not an error if the machine supports only one.
            _ => match (bind(true), bind(false)) {
                (Ok(v4), Ok(v6)) => (Some(v4), Some(v6)),
                (Ok(v4), Err(_)) if !new => (Some(v4), None),
                (Err(_), Ok(v6)) if !old => (None, Some(v6)),
                (Err(error), _) | (_, Err(error)) => return Err(error),
            },
        };
        Ok(Sockets::new(v4, v6, orders))
    }

    fn new(v4: Option<Socket>, v6: Option<Socket>, orders: &Arc<Orders>) -> Sockets {
        let mut sockets = Sockets {
            all: Vec::new(),
            v4: None,
            v6: None,
            own: HashMap::new(),
            is_unread: false,
            orders: Arc::clone(orders),
            log: RateLimitedLog::rare(),
        };
        sockets.v4 = v4.map(|v4| sockets.add(v4));
        sockets.v6 = v6.map(|v6| sockets.add(v6));
        sockets
    }

    /// What these sockets reach, together with one that can be added for a member of the other family.
    pub fn family(&self) -> Family {
        // The answer is kept, so a shortage must not count: `add_family` tries again with each call.
        let may_bind = |v4| UdpSocket::bind(any_port(v4)).err().is_none_or(is_shortage);
        let has = |socket: Option<usize>, v4| socket.is_some() || may_bind(v4);
        match (has(self.v4, true), has(self.v6, false)) {
            (true, true) => Family::Both,
            (true, false) => Family::V4,
            (false, _) => Family::V6,
        }
    }

    pub fn may_fragment(&self) -> bool {
        self.each().any(DatagramSocket::may_fragment)
    }

    /// The limits that suit every socket.
    pub fn train_limits(&self) -> TrainLimits {
        let mut limits = TrainLimits::new(usize::MAX);
        for socket in self.each() {
            limits.restrict_to(socket.train_limits());
        }
        limits
    }

    /// The socket from which to call. `uses` tells whether a connection still needs one.
    pub fn of(&mut self, to: &Callee, uses: impl Fn(usize) -> bool) -> usize {
        let own = self.own.get(&to.replica).copied();
        let is_fresh = own.is_some_and(|(_, since)| since.elapsed() < FRESH);
        if to.from_other_port && !is_fresh {
            self.close_unused(uses);
            // If no other port is available, the old one may still work.
            if let Ok(socket) = bind(to.address.is_ipv4(), &self.orders) {
                let socket = self.add(socket);
                self.own.insert(to.replica, (socket, Instant::now()));
                return socket;
            }
        }
        self.add_family(to.address.is_ipv4());
        let fits = |socket: &usize| {
            let local = self.all[*socket]
                .as_ref()
                .map(|each| each.datagrams.local_addr());
            matches!(local, Some(Ok(from)) if from.is_ipv4() == to.address.is_ipv4())
        };
        let own = own.map(|(socket, _)| socket).filter(fits);
        let shared = match to.address.is_ipv4() {
            true => self.v4.or(self.v6),
            false => self.v6.or(self.v4),
        };
        own.or(shared).expect("there is always a socket")
    }

    /// A member that was added may be the first of its family. If no socket can be had, the call fails and is repeated.
    fn add_family(&mut self, v4: bool) {
        if [self.v6, self.v4][usize::from(v4)].is_some() {
            return;
        }
        match bind(v4, &self.orders).map(|socket| self.add(socket)) {
            Ok(socket) if v4 => self.v4 = Some(socket),
            Ok(socket) => self.v6 = Some(socket),
            Err(error) => self.log.warn(error.to_string()),
        }
    }

    /// Closes the sockets that nobody would use again.
    fn close_unused(&mut self, uses: impl Fn(usize) -> bool) {
        for at in 0..self.all.len() {
            let is_current = self.own.values().any(|(socket, _)| *socket == at);
            let is_shared = [self.v4, self.v6].contains(&Some(at));
            if !is_current && !is_shared && !uses(at) {
                self.all[at] = None;
            }
        }
    }

    fn add(&mut self, socket: Socket) -> usize {
        let free = self.all.iter().position(Option::is_none);
        let at = free.unwrap_or(self.all.len());
        if at == self.all.len() {
            self.all.push(None);
        }
        self.all[at] = Some(socket);
        at
    }

    fn each(&self) -> impl Iterator<Item = &DatagramSocket> {
        self.all.iter().flatten().map(|socket| &socket.datagrams)
    }

    /// Passes what has arrived to `take`, with the number of its socket, until that of each exceeds `bytes_max`.
    pub fn receive(&mut self, bytes_max: usize, mut take: impl FnMut(usize, Received)) {
        self.is_unread = false;
        for (at, socket) in self.all.iter_mut().enumerate() {
            let Some(Socket {
                datagrams,
                readiness,
                ..
            }) = socket
            else {
                continue;
            };
            let received = readiness.try_io(Interest::READABLE, |_| {
                let more = datagrams.receive(bytes_max, |received| take(at, received));
                // The task has to go on, or commands would not even time out. If the error lasts, the next call takes another socket.
                let more = more.unwrap_or_else(|error| {
                    self.log
                        .warn(format!("this client cannot receive: {error}"));
                    false
                });
                // What comes from now on makes the socket readable again.
                more.then_some(()).ok_or(io::ErrorKind::WouldBlock.into())
            });
            self.is_unread |= received.is_ok();
        }
    }

    /// Whether [`Sockets::receive`] has left something.
    pub fn is_unread(&self) -> bool {
        self.is_unread
    }

    /// The addresses whose ports have refused a datagram. Anyone can forge that.
    pub fn take_refusals(&mut self) -> Vec<SocketAddr> {
        let mut refused = Vec::new();
        for socket in self.all.iter_mut().flatten() {
            if socket.has_reports.swap(false, Ordering::AcqRel) {
                socket.datagrams.note_report();
            }
            refused.extend(socket.datagrams.take_refusals());
        }
        refused.sort_unstable();
        refused.dedup();
        refused
    }

    /// Waits until something has arrived, or a full socket is half empty.
    pub async fn ready(&mut self) {
        let full = self.each().find(|socket| socket.is_blocked());
        // If it can't be watched, the timer of the caller ends the wait.
        let full = full.and_then(|socket| watched(socket, Interest::WRITABLE).ok());
        std::future::poll_fn(move |context| {
            let room = full.as_ref().map(|full| full.poll_write_ready(context));
            let mut ready = room.map_or(Poll::Pending, |room| room.map(drop));
            for socket in self.all.iter_mut().flatten() {
                if socket.readiness.poll_read_ready(context).is_ready() {
                    ready = Poll::Ready(());
                }
            }
            ready
        })
        .await;
    }

    /// An empty buffer for the next datagrams. Each one comes back to the socket that has sent it.
    pub fn buffer(&mut self) -> Vec<u8> {
        let sockets = self.all.iter_mut().flatten();
        let mut buffers = sockets.map(|socket| socket.datagrams.buffer());
        buffers.find(|it| it.capacity() > 0).unwrap_or_default()
    }

    pub fn recycle(&mut self, buffer: Vec<u8>) {
        let first = self.all.iter_mut().flatten().next();
        let first = first.expect("there is always a socket");
        first.datagrams.recycle(buffer);
    }

    /// Sends datagrams from this socket, at the latest with the next [`Sockets::flush`].
    pub fn post(&mut self, socket: usize, transmit: Transmit, contents: Vec<u8>) {
        if let Some(socket) = &mut self.all[socket] {
            let packets_max = socket.datagrams.train_limits().to(transmit.destination);
            socket.datagrams.post(transmit, contents, packets_max);
        }
    }

    /// Sends everything that was posted, as far as there is room.
    pub fn flush(&mut self) {
        for socket in self.all.iter_mut().flatten() {
            socket.datagrams.flush();
        }
    }

    /// Whether something waits for room.
    pub fn is_blocked(&self) -> bool {
        self.each().any(DatagramSocket::is_blocked)
    }
}

/// Whether handles, memory or ports are lacking for now.
fn is_shortage(error: io::Error) -> bool {
    use libc::{EADDRINUSE, EMFILE, ENFILE, ENOBUFS, ENOMEM};
    matches!(
        error.raw_os_error(),
        Some(EMFILE | ENFILE | ENOMEM | ENOBUFS | EADDRINUSE)
    )
}

fn any_port(v4: bool) -> SocketAddr {
    match v4 {
        true => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        false => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    }
}

/// Binds any free port.
fn bind(v4: bool, orders: &Arc<Orders>) -> Result<Socket, TransportError> {
    let address = any_port(v4);
    let refused = |source| TransportError::Bind { address, source };
    let datagrams = DatagramSocket::bind(address, true, Arc::default()).map_err(refused)?;
    // A socket of the runtime would also be watched for room, and the kernel tells of that after every datagram.
    let readiness = watched(&datagrams, Interest::READABLE | Interest::ERROR);
    let readiness = Arc::new(readiness.map_err(refused)?);
    let has_reports = Arc::new(AtomicBool::new(false));
    let watching = watch(
        Arc::clone(&readiness),
        Arc::clone(&has_reports),
        Arc::clone(orders),
    );
    Ok(Socket {
        datagrams,
        readiness,
        has_reports,
        watching: tokio::spawn(watching).abort_handle(),
    })
}

#[allow(
    deprecated,
    reason = "the replacement is `unsafe`, and a socket never gives up its descriptor"
)]
fn watched(socket: &DatagramSocket, interest: Interest) -> io::Result<AsyncFd<UdpSocket>> {
    AsyncFd::with_interest(socket.try_clone()?, interest)
}

/// Wakes the driving task when the kernel reports something. That is rare, so it has a task of its own.
async fn watch(socket: Arc<AsyncFd<UdpSocket>>, has_reports: Arc<AtomicBool>, orders: Arc<Orders>) {
    while socket.ready(Interest::ERROR).await.is_ok() {
        // What is reported from now on is noticed again.
        let none: io::Result<()> = Err(io::ErrorKind::WouldBlock.into());
        let _ = socket.try_io(Interest::ERROR, |_| none);
        has_reports.store(true, Ordering::Release);
        orders.news.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seccomp::fail_calls;

    #[tokio::test]
    async fn room_in_a_full_socket_ends_the_wait() {
        let orders = Arc::default();
        let socket = bind(true, &orders).expect("a free port");
        let mut sockets = Sockets::new(Some(socket), None, &orders);
        // The loopback interface never holds anything back.
        fail_calls(&[libc::SYS_sendmsg, libc::SYS_sendmmsg], libc::EAGAIN);
        let transmit = Transmit {
            destination: (Ipv4Addr::LOCALHOST, 9).into(),
            ecn: None,
            size: 1,
            segment_size: None,
            src_ip: None,
        };
        sockets.post(0, transmit, vec![0]);
        sockets.flush();
        assert!(sockets.is_blocked());
        let wait = tokio::time::timeout(Duration::from_secs(10), sockets.ready());
        wait.await.expect("nothing else could end it");
    }

    #[tokio::test]
    async fn a_buffer_is_used_again_whichever_socket_has_sent_it() {
        let orders = Arc::default();
        let [first, second] = [(); 2].map(|()| bind(true, &orders).ok());
        let mut sockets = Sockets::new(first, second, &orders);
        let replica = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        for socket in 0..2 {
            let transmit = Transmit {
                destination: replica.local_addr().expect("bound"),
                ecn: None,
                size: 1_000,
                segment_size: None,
                src_ip: None,
            };
            sockets.post(socket, transmit, vec![0; 1_000]);
            sockets.flush();
            assert_eq!(sockets.buffer().capacity(), 1_000, "socket {socket}");
        }
    }

    #[tokio::test]
    async fn trains_end_only_for_the_host_for_which_the_kernel_has_refused_one() {
        let orders = Arc::default();
        let socket = bind(true, &orders).expect("a free port");
        let mut sockets = Sockets::new(Some(socket), None, &orders);
        let replica = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        // No kernel takes so many packets at once.
        let transmit = Transmit {
            destination: replica.local_addr().expect("bound"),
            ecn: None,
            size: 1_000,
            segment_size: Some(1),
            src_ip: None,
        };
        let hosts = [transmit.destination, ([127, 0, 0, 2], 7_000).into()];
        let get_trains = |sockets: &Sockets| hosts.map(|host| sockets.train_limits().to(host) > 1);
        assert_eq!(get_trains(&sockets), [true, true]);
        sockets.post(0, transmit, vec![0; 1_000]);
        sockets.flush();
        assert_eq!(get_trains(&sockets), [false, true]);
    }

    #[tokio::test]
    async fn a_lack_of_file_handles_is_not_taken_for_a_lack_of_an_address_family() {
        let orders = Arc::default();
        let sockets = Sockets::new(bind(true, &orders).ok(), None, &orders);
        // The latest filter has the last word.
        for (error, family) in [
            (libc::EMFILE, Family::Both),
            (libc::EAFNOSUPPORT, Family::V4),
        ] {
            fail_calls(&[libc::SYS_socket], error);
            assert_eq!(sockets.family(), family);
        }
    }
}
