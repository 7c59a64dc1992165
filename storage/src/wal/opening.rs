//! Opening a WAL: recovering what is on disk, and continuing after it.

use std::collections::VecDeque;
use std::io;

use synod_engine::ids::{Incarnation, Lsn, Slot};
use synod_engine::recovery::{DiskSummary, SegmentEnd};

use super::{Counts, WalCore, group_bytes_max};
use crate::backend::Backend;
use crate::config::{Options, READS_IN_FLIGHT_MAX};
use crate::disk::{Disk, OpenMode};
use crate::error::OpenError;
use crate::format::{Identity, Sequence};
use crate::group::Carryover;
use crate::operator_log::OperatorLog;
use crate::reader::Reader;
use crate::recovery::{Cut, Hole, RecoveredLog, Replayed, Segment, recover};
use crate::segments::Segments;
use crate::worker::Worker;

/// What was found when a WAL was opened.
pub struct OpenSummary {
    /// The incarnation of the disk.
    pub incarnation: Incarnation,
    /// The last record. New ones follow it.
    pub last: Lsn,
    /// The state established by the records.
    pub carried: Carryover,
    /// The number of records replayed.
    pub records: u64,
    /// The size of the segments that contain them, in bytes.
    pub bytes: u64,
    /// Records that were durable but can no longer be read.
    pub holes: Vec<Hole>,
    /// Where a torn tail was cut off.
    pub cut: Option<Cut>,
    /// The number of used segments skipped because the snapshot covers their contents.
    pub segments_skipped: u64,
    /// The segments, oldest first, whether they were read or skipped.
    pub segments: Vec<SegmentEnd>,
}

impl OpenSummary {
    /// What the engine has to know apart from the records.
    pub fn on_disk(&self) -> DiskSummary {
        DiskSummary {
            incarnation: self.incarnation,
            last: self.last,
            promised: self.carried.promised,
            trim_floor: self.carried.trim_floor,
            segments: self.segments.clone(),
        }
    }
}

fn segment_end(segment: &Segment, segment_bytes: u64) -> SegmentEnd {
    SegmentEnd {
        slot_max: segment.slot_max,
        bytes: segment.end,
        unused_bytes: segment_bytes.saturating_sub(segment.end),
    }
}

impl<B: Backend> WalCore<B> {
    /// Replays the records on the disk of `backend` that a snapshot up to `covers` does not include, and continues
    /// after them.
    pub fn open(
        backend: B,
        options: Options,
        identity: &Identity,
        covers: Slot,
        visit: &mut dyn FnMut(Replayed),
    ) -> Result<(WalCore<B>, OpenSummary), OpenError> {
        let disk = backend.disk().clone();
        let recovered = recover(&disk, identity, covers, visit)?;
        // The contents may come from the page cache of a killed process, and are only certain to be durable after a
        // sync.
        for segment in recovered.segments.iter().filter(|segment| segment.readable) {
            let name = segment.sequence.segment_name();
            disk.open(&name, OpenMode::Read)
                .and_then(|file| disk.sync(&file))
                .map_err(OpenError::io("syncing", disk.path(&name)))?;
        }
        let opened = OpenSummary {
            incarnation: identity.incarnation,
            last: recovered.last,
            carried: recovered.carried,
            records: recovered.records,
            bytes: recovered.bytes,
            holes: recovered.holes.clone(),
            cut: recovered.cut.clone(),
            segments_skipped: recovered.segments_skipped,
            segments: recovered
                .segments
                .iter()
                .map(|segment| segment_end(segment, identity.segment_bytes))
                .collect(),
        };
        let wal = WalCore::new(backend, options, identity, recovered)
            .map_err(OpenError::thread(disk.path("")))?;
        Ok((wal, opened))
    }

    fn new(
        backend: B,
        options: Options,
        identity: &Identity,
        recovered: RecoveredLog,
    ) -> io::Result<WalCore<B>> {
        let (disk, signal) = (backend.disk().clone(), backend.signal());
        let log = OperatorLog::default();
        let segments = Segments::new(
            disk.clone(),
            signal.clone(),
            &options,
            identity,
            &recovered,
            log.clone(),
        )?;
        let mut reader = Reader::new(disk, segments.live_from());
        let reader = Worker::patient(
            "wal-reader",
            READS_IN_FLIGHT_MAX,
            (signal, log.clone()),
            move |job| reader.read(job),
        )?;
        let last_used = recovered.segments.last();
        Ok(WalCore {
            group_bytes_max: group_bytes_max(identity.segment_bytes),
            writes_in_flight_max: options.writes_in_flight_max,
            pending_bytes_max: options.pending_bytes_max,
            pending: VecDeque::new(),
            pending_bytes: 0,
            appended: recovered.last,
            sealed: recovered.last,
            durable: recovered.last,
            carried: recovered.carried,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            next_ticket: 1,
            durable_sequence: last_used.map_or(Sequence(0), |segment| segment.sequence),
            durable_floor: recovered.carried.trim_floor,
            wanted_floor: Slot::ZERO,
            segments,
            index: recovered.index,
            reader,
            reads_in_flight: 0,
            read: VecDeque::new(),
            failed: None,
            retries: backend.retries(),
            full: false,
            log,
            counts: Counts::default(),
            backend,
        })
    }
}
