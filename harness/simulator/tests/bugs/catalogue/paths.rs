//! Paths that reorder, lose or hold little, and loads that come in bursts.

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "an overtaken packet stays lost",
        "a path that reorders closes the window",
        (
            "synod-transport",
            "packets_that_are_overtaken_are_not_taken_for_lost",
        ),
        &[edit(
            "transport/src/quic/reordering.rs",
            "«Some(longest_ns + longest_ns / 8)»",
            "None",
        )],
    ),
    Bug::tested(
        "a row of losses is a black hole",
        "packets shrink although a later one of their size has arrived",
        (
            "synod-transport",
            "losses_in_a_row_are_no_black_hole_if_a_later_packet_of_their_size_has_arrived",
        ),
        &[edit(
            "transport/src/quic/recovery.rs",
            "&& «!is_counted»",
            "true",
        )],
    ),
    Bug::tested(
        "a pause counts as a slow path",
        "every burst begins with the smallest window",
        (
            "synod-transport",
            "a_burst_after_a_pause_leaves_within_a_round_trip",
        ),
        &[edit(
            "engine/src/flow.rs",
            "«measured.max(shown)»",
            "measured",
        )],
    ),
    Bug::tested(
        "bursts stay long on a congested path",
        "each of them overflows a short queue",
        (
            "synod-transport",
            "bursts_after_pauses_fit_into_a_queue_that_has_overflowed",
        ),
        &[edit(
            "transport/src/quic/recovery.rs",
            "true => «Burst::SHORT»",
            "Burst::LONG",
        )],
    ),
    Bug::tested(
        "a closed window opens slowly",
        "a long link stays nearly empty for many seconds",
        (
            "synod-transport",
            "a_long_link_is_soon_full_again_when_heavy_losses_have_ended",
        ),
        &[edit(
            "transport/src/congestion.rs",
            "«self.cubic.hasten(bytes);»",
            "",
        )],
    ),
    Bug::tested(
        "an overflow ends fragments",
        "a small socket buffer costs a link its large packets",
        (
            "synod-transport",
            "a_buffer_that_overflows_now_and_then_does_not_end_them",
        ),
        &[edit(
            "transport/src/driver/fragmentation.rs",
            "let lost = «added».min(",
            "u64::MAX",
        )],
    ),
    Bug::tested(
        "the shorter timeout comes without its request",
        "a lossy path is probed after every burst",
        (
            "synod-transport",
            "a_loss_soon_after_another_one_shows_without_the_delay_of_acknowledgements",
        ),
        &[edit(
            "transport/src/quic/established/send.rs",
            "if «is_watched» &&",
            "false",
        )],
    ),
];
