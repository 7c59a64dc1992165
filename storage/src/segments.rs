//! The segments of an open WAL: the active one, those prepared in advance, and those that can be trimmed.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_engine::ids::Slot;
use synod_engine::metrics::Report;

use crate::allocator::{Hints, Job, Origin, Outcome, Prepared, SegmentAllocator};
use crate::config::{Options, SEGMENTS_RESERVED};
use crate::disk::Disk;
use crate::format::{GROUPS_AT, Identity, SegmentIdentity, Sequence, mix};
use crate::metrics;
use crate::operator_log::OperatorLog;
use crate::recovery::RecoveredLog;
use crate::retries::Retries;
use crate::signal::Signal;
use crate::worker::Worker;

/// The number of jobs that can wait for the allocator. A trim may drop many segments at once; the rest waits for the
/// next trim.
const ALLOCATOR_JOBS_MAX: usize = 256;

pub struct Segments<D: Disk> {
    pub segment_bytes: u64,
    ready_wanted: usize,
    active: Option<Active<D::File>>,
    /// Where the groups of the previous segment end.
    preceding_end: u64,
    prepared: VecDeque<Prepared<D::File>>,
    /// The number of segments that the allocator has been asked to prepare.
    preparing: usize,
    /// What the last attempt to prepare a segment has lacked.
    shortage: Option<Shortage>,
    /// Of the allocator's jobs that it repeats by itself.
    retries: Retries,
    allocator: Worker<Job, Outcome<D::File>>,
    allocator_jobs: usize,
    hints: Hints,
    /// Used segments that have not been dropped, oldest first, including the active one.
    live: VecDeque<Used>,
    /// The number of the oldest live segment, shared with the reader.
    live_from: Arc<AtomicU64>,
    /// No segment was ready when one was needed, and this has been counted.
    waiting: bool,
    log: OperatorLog,
    counts: Counts,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shortage {
    Room,
    FileHandles,
}

#[derive(Default)]
struct Counts {
    begun: u64,
    created: u64,
    preallocated: u64,
    recycled: u64,
    dropped: u64,
    deleted: u64,
    waits: u64,
    refused_for_room: u64,
    /// No file handle was free.
    refused_for_handles: u64,
}

/// The segment that is being written.
pub struct Active<F> {
    pub sequence: Sequence,
    pub identity: SegmentIdentity,
    pub file: F,
    /// The offset of the next group.
    pub position: u64,
}

struct Used {
    sequence: Sequence,
    /// The highest slot in this segment or an earlier one.
    slot_max: Slot,
}

impl<D: Disk> Segments<D> {
    /// Continues after a recovery, always with a new segment, because groups written earlier may remain after a cut.
    pub fn new(
        disk: D,
        signal: Option<Signal>,
        options: &Options,
        identity: &Identity,
        recovered: &RecoveredLog,
        log: OperatorLog,
    ) -> io::Result<Segments<D>> {
        let (hints, retries) = (Hints::default(), Retries::default());
        let mut allocator = SegmentAllocator {
            disk,
            cluster: identity.cluster,
            replica: identity.replica,
            segment_bytes: identity.segment_bytes,
            seed: mix(identity.incarnation.0, options.seed),
            next: recovered.next_sequence(),
            ready_files: recovered.ready_files.iter().cloned().collect(),
            ready_files_max: options.segments_recycled_max,
            unreadable: recovered.unreadable.clone(),
            hints: hints.clone(),
            throttled: signal.is_some(),
            lacked_room: false,
            retries: retries.clone(),
            log: log.clone(),
        };
        let used = &recovered.segments;
        let mut segments = Segments {
            segment_bytes: identity.segment_bytes,
            ready_wanted: options.segments_ready,
            active: None,
            preceding_end: used.last().map_or(0, |segment| segment.end),
            prepared: VecDeque::new(),
            preparing: 0,
            shortage: None,
            retries,
            allocator: Worker::new(
                "wal-keeper",
                ALLOCATOR_JOBS_MAX,
                signal,
                Box::new(move |jobs, done| jobs.drain(..).for_each(|job| done(allocator.run(job)))),
            )?,
            allocator_jobs: 0,
            hints,
            live: used
                .iter()
                .map(|segment| Used {
                    sequence: segment.sequence,
                    slot_max: segment.slot_max,
                })
                .collect(),
            live_from: Arc::new(AtomicU64::new(used.first().map_or(0, |s| s.sequence.0))),
            waiting: false,
            log,
            counts: Counts::default(),
        };
        for sequence in &recovered.empty {
            segments.order(Job::Renew(*sequence));
        }
        for _ in used.len() + recovered.empty.len()..options.segments_at_start {
            segments.order(Job::Prepare);
        }
        segments.order_missing();
        Ok(segments)
    }

