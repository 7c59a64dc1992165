//! Clients over TCP, beside those over QUIC: an experiment asks by QUIC how a replica is, whatever its load comes over.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::bail;
use bytes::Bytes;
use synod_engine::ids::ClientId;
use synod_load::stream::{Frames, Stream};
use synod_transport::{ClientShare, InboxShared, Limits, busy};
use tokio::sync::Notify;

/// Clients over QUIC are numbered from 1.
const FIRST: u64 = 1 << 32;

pub struct TcpGateway {
    state: Mutex<State>,
    inbox: Arc<InboxShared>,
    limits: Limits,
}

#[derive(Default)]
struct State {
    clients: HashMap<ClientId, Client>,
    /// Streams to write to at the next flush.
    dirty: Vec<Arc<Stream>>,
    /// New clients hear it as well.
    announcement: Bytes,
    accepted: u64,
    replied_bytes: u64,
}

struct Client {
    stream: Arc<Stream>,
    /// It is to go.
    expelled: Arc<Notify>,
}

impl TcpGateway {
    pub fn new(inbox: Arc<InboxShared>, limits: Limits) -> TcpGateway {
        TcpGateway {
            state: Mutex::default(),
            inbox,
            limits,
        }
    }

    /// Whether a client is one of these.
    pub fn has(client: ClientId) -> bool {
        client.0 >= FIRST
    }

    /// Queues a frame. No reply may be missing, so a client that does not read has to go.
    pub fn reply(&self, client: ClientId, frame: Bytes) {
        let mut state = self.lock();
        state.replied_bytes += frame.len() as u64;
        let State { clients, dirty, .. } = &mut *state;
        if let Some(client) = clients.get(&client) {
            client.send(frame, dirty, self.limits.client_queue_bytes_max);
        }
    }

    pub fn replied_bytes(&self) -> u64 {
        self.lock().replied_bytes
    }

    /// Each client counts as if it were the only one, since there is no limit for all together.
    pub fn has_reply_backlog(&self, client: ClientId) -> bool {
        let state = self.lock();
        let bytes = (state.clients.get(&client)).map_or(0, |client| client.stream.waiting_bytes());
        self.limits.is_reply_backlog(bytes, || Some(bytes))
    }

    pub fn announce(&self, frame: Bytes) {
        let mut state = self.lock();
        let State { clients, dirty, .. } = &mut *state;
        for client in clients.values() {
            client.send(frame.clone(), dirty, self.limits.client_queue_bytes_max);
        }
        state.announcement = frame;
    }

    pub fn expel(&self, client: ClientId) {
        if let Some(client) = self.lock().clients.get(&client) {
            client.expelled.notify_one();
        }
    }

    pub fn flush(&self) {
        let dirty = std::mem::take(&mut self.lock().dirty);
        dirty.iter().for_each(|stream| stream.flush());
    }

    /// Until its connection ends.
    pub async fn serve(&self, stream: Arc<Stream>, frames: Frames) -> anyhow::Result<()> {
        let expelled = Arc::new(Notify::new());
        let id = {
            let mut state = self.lock();
            if state.clients.len() >= self.limits.clients_max {
                bail!("this replica serves as many clients as it may");
            }
            state.accepted += 1;
            let id = ClientId(FIRST + state.accepted);
            stream.push(state.announcement.clone());
            let client = Client {
                stream: Arc::clone(&stream),
                expelled: Arc::clone(&expelled),
            };
            state.clients.insert(id, client);
            id
        };
        stream.flush();
        let ended = tokio::select! {
            error = stream.keep_writing(|| ()) => Err(error.into()),
            ended = self.read(id, &stream, frames) => ended,
            () = expelled.notified() => Err(anyhow::anyhow!("it does not read, or sends what is no message")),
        };
        self.lock().clients.remove(&id);
        self.inbox.push_client_gone(id);
        ended
    }

    async fn read(&self, id: ClientId, stream: &Stream, mut frames: Frames) -> anyhow::Result<()> {
        let mut share = ClientShare::new(id);
        let mut arrived = Vec::new();
        loop {
            frames.many(&mut arrived).await?;
            self.inbox.offer_client(&mut share, &mut arrived);
            // What found no room is refused before it reaches the engine.
            for frame in arrived.drain(..) {
                stream.push(busy(frame, self.limits.busy_retry_us)?);
                stream.flush();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of the gateway panics")
    }
}

impl Client {
    fn send(&self, frame: Bytes, dirty: &mut Vec<Arc<Stream>>, bytes_max: usize) {
        let waiting = self.stream.waiting_bytes();
        if waiting > bytes_max {
            return self.expelled.notify_one();
        }
        self.stream.push(frame);
        if waiting == 0 {
            dirty.push(Arc::clone(&self.stream));
        }
    }
}
