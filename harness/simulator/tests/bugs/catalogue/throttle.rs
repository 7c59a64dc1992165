//! A leader that slows down while a replica catches up.

use super::{Bug, edit};

const THROTTLE: &str = "engine/src/paxos/throttle.rs";
const LAGGARD: &str = "engine/src/paxos/throttle/laggard.rs";

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a slow follower sets the pace",
        "the leader slows down for one that was never away",
        (
            "synod-engine",
            "a_replica_that_is_merely_slow_does_not_set_the_pace",
        ),
        &[edit(LAGGARD, "if «!self.was_away» ||", "false")],
    ),
    Bug::tested(
        "the leader slows down for a replica that gains on it",
        "only the distance is looked at",
        (
            "synod-engine",
            "nothing_is_given_up_where_that_is_needless_hopeless_or_turned_off",
        ),
        &[edit(
            LAGGARD,
            "if «stored > chosen + chosen / GAIN_PART»",
            "false",
        )],
    ),
    Bug::tested(
        "the leader slows down in vain, again and again",
        "the pause between attempts does not grow",
        ("synod-engine", "help_that_is_in_vain_becomes_rare"),
        &[edit(LAGGARD, "self.pause_periods * «PAUSE_GROWTH»", "1")],
    ),
    Bug::tested(
        "the leader stays slow for a dead replica",
        "its silence does not end the limit",
        (
            "synod-engine",
            "the_leader_does_not_wait_for_a_replica_that_has_stopped",
        ),
        &[edit(
            THROTTLE,
            "if «laggard.stands_still(now, config)»",
            "false",
        )],
    ),
    Bug::tested(
        "a throttled batch has no deadline",
        "it leaves with the next heartbeat",
        (
            "synod-engine",
            "a_throttled_batch_wakes_the_leader_when_it_is_due",
        ),
        &[edit(THROTTLE, "«limit.is_waiting».then_some", "false")],
    ),
];