    /// The number of the oldest live segment, kept up to date.
    pub fn live_from(&self) -> Arc<AtomicU64> {
        self.live_from.clone()
    }

    pub fn active_mut(&mut self) -> Option<&mut Active<D::File>> {
        self.active.as_mut()
    }

    pub fn active_sequence(&self) -> Sequence {
        self.active
            .as_ref()
            .map_or(Sequence(0), |active| active.sequence)
    }

    pub fn preceding_end(&self) -> u64 {
        self.preceding_end
    }

    /// The space left in the active segment.
    pub fn room(&self) -> u64 {
        self.active
            .as_ref()
            .map_or(0, |active| self.segment_bytes - active.position)
    }

    /// Changes to the next segment. Returns false if none is ready. All earlier groups must be durable.
    pub fn begin(&mut self, slot_max: Slot) -> bool {
        // The last prepared segment on a full disk is reserved for the next start, which cannot continue in the
        // current one.
        let is_short = self.shortage.is_some() || self.retries.is_full();
        let reserved = match is_short && self.active.is_some() {
            true => SEGMENTS_RESERVED,
            false => 0,
        };
        if self.prepared.len() <= reserved {
            self.counts.waits += u64::from(!self.waiting);
            self.note_waiting(true);
            return false;
        }
        let prepared = self.prepared.pop_front().expect("more than are reserved");
        self.note_waiting(false);
        if let Some(active) = &self.active {
            assert!(
                prepared.sequence == active.sequence.next(),
                "segments are used out of order"
            );
            self.preceding_end = active.position;
        }
        self.active = Some(Active {
            sequence: prepared.sequence,
            identity: prepared.identity,
            file: prepared.file,
            position: GROUPS_AT,
        });
        self.live.push_back(Used {
            sequence: prepared.sequence,
            slot_max,
        });
        self.counts.begun += 1;
        self.counts.preallocated += u64::from(prepared.origin == Origin::Preallocated);
        self.order_missing();
        true
    }

    /// The first segment after a start is worth waiting for: little is written before there is a leader.
    fn note_waiting(&mut self, waiting: bool) {
        self.waiting = waiting;
        let urgent = waiting && self.active.is_some();
        self.hints.waiting.store(urgent, Ordering::Relaxed);
    }

