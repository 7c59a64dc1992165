//! The write-ahead log: group commit, durability in order, segments and reads. It is generic over the backend, so that
//! production, tests and simulator run the same code.

mod opening;

use std::collections::VecDeque;
use std::io;

use synod_engine::ids::{Ballot, Lsn, Slot};
use synod_engine::message::{Accept, Record, Value};
use synod_engine::metrics::Report;
use synod_engine::seams::{Wal, WalError, WalRead};

use crate::backend::{Backend, GroupWrite};
use crate::config::{
    GROUP_BYTES_MAX, IN_FLIGHT_BYTES_MAX, READ_RUNS_MAX, READ_SLOTS_MAX, READS_IN_FLIGHT_MAX,
    RECORD_BYTES_MAX,
};
use crate::disk::Disk;
use crate::error::explain;
use crate::format::{GROUPS_AT, PAGE, Sequence};
use crate::group::{self, Carryover, GroupHeader};
use crate::index::{Index, Location, Run, gather};
use crate::metrics;
use crate::operator_log::OperatorLog;
use crate::reader::{ReadDone, ReadJob};
use crate::record;
use crate::retries::Retries;
use crate::segments::Segments;
use crate::worker::Worker;

pub use opening::OpenSummary;

/// The write-ahead log over any [`Backend`]. It forms groups of records and tracks which of them are durable.
pub struct WalCore<B: Backend> {
    backend: B,
    group_bytes_max: usize,
    writes_in_flight_max: usize,
    pending_bytes_max: usize,

    /// Records appended but not yet sealed into a group.
    pending: VecDeque<Record>,
    pending_bytes: usize,
    /// `durable ≤ sealed ≤ appended`, asserted after each change.
    appended: Lsn,
    sealed: Lsn,
    durable: Lsn,
    /// The state established by the sealed records.
    carried: Carryover,

    /// Groups being written, in the order of their records. A completed one is only removed from the front.
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    next_ticket: u64,

    segments: Segments<B::Disk>,
    /// The segment with the newest durable group. The state in that group makes older segments dispensable.
    durable_sequence: Sequence,
    durable_floor: Slot,
    wanted_floor: Slot,

    index: Index,
    reader: Worker<ReadJob, ReadDone>,
    reads_in_flight: usize,
    /// Completed reads that have not been taken.
    read: VecDeque<ReadDone>,

    failed: Option<WalError>,
    /// Statistics on writes that the backend repeats.
    retries: Retries,
    /// A write is waiting for space, and the operator was told.
    full: bool,
    log: OperatorLog,
    counts: Counts,
}

/// A group that was passed to the backend.
struct InFlight {
    ticket: u64,
    last: Lsn,
    bytes: usize,
    done: bool,
    sequence: Sequence,
    offset: u64,
    /// The state of the WAL once this group is durable.
    carried: Carryover,
    runs: Vec<Run>,
}

#[derive(Default)]
struct Counts {
    groups: u64,
    syncs: u64,
    records: u64,
    bytes: u64,
    waits_for_depth: u64,
    /// The last record that is counted there, however often the WAL is polled.
    waited: Lsn,
    reads: u64,
    reads_refused: u64,
    reads_damaged: u64,
    pending_bytes_peak: u64,
}

impl<B: Backend> WalCore<B> {
    /// The backend, for tests and simulators that control the disk.
    pub fn backend_mut(&mut self) -> &mut B {
        &mut self.backend
    }

    /// The last record appended.
    pub fn appended(&self) -> Lsn {
        self.appended
    }

    /// Messages for the operator while the WAL is in use. The handle remains valid when the WAL is moved.
    pub fn operator_log(&self) -> OperatorLog {
        self.log.clone()
    }

