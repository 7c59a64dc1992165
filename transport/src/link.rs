//! The link to one peer, with three lanes in each direction. It continues to exist when the connection is replaced.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quinn::{Connection, ConnectionStats, SendStream};
use synod_engine::ids::{REPLICAS_MAX, ReplicaId};
use synod_engine::wire::{Frame, Lane};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::close::{self, CloseCode};
use crate::counters::{Counters, lane_index};
use crate::handshake::{PeerConnection, read_lane};
use crate::inbox::InboxShared;
use crate::limits::Limits;
use crate::link_history::LinkHistory;
use crate::outqueue::{OutQueue, Pushed};
use crate::rate_limited_log::RateLimitedLog;
use crate::reader::{FrameReadError, FrameReader};
use crate::terms::Terms;
use crate::version::{Role, Version};
use crate::{TransportConfig, TransportError};

/// The link to a peer, which lasts as long as the process.
pub struct Link {
    peer: ReplicaId,
    current: Mutex<Current>,
    inbox: Arc<InboxShared>,
    counters: Arc<Counters>,
    limits: Limits,
    /// The limits in this replica's configuration.
    terms: Terms,
    log: RateLimitedLog,
    /// From where the peer has last invited a call.
    pub invitation: watch::Sender<Option<SocketAddr>>,
}

struct Current {
    up: Option<Arc<LinkConnection>>,
    history: LinkHistory,
}

/// The state of a connected link. The queues end with the connection, so that no frames are carried over to the next
/// one.
struct LinkConnection {
    connection: Connection,
    lanes: [Arc<OutQueue>; 3],
    /// The peer knows messages of kinds up to this.
    kind_max: u8,
    has_other_limits: bool,
}

impl Link {
    pub fn new(
        peer: ReplicaId,
        inbox: Arc<InboxShared>,
        counters: Arc<Counters>,
        limits: Limits,
        terms: Terms,
    ) -> Link {
        let current = Current {
            up: None,
            history: LinkHistory::new(peer, Arc::clone(&counters)),
        };
        Link {
            peer,
            current: Mutex::new(current),
            inbox,
            counters,
            limits,
            terms,
            log: RateLimitedLog::default(),
            invitation: watch::Sender::default(),
        }
    }

    pub fn log(&self) -> &RateLimitedLog {
        &self.log
    }

    /// Queues a frame, or drops and counts it. Returns the queue if this is the first frame since it was last flushed.
    pub fn send(&self, lane: Lane, frame: &Frame) -> Option<Arc<OutQueue>> {
        let current = self.current.lock().expect("no holder of a link panics");
        let Some(up) = current.up.as_ref() else {
            self.counters.link_dropped_frames.add(1);
            return None;
        };
        if frame.kind() > up.kind_max {
            self.counters.link_dropped_frames.add(1);
            return None;
        }
        let at = lane_index(lane);
        let pushed = up.lanes[at].push(&frame.head, &frame.body);
        match pushed {
            Pushed::First | Pushed::Queued => self.counters.sent[at].add(1, frame.len() as u64),
            Pushed::Full => {
                self.counters.link_full_frames.add(1);
                self.counters.link_dropped_frames.add(1);
            }
            Pushed::Closed => self.counters.link_dropped_frames.add(1),
        }
        (pushed == Pushed::First).then(|| Arc::clone(&up.lanes[at]))
    }

    /// Of the Data lane. quinn does not tell how much it holds besides, which is at most the window of a stream.
    pub fn unsent_bytes(&self) -> usize {
        let current = self.current.lock().expect("no holder of a link panics");
        let up = current.up.as_ref();
        up.map_or(0, |up| up.lanes[lane_index(Lane::Data)].bytes())
    }

    /// Whether the peer is connected.
    pub fn is_up(&self) -> bool {
        self.current
            .lock()
            .expect("no holder of a link panics")
            .up
            .is_some()
    }

    /// Whether the peer is connected and has different limits in its configuration.
    pub fn has_other_limits(&self) -> bool {
        let current = self.current.lock().expect("no holder of a link panics");
        current.up.as_ref().is_some_and(|up| up.has_other_limits)
    }

    /// The current connection.
    pub fn connection(&self) -> Option<Connection> {
        let current = self.current.lock().expect("no holder of a link panics");
        Some(current.up.as_ref()?.connection.clone())
    }

    /// QUIC's statistics for the current connection.
    pub fn stats(&self) -> Option<ConnectionStats> {
        let current = self.current.lock().expect("no holder of a link panics");
        Some(current.up.as_ref()?.connection.stats())
    }

    /// Uses `peer`'s connection until it breaks. Any earlier connection is closed, because the peer would not have
    /// established a new one if the old one still worked.
    pub async fn run(self: &Arc<Link>, peer: PeerConnection) {
        assert_eq!(
            peer.peer, self.peer,
            "a connection reached the link of another peer"
        );
        let connection = peer.connection;
        let up = self.attach(connection.clone(), &peer.terms);
        self.inbox.push_link_ready(self.peer);
        let mut tasks = JoinSet::new();
        for ((lane, stream), queue) in Lane::ALL.into_iter().zip(peer.lanes).zip(&up.lanes) {
            let (link, queue) = (Arc::clone(self), Arc::clone(queue));
            let writing = connection.clone();
            tasks.spawn(async move { link.write((lane, stream), &queue, &writing).await });
        }
        let link = Arc::clone(self);
        let control = peer.control;
        let reading = connection.clone();
        tasks.spawn(async move { link.read(Lane::Control, control, &reading).await });
        let link = Arc::clone(self);
        let accepting = connection.clone();
        tasks.spawn(async move { link.read_others(&accepting).await });

        let reason = connection.closed().await;
        tasks.shutdown().await;
        let was_current = self.detach(&up);
        if was_current && close::is_farewell(&reason) {
            self.inbox.push_peer_gone(self.peer);
        }
        let current = self.current.lock().expect("no holder of a link panics");
        current.history.broke(&reason, &self.log);
    }

