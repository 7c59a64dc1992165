//! Accepts, and the question to pass some on.

use bytes::{BufMut, Bytes, BytesMut};

use crate::ids::ReplicaId;
use crate::message::{Accept, Relay};
use crate::wire::DecodeError;
use crate::wire::frame::{take_u8, take_u32};

use super::{RELAY, put_ballot, take_ballot, take_slot};

/// Returns the value, which is not copied.
pub(super) fn put_accept(head: &mut BytesMut, kind: u8, accept: &Accept) -> Bytes {
    head.put_u8(kind);
    put_ballot(head, accept.ballot);
    head.put_u64_le(accept.slot.0);
    head.put_u64_le(accept.commit_index.0);
    accept.value.clone()
}

pub(super) fn take_accept(frame: &mut Bytes) -> Result<Accept, DecodeError> {
    Ok(Accept {
        ballot: take_ballot(frame)?,
        slot: take_slot(frame)?,
        commit_index: take_slot(frame)?,
        value: std::mem::take(frame),
    })
}

pub(super) fn put_relay(head: &mut BytesMut, relay: Relay) {
    head.put_u8(RELAY);
    put_ballot(head, relay.ballot);
    head.put_u8(relay.to.0);
    head.put_u64_le(relay.kept_from.0);
    head.put_u64_le(relay.from.0);
    head.put_u32_le(relay.count);
}

pub(super) fn take_relay(frame: &mut Bytes) -> Result<Relay, DecodeError> {
    Ok(Relay {
        ballot: take_ballot(frame)?,
        to: ReplicaId(take_u8(frame)?),
        kept_from: take_slot(frame)?,
        from: take_slot(frame)?,
        count: take_u32(frame)?,
    })
}
