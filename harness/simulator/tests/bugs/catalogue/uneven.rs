//! Clusters whose replicas differ in distance, disk or driver.

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a far peer has the leader's window",
        "it falls behind for good",
        (
            "synod-simulator",
            "a_far_replica_keeps_up_and_takes_the_place_of_the_near_one",
        ),
        &[edit(
            "engine/src/config.rs",
            "«records.min(PEER_SLOTS_MAX)»",
            "records.min(1)",
        )],
    ),
    Bug::tested(
        "a longer path keeps its old length",
        "windows stay nearly closed for 20 s",
        (
            "synod-engine",
            "a_path_that_has_become_longer_is_busy_again_within_a_dozen_round_trips",
        ),
        &[edit(
            "engine/src/flow.rs",
            "«self.follow_jump(now, latency_ns);»",
            "",
        )],
    ),
    Bug::tested(
        "a fetched slot measures the path",
        "the window of a far peer becomes too small",
        (
            "synod-engine",
            "no_value_is_believed_to_take_less_than_a_round_trip",
        ),
        &[edit(
            "engine/src/paxos/leader/peer.rs",
            "now.since(sent.at).max(«self.round_trip_ns»)",
            "0",
        )],
    ),
    Bug::tested(
        "every source is near",
        "a replica catches up over the long path",
        (
            "synod-simulator",
            "a_near_replica_catches_up_from_the_leader_beside_it",
        ),
        &[edit(
            "engine/src/paxos/election/sources.rs",
            "«self.round_trips.is_near(peer, present)»",
            "true",
        )],
    ),
    Bug::tested(
        "the higher id wins every tie",
        "a far replica leads for good",
        ("synod-simulator", "the_near_replica_succeeds_a_dead_leader"),
        &[edit(
            "engine/src/replica/leader.rs",
            "«self.election.round_trips.centrality(&self.config)»",
            "0",
        )],
    ),
    Bug::tested(
        "old news is a lag",
        "a far replica can't be added under load",
        (
            "synod-engine",
            "a_far_replica_may_lag_by_what_is_chosen_in_its_round_trips",
        ),
        &[edit(
            "engine/src/replica/voters.rs",
            "self.expected_of(replica, «FETCH_EXCHANGES»)",
            "0",
        )],
    ),
    Bug::tested(
        "only an idle disk works",
        "the preferred leader never takes over under load",
        (
            "synod-simulator",
            "the_preferred_leader_takes_over_although_it_is_far_and_its_disk_is_never_idle",
        ),
        &[edit(
            "engine/src/replica/handover.rs",
            "let has_load = «is_choosing || expected < self.slots.commit_index()»",
            "false",
        )],
    ),
    Bug::tested(
        "a leader hands over whoever else hangs",
        "clients are interrupted in vain",
        (
            "synod-simulator",
            "a_leader_stays_if_another_disk_hangs_as_well",
        ),
        &[edit(
            "engine/src/replica/handover.rs",
            "«leader.acknowledged_by(self.config.replica) < self.slots.commit_index() && leader.stuck_ns(now) < patience_ns / 2 && self.others_keep_up(now)»",
            "true",
        )],
    ),
    Bug::tested(
        "the fixed bit may vary",
        "some packets are taken for fragments",
        (
            "synod-transport",
            "every_short_header_for_a_client_has_its_fixed_bit",
        ),
        &[edit(
            "transport/src/endpoint.rs",
            "grease_quic_bit(«false»)",
            "identity.is_none()",
        )],
    ),
    Bug::tested(
        "quinn takes every caller for a peer",
        "each client is sent large probes",
        (
            "synod-transport",
            "a_client_on_the_same_machine_is_sent_no_probes_of_the_packet_size",
        ),
        &[edit(
            "transport/src/mesh.rs",
            "let accepted = match «is_peer»",
            "true",
        )],
    ),
    Bug::tested(
        "a leader gives up while its quorum catches up",
        "elections prolong the outage",
        (
            "synod-simulator",
            "a_leader_waits_for_a_follower_that_it_needs_and_that_is_catching_up",
        ),
        &[edit(
            "engine/src/replica/leader.rs",
            "«leader.note_progress(now);»",
            "",
        )],
    ),
    Bug::tested(
        "a follower undoes the back-off",
        "copies of slow replies pile up",
        ("synod-engine", "copies_of_slow_replies_do_not_pile_up"),
        &[edit(
            "engine/src/client/session/silence.rs",
            "self.retry_factor = «factor»;",
            "1",
        )],
    ),
];
