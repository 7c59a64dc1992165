//! The contents of the messages from replicas to clients.

use bytes::{BufMut, Bytes, BytesMut};

use crate::ids::{CommandNumber, SessionId};

use super::super::DecodeError;
use super::super::frame::{take_u8, take_u32, take_u64};
use super::{REFUSED, check_run, runs};

/// The replies to a run of commands, still encoded. They share the buffer in which they arrived, so copy what you keep for long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replies {
    /// The session of the commands.
    pub session: SessionId,
    /// The number of the first command answered.
    pub first: CommandNumber,
    /// The number of replies.
    pub count: u32,
    /// `count` × (length u32 | reply)
    pub replies: Bytes,
}

/// Nothing from command `expected` on was admitted. The reason determines when the client should send what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The session of the request, or [`SessionId::NONE`] if it was to open one.
    pub session: SessionId,
    /// The next command number that the replica would admit. For a request to open a session, this repeats its token.
    pub expected: CommandNumber,
    /// Why the request was refused.
    pub reason: Reason,
}

/// Why a replica refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Too much is waiting already. Retry after this delay.
    Busy {
        /// The delay in microseconds.
        retry_after_us: u32,
    },
    /// An earlier command of this session is missing. Resend from `expected` on.
    Gap,
    /// This replica is not the leader. A Leader message names the leader.
    NotLeader,
    /// The session was closed or evicted, or was opened with another token. None of its commands will be executed any
    /// more.
    UnknownSession,
    /// This connection is not attached to the session.
    NotAttached,
    /// This replica cannot tell what is current: it hears no leader, or it is still coming back from the loss of its disk.
    /// Another one may.
    NotCurrent,
    /// The request or a command exceeds the limit in bytes, or too many commands are outstanding.
    OverLimit {
        /// The limit, in bytes or in commands.
        limit: u32,
    },
}

impl Replies {
    /// Iterates over the replies. They must be well-formed, as they are after decoding.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        runs(&self.replies)
    }
}

pub(super) fn take_replies(frame: &mut Bytes) -> Result<Replies, DecodeError> {
    let session = SessionId(take_u64(frame)?);
    let first = CommandNumber(take_u64(frame)?);
    let count = take_u32(frame)?;
    let bytes = take_u32(frame)? as usize;
    if frame.len() < bytes {
        return Err(DecodeError::Short);
    }
    let replies = frame.split_to(bytes);
    check_run(&replies, count)?;
    Ok(Replies {
        session,
        first,
        count,
        replies,
    })
}

pub(super) fn put_refused(out: &mut BytesMut, refused: &Refused) {
    out.put_u8(REFUSED);
    out.put_u64_le(refused.session.0);
    out.put_u64_le(refused.expected.0);
    put_reason(out, refused.reason);
}

pub(super) fn put_reason(out: &mut BytesMut, reason: Reason) {
    let (code, argument) = match reason {
        Reason::Busy { retry_after_us } => (0, retry_after_us),
        Reason::Gap => (1, 0),
        Reason::NotLeader => (2, 0),
        Reason::UnknownSession => (3, 0),
        Reason::OverLimit { limit } => (4, limit),
        Reason::NotAttached => (5, 0),
        Reason::NotCurrent => (6, 0),
    };
    out.put_u8(code);
    out.put_u32_le(argument);
}

pub(super) fn take_refused(frame: &mut Bytes) -> Result<Refused, DecodeError> {
    Ok(Refused {
        session: SessionId(take_u64(frame)?),
        expected: CommandNumber(take_u64(frame)?),
        reason: take_reason(frame)?,
    })
}

pub(super) fn take_reason(frame: &mut Bytes) -> Result<Reason, DecodeError> {
    let code = take_u8(frame)?;
    let argument = take_u32(frame)?;
    match code {
        0 => Ok(Reason::Busy {
            retry_after_us: argument,
        }),
        1 => Ok(Reason::Gap),
        2 => Ok(Reason::NotLeader),
        3 => Ok(Reason::UnknownSession),
        4 => Ok(Reason::OverLimit { limit: argument }),
        5 => Ok(Reason::NotAttached),
        6 => Ok(Reason::NotCurrent),
        _ => Err(DecodeError::Kind(code)),
    }
}
