//! TCP between the peers, in plaintext or with mutual TLS 1.3, and for the clients as well.
//!
//! Each replica dials every other one and writes on the connection it dialled, reads on those it accepted. A frame is
//! `length u32 | content`, as over QUIC. Without TLS whoever can reach the port is believed: for comparisons only.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Buf, Bytes};
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_engine::metrics::Report;
use synod_engine::wire::{Frame, Lane};
use synod_load::security::Security;
use synod_load::stream::{self, Frames, Stream};
use synod_load::stream_client::{HELLO_BYTES, hello};
use synod_records::tcp_metrics::{
    TCP_CONNECTS, TCP_DROPPED_FRAMES, TCP_SENT_BYTES, TCP_SENT_FRAMES,
};
use synod_transport::{InboxShared, Limits};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use crate::gateway::TcpGateway;

const REDIAL: Duration = Duration::from_millis(20);
/// A connection that takes longer to be made is given up.
const OPEN_MAX: Duration = Duration::from_secs(5);
/// Connections that are accepted beside those of clients: for peers, and for those that have not ended yet.
const ACCEPTED_SPARE: usize = 64;

/// The links to all peers. Dropping it ends them.
pub struct TcpMesh {
    /// Indexed by replica id. The first link of each carries values, and the last one control frames.
    links: Vec<Vec<Arc<Link>>>,
    dirty: Vec<Arc<Stream>>,
    tasks: Vec<AbortHandle>,
    counters: Arc<Counters>,
    pub clients: Arc<TcpGateway>,
    /// What may wait for one peer.
    bytes_max: usize,
}

#[derive(Clone)]
pub struct TcpConfig {
    pub cluster: ClusterId,
    pub replica: ReplicaId,
    /// The same number as the UDP port.
    pub listen: SocketAddr,
    pub peers: Vec<(ReplicaId, SocketAddr)>,
    pub limits: Limits,
    pub security: Security,
    /// Whether control frames have a connection of their own, so that heartbeats do not wait behind values.
    pub separates_control: bool,
}

#[derive(Default)]
struct Counters {
    sent_frames: AtomicU64,
    sent_bytes: AtomicU64,
    dropped_frames: AtomicU64,
    connects: AtomicU64,
}

/// To one peer, while it is connected.
#[derive(Default)]
struct Link(Mutex<Option<Arc<Stream>>>);

impl Link {
    fn lock(&self) -> MutexGuard<'_, Option<Arc<Stream>>> {
        self.0.lock().expect("no holder of a link panics")
    }
}

impl TcpMesh {
    /// Binds the port and starts the links as tasks of the current runtime.
    pub fn start(config: TcpConfig, inbox: &Arc<InboxShared>) -> anyhow::Result<TcpMesh> {
        let listener = std::net::TcpListener::bind(config.listen)
            .and_then(|listener| {
                listener.set_nonblocking(true)?;
                TcpListener::from_std(listener)
            })
            .map_err(|error| anyhow::anyhow!("cannot listen on TCP {}: {error}", config.listen))?;
        let counters = Arc::new(Counters::default());
        let clients = Arc::new(TcpGateway::new(Arc::clone(inbox), config.limits.clone()));
        let door = Arc::new(Door {
            config: config.clone(),
            inbox: Arc::clone(inbox),
            clients: Arc::clone(&clients),
        });
        let mut tasks = vec![tokio::spawn(door.accept(listener)).abort_handle()];
        let mut links = Vec::new();
        links.resize_with(usize::from(synod_engine::ids::REPLICAS_MAX) + 1, Vec::new);
        for (peer, address) in &config.peers {
            for _ in 0..=usize::from(config.separates_control) {
                let link = Arc::new(Link::default());
                links[usize::from(peer.0)].push(Arc::clone(&link));
                let (config, counters) = (config.clone(), Arc::clone(&counters));
                let inbox = Arc::clone(inbox);
                let dialling = keep_dialling(link, (*peer, *address), config, counters, inbox);
                tasks.push(tokio::spawn(dialling).abort_handle());
            }
        }
        Ok(TcpMesh {
            links,
            dirty: Vec::new(),
            tasks,
            counters,
            clients,
            bytes_max: config.limits.data_queue_bytes_max,
        })
    }

