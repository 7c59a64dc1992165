//! Admission: which client requests a leader takes in, and how it answers the others.
//!
//! Requests are admitted by size and by session order. The commands of a session enter the log in the order of their
//! numbers: a request above the next number is refused, and its client resends from there; one below it is a repeat.

mod evictions;
mod held;
mod pace;
mod redirection;
mod requests;
mod returns;
mod room;

use std::collections::{BTreeSet, HashMap, HashSet};

use bytes::Bytes;

use crate::config::Limits;
use crate::entry::Entry;
use crate::ids::{ClientId, CommandNumber, IdMap, Owner, SessionId, Slot, Time};
use crate::sessions::{ApplyOutcome, Rank, SESSIONS_MAX, Sessions};
use crate::wire::client::{Reason, Refused, Request, ServerMessage};

use evictions::Evictions;
use pace::Share;
use redirection::Redirection;
use requests::{over_limit_from, repeat, skip};
use room::Room;

pub use evictions::ABSENCE_NS;

/// Sessions waiting to be opened, at most.
const OPENINGS_MAX: usize = 4_096;
/// Bytes of cached replies resent in one turn. Repeats beyond that are refused as busy, since a small request can ask
/// for megabytes of replies.
pub const REPEATED_BYTES_PER_TURN_MAX: usize = 4 << 20;
/// Fixed cost of handing on one frame, expressed in bytes.
const FRAME_COST_BYTES: usize = 64;
/// Retry delay, in microseconds, when too many sessions are open.
const CROWDED_RETRY_US: u32 = 100_000;
/// Retry delay, in microseconds, when too many replies were resent in this turn.
const REPEAT_RETRY_US: u32 = 2_000;

/// What this leader has admitted but not yet applied, and which clients wait for the replies. Discarded when
/// leadership ends.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    /// For each session, the next command number to admit and the session's share of the intake.
    next: IdMap<SessionId, SessionProgress>,
    room: Room,
    redirection: Redirection,
    /// Cost of the frames resent in this turn.
    repeated_bytes: usize,
    /// The connection attached to each session. Only this connection may send in the session, and it gets the replies.
    routes: IdMap<SessionId, ClientId>,
    /// The reverse: the sessions of each connection.
    attached: HashMap<ClientId, BTreeSet<SessionId>>,
    evictions: Evictions,
    /// Sessions whose Close was admitted but not yet applied.
    closing: HashSet<SessionId>,
    /// Clients waiting for a session to be opened, by token.
    opening: HashMap<u64, ClientId>,
    /// Statistics.
    pub counters: Counters,
}

#[derive(Clone, Copy, Debug, Default)]
struct SessionProgress {
    next: CommandNumber,
    held_wanted: CommandNumber,
    share: Share,
}

/// Statistics on client requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Requests of which at least a part was admitted.
    pub requests_admitted: u64,
    /// Requests that had been admitted before.
    pub requests_repeated: u64,
    /// Frames of cached replies that were resent.
    pub replies_repeated: u64,
    /// Requests refused because too much was waiting.
    pub refused_busy: u64,
    /// Requests refused because an earlier one was missing.
    pub refused_gap: u64,
    /// Requests refused because this replica was not the leader.
    pub refused_not_leader: u64,
    /// Requests refused because their session was not open.
    pub refused_unknown_session: u64,
    /// Requests refused because the connection was not attached to their session.
    pub refused_not_attached: u64,
    /// Requests refused because of their size.
    pub refused_over_limit: u64,
    /// Sessions not opened because there were too many, and none that could go.
    pub refused_crowded: u64,
}

/// What the leader does with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestVerdict {
    /// Admit this part of it.
    Admit(Request),
    /// Every command was admitted before. Replies that exist already are resent; the others will follow.
    Repeat(Vec<Bytes>),
    /// Part of it was admitted before: resend these replies and admit the rest.
    Partly(Vec<Bytes>, Request),
    /// Refuse it and tell the client why.
    Refuse {
        /// The next command number that would be admitted.
        expected: CommandNumber,
        /// The reason given to the client.
        reason: Reason,
    },
}