    /// Starts to write groups, as long as there are records and the limit on concurrent writes allows it.
    fn pump(&mut self) {
        while !self.pending.is_empty() && self.failed.is_none() {
            let deep = self.in_flight.len() >= self.writes_in_flight_max
                || self.in_flight_bytes >= IN_FLIGHT_BYTES_MAX;
            if deep {
                let has_grown =
                    std::mem::replace(&mut self.counts.waited, self.appended) < self.appended;
                self.counts.waits_for_depth += u64::from(has_grown);
                break;
            }
            if !self.has_room() {
                // A new segment may only start when everything before it is durable. This tells recovery that a
                // segment with a successor is complete.
                if !self.in_flight.is_empty() || !self.segments.begin(self.carried.slot_max) {
                    break;
                }
            }
            if !self.start_group() {
                break;
            }
        }
        // In every turn, because writes may be waiting for another attempt.
        if self.failed.is_none()
            && let Err(error) = self.backend.flush()
        {
            self.fail_at("submitting a write to", &error);
        }
    }

    /// Whether there is a segment with room for the next record.
    fn has_room(&self) -> bool {
        let next = self.pending.front().map_or(0, record::encoded_bytes);
        group::bytes_for(next) as u64 <= self.segments.room()
    }

    /// Seals the next group and passes it to the backend. Returns false if no buffer is free.
    fn start_group(&mut self) -> bool {
        let Some(mut buffer) = self.backend.take_buffer() else {
            return false;
        };
        let room = (self.group_bytes_max as u64).min(self.segments.room());
        let room = group::capacity(room as usize);
        let (count, records_bytes) = fitting(&self.pending, room);
        let header = GroupHeader {
            bytes: group::bytes_for(records_bytes),
            records: count as u32,
            records_bytes,
            first: self.sealed.next(),
            durable: self.durable,
            preceding_end: self.segments.preceding_end(),
            carried: self.carried,
        };
        let mut runs = Vec::new();
        let active = self.segments.active_mut();
        let active = active.expect("a group without a segment");
        let (carried, offset) = (&mut self.carried, active.position);
        let (sequence, identity) = (active.sequence, active.identity);
        let memory = buffer.next_part(header.bytes);
        let records = self.pending.iter().take(count);
        group::build(memory, &header, identity, offset, records, |item, place| {
            carried.absorb(item);
            if let Some((slot, bytes)) = record::slot_of(item) {
                let location = Location {
                    sequence,
                    identity,
                    offset,
                    group_bytes: header.bytes as u32,
                    at: place.at as u32,
                };
                gather(&mut runs, slot, location, bytes);
            }
        });
        self.pending.drain(..count);
        self.pending_bytes -= records_bytes;
        self.sealed = Lsn(self.sealed.0 + count as u64);
        assert!(
            self.sealed <= self.appended,
            "more was sealed than appended"
        );
        let write = GroupWrite {
            ticket: self.next_ticket,
            file: active.file.clone(),
            offset,
            buffer,
        };
        self.note_started(&header, runs, sequence, offset);
        self.backend.start_write(write);
        true
    }

    fn note_started(
        &mut self,
        header: &GroupHeader,
        runs: Vec<Run>,
        sequence: Sequence,
        offset: u64,
    ) {
        self.segments
            .advance(header.bytes as u64, self.carried.slot_max);
        self.in_flight.push_back(InFlight {
            ticket: self.next_ticket,
            last: self.sealed,
            bytes: header.bytes,
            done: false,
            sequence,
            offset,
            carried: self.carried,
            runs,
        });
        self.in_flight_bytes += header.bytes;
        self.next_ticket += 1;
        self.counts.groups += 1;
        self.counts.records += u64::from(header.records);
        self.counts.bytes += header.bytes as u64;
    }

    /// Handles what the backend and the allocator have finished.
    fn collect(&mut self) {
        while let Some(written) = self.backend.take_written() {
            let at = self
                .in_flight
                .iter()
                .position(|group| group.ticket == written.ticket);
            let group = &mut self.in_flight[at.expect("a write that was never started")];
            match written.outcome {
                Ok(()) => {
                    assert!(!group.done, "a write ended twice");
                    group.done = true;
                    self.in_flight_bytes -= group.bytes;
                    self.counts.syncs += u64::from(!written.shares_sync);
                }
                Err(error) => {
                    let name = group.sequence.segment_name();
                    let path = self.backend.disk().path(&name);
                    let (path, offset, error) = (path.display(), group.offset, explain(&error));
                    let what = format!(
                        "writing {} bytes to {path}, offset {offset}: {error}",
                        group.bytes
                    );
                    self.fail(what);
                }
            }
        }
        self.advance();
        self.note_room();
        if let Err(what) = self.segments.collect() {
            self.fail(what);
        }
    }

