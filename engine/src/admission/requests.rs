//! What follows from a single request: whether it is too large, which part of it is new, and the replies to the rest.

use bytes::{Buf, Bytes};

use crate::config::Limits;
use crate::ids::CommandNumber;
use crate::sessions::{SESSION_OUTSTANDING_MAX, Sessions};
use crate::wire::client::{LENGTH_BYTES, Request, ServerMessage};

/// The limit that a request exceeds from command `next` on, if any. Earlier ones may have been admitted under higher limits.
pub fn over_limit_from(request: &Request, next: CommandNumber, limits: &Limits) -> Option<u32> {
    let limit = over_limit(request, limits)?;
    if request.first >= next {
        return Some(limit);
    }
    let fresh = (request.end() > next).then(|| skip(request.clone(), next))?;
    over_limit(&fresh, limits)
}

fn over_limit(request: &Request, limits: &Limits) -> Option<u32> {
    if request.encoded_bytes() > limits.request_bytes_max {
        return Some(limits.request_bytes_max as u32);
    }
    // Only a long request can contain a long command, so the common case costs one comparison.
    if request.commands.len() > limits.command_bytes_max
        && request
            .iter()
            .any(|command| command.len() > limits.command_bytes_max)
    {
        return Some(limits.command_bytes_max as u32);
    }
    let outstanding = request.end().0.saturating_sub(request.acknowledged.0);
    (outstanding > SESSION_OUTSTANDING_MAX).then_some(SESSION_OUTSTANDING_MAX as u32)
}

/// The part of a request from command `next` on.
pub fn skip(mut request: Request, next: CommandNumber) -> Request {
    while request.first < next {
        let length = request.commands.get_u32_le() as usize;
        request.commands.advance(length);
        request.first = request.first.plus(1);
        request.count -= 1;
    }
    assert!(request.count > 0 && request.commands.len() >= LENGTH_BYTES);
    request
}

/// The cached replies to a repeated request, with a notice about those no longer cached.
pub fn repeat(request: &Request, first: CommandNumber, sessions: &Sessions) -> Vec<Bytes> {
    let session = request.session;
    let Some(kept) = sessions.cached(session, first, request.end()) else {
        return Vec::new();
    };
    let mut frames = kept.frames;
    let end = kept.from.min(request.end());
    if end > first {
        // These commands were executed but their replies are gone. The client must not conclude that they were not
        // executed.
        let gone = ServerMessage::Gone {
            session,
            first,
            end,
        };
        frames.insert(0, gone.encode());
    }
    frames
}
