//! The clients of a replica: receives their requests and queues the replies.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn::Connection;
use synod_engine::ids::{ClientId, Owner};
use synod_engine::wire::DecodeError;

use crate::arrivals::ClientShare;
use crate::busy::refusals;
use crate::close::CloseCode;
use crate::counters::Counters;
use crate::endpoint;
use crate::frame::FrameError;
use crate::handshake::ClientConnection;
use crate::holder::ClientIdentity;
use crate::inbox::InboxShared;
use crate::limits::Limits;
use crate::outqueue::{OutQueue, Pushed};
use crate::rate_limited_log::RateLimitedLog;
use crate::reader::{FrameReadError, FrameReader};
use crate::return_times::ReturnTimes;
use crate::slow_clients;
use crate::total::Total;

pub struct Gateway {
    state: Mutex<State>,
    inbox: Arc<InboxShared>,
    counters: Arc<Counters>,
    limits: Limits,
    log: RateLimitedLog,
    /// The total size of waiting replies.
    queued: Total,
    /// The total size of incomplete requests.
    unfinished: Total,
}

#[derive(Default)]
struct State {
    clients: HashMap<ClientId, Arc<ClientLink>>,
    /// The last announcement, which is also sent to new clients.
    announcement: Option<Bytes>,
    last_id: u64,
    return_times: ReturnTimes,
    /// The total size of the QUIC windows given to clients, in each direction.
    granted_bytes: usize,
}

struct ClientLink {
    /// The client that its certificate identifies.
    identity: ClientIdentity,
    connection: Connection,
    queue: Arc<OutQueue>,
    granted_bytes: usize,
}

impl State {
    /// Discards what is waiting for it, and frees its windows for others.
    fn remove(&mut self, id: ClientId) {
        if let Some(link) = self.clients.remove(&id) {
            link.queue.close();
            self.granted_bytes -= link.granted_bytes;
        }
    }
}

impl Gateway {
    pub fn new(inbox: Arc<InboxShared>, counters: Arc<Counters>, limits: Limits) -> Gateway {
        Gateway {
            state: Mutex::default(),
            inbox,
            counters,
            limits,
            log: RateLimitedLog::default(),
            queued: Total::default(),
            unfinished: Total::default(),
        }
    }

    /// Queues a frame for a client. Returns the queue if this is the first frame since it was last flushed.
    pub fn reply(&self, client: ClientId, frame: &Bytes) -> Option<Arc<OutQueue>> {
        let mut state = self.lock();
        let link = state.clients.get(&client)?;
        match self.push(link, frame) {
            Ok(queue) => {
                self.relieve(&mut state);
                queue
            }
            Err(()) => {
                state.remove(client);
                None
            }
        }
    }

    /// Queues a frame for every client, and keeps it for new ones. Returns the queues to flush.
    pub fn announce(&self, frame: Bytes) -> Vec<Arc<OutQueue>> {
        let mut state = self.lock();
        let (mut queues, mut slow) = (Vec::new(), Vec::new());
        for (id, link) in &state.clients {
            match self.push(link, &frame) {
                Ok(queue) => queues.extend(queue),
                Err(()) => slow.push(*id),
            }
        }
        for id in slow {
            state.remove(id);
        }
        self.relieve(&mut state);
        state.announcement = Some(frame);
        queues
    }

    /// As many clients can be connected.
    pub fn clients_max(&self) -> usize {
        self.limits.clients_max
    }

    /// Whether another client would be refused.
    pub fn is_full(&self) -> bool {
        self.clients() >= self.clients_max()
    }

    /// Disconnects a client that sends invalid messages.
    pub fn expel(&self, client: ClientId) {
        let mut state = self.lock();
        if let Some(link) = state.clients.get(&client) {
            self.violation(&link.connection, "its frames are no messages");
        }
        state.remove(client);
    }

    pub fn clients(&self) -> usize {
        self.lock().clients.len()
    }

    pub fn connections(&self) -> Vec<Connection> {
        let state = self.lock();
        let links = state.clients.values();
        links.map(|link| link.connection.clone()).collect()
    }

    /// Serves a client until its connection ends.
    pub async fn serve(&self, client: ClientConnection, identity: ClientIdentity) {
        let connection = client.connection;
        let owner = identity.name().map(Owner::named);
        let Some((id, link)) = self.register(connection.clone(), identity) else {
            self.counters.gateway_over_limit_clients.add(1);
            let (now, clients_max) = (Instant::now(), self.clients_max());
            let reason = self.lock().return_times.turn_away(now, clients_max);
            return CloseCode::ClientsMax.close(&connection, &reason);
        };
        self.counters.gateway_accepted.add(1);
        if let Some(owner) = owner {
            self.inbox.push_client_named(id, owner);
        }
        let mut send = client.send;
        tokio::select! {
            _ = link.queue.write_to(&mut send, |_| ()) => {}
            () = self.read(ClientShare::new(id), &link, client.receive) => {}
            _ = connection.closed() => {}
        }
        self.lock().remove(id);
        link.queue.close();
        // If the client closes its stream but not its connection, the connection is useless.
        CloseCode::Shutdown.close(&connection, "the client's stream ended");
        self.inbox.push_client_gone(id);
    }

    /// Whether many replies wait for this client.
    pub fn has_reply_backlog(&self, client: ClientId) -> bool {
        let own = || Some(self.lock().clients.get(&client)?.queue.bytes());
        self.limits.is_reply_backlog(self.queued.bytes(), own)
    }

