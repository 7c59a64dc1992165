//! Searches for a live group after a place without one. The rules are described in the module above.

use synod_engine::ids::Lsn;

use crate::disk::Disk;
use crate::error::OpenError;
use crate::format::{GROUPS_AT, PAGE, SECTOR, SegmentIdentity, Sequence};
use crate::group::{self, Found, GroupHeader};

use super::headers::{SegmentFile, SegmentSummary};
use super::{At, CheckError, Gap, Hole, RecoveredLog, Recovery, Replayed, checked_records};

pub(super) enum Behind {
    /// The next live group, in the segment at this position of the list.
    Group {
        segment: usize,
        offset: u64,
        header: GroupHeader,
    },
    Nothing {
        /// The highest lsn known to be durable according to the headers in this segment or a later one.
        durable: Lsn,
        /// Whether anything was written after the place, in the same segment.
        written: bool,
    },
}

/// A segment in which to search for a group.
struct Search {
    sequence: Sequence,
    identity: SegmentIdentity,
    from: u64,
    /// The end of its groups if the header of the next segment shows it, otherwise the size of the segment.
    end: u64,
    end_is_known: bool,
}

impl<D: Disk> Recovery<'_, D> {
    /// Searches for the next live group after `at`, where `gap` was found. Its segment remains open, and is sealed from
    /// there on.
    pub(super) fn behind(
        &mut self,
        summaries: &[SegmentSummary],
        at: At,
        gap: &Gap,
    ) -> Result<Behind, OpenError> {
        let mut durable = Lsn::ZERO;
        let (mut written, mut overlapping) = (false, None);
        let expected = self.found.last.next();
        for (segment, summary) in summaries.iter().enumerate().skip(at.segment) {
            let SegmentFile::Readable { identity, .. } = summary.file else {
                continue;
            };
            let next = summaries
                .get(segment + 1)
                .and_then(SegmentSummary::first_group);
            let here = segment == at.segment;
            // A damaged group may have been unsealed before that was noticed.
            if !here || matches!(gap, Gap::Damaged { .. }) {
                self.open(summary.sequence)?;
            }
            let from = if here { at.offset } else { GROUPS_AT };
            let end = match next {
                Some(next) => next.preceding_end,
                None => self.read_all(identity, from)?,
            };
            self.read_to(end)?;
            let search = Search {
                sequence: summary.sequence,
                identity,
                from,
                end,
                end_is_known: next.is_some(),
            };
            let told = self.durable_in(&search);
            if let Some((offset, header)) = self.alive_in(&search, told, expected)? {
                return Ok(Behind::Group {
                    segment,
                    offset,
                    header,
                });
            }
            durable = durable.max(told);
            if here {
                let rest = &self.image[from..end];
                written = group::any_written(rest, identity, from);
            } else if self.alive_in(&search, told, Lsn::ZERO)?.is_some() {
                overlapping.get_or_insert(summary);
            }
        }
        // A live group has lsns that were replayed already, so those were dead. No later group bounds what is lost.
        if let Some(summary) = overlapping {
            let why = "a group is lost that shows where the segment before it ends";
            return Err(self.refused(summary, GROUPS_AT, why.to_string()));
        }
        Ok(Behind::Nothing { durable, written })
    }

    /// The highest lsn known to be durable according to any header in the open segment, including those of dead
    /// groups.
    fn durable_in(&mut self, search: &Search) -> Lsn {
        let headers = (search.from..search.end)
            .step_by(PAGE)
            .filter_map(|offset| self.header_at(search.identity, offset));
        let told = headers.map(|header| header.durable).max();
        self.image.told = self.image.told.max(told.unwrap_or(Lsn::ZERO));
        self.image.told
    }

    fn header_at(&self, identity: SegmentIdentity, offset: u64) -> Option<GroupHeader> {
        let sector = &self.image[offset..offset + SECTOR as u64];
        let rest = self.identity.segment_bytes - offset;
        group::read_header(sector, identity, offset, rest).ok()
    }

    /// The first live and intact group of the open segment that does not begin before `expected`.
    fn alive_in(
        &self,
        search: &Search,
        durable: Lsn,
        expected: Lsn,
    ) -> Result<Option<(u64, GroupHeader)>, OpenError> {
        let image = &self.image[search.from..search.end];
        let complete = group::written_bytes(image, search.identity, search.from);
        let mut offset = search.from;
        while offset < search.end {
            let Some(header) = self.header_at(search.identity, offset) else {
                offset += PAGE as u64;
                continue;
            };
            let alive = search.end_is_known
                || offset <= search.from + complete
                || durable.0 + 1 >= header.first.0;
            if !alive {
                // Then no later group is alive either, because there are even more records before it.
                return Ok(None);
            }
            if header.first >= expected && self.is_intact(search, offset, &header)? {
                return Ok(Some((offset, header)));
            }
            offset += header.bytes as u64;
        }
        Ok(None)
    }

    /// Tries to read a group from a copy, so that the image remains sealed.
    fn is_intact(
        &self,
        search: &Search,
        offset: u64,
        header: &GroupHeader,
    ) -> Result<bool, OpenError> {
        let end = offset + header.bytes as u64;
        if end > search.end {
            return Ok(false);
        }
        let mut copy = self.image[offset..end].to_vec();
        if !matches!(
            group::unseal(&mut copy, search.identity, offset),
            Found::Group(_)
        ) {
            return Ok(false);
        }
        let path = self.disk.path(&search.sequence.segment_name());
        match checked_records(&copy, header, search.identity, &path, offset) {
            Ok(_) => Ok(true),
            Err(CheckError::Gap(_)) => Ok(false),
            Err(CheckError::Refused(error)) => Err(error),
        }
    }

    /// Continues with the group of `header`. Everything before it is a hole.
    pub(super) fn skip(
        &mut self,
        summaries: &[SegmentSummary],
        at: At,
        header: &GroupHeader,
        to: (usize, u64),
        gap: Gap,
    ) {
        // Without the header that ends a segment, a dead group there may have been replayed in the place of those that are lost.
        let follows_lost_groups = to.0 > at.segment && to.1 > GROUPS_AT
            || to.0 > at.segment + 1 && header.preceding_end > GROUPS_AT;
        let first = match self.found.last.next() {
            next if next == header.first && follows_lost_groups => self.found.last,
            next => next,
        };
        self.found.carried = self.found.carried.max(header.carried);
        self.found.last = Lsn(header.first.0 - 1);
        // Not before now: the contents of these segments are in the hole, and do not go beyond what the header
        // carries.
        for (index, summary) in summaries[at.segment..to.0].iter().enumerate() {
            let (end, groups) = match index {
                0 => (at.offset, at.groups),
                _ => (GROUPS_AT, 0),
            };
            self.leave(summary, end, groups);
        }
        let (summary, offset, why) = blame(summaries, at, to.0, gap);
        self.hole(Hole {
            first,
            next: header.first,
            carried: header.carried,
            file: self.path_of(summary),
            offset,
            why,
        });
    }

    /// A missing segment may never have contained a record, if its first group was torn.
    fn hole(&mut self, hole: Hole) {
        if hole.first == hole.next {
            return;
        }
        self.found.holes.push(hole.clone());
        (self.visit)(Replayed::Hole(hole));
    }

    /// Segments below the first existing one were either dropped by a trim, in which case all their slots are below
    /// the floor, or they are lost, and the WAL starts with a hole. An unreadable segment shows nothing, and is part
    /// of a hole anyway.
    pub(super) fn check_front(&mut self, summaries: &[SegmentSummary]) -> Result<(), OpenError> {
        let front = &summaries[0];
        let Some(header) = front.first_group() else {
            return Ok(());
        };
        if front.sequence == Sequence::FIRST {
            return Ok(());
        }
        let covered = header.carried.slot_max <= self.covers;
        if !covered && !self.was_trimmed(summaries, header)? {
            let missing = Sequence(front.sequence.0 - 1).segment_name();
            self.hole(Hole {
                first: Lsn(1),
                next: header.first,
                carried: header.carried,
                file: self.disk.path(&missing),
                offset: 0,
                why: "the file is missing, and it holds slots that were never trimmed".to_string(),
            });
        }
        self.found.last = Lsn(header.first.0 - 1);
        self.found.carried = header.carried;
        Ok(())
    }

    /// A floor is durable before segments are dropped because of it, and usually the first header of a later segment
    /// contains it.
    fn was_trimmed(
        &self,
        summaries: &[SegmentSummary],
        front: &GroupHeader,
    ) -> Result<bool, OpenError> {
        let slot_max = front.carried.slot_max;
        let headers = summaries.iter().filter_map(SegmentSummary::first_group);
        if headers
            .into_iter()
            .any(|header| slot_max < header.carried.trim_floor)
        {
            return Ok(true);
        }
        let found = self.look_ahead(summaries, front)?;
        Ok(slot_max < found.carried.trim_floor)
    }

    /// Reads everything after it again, to find the last trim floor.
    fn look_ahead(
        &self,
        summaries: &[SegmentSummary],
        front: &GroupHeader,
    ) -> Result<RecoveredLog, OpenError> {
        let mut ignored = |_: Replayed| {};
        let mut ahead = Recovery::new(self.disk, self.identity, self.covers, &mut ignored);
        ahead.found.last = Lsn(front.first.0 - 1);
        ahead.found.carried = front.carried;
        ahead.replay(summaries, 0)?;
        Ok(ahead.found)
    }
}

/// Where the damage is: if nothing follows the last group, it is in the next segment.
fn blame(
    summaries: &[SegmentSummary],
    at: At,
    to: usize,
    gap: Gap,
) -> (&SegmentSummary, u64, String) {
    let here = &summaries[at.segment];
    match gap {
        Gap::Damaged { offset, why } => (here, offset, why),
        Gap::Torn { offset } => (here, offset, "a sector of a group is lost".to_string()),
        Gap::Unwritten if at.segment < to && summaries[at.segment + 1].first_group().is_none() => {
            let next = &summaries[at.segment + 1];
            let (offset, why) = next.damage();
            (next, offset, why)
        }
        Gap::Unwritten => (here, at.offset, "a group is lost".to_string()),
    }
}
