//! Chunks are written from a huge page, and those of an urgent snapshot together.
//!
//! A virtual disk takes one piece of memory faster than many small pages, by much more than the copy costs.
//!
//! A busy disk serves its writers in turns, so each gets a share in proportion to the length of its writes. To keep up with commands
//! that overwrite the state, those of a snapshot have to be as long as those of the log.

use std::io;

use super::format::CHUNK_BYTES;
use crate::buffer::AlignedBuffer;
use crate::config::GROUP_BYTES_MAX;

pub const JOINED_BYTES_MAX: usize = GROUP_BYTES_MAX;

/// Consecutive chunks that have not been written yet.
#[derive(Default)]
pub struct JoinedChunks {
    /// A state that is smaller than a chunk does not need it.
    buffer: Option<AlignedBuffer>,
    bytes: usize,
    /// Where the last one ends in the file.
    end: u64,
}

impl JoinedChunks {
    /// Takes the next chunk, which belongs at `offset`. Unless it `may_wait` for further ones, everything up to it is written now.
    pub fn add(
        &mut self,
        offset: u64,
        chunk: &[u8],
        may_wait: bool,
        write: impl Fn(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.bytes == 0 && !may_wait && chunk.len() < CHUNK_BYTES {
            return write(offset, chunk);
        }
        assert!(
            self.bytes == 0 || offset == self.end,
            "a gap between chunks"
        );
        let buffer = match &mut self.buffer {
            Some(buffer) => buffer,
            none => none.insert(AlignedBuffer::in_huge_pages(JOINED_BYTES_MAX)?),
        };
        buffer.as_mut_slice()[self.bytes..][..chunk.len()].copy_from_slice(chunk);
        self.bytes += chunk.len();
        self.end = offset + chunk.len() as u64;
        match may_wait && self.bytes + CHUNK_BYTES <= JOINED_BYTES_MAX {
            true => Ok(()),
            false => self.flush(write),
        }
    }

    /// Writes all that waits.
    pub fn flush(&mut self, write: impl Fn(u64, &[u8]) -> io::Result<()>) -> io::Result<()> {
        match (&self.buffer, std::mem::take(&mut self.bytes)) {
            (None, _) | (_, 0) => Ok(()),
            (Some(buffer), bytes) => write(self.end - bytes as u64, &buffer.as_ref()[..bytes]),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_full_chunk_is_written_from_a_huge_page_and_a_small_state_needs_none() {
        for (bytes, is_copied) in [(CHUNK_BYTES, true), (CHUNK_BYTES / 2, false)] {
            let (chunk, source) = (vec![7; bytes], Cell::new(None));
            let write = |offset, written: &[u8]| {
                assert!(offset == 5 && written == chunk);
                source.set(Some(written.as_ptr()));
                Ok(())
            };
            let mut joined = JoinedChunks::default();
            joined.add(5, &chunk, false, write).unwrap();
            assert_eq!(joined.buffer.is_some(), is_copied);
            if let Some(buffer) = &joined.buffer {
                buffer.assert_in_huge_pages();
            }
            let memory = joined.buffer.as_ref().map_or(&chunk[..], AsRef::as_ref);
            assert_eq!(source.get(), Some(memory.as_ptr()));
        }
    }
}
