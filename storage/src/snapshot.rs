//! The snapshots of one replica. They are written in the background, and exist either completely and checked or not at
//! all. `snapshot::format` describes the files.
//!
//! ```text
//!   begin, append, finish ─► chunks ─► writer (thread): temporary file, sync, rename, directory sync ─► Durable
//!   read ──────────────────────────► reader (thread): parts of a complete one, checked ──────────────► Read
//! ```
//! Unlike in the WAL, no error here is final: nothing depends on a snapshot before it is durable, so a full disk or a
//! failed sync only costs the attempt.

#[doc(hidden)]
pub mod file;
#[doc(hidden)]
pub mod format;
mod joined_chunks;
mod listing;
mod reader;
mod restoring;
mod urgency;
mod workers;
mod writer;

use std::collections::VecDeque;

use bytes::Bytes;
use synod_engine::ids::Slot;
use synod_engine::message::SnapshotInfo;
use synod_engine::metrics::Report;
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};

use crate::buffer::AlignedBuffer;
use crate::config::{SNAPSHOT_BACKLOG_BYTES_MAX, SNAPSHOT_READ_BYTES_MAX, SNAPSHOT_READS_MAX};
use crate::disk::Disk;
use crate::error::OpenError;
use crate::metrics;
use crate::operator_log::OperatorLog;
use crate::signal::Signal;
use crate::worker::Worker;
pub use file::{Body, Owner, SnapshotError};
pub use format::slot_of_name;
use format::{CHUNK_BODY, CHUNK_BYTES, CHUNK_HEAD};
pub use listing::{CompleteSnapshots, Refused, list};
use reader::{ReadDone, ReadJob};
use urgency::{Attempt, Urgency};
use workers::workers;
pub(crate) use writer::TEMPORARY;
use writer::{Job, Outcome, WriterEvent};

/// Jobs passed to the writer's thread at a time. The others wait here.
const WRITER_JOBS_MAX: usize = 32;
/// Chunk buffers kept for reuse.
const SPARE_BUFFERS_MAX: usize = 4;
/// Those, the one that is being filled, and the buffers of the writer and the reader. All others count as backlog.
pub(crate) const BUFFERS_BYTES_MAX: usize =
    (SPARE_BUFFERS_MAX + 3) * CHUNK_BYTES + joined_chunks::JOINED_BYTES_MAX;

/// The snapshots in a directory, implementing the engine's [`SnapshotStore`].
pub struct Snapshots<D: Disk> {
    disk: D,
    owner: Owner,
    /// Oldest first.
    complete: Vec<SnapshotInfo>,
    /// The complete snapshots that are ahead of the WAL.
    ahead: Vec<Slot>,
    /// Unusable files of this replica, to be deleted at the next opportunity.
    waste: Vec<Slot>,
    writing: Option<CurrentSnapshot>,
    attempts: u64,
    /// Jobs waiting for the writer.
    queued: VecDeque<Job>,
    writer: Worker<Job, Outcome>,
    writer_jobs: usize,
    urgency: Urgency,
    spare: Vec<AlignedBuffer>,
    backlog: usize,
    reader: Worker<ReadJob, ReadDone>,
    /// Reads requested but not yet taken.
    reads: usize,
    events: VecDeque<SnapshotEvent>,
    /// What the system said to the last write that failed. An event only has words for it.
    pub(crate) last_failure: Option<std::io::Error>,
    log: OperatorLog,
    counts: Counts,
}

/// The snapshot being written.
struct CurrentSnapshot {
    attempt: Attempt,
    slot: Slot,
    filling: AlignedBuffer,
    filled: usize,
    finishing: bool,
}

#[derive(Default)]
struct Counts {
    durable: u64,
    failed: u64,
    abandoned: u64,
    unreadable: u64,
    removed: u64,
    bytes_written: u64,
    backlog_peak: u64,
    reads: u64,
    reads_refused: u64,
}

