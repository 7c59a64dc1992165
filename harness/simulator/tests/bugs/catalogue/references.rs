//! Values by reference, long paths, and the ring of the socket.

use synod_simulator::checker::AGREEMENT;

use super::{Bug, Catcher, edit};

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "a late promise competes",
        "a late peer accepts again its own value, which the leader did not select",
        AGREEMENT,
        &[edit(
            "engine/src/replica/leader.rs",
            "«leader.references.on_late_promise(from, &promise)»;",
            "leader.references.on_promise(from, &promise)",
        )],
    ),
    Bug::blind(
        "references keep the first ballot",
        "a peer is referred to an outvoted value while the leader proposes the newer one",
        AGREEMENT,
        &[edit(
            "engine/src/paxos/references.rs",
            "if «self.ballot(slot) < Some(ballot)» {",
            "self.ballot(slot).is_none()",
        )],
    ),
    Bug::blind(
        "a chosen slot is referred to at any ballot",
        "a lagging peer takes its stale value for the chosen one",
        AGREEMENT,
        &[edit(
            "engine/src/paxos/references.rs",
            "false => «*ballot == leader && *slot <= told»,",
            "*slot <= told",
        )],
    ),
    Bug::blind(
        "a prefix trusts another leader",
        "values of one ballot are learned with the commit index of another",
        AGREEMENT,
        &[edit(
            "engine/src/replica/references.rs",
            "let told = if «leader == ballot» { told }",
            "leader >= ballot",
        )],
    ),
    Bug::blind(
        "a prefix runs across ballots",
        "omitted values are named with the wrong ballot, so the wrong value may be recovered",
        AGREEMENT,
        &[edit(
            "engine/src/replica/references.rs",
            "open.take_while(|slot| «ballot_at(*slot) == Some(ballot)»)",
            "ballot_at(*slot).is_some()",
        )],
    ),
    Bug::blind(
        "a whole prefix is learned",
        "values that were only accepted count as chosen",
        AGREEMENT,
        &[edit(
            "engine/src/replica/references.rs",
            "«self.learn_from_leader(now, prefix.ballot, prefix.commit_index, out)»;",
            "self.learn_from_leader(now, prefix.ballot, prefix.through, out)",
        )],
    ),
    Bug::new(
        "an unmeasured peer is near",
        "a far replica takes itself for central and wins ties",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "a_peer_that_was_never_measured_is_not_near",
            },
        ),
        &[edit(
            "engine/src/paxos/round_trips.rs",
            "filter(|ns| «(1..=*limit_ns).contains(ns)»)",
            "ns <= limit_ns",
        )],
    ),
    Bug::new(
        "any growth prolongs the ramp",
        "the leader stays three windows ahead of a full link, so values queue up",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "it_stays_ahead_only_of_a_long_link_that_reaches_new_heights",
            },
        ),
        &[edit(
            "engine/src/paxos/leader/ramp.rs",
            "if «path.window_bytes > self.window_bytes + self.window_bytes / 4» {",
            "path.window_bytes > self.window_bytes",
        )],
    ),
    Bug::new(
        "a ring sleeps on an event that it has seen",
        "a wake-up is lost until the next datagram or timeout",
        (
            true,
            Catcher::Test {
                package: "synod-transport",
                name: "an_event_that_a_ring_has_already_seen_ends_its_sleep",
            },
        ),
        &[edit(
            "transport/src/driver/uring.rs",
            "let has_news = «!self.arrived.is_empty() || self.events.contains(&Event::Ready)»;",
            "!self.arrived.is_empty()",
        )],
    ),
    Bug::new(
        "a ring without buffers has drained its socket",
        "the rest of a burst is left in the socket although it is said to be drained",
        (
            true,
            Catcher::Test {
                package: "synod-transport",
                name: "a_flood_of_empty_datagrams_is_received_in_parts",
            },
        ),
        &[edit(
            "transport/src/driver/uring.rs",
            "«Ok(!self.is_receiving)»",
            "Ok(!self.arrived.is_empty())",
        )],
    ),
    Bug::new(
        "a part of a batch is taken for all",
        "the trains from the first failure on are dropped and counted as sent",
        (
            true,
            Catcher::Test {
                package: "synod-transport",
                name: "a_train_that_fails_does_not_take_the_rest_of_its_batch_along",
            },
        ),
        &[edit(
            "transport/src/driver/batch.rs",
            "«usize::try_from(sent).unwrap_or(0)»",
            "if sent > 0 { trains.len() } else { 0 }",
        )],
    ),
    Bug::tested(
        "an omitted value is never missed",
        "a candidate proposes without knowing what may be chosen",
        (
            "synod-engine",
            "a_leader_sends_only_what_the_acceptor_lacks",
        ),
        &[edit(
            "engine/src/replica/leader.rs",
            "«!candidate.can_do_without_omitted(&promise, self.slots.commit_index())»",
            "false",
        )],
    ),
    Bug::tested(
        "a reference fits any value",
        "an acceptor votes for another value than the proposed one",
        (
            "synod-engine",
            "an_acceptor_writes_the_value_that_is_named_and_no_other",
        ),
        &[edit(
            "engine/src/replica/references.rs",
            "«entry.ballot == accepted_at»",
            "true",
        )],
    ),
    Bug::tested(
        "a reference is repeated",
        "a peer that has lost the value never gets it",
        (
            "synod-engine",
            "a_late_promise_gets_references_but_an_earlier_release_and_a_repetition_do_not",
        ),
        &[edit(
            "engine/src/paxos/references.rs",
            "«holders.remove(peer);»",
            "",
        )],
    ),
    Bug::tested(
        "a pause makes a peer far for good",
        "a leader that dies after a pause is waited for three times as long",
        (
            "synod-engine",
            "a_silent_leader_is_given_up_by_the_round_trips_of_its_own_path",
        ),
        &[edit(
            "engine/src/paxos/round_trips.rs",
            "min(«credible_ns»)",
            "u64::MAX",
        )],
    ),
    Bug::tested(
        "pauses excuse a disk for ever",
        "a leader that is often suspended keeps its place with a hanging disk",
        (
            "synod-engine",
            "one_pause_of_the_leader_is_no_stall_of_its_disk",
        ),
        &[edit(
            "engine/src/paxos/silence.rs",
            "«gap_ns.saturating_sub(self.excused_ns)»",
            "gap_ns",
        )],
    ),
];
