//! The network as seen by a replica. It keeps everything sent during a turn for the simulation.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;

use synod_engine::ids::{ClientId, ReplicaId};
use synod_engine::metrics::Report;
use synod_engine::random::SplitMix64;
use synod_engine::seams::{Network, RoundTrip};
use synod_engine::wire::{FRAME_PREFIX_BYTES, Frame, Lane};

use crate::links::Paths;

/// Clones share the contents.
#[derive(Clone, Default)]
pub struct Outbox {
    sent: Rc<RefCell<Sent>>,
    pub paths: Rc<Cell<Paths>>,
    turns: u64,
    /// For how many turns at a time a client seems to have a backlog of replies, which is so in a quarter of them. Real ones are too short.
    backlog_turns: Option<u64>,
}

#[derive(Default)]
pub struct Sent {
    /// Without their length prefix.
    pub frames: Vec<(ReplicaId, Lane, Bytes)>,
    pub replies: Vec<(ClientId, Bytes)>,
    /// Clients to be disconnected.
    pub expelled: Vec<ClientId>,
    pub announced: Option<Bytes>,
    /// The last frame in one piece, so that a broadcast is joined only once.
    joined: Option<(Frame, Bytes)>,
}

impl Outbox {
    /// Clients have backlogs in a third of the seeds.
    pub fn new(seed: u64) -> Outbox {
        let drawn = SplitMix64::new(!seed).below(9) as usize;
        Outbox {
            backlog_turns: [2, 20, 100].get(drawn).copied(),
            ..Outbox::default()
        }
    }

    /// Moves everything sent to `taken`, which must be empty.
    pub fn take(&self, taken: &mut Sent) {
        std::mem::swap(&mut *self.sent.borrow_mut(), taken);
    }
}

impl Sent {
    fn join(&mut self, frame: Frame) -> Bytes {
        if let Some((last, joined)) = &self.joined
            && last.head.as_ptr() == frame.head.as_ptr()
        {
            return joined.clone();
        }
        let joined = frame.payload();
        self.joined = Some((frame, joined.clone()));
        joined
    }

    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
            && self.replies.is_empty()
            && self.expelled.is_empty()
            && self.announced.is_none()
    }
}

impl Network for Outbox {
    fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame) {
        let mut sent = self.sent.borrow_mut();
        let joined = sent.join(frame);
        sent.frames.push((to, lane, joined));
    }

    fn reply(&mut self, client: ClientId, frame: Bytes) {
        let frame = frame.slice(FRAME_PREFIX_BYTES..);
        self.sent.borrow_mut().replies.push((client, frame));
    }

    fn expel(&mut self, client: ClientId) {
        self.sent.borrow_mut().expelled.push(client);
    }

    fn announce(&mut self, frame: Bytes) {
        self.sent.borrow_mut().announced = Some(frame.slice(FRAME_PREFIX_BYTES..));
    }

    fn has_reply_backlog(&self, client: ClientId) -> bool {
        self.backlog_turns
            .is_some_and(|turns| self.turns / turns % 4 == client.0 % 4)
    }

    fn unsent_bytes(&self, peer: ReplicaId) -> usize {
        self.paths.get().unsent_bytes[usize::from(peer.0)]
    }

    fn round_trip(&self, peer: ReplicaId) -> Option<RoundTrip> {
        self.paths.get().round_trips[usize::from(peer.0)]
    }

    fn flush(&mut self) {
        self.turns += 1;
    }

    fn report_metrics(&self, _report: &mut Report<'_>) {}
}