impl<D: Disk> Snapshots<D> {
    /// Lists the snapshots in a directory. Unusable ones are reported in the operator log and left in place. For the
    /// others, only header and footer are checked now, and the rest when it is read. `seed` must differ each time the
    /// store is opened. Without a signal there are no threads, and all work is done by the calls themselves.
    pub fn open(
        disk: D,
        owner: Owner,
        seed: u64,
        signal: Option<Signal>,
    ) -> Result<Snapshots<D>, OpenError> {
        let threads = OpenError::thread(disk.path(""));
        let (urgency, log) = (Urgency::default(), OperatorLog::default());
        let reports = (signal, log.clone());
        let (writer, reader) =
            workers(&disk, owner, seed, urgency.clone(), reports).map_err(threads)?;
        let (complete, refused) = list(&disk, owner)?;
        listing::sync(&disk, &complete)?;
        let is_ahead = |(_, origin): &&(SnapshotInfo, Origin)| *origin == Origin::Ahead;
        let ahead = complete.iter().filter(is_ahead);
        let ahead = ahead.map(|(info, _)| info.slot).collect();
        let mut snapshots = Snapshots {
            disk,
            owner,
            complete: complete.into_iter().map(|(info, _)| info).collect(),
            ahead,
            waste: Vec::new(),
            writing: None,
            attempts: 0,
            queued: VecDeque::new(),
            writer,
            writer_jobs: 0,
            urgency,
            spare: Vec::new(),
            backlog: 0,
            reader,
            reads: 0,
            events: VecDeque::new(),
            last_failure: None,
            log,
            counts: Counts::default(),
        };
        for (slot, error) in refused {
            snapshots.refuse(slot, &error);
            snapshots.log.add(format!("{error}; it is not used"));
        }
        Ok(snapshots)
    }

    /// Messages for the operator about unusable snapshots and other problems.
    pub fn operator_log(&self) -> OperatorLog {
        self.log.clone()
    }

    fn refuse(&mut self, slot: Slot, error: &SnapshotError) {
        self.complete.retain(|info| info.slot != slot);
        self.counts.unreadable += 1;
        if error.is_waste() {
            self.waste.push(slot);
        }
    }

    /// Adds a snapshot that has been written, replacing any previous one of the same slot.
    fn add(&mut self, info: SnapshotInfo, origin: Origin) {
        self.ahead.retain(|slot| *slot != info.slot);
        if origin == Origin::Ahead {
            self.ahead.push(info.slot);
        }
        self.waste.retain(|slot| *slot != info.slot);
        self.complete.retain(|other| other.slot != info.slot);
        self.complete.push(info);
        self.complete.sort_by_key(|info| info.slot);
    }

    fn order(&mut self, job: Job) {
        self.queued.push_back(job);
        self.pump();
    }

    fn pump(&mut self) {
        while self.writer_jobs < WRITER_JOBS_MAX
            && let Some(job) = self.queued.pop_front()
        {
            self.writer_jobs += 1;
            self.writer.start(job);
        }
    }

    /// Passes a full chunk, or the last one, to the writer.
    fn send_chunk(&mut self) {
        let next = self.buffer();
        if let Some(writing) = &mut self.writing {
            let chunk = std::mem::replace(&mut writing.filling, next);
            let filled = std::mem::take(&mut writing.filled);
            let attempt = writing.attempt;
            self.order(Job::Chunk(attempt, chunk, filled));
        }
    }

    fn buffer(&mut self) -> AlignedBuffer {
        let spare = self.spare.pop();
        spare.unwrap_or_else(|| AlignedBuffer::new(CHUNK_BYTES))
    }

    fn collect(&mut self) {
        while let Some(outcome) = self.writer.take() {
            self.writer_jobs -= 1;
            self.take_outcome(outcome);
        }
        self.pump();
        while let Some(done) = self.reader.take() {
            self.take_read(done);
        }
    }

