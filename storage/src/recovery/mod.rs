//! Recovery of the WAL from its segments: everything durable, with holes where some of it can no longer be read, or an
//! error.
//!
//! A crash may leave unwritten or torn groups that were never acknowledged; these are cut off. Everything else that is
//! missing was durable, and is damage. Following "Protocol-Aware Recovery for Consensus-Based Storage" (Alagappan et
//! al., FAST'18), a replica survives damage: its peers know what it lost, as long as it does not vote as if it had
//! never known it. Damage followed by an intact group of this WAL is therefore a *hole*, which recovery reports before
//! it continues with that group. The group's header contains the promise, the trim floor and the highest slot as they
//! were before its records, so that no lost record made a higher promise or had a higher slot. Damage that is not
//! followed by an intact group is an error, because the lost records may have contained a promise that nobody else
//! knows.
//!
//! Guarantees of the writer (`wal.rs`, `segments.rs`):
//! 1. Groups are written to segment n + 1 only when all of segment n is durable. The header of its first group therefore
//!    shows where the groups of segment n end, and that everything before was durable.
//! 2. The `durable` field of a header was true when the group was sealed, and no recovery ever cuts below it.
//! 3. A process only writes to segments that it has started itself. A group that was cut is therefore *dead*: it remains
//!    in its segment, while its lsns are reused in a later one.
//!
//! If there is no group where one is expected, let `expected` be the lsn with which it would start. The next intact
//! group G is alive, and everything before it is a hole, if one of these conditions holds:
//! - The end of G's segment is known from (1), and G lies before it.
//! - An intact header in G's segment states that the lsn before G's first one was durable. A header in a later segment
//!   does not count, because it may refer to groups that reuse the lsns of dead ones (3).
//! - Every sector from the expected place, or from the start of G's segment, up to G was written since the file was last
//!   reused. Then the groups before G were complete on disk and there was no gap due to a crash. According to (1), the
//!   same is true of earlier segments.
//!
//! A group only counts if all of it can be verified, including its records. Data from clients cannot imitate one: each
//! sector starts with its own stamp, which is derived from the segment's identity, and only the sector of a header has
//! the kind of stamp that starts a group.
//!
//! If no later group is alive, the WAL ends here:
//! - If an intact header states that `expected` was durable, this is damage and an error, even if part of what is missing
//!   was not durable.
//! - If the first sector has a current stamp but a wrong header, or all stamps are current and the checksum is wrong,
//!   this is also damage and an error, because a disk writes sectors atomically.
//! - If a later segment is missing or has a damaged header, nobody knows what it contained, which is an error too.
//! - A page that the disk can't read, here or later, is also an error. Before a live group, it counts like a sector that was lost.
//! - Otherwise there is a sector without a current stamp, which was never written: the write was torn, or never started.
//!   Everything after it overtook that write and was never acknowledged. It is cut off.
//!
//! Recovery does not change anything on disk. Damaged groups remain, and the next recovery finds the same holes.
//!
//! There is a limit to what can be detected. If a disk loses whole sectors of the last acknowledged groups, and no
//! later header shows that they were durable, they look as if they had never been written. The same applies if the
//! newest used segment is deleted together with all prepared ones after it, and to everything that follows if a disk loses
//! four megabytes in a row of that segment (`image.rs`).

mod headers;
mod hole;
mod image;
mod start;
mod tail;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use synod_engine::ids::{Lsn, Slot};
use synod_engine::message::Record;

use crate::disk::Disk;
use crate::error::OpenError;
use crate::format::{GROUPS_AT, Identity, SECTOR, SegmentIdentity, Sequence};
use crate::group::{self, Carryover, Found, GroupHeader, Place};
use crate::index::{Index, Location, gather};
use crate::record::{RawRecord, RecordError};
use headers::{SegmentFile, SegmentSummary};
use hole::Behind;
use image::Image;

