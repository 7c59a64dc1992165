//! The list of segments, and the contents of their first two pages.

use crate::disk::Disk;
use crate::error::OpenError;
use crate::format::{
    GROUPS_AT, HeaderError, PAGE, SECTOR, SegmentHeader, SegmentIdentity, Sequence,
};
use crate::group::{self, Found, GroupHeader};

use super::Recovery;

/// A segment. Lists of them contain every number in between, and mark those without a file as missing.
pub(super) struct SegmentSummary {
    pub sequence: Sequence,
    pub file: SegmentFile,
}

pub(super) enum SegmentFile {
    Readable {
        identity: SegmentIdentity,
        first_group: Result<GroupHeader, Found>,
    },
    /// It has the wrong size or a damaged header, so that its identity, and therefore its groups, cannot be
    /// determined.
    Unreadable {
        offset: u64,
        why: String,
    },
    Missing,
}

impl SegmentSummary {
    /// The header of the first group, if it is intact. It shows where the previous segment ends.
    pub fn first_group(&self) -> Option<&GroupHeader> {
        match &self.file {
            SegmentFile::Readable { first_group, .. } => first_group.as_ref().ok(),
            SegmentFile::Unreadable { .. } | SegmentFile::Missing => None,
        }
    }

    /// What is wrong with a segment in which no group was found, and where.
    pub fn damage(&self) -> (u64, String) {
        match &self.file {
            SegmentFile::Readable { first_group, .. } => match first_group {
                Err(Found::Damaged(at, why)) => (GROUPS_AT + *at as u64, why.to_string()),
                Ok(_) | Err(_) => (GROUPS_AT, "its first group is missing".to_string()),
            },
            SegmentFile::Unreadable { offset, why } => (*offset, why.clone()),
            SegmentFile::Missing => (0, "the file is missing".to_string()),
        }
    }
}

impl<D: Disk> Recovery<'_, D> {
    /// Lists the segments and reads their headers.
    pub(super) fn scan_headers(&mut self) -> Result<Vec<SegmentSummary>, OpenError> {
        let files = self
            .disk
            .list()
            .map_err(OpenError::io("listing", self.disk.path("")))?;
        let mut sequences = Vec::new();
        for (name, bytes) in files {
            if let Some(sequence) = Sequence::of_segment_name(&name) {
                sequences.push((sequence, bytes));
            } else if Sequence::of_name(&name, Sequence::ready_name).is_some() {
                self.found.ready_files.push(name);
            }
        }
        sequences.sort();
        let Some((mut expected, _)) = sequences.first().copied() else {
            return Err(self.missing(Sequence::FIRST, "no segment is left"));
        };
        let mut summaries = Vec::new();
        for (sequence, bytes) in sequences {
            if sequence.0 - expected.0 > MISSING_MAX {
                return Err(self.missing(expected, "too many segments are missing"));
            }
            while expected < sequence {
                summaries.push(SegmentSummary {
                    sequence: expected,
                    file: SegmentFile::Missing,
                });
                expected = expected.next();
            }
            let file = self.scan_header(sequence, bytes)?;
            summaries.push(SegmentSummary { sequence, file });
            expected = expected.next();
        }
        Ok(summaries)
    }

    fn scan_header(&mut self, sequence: Sequence, bytes: u64) -> Result<SegmentFile, OpenError> {
        let segment_bytes = self.identity.segment_bytes;
        if bytes != segment_bytes {
            return Ok(SegmentFile::Unreadable {
                offset: bytes.min(segment_bytes),
                why: format!("the file has {bytes} bytes, a segment has {segment_bytes}"),
            });
        }
        self.open(sequence)?;
        self.read_to(GROUPS_AT + PAGE as u64)?;
        let header = match self.check_header(sequence)? {
            Ok(header) => header,
            Err(why) => {
                return Ok(SegmentFile::Unreadable {
                    offset: 0,
                    why: format!("the segment header is damaged: {why}"),
                });
            }
        };
        let rest = segment_bytes - GROUPS_AT;
        let sector = &self.image[GROUPS_AT..GROUPS_AT + SECTOR as u64];
        let first_group = group::read_header(sector, header.identity, GROUPS_AT, rest);
        if let Ok(group) = &first_group
            && (group.preceding_end > segment_bytes
                || !group.preceding_end.is_multiple_of(PAGE as u64)
                || group.first.0 == 0)
        {
            let why = "its first group tells of impossible places".to_string();
            return Ok(SegmentFile::Unreadable {
                offset: GROUPS_AT,
                why,
            });
        }
        Ok(SegmentFile::Readable {
            identity: header.identity,
            first_group,
        })
    }

    /// An intact header of another WAL means that someone moved the file. This is not damage.
    fn check_header(
        &self,
        sequence: Sequence,
    ) -> Result<Result<SegmentHeader, &'static str>, OpenError> {
        let path = self.disk.path(&sequence.segment_name());
        let header = match SegmentHeader::decode(&self.image[0..PAGE as u64]) {
            Ok(header) => header,
            // The identity of the directory was read before, and all files in a directory have the same version.
            Err(HeaderError::Version(_)) => return Ok(Err("its version is wrong")),
            Err(HeaderError::Damaged(why)) => return Ok(Err(why)),
        };
        if header.cluster != self.identity.cluster {
            return Err(OpenError::WrongCluster {
                path,
                found: header.cluster,
                expected: self.identity.cluster,
            });
        }
        if header.replica != self.identity.replica {
            return Err(OpenError::WrongReplica {
                path,
                found: header.replica,
                expected: self.identity.replica,
            });
        }
        if header.sequence != sequence {
            return Ok(Err("it is another segment's"));
        }
        if header.segment_bytes != self.identity.segment_bytes {
            return Ok(Err("it tells of another size"));
        }
        Ok(Ok(header))
    }

    pub(super) fn missing(&self, sequence: Sequence, why: &str) -> OpenError {
        OpenError::SegmentMissing {
            path: self.disk.path(&sequence.segment_name()),
            why: why.to_string(),
            known: self.found.carried.slot_max,
        }
    }
}

/// A larger gap between segment numbers is not due to lost files, but to a file whose number is made up.
const MISSING_MAX: u64 = 1 << 16;