    /// Fails if the client is too slow. No reply may be skipped silently, so the client is disconnected instead.
    fn push(&self, link: &ClientLink, frame: &Bytes) -> Result<Option<Arc<OutQueue>>, ()> {
        match link.queue.push(frame, &Bytes::new()) {
            pushed @ (Pushed::First | Pushed::Queued) => {
                self.counters.client_sent.add(1, frame.len() as u64);
                Ok((pushed == Pushed::First).then(|| Arc::clone(&link.queue)))
            }
            Pushed::Full => {
                self.too_slow(link, "this client", self.limits.client_queue_bytes_max);
                Err(())
            }
            Pushed::Closed => Err(()),
        }
    }

    /// If too much is waiting for all clients together, those with the most waiting replies are disconnected.
    fn relieve(&self, state: &mut State) {
        let (bytes, bytes_max) = (self.queued.bytes(), self.limits.clients_queue_bytes_max);
        if bytes <= bytes_max {
            return;
        }
        let each = state.clients.iter();
        let queues = each.map(|(id, link)| ((*id, Arc::clone(link)), link.queue.bytes()));
        for (id, link) in slow_clients::to_disconnect(queues, bytes, bytes_max) {
            self.too_slow(
                &link,
                "all clients, and most of them for this one",
                bytes_max,
            );
            state.remove(id);
        }
    }

    fn too_slow(&self, link: &ClientLink, whom: &str, bytes_max: usize) {
        let reason = format!(
            "more than {bytes_max} bytes of replies wait for {whom}: it has to read faster"
        );
        self.close_slow(link, &reason);
    }

    /// Disconnects a client that holds memory for too long.
    fn close_slow(&self, link: &ClientLink, reason: &str) {
        self.counters.gateway_slow_clients.add(1);
        self.log.warn(format!(
            "{} at {} is disconnected: {reason}",
            link.identity,
            link.connection.remote_address()
        ));
        CloseCode::SlowClient.close(&link.connection, reason);
    }

    fn register(
        &self,
        connection: Connection,
        identity: ClientIdentity,
    ) -> Option<(ClientId, Arc<ClientLink>)> {
        let mut state = self.lock();
        if state.clients.len() >= self.limits.clients_max {
            return None;
        }
        state.last_id += 1;
        let id = ClientId(state.last_id);
        let bytes_max = self.limits.client_queue_bytes_max;
        let queue = Arc::new(OutQueue::counted(bytes_max, self.queued.clone()));
        if let Some(frame) = &state.announcement {
            queue.push(frame, &Bytes::new());
            queue.flush();
        }
        let granted_bytes = self
            .limits
            .client_window_bytes(state.clients.len(), state.granted_bytes);
        endpoint::open_to_client(&connection, granted_bytes);
        state.granted_bytes += granted_bytes;
        let link = Arc::new(ClientLink {
            identity,
            connection,
            queue,
            granted_bytes,
        });
        state.clients.insert(id, Arc::clone(&link));
        Some((id, link))
    }

    async fn read(&self, mut share: ClientShare, link: &ClientLink, mut reader: FrameReader) {
        let bytes_max = self.limits.clients_unfinished_bytes_max;
        let stall_max = Duration::from_millis(self.limits.request_stall_ms_max);
        reader.share(self.unfinished.clone(), bytes_max, stall_max);
        let mut frames = Vec::new();
        loop {
            let skipped_frame = match reader.many(&mut frames).await {
                Ok(()) => None,
                Err(FrameReadError::Frame(FrameError::Skipped(frame))) => Some(frame),
                Err(FrameReadError::Frame(error @ FrameError::Stalled(_))) => {
                    return self.close_slow(link, &error.to_string());
                }
                Err(FrameReadError::Frame(error)) => {
                    return self.violation(&link.connection, &error.to_string());
                }
                Err(FrameReadError::Finished | FrameReadError::Stream(_)) => return,
            };
            let bytes: usize = frames.iter().map(Bytes::len).sum();
            self.counters
                .client_received
                .add(frames.len() as u64, bytes as u64);
            self.inbox.offer_client(&mut share, &mut frames);
            let retry_us = self.limits.busy_retry_us;
            let turn_us = |bytes| self.lock().return_times.skip(Instant::now(), bytes);
            for refusal in refusals(&mut frames, skipped_frame, retry_us, turn_us) {
                if let Err(reason) = self.refuse(&link.queue, refusal) {
                    return self.violation(&link.connection, &reason);
                }
            }
        }
    }

    /// Refuses a request as busy before it reaches the engine.
    fn refuse(&self, queue: &OutQueue, refusal: Result<Bytes, DecodeError>) -> Result<(), String> {
        self.counters.inbox_refused.add(1);
        let refused = refusal.map_err(|error| error.to_string())?;
        match queue.push(&refused, &Bytes::new()) {
            Pushed::First | Pushed::Queued => queue.flush(),
            Pushed::Full | Pushed::Closed => return Err("refusals are not read".to_owned()),
        }
        self.relieve(&mut self.lock());
        Ok(())
    }

    fn violation(&self, connection: &Connection, reason: &str) {
        // It may just have been disconnected as too slow.
        if connection.close_reason().is_some() {
            return;
        }
        self.counters.protocol_violations.add(1);
        self.log.warn(format!(
            "the client at {} broke the protocol and is disconnected: {reason}",
            connection.remote_address()
        ));
        CloseCode::Violation.close(connection, reason);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of the gateway panics")
    }
}
