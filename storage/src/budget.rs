//! The memory budget of the log and of the snapshot store. Records that wait for the disk are in that of the engine.

use synod_engine::config::Limits;
use synod_engine::message::Value;

use crate::buffer::{HUGE_PAGE_BYTES, PAGE_BYTES};
use crate::config::{
    Config, GROUP_BYTES_MAX, READ_SLOTS_MAX, READS_IN_FLIGHT_MAX, RECORD_BYTES_MAX,
};
use crate::snapshot::BUFFERS_BYTES_MAX;

/// The memory of one group in the index, whose nodes are about half full.
const INDEX_BYTES_PER_GROUP: u64 = 128;

/// Buffers and tables by name, in bytes, under an engine with these limits.
///
/// The index is that of a log whose groups have one page each, and which is trimmed as usual. A log grows beyond that if the state is
/// larger than the distance between snapshots, while a peer receives one, and while they fail.
pub fn memory_budget(config: &Config, limits: &Limits) -> Vec<(&'static str, u64)> {
    let distance = limits.snapshot_distance_bytes;
    let log = [
        limits.log_kept_bytes.max(distance),
        distance,
        config.segment_bytes,
    ];
    let groups: u64 = log.iter().map(|bytes| bytes / PAGE_BYTES as u64).sum();
    let read = limits.fetch_bytes_max.max(RECORD_BYTES_MAX) + READ_SLOTS_MAX * size_of::<Value>();
    // The reader has the groups that it reads now, and those that it read last.
    let reads = READS_IN_FLIGHT_MAX * read + 2 * GROUP_BYTES_MAX;
    vec![
        (
            "wal_writes",
            (config.writes_in_flight_max * GROUP_BYTES_MAX) as u64,
        ),
        ("wal_reads", reads as u64),
        ("wal_index", groups * INDEX_BYTES_PER_GROUP),
        ("wal_zeros", HUGE_PAGE_BYTES as u64),
        ("snapshot_buffers", BUFFERS_BYTES_MAX as u64),
    ]
}

#[cfg(test)]
mod tests {
    use synod_engine::ids::Slot;

    use super::*;
    use crate::format::{SegmentIdentity, Sequence};
    use crate::index::{Index, Location, Run};

    #[test]
    fn the_index_takes_what_the_budget_says() {
        const GROUPS: u64 = 10_000;
        let mut index = Index::default();
        let measured = allocation_counter::measure(|| {
            for nth in 1..=GROUPS {
                let location = Location {
                    sequence: Sequence(1),
                    identity: SegmentIdentity(1),
                    offset: nth * PAGE_BYTES as u64,
                    group_bytes: PAGE_BYTES as u32,
                    at: 0,
                };
                index.insert(Run::one(Slot(nth), location, 1));
            }
        });
        let each = measured.bytes_max / GROUPS;
        assert!(
            (INDEX_BYTES_PER_GROUP / 2..INDEX_BYTES_PER_GROUP).contains(&each),
            "{each}"
        );
    }
}
