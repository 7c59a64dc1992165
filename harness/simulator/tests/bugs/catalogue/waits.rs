//! Waits that nothing calls for: after a change of leader, a move or a full disk. They only cost time, so each has a test.

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a dead replica remains a reader",
        "a client hears that its port is closed, and goes back to it with the next announcement",
        (
            "synod-engine",
            "a_new_leader_is_not_spared_in_favour_of_the_dead_one",
        ),
        &[edit(
            "engine/src/client/routing.rs",
            "«!self.is_doubted(*each)»",
            "true",
        )],
    ),
    Bug::tested(
        "a silent replica is never asked again",
        "although all others refuse",
        (
            "synod-engine",
            "a_silent_replica_gets_another_chance_if_the_others_keep_refusing",
        ),
        &[edit(
            "engine/src/client/routing.rs",
            "self.doubted = «ReplicaSet::EMPTY»;",
            "self.doubted",
        )],
    ),
    Bug::tested(
        "the former leader remains the spare",
        "the connection to a live follower is closed instead",
        (
            "synod-transport",
            "a_connection_that_works_is_not_closed_in_favour_of_that_to_the_former_leader",
        ),
        &[edit(
            "transport/src/client/search.rs",
            "«self.former != Some(*each)»",
            "true",
        )],
    ),
    Bug::tested(
        "a replica that has moved is called where it was",
        "its new address is not taken for news",
        (
            "synod-transport",
            "a_replica_that_was_added_later_is_followed_to_its_next_address",
        ),
        &[edit(
            "transport/src/lookup.rs",
            "(«address != self.address»).then",
            "false",
        )],
    ),
    Bug::tested(
        "a caller with a full window is not followed",
        "what was sent to its former address can't be acknowledged",
        (
            "synod-transport",
            "a_caller_is_followed_although_no_more_replies_may_be_in_flight",
        ),
        &[edit(
            "transport/src/quic/recovery.rs",
            "self.sent_max + «SENT_PROBES_MAX / 2»",
            "0",
        )],
    ),
    Bug::tested(
        "a wait for room counts as a temporary problem",
        "the first real one after it ends the replica",
        (
            "synod-storage",
            "a_wait_for_room_does_not_use_up_the_patience_for_a_temporary_problem",
        ),
        &[edit(
            "storage/src/backend/blocking.rs",
            "troubled_since = «None»; self.retries.note_full",
            "troubled_since.or(Some(Instant::now()))",
        )],
    ),
    Bug::tested(
        "a false report is believed for ever",
        "only the end of its connection would make a client call the replica again",
        (
            "synod-transport",
            "a_spare_connection_that_outlasts_a_report_is_replaced",
        ),
        &[edit(
            "transport/src/client/connection.rs",
            "«doubted_at.elapsed() < self.doubt_max»",
            "true",
        )],
    ),
];