    /// Tells the operator when writes start to wait for space, and when there is space again. In the meantime the log
    /// stands still, as with a disk that hangs.
    fn note_room(&mut self) {
        let full = self.retries.is_full();
        if full == self.full {
            return;
        }
        self.full = full;
        let group = self.in_flight.iter().find(|group| !group.done);
        let sequence = group.map_or(self.durable_sequence, |group| group.sequence);
        let path = self.backend.disk().path(&sequence.segment_name());
        let path = path.display();
        self.log.add(match full {
            true => format!(
                "writing {path}: no space left on its disk, or in a quota; the log waits until there is room"
            ),
            false => format!("writing {path}: there is room again, the log goes on"),
        });
    }

    /// Durability follows the order of the records: a group that overtook an earlier one has to wait for it.
    fn advance(&mut self) {
        if self.failed.is_some() {
            return;
        }
        while self.in_flight.front().is_some_and(|group| group.done) {
            let Some(group) = self.in_flight.pop_front() else {
                break;
            };
            assert!(
                group.last > self.durable && group.last <= self.sealed,
                "durable moves out of order"
            );
            self.durable = group.last;
            self.durable_sequence = group.sequence;
            self.durable_floor = group.carried.trim_floor;
            group
                .runs
                .into_iter()
                .for_each(|run| self.index.insert(run));
        }
    }

    /// Handles what the reader has finished.
    fn collect_read(&mut self) {
        while let Some(done) = self.reader.take() {
            self.read.push_back(done);
        }
    }

    /// Drops the oldest segments whose slots are all below the requested floor, provided that the floor is durable.
    fn recycle(&mut self) {
        let floor = self.wanted_floor.min(self.durable_floor);
        if self.failed.is_none() && self.segments.recycle(floor, self.durable_sequence) {
            self.index.forget_below(floor);
        }
        self.index.forget_some();
    }

    fn fail_at(&mut self, what: &str, error: &io::Error) {
        let sequence = self.segments.active_sequence();
        let path = self.backend.disk().path(&sequence.segment_name());
        self.fail(format!("{what} {}: {}", path.display(), explain(error)));
    }

    /// The failure is permanent, because later successes would prove nothing about what was lost.
    fn fail(&mut self, what: String) {
        self.failed.get_or_insert(WalError(what));
    }
}

impl<B: Backend> Wal for WalCore<B> {
    fn append(&mut self, lsn: Lsn, record: &Record) {
        let bytes = record::encoded_bytes(record);
        assert!(
            lsn == self.appended.next(),
            "{lsn:?} appended behind {:?}",
            self.appended
        );
        assert!(
            bytes <= RECORD_BYTES_MAX.min(group::capacity(self.group_bytes_max)),
            "a record of {bytes} bytes is over the limit"
        );
        self.appended = lsn;
        self.pending_bytes += bytes;
        assert!(
            self.pending_bytes <= self.pending_bytes_max,
            "{} bytes wait for the disk, the engine's windows allow {}",
            self.pending_bytes,
            self.pending_bytes_max
        );
        let pending = self.pending_bytes as u64;
        self.counts.pending_bytes_peak = self.counts.pending_bytes_peak.max(pending);
        self.pending.push_back(record.clone());
    }

    fn pending_bytes_max(&self) -> usize {
        self.pending_bytes_max
    }

    fn submit(&mut self) {
        self.pump();
    }

    fn has_backlog(&self) -> bool {
        !self.pending.is_empty()
    }

    fn durable(&mut self) -> Result<Lsn, WalError> {
        self.collect();
        self.collect_read();
        self.pump();
        self.recycle();
        match &self.failed {
            Some(failed) => Err(failed.clone()),
            None => Ok(self.durable),
        }
    }

