//! The configuration of a WAL, and its fixed limits.

use std::path::PathBuf;

use synod_engine::ids::{ClusterId, MachineName, ReplicaId};

/// The maximum size of a group, and therefore of a single write.
pub const GROUP_BYTES_MAX: usize = 2 << 20;
/// The maximum size of an encoded record: a value of 1 MiB and the other fields.
pub const RECORD_BYTES_MAX: usize = (1 << 20) + 4096;
/// No further write starts while this many bytes are in flight, because more depth would only add latency.
pub const IN_FLIGHT_BYTES_MAX: usize = 256 << 10;
/// The default of [`Options::pending_bytes_max`], for callers that do not limit what they append.
pub const PENDING_BYTES_MAX_DEFAULT: usize = 1 << 30;
/// Maximum number of reads requested but not yet taken.
pub const READS_IN_FLIGHT_MAX: usize = 8;
/// Maximum bytes of a snapshot appended but not yet written. The engine stops far below this limit; exceeding it is a
/// bug.
pub const SNAPSHOT_BACKLOG_BYTES_MAX: usize = 64 << 20;
/// Maximum bytes returned by one read from a snapshot.
pub const SNAPSHOT_READ_BYTES_MAX: usize = 4 << 20;
/// Maximum number of snapshot reads requested but not yet taken.
pub const SNAPSHOT_READS_MAX: usize = 16;
/// Maximum number of slots returned by one read.
pub const READ_SLOTS_MAX: usize = 65_536;
/// Maximum number of groups that one read accesses.
pub const READ_RUNS_MAX: usize = 4096;
/// The default of [`Options::segments_recycled_max`]: 4 GiB in segments of the default size.
pub const SEGMENTS_RECYCLED_MAX_DEFAULT: usize = 64;
/// Maximum number of files that can be kept for recycling, whatever the configuration.
pub const SEGMENTS_RECYCLED_LIMIT: usize = 4096;
/// Prepared segments that a WAL on a full disk leaves for its next start, if that many are ready when the disk fills
/// up.
pub const SEGMENTS_RESERVED: usize = 1;
/// The default size of a segment file in bytes.
pub const SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;
/// The minimum size of a segment in bytes, enough for its header and one group. Only tests use such small segments.
pub const SEGMENT_BYTES_MIN: u64 = 16 << 10;
/// The maximum size of a segment in bytes. Offsets within a segment, counted in pages, easily fit into 32 bits.
pub const SEGMENT_BYTES_MAX: u64 = 4 << 30;

/// How groups are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackendChoice {
    /// io_uring if the kernel and file system support it, otherwise a thread.
    Auto,
    /// io_uring, or an error if it cannot be used.
    Uring,
    /// A thread that makes ordinary system calls.
    Blocking,
}

/// When a group counts as durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// When it is on disk.
    Sync,
    /// When it is in the page cache. This is for comparison only: a power failure loses data.
    None,
}

/// The configuration of a write-ahead log.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory.
    pub directory: PathBuf,
    /// The cluster that the directory belongs to.
    pub cluster: ClusterId,
    /// The replica that the directory belongs to.
    pub replica: ReplicaId,
    /// The name of the state machine. The directory belongs to it.
    pub machine: MachineName,
    /// How many replicas founded the cluster, or 0 if that is not to be recorded or checked. The log begins with them as its voters.
    pub founders: u8,
    /// How groups are written.
    pub backend: BackendChoice,
    /// When a group counts as durable.
    pub durability: Durability,
    /// Whether to use io_uring on a FUSE file system as well. This is only safe if the file system never writes less
    /// than requested.
    pub uring_on_fuse: bool,
    /// The size of a segment file. It is fixed when the directory is initialised.
    pub segment_bytes: u64,
    /// The number of segments prepared in advance, so that appending never has to create a file. With only one, there
    /// is no reserve when the disk fills up.
    pub segments_ready: usize,
    /// Segments are prepared at the start until the WAL has so many. Unlike those that are kept ready, they are not
    /// replaced when they are used, so that a new WAL can have all files that it will ever need.
    pub segments_at_start: usize,
    /// The maximum number of files kept for recycling; others are deleted. It should be enough for all segments
    /// dropped by one trim, otherwise new files are created even in the steady state.
    pub segments_recycled_max: usize,
    /// The maximum number of concurrent writes.
    pub writes_in_flight_max: usize,
    /// The maximum size of encoded records waiting for the disk. The engine states how much it may append; exceeding
    /// that is a bug.
    pub pending_bytes_max: usize,
    /// Seeds the identities of the segments. Randomness is an input like any other.
    pub seed: u64,
}

/// The part of [`Config`] that does not depend on the location of the files.
#[expect(missing_docs, reason = "the fields are those of `Config`")]
#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub cluster: ClusterId,
    pub replica: ReplicaId,
    pub machine: MachineName,
    pub founders: u8,
    pub segment_bytes: u64,
    pub segments_ready: usize,
    pub segments_at_start: usize,
    pub segments_recycled_max: usize,
    pub writes_in_flight_max: usize,
    pub pending_bytes_max: usize,
    pub seed: u64,
}

impl Config {
    /// The default configuration for a replica.
    pub fn new(directory: PathBuf, cluster: ClusterId, replica: ReplicaId, seed: u64) -> Config {
        Config {
            directory,
            cluster,
            replica,
            machine: MachineName::NONE,
            founders: 0,
            backend: BackendChoice::Auto,
            durability: Durability::Sync,
            uring_on_fuse: false,
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            segments_ready: 2,
            segments_at_start: 0,
            segments_recycled_max: SEGMENTS_RECYCLED_MAX_DEFAULT,
            writes_in_flight_max: 4,
            pending_bytes_max: PENDING_BYTES_MAX_DEFAULT,
            seed,
        }
    }

    /// The part that does not depend on the location of the files.
    pub fn options(&self) -> Options {
        Options {
            cluster: self.cluster,
            replica: self.replica,
            machine: self.machine,
            founders: self.founders,
            segment_bytes: self.segment_bytes,
            segments_ready: self.segments_ready,
            segments_at_start: self.segments_at_start,
            segments_recycled_max: self.segments_recycled_max,
            writes_in_flight_max: self.writes_in_flight_max,
            pending_bytes_max: self.pending_bytes_max,
            seed: self.seed,
        }
    }
}

impl Options {
    /// Panics if no WAL could work with these values. Values entered by an operator have been checked before.
    pub fn check(&self) {
        assert!(
            (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&self.segment_bytes)
                && self.segment_bytes.is_multiple_of(4096),
            "a segment of {} bytes is out of range or not whole pages",
            self.segment_bytes
        );
        assert!(
            (1..=64).contains(&self.writes_in_flight_max),
            "writes_in_flight_max is out of range"
        );
        assert!(
            self.pending_bytes_max >= GROUP_BYTES_MAX.min(self.segment_bytes as usize),
            "pending_bytes_max is below one group"
        );
        assert!(
            (1..=64).contains(&self.segments_ready),
            "segments_ready is out of range"
        );
        assert!(
            self.segments_at_start <= 64,
            "segments_at_start is out of range"
        );
        assert!(
            self.segments_recycled_max <= SEGMENTS_RECYCLED_LIMIT,
            "segments_recycled_max is out of range"
        );
    }
}