    fn take_outcome(&mut self, outcome: Outcome) {
        self.backlog -= outcome.bytes;
        self.counts.bytes_written += outcome.bytes as u64;
        if let Some(buffer) = outcome.buffer
            && self.spare.len() < SPARE_BUFFERS_MAX
        {
            self.spare.push(buffer);
        }
        match outcome.news {
            WriterEvent::Nothing => {}
            WriterEvent::Durable(info, origin) => {
                self.counts.durable += 1;
                self.add(info, origin);
                if self.ends(outcome.attempt).is_some() {
                    self.events.push_back(SnapshotEvent::Durable(info));
                }
            }
            WriterEvent::Failed {
                why,
                cause,
                replaced,
            } => {
                self.last_failure = Some(cause);
                self.counts.failed += 1;
                if let Some((info, origin)) = replaced {
                    self.add(info, origin);
                }
                if let Some(slot) = self.ends(outcome.attempt) {
                    self.log.add(format!(
                        "the snapshot of slot {} could not be written, the next one is tried in time: {why}",
                        slot.0
                    ));
                    self.events.push_back(SnapshotEvent::Failed { slot, why });
                }
            }
            WriterEvent::Removed { count, left } => {
                self.counts.removed += count;
                self.waste.extend(left);
            }
        }
    }

    /// Ends the current snapshot if it belongs to this attempt, and returns its slot.
    fn ends(&mut self, attempt: Attempt) -> Option<Slot> {
        let ended = self.writing.take_if(|writing| writing.attempt == attempt)?;
        self.forget_queued(&ended);
        Some(ended.slot)
    }

    /// Removes the remaining jobs of this attempt. Its urgency ends with it.
    fn forget_queued(&mut self, ended: &CurrentSnapshot) {
        self.set_urgent(false);
        self.backlog -= ended.filled;
        self.queued.retain(|job| match job {
            Job::Chunk(attempt, _, bytes) if *attempt == ended.attempt => {
                self.backlog -= bytes;
                false
            }
            Job::Begin(attempt, _) | Job::Finish { attempt, .. } => *attempt != ended.attempt,
            Job::Chunk(..) | Job::Abandon(_) | Job::Remove(_) => true,
        });
    }

    fn take_read(&mut self, done: ReadDone) {
        let ReadDone {
            info,
            offset,
            outcome,
        } = done;
        let slot = info.slot;
        let event = match outcome {
            Ok(bytes) => SnapshotEvent::Read {
                slot,
                offset,
                bytes,
            },
            Err(why) => {
                // It may have been deleted in the meantime, or replaced by an intact one.
                if self.complete.contains(&info) {
                    self.complete.retain(|info| info.slot != slot);
                    self.waste.push(slot);
                    self.counts.unreadable += 1;
                    self.log.add(why.clone());
                }
                SnapshotEvent::Unreadable { slot, why }
            }
        };
        self.events.push_back(event);
    }
}

impl<D: Disk> Drop for Snapshots<D> {
    /// The end of the process waits for the writer, which may be freeing a large file in steps.
    fn drop(&mut self) {
        self.urgency.set(Attempt::LAST);
    }
}

impl<D: Disk> SnapshotStore for Snapshots<D> {
    fn complete(&self) -> &[SnapshotInfo] {
        &self.complete
    }

    fn begin(&mut self, slot: Slot) {
        assert!(self.writing.is_none(), "two snapshots are written at once");
        self.attempts += 1;
        let attempt = Attempt(self.attempts);
        let filling = self.buffer();
        self.writing = Some(CurrentSnapshot {
            attempt,
            slot,
            filling,
            filled: 0,
            finishing: false,
        });
        self.order(Job::Begin(attempt, slot));
    }

    fn set_urgent(&mut self, is_urgent: bool) {
        let urgent = is_urgent.then_some(Attempt(self.attempts));
        self.urgency.set(urgent.unwrap_or(Attempt::NONE));
    }

    fn append(&mut self, mut bytes: Bytes) {
        while !bytes.is_empty()
            && let Some(writing) = &mut self.writing
        {
            assert!(!writing.finishing, "appended to a finished snapshot");
            let part = bytes.split_to(bytes.len().min(CHUNK_BODY - writing.filled));
            let at = CHUNK_HEAD + writing.filled;
            writing.filling.as_mut_slice()[at..at + part.len()].copy_from_slice(&part);
            writing.filled += part.len();
            self.backlog += part.len();
            if writing.filled == CHUNK_BODY {
                self.send_chunk();
            }
        }
        assert!(
            self.backlog <= SNAPSHOT_BACKLOG_BYTES_MAX,
            "more of a snapshot waits for the disk than the engine allows"
        );
        self.counts.backlog_peak = self.counts.backlog_peak.max(self.backlog as u64);
    }