    /// Queues a frame, or drops and counts it.
    pub fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame) {
        let links = &self.links[usize::from(to.0)];
        let link = match lane {
            Lane::Data | Lane::Bulk => links.first(),
            Lane::Control => links.last(),
        };
        let stream = link.expect("frames go to peers").lock().clone();
        let bytes = frame.len();
        let has_room = |stream: &Arc<Stream>| stream.waiting_bytes() + bytes <= self.bytes_max;
        let Some(stream) = stream.filter(has_room) else {
            add(&self.counters.dropped_frames, 1);
            return;
        };
        let is_first = stream.waiting_bytes() == 0;
        stream.push(frame.head);
        stream.push(frame.body);
        if is_first {
            self.dirty.push(stream);
        }
        add(&self.counters.sent_frames, 1);
        add(&self.counters.sent_bytes, bytes as u64);
    }

    /// Writes what was queued, right here as far as the sockets take it: no task has to wake up for it.
    pub fn flush(&mut self) {
        self.flush_peers();
        self.clients.flush();
    }

    /// The same for the peers alone.
    pub fn flush_peers(&mut self) {
        self.dirty.drain(..).for_each(|stream| stream.flush());
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        let counters = &self.counters;
        for (metric, counter) in [
            (TCP_SENT_FRAMES, &counters.sent_frames),
            (TCP_SENT_BYTES, &counters.sent_bytes),
            (TCP_DROPPED_FRAMES, &counters.dropped_frames),
            (TCP_CONNECTS, &counters.connects),
        ] {
            report(metric, counter.load(Ordering::Relaxed));
        }
    }
}

impl Drop for TcpMesh {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

fn add(counter: &AtomicU64, count: u64) {
    counter.fetch_add(count, Ordering::Relaxed);
}

async fn keep_dialling(
    link: Arc<Link>,
    (peer, address): (ReplicaId, SocketAddr),
    config: TcpConfig,
    counters: Arc<Counters>,
    inbox: Arc<InboxShared>,
) {
    let dial = async || -> anyhow::Result<(Arc<Stream>, Frames)> {
        let socket = TcpStream::connect(address).await?;
        let tls = config.security.dialling(config.cluster, peer)?;
        Ok(stream::open(socket, tls, config.limits.frame_bytes_max).await?)
    };
    loop {
        match tokio::time::timeout(OPEN_MAX, dial()).await {
            Ok(Ok((stream, mut frames))) => {
                add(&counters.connects, 1);
                stream.push(hello(config.cluster, Some(config.replica)));
                stream.flush();
                *link.lock() = Some(Arc::clone(&stream));
                // Frames were dropped until now. Synod's engine sends them again at this news, as it does over QUIC.
                inbox.push_link_ready(peer);
                // Peers never write on a connection that they accepted: whatever is read is its end.
                let ended = tokio::select! {
                    error = stream.keep_writing(|| ()) => Err(error),
                    read = frames.exact(1) => read.map(drop),
                };
                *link.lock() = None;
                tracing::debug!("the link to {address} ended: {ended:?}");
            }
            Ok(Err(error)) => tracing::debug!("no link to {address}: {error:#}"),
            Err(_) => tracing::debug!("no link to {address} in time"),
        }
        tokio::time::sleep(REDIAL).await;
    }
}

/// Takes in whoever comes.
struct Door {
    config: TcpConfig,
    inbox: Arc<InboxShared>,
    clients: Arc<TcpGateway>,
}

impl Door {
    async fn accept(self: Arc<Door>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let Ok((socket, address)) = listener.accept().await else {
                // Out of descriptors, for example: others end.
                tokio::time::sleep(REDIAL).await;
                continue;
            };
            while connections.try_join_next().is_some() {}
            if connections.len() >= self.config.limits.clients_max + ACCEPTED_SPARE {
                continue;
            }
            let door = Arc::clone(&self);
            connections.spawn(async move {
                if let Err(error) = door.serve(socket).await {
                    tracing::debug!("the connection from {address} ended: {error:#}");
                }
            });
        }
    }

    async fn serve(&self, socket: TcpStream) -> anyhow::Result<()> {
        let opening = async {
            let tls = self.config.security.accepting()?;
            let frame_bytes_max = self.config.limits.frame_bytes_max;
            let (stream, mut frames) = stream::open(socket, tls, frame_bytes_max).await?;
            let hello = frames.exact(HELLO_BYTES).await?;
            anyhow::Ok((stream, frames, hello))
        };
        let (stream, frames, mut hello) = tokio::time::timeout(OPEN_MAX, opening).await??;
        let (cluster, from) = (hello.get_u128_le(), ReplicaId(hello.get_u8()));
        anyhow::ensure!(cluster == self.config.cluster.0, "another cluster");
        match from {
            ReplicaId(0) => self.clients.serve(stream, frames).await,
            peer => self.read(peer, frames).await,
        }
    }

    async fn read(&self, from: ReplicaId, mut frames: Frames) -> anyhow::Result<()> {
        let mut arrived: Vec<Bytes> = Vec::new();
        loop {
            // Not reading is what holds the peer back.
            self.inbox.room_for(Lane::Data).await;
            frames.many(&mut arrived).await?;
            self.inbox.push_peer(from, Lane::Data, &mut arrived);
        }
    }
}
