//! The WAL and the files of snapshots: groups, segments, syncs, recovery.

use synod_simulator::checker::{AGREEMENT, LIVENESS, MEMORY};

use super::{Bug, edit};

const GROUP: &str = "storage/src/group.rs";
const KEEPER: &str = "storage/src/allocator.rs";
const SEGMENTS: &str = "storage/src/segments.rs";
const SNAPSHOT_WRITER: &str = "storage/src/snapshot/writer.rs";
const TAIL: &str = "storage/src/recovery/tail.rs";
const WAL: &str = "storage/src/wal.rs";

pub const BUGS: &[Bug] = &[
    Bug::seen(
        "torn tail kept",
        "sectors that were never written are read as records",
        MEMORY,
        &[
            edit(GROUP, "_ => «return Found::Torn(i * SECTOR)»,", "{}"),
            edit(
                GROUP,
                "«return Found::Damaged(end + at, \"padding is not zero\");»",
                "let _ = at;",
            ),
            edit(
                "storage/src/record.rs",
                "if «checksum(record, identity) != u32_at(record, 4)» {",
                "checksum(record, identity) == 0",
            ),
        ],
    ),
    Bug::seen(
        "recycled bytes read",
        "a recycled segment keeps its identity, and with it the records of its life before (etcd#6515)",
        MEMORY,
        &[edit(
            "storage/src/format.rs",
            "«SegmentIdentity(mix(mix(seed, self.0), sequence.0))»",
            "SegmentIdentity(self.0)",
        )],
    ),
    Bug::seen(
        "accepting is no promise behind a snapshot",
        "the promise that groups carry does not count the ballots of accepted values",
        MEMORY,
        &[edit(
            GROUP,
            "«self.promised = self.promised.max(accept.ballot);»",
            "",
        )],
    ),
    Bug::blind(
        "a group counts as durable when a later one is",
        "writes that run side by side are taken to end in order",
        MEMORY,
        &[
            edit(
                WAL,
                "while «self.in_flight.front().is_some_and(|group| group.done)» {",
                "self.in_flight.iter().any(|group| group.done)",
            ),
            edit(
                WAL,
                "self.in_flight[«at.expect(\"a write that was never started\")»];",
                "match at { Some(at) => at, None => continue }",
            ),
        ],
    ),
    Bug::blind(
        "a failed write is noted and forgotten",
        "the log goes on behind a write that the disk refused (d-engine#404)",
        MEMORY,
        &[edit(
            WAL,
            "group.bytes ); «self.fail(what);»",
            "drop(what); group.done = true; self.in_flight_bytes -= group.bytes;",
        )],
    ),
    Bug::blind(
        "all behind the first damage is cut off",
        "damage in the middle of the log is taken for its torn end (Protocol-Aware Recovery, FAST'18)",
        MEMORY,
        &[
            edit(
                TAIL,
                "Gap::Damaged { offset, why } => «return Err(self.refused(summary, offset, why))»,",
                "{ drop(why); (offset, \"it is damaged\") }",
            ),
            edit(TAIL, "if «self.found.last < durable» {", "false"),
            edit(
                "storage/src/recovery/hole.rs",
                "if let Some((offset, header)) = «self.alive_in(&search, told, expected)?» {",
                "None",
            ),
        ],
    ),
    Bug::blind(
        "the floor is not carried into new segments",
        "where the log was trimmed to is known from its record only",
        MEMORY,
        &[edit(
            GROUP,
            "Record::Trimmed { floor } => «self.trim_floor = self.trim_floor.max(*floor)»,",
            "()",
        )],
    ),
    Bug::blind(
        "the segment with the floor's own slot is recycled",
        "a comparison that should include its bound does not",
        MEMORY,
        &[edit(
            SEGMENTS,
            "let needed = «oldest.slot_max >= floor» ||",
            "oldest.slot_max > floor",
        )],
    ),
    Bug::blind(
        "a segment is recycled before the next one is durable",
        "what is below the floor goes at once, with the promise that nothing else holds yet",
        MEMORY,
        &[edit(
            SEGMENTS,
            "|| «oldest.sequence >= keep_from»;",
            "false",
        )],
    ),
    Bug::blind(
        "the promise is not carried into new segments",
        "when its record's segment is recycled, it is forgotten",
        MEMORY,
        &[edit(
            WAL,
            "preceding_end: self.segments.preceding_end(), carried: «self.carried»,",
            "Carryover { promised: Ballot::ZERO, ..self.carried }",
        )],
    ),
    Bug::blind(
        "a new segment's directory entry is not synced",
        "the file is, its name is not (ALICE, OSDI'14)",
        MEMORY,
        &[edit(
            KEEPER,
            "«self.disk.sync_directory().map_err(PrepareError::of)?;» let sequence",
            "",
        )],
    ),
    Bug::blind(
        "a new segment's header is not synced",
        "the first group is durable in a file that nothing is known of",
        MEMORY,
        &[edit(KEEPER, "«self.disk.sync(file)?;» Ok(identity)", "")],
    ),
    Bug::of_files(
        "a snapshot's directory entry is not synced",
        "the log is trimmed for a file that has no name after a power cut",
        "the_power_may_fail_at_any_call",
        &[edit(
            SNAPSHOT_WRITER,
            "match «self.disk.sync_directory()» {",
            "Ok(())",
        )],
    ),
    Bug::of_files(
        "a snapshot is renamed before it is synced",
        "a power cut leaves a complete name and half a file",
        "the_power_may_fail_at_any_call",
        &[edit(
            SNAPSHOT_WRITER,
            "«self.disk.sync(&current.file)».map_err",
            "Ok(())",
        )],
    ),
    Bug::of_files(
        "what a killed process had written counts as durable",
        "a start reads from the page cache what the disk never got",
        "the_power_may_fail_at_any_call",
        &[edit(
            "storage/src/wal/opening.rs",
            ".and_then(|file| «disk.sync(&file)»)",
            "Ok(())",
        )],
    ),
    Bug::blind(
        "no group says what was durable before it",
        "a lost end of the log that was durable is taken for one that was not",
        MEMORY,
        &[edit(
            WAL,
            "first: self.sealed.next(), durable: «self.durable»,",
            "Lsn::ZERO",
        )],
    ),
    Bug::blind(
        "the index keeps an older record of a slot",
        "a value that was accepted before is read where another one was chosen",
        AGREEMENT,
        &[edit(
            "storage/src/index.rs",
            "«self.remove(run.first, run.last);»",
            "",
        )],
    ),
    Bug::blind(
        "nothing stays in reserve on a full disk",
        "the last segment is used up, and none is left to start with (raft-engine#344)",
        LIVENESS,
        &[edit(SEGMENTS, "true => «SEGMENTS_RESERVED»,", "0")],
    ),
];
