//! The answers to frames for which there is no room before they reach the engine. Under overload, a refusal must be cheaper than the
//! work it avoids.

use bytes::Bytes;
use synod_engine::ids::{CommandNumber, SessionId};
use synod_engine::wire::DecodeError;
use synod_engine::wire::client::{
    ClientMessage, MembersReply, Queries, Reason, Refused, RunHead, ServerMessage, TransferRefusal,
    Unanswered,
};

use crate::frame::SkippedFrame;

/// The answers to the `frames` that found no room, and to one that was skipped after them. `turn_us` says, from its length, after
/// how many microseconds the skipped one may be sent again. An error stands for a frame that is malformed.
pub fn refusals(
    frames: &mut Vec<Bytes>,
    skipped_frame: Option<SkippedFrame>,
    retry_us: u32,
    turn_us: impl FnOnce(usize) -> u32,
) -> impl Iterator<Item = Result<Bytes, DecodeError>> {
    let last = skipped_frame.map(|frame| skipped(frame.head, turn_us(frame.bytes).max(retry_us)));
    let complete = frames.drain(..).map(move |frame| busy(frame, retry_us));
    complete.chain(last)
}

/// The answer to a complete frame, without its length prefix. Fails if that is malformed.
pub fn busy(frame: Bytes, retry_after_us: u32) -> Result<Bytes, DecodeError> {
    let reason = Reason::Busy { retry_after_us };
    let answer = match ClientMessage::decode(frame)? {
        ClientMessage::Request(request) => refused(request.session, request.first, reason),
        // The following requests will be refused as well, and the client will attach to its session again.
        ClientMessage::Attach { session, .. } => refused(session, CommandNumber::default(), reason),
        ClientMessage::Close { session } => refused(session, CommandNumber(u64::MAX), reason),
        // There is no session to refer to yet.
        ClientMessage::Open { token } => refused(SessionId::NONE, CommandNumber(token), reason),
        ClientMessage::Status | ClientMessage::Snapshot | ClientMessage::AskHeld { .. } => {
            refused(SessionId::NONE, CommandNumber::default(), reason)
        }
        ClientMessage::Transfer(_) => ServerMessage::TransferReply(Err(TransferRefusal::Busy)),
        ClientMessage::Members(_) => {
            let why = "the leader has no room for the request now";
            ServerMessage::MembersReply(MembersReply::Later(why.to_owned()))
        }
        ClientMessage::Queries(Queries { token, first, .. }) => unanswered(token, first, reason),
    };
    Ok(answer.encode())
}

/// The answer to a frame of which only the beginning was kept. Fails if that is no run of commands or queries.
fn skipped(head: Bytes, retry_after_us: u32) -> Result<Bytes, DecodeError> {
    let reason = Reason::Busy { retry_after_us };
    let answer = match RunHead::decode(head)? {
        RunHead::Commands { session, first } => refused(session, first, reason),
        RunHead::Queries { token, first } => unanswered(token, first, reason),
    };
    Ok(answer.encode())
}

fn refused(session: SessionId, expected: CommandNumber, reason: Reason) -> ServerMessage {
    ServerMessage::Refused(Refused {
        session,
        expected,
        reason,
    })
}

fn unanswered(token: u64, first: CommandNumber, reason: Reason) -> ServerMessage {
    ServerMessage::Unanswered(Unanswered {
        token,
        first,
        reason,
    })
}
