//! Messages between clients and replicas.
//!
//! The commands of a session travel in runs: a request contains `count` commands with consecutive numbers, starting
//! with `first`, so that admission, batching and acknowledgement cost the same for any number of commands.
//!
//! ```text
//! request (kind 2), and without the kind each entry of the log (crate::entry):
//!   session u64 | first u64 | acknowledged u64 | count u32 | bytes u32 | count × (length u32 | command)
//! An attach (kind 4: session u64 | token u64) comes before the first request of a connection: only who knows the token
//! that opened a session may use it.
//!
//! replies (kind 16):
//!   session u64 | first u64 | count u32 | bytes u32 | count × (length u32 | reply)
//! ```

mod addresses;
mod head;
mod members;
mod queries;
mod replies;
mod status;
mod transfer;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::ids::{Ballot, CommandNumber, ReplicaId, SessionId, Slot};

use super::DecodeError;
use super::frame::{exhausted, take_u8, take_u64};
use addresses::{put_addresses, take_addresses};
use members::{put_change, put_members_reply, take_change, take_members_reply};
use queries::{put_queries, put_unanswered, take_answers, take_queries, take_unanswered};
use replies::{put_refused, take_refused, take_replies};
use status::{put_status, take_status};
use transfer::{put_outcome, put_transfer, take_outcome, take_transfer};

pub use head::{RUN_HEAD_BYTES, RunHead};
pub use members::{MembersChange, MembersReply, VoterRequest};
pub(crate) use queries::{ANSWERS_HEAD_BYTES, put_answers_head};
pub use queries::{Answers, Queries, ReadMode, Unanswered};
pub use replies::{Reason, Refused, Replies};
pub use status::ReplicaStatus;
pub use transfer::{Transfer, TransferRefusal};

/// Size of a request's header, without the kind.
pub const REQUEST_HEADER_BYTES: usize = 32;
/// Size of the length before each command and each reply.
pub const LENGTH_BYTES: usize = 4;

const OPEN: u8 = 1;
const REQUEST: u8 = 2;
const STATUS: u8 = 3;
const ATTACH: u8 = 4;
const CLOSE: u8 = 5;
const QUERIES: u8 = 6;
const TRANSFER: u8 = 7;
const MEMBERS: u8 = 8;
const SNAPSHOT: u8 = 9;
const ASK_HELD: u8 = 10;
/// The last that clients send. New ones come after it, and need a new version of the network format.
pub const CLIENT_KIND_MAX: u8 = ASK_HELD;
const REPLIES: u8 = 16;
const OPENED: u8 = 17;
const REFUSED: u8 = 18;
const LEADER: u8 = 19;
const STATUS_REPLY: u8 = 20;
const CLOSED: u8 = 21;
const GONE: u8 = 22;
const ANSWERS: u8 = 23;
const UNANSWERED: u8 = 24;
const TRANSFER_REPLY: u8 = 25;
const MEMBERS_REPLY: u8 = 26;
const ADDRESSES: u8 = 27;
const HELD: u8 = 28;

/// A message from a client to a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientMessage {
    /// Opens a session. The client generates `token` at random, and the answer repeats it.
    Open {
        /// The token, repeated in [`ServerMessage::Opened`].
        token: u64,
    },
    /// Commands to execute.
    Request(Request),
    /// Attaches this connection to the session opened with `token`. Only one connection at a time can send in a
    /// session, but a connection may have many of them.
    Attach {
        /// The session to attach to.
        session: SessionId,
        /// The token that opened it.
        token: u64,
    },
    /// Closes a session of this connection, after every command of it that was admitted before.
    Close {
        /// The session to close.
        session: SessionId,
    },
    /// The client wants to know when every replica holds its commands below `end`, before they are answered. It asks after the request
    /// with the commands.
    AskHeld {
        /// The session of the commands.
        session: SessionId,
        /// The number after the last command.
        end: CommandNumber,
    },
    /// Requests the replica's status.
    Status,
    /// Commands that only read, outside of any session.
    Queries(Queries),
    /// Asks the leader to hand over to another replica.
    Transfer(Transfer),
    /// Asks the leader to add or remove a member.
    Members(MembersChange),
    /// Asks the replica to take a snapshot now. Its status shows when there is one.
    Snapshot,
}