    /// A group was written to the active segment. `slot_max` is now the highest slot in the WAL.
    pub fn advance(&mut self, bytes: u64, slot_max: Slot) {
        let active = self.active.as_mut().expect("a group without a segment");
        active.position += bytes;
        assert!(
            active.position <= self.segment_bytes,
            "a group crosses its segment's end"
        );
        let newest = self.live.back_mut().expect("the active segment is live");
        newest.slot_max = slot_max;
        self.hints.written.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Handles what the allocator has finished.
    pub fn collect(&mut self) -> Result<(), String> {
        while let Some(outcome) = self.allocator.take() {
            self.allocator_jobs -= 1;
            match outcome {
                Outcome::Prepared(prepared) => self.take_in(prepared),
                Outcome::Dropped(dropped) => {
                    self.counts.dropped += 1;
                    self.counts.deleted += dropped.deleted;
                }
                Outcome::NoRoom { what, full } => self.note_full(&what, full),
                Outcome::Failed(what) => return Err(what),
            }
        }
        // The allocator's queue may have been full when the last segment was started, or the disk may have been full.
        self.order_missing();
        Ok(())
    }

    fn take_in(&mut self, prepared: Prepared<D::File>) {
        match prepared.origin {
            Origin::Earlier => {}
            Origin::Recycled => self.counts.recycled += 1,
            Origin::Filled | Origin::Preallocated => self.counts.created += 1,
        }
        self.preparing -= 1;
        self.prepared.push_back(prepared);
        if self.shortage.take().is_some() {
            self.log.add("there is room for segments again".to_string());
        }
    }

    /// This is not final, because nothing was promised about a segment that does not exist yet. The log continues with
    /// the prepared segments and then waits for space, as it would for a disk that hangs.
    fn note_full(&mut self, what: &str, full: bool) {
        self.preparing -= 1;
        self.counts.refused_for_room += u64::from(full);
        self.counts.refused_for_handles += u64::from(!full);
        let shortage = if full {
            Shortage::Room
        } else {
            Shortage::FileHandles
        };
        if self.shortage.replace(shortage).is_none() {
            self.log.add(format!(
                "{what}; the log goes on with the {} segments that are prepared ({SEGMENTS_RESERVED} stays in reserve \
                 for a restart), then waits until there is room",
                self.prepared.len()
            ));
        }
    }

    /// Drops the oldest segments whose slots are all below `floor`, but keeps those from `keep_from` on, because that
    /// one contains promise and floor. Returns whether there were any.
    pub fn recycle(&mut self, floor: Slot, keep_from: Sequence) -> bool {
        let mut dropped = false;
        while let Some(oldest) = self.live.front() {
            let needed = oldest.slot_max >= floor || oldest.sequence >= keep_from;
            if needed || self.allocator_jobs >= ALLOCATOR_JOBS_MAX {
                break;
            }
            let sequence = oldest.sequence;
            // This precedes the change to the file, so that a reader that notices the change knows the reason.
            self.live_from.store(sequence.next().0, Ordering::Release);
            self.live.pop_front();
            self.allocator_jobs += 1;
            self.allocator.start(Job::Recycle(sequence));
            dropped = true;
        }
        dropped
    }

    fn order_missing(&mut self) {
        while self.allocator_jobs < ALLOCATOR_JOBS_MAX
            && self.prepared.len() + self.preparing < self.wanted()
        {
            self.order(Job::Prepare);
        }
    }

    /// How many segments should be ready. After a shortage, the log can't use the reserve until another one has been prepared.
    fn wanted(&self) -> usize {
        match self.shortage {
            Some(_) => self.ready_wanted.max(SEGMENTS_RESERVED + 1),
            None => self.ready_wanted,
        }
    }

    fn order(&mut self, job: Job) {
        self.preparing += 1;
        self.allocator_jobs += 1;
        self.allocator.start(job);
    }

    /// Whether the allocator waits for space. While enough segments are ready it does not try again, so it would not notice any.
    pub fn is_full(&self) -> bool {
        let is_trying = self.prepared.len() < self.wanted();
        (is_trying && self.shortage == Some(Shortage::Room)) || self.retries.is_full()
    }

    pub fn report_metrics(&self, report: &mut Report<'_>) {
        let counts = &self.counts;
        report(metrics::WAL_SEGMENTS, counts.begun);
        report(metrics::WAL_SEGMENTS_CREATED, counts.created);
        report(metrics::WAL_SEGMENTS_PREALLOCATED, counts.preallocated);
        report(metrics::WAL_SEGMENTS_RECYCLED, counts.recycled);
        report(metrics::WAL_SEGMENTS_DROPPED, counts.dropped);
        report(metrics::WAL_SEGMENTS_DELETED, counts.deleted);
        report(metrics::WAL_SEGMENTS_LIVE, self.live.len() as u64);
        report(metrics::WAL_SEGMENTS_READY, self.prepared.len() as u64);
        report(metrics::WAL_WAITS_FOR_SEGMENT, counts.waits);
        let full_tries = counts.refused_for_room + self.retries.full_tries();
        report(metrics::WAL_DISK_FULL_TRIES, full_tries);
        report(
            metrics::WAL_NO_FILE_HANDLE_TRIES,
            counts.refused_for_handles,
        );
    }
}

impl<D: Disk> Drop for Segments<D> {
    fn drop(&mut self) {
        self.hints.stop.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests;
