//! The encoding of a record within a group.
//!
//! ```text
//!   0  body bytes u32
//!   4  crc32c u32, over the segment's identity, the body length and everything from the lsn on
//!   8  lsn u64
//!  16  kind u8, ballot's replica u8 (Promised, Accepted, Settled; else zero), zero u8 × 6
//!  24  body:  Promised (1)  round u64
//!             Accepted (2)  round u64, slot u64, commit index u64, value
//!             Chosen   (3)  slot u64, value
//!             Trimmed  (4)  floor u64
//!             Settled  (5)  round u64, chosen u64
//! ```

use bytes::Bytes;
use synod_engine::ids::{Ballot, Lsn, ReplicaId, Slot};
use synod_engine::message::{Accept, Record};

use crate::checksum::{checked_copy, crc32c, crc32c_append};
use crate::format::{SegmentIdentity, u32_at, u64_at};

const HEAD_BYTES: usize = 24;
const PROMISED: u8 = 1;
const ACCEPTED: u8 = 2;
const CHOSEN: u8 = 3;
const TRIMMED: u8 = 4;
const SETTLED: u8 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordError {
    Damaged(&'static str),
    NewerKind(u8),
}

/// The size of `record` in a group.
pub fn encoded_bytes(record: &Record) -> usize {
    HEAD_BYTES
        + match record {
            Record::Promised { .. } | Record::Trimmed { .. } => 8,
            Record::Settled { .. } => 16,
            Record::Accepted(accept) => 24 + accept.value.len(),
            Record::Chosen { value, .. } => 8 + value.len(),
        }
}

/// The slot of the value in a record, and the value's length.
pub fn slot_of(record: &Record) -> Option<(Slot, usize)> {
    match record {
        Record::Accepted(accept) => Some((accept.slot, accept.value.len())),
        Record::Chosen { slot, value } => Some((*slot, value.len())),
        Record::Promised { .. } | Record::Settled { .. } | Record::Trimmed { .. } => None,
    }
}

/// Writes `record` to the start of `out` and returns its size. This is the only time that a value is copied on its way
/// to disk.
pub fn put(out: &mut [u8], identity: SegmentIdentity, lsn: Lsn, record: &Record) -> usize {
    let total = encoded_bytes(record);
    let out = &mut out[..total];
    let mut put_fields = |fields: &[u64]| {
        for (place, field) in out[HEAD_BYTES..].chunks_exact_mut(8).zip(fields) {
            place.copy_from_slice(&field.to_le_bytes());
        }
    };
    let (kind, replica, value): (_, _, &[u8]) = match record {
        Record::Promised { ballot } => {
            put_fields(&[ballot.round]);
            (PROMISED, ballot.replica.0, &[])
        }
        Record::Settled { ballot, chosen } => {
            put_fields(&[ballot.round, chosen.0]);
            (SETTLED, ballot.replica.0, &[])
        }
        Record::Accepted(accept) => {
            put_fields(&[accept.ballot.round, accept.slot.0, accept.commit_index.0]);
            (ACCEPTED, accept.ballot.replica.0, &accept.value)
        }
        Record::Chosen { slot, value } => {
            put_fields(&[slot.0]);
            (CHOSEN, 0, value)
        }
        Record::Trimmed { floor } => {
            put_fields(&[floor.0]);
            (TRIMMED, 0, &[])
        }
    };
    out[..4].copy_from_slice(&((total - HEAD_BYTES) as u32).to_le_bytes());
    out[8..16].copy_from_slice(&lsn.0.to_le_bytes());
    out[16..24].copy_from_slice(&[kind, replica, 0, 0, 0, 0, 0, 0]);
    let (front, place) = out.split_at_mut(total - value.len());
    let crc = checked_copy(value, place, checksum(front, identity));
    out[4..8].copy_from_slice(&crc.to_le_bytes());
    total
}

/// A checked record. Its value has not been copied.
pub struct RawRecord<'a> {
    pub lsn: Lsn,
    /// The size of the record, including its head.
    pub bytes: usize,
    body: &'a [u8],
    kind: u8,
    replica: ReplicaId,
}