/// A record's number and location, for messages and tools.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordAt {
    /// The number of the record.
    pub lsn: Lsn,
    /// The file of its segment.
    pub file: PathBuf,
    /// The offset of its group, which is what one write holds.
    pub group_offset: u64,
    /// The offset of the record in the file. Parts of it may be stored elsewhere in its group, because every sector
    /// starts with a stamp.
    pub offset: u64,
}

/// An item of the replay. Items come in the order of their lsns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replayed {
    /// An intact record.
    Record(RecordAt, Record),
    /// A range of lost records.
    Hole(Hole),
}

/// A range of the WAL that was durable but can no longer be read. It is followed by an intact group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The records from `first` up to but not including `next` are lost. A hole at the start of the WAL begins with 1,
    /// because it is unknown how many of its records had been trimmed. A dead record may have been replayed with the lsn `first`.
    pub first: Lsn,
    /// The first record after the hole.
    pub next: Lsn,
    /// The state in the header of the following group: no lost record made a higher promise or had a higher slot.
    pub carried: Carryover,
    /// The file in which the damage begins.
    pub file: PathBuf,
    /// The offset of the damage in the file.
    pub offset: u64,
    /// What is wrong there.
    pub why: String,
}

/// A used segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// Its number.
    pub sequence: Sequence,
    /// Whether its header could be read. Otherwise nothing else is known about the segment.
    pub readable: bool,
    /// The offset at which its groups end.
    pub end: u64,
    /// The number of intact groups.
    pub groups: u64,
    /// The last record in this segment or an earlier one.
    pub last: Lsn,
    /// The highest slot in this segment or an earlier one. If the highest is in a hole, this is an upper bound.
    pub slot_max: Slot,
}

/// The place where the WAL was cut because the last write was incomplete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The file of the segment.
    pub file: PathBuf,
    /// The offset in the file.
    pub offset: u64,
    /// What was found there.
    pub why: String,
}

impl RecoveredLog {
    /// The number after the last used segment.
    pub fn next_sequence(&self) -> Sequence {
        self.segments
            .last()
            .map_or(Sequence::FIRST, |last| last.sequence.next())
    }
}

/// The result of a recovery: everything needed to continue the WAL.
pub(crate) struct RecoveredLog {
    pub segments: Vec<Segment>,
    /// Prepared segments that contain no records.
    pub empty: Vec<Sequence>,
    pub ready_files: Vec<String>,
    pub last: Lsn,
    pub carried: Carryover,
    pub records: u64,
    pub bytes: u64,
    pub holes: Vec<Hole>,
    /// The segments with a page that the disk could not read.
    pub unreadable: BTreeSet<Sequence>,
    pub cut: Option<Cut>,
    pub index: Index,
    /// The number of used segments skipped because a snapshot covers them. They are never read, because if a group in
    /// one of them is damaged, an older record would be mistaken for the newest one of its slot.
    pub segments_skipped: u64,
}

/// The current position of the recovery.
#[derive(Clone, Copy, PartialEq, Eq)]
struct At {
    segment: usize,
    offset: u64,
    /// The number of groups visited in this segment.
    groups: u64,
}

/// What was found where a group was expected.
enum Gap {
    /// It was written and has changed since, or its file is gone. A crash cannot cause this.
    Damaged {
        offset: u64,
        why: String,
    },
    /// The sector at this offset of the segment was not written, or was lost.
    Torn {
        offset: u64,
    },
    Unwritten,
}

struct Recovery<'a, D: Disk> {
    disk: &'a D,
    identity: &'a Identity,
    /// The last slot covered by the snapshot, or zero without one.
    covers: Slot,
    visit: &'a mut dyn FnMut(Replayed),
    found: RecoveredLog,
    /// The groups already visited are unsealed in it.
    image: Image<D::File>,
}

