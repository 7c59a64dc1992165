//! Links, disks and leaders that fail only in part.

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a late Accept revives its leader",
        "the election waits for a whole timeout",
        (
            "synod-engine",
            "a_follower_stands_soon_after_its_leader_has_stepped_down_unless_there_is_a_successor",
        ),
        &[edit(
            "engine/src/paxos/election.rs",
            "«ballot == self.resigned»",
            "false",
        )],
    ),
    Bug::tested(
        "a bystander outbids the successor",
        "a handover goes to the wrong replica",
        (
            "synod-engine",
            "a_follower_stands_soon_after_its_leader_has_stepped_down_unless_there_is_a_successor",
        ),
        &[edit(
            "engine/src/paxos/election/departures.rs",
            "«awaited.iter().all(|peer| self.gone.contains(peer))»",
            "true",
        )],
    ),
    Bug::tested(
        "old heartbeats are no veto",
        "a leader that was cut off stands against its successor",
        (
            "synod-simulator",
            "a_leader_that_was_cut_off_does_not_depose_its_successor",
        ),
        &[edit(
            "engine/src/paxos/election/veto.rs",
            "«heartbeat.ballot >= promised»",
            "heartbeat.ballot >= promised && heartbeat.ballot.replica != config.replica",
        )],
    ),
    Bug::tested(
        "no disk of a peer ever hangs",
        "a leader does not wait for the follower that it needs",
        (
            "synod-simulator",
            "a_leader_waits_for_a_follower_that_it_needs_and_that_is_catching_up",
        ),
        &[edit(
            "engine/src/paxos/election/disks.rs",
            "«later.stored == self.stored»",
            "false",
        )],
    ),
    Bug::tested(
        "a pause counts against other disks",
        "a handover is refused",
        (
            "synod-engine",
            "a_pause_of_the_leader_is_no_stall_of_other_disks",
        ),
        &[edit(
            "engine/src/paxos/election.rs",
            "heard.disk_worked_at.plus(«heard.silence.excuse(gap_ns)»)",
            "{ heard.silence.excuse(gap_ns); 0 }",
        )],
    ),
    Bug::tested(
        "a handover needs no prepare quorum",
        "a cluster that works is left without a leader",
        (
            "synod-simulator",
            "none_is_asked_while_too_few_disks_work_for_an_election",
        ),
        &[edit(
            "engine/src/replica/handover.rs",
            "«!self.could_elect(now)»",
            "false",
        )],
    ),
    Bug::tested(
        "a preferred leader is never forgiven",
        "it waits for minutes although it has led well since",
        (
            "synod-simulator",
            "one_that_has_failed_as_leader_is_not_tried_again_soon",
        ),
        &[edit(
            "engine/src/replica/follower.rs",
            "«self.preference.note_leading(now);»",
            "",
        )],
    ),
    Bug::tested(
        "a preferred leader forgets its links",
        "it returns with slow ones and stays",
        (
            "synod-simulator",
            "a_preferred_leader_with_narrow_links_does_not_come_back_to_stay",
        ),
        &[edit(
            "engine/src/replica/leader.rs",
            "«std::mem::take(&mut self.preference.best_bytes_per_s)»",
            "0",
        )],
    ),
    Bug::tested(
        "a preferred leader is asked within a lease",
        "nothing is chosen until that has run out",
        (
            "synod-engine",
            "a_preferred_replica_that_may_have_restarted_is_not_asked_within_a_lease",
        ),
        &[edit(
            "engine/src/replica/retransmission.rs",
            "«leader.yields_at.max(ready_at)»",
            "leader.yields_at",
        )],
    ),
    Bug::tested(
        "a slow stream is never paused",
        "its follower falls behind by the whole cache",
        (
            "synod-simulator",
            "a_follower_with_a_narrow_link_to_its_leader_keeps_up_through_its_neighbour",
        ),
        &[edit(
            "engine/src/paxos/leader/lag.rs",
            "«heartbeat.unsynced_bytes == 0»",
            "false",
        )],
    ),
    Bug::tested(
        "fetched values keep being sent",
        "they fill the queue of a narrow link",
        (
            "synod-simulator",
            "what_a_follower_has_fetched_does_not_pile_up_before_its_link",
        ),
        &[edit(
            "engine/src/paxos/leader/peer.rs",
            "«bytes > needed + STALE_BYTES_MAX»",
            "false",
        )],
    ),
    Bug::tested(
        "slow disks look like slow links",
        "the leader changes for nothing",
        (
            "synod-simulator",
            "slow_disks_of_the_followers_are_not_blamed_on_the_links",
        ),
        &[edit(
            "engine/src/paxos/leader/slowdown.rs",
            "«peer.received >= oldest.slot»",
            "false",
        )],
    ),
    Bug::tested(
        "a leader with slow links empties its intake first",
        "its handover times out",
        (
            "synod-simulator",
            "a_leader_whose_links_become_narrow_hands_over",
        ),
        &[edit(
            "engine/src/replica/handover.rs",
            "«handover.is_urgent = is_urgent;»",
            "",
        )],
    ),
    Bug::tested(
        "a silent reader is doubted for good",
        "the leader gets its queries",
        (
            "synod-engine",
            "a_replica_that_was_silent_is_tried_again_after_a_while_unless_its_port_is_closed",
        ),
        &[edit(
            "engine/src/client/session/queries.rs",
            "«self.routing.trust_all();» } if is_due",
            "",
        )],
    ),
    Bug::tested(
        "a collapsed path is flooded",
        "the window shrinks by 30 % although nearly all was lost",
        (
            "synod-transport",
            "when_most_of_two_flights_is_lost_the_next_one_is_no_larger_than_the_rest",
        ),
        &[edit(
            "transport/src/congestion.rs",
            "«self.flight.lost_bytes += lost_bytes;»",
            "",
        )],
    ),
];