/// The verdict on a request to open a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenVerdict {
    /// To be admitted.
    New,
    /// To be admitted after the eviction of this session.
    InsteadOf(Rank),
    /// The same client has already asked, and will get one answer.
    UnderWay,
    /// Too many are open or waiting, or another client uses the same token.
    Refused,
}

/// The verdict on an attempt to attach a connection to a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttachVerdict {
    /// The connection may send requests and will receive the replies.
    Attached,
    /// The session has ended, or was opened with another token.
    Refused(Reason),
    /// This replica has not applied the slot that opened the session yet.
    Unknown,
}

impl AttachVerdict {
    /// Who has to be told that it is not attached: the `client` that has asked, or the connection that had the session `before`. If
    /// the request has come late over a former connection, the present one would otherwise wait for its replies in vain.
    pub fn refusal(self, client: ClientId, before: Option<ClientId>) -> Option<(ClientId, Reason)> {
        match self {
            AttachVerdict::Refused(reason) => Some((client, reason)),
            AttachVerdict::Attached if before != Some(client) => {
                Some((before?, Reason::NotAttached))
            }
            AttachVerdict::Attached | AttachVerdict::Unknown => None,
        }
    }
}

/// The verdict on a request to close a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseVerdict {
    /// To be admitted, with this token.
    New(u64),
    /// Already requested, but not yet applied.
    UnderWay,
    /// There is no such session, or this connection may not close it.
    Refused(Reason),
}

impl Admission {
    /// Attaches a connection to the session opened with `token`. Followers do this too, so that a new leader already
    /// knows its clients. A session is declared unknown only if the slot that opened it has been applied here;
    /// otherwise a deposed leader could end sessions it has not heard of.
    pub fn attach(
        &mut self,
        client: ClientId,
        session: SessionId,
        token: u64,
        sessions: &Sessions,
        applied: Slot,
    ) -> AttachVerdict {
        match sessions.token(session) {
            Some(known) if known == token => {
                self.route_to(session, client);
                AttachVerdict::Attached
            }
            None if session.opened_in() > applied => AttachVerdict::Unknown,
            _ => {
                self.counters.refused_unknown_session += 1;
                AttachVerdict::Refused(Reason::UnknownSession)
            }
        }
    }

    /// Records the owner named by a client's certificate.
    pub fn name_client(&mut self, client: ClientId, owner: Owner) {
        self.room.name_client(client, owner);
    }

    /// The owner of a client; unnamed unless [`Admission::name_client`] recorded one.
    pub fn owner(&self, client: ClientId) -> Owner {
        self.room.owner(client)
    }

    fn route_to(&mut self, session: SessionId, client: ClientId) {
        match self.routes.insert(session, client) {
            Some(before) if before == client => return,
            Some(before) => self.unlist(before, session),
            None => self.evictions.client_came(session),
        }
        self.attached.entry(client).or_default().insert(session);
    }

    /// This connection no longer has the session.
    fn unlist(&mut self, client: ClientId, session: SessionId) {
        let sessions = self.attached.get_mut(&client);
        let sessions = sessions.expect("a route leads to a connection that has the session");
        sessions.remove(&session);
        if sessions.is_empty() {
            self.attached.remove(&client);
        }
    }

    /// Decides on a client's request to close a session.
    pub fn close(
        &mut self,
        client: ClientId,
        session: SessionId,
        sessions: &Sessions,
    ) -> CloseVerdict {
        if self.routes.get(&session) != Some(&client) {
            self.counters.refused_not_attached += 1;
            return CloseVerdict::Refused(Reason::NotAttached);
        }
        match sessions.token(session) {
            None => CloseVerdict::Refused(Reason::UnknownSession),
            Some(_) if !self.closing.insert(session) => CloseVerdict::UnderWay,
            Some(token) => CloseVerdict::New(token),
        }
    }