/// Reads the WAL in order, beginning with the segment that contains the first slot after `covers`. A snapshot covers
/// everything before, except the promise and the trim floor, which are in that segment's header. With zero, everything
/// is read. Nothing is modified.
pub(crate) fn recover<D: Disk>(
    disk: &D,
    identity: &Identity,
    covers: Slot,
    visit: &mut dyn FnMut(Replayed),
) -> Result<RecoveredLog, OpenError> {
    let mut recovery = Recovery::new(disk, identity, covers, visit);
    let summaries = recovery.scan_headers()?;
    let start = recovery.start(&summaries);
    if start == 0 {
        recovery.check_front(&summaries)?;
    } else {
        recovery.pass_over(&summaries[..=start]);
    }
    recovery.replay(&summaries, start)?;
    Ok(recovery.found)
}

impl<'a, D: Disk> Recovery<'a, D> {
    fn new(
        disk: &'a D,
        identity: &'a Identity,
        covers: Slot,
        visit: &'a mut dyn FnMut(Replayed),
    ) -> Self {
        Recovery {
            disk,
            identity,
            covers,
            visit,
            found: RecoveredLog {
                segments: Vec::new(),
                empty: Vec::new(),
                ready_files: Vec::new(),
                last: Lsn::ZERO,
                carried: Carryover::default(),
                records: 0,
                bytes: 0,
                holes: Vec::new(),
                unreadable: BTreeSet::new(),
                cut: None,
                index: Index::default(),
                segments_skipped: 0,
            },
            image: Image::new(identity.segment_bytes),
        }
    }

    /// Goes from one intact group to the next until there are no more.
    fn replay(&mut self, summaries: &[SegmentSummary], start: usize) -> Result<(), OpenError> {
        let mut at = At {
            segment: start,
            offset: GROUPS_AT,
            groups: 0,
        };
        loop {
            let gap = self.walk(summaries, &mut at)?;
            match self.behind(summaries, at, &gap)? {
                Behind::Group {
                    segment,
                    offset,
                    header,
                } => {
                    self.skip(summaries, at, &header, (segment, offset), gap);
                    let groups = if segment == at.segment { at.groups } else { 0 };
                    at = At {
                        segment,
                        offset,
                        groups,
                    };
                }
                Behind::Nothing { durable, written } => {
                    return self.end(summaries, at, gap, durable, written);
                }
            }
        }
    }

    /// Visits consecutive intact groups, across segments, up to the first place without one.
    fn walk(&mut self, summaries: &[SegmentSummary], at: &mut At) -> Result<Gap, OpenError> {
        loop {
            let summary = &summaries[at.segment];
            let SegmentFile::Readable { identity, .. } = summary.file else {
                let (offset, why) = summary.damage();
                return Ok(Gap::Damaged { offset, why });
            };
            let next = summaries
                .get(at.segment + 1)
                .and_then(SegmentSummary::first_group);
            let end = next.map_or(self.identity.segment_bytes, |next| next.preceding_end);
            if !self.image.holds(summary.sequence) {
                self.open(summary.sequence)?;
            }
            while at.offset < end {
                match self.replay_group(summary.sequence, identity, at.offset, end)? {
                    Ok(bytes) => {
                        at.offset += bytes;
                        at.groups += 1;
                    }
                    Err(gap) => return Ok(gap),
                }
            }
            let Some(next) = next else {
                return Ok(Gap::Unwritten);
            };
            if next.first != self.found.last.next() {
                return Ok(Gap::Damaged {
                    offset: at.offset,
                    why: "its last lsn is not the one before the next segment's first".to_string(),
                });
            }
            self.leave(summary, at.offset, at.groups);
            *at = At {
                segment: at.segment + 1,
                offset: GROUPS_AT,
                groups: 0,
            };
        }
    }

