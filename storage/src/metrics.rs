//! The metrics of the write-ahead log and of the snapshots.

synod_engine::define_metrics! {
    // Writing the log.
    /// Completed syncs of the log.
    WAL_SYNCS: Counter, Times;
    /// System calls that passed writes to io_uring or took their completions.
    WAL_RING_CALLS: Counter, Times;
    /// Groups of records written, each with one write.
    WAL_GROUPS: Counter, Groups;
    /// Records written.
    WAL_RECORDS: Counter, Records;
    /// What was written to the log, padding included.
    WAL_BYTES: Counter, Bytes;
    /// Writes that are under way.
    WAL_WRITES_IN_FLIGHT: Gauge, Groups;
    /// The size of the writes that are under way.
    WAL_IN_FLIGHT_BYTES: Gauge, Bytes;
    /// Records that wait for their write to begin.
    WAL_PENDING_BYTES: Gauge, Bytes;
    /// The most that ever waited for its write to begin.
    WAL_PENDING_PEAK_BYTES: Watermark, Bytes;
    /// Times that records waited because enough writes were under way.
    WAL_WAITS_FOR_DEPTH: Counter, Times;
    /// The last record appended to the log.
    WAL_APPENDED_LSN: Gauge, Number;
    /// The last record whose write has begun.
    WAL_SEALED_LSN: Gauge, Number;
    /// The last durable record.
    WAL_DURABLE_LSN: Gauge, Number;

    // Disks with problems.
    /// Whether the disk of the log is full.
    WAL_DISK_FULL: Gauge, Flag;
    /// Writes to the log that found the disk full, each attempt counted.
    WAL_WRITE_FULL_TRIES: Counter, Times;
    /// Writes to the log that were repeated because of a temporary problem.
    WAL_WRITE_RETRIES: Counter, Times;
    /// Writes to the log that wrote only a part and were continued.
    WAL_SHORT_WRITES: Counter, Times;
    /// Attempts to prepare or recycle a segment that found the disk full.
    WAL_DISK_FULL_TRIES: Counter, Times;
    /// Attempts to prepare a segment for which the process had no file handle left.
    WAL_NO_FILE_HANDLE_TRIES: Counter, Times;

    // Reading the log.
    /// Reads of slots for peers or for this replica.
    WAL_READS: Counter, Times;
    /// Attempts to begin a read while too many were under way. Such a read waits, and counts again each time.
    WAL_READS_REFUSED: Counter, Times;
    /// Attempts to read for which the kernel had no file handle or no memory. They are repeated.
    WAL_READ_SHORTAGES: Counter, Times;
    /// Reads that met a damaged part of the log.
    WAL_READS_DAMAGED: Counter, Times;
    /// Slots that can be read from the log.
    WAL_INDEX_SLOTS: Gauge, Slots;
    /// Entries of the index of the log, each for a run of slots.
    WAL_INDEX_RUNS: Gauge, Number;

    // Segments of the log.
    /// Segments that the log has begun to use.
    WAL_SEGMENTS: Counter, Segments;
    /// Of these, new files that were not filled with zeros in time. Writing to them takes longer.
    WAL_SEGMENTS_PREALLOCATED: Counter, Segments;
    /// Segments made as new files.
    WAL_SEGMENTS_CREATED: Counter, Segments;
    /// Segments made from files that the log no longer needed.
    WAL_SEGMENTS_RECYCLED: Counter, Segments;
    /// Segments that the log no longer needed.
    WAL_SEGMENTS_DROPPED: Counter, Segments;
    /// Segments deleted.
    WAL_SEGMENTS_DELETED: Counter, Segments;
    /// Segments that hold the log.
    WAL_SEGMENTS_LIVE: Gauge, Segments;
    /// Segments that are ready to be used.
    WAL_SEGMENTS_READY: Gauge, Segments;
    /// Times that records waited because no segment was ready.
    WAL_WAITS_FOR_SEGMENT: Counter, Times;

    // Snapshots.
    /// Complete snapshots on the disk.
    SNAPSHOT_FILES: Gauge, Snapshots;
    /// Snapshots that became durable.
    SNAPSHOT_FILES_DURABLE: Counter, Snapshots;
    /// Snapshots that could not be written.
    SNAPSHOT_FILES_FAILED: Counter, Snapshots;
    /// Snapshots abandoned before they were complete.
    SNAPSHOT_FILES_ABANDONED: Counter, Snapshots;
    /// Snapshots that could not be read any more.
    SNAPSHOT_FILES_UNREADABLE: Counter, Snapshots;
    /// Snapshots deleted.
    SNAPSHOT_FILES_REMOVED: Counter, Snapshots;
    /// What was written to snapshots.
    SNAPSHOT_WRITTEN_BYTES: Counter, Bytes;
    /// Parts of a snapshot that wait for the disk.
    SNAPSHOT_BACKLOG_BYTES: Gauge, Bytes;
    /// The most of a snapshot that ever waited for the disk.
    SNAPSHOT_BACKLOG_PEAK_BYTES: Watermark, Bytes;
    /// Reads of parts of a snapshot for peers.
    SNAPSHOT_READS: Counter, Times;
    /// Reads of parts of a snapshot refused because too many were under way.
    SNAPSHOT_READS_REFUSED: Counter, Times;
    /// Attempts to read a part of a snapshot for which the kernel had no file handle or no memory. They are repeated.
    SNAPSHOT_READ_SHORTAGES: Counter, Times;
}
