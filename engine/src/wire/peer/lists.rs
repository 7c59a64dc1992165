//! The messages that list any number of values.

use bytes::{BufMut, Bytes, BytesMut};

use crate::ids::{Ballot, Incarnation, Slot};
use crate::message::{
    AcceptedValue, CHOSEN_SLOTS_MAX, Chosen, Granted, PROMISE_SLOTS_MAX, Prefix, Promise, Value,
};
use crate::wire::DecodeError;
use crate::wire::frame::{take_u32, take_u64};

use super::references::put_prefix;
use super::{
    CHOSEN, HEAD_BYTES, PROMISE, PROMISE_BY_REFERENCE, put_ballot, take_ballot, take_confirmation,
    take_slot,
};

pub(super) fn put_chosen(head: &mut BytesMut, chosen: &Chosen) {
    head.put_u8(CHOSEN);
    head.put_u64_le(chosen.from.0);
    head.put_u32_le(chosen.values.len() as u32);
    reserve(head, chosen.values.iter(), 0);
    for value in &chosen.values {
        put_value(head, value);
    }
}

pub(super) fn take_chosen(frame: &mut Bytes) -> Result<Chosen, DecodeError> {
    let from = take_slot(frame)?;
    let count = take_count(frame, CHOSEN_SLOTS_MAX as u64)?;
    let mut values = Vec::new();
    for _ in 0..count {
        values.push(take_value(frame)?);
    }
    Ok(Chosen { from, values })
}

pub(super) fn put_promise(head: &mut BytesMut, promise: &Promise) {
    match promise.omitted {
        None => head.put_u8(PROMISE),
        Some(prefix) => {
            head.put_u8(PROMISE_BY_REFERENCE);
            put_prefix(head, prefix);
        }
    }
    put_ballot(head, promise.ballot);
    head.put_u64_le(promise.incarnation.0);
    head.put_u64_le(promise.commit_index.0);
    head.put_u64_le(promise.trim_floor.0);
    head.put_u32_le(promise.accepted.len() as u32);
    let values = promise.accepted.iter().map(|accepted| &accepted.value);
    reserve(head, values, size_of::<(Slot, Ballot)>());
    for accepted in &promise.accepted {
        head.put_u64_le(accepted.slot.0);
        put_ballot(head, accepted.ballot);
        put_value(head, &accepted.value);
    }
    put_ballot(head, promise.granted.confirmed.ballot);
    head.put_u64_le(promise.granted.confirmed.number);
    head.put_u64_le(promise.granted.ago_ns);
}

pub(super) fn take_promise(
    omitted: Option<Prefix>,
    frame: &mut Bytes,
) -> Result<Promise, DecodeError> {
    let ballot = take_ballot(frame)?;
    let incarnation = Incarnation(take_u64(frame)?);
    let commit_index = take_slot(frame)?;
    let trim_floor = take_slot(frame)?;
    let count = take_count(frame, PROMISE_SLOTS_MAX)?;
    let mut accepted = Vec::new();
    for _ in 0..count {
        accepted.push(AcceptedValue {
            slot: take_slot(frame)?,
            ballot: take_ballot(frame)?,
            value: take_value(frame)?,
        });
    }
    Ok(Promise {
        ballot,
        incarnation,
        commit_index,
        trim_floor,
        omitted,
        accepted,
        granted: Granted {
            confirmed: take_confirmation(frame)?,
            ago_ns: take_u64(frame)?,
        },
    })
}

/// The number of values that follow. Each takes more memory than it has bytes in the frame, so this is checked first.
fn take_count(frame: &mut Bytes, count_max: u64) -> Result<u64, DecodeError> {
    let count = take_u32(frame)?.into();
    (count <= count_max)
        .then_some(count)
        .ok_or(DecodeError::Range)
}

/// Makes room for these values, for `field_bytes` beside each, and for the fields after them. Queues count the length of a frame, so it
/// must not grow by doubling.
fn reserve<'a>(head: &mut BytesMut, values: impl Iterator<Item = &'a Value>, field_bytes: usize) {
    let each = values.map(|value| field_bytes + size_of::<u32>() + value.len());
    head.reserve(each.sum::<usize>() + HEAD_BYTES);
}

fn put_value(head: &mut BytesMut, value: &Value) {
    head.put_u32_le(value.len() as u32);
    head.put_slice(value);
}

fn take_value(frame: &mut Bytes) -> Result<Value, DecodeError> {
    let length = take_u32(frame)? as usize;
    if frame.len() < length {
        return Err(DecodeError::Short);
    }
    Ok(frame.split_to(length))
}