    fn attach(&self, connection: Connection, theirs: &Terms) -> Arc<LinkConnection> {
        let differences = self.terms.differences(theirs);
        let lanes =
            Lane::ALL.map(|lane| Arc::new(OutQueue::new(self.limits.lane_queue_bytes_max(lane))));
        let agreed = Version::agreed(connection.handshake_data());
        let (_, version) = agreed.expect("the handshake is over");
        let up = Arc::new(LinkConnection {
            connection,
            kind_max: version.kind_max(Role::Peer),
            lanes,
            has_other_limits: differences.is_some(),
        });
        let mut current = self.current.lock().expect("no holder of a link panics");
        let before = current.up.replace(Arc::clone(&up));
        let address = |up: &LinkConnection| up.connection.remote_address();
        current.history.connected(
            address(&up),
            before.as_deref().map(address),
            differences,
            &self.log,
        );
        if let Some(before) = before {
            CloseCode::Replaced.close(&before.connection, "replaced by a newer connection");
        }
        up
    }

    /// Returns whether this was the current connection.
    fn detach(&self, up: &Arc<LinkConnection>) -> bool {
        let mut current = self.current.lock().expect("no holder of a link panics");
        let was_current = current.up.as_ref().is_some_and(|now| Arc::ptr_eq(now, up));
        if was_current {
            current.up = None;
        }
        let lost: u64 = up.lanes.iter().map(|queue| queue.close()).sum();
        self.counters.link_dropped_frames.add(lost);
        was_current
    }

    async fn write(
        &self,
        (lane, mut stream): (Lane, SendStream),
        queue: &OutQueue,
        connection: &Connection,
    ) {
        let written = |rest| {
            if lane == Lane::Data && rest == 0 && queue.take_dropped() {
                self.inbox.push_link_ready(self.peer);
            }
        };
        let error = queue.write_to(&mut stream, written).await;
        self.violation(connection, &error.to_string());
    }

    /// Data and Bulk may be opened in either order, but only once each.
    async fn read_others(self: &Arc<Link>, connection: &Connection) {
        let mut readers = JoinSet::new();
        let mut missing = vec![Lane::Data, Lane::Bulk];
        while !missing.is_empty() {
            let Ok(stream) = connection.accept_uni().await else {
                return;
            };
            let opened = read_lane(stream, self.limits.frame_bytes_max).await;
            let Ok((lane, reader)) = opened else {
                return self.violation(connection, "a stream names no lane");
            };
            let Some(at) = missing.iter().position(|waiting| *waiting == lane) else {
                return self.violation(connection, "a lane was opened twice");
            };
            missing.swap_remove(at);
            let (link, connection) = (Arc::clone(self), connection.clone());
            readers.spawn(async move { link.read(lane, reader, &connection).await });
        }
        while readers.join_next().await.is_some() {}
    }

    async fn read(&self, lane: Lane, mut reader: FrameReader, connection: &Connection) {
        let traffic = &self.counters.received[lane_index(lane)];
        let mut frames = Vec::new();
        loop {
            // Pausing the reader slows the peer down, because its stream runs out of credit. Control has a separate
            // limit, so heartbeats pass while data is paused.
            self.inbox.room_for(lane).await;
            match reader.many(&mut frames).await {
                Ok(()) => {}
                Err(FrameReadError::Frame(error)) => {
                    return self.violation(connection, &error.to_string());
                }
                Err(FrameReadError::Finished) => {
                    return self.violation(connection, "the peer ended a lane");
                }
                Err(FrameReadError::Stream(error)) => {
                    return self.violation(connection, &error.to_string());
                }
            }
            let bytes: usize = frames.iter().map(Bytes::len).sum();
            traffic.add(frames.len() as u64, bytes as u64);
            self.inbox.push_peer(self.peer, lane, &mut frames);
        }
    }

    fn violation(&self, connection: &Connection, reason: &str) {
        // A lane that ends because the connection was closed is not an error.
        if connection.close_reason().is_some() {
            return;
        }
        self.counters.protocol_violations.add(1);
        self.log.warn(format!(
            "replica {} broke the protocol, its connection is closed: {reason}",
            self.peer.0
        ));
        CloseCode::Violation.close(connection, reason);
    }
}

/// A link for each replica that may become a peer, indexed by its id.
pub fn links(
    config: &TransportConfig,
    inbox: &Arc<InboxShared>,
    counters: &Arc<Counters>,
) -> Result<Vec<Option<Arc<Link>>>, TransportError> {
    let mut links: Vec<Option<Arc<Link>>> = vec![None; usize::from(REPLICAS_MAX) + 1];
    let in_range = |replica: ReplicaId| (1..=REPLICAS_MAX).contains(&replica.0);
    if !in_range(config.replica) {
        return Err(TransportError::ReplicaIds(config.replica));
    }
    for (peer, _) in config.others() {
        let at = usize::from(peer.0);
        if !in_range(peer) || peer == config.replica || links[at].is_some() {
            return Err(TransportError::ReplicaIds(peer));
        }
        let link = Link::new(
            peer,
            Arc::clone(inbox),
            Arc::clone(counters),
            config.limits.clone(),
            config.terms,
        );
        links[at] = Some(Arc::new(link));
    }
    Ok(links)
}
