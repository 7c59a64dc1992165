//! Clusters that outlive their first machines and their first network.

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "an invitation is ignored",
        "a replica dials only the addresses in its file",
        (
            "synod-transport",
            "a_peer_is_linked_whose_address_is_outdated_or_unknown_whoever_has_to_dial",
        ),
        &[edit(
            "transport/src/driver/dialler.rs",
            "let follows = «!self.is_connected()» &&",
            "false",
        )],
    ),
    Bug::tested(
        "an added replica is acknowledged like a client",
        "a link keeps the settings that it had while its caller was unknown",
        (
            "synod-transport",
            "a_replica_that_was_added_later_gets_large_packets_and_acknowledges_rarely",
        ),
        &[edit(
            "transport/src/endpoint.rs",
            "«connection.set_ack_frequency(PEER_ACK_PACKETS.into(), ANSWERED_ACK_DELAY);»",
            "",
        )],
    ),
    Bug::tested(
        "a packet size only ever shrinks",
        "a connection that only confirmed a size renews it for the next one",
        (
            "synod-transport",
            "a_path_that_was_narrow_once_is_not_remembered_so_for_ever",
        ),
        &[edit(
            "transport/src/quic/packet_size.rs",
            "(«!self.is_guess» ||",
            "true",
        )],
    ),
    Bug::tested(
        "a dual-stack socket calls a plain address",
        "the answers of IPv4 peers come from another address than was called",
        (
            "synod-transport",
            "a_socket_for_both_families_calls_the_address_from_which_the_answer_will_come",
        ),
        &[edit(
            "transport/src/driver/endpoint/callers.rs",
            "if «self.is_v6» =>",
            "false",
        )],
    ),
    Bug::tested(
        "a new disk does not wait for later members",
        "it founds a second cluster before they are linked to it",
        (
            "synod-engine",
            "replicas_that_are_no_founders_are_waited_for_and_make_no_quorum",
        ),
        &[edit(
            "engine/src/paxos/newcomer.rs",
            "&& «self.awaits_others(now, config)» {",
            "false",
        )],
    ),
    Bug::tested(
        "an open addition exposes its founder",
        "the only founder gives up although its disk has the change",
        (
            "synod-engine",
            "the_only_founder_gives_up_when_it_hears_a_member_that_it_has_never_added",
        ),
        &[edit(
            "engine/src/replica/newcomer.rs",
            "&& «!self.is_changing_voters()»;",
            "true",
        )],
    ),
    Bug::tested(
        "dead sessions of small owners stay for ever",
        "only the largest owner is searched for sessions that were left behind",
        (
            "synod-engine",
            "sessions_that_were_left_behind_long_ago_go_before_those_in_use",
        ),
        &[edit(
            "engine/src/admission/evictions.rs",
            "if «is_long_away» &&",
            "false",
        )],
    ),
];
