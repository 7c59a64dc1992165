//! The progress of the WAL: `durable ≤ appended`, and how long records have been waiting for the disk.

use std::collections::VecDeque;

use crate::config::{UNSYNCED_RECORD_BYTES, unsynced_with_promises_max};
use crate::ids::{Lsn, Time};
use crate::message::Record;
use crate::output::Output;
use crate::paxos::silence::Silence;

#[derive(Clone, Debug)]
pub struct Persist {
    appended: Lsn,
    durable: Lsn,
    /// The time since the disk last completed something, or since the first record was appended while nothing was waiting.
    silence: Silence,
    /// Records that are not durable yet, with the memory that each uses.
    unsynced: VecDeque<(Lsn, usize)>,
    unsynced_bytes: usize,
    /// Above this limit, no values are accepted that a hanging or slow disk would queue up: leaders stop proposing,
    /// followers drop values, and replicas that are catching up stop fetching.
    unsynced_bytes_max: usize,
    /// Total bytes of all records appended so far, approximately as stored in the WAL.
    appended_bytes: u64,
    /// Each write is padded to a multiple of this.
    block_bytes: u64,
}

/// Approximate size of a record in the WAL in addition to its value.
const RECORD_OVERHEAD_BYTES: u64 = 64;

impl Persist {
    /// After recovery, everything in the WAL is durable. It pads each write to a multiple of `block_bytes`.
    pub fn new(last: Lsn, unsynced_bytes_max: usize, block_bytes: u64) -> Persist {
        Persist {
            appended: last,
            durable: last,
            silence: Silence::since(Time(0)),
            unsynced: VecDeque::new(),
            unsynced_bytes: 0,
            unsynced_bytes_max,
            appended_bytes: 0,
            block_bytes,
        }
    }

    pub fn append(&mut self, now: Time, record: Record, out: &mut Output) -> Lsn {
        if self.appended == self.durable {
            self.silence = Silence::since(now);
        }
        self.appended = self.appended.next();
        let bytes = value_bytes(&record);
        self.appended_bytes += stored_bytes(bytes);
        self.unsynced
            .push_back((self.appended, UNSYNCED_RECORD_BYTES + bytes));
        self.unsynced_bytes += UNSYNCED_RECORD_BYTES + bytes;
        out.records.push((self.appended, record));
        self.appended
    }

    /// Returns whether any further record has become durable.
    pub fn advance(&mut self, now: Time, durable: Lsn) -> bool {
        assert!(
            durable <= self.appended,
            "{durable:?} is durable but only {:?} was appended",
            self.appended
        );
        assert!(
            durable >= self.durable,
            "durable went back from {:?} to {durable:?}",
            self.durable
        );
        let news = durable > self.durable;
        if news {
            self.durable = durable;
            self.silence = Silence::since(now);
            // At least one write has ended. Under a light load, its padding is most of the log.
            self.appended_bytes = self.appended_bytes.next_multiple_of(self.block_bytes);
            while let Some((lsn, bytes)) = self.unsynced.front().copied() {
                if lsn > durable {
                    break;
                }
                self.unsynced.pop_front();
                self.unsynced_bytes -= bytes;
            }
        }
        news
    }

    /// The disk may have been suspended with this replica.
    pub fn on_pause(&mut self, gap_ns: u64) {
        if self.durable < self.appended {
            self.silence.excuse(gap_ns);
        }
    }

    /// Whether the disk keeps up well enough for another value.
    pub fn has_room(&self) -> bool {
        self.unsynced_bytes < self.unsynced_bytes_max
    }

    /// Whether it has caught up so far that it is worth while to give it more.
    pub fn has_much_room(&self) -> bool {
        self.unsynced_bytes <= self.unsynced_bytes_max / 2
    }

    /// Whether it keeps up well enough for another promise.
    pub fn has_room_for_promise(&self) -> bool {
        self.unsynced_bytes < unsynced_with_promises_max(self.unsynced_bytes_max)
    }

    /// Memory used by the records that are not durable yet.
    pub fn unsynced_bytes(&self) -> usize {
        self.unsynced_bytes
    }

    /// Total bytes of all records since the start, approximately as stored in the WAL, padding included.
    pub fn appended_bytes(&self) -> u64 {
        self.appended_bytes
    }

    pub fn durable(&self) -> Lsn {
        self.durable
    }

    pub fn appended(&self) -> Lsn {
        self.appended
    }

    /// Whether records have been waiting while the disk completed nothing for `stall_ns`.
    pub fn stalled(&self, now: Time, stall_ns: u64) -> bool {
        self.durable < self.appended && self.silence.ns(now) >= stall_ns
    }

    /// When [`Persist::stalled`] would become true.
    pub fn stall_at(&self, stall_ns: u64) -> Option<Time> {
        (self.durable < self.appended).then(|| self.silence.began_at().plus(stall_ns))
    }
}

pub fn value_bytes(record: &Record) -> usize {
    match record {
        Record::Accepted(accept) => accept.value.len(),
        Record::Chosen { value, .. } => value.len(),
        Record::Promised { .. } | Record::Settled { .. } | Record::Trimmed { .. } => 0,
    }
}

/// Approximate size in the WAL of a record whose value has `bytes` bytes.
pub fn stored_bytes(value_bytes: usize) -> u64 {
    value_bytes as u64 + RECORD_OVERHEAD_BYTES
}
