//! Passes received frames from the tasks that read them to the engine's loop.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use synod_engine::ids::{ClientId, Owner, ReplicaId};
use synod_engine::seams::Arrival;
use synod_engine::wire::Lane;
use tokio::sync::Notify;

use crate::arrivals::{Arrivals, ClientShare};
use crate::counters::Counters;
use crate::limits::Limits;

/// The receiving end, which the engine empties once per turn.
pub struct Inbox {
    shared: Arc<InboxShared>,
}

/// The sending end, used by all readers.
pub struct InboxShared {
    state: Mutex<State>,
    /// Notifies the engine that something has arrived.
    news: Notify,
    /// Notifies readers that the inbox was emptied.
    room: Notify,
}

struct State {
    arrivals: Arrivals,
    /// Readers are waiting for room and must be woken when the inbox is emptied.
    waiting: bool,
    /// Why nothing more will arrive.
    failure: Option<String>,
}

impl Inbox {
    pub(crate) fn new(limits: Limits, counters: Arc<Counters>) -> Inbox {
        let state = State {
            arrivals: Arrivals::new(limits, counters),
            waiting: false,
            failure: None,
        };
        Inbox {
            shared: Arc::new(InboxShared {
                state: Mutex::new(state),
                news: Notify::new(),
                room: Notify::new(),
            }),
        }
    }

    /// The sending end.
    pub fn shared(&self) -> Arc<InboxShared> {
        Arc::clone(&self.shared)
    }

    /// Appends everything that has arrived to `arrivals`, control frames first. Frames of one lane or one client stay
    /// in order.
    pub fn drain(&mut self, arrivals: &mut Vec<Arrival>) {
        let waiting = {
            let mut state = self.shared.lock();
            state.arrivals.drain(arrivals);
            std::mem::take(&mut state.waiting)
        };
        if waiting {
            self.shared.room.notify_waiters();
        }
    }

    /// If the socket has failed, the reason why nothing will ever arrive again. The process is useless then.
    pub fn failure(&self) -> Option<String> {
        self.shared.lock().failure.clone()
    }

    /// Whether nothing has arrived since the inbox was last emptied.
    pub fn is_empty(&self) -> bool {
        self.shared.lock().is_empty()
    }

    /// Waits until something has arrived since the inbox was last emptied. May return too early once.
    pub async fn notified(&self) {
        if self.shared.lock().is_empty() {
            self.shared.news.notified().await;
        }
    }
}

impl InboxShared {
    /// Adds frames from one lane. The limit may be exceeded by one batch, because a reader looks for room before it
    /// reads.
    pub fn push_peer(&self, from: ReplicaId, lane: Lane, frames: &mut Vec<Bytes>) {
        self.lock().arrivals.push_peer(from, lane, frames);
        self.news.notify_one();
    }

    /// Adds frames from one client, and leaves those in `frames` that have to be refused.
    pub fn offer_client(&self, share: &mut ClientShare, frames: &mut Vec<Bytes>) {
        self.lock().arrivals.offer_client(share, frames);
        self.news.notify_one();
    }

    /// Adds a peer whose process has said that it ends.
    pub fn push_peer_gone(&self, peer: ReplicaId) {
        self.lock().arrivals.push_peer_gone(peer);
        self.news.notify_one();
    }

    /// Adds a link that takes frames again.
    pub fn push_link_ready(&self, peer: ReplicaId) {
        self.lock().arrivals.push_link_ready(peer);
        self.news.notify_one();
    }

    /// Adds the owner of a client, which precedes its first frame.
    pub fn push_client_named(&self, client: ClientId, owner: Owner) {
        self.lock().arrivals.push_client_named(client, owner);
        self.news.notify_one();
    }

    /// Adds the end of a client.
    pub fn push_client_gone(&self, client: ClientId) {
        self.lock().arrivals.push_client_gone(client);
        self.news.notify_one();
    }

    /// Reports to the event loop that the transport has failed.
    pub fn fail(&self, why: &str) {
        self.lock().failure = Some(why.to_owned());
        self.news.notify_one();
    }

    /// Waits until there is room for frames from this lane.
    pub async fn room_for(&self, lane: Lane) {
        let mut waited = false;
        loop {
            let room = self.room.notified();
            {
                let mut state = self.lock();
                if state.arrivals.has_room(lane) {
                    return;
                }
                state.waiting = true;
                if !waited {
                    waited = true;
                    state.arrivals.note_wait(lane);
                }
            }
            // `room` was created before the check, and notify_waiters wakes it even if it has not been polled, so that
            // emptying the inbox in between is not missed.
            room.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of the inbox panics")
    }
}

impl State {
    fn is_empty(&self) -> bool {
        self.arrivals.is_empty() && self.failure.is_none()
    }
}
