//! Client messages other than commands: opening, attaching to and closing sessions. Also disconnects clients that send
//! malformed frames.

use bytes::Bytes;

use super::{CLIENT_MALFORMED_MAX, Driver, OPEN_RETRY_US};
use crate::admission::{CloseVerdict, OpenVerdict};
use crate::entry::Entry;
use crate::ids::{ClientId, CommandNumber, SessionId, Time};
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::sessions::Rank;
use crate::wire::client::{REQUEST_HEADER_BYTES, Reason};

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    pub(super) fn reply_again(&mut self, client: ClientId, frames: Vec<Bytes>) {
        for frame in frames {
            self.network.reply(client, frame);
        }
    }

    pub(super) fn is_expelled(&self, client: ClientId) -> bool {
        // Usually there are no malformed frames, and this costs one comparison.
        !self.malformed.is_empty() && self.malformed.get(&client) >= Some(&CLIENT_MALFORMED_MAX)
    }

    pub(super) fn note_malformed(&mut self, client: ClientId) {
        self.counters.frames_malformed += 1;
        let count = self.malformed.entry(client).or_insert(0);
        *count += 1;
        if *count == CLIENT_MALFORMED_MAX {
            self.counters.clients_expelled += 1;
            self.network.expel(client);
        }
    }

    pub(super) fn open(&mut self, now: Time, client: ClientId, token: u64) {
        let owner = self.admission.owner(client);
        let expected = CommandNumber(token);
        if !self.serves() {
            self.admission.counters.refused_not_leader += 1;
            return self.refuse(client, SessionId::NONE, expected, Reason::NotLeader);
        }
        let verdict = if self.replica.has_room_for(REQUEST_HEADER_BYTES) {
            self.admission
                .open(now, client, token, &mut self.state.sessions)
        } else {
            OpenVerdict::Refused
        };
        match verdict {
            OpenVerdict::New => self.admit(now, Entry::Open { token, owner }),
            OpenVerdict::InsteadOf(Rank {
                session, active, ..
            }) => {
                self.admit(now, Entry::Evict { session, active });
                self.admit(now, Entry::Open { token, owner });
            }
            OpenVerdict::UnderWay => {}
            OpenVerdict::Refused => self.refuse_busy(client, SessionId::NONE, expected),
        }
    }

    pub(super) fn attach(&mut self, client: ClientId, session: SessionId, token: u64) {
        let (sessions, applied) = (&self.state.sessions, self.state.applied());
        let before = self.admission.route(session);
        let attaching = self
            .admission
            .attach(client, session, token, sessions, applied);
        if let Some((refused, reason)) = attaching.refusal(client, before) {
            self.refuse(refused, session, CommandNumber(0), reason);
        }
    }

    pub(super) fn close(&mut self, now: Time, client: ClientId, session: SessionId) {
        let none = CommandNumber(u64::MAX);
        if !self.serves() {
            self.admission.counters.refused_not_leader += 1;
            return self.refuse(client, session, none, Reason::NotLeader);
        }
        if !self.replica.has_room_for(REQUEST_HEADER_BYTES) {
            return self.refuse_busy(client, session, none);
        }
        match self.admission.close(client, session, &self.state.sessions) {
            CloseVerdict::New(token) => self.admit(now, Entry::Close { session, token }),
            CloseVerdict::UnderWay => {}
            CloseVerdict::Refused(reason) => self.refuse(client, session, none, reason),
        }
    }

    pub(super) fn refuse_busy(
        &mut self,
        client: ClientId,
        session: SessionId,
        expected: CommandNumber,
    ) {
        self.admission.counters.refused_busy += 1;
        let reason = Reason::Busy {
            retry_after_us: OPEN_RETRY_US,
        };
        self.refuse(client, session, expected, reason);
    }
}