/// A run of commands of one session, still encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The session of the commands.
    pub session: SessionId,
    /// The number of the first command.
    pub first: CommandNumber,
    /// The client has received the reply to every command below this one, so their cached replies may be dropped.
    pub acknowledged: CommandNumber,
    /// The number of commands.
    pub count: u32,
    /// `count` × (length u32 | command)
    pub commands: Bytes,
}

/// A message from a replica to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerMessage {
    /// The replies to a run of commands.
    Replies(Replies),
    /// A session was opened.
    Opened {
        /// The token from the client's request.
        token: u64,
        /// The id of the new session.
        session: SessionId,
    },
    /// A request was refused.
    Refused(Refused),
    /// The session was closed as requested.
    Closed {
        /// The closed session.
        session: SessionId,
    },
    /// The commands from `first` up to but not including `end` were executed once, but their replies are no longer
    /// cached.
    Gone {
        /// The session of the commands.
        session: SessionId,
        /// The number of the first command.
        first: CommandNumber,
        /// The number after the last command.
        end: CommandNumber,
    },
    /// Every replica holds every command of the session below `end`, in memory or on disk. What that is worth is said at
    /// [`crate::paxos::held`]. The replies follow.
    Held {
        /// The session of the commands.
        session: SessionId,
        /// The number after the last command.
        end: CommandNumber,
        /// The slot of the last command.
        slot: Slot,
    },
    /// The leader of the highest ballot that this replica knows, or `None` if there is none.
    Leader {
        /// The ballot.
        ballot: Ballot,
        /// The leader.
        leader: Option<ReplicaId>,
    },
    /// Where members of the cluster are, as `HOST:PORT`.
    Addresses(Vec<(ReplicaId, String)>),
    /// What the replica reports about itself.
    StatusReply(ReplicaStatus),
    /// The answers to a run of queries, or to a part of it.
    Answers(Answers),
    /// Queries were refused.
    Unanswered(Unanswered),
    /// To whom the leader hands over, or would do so, or why it does not.
    TransferReply(Result<ReplicaId, TransferRefusal>),
    /// What the leader does about a change of members.
    MembersReply(MembersReply),
}

impl Request {
    /// Iterates over the commands. The request must be well-formed, as it is after decoding.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        runs(&self.commands)
    }

    /// The command number after the last command.
    pub fn end(&self) -> CommandNumber {
        self.first.plus(self.count)
    }

    /// Size of the header and the commands.
    pub fn encoded_bytes(&self) -> usize {
        REQUEST_HEADER_BYTES + self.commands.len()
    }

    /// Appends the header and the commands, without the kind of a frame.
    pub fn put(&self, out: &mut BytesMut) {
        out.reserve(self.encoded_bytes());
        out.put_u64_le(self.session.0);
        out.put_u64_le(self.first.0);
        out.put_u64_le(self.acknowledged.0);
        out.put_u32_le(self.count);
        out.put_u32_le(self.commands.len() as u32);
        out.put_slice(&self.commands);
    }

    /// Removes one request from the front of `from`, checking every length.
    pub fn take(from: &mut Bytes) -> Result<Request, DecodeError> {
        let request = Request::take_checked(from)?;
        check_run(&request.commands, request.count)?;
        Ok(request)
    }

    /// Checks the request at the front of `from` as [`Request::take`] does, and returns the bytes after it.
    pub fn check(from: &[u8]) -> Result<&[u8], DecodeError> {
        let (header, rest) = from
            .split_first_chunk::<REQUEST_HEADER_BYTES>()
            .ok_or(DecodeError::Short)?;
        let (_, lengths) = header.split_at(REQUEST_HEADER_BYTES - 8);
        let count = (&mut &lengths[..4]).get_u32_le();
        let bytes = (&mut &lengths[4..]).get_u32_le() as usize;
        let (commands, rest) = rest.split_at_checked(bytes).ok_or(DecodeError::Short)?;
        check_run(commands, count)?;
        Ok(rest)
    }

    /// Removes one request whose commands have already been checked.
    pub(crate) fn take_checked(from: &mut Bytes) -> Result<Request, DecodeError> {
        if from.len() < REQUEST_HEADER_BYTES {
            return Err(DecodeError::Short);
        }
        let session = SessionId(from.get_u64_le());
        let first = CommandNumber(from.get_u64_le());
        let acknowledged = CommandNumber(from.get_u64_le());
        let count = from.get_u32_le();
        let bytes = from.get_u32_le() as usize;
        if from.len() < bytes {
            return Err(DecodeError::Short);
        }
        let commands = from.split_to(bytes);
        Ok(Request {
            session,
            first,
            acknowledged,
            count,
            commands,
        })
    }
}

