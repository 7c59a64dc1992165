//! The messages that name values instead of carrying them.

use bytes::{BufMut, Bytes, BytesMut};

use crate::message::{AcceptByReference, Holdings, Prefix};
use crate::wire::DecodeError;

use super::{ACCEPT_BY_REFERENCE, HOLDINGS, put_ballot, take_ballot, take_slot};

pub(super) fn put_holdings(head: &mut BytesMut, holdings: Holdings) {
    head.put_u8(HOLDINGS);
    put_ballot(head, holdings.ballot);
    put_prefix(head, holdings.prefix);
}

pub(super) fn take_holdings(frame: &mut Bytes) -> Result<Holdings, DecodeError> {
    Ok(Holdings {
        ballot: take_ballot(frame)?,
        prefix: take_prefix(frame)?,
    })
}

pub(super) fn put_prefix(head: &mut BytesMut, prefix: Prefix) {
    put_ballot(head, prefix.ballot);
    head.put_u64_le(prefix.through.0);
    head.put_u64_le(prefix.commit_index.0);
}

pub(super) fn take_prefix(frame: &mut Bytes) -> Result<Prefix, DecodeError> {
    Ok(Prefix {
        ballot: take_ballot(frame)?,
        through: take_slot(frame)?,
        commit_index: take_slot(frame)?,
    })
}

pub(super) fn put_reference(head: &mut BytesMut, reference: AcceptByReference) {
    head.put_u8(ACCEPT_BY_REFERENCE);
    put_ballot(head, reference.ballot);
    head.put_u64_le(reference.slot.0);
    head.put_u64_le(reference.commit_index.0);
    put_ballot(head, reference.accepted_at);
}

pub(super) fn take_reference(frame: &mut Bytes) -> Result<AcceptByReference, DecodeError> {
    Ok(AcceptByReference {
        ballot: take_ballot(frame)?,
        slot: take_slot(frame)?,
        commit_index: take_slot(frame)?,
        accepted_at: take_ballot(frame)?,
    })
}
