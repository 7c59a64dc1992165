//! The packets of QUIC after its handshake.

use super::{Bug, edit};

const KEYS: &str = "transport/src/quic/keys.rs";
const ESTABLISHED: &str = "transport/src/quic/established.rs";
const RECEIVE: &str = "transport/src/quic/established/receive.rs";
const SEND: &str = "transport/src/quic/established/send.rs";
const RECOVERY: &str = "transport/src/quic/recovery.rs";
const STREAMS: &str = "transport/src/quic/streams.rs";

const TRANSPORT: &str = "synod-transport";
const WHOLE: (&str, &str) = (
    TRANSPORT,
    "streams_arrive_whole_through_loss_disorder_and_new_keys",
);

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "lost bytes are not sent again",
        "their packet only leaves the list",
        WHOLE,
        &[edit(
            STREAMS,
            "Fate::Lost => «stream.lose(part.range())»,",
            "()",
        )],
    ),
    Bug::tested(
        "bytes that come twice are read twice",
        "a retransmission that overlaps what has arrived is appended as a whole",
        WHOLE,
        &[edit(
            "transport/src/quic/recv_stream.rs",
            "«data.advance(known as usize);»",
            "",
        )],
    ),
    Bug::tested(
        "new keys of the other side are not adopted",
        "its packets are read with them once, and then no more",
        (TRANSPORT, "one_side_may_replace_the_keys_again_and_again"),
        &[edit(KEYS, "if «is_next» { self.replace();", "false")],
    ),
    Bug::tested(
        "lost credit is not granted again",
        "frames about the connection itself are sent once",
        (
            TRANSPORT,
            "a_sender_stops_at_its_credit_and_gets_more_even_if_that_is_lost_at_first",
        ),
        &[edit(ESTABLISHED, "«notices.add(contents.notices);»", "")],
    ),
    Bug::tested(
        "a stranger's window has no end",
        "only the credit of each stream is checked",
        (TRANSPORT, "a_stranger_has_room_for_a_hello_and_no_more"),
        &[edit(
            STREAMS,
            "«self.window.check(self.received)»",
            "Ok(())",
        )],
    ),
    Bug::tested(
        "a packet counts as often as it comes",
        "somebody can record it and send it again",
        (
            TRANSPORT,
            "a_packet_that_is_changed_shortened_or_repeated_has_no_effect",
        ),
        &[edit(
            "transport/src/quic/acks.rs",
            "!self.insert_out_of_order(number) { «return false;» }",
            "",
        )],
    ),
    Bug::tested(
        "any answer proves an address",
        "a connection can be led to somebody who has not asked for it",
        (
            TRANSPORT,
            "a_packet_that_is_copied_to_another_address_draws_nothing_there",
        ),
        &[edit(RECEIVE, "|it| «it.token == token»", "it.token != 0")],
    ),
    Bug::tested(
        "a caller may move without end",
        "each move adds probes to a list that only its acknowledgements shorten",
        (
            TRANSPORT,
            "a_caller_that_keeps_moving_and_acknowledges_nothing_is_not_followed_for_ever",
        ),
        &[edit(
            RECEIVE,
            "if «self.recovery.has_room_for_probes()» &&",
            "true",
        )],
    ),
    Bug::tested(
        "large packets vanish for ever",
        "nobody notices that a path has become narrower",
        (
            TRANSPORT,
            "a_path_that_shrinks_delays_frames_and_stops_none",
        ),
        &[edit(RECOVERY, "«self.size.lost(now, suspect);»", "")],
    ),
    Bug::tested(
        "a full window waits for a delayed acknowledgement",
        "its last packet does not ask for one",
        (
            TRANSPORT,
            "a_frame_that_is_longer_than_the_window_does_not_wait_for_answers",
        ),
        &[edit(
            SEND,
            "|| «self.recovery.needs_ack(self.keys.next_number())» {",
            "false",
        )],
    ),
];