    fn backlog(&self) -> usize {
        // A chunk that is not full waits for the engine, and not for the disk.
        self.backlog - self.writing.as_ref().map_or(0, |writing| writing.filled)
    }

    fn origin(&self, slot: Slot) -> Origin {
        if self.ahead.contains(&slot) {
            Origin::Ahead
        } else {
            Origin::Replayable
        }
    }

    fn finish(&mut self, checksum: u64, origin: Origin) {
        if self
            .writing
            .as_ref()
            .is_some_and(|writing| writing.filled > 0)
        {
            self.send_chunk();
        }
        let Some(writing) = &mut self.writing else {
            return;
        };
        assert!(!writing.finishing, "a snapshot is finished once");
        writing.finishing = true;
        let (attempt, slot) = (writing.attempt, writing.slot);
        let replaces = self.complete.iter().any(|info| info.slot == slot);
        self.order(Job::Finish {
            attempt,
            checksum,
            origin,
            replaces,
        });
    }

    fn abandon(&mut self) {
        if let Some(ended) = self.writing.take() {
            self.counts.abandoned += 1;
            self.forget_queued(&ended);
            self.order(Job::Abandon(ended.attempt));
        }
    }

    fn read(&mut self, slot: Slot, offset: u64, bytes_max: usize) -> bool {
        if self.reads >= SNAPSHOT_READS_MAX {
            self.counts.reads_refused += 1;
            return false;
        }
        self.reads += 1;
        self.counts.reads += 1;
        match self.complete.iter().find(|info| info.slot == slot) {
            Some(info) => self.reader.start(ReadJob {
                info: *info,
                offset,
                bytes_max: bytes_max.min(SNAPSHOT_READ_BYTES_MAX),
            }),
            None => self.events.push_back(SnapshotEvent::Unreadable {
                slot,
                why: format!("there is no snapshot of slot {}", slot.0),
            }),
        }
        true
    }

    fn poll(&mut self) -> Option<SnapshotEvent> {
        self.collect();
        let event = self.events.pop_front()?;
        match event {
            SnapshotEvent::Read { .. } | SnapshotEvent::Unreadable { .. } => self.reads -= 1,
            SnapshotEvent::Durable(_) | SnapshotEvent::Failed { .. } => {}
        }
        Some(event)
    }

    fn drop_below(&mut self, slot: Slot) {
        self.ahead.retain(|ahead| *ahead >= slot);
        let superseded = self.complete.extract_if(.., |info| info.slot < slot);
        let mut gone: Vec<Slot> = superseded.map(|info| info.slot).collect();
        // A later start would take a damaged one for its fallback, and drop the intact one before it.
        let newest = (self.complete.iter()).fold(slot, |newest, info| newest.max(info.slot));
        gone.extend(self.waste.extract_if(.., |waste| *waste < newest));
        if !gone.is_empty() {
            self.order(Job::Remove(gone));
        }
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        let counts = &self.counts;
        report(metrics::SNAPSHOT_FILES, self.complete.len() as u64);
        report(metrics::SNAPSHOT_FILES_DURABLE, counts.durable);
        report(metrics::SNAPSHOT_FILES_FAILED, counts.failed);
        report(metrics::SNAPSHOT_FILES_ABANDONED, counts.abandoned);
        report(metrics::SNAPSHOT_FILES_UNREADABLE, counts.unreadable);
        report(metrics::SNAPSHOT_FILES_REMOVED, counts.removed);
        report(metrics::SNAPSHOT_WRITTEN_BYTES, counts.bytes_written);
        report(metrics::SNAPSHOT_BACKLOG_BYTES, self.backlog as u64);
        report(metrics::SNAPSHOT_BACKLOG_PEAK_BYTES, counts.backlog_peak);
        report(metrics::SNAPSHOT_READS, counts.reads);
        report(metrics::SNAPSHOT_READS_REFUSED, counts.reads_refused);
        report(metrics::SNAPSHOT_READ_SHORTAGES, self.reader.shortages());
    }
}
