//! The end of the WAL: either a tail that was never acknowledged is cut off, or recovery fails. The rules are
//! described in the module above.

use synod_engine::ids::Lsn;

use crate::disk::Disk;
use crate::error::OpenError;
use crate::format::{GROUPS_AT, Sequence};
use crate::group::Found;

use super::headers::{SegmentFile, SegmentSummary};
use super::{At, Cut, Gap, Recovery};

impl<D: Disk> Recovery<'_, D> {
    /// There is no live group after `at`. `durable` is the highest lsn known to be durable according to the headers
    /// from this segment on, and `written` tells whether anything was written after `at` in its segment.
    pub(super) fn end(
        &mut self,
        summaries: &[SegmentSummary],
        at: At,
        gap: Gap,
        durable: Lsn,
        written: bool,
    ) -> Result<(), OpenError> {
        let summary = &summaries[at.segment];
        self.check_readable(&summaries[at.segment..], at.offset)?;
        if self.found.last == Lsn::ZERO && summaries[0].sequence != Sequence::FIRST {
            let missing = Sequence(summaries[0].sequence.0 - 1);
            return Err(self.missing(missing, "no intact group is left in the segments after it"));
        }
        let (offset, what) = match gap {
            Gap::Damaged { offset, why } => return Err(self.refused(summary, offset, why)),
            Gap::Torn { offset } => (offset, "a sector of a group was not written"),
            Gap::Unwritten => (at.offset, "a group was not written"),
        };
        if self.found.last < durable {
            let why = format!("{what}, but lsn {} was durable", durable.0);
            return Err(self.refused(summary, offset, why));
        }
        for later in &summaries[at.segment + 1..] {
            self.check_unused(later)?;
        }
        // If the first group has no intact header, the segment is as good as unused, and is used again.
        let used = at.groups > 0 || summary.first_group().is_some();
        if used {
            self.leave(summary, at.offset, at.groups);
        }
        if used && written {
            self.found.cut = Some(Cut {
                file: self.path_of(summary),
                offset: at.offset,
                why: format!("{what}; the WAL ends with lsn {}", self.found.last.0),
            });
        }
        let from = at.segment + usize::from(used);
        let unused = summaries[from..].iter().map(|later| later.sequence);
        self.found.empty.extend(unused);
        Ok(())
    }

    /// A page that can't be read looks unwritten. From `offset` of the first of these segments on, nothing shows whether it was.
    fn check_readable(&self, summaries: &[SegmentSummary], offset: u64) -> Result<(), OpenError> {
        let end = (summaries[0].sequence, offset);
        for summary in summaries {
            let is_here = |place: &&(Sequence, u64)| {
                place.0 == summary.sequence && (**place >= end || place.1 < GROUPS_AT)
            };
            if let Some((_, offset)) = self.image.unreadable.iter().find(is_here) {
                let why = "it cannot be read from the disk".to_string();
                return Err(self.refused(summary, *offset, why));
            }
        }
        Ok(())
    }

    /// Later segments may contain writes that overtook a torn group, but nothing damaged, since that might have been
    /// durable.
    fn check_unused(&self, summary: &SegmentSummary) -> Result<(), OpenError> {
        match &summary.file {
            SegmentFile::Readable { first_group, .. } => match first_group {
                Ok(_) | Err(Found::Unwritten) => Ok(()),
                Err(Found::Damaged(at, why)) => {
                    let offset = GROUPS_AT + *at as u64;
                    Err(self.refused(summary, offset, why.to_string()))
                }
                Err(Found::Torn(_) | Found::Group(_)) => {
                    unreachable!("a header alone is neither torn nor a group")
                }
            },
            SegmentFile::Unreadable { offset, why } => {
                Err(self.refused(summary, *offset, why.clone()))
            }
            SegmentFile::Missing => {
                Err(self.missing(summary.sequence, "segments after it are there"))
            }
        }
    }
}