/// Checks the record at the start of `from`, which must be unsealed.
pub fn take(from: &[u8], identity: SegmentIdentity) -> Result<RawRecord<'_>, RecordError> {
    if from.len() < HEAD_BYTES {
        return Err(RecordError::Damaged(
            "a record's head crosses the group's end",
        ));
    }
    let bytes = HEAD_BYTES + u32_at(from, 0) as usize;
    let Some(record) = from.get(..bytes) else {
        return Err(RecordError::Damaged("a record crosses the group's end"));
    };
    if checksum(record, identity) != u32_at(record, 4) {
        return Err(RecordError::Damaged("a record's checksum is wrong"));
    }
    let kind = record[16];
    let body = &record[HEAD_BYTES..];
    let enough = match kind {
        PROMISED | TRIMMED => body.len() == 8,
        SETTLED => body.len() == 16,
        ACCEPTED => body.len() >= 24,
        CHOSEN => body.len() >= 8,
        newer => return Err(RecordError::NewerKind(newer)),
    };
    if !enough || record[18..24].iter().any(|byte| *byte != 0) {
        return Err(RecordError::Damaged("a record's fields are wrong"));
    }
    Ok(RawRecord {
        lsn: Lsn(u64_at(record, 8)),
        bytes,
        body,
        kind,
        replica: ReplicaId(record[17]),
    })
}

impl RawRecord<'_> {
    /// The slot, and the offset of the value in the record.
    pub fn slot(&self) -> Option<(Slot, usize)> {
        match self.kind {
            ACCEPTED => Some((Slot(u64_at(self.body, 8)), HEAD_BYTES + 24)),
            CHOSEN => Some((Slot(u64_at(self.body, 0)), HEAD_BYTES + 8)),
            _ => None,
        }
    }

    /// The record with a copy of its value.
    pub fn to_record(&self) -> Record {
        let first = u64_at(self.body, 0);
        let ballot = Ballot {
            round: first,
            replica: self.replica,
        };
        match self.kind {
            PROMISED => Record::Promised { ballot },
            SETTLED => Record::Settled {
                ballot,
                chosen: Slot(u64_at(self.body, 8)),
            },
            ACCEPTED => Record::Accepted(Accept {
                ballot,
                slot: Slot(u64_at(self.body, 8)),
                commit_index: Slot(u64_at(self.body, 16)),
                value: Bytes::copy_from_slice(&self.body[24..]),
            }),
            CHOSEN => Record::Chosen {
                slot: Slot(first),
                value: Bytes::copy_from_slice(&self.body[8..]),
            },
            TRIMMED => Record::Trimmed { floor: Slot(first) },
            kind => unreachable!("record kind {kind} passed the check"),
        }
    }
}

fn checksum(record: &[u8], identity: SegmentIdentity) -> u32 {
    let mut context = [0; 12];
    context[..8].copy_from_slice(&identity.0.to_le_bytes());
    context[8..].copy_from_slice(&record[..4]);
    crc32c_append(crc32c(&context), &record[8..])
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDENTITY: SegmentIdentity = SegmentIdentity(3);

    /// A record of any kind and content, with a correct checksum.
    fn sealed(kind: u8, body: usize, reserved: Option<usize>) -> Vec<u8> {
        let mut record = vec![0; HEAD_BYTES + body];
        record[..4].copy_from_slice(&(body as u32).to_le_bytes());
        record[16] = kind;
        if let Some(at) = reserved {
            record[at] = 1;
        }
        let crc = checksum(&record, IDENTITY);
        record[4..8].copy_from_slice(&crc.to_le_bytes());
        record
    }

    #[test]
    fn a_body_must_be_long_enough_for_its_kind() {
        for (kind, lengths) in [
            (PROMISED, 8..=8),
            (ACCEPTED, 24..=100),
            (CHOSEN, 8..=100),
            (TRIMMED, 8..=8),
            (SETTLED, 16..=16),
        ] {
            for body in 0..=100 {
                let record = sealed(kind, body, None);
                let taken = take(&record, IDENTITY).map(|raw| raw.bytes);
                let expected = match lengths.contains(&body) {
                    true => Ok(HEAD_BYTES + body),
                    false => Err(RecordError::Damaged("a record's fields are wrong")),
                };
                assert_eq!(taken, expected, "kind {kind} with {body} bytes");
            }
        }
    }

    #[test]
    fn reserved_bytes_are_zero_and_other_kinds_are_newer() {
        for at in 18..24 {
            let record = sealed(ACCEPTED, 30, Some(at));
            let error = take(&record, IDENTITY).err();
            let wrong = RecordError::Damaged("a record's fields are wrong");
            assert_eq!(error, Some(wrong), "byte {at}");
        }
        for kind in [0, 6, 255] {
            let error = take(&sealed(kind, 8, None), IDENTITY).err();
            assert_eq!(error, Some(RecordError::NewerKind(kind)));
        }
    }

    #[test]
    fn a_record_ends_where_its_group_does() {
        let record = sealed(CHOSEN, 20, None);
        assert!(take(&record, IDENTITY).is_ok());
        for bytes in 0..record.len() {
            let error = take(&record[..bytes], IDENTITY).err();
            assert!(matches!(error, Some(RecordError::Damaged(_))), "{bytes}");
        }
    }
}