    /// Visits the records of the group at `offset` in the loaded image, and returns the size of the group. Either all
    /// of its records are visited or none.
    fn replay_group(
        &mut self,
        sequence: Sequence,
        identity: SegmentIdentity,
        offset: u64,
        end: u64,
    ) -> Result<Result<u64, Gap>, OpenError> {
        let path = self.disk.path(&sequence.segment_name());
        self.read_on(offset, SECTOR, end)?;
        let first = &self.image[offset..offset + SECTOR as u64];
        if let Ok(header) = group::read_header(first, identity, offset, end - offset) {
            self.read_on(offset, header.bytes, end)?;
        }
        let rest = &mut self.image[offset..end];
        let header = match group::unseal(rest, identity, offset) {
            Found::Group(header) => header,
            other => return Ok(Err(Gap::new(other, offset))),
        };
        if header.first != self.found.last.next() {
            let why = "a group's first lsn does not follow the last one".to_string();
            return Ok(Err(Gap::Damaged { offset, why }));
        }
        let records = match checked_records(&rest[..header.bytes], &header, identity, &path, offset)
        {
            Ok(records) => records,
            Err(CheckError::Gap(gap)) => return Ok(Err(gap)),
            Err(CheckError::Refused(error)) => return Err(error),
        };
        let found = &mut self.found;
        let mut runs = Vec::new();
        found.carried = found.carried.max(header.carried);
        for (place, raw) in records {
            let record = raw.to_record();
            found.carried.absorb(&record);
            found.last = raw.lsn;
            found.records += 1;
            if let Some((slot, value_at)) = raw.slot() {
                let location = Location {
                    sequence,
                    identity,
                    offset,
                    group_bytes: header.bytes as u32,
                    at: place.at as u32,
                };
                gather(&mut runs, slot, location, place.bytes - value_at);
            }
            let at = RecordAt {
                lsn: raw.lsn,
                file: path.clone(),
                group_offset: offset,
                offset: offset + place.at as u64,
            };
            (self.visit)(Replayed::Record(at, record));
        }
        runs.into_iter().for_each(|run| found.index.insert(run));
        self.image.told = self.image.told.max(header.durable);
        Ok(Ok(header.bytes as u64))
    }

    /// Leaves a segment after all of its records were visited or found to be in a hole.
    fn leave(&mut self, summary: &SegmentSummary, end: u64, groups: u64) {
        let readable = match summary.file {
            SegmentFile::Readable { .. } => true,
            SegmentFile::Unreadable { .. } => false,
            SegmentFile::Missing => return,
        };
        self.found.bytes += end;
        self.found.segments.push(Segment {
            sequence: summary.sequence,
            readable,
            end,
            groups,
            last: self.found.last,
            slot_max: self.found.carried.slot_max,
        });
    }

    fn path_of(&self, summary: &SegmentSummary) -> PathBuf {
        self.disk.path(&summary.sequence.segment_name())
    }

    /// An error for damage that may have destroyed information not available anywhere else.
    fn refused(&self, summary: &SegmentSummary, offset: u64, why: String) -> OpenError {
        OpenError::Damaged {
            path: self.path_of(summary),
            offset,
            why,
            known: self.found.carried.slot_max,
        }
    }
}

impl Gap {
    fn new(found: Found, offset: u64) -> Gap {
        match found {
            Found::Unwritten => Gap::Unwritten,
            Found::Torn(at) => Gap::Torn {
                offset: offset + at as u64,
            },
            Found::Damaged(at, why) => Gap::Damaged {
                offset: offset + at as u64,
                why: why.to_string(),
            },
            Found::Group(_) => unreachable!("an intact group is no gap"),
        }
    }
}

enum CheckError {
    Gap(Gap),
    /// The record is intact but too new for this build. Other replicas cannot help with that.
    Refused(OpenError),
}

/// Checks all records of an unsealed group before any of them is used.
fn checked_records<'g>(
    group: &'g [u8],
    header: &GroupHeader,
    identity: SegmentIdentity,
    path: &Path,
    offset: u64,
) -> Result<Vec<(Place, RawRecord<'g>)>, CheckError> {
    group::records(group, header, identity).map_err(|(at, error)| {
        let offset = offset + at as u64;
        match error {
            RecordError::Damaged(why) => CheckError::Gap(Gap::Damaged {
                offset,
                why: why.to_string(),
            }),
            RecordError::NewerKind(kind) => CheckError::Refused(OpenError::NewerFormat {
                path: path.to_path_buf(),
                offset,
                kind,
            }),
        }
    })
}