/// Iterates over items of the form `length u32 | bytes`, whose lengths have already been checked.
pub fn runs(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, after) = rest.split_first_chunk::<LENGTH_BYTES>()?;
        let (item, after) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        rest = after;
        Some(item)
    })
}

/// Checks that `rest` contains exactly `count` items.
pub(crate) fn check_run(mut rest: &[u8], count: u32) -> Result<(), DecodeError> {
    let mut left = count as usize;
    while left > 0 {
        let length = rest.first_chunk().ok_or(DecodeError::Short)?;
        let stride = LENGTH_BYTES.saturating_add(u32::from_le_bytes(*length) as usize);
        // To go from length to length, the processor has to wait for each one to come from memory. Items of the same
        // length, which are common, are where it expects them, so it fetches many at once.
        let mut alike = 0;
        while alike < left && rest.len() >= stride && rest.first_chunk() == Some(length) {
            rest = &rest[stride..];
            alike += 1;
        }
        if alike == 0 {
            return Err(DecodeError::Short);
        }
        left -= alike;
    }
    if rest.is_empty() {
        Ok(())
    } else {
        Err(DecodeError::Excess)
    }
}

impl ClientMessage {
    /// The complete frame, including the length prefix.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(LENGTH_BYTES + 1 + REQUEST_HEADER_BYTES);
        out.put_u32_le(0);
        match self {
            ClientMessage::Open { token } => {
                out.put_u8(OPEN);
                out.put_u64_le(*token);
            }
            ClientMessage::Request(request) => {
                out.put_u8(REQUEST);
                request.put(&mut out);
            }
            ClientMessage::Status => out.put_u8(STATUS),
            ClientMessage::Queries(queries) => put_queries(&mut out, queries),
            ClientMessage::Transfer(transfer) => {
                out.put_u8(TRANSFER);
                put_transfer(&mut out, *transfer);
            }
            ClientMessage::Members(change) => put_change(&mut out, *change),
            ClientMessage::Snapshot => out.put_u8(SNAPSHOT),
            ClientMessage::Attach { session, token } => {
                put_pair(&mut out, ATTACH, session.0, *token);
            }
            ClientMessage::AskHeld { session, end } => {
                put_pair(&mut out, ASK_HELD, session.0, end.0);
            }
            ClientMessage::Close { session } => {
                out.put_u8(CLOSE);
                out.put_u64_le(session.0);
            }
        }
        finish(out)
    }

    /// Whether a frame without its length prefix is a status request. This does not require decoding it.
    pub fn is_status(frame: &[u8]) -> bool {
        frame == [STATUS]
    }

    /// Whether such a frame is a request for a snapshot.
    pub fn is_snapshot(frame: &[u8]) -> bool {
        frame == [SNAPSHOT]
    }

    /// Decodes a frame without its length prefix.
    pub fn decode(mut frame: Bytes) -> Result<ClientMessage, DecodeError> {
        let message = match take_u8(&mut frame)? {
            OPEN => ClientMessage::Open {
                token: take_u64(&mut frame)?,
            },
            REQUEST => ClientMessage::Request(Request::take(&mut frame)?),
            STATUS => ClientMessage::Status,
            ASK_HELD => ClientMessage::AskHeld {
                session: SessionId(take_u64(&mut frame)?),
                end: CommandNumber(take_u64(&mut frame)?),
            },
            ATTACH => ClientMessage::Attach {
                session: SessionId(take_u64(&mut frame)?),
                token: take_u64(&mut frame)?,
            },
            CLOSE => ClientMessage::Close {
                session: SessionId(take_u64(&mut frame)?),
            },
            QUERIES => ClientMessage::Queries(take_queries(&mut frame)?),
            TRANSFER => ClientMessage::Transfer(take_transfer(&mut frame)?),
            MEMBERS => ClientMessage::Members(take_change(&mut frame)?),
            SNAPSHOT => ClientMessage::Snapshot,
            kind => return Err(DecodeError::Kind(kind)),
        };
        exhausted(&frame)?;
        Ok(message)
    }
}

