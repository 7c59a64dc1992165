//! Reports that the port of a peer is closed.

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a liar is believed again",
        "a leader that pauses for more than a heartbeat is deposed",
        (
            "synod-transport",
            "hints_are_ignored_for_as_long_as_they_prove_false",
        ),
        &[edit(
            "transport/src/driver/hints.rs",
            "self.false_at = «Some(at)»;",
            "None",
        )],
    ),
    Bug::tested(
        "an earlier packet answers a probe",
        "the end of a leader is only noticed by its silence",
        (
            "synod-transport",
            "the_last_packets_of_a_peer_do_not_refute_a_hint",
        ),
        &[edit(
            "transport/src/quic/connection.rs",
            "«it.recovery.acked_end() > probe.first_packet»",
            "it.recovery.acked_end() >= probe.first_packet",
        )],
    ),
    Bug::tested(
        "every hint starts a probe",
        "probes and refusals answer each other without end",
        (
            "synod-transport",
            "a_closed_port_gets_one_probe_for_all_its_hints",
        ),
        &[edit(
            "transport/src/driver/hints.rs",
            "if «self.probe.is_none()» {",
            "true",
        )],
    ),
];
