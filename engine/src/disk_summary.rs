//! What a replica finds on its disk apart from the records of its WAL.

use crate::ids::{Ballot, Incarnation, Lsn, Slot};

/// A segment of the WAL at the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentEnd {
    /// The highest slot in this segment or an earlier one.
    pub slot_max: Slot,
    /// Its size, without what is unused at its end.
    pub bytes: u64,
    /// The rest of its file, which is never used: each start continues in a new one.
    pub unused_bytes: u64,
}

/// What the disk knows apart from the remaining records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskSummary {
    /// The incarnation of the disk.
    pub incarnation: Incarnation,
    /// The last record, whether it was visited or not.
    pub last: Lsn,
    /// The highest promise, including those in segments that were deleted or skipped because a snapshot covers them.
    pub promised: Ballot,
    /// Slots below this one were trimmed.
    pub trim_floor: Slot,
    /// The segments of the WAL, oldest first, whether they were visited or not.
    pub segments: Vec<SegmentEnd>,
}
