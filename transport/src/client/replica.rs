//! What the clients of a process know about one replica.

use std::sync::Arc;
use std::time::Duration;

use synod_engine::ids::{Ballot, ReplicaId, Time};
use synod_engine::wire::client::{ReplicaStatus, ServerMessage};
use tokio::sync::{Notify, oneshot};

use super::refusal::Refusal;
use crate::address::Address;
use crate::driver::streams::OutStream;
use crate::quic::Connection;

/// The number of consecutive refusals for lack of a place after which this is reported as an error.
const CROWDED_LOOKS: u32 = 3;
/// If a full replica asks for a longer wait, a client that is connecting fails at once.
const SECOND_LOOK_WITHIN: Duration = Duration::from_secs(1);

/// The connection to a replica.
#[derive(Default)]
pub struct ReplicaState {
    pub configured: bool,
    /// Where another replica has last said that it is.
    pub named: Option<Address>,
    /// Whether that has ever changed.
    pub has_moved: bool,
    /// The connection, if it can be used, and what is queued for it.
    pub up: Option<(usize, OutStream)>,
    was_up: bool,
    /// A session has waited long for it.
    pub needs_ping: bool,
    /// When bytes of its stream last came, and how many had come by then.
    pub heard_at: Time,
    received_bytes: u64,
    pub status: Vec<oneshot::Sender<ReplicaStatus>>,
    /// Who waits for the answer to an order, such as to hand over.
    pub order: Option<oneshot::Sender<ServerMessage>>,
    /// What it said last about who leads.
    pub announced: Option<(Ballot, Option<ReplicaId>)>,
    /// Why the last connection attempt failed.
    pub failure: Option<String>,
    lasting: bool,
    /// The addresses of the last two attempts that failed.
    failed_at: [Option<Address>; 2],
    /// The number of consecutive attempts refused for lack of a place.
    crowded: u32,
    /// Its port refuses packets, so that its process has probably ended, whatever QUIC still knows of the connection.
    is_doubted: bool,
    /// Its task must try to connect now.
    pub wanted: Arc<Notify>,
    /// It was told so since the last attempt failed, or the last connection ended.
    pub is_wanted: bool,
    pub attempt: Attempt,
}

/// What has come of the attempt to connect that is under way.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Attempt {
    /// Nothing yet, or there is none.
    #[default]
    Open,
    /// Nothing, for so long that its packets are only repeated rarely.
    Silent,
    /// The replica has answered the inquiry that precedes the handshake.
    Answered,
}

impl ReplicaState {
    /// Returns whether there was a connection before.
    pub fn connected(&mut self, connection: usize, out: OutStream) -> bool {
        self.up = Some((connection, out));
        self.is_doubted = false;
        self.failure = None;
        self.lasting = false;
        self.failed_at = [None, None];
        // It may replace a connection that answers no more. Whoever waits asks again.
        self.status.clear();
        self.order = None;
        std::mem::replace(&mut self.was_up, true)
    }

    /// Notes signs of life on its connection, and asks for one if that is needed.
    pub fn watch(&mut self, quic: &mut Connection, now: impl FnOnce() -> Time) {
        if self.received_bytes != quic.received_bytes() {
            (self.received_bytes, self.heard_at) = (quic.received_bytes(), now());
        }
        if std::mem::take(&mut self.needs_ping) {
            quic.ping();
        }
    }

    /// Its port has refused a packet, or another attempt.
    pub fn doubt(&mut self) {
        self.is_doubted = true;
        self.is_wanted = false;
    }

    /// Whether its task waits before it tries again.
    pub fn is_missed(&self) -> bool {
        self.is_doubted || (self.up.is_none() && self.failure.is_some())
    }

    /// Whether a new attempt would reach it sooner than what its task is doing.
    pub fn needs_call(&self) -> bool {
        match self.attempt {
            Attempt::Open => self.is_missed(),
            Attempt::Silent => self.is_missed() || self.up.is_none(),
            Attempt::Answered => false,
        }
    }

    /// Notes whether the packets of the call that is under way are only repeated rarely.
    pub fn note_silence(&mut self, is_silent: bool) {
        self.attempt = match (self.attempt, is_silent) {
            (Attempt::Answered, _) => Attempt::Answered,
            (_, true) => Attempt::Silent,
            (_, false) => Attempt::Open,
        };
    }

    pub fn disconnected(&mut self, reason: String, refused: Refusal) {
        self.up = None;
        self.is_doubted = false;
        self.announced = None;
        self.failure = Some(reason);
        self.is_wanted = false;
        self.lasting = refused == Refusal::Lasting;
        self.crowded = match refused {
            Refusal::Crowded { wait } if wait > SECOND_LOOK_WITHIN => CROWDED_LOOKS,
            Refusal::Crowded { .. } => self.crowded + 1,
            Refusal::None | Refusal::Lasting => 0,
        };
        self.status.clear();
        self.order = None;
    }

    /// The connection was closed because nobody needs it.
    pub fn left(&mut self) {
        self.up = None;
        self.is_doubted = false;
        self.announced = None;
        self.was_up = false;
        self.is_wanted = false;
        self.crowded = 0;
        self.status.clear();
        self.order = None;
    }

    /// Whether waiting for this replica is pointless. If it is full, this takes a second attempt, because a client
    /// that has just disconnected may still be counted.
    pub fn refuses(&self) -> bool {
        self.failure.is_some() && (self.lasting || self.crowded >= CROWDED_LOOKS)
    }

    /// Whether the refusal may be that of another process, because the replica is said to be at an address that was not tried yet.
    pub fn may_be_elsewhere(&self) -> bool {
        self.lasting && self.named.is_some() && !self.failed_at.contains(&self.named)
    }

    /// Whether attempts have failed since the last connection, but only at other addresses.
    pub fn is_untried(&self, address: &Address) -> bool {
        let mut failed_at = self.failed_at.iter().flatten();
        self.failed_at[0].is_some() && failed_at.all(|failed| failed != address)
    }

    pub fn note_failed_at(&mut self, address: &Address) {
        if self.failed_at[0].as_ref() != Some(address) {
            self.failed_at[1] = self.failed_at[0].replace(address.clone());
        }
    }

    /// Whether it has refused, for a reason that lasts until a configuration changes.
    pub fn refuses_for_good(&self) -> bool {
        self.failure.is_some() && self.lasting
    }

    pub fn answer_order(&mut self, answer: ServerMessage) {
        if let Some(waiting) = self.order.take() {
            // The receiver may have given up.
            let _ = waiting.send(answer);
        }
    }

    /// One answer serves all requests that are waiting, because a replica answers repeated requests only once.
    pub fn answer_status(&mut self, status: &ReplicaStatus) {
        for waiting in self.status.drain(..) {
            // The receiver may have given up.
            let _ = waiting.send(status.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_was_reached_and_left_can_be_wanted_again() {
        let mut state = ReplicaState {
            is_wanted: true,
            ..ReplicaState::default()
        };
        state.left();
        assert!(!state.is_wanted);
    }
}
