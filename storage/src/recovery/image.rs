//! The segment that recovery looks at, read as far as somebody looks: most of a prepared segment was never written.
//!
//! A replay reads into the same few megabytes again and again, and bypasses the page cache where writes do. Touching new memory took
//! longer than everything else (docs/decisions/52-replay-without-new-memory.md).

use std::collections::BTreeSet;
use std::io;
use std::ops::{Index, IndexMut, Range};

use synod_engine::ids::Lsn;

use crate::buffer::AlignedBuffer;
use crate::config::{GROUP_BYTES_MAX, IN_FLIGHT_BYTES_MAX};
use crate::disk::{Disk, OpenMode};
use crate::error::OpenError;
use crate::format::{PAGE, SegmentIdentity, Sequence};
use crate::group;
use crate::retries::is_unreadable;

use super::Recovery;

/// Bytes read at once while groups follow each other.
const READ_BYTES: u64 = 1 << 20;

/// Where nothing was written for so many bytes, nothing was written behind them. Groups are written one after the other,
/// and a crash leaves less than this between two of them.
const SILENCE_BYTES: u64 = 2 * GROUP_BYTES_MAX as u64;
const _: () = assert!(SILENCE_BYTES > (GROUP_BYTES_MAX + IN_FLIGHT_BYTES_MAX) as u64);

/// A disk may take seconds to give up on a page, and one with more bad pages than this is of no use.
const UNREADABLE_PAGES_MAX: usize = 256;

/// The contents of a segment from `start` on, indexed by their offsets in the file. Beyond `read`, they are left over from earlier reads.
pub(super) struct Image<F> {
    bytes: AlignedBuffer,
    file: Option<(Sequence, F)>,
    start: u64,
    read: u64,
    /// The highest lsn that the headers before the current place say was durable.
    pub told: Lsn,
    /// The pages of any segment that the disk could not read. They appear as zeros.
    pub unreadable: BTreeSet<(Sequence, u64)>,
}

impl<F> Image<F> {
    pub fn new(segment_bytes: u64) -> Image<F> {
        Image {
            bytes: AlignedBuffer::new(segment_bytes as usize),
            file: None,
            start: 0,
            read: 0,
            told: Lsn::ZERO,
            unreadable: BTreeSet::new(),
        }
    }

    pub fn holds(&self, sequence: Sequence) -> bool {
        self.file
            .as_ref()
            .is_some_and(|(held, _)| *held == sequence)
    }

    /// Makes room by forgetting what precedes `offset`.
    fn start_at(&mut self, offset: u64) {
        self.read = self.read.max(offset);
        let kept = self.in_memory(offset..self.read);
        self.bytes.as_mut_slice().copy_within(kept, 0);
        self.start = offset;
    }

    fn in_memory(&self, offsets: Range<u64>) -> Range<usize> {
        if offsets.is_empty() {
            return 0..0;
        }
        assert!(offsets.start >= self.start, "{offsets:?} is forgotten");
        (offsets.start - self.start) as usize..(offsets.end - self.start) as usize
    }
}

impl<F> Index<Range<u64>> for Image<F> {
    type Output = [u8];

    fn index(&self, offsets: Range<u64>) -> &[u8] {
        &self.bytes.as_ref()[self.in_memory(offsets)]
    }
}

impl<F> IndexMut<Range<u64>> for Image<F> {
    fn index_mut(&mut self, offsets: Range<u64>) -> &mut [u8] {
        let part = self.in_memory(offsets);
        &mut self.bytes.as_mut_slice()[part]
    }
}

impl<D: Disk> Recovery<'_, D> {
    /// Begins with another segment, or with the same one as it is on disk.
    pub(super) fn open(&mut self, sequence: Sequence) -> Result<(), OpenError> {
        let name = sequence.segment_name();
        let opened = self.disk.open(&name, OpenMode::ReadSegment);
        let opened = opened.map_err(OpenError::io("reading", self.disk.path(&name)))?;
        if !self.image.holds(sequence) {
            self.image.told = Lsn::ZERO;
        }
        self.image.file = Some((sequence, opened));
        (self.image.start, self.image.read) = (0, 0);
        Ok(())
    }

    /// Reads the open segment up to `end`, which is the end of a page, as far as that was not done yet.
    pub(super) fn read_to(&mut self, end: u64) -> Result<(), OpenError> {
        let read = self.image.read;
        if read < end {
            let (sequence, file) = self.image.file.clone().expect("a segment is open");
            let name = sequence.segment_name();
            match self.disk.read_at(&file, read, &mut self.image[read..end]) {
                Err(error) if is_unreadable(&error) => self.read_pages(sequence, &file, read..end),
                done => done,
            }
            .map_err(OpenError::io("reading", self.disk.path(&name)))?;
            self.image.read = end;
        }
        Ok(())
    }

    /// Reads one page after the other, to find those that fail.
    fn read_pages(
        &mut self,
        sequence: Sequence,
        file: &D::File,
        offsets: Range<u64>,
    ) -> io::Result<()> {
        for offset in offsets.step_by(PAGE) {
            let has_room = self.image.unreadable.len() < UNREADABLE_PAGES_MAX;
            let page = offset..offset + PAGE as u64;
            match self
                .disk
                .read_at(file, offset, &mut self.image[page.clone()])
            {
                Err(error) if is_unreadable(&error) && has_room => {
                    self.image.unreadable.insert((sequence, offset));
                    self.found.unreadable.insert(sequence);
                    self.image[page].fill(0);
                }
                done => done?,
            }
        }
        Ok(())
    }

    /// Reads at least `bytes` of the group at `offset`, and more if the groups may go on, which end before `end`. Earlier groups may
    /// be forgotten.
    pub(super) fn read_on(&mut self, offset: u64, bytes: usize, end: u64) -> Result<(), OpenError> {
        let wanted = offset + bytes as u64;
        if self.image.read >= wanted {
            return Ok(());
        }
        self.image.start_at(offset);
        self.read_to((self.image.read + READ_BYTES).max(wanted).min(end))
    }

    /// Reads the open segment from `from` until nothing follows any more, and returns where that is.
    pub(super) fn read_all(
        &mut self,
        identity: SegmentIdentity,
        from: u64,
    ) -> Result<u64, OpenError> {
        let (mut written, mut looked) = (from, from);
        while looked < self.identity.segment_bytes && looked - written < SILENCE_BYTES {
            let next = (looked + READ_BYTES).min(self.identity.segment_bytes);
            self.read_to(next)?;
            let read = &self.image[looked..next];
            if group::any_written(read, identity, looked) {
                written = next;
            }
            looked = next;
        }
        Ok(looked)
    }
}
