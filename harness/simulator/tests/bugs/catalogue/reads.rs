//! Reads of the log for a peer that catches up.

use super::{Bug, edit};

const READER: &str = "storage/src/reader.rs";

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "one bad sector costs all groups of a read",
        "they are not tried one by one",
        (
            "synod-storage",
            "a_sector_that_can_not_be_read_does_not_cost_the_groups_before_it",
        ),
        &[edit(
            READER,
            "Err(_) if «first.offset < last.offset» =>",
            "false",
        )],
    ),
    Bug::tested(
        "one call reads groups of two segments",
        "only their offsets are compared",
        (
            "synod-storage",
            "groups_that_lie_close_together_are_read_with_one_call",
        ),
        &[edit(READER, "«next.sequence == first.sequence» &&", "true")],
    ),
    Bug::tested(
        "the group of the last read is taken for that of another segment",
        "only its offset is compared",
        ("synod-storage", "a_read_goes_through_segments"),
        &[edit(
            READER,
            "&& «*place == (run.location.sequence, run.location.offset)»",
            "place.1 == run.location.offset",
        )],
    ),
];