    /// Decides on a request sent to an established leader.
    pub fn admit(
        &mut self,
        client: ClientId,
        request: Request,
        sessions: &Sessions,
        has_room: bool,
        limits: &Limits,
    ) -> RequestVerdict {
        if self.routes.get(&request.session) != Some(&client) {
            self.counters.refused_not_attached += 1;
            return refuse(request.first, Reason::NotAttached);
        }
        let Some(last) = sessions.last(request.session) else {
            self.counters.refused_unknown_session += 1;
            return refuse(request.first, Reason::UnknownSession);
        };
        let taken = self.next.entry(request.session).or_default();
        // Executed commands count as admitted even if the record of that is gone: the client may have moved past them
        // and would never resend them.
        taken.next = taken.next.max(last.plus(1));
        let next = taken.next;
        // This comes before the limits, whose refusal says that `next` will not be executed. A copy of it may be on its way.
        if request.first > next {
            self.counters.refused_gap += 1;
            return refuse(next, Reason::Gap);
        }
        if let Some(limit) = over_limit_from(&request, next, limits) {
            self.counters.refused_over_limit += 1;
            return refuse(next, Reason::OverLimit { limit });
        }
        let acknowledged = sessions.acknowledged(request.session).min(last.plus(1));
        if request.end() <= acknowledged {
            // A late copy of commands whose replies the client already has.
            self.counters.requests_repeated += 1;
            return RequestVerdict::Repeat(Vec::new());
        }
        let repeated = if request.first <= last {
            if self.repeated_bytes >= REPEATED_BYTES_PER_TURN_MAX {
                self.counters.refused_busy += 1;
                let retry_after_us = REPEAT_RETRY_US;
                return refuse(request.first, Reason::Busy { retry_after_us });
            }
            repeat(&request, request.first.max(acknowledged), sessions)
        } else {
            Vec::new()
        };
        if request.end() <= next {
            self.counters.requests_repeated += 1;
            self.note_repeated(&repeated);
            return RequestVerdict::Repeat(repeated);
        }
        let sender = (client, &mut taken.share);
        if let Err(retry_after_us) = self.room.admit(sender, &request, has_room, limits) {
            self.counters.refused_busy += 1;
            // The replies that were asked for again are refused with it.
            let expected = repeated.first().map_or(next, |_| request.first);
            return refuse(expected, Reason::Busy { retry_after_us });
        }
        self.counters.requests_admitted += 1;
        let fresh = skip(request, next);
        taken.next = fresh.end();
        self.room.admitted(client, &fresh, limits);
        self.note_repeated(&repeated);
        if repeated.is_empty() {
            RequestVerdict::Admit(fresh)
        } else {
            RequestVerdict::Partly(repeated, fresh)
        }
    }

    fn note_repeated(&mut self, frames: &[Bytes]) {
        let cost = |frame: &Bytes| frame.len() + FRAME_COST_BYTES;
        self.repeated_bytes += frames.iter().map(cost).sum::<usize>();
        self.counters.replies_repeated += frames.len() as u64;
    }

    /// Registers a client that waits for the session opened with `token`, if there is room for it or can be made.
    pub fn open(
        &mut self,
        now: Time,
        client: ClientId,
        token: u64,
        sessions: &mut Sessions,
    ) -> OpenVerdict {
        match self.opening.get(&token) {
            Some(waiting) if *waiting == client => return OpenVerdict::UnderWay,
            Some(_) => return OpenVerdict::Refused,
            None if self.opening.len() >= OPENINGS_MAX => return OpenVerdict::Refused,
            None => {}
        }
        let mut verdict = OpenVerdict::New;
        if self.opening.len() >= self.evictions.room(sessions) {
            let (owner, routes) = (self.owner(client), &self.routes);
            let is_connected = |session| routes.contains_key(&session);
            let chosen = self.evictions.choose(now, owner, sessions, is_connected);
            let Some(rank) = chosen else {
                self.counters.refused_crowded += 1;
                return OpenVerdict::Refused;
            };
            verdict = OpenVerdict::InsteadOf(rank);
        }
        self.opening.insert(token, client);
        verdict
    }

