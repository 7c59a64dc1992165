//! Snapshots as the shorter way for a replica that lags. Mistakes in them only cost time, which no seed notices, so each has a test.

use super::{Bug, edit};

const OFFERS: &str = "engine/src/paxos/offers.rs";
const DOWNLOADS: &str = "engine/src/paxos/optional_downloads.rs";
const SNAPSHOTS: &str = "engine/src/replica/snapshots.rs";

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "every lag is worth a snapshot",
        "only the size of the state is compared with it",
        ("synod-engine", "a_short_lag_is_not_worth_a_snapshot"),
        &[edit(OFFERS, "if lag.bytes < «bytes_min».max(", "0u64")],
    ),
    Bug::tested(
        "a large state is offered for a short lag",
        "the size of the snapshot is not looked at",
        (
            "synod-engine",
            "a_snapshot_is_offered_only_if_it_is_much_smaller_than_the_lag",
        ),
        &[edit(
            OFFERS,
            "bytes_min.max(«newest.bytes.saturating_mul(SNAPSHOT_SIZES)»)",
            "0",
        )],
    ),
    Bug::tested(
        "an old snapshot is offered",
        "it leaves the peer as far behind as it was",
        (
            "synod-engine",
            "a_peer_far_behind_gets_a_snapshot_that_was_taken_for_it",
        ),
        &[edit(OFFERS, "_ if «newest.slot >= lag.through» =>", "true")],
    ),
    Bug::tested(
        "an offer waits for a snapshot of the newest slot",
        "under load there never is one",
        (
            "synod-engine",
            "a_peer_far_behind_gets_a_snapshot_that_was_taken_for_it",
        ),
        &[edit(
            OFFERS,
            "match «newest.slot >= slot» {",
            "newest.slot >= lag.through",
        )],
    ),
    Bug::tested(
        "a plan outlives its lag",
        "the next time, the peer is offered a snapshot that it has passed",
        (
            "synod-engine",
            "what_was_planned_for_an_earlier_lag_does_not_count",
        ),
        &[edit(
            OFFERS,
            "Some(Offer::Planned(slot)) if «slot >= lag.from»",
            "true",
        )],
    ),
    Bug::tested(
        "every fetch is answered with an offer",
        "a peer that has no room for snapshots is not left alone",
        (
            "synod-engine",
            "a_peer_that_could_not_use_a_snapshot_is_left_to_fetch_for_a_while",
        ),
        &[edit(OFFERS, "&& «now.since(at) < pause_ns» =>", "false")],
    ),
    Bug::tested(
        "an optional download waits for a dead source",
        "only silence ends it",
        ("synod-engine", "an_optional_download_ends_with_its_source"),
        &[edit(
            SNAPSHOTS,
            "patience_ns || «self.election.is_gone(download.source())»",
            "false",
        )],
    ),
    Bug::tested(
        "an optional download is as patient as a necessary one",
        "no slots are fetched while the disk of its source hangs",
        (
            "synod-engine",
            "a_source_whose_disk_hangs_is_waited_for_no_longer_than_with_a_fetch",
        ),
        &[edit(
            SNAPSHOTS,
            "(«download.silent_ns(now) >= patience_ns» ||",
            "false",
        )],
    ),
    Bug::tested(
        "peers take turns with their offers",
        "only the source of a failed download keeps a pause",
        (
            "synod-engine",
            "after_a_failure_the_offers_of_all_peers_are_declined_for_a_while",
        ),
        &[edit(
            DOWNLOADS,
            "if «now.since(at) < pause_ns(config)» =>",
            "false",
        )],
    ),
    Bug::tested(
        "a snapshot is declined although no slot comes",
        "the logs that seem to have the slots may be unreadable",
        (
            "synod-engine",
            "a_replica_that_gets_no_slots_either_has_patience_with_the_next_offer",
        ),
        &[edit(DOWNLOADS, "if «held >= commit_index» =>", "false")],
    ),
];
