//! A file that is overwritten again and again, as the segments of Synod's WAL are: directly, with a sync for each write.

use std::fs::File;
use std::hint::black_box;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::Context;
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::{IoSlice, ReadWriteFlags, pwritev2};
use synod_storage::buffer::{AlignedBuffer, HUGE_PAGE_BYTES, PAGE_BYTES};
use synod_storage::checksum::crc32c;

pub struct Log {
    pub file: File,
    file_bytes: usize,
    position: usize,
    /// Of each write, and the same in whole pages.
    contents_bytes: usize,
    write_bytes: usize,
    memory: AlignedBuffer,
}

impl Log {
    /// A file without a name in `folder`, of at least `file_bytes`, for writes of `bytes` each.
    pub fn create(folder: &Path, file_bytes: usize, bytes: usize) -> anyhow::Result<Log> {
        let write_bytes = bytes.next_multiple_of(PAGE_BYTES);
        let file_bytes = file_bytes.next_multiple_of(write_bytes);
        let memory_bytes = (write_bytes + PAGE_BYTES).next_multiple_of(HUGE_PAGE_BYTES);
        let memory = AlignedBuffer::in_huge_pages(memory_bytes)?;
        let prepare = || {
            let file = tempfile::tempfile_in(folder)?;
            fcntl_setfl(&file, OFlags::DIRECT)?;
            // Like a segment of Synod's log (docs/decisions/59-the-first-write.md).
            for at in (0..file_bytes).step_by(memory_bytes) {
                file.write_all_at(memory.as_ref(), at as u64)?;
            }
            file.sync_all()?;
            anyhow::Ok(file)
        };
        let unusable = || format!("--data {}: no file for direct writes", folder.display());
        Ok(Log {
            file: prepare().with_context(unusable)?,
            file_bytes,
            position: 0,
            contents_bytes: bytes,
            write_bytes,
            memory,
        })
    }

    /// What the next write takes, and at least a page more.
    pub fn buffer(&mut self) -> &mut [u8] {
        self.memory.as_mut_slice()
    }

    pub fn write(&mut self) -> anyhow::Result<()> {
        let pages = &self.memory.as_ref()[..self.write_bytes];
        // Nothing reads this log, so only the cost of the checksum matters.
        black_box(crc32c(&pages[..self.contents_bytes]));
        let pages = [IoSlice::new(pages)];
        let written = pwritev2(
            &self.file,
            &pages,
            self.position as u64,
            ReadWriteFlags::DSYNC,
        )?;
        anyhow::ensure!(
            written == self.write_bytes,
            "the disk took only a part of a write"
        );
        self.position = (self.position + written) % self.file_bytes;
        Ok(())
    }
}