    fn read(&mut self, from: Slot, through: Slot, bytes_max: usize) -> bool {
        if self.reads_in_flight >= READS_IN_FLIGHT_MAX {
            self.counts.reads_refused += 1;
            return false;
        }
        let runs = self.index.find(from, through, READ_RUNS_MAX, bytes_max);
        self.reads_in_flight += 1;
        self.counts.reads += 1;
        self.reader.start(ReadJob {
            from,
            runs,
            slots_max: READ_SLOTS_MAX,
            bytes_max,
        });
        true
    }

    fn take_read(&mut self) -> Result<Option<WalRead>, WalError> {
        if let Some(failed) = &self.failed {
            return Err(failed.clone());
        }
        self.collect_read();
        let Some(done) = self.read.pop_front() else {
            return Ok(None);
        };
        self.reads_in_flight -= 1;
        if let Some(damage) = done.damage {
            self.counts.reads_damaged += 1;
            self.log.add(damage);
        }
        Ok(Some(done.read))
    }

    fn trim(&mut self, floor: Slot) {
        self.wanted_floor = self.wanted_floor.max(floor);
        self.recycle();
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        let counts = &self.counts;
        report(metrics::WAL_SYNCS, counts.syncs);
        report(metrics::WAL_RING_CALLS, self.backend.ring_calls());
        report(metrics::WAL_GROUPS, counts.groups);
        report(metrics::WAL_RECORDS, counts.records);
        report(metrics::WAL_BYTES, counts.bytes);
        self.segments.report_metrics(report);
        let full = self.segments.is_full() || self.full;
        report(metrics::WAL_DISK_FULL, u64::from(full));
        self.retries.report_metrics(report);
        report(metrics::WAL_WAITS_FOR_DEPTH, counts.waits_for_depth);
        report(metrics::WAL_READS, counts.reads);
        report(metrics::WAL_READS_REFUSED, counts.reads_refused);
        report(metrics::WAL_READ_SHORTAGES, self.reader.shortages());
        report(metrics::WAL_READS_DAMAGED, counts.reads_damaged);
        report(metrics::WAL_WRITES_IN_FLIGHT, self.in_flight.len() as u64);
        report(metrics::WAL_IN_FLIGHT_BYTES, self.in_flight_bytes as u64);
        report(metrics::WAL_PENDING_BYTES, self.pending_bytes as u64);
        report(metrics::WAL_PENDING_PEAK_BYTES, counts.pending_bytes_peak);
        report(metrics::WAL_INDEX_SLOTS, self.index.slots());
        report(metrics::WAL_INDEX_RUNS, self.index.runs() as u64);
        report(metrics::WAL_APPENDED_LSN, self.appended.0);
        report(metrics::WAL_SEALED_LSN, self.sealed.0);
        report(metrics::WAL_DURABLE_LSN, self.durable.0);
    }
}

/// The maximum length of a value for segments of this size, in any kind of record.
pub fn value_bytes_max(segment_bytes: u64) -> usize {
    let empty = Record::Accepted(Accept {
        ballot: Ballot::ZERO,
        slot: Slot::ZERO,
        commit_index: Slot::ZERO,
        value: Value::new(),
    });
    let room = RECORD_BYTES_MAX.min(group::capacity(group_bytes_max(segment_bytes)));
    room - record::encoded_bytes(&empty)
}

/// The maximum size of a group for segments of this size.
pub fn group_bytes_max(segment_bytes: u64) -> usize {
    let room = (segment_bytes - GROUPS_AT).min(GROUP_BYTES_MAX as u64) as usize;
    room - room % PAGE
}

/// How many of the first records fit into `room` bytes, and their total size.
fn fitting(pending: &VecDeque<Record>, room: usize) -> (usize, usize) {
    let mut total = 0;
    for (count, record) in pending.iter().enumerate() {
        let bytes = record::encoded_bytes(record);
        if total + bytes > room {
            assert!(count > 0, "a record was given a group that cannot hold it");
            return (count, total);
        }
        total += bytes;
    }
    (pending.len(), total)
}

#[cfg(test)]
mod tests;
