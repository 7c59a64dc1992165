//! Messages between replicas.
//!
//! The fields have a fixed width and the order of the struct, so that decoding takes a few loads and no allocation per
//! field. The value of an Accept is at the end of its frame, so that one buffer serves every peer.

mod accepts;
mod lists;
mod references;

use bytes::{BufMut, Bytes, BytesMut};

use crate::ids::{Ballot, Incarnation, ReplicaId, ReplicaSet, Slot};
use crate::message::{
    Accepted, Confirmation, Confirmed, Fetch, FetchSnapshot, Heartbeat, HeartbeatRole, Held, Known,
    Message, Missing, Prepare, ReadIndex, ReadQuestion, Reject, SnapshotInfo, SnapshotPart,
    StateHash, TakeOver,
};

use super::frame::{exhausted, take_u8, take_u32, take_u64};
use super::{DecodeError, FRAME_PREFIX_BYTES, Frame, Lane};
use accepts::{put_accept, put_relay, take_accept, take_relay};
use lists::{put_chosen, put_promise, take_chosen, take_promise};
use references::{put_holdings, put_reference, take_holdings, take_prefix, take_reference};

/// Large enough for the longest head of fixed length, that of a heartbeat.
const HEAD_BYTES: usize = 80;

const PREPARE: u8 = 1;
const PROMISE: u8 = 2;
const REJECT: u8 = 3;
const ACCEPT: u8 = 4;
const ACCEPTED: u8 = 5;
const HEARTBEAT: u8 = 6;
const FETCH: u8 = 7;
const CHOSEN: u8 = 8;
const FETCH_SNAPSHOT: u8 = 9;
const SNAPSHOT_PART: u8 = 10;
const STATE_HASH: u8 = 11;
const KNOWN: u8 = 12;
const CONFIRM: u8 = 13;
const CONFIRMED: u8 = 14;
const TAKE_OVER: u8 = 15;
const READ_QUESTION: u8 = 16;
const READ_INDEX: u8 = 17;
const ASK_HELD: u8 = 18;
const HELD: u8 = 19;
const MISSING: u8 = 20;
const HOLDINGS: u8 = 21;
const PROMISE_BY_REFERENCE: u8 = 22;
const ACCEPT_BY_REFERENCE: u8 = 23;
const RELAY: u8 = 24;
const RELAYED: u8 = 25;
/// The last of them. New ones come after it, and need a new version of the network format.
pub const KIND_MAX: u8 = RELAYED;

/// The lane of a message. Values never use the control lane, so that heartbeats and acknowledgements never wait for
/// data. A question about values follows them, so that it doesn't arrive before them.
pub fn lane(message: &Message) -> Lane {
    match message {
        // That of a former leader would otherwise wait behind the values that it has sent.
        Message::Promise(promise) if promise.accepted.is_empty() => Lane::Control,
        Message::Accept(_)
        | Message::AcceptByReference(_)
        | Message::Promise(_)
        | Message::AskHeld(_) => Lane::Data,
        // If a relay becomes the leader, its own values overtake those that it has passed on.
        Message::Chosen(_) | Message::Relayed(_) | Message::SnapshotPart(_) => Lane::Bulk,
        Message::Prepare(_)
        | Message::Holdings(_)
        | Message::Reject(_)
        | Message::Accepted(_)
        | Message::Heartbeat(_)
        | Message::Fetch(_)
        | Message::FetchSnapshot(_)
        | Message::Known(_)
        | Message::StateHash(_)
        | Message::Confirm(_)
        | Message::Confirmed(_)
        | Message::TakeOver(_)
        | Message::ReadQuestion(_)
        | Message::ReadIndex(_)
        | Message::Missing(_)
        | Message::Relay(_)
        | Message::Held(_) => Lane::Control,
    }
}