    /// The answer to an applied entry, and the client waiting for it here, if any.
    pub fn answer(&mut self, entry: &Entry, outcome: ApplyOutcome) -> Option<(ClientId, Bytes)> {
        let (session, first) = match entry {
            Entry::Commands(request) => {
                self.room.executed(request);
                (request.session, request.first)
            }
            Entry::Close { session, .. } => (*session, CommandNumber(0)),
            Entry::Evict { session, .. } => {
                self.evictions.done(*session);
                (*session, CommandNumber(0))
            }
            Entry::Open { token, .. } => return self.answer_open(*token, outcome),
            Entry::Readmit(_) | Entry::Change(_) | Entry::Lease { .. } => return None,
        };
        let answer = match outcome {
            ApplyOutcome::Executed(frame) => self.route(session).map(|client| (client, frame)),
            ApplyOutcome::Closed => {
                let client = self.detach(session)?;
                Some((client, ServerMessage::Closed { session }.encode()))
            }
            ApplyOutcome::Unknown => {
                let client = self.detach(session)?;
                let refused = Refused {
                    session,
                    expected: first,
                    reason: Reason::UnknownSession,
                };
                Some((client, ServerMessage::Refused(refused).encode()))
            }
            ApplyOutcome::Skipped | ApplyOutcome::Opened(_) | ApplyOutcome::Crowded => None,
        };
        answer.filter(|_| self.redirection != Redirection::Complete)
    }

    fn answer_open(&mut self, token: u64, outcome: ApplyOutcome) -> Option<(ClientId, Bytes)> {
        let client = self.opening.remove(&token)?;
        let answer = if let ApplyOutcome::Opened(session) = outcome {
            self.route_to(session, client);
            ServerMessage::Opened { token, session }
        } else {
            self.counters.refused_busy += 1;
            ServerMessage::Refused(Refused {
                session: SessionId::NONE,
                expected: CommandNumber(token),
                reason: Reason::Busy {
                    retry_after_us: CROWDED_RETRY_US,
                },
            })
        };
        Some((client, answer.encode()))
    }

    /// Forgets a session that has ended, and returns the connection that was attached to it.
    fn detach(&mut self, session: SessionId) -> Option<ClientId> {
        self.closing.remove(&session);
        let client = self.routes.remove(&session)?;
        self.unlist(client, session);
        Some(client)
    }

    /// Requests refused because the clients of one owner had too much on its way, which is a part of `refused_busy`.
    pub fn refused_over_quota(&self) -> u64 {
        self.room.refused_over_quota
    }

    /// Number of sessions whose next command number is known.
    pub fn tracked_sessions(&self) -> usize {
        self.next.len()
    }

    /// The connection that receives the replies of a session.
    pub fn route(&self, session: SessionId) -> Option<ClientId> {
        self.routes.get(&session).copied()
    }

    /// Number of sessions that are attached to a connection.
    pub fn routed_sessions(&self) -> usize {
        self.routes.len()
    }

    /// Forgets a closed connection. Its sessions stay open.
    pub fn client_gone(&mut self, now: Time, client: ClientId) {
        for session in self.attached.remove(&client).into_iter().flatten() {
            self.routes.remove(&session);
            self.evictions.client_left(now, session);
        }
        self.room.client_gone(client);
        self.opening.retain(|_, route| *route != client);
    }

    /// Starts afresh for a new leadership, from the applied state.
    pub fn forget_admitted(&mut self) {
        self.next.clear();
        self.opening.clear();
        self.closing.clear();
        self.room.forget_admitted();
        self.evictions.forget_admitted();
    }

    /// From now on, a request is refused if so many bytes are waiting, unless its session has been kept out for long.
    pub fn limit_intake(&mut self, bytes: usize) {
        self.room.pace.path_limit = Some(bytes);
    }

    /// Called once per turn with the number of bytes waiting to be proposed. Also discards entries of sessions that no
    /// longer exist, once they are the majority.
    pub fn end_turn(&mut self, now: Time, waiting_bytes: usize, sessions: &Sessions) {
        self.room.pace.turn(now, waiting_bytes);
        self.repeated_bytes = 0;
        self.evictions.end_turn(now, sessions);
        if self.next.len() > 2 * SESSIONS_MAX {
            self.next
                .retain(|session, _| sessions.last(*session).is_some());
        }
        if self.routes.len() > 2 * SESSIONS_MAX {
            let routes = self.routes.keys().copied();
            let over: Vec<SessionId> = routes.filter(|id| sessions.last(*id).is_none()).collect();
            for session in over {
                self.detach(session);
            }
        }
    }
}

fn refuse(expected: CommandNumber, reason: Reason) -> RequestVerdict {
    RequestVerdict::Refuse { expected, reason }
}
