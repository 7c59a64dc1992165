//! Followers that pass values on.

use super::{Bug, edit};

const ROUTES: &str = "engine/src/paxos/leader/routes.rs";
const RELAY: &str = "engine/src/replica/relay.rs";

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a relay passes on what it does not know as chosen",
        "a value of an earlier leader goes out in the name of the present one",
        (
            "synod-engine",
            "a_value_of_an_earlier_leader_is_not_passed_on",
        ),
        &[edit(
            RELAY,
            "end.min(«self.slots.commit_index()».next()",
            "self.slots.last()",
        )],
    ),
    Bug::tested(
        "relayed values overtake direct ones",
        "a route does not wait until those are acknowledged, so the follower drops what the relay sends",
        ("synod-engine", "no_relayed_value_overtakes_a_direct_one"),
        &[edit(
            ROUTES,
            "«self.first_unacknowledged()» >= route.first",
            "self.next",
        )],
    ),
    Bug::tested(
        "a dead relay leaves a gap",
        "the direct stream begins behind what the relay was asked for",
        (
            "synod-engine",
            "if_the_relay_stalls_the_other_follower_gets_all_that_it_has_not_acknowledged",
        ),
        &[edit(ROUTES, "self.rewind(now, «lacked»)", "self.next")],
    ),
    Bug::tested(
        "a relay is trusted for ever",
        "a route stays although its follower falls behind",
        (
            "synod-engine",
            "a_relay_that_delivers_nothing_is_tried_less_and_less_often",
        ),
        &[edit(ROUTES, "> «LATE_HEARTBEATS» * heartbeat_ns", "1_000")],
    ),
];