/// Encodes a message for any number of recipients.
pub fn encode(message: &Message) -> Frame {
    let mut head = BytesMut::with_capacity(HEAD_BYTES);
    head.put_u32_le(0);
    let body = put_message(&mut head, message);
    let length = (head.len() - FRAME_PREFIX_BYTES + body.len()) as u32;
    head[..FRAME_PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
    Frame {
        head: head.freeze(),
        body,
    }
}

/// Writes kind and fields to the head of the frame, and returns the tail, which is not copied.
fn put_message(head: &mut BytesMut, message: &Message) -> Bytes {
    match message {
        Message::Prepare(prepare) => put_prepare(head, prepare),
        Message::Promise(promise) => put_promise(head, promise),
        Message::Reject(reject) => {
            head.put_u8(REJECT);
            put_ballot(head, reject.promised);
        }
        Message::Accept(accept) => return put_accept(head, ACCEPT, accept),
        Message::Relayed(accept) => return put_accept(head, RELAYED, accept),
        Message::Relay(relay) => put_relay(head, *relay),
        Message::Accepted(Accepted {
            ballot,
            through,
            member_since,
        }) => put_progress(head, ACCEPTED, (*ballot, *through, *member_since)),
        Message::Held(Held {
            ballot,
            through,
            member_since,
        }) => put_progress(head, HELD, (*ballot, *through, *member_since)),
        Message::AskHeld(ballot) => {
            head.put_u8(ASK_HELD);
            put_ballot(head, *ballot);
        }
        Message::Missing(missing) => put_missing(head, *missing),
        Message::Holdings(holdings) => put_holdings(head, *holdings),
        Message::AcceptByReference(reference) => put_reference(head, *reference),
        Message::Heartbeat(heartbeat) => put_heartbeat(head, heartbeat),
        Message::Fetch(fetch) => {
            head.put_u8(FETCH);
            head.put_u64_le(fetch.from.0);
            head.put_u64_le(fetch.through.0);
        }
        Message::Chosen(chosen) => put_chosen(head, chosen),
        Message::Known(known) => {
            head.put_u8(KNOWN);
            head.put_u8(u8::from(known.took_part));
            head.put_u64_le(known.commit_index.0);
        }
        Message::FetchSnapshot(fetch) => put_fetch_snapshot(head, fetch),
        Message::SnapshotPart(part) => {
            head.put_u8(SNAPSHOT_PART);
            put_snapshot(head, part.snapshot);
            head.put_u64_le(part.offset);
            return part.bytes.clone();
        }
        Message::StateHash(hash) => put_state_hash(head, hash),
        Message::Confirm(confirmation) => put_confirmation(head, CONFIRM, *confirmation),
        Message::Confirmed(confirmed) => put_confirmed(head, *confirmed),
        Message::TakeOver(take_over) => put_take_over(head, *take_over),
        Message::ReadQuestion(question) => put_read_question(head, READ_QUESTION, *question),
        Message::ReadIndex(read_index) => put_read_index(head, *read_index),
    }
    Bytes::new()
}

/// Decodes a frame without its length prefix. Values remain slices of `frame`.
pub fn decode(mut frame: Bytes) -> Result<Message, DecodeError> {
    let frame = &mut frame;
    let message = match take_u8(frame)? {
        PREPARE => Message::Prepare(take_prepare(frame)?),
        PROMISE => Message::Promise(take_promise(None, frame)?),
        PROMISE_BY_REFERENCE => Message::Promise(take_promise(Some(take_prefix(frame)?), frame)?),
        HOLDINGS => Message::Holdings(take_holdings(frame)?),
        ACCEPT_BY_REFERENCE => Message::AcceptByReference(take_reference(frame)?),
        REJECT => Message::Reject(Reject {
            promised: take_ballot(frame)?,
        }),
        ACCEPT => Message::Accept(take_accept(frame)?),
        RELAYED => Message::Relayed(take_accept(frame)?),
        RELAY => Message::Relay(take_relay(frame)?),
        ACCEPTED => Message::Accepted(Accepted {
            ballot: take_ballot(frame)?,
            through: take_slot(frame)?,
            member_since: take_slot(frame)?,
        }),
        ASK_HELD => Message::AskHeld(take_ballot(frame)?),
        HELD => Message::Held(Held {
            ballot: take_ballot(frame)?,
            through: take_slot(frame)?,
            member_since: take_slot(frame)?,
        }),
        MISSING => Message::Missing(take_missing(frame)?),
        HEARTBEAT => Message::Heartbeat(take_heartbeat(frame)?),
        FETCH => Message::Fetch(Fetch {
            from: take_slot(frame)?,
            through: take_slot(frame)?,
        }),
        CHOSEN => Message::Chosen(take_chosen(frame)?),
        KNOWN => Message::Known(Known {
            took_part: match take_u8(frame)? {
                0 => false,
                1 => true,
                _ => return Err(DecodeError::Range),
            },
            commit_index: take_slot(frame)?,
        }),
        FETCH_SNAPSHOT => Message::FetchSnapshot(take_fetch_snapshot(frame)?),
        SNAPSHOT_PART => Message::SnapshotPart(SnapshotPart {
            snapshot: take_snapshot(frame)?,
            offset: take_u64(frame)?,
            bytes: std::mem::take(frame),
        }),
        STATE_HASH => Message::StateHash(StateHash {
            slot: take_slot(frame)?,
            machine: take_u64(frame)?,
            sessions: take_u64(frame)?,
        }),
        CONFIRM => Message::Confirm(take_confirmation(frame)?),
        CONFIRMED => Message::Confirmed(take_confirmed(frame)?),
        TAKE_OVER => Message::TakeOver(take_take_over(frame)?),
        READ_QUESTION => Message::ReadQuestion(take_read_question(frame)?),
        READ_INDEX => Message::ReadIndex(take_read_index(frame)?),
        kind => return Err(DecodeError::Kind(kind)),
    };
    exhausted(frame)?;
    Ok(message)
}

/// How far an acceptor is with the values of a leader.
fn put_progress(
    head: &mut BytesMut,
    kind: u8,
    (ballot, through, member_since): (Ballot, Slot, Slot),
) {
    head.put_u8(kind);
    put_ballot(head, ballot);
    head.put_u64_le(through.0);
    head.put_u64_le(member_since.0);
}

fn put_prepare(head: &mut BytesMut, prepare: &Prepare) {
    head.put_u8(PREPARE);
    put_ballot(head, prepare.ballot);
    head.put_u64_le(prepare.commit_index.0);
    put_ballot(head, prepare.successor_of);
}

fn take_prepare(frame: &mut Bytes) -> Result<Prepare, DecodeError> {
    Ok(Prepare {
        ballot: take_ballot(frame)?,
        commit_index: take_slot(frame)?,
        successor_of: take_ballot(frame)?,
    })
}

fn put_state_hash(head: &mut BytesMut, hash: &StateHash) {
    head.put_u8(STATE_HASH);
    head.put_u64_le(hash.slot.0);
    head.put_u64_le(hash.machine);
    head.put_u64_le(hash.sessions);
}

fn put_missing(head: &mut BytesMut, missing: Missing) {
    head.put_u8(MISSING);
    put_ballot(head, missing.ballot);
    head.put_u64_le(missing.from.0);
}

fn take_missing(frame: &mut Bytes) -> Result<Missing, DecodeError> {
    Ok(Missing {
        ballot: take_ballot(frame)?,
        from: take_slot(frame)?,
    })
}

fn put_take_over(head: &mut BytesMut, take_over: TakeOver) {
    head.put_u8(TAKE_OVER);
    put_ballot(head, take_over.ballot);
    head.put_u64_le(take_over.commit_index.0);
    head.put_u64_le(take_over.lease_void_through);
}

fn take_take_over(frame: &mut Bytes) -> Result<TakeOver, DecodeError> {
    Ok(TakeOver {
        ballot: take_ballot(frame)?,
        commit_index: take_slot(frame)?,
        lease_void_through: take_u64(frame)?,
    })
}

fn put_confirmed(head: &mut BytesMut, confirmed: Confirmed) {
    put_confirmation(head, CONFIRMED, confirmed.confirmation);
    head.put_u64_le(confirmed.member_since.0);
}

fn take_confirmed(frame: &mut Bytes) -> Result<Confirmed, DecodeError> {
    Ok(Confirmed {
        confirmation: take_confirmation(frame)?,
        member_since: take_slot(frame)?,
    })
}

fn put_confirmation(head: &mut BytesMut, kind: u8, confirmation: Confirmation) {
    head.put_u8(kind);
    put_ballot(head, confirmation.ballot);
    head.put_u64_le(confirmation.number);
}

fn take_confirmation(frame: &mut Bytes) -> Result<Confirmation, DecodeError> {
    Ok(Confirmation {
        ballot: take_ballot(frame)?,
        number: take_u64(frame)?,
    })
}

fn put_read_question(head: &mut BytesMut, kind: u8, question: ReadQuestion) {
    head.put_u8(kind);
    head.put_u64_le(question.life);
    head.put_u64_le(question.number);
}

fn take_read_question(frame: &mut Bytes) -> Result<ReadQuestion, DecodeError> {
    Ok(ReadQuestion {
        life: take_u64(frame)?,
        number: take_u64(frame)?,
    })
}

fn put_read_index(head: &mut BytesMut, read_index: ReadIndex) {
    put_read_question(head, READ_INDEX, read_index.question);
    put_ballot(head, read_index.ballot);
    head.put_u64_le(read_index.commit_index.0);
}

fn take_read_index(frame: &mut Bytes) -> Result<ReadIndex, DecodeError> {
    Ok(ReadIndex {
        question: take_read_question(frame)?,
        ballot: take_ballot(frame)?,
        commit_index: take_slot(frame)?,
    })
}

fn put_fetch_snapshot(head: &mut BytesMut, fetch: &FetchSnapshot) {
    head.put_u8(FETCH_SNAPSHOT);
    head.put_u8(u8::from(fetch.snapshot.is_some()));
    if let Some(snapshot) = fetch.snapshot {
        put_snapshot(head, snapshot);
    }
    head.put_u64_le(fetch.offset);
    head.put_u32_le(fetch.bytes);
}

fn take_fetch_snapshot(frame: &mut Bytes) -> Result<FetchSnapshot, DecodeError> {
    Ok(FetchSnapshot {
        snapshot: match take_u8(frame)? {
            0 => None,
            1 => Some(take_snapshot(frame)?),
            _ => return Err(DecodeError::Range),
        },
        offset: take_u64(frame)?,
        bytes: take_u32(frame)?,
    })
}

fn put_snapshot(head: &mut BytesMut, snapshot: SnapshotInfo) {
    head.put_u64_le(snapshot.slot.0);
    head.put_u64_le(snapshot.bytes);
    head.put_u64_le(snapshot.checksum);
}

fn take_snapshot(frame: &mut Bytes) -> Result<SnapshotInfo, DecodeError> {
    Ok(SnapshotInfo {
        slot: take_slot(frame)?,
        bytes: take_u64(frame)?,
        checksum: take_u64(frame)?,
    })
}

fn put_heartbeat(head: &mut BytesMut, heartbeat: &Heartbeat) {
    head.put_u8(HEARTBEAT);
    put_ballot(head, heartbeat.ballot);
    let (role, incarnation) = match heartbeat.role {
        HeartbeatRole::Leader => (0, Incarnation::FOUNDING),
        HeartbeatRole::Follower => (1, Incarnation::FOUNDING),
        HeartbeatRole::Leaderless => (2, Incarnation::FOUNDING),
        HeartbeatRole::Candidate => (3, Incarnation::FOUNDING),
        HeartbeatRole::Readmitting { incarnation } => (4, incarnation),
        HeartbeatRole::Newcomer => (5, Incarnation::FOUNDING),
        HeartbeatRole::Elected => (6, Incarnation::FOUNDING),
    };
    head.put_u8(role);
    head.put_u64_le(incarnation.0);
    head.put_u64_le(heartbeat.member_since.0);
    head.put_u16_le(heartbeat.heard_from.0);
    head.put_u64_le(heartbeat.commit_index.0);
    head.put_u64_le(heartbeat.received.0);
    head.put_u64_le(heartbeat.stored.0);
    head.put_u32_le(heartbeat.unsynced_bytes);
    head.put_u64_le(heartbeat.trim_floor.0);
}

fn take_heartbeat(frame: &mut Bytes) -> Result<Heartbeat, DecodeError> {
    Ok(Heartbeat {
        ballot: take_ballot(frame)?,
        role: take_role(frame)?,
        member_since: take_slot(frame)?,
        heard_from: {
            let low = take_u8(frame)?;
            let high = take_u8(frame)?;
            ReplicaSet(u16::from_le_bytes([low, high]))
        },
        commit_index: take_slot(frame)?,
        received: take_slot(frame)?,
        stored: take_slot(frame)?,
        unsynced_bytes: take_u32(frame)?,
        trim_floor: take_slot(frame)?,
    })
}

fn take_role(frame: &mut Bytes) -> Result<HeartbeatRole, DecodeError> {
    let role = take_u8(frame)?;
    let incarnation = Incarnation(take_u64(frame)?);
    match (role, incarnation) {
        (0, Incarnation::FOUNDING) => Ok(HeartbeatRole::Leader),
        (1, Incarnation::FOUNDING) => Ok(HeartbeatRole::Follower),
        (2, Incarnation::FOUNDING) => Ok(HeartbeatRole::Leaderless),
        (3, Incarnation::FOUNDING) => Ok(HeartbeatRole::Candidate),
        (4, incarnation) => Ok(HeartbeatRole::Readmitting { incarnation }),
        (5, Incarnation::FOUNDING) => Ok(HeartbeatRole::Newcomer),
        (6, Incarnation::FOUNDING) => Ok(HeartbeatRole::Elected),
        _ => Err(DecodeError::Range),
    }
}

fn put_ballot(head: &mut BytesMut, ballot: Ballot) {
    head.put_u64_le(ballot.round);
    head.put_u8(ballot.replica.0);
}

fn take_ballot(frame: &mut Bytes) -> Result<Ballot, DecodeError> {
    Ok(Ballot {
        round: take_u64(frame)?,
        replica: ReplicaId(take_u8(frame)?),
    })
}

fn take_slot(frame: &mut Bytes) -> Result<Slot, DecodeError> {
    take_u64(frame).map(Slot)
}

#[cfg(test)]
mod tests;
