//! What a new leader does for clients while an earlier one may have a lease: it answers queries that do not depend on what it has
//! recovered, and keeps everything else until it can take it in ([`crate::paxos::lease`]).

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;

use super::Driver;
use crate::ids::{Ballot, ClientId, CommandNumber, SessionId, Time};
use crate::queries::OpenParts;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::wire::client::{ClientMessage, REQUEST_HEADER_BYTES, Request};

#[derive(Debug, Default)]
pub(super) struct Elected {
    /// Messages that need a leader that knows all sessions, in order.
    kept: VecDeque<(ClientId, ClientMessage)>,
    /// Their size. Nothing else has been taken in meanwhile, so the limit is that of the intake.
    kept_bytes: usize,
    /// The senders that are still connected. Thousands may leave in one turn, so the messages of the others stay until
    /// all are taken.
    senders: HashSet<ClientId>,
    /// Of the leader with this ballot.
    open_parts: Option<(Ballot, OpenParts)>,
}

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Handles a message, or keeps it for later.
    pub(super) fn take_or_keep(&mut self, now: Time, client: ClientId, message: ClientMessage) {
        if !self.replica.awaits_leases() && self.elected.kept.is_empty() {
            return self.take_message(now, client, message);
        }
        let Some((session, expected)) = concerned(&message) else {
            return self.take_message(now, client, message);
        };
        let bytes = size_of(&message);
        if self.elected.kept_bytes + bytes > self.replica.config().limits.intake_bytes_max {
            // Without this wish, the client only waits for its reply.
            if !matches!(message, ClientMessage::AskHeld { .. }) {
                self.refuse_busy(client, session, expected);
            }
            return;
        }
        let message = match message {
            ClientMessage::Request(request) => ClientMessage::Request(Request {
                // They would keep the whole buffer in which they came.
                commands: Bytes::copy_from_slice(&request.commands),
                ..request
            }),
            other => other,
        };
        self.elected.kept_bytes += bytes;
        self.elected.senders.insert(client);
        self.elected.kept.push_back((client, message));
    }

    /// Whether this replica leads for good now, or does not lead any more, and what it has kept can be handled.
    pub(super) fn can_take_kept(&self) -> bool {
        !self.elected.kept.is_empty() && (self.serves() || !self.replica.leads())
    }

    pub(super) fn take_kept(&mut self, now: Time) {
        if self.can_take_kept() {
            self.elected.kept_bytes = 0;
            let senders = std::mem::take(&mut self.elected.senders);
            for (client, message) in std::mem::take(&mut self.elected.kept) {
                if senders.contains(&client) {
                    self.take_message(now, client, message);
                }
            }
        }
    }

    pub(super) fn forget_kept(&mut self, client: ClientId) {
        self.elected.senders.remove(&client);
    }

    #[inline(never)]
    pub(super) fn answer_early(&mut self) {
        let ballot = self.replica.promised();
        let known = self.elected.open_parts.take();
        let (_, open) = known.filter(|(of, _)| *of == ballot).unwrap_or_else(|| {
            let open = OpenParts::of(self.replica.recovered(), &self.state);
            (ballot, open)
        });
        self.queries
            .answer_early(&self.state, &open, &mut self.network);
        self.elected.open_parts = Some((ballot, open));
    }

    /// This replica leads for good, or does not lead any more.
    pub(super) fn end_early_answers(&mut self) {
        self.elected.open_parts = None;
    }
}

/// The session that a message is about, and the command from which on it can be refused. `None` if it is about no session.
fn concerned(message: &ClientMessage) -> Option<(SessionId, CommandNumber)> {
    match message {
        ClientMessage::Open { token } => Some((SessionId::NONE, CommandNumber(*token))),
        ClientMessage::Request(request) => Some((request.session, request.first)),
        ClientMessage::Attach { session, .. } => Some((*session, CommandNumber(0))),
        ClientMessage::Close { session } => Some((*session, CommandNumber(u64::MAX))),
        ClientMessage::AskHeld { session, end } => Some((*session, *end)),
        ClientMessage::Status
        | ClientMessage::Queries(_)
        | ClientMessage::Transfer(_)
        | ClientMessage::Members(_)
        | ClientMessage::Snapshot => None,
    }
}

fn size_of(message: &ClientMessage) -> usize {
    match message {
        ClientMessage::Request(request) => request.encoded_bytes(),
        _ => REQUEST_HEADER_BYTES,
    }
}
