//! A quick look at how fast a disk takes writes like those of a log.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::OFlags;
use synod_storage::buffer::{AlignedBuffer, HUGE_PAGE_BYTES, PAGE_BYTES};

/// The length of a file from [`prepare_file`].
pub const FILE_BYTES: u64 = 8 << 20;
/// Short writes are timed for so long, and then long ones.
const LOOK: Duration = Duration::from_millis(25);
/// A log gets this part of what a lone writer does, whose few bytes stay in every cache and are not processed.
const LOG_PART: u64 = 3;

/// The most that logs can be expected to get from a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpeed {
    /// To write and sync one page.
    pub sync_us: u64,
    /// With long writes, for all logs together.
    pub bytes_per_s: u64,
}

impl DiskSpeed {
    /// What is assumed without a look. No disk counts as slower, since it may only have been busy.
    pub const USUAL: DiskSpeed = DiskSpeed {
        sync_us: 200,
        bytes_per_s: 1 << 30,
    };
    /// None counts as faster, not even memory: the replicas themselves set the pace then.
    pub const FASTEST: DiskSpeed = DiskSpeed {
        sync_us: 50,
        bytes_per_s: 4 << 30,
    };

    /// Writes to a file in `directory`, and removes it again.
    pub fn measure(directory: &Path) -> io::Result<DiskSpeed> {
        let folder = tempfile::tempdir_in(directory)?;
        let (file, ones) = (prepare_file(&folder.path().join("probe"))?, ones()?);
        let page = shortest_write(&file, &ones.as_ref()[..PAGE_BYTES])?;
        Ok(DiskSpeed::of(page, shortest_write(&file, ones.as_ref())?))
    }

    /// From the times for writing a page and a huge one.
    fn of(page: Duration, huge_page: Duration) -> DiskSpeed {
        let (usual, fastest) = (DiskSpeed::USUAL, DiskSpeed::FASTEST);
        let bytes_per_s = (HUGE_PAGE_BYTES as f64 / huge_page.as_secs_f64()) as u64 / LOG_PART;
        DiskSpeed {
            sync_us: (page.as_micros() as u64).clamp(fastest.sync_us, usual.sync_us),
            bytes_per_s: bytes_per_s.clamp(usual.bytes_per_s, fastest.bytes_per_s),
        }
    }
}

/// A stall during the look would spoil an average.
fn shortest_write(file: &File, block: &[u8]) -> io::Result<Duration> {
    let (began, mut shortest) = (Instant::now(), Duration::MAX);
    for at in (0..FILE_BYTES).step_by(block.len()).cycle() {
        let before = Instant::now();
        file.write_all_at(block, at)?;
        shortest = shortest.min(before.elapsed());
        if began.elapsed() >= LOOK {
            break;
        }
    }
    Ok(shortest)
}

/// A file like a prepared segment of the log: all its blocks are there, and each write is synced and bypasses the page cache where it can.
pub fn prepare_file(path: &Path) -> io::Result<File> {
    File::create_new(path)?;
    let open = |flags: OFlags| {
        let mut options = OpenOptions::new();
        options.write(true).custom_flags(flags.bits().cast_signed());
        options.open(path)
    };
    let file = open(OFlags::DSYNC | OFlags::DIRECT).or_else(|_| open(OFlags::DSYNC))?;
    let ones = ones()?;
    for at in (0..FILE_BYTES).step_by(HUGE_PAGE_BYTES) {
        file.write_all_at(ones.as_ref(), at)?;
    }
    Ok(file)
}

/// A huge page, like those from which the log writes. From small ones, a virtual disk may take much less, then and later.
pub fn ones() -> io::Result<AlignedBuffer> {
    let mut buffer = AlignedBuffer::in_huge_pages(HUGE_PAGE_BYTES)?;
    buffer.as_mut_slice().fill(1);
    Ok(buffer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_counts_as_it_was_seen_within_limits() {
        let of =
            |page, huge| DiskSpeed::of(Duration::from_micros(page), Duration::from_micros(huge));
        assert_eq!(of(5_000, 20_000), DiskSpeed::USUAL);
        assert_eq!(of(0, 0), DiskSpeed::FASTEST);
        let seen = of(60, 250);
        assert_eq!((seen.sync_us, seen.bytes_per_s / 1_000_000), (60, 2_796));
    }

    #[test]
    fn a_look_leaves_nothing_behind() {
        let folder = tempfile::tempdir().expect("a folder");
        DiskSpeed::measure(folder.path()).expect("it can be written");
        assert_eq!(folder.path().read_dir().expect("a folder").count(), 0);
    }
}