impl ServerMessage {
    /// The complete frame, including the length prefix.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u32_le(0);
        match self {
            ServerMessage::Replies(replies) => {
                put_replies_header(&mut out, replies.session, replies.first, replies.count);
                out.put_u32_le(replies.replies.len() as u32);
                out.put_slice(&replies.replies);
            }
            ServerMessage::Opened { token, session } => {
                put_pair(&mut out, OPENED, *token, session.0);
            }
            ServerMessage::Held { session, end, slot } => {
                put_pair(&mut out, HELD, session.0, end.0);
                out.put_u64_le(slot.0);
            }
            ServerMessage::Refused(refused) => put_refused(&mut out, refused),
            ServerMessage::Closed { session } => {
                out.put_u8(CLOSED);
                out.put_u64_le(session.0);
            }
            ServerMessage::Gone {
                session,
                first,
                end,
            } => {
                put_pair(&mut out, GONE, session.0, first.0);
                out.put_u64_le(end.0);
            }
            ServerMessage::Leader { ballot, leader } => {
                out.put_u8(LEADER);
                out.put_u64_le(ballot.round);
                out.put_u8(ballot.replica.0);
                out.put_u8(leader.map_or(0, |replica| replica.0));
            }
            ServerMessage::StatusReply(status) => {
                out.put_u8(STATUS_REPLY);
                put_status(&mut out, status);
            }
            ServerMessage::Answers(answers) => {
                put_answers_head(&mut out, answers, answers.replies.len());
                out.put_slice(&answers.replies);
            }
            ServerMessage::Unanswered(unanswered) => put_unanswered(&mut out, unanswered),
            ServerMessage::TransferReply(outcome) => put_outcome(&mut out, *outcome),
            ServerMessage::MembersReply(reply) => put_members_reply(&mut out, reply),
            ServerMessage::Addresses(addresses) => put_addresses(&mut out, addresses),
        }
        finish(out)
    }

    /// Decodes a frame without its length prefix.
    pub fn decode(mut frame: Bytes) -> Result<ServerMessage, DecodeError> {
        let message = match take_u8(&mut frame)? {
            REPLIES => ServerMessage::Replies(take_replies(&mut frame)?),
            OPENED => ServerMessage::Opened {
                token: take_u64(&mut frame)?,
                session: SessionId(take_u64(&mut frame)?),
            },
            REFUSED => ServerMessage::Refused(take_refused(&mut frame)?),
            CLOSED => ServerMessage::Closed {
                session: SessionId(take_u64(&mut frame)?),
            },
            GONE => ServerMessage::Gone {
                session: SessionId(take_u64(&mut frame)?),
                first: CommandNumber(take_u64(&mut frame)?),
                end: CommandNumber(take_u64(&mut frame)?),
            },
            HELD => ServerMessage::Held {
                session: SessionId(take_u64(&mut frame)?),
                end: CommandNumber(take_u64(&mut frame)?),
                slot: Slot(take_u64(&mut frame)?),
            },
            LEADER => ServerMessage::Leader {
                ballot: Ballot {
                    round: take_u64(&mut frame)?,
                    replica: ReplicaId(take_u8(&mut frame)?),
                },
                leader: Some(take_u8(&mut frame)?)
                    .filter(|replica| *replica > 0)
                    .map(ReplicaId),
            },
            STATUS_REPLY => ServerMessage::StatusReply(take_status(&mut frame)?),
            ANSWERS => ServerMessage::Answers(take_answers(&mut frame)?),
            UNANSWERED => ServerMessage::Unanswered(take_unanswered(&mut frame)?),
            TRANSFER_REPLY => ServerMessage::TransferReply(take_outcome(&mut frame)?),
            ADDRESSES => ServerMessage::Addresses(take_addresses(&mut frame)?),
            MEMBERS_REPLY => ServerMessage::MembersReply(take_members_reply(&mut frame)?),
            kind => return Err(DecodeError::Kind(kind)),
        };
        exhausted(&frame)?;
        Ok(message)
    }
}

/// Starts a replies frame to which the caller appends items; see [`crate::reply::RepliesFrame`].
pub(crate) fn put_replies_header(
    out: &mut impl BufMut,
    session: SessionId,
    first: CommandNumber,
    count: u32,
) {
    out.put_u8(REPLIES);
    out.put_u64_le(session.0);
    out.put_u64_le(first.0);
    out.put_u32_le(count);
}

fn put_pair(out: &mut BytesMut, kind: u8, first: u64, second: u64) {
    out.put_u8(kind);
    out.put_u64_le(first);
    out.put_u64_le(second);
}

fn finish(mut out: BytesMut) -> Bytes {
    let length = (out.len() - 4) as u32;
    out[..4].copy_from_slice(&length.to_le_bytes());
    out.freeze()
}
