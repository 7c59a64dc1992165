//! The driver of QUIC, which runs under the replicas where links carry datagrams.

use synod_simulator::checker::LIVENESS;

use super::{Bug, edit};

const CLIENT_LINE: &str = "transport/src/client/line.rs";
const CONNECTIONS: &str = "transport/src/driver/connections.rs";
const DIALLER: &str = "transport/src/driver/dialler.rs";
const ENDPOINT: &str = "transport/src/driver/endpoint.rs";
const CALLERS: &str = "transport/src/driver/endpoint/callers.rs";
const CALLS: &str = "transport/src/calls.rs";
const FRAMES: &str = "transport/src/driver/endpoint/frames.rs";
const GREETINGS: &str = "transport/src/driver/endpoint/greetings.rs";
const STREAMS: &str = "transport/src/driver/streams.rs";
const PEER: &str = "transport/src/driver/peer.rs";
const ARRIVALS: &str = "transport/src/arrivals.rs";
const CUTTER: &str = "transport/src/frame.rs";
const DIALLING: &str = "transport/src/client/connection.rs";
const FRAGMENTATION: &str = "transport/src/driver/fragmentation.rs";
const TICKETS: &str = "transport/src/tickets.rs";

const TRANSPORT: &str = "synod-transport";
/// Seeds have 64 clients at most.
const STORM: (&str, &str) = (
    "synod-simulator",
    "a_thousand_clients_return_in_the_time_that_their_handshakes_take",
);

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "a datagram wakes nobody",
        "what came for a connection is looked at when a timer of it runs out",
        LIVENESS,
        &[edit(
            ENDPOINT,
            "RESPONSES_MAX { «self.connections.note_event(at);» return;",
            "",
        )],
    ),
    Bug::blind(
        "a timer of a connection is lost",
        "what QUIC wants to do later is not written down",
        LIVENESS,
        &[edit(
            "transport/src/driver/deadlines.rs",
            "«self.entries.insert((due, at));»",
            "",
        )],
    ),
    Bug::blind(
        "a connection that had nothing to send never sends again",
        "its mark stays when it leaves the list",
        LIVENESS,
        &[edit(
            CONNECTIONS,
            "«self.notes[at].is_dirty = false;» self.schedule(at);",
            "",
        )],
    ),
    Bug::blind(
        "a connection that was looked at is not looked at again",
        "its mark stays when it leaves the other list",
        LIVENESS,
        &[edit(
            CONNECTIONS,
            "if «std::mem::take(&mut self.notes[at].is_fresh)» {",
            "self.notes[at].is_fresh",
        )],
    ),
    Bug::blind(
        "a broken link is not dialled again",
        "the pause before the next attempt has no end",
        LIVENESS,
        &[edit(
            FRAMES,
            "«dialler.rest(self.now, backoff::DELAY_MAX);»",
            "",
        )],
    ),
    Bug::blind(
        "a peer that does not answer is called once",
        "who was not there when a replica started is never reached",
        LIVENESS,
        &[edit(
            DIALLER,
            "self.calls.push(connection); self.next = «Some(now + self.pause)»;",
            "None",
        )],
    ),
    Bug::blind(
        "a peer that was not reached is given up",
        "the attempts end with the first that fails",
        LIVENESS,
        &[edit(CALLERS, "«dialler.rest(self.now, delay_max);»", "")],
    ),
    Bug::blind(
        "a newer connection is not used",
        "frames go on to the connection that the peer has given up",
        LIVENESS,
        &[edit(
            GREETINGS,
            "let before = «link.up.replace(at)»;",
            "match link.up { None => link.up.replace(at), up => up }",
        )],
    ),
    Bug::blind(
        "the end of an old connection ends the new one",
        "nobody looks which of them it was",
        LIVENESS,
        &[edit(FRAMES, "if «link.up == Some(at)» {", "true")],
    ),
    Bug::blind(
        "the time for a handshake goes on to run",
        "a link that is up ends when its handshake should have been over",
        LIVENESS,
        &[edit(
            GREETINGS,
            "connection.stage = Stage::Peer(Box::new(streams)); «connection.limit = None;»",
            "",
        )],
    ),
    Bug::blind(
        "of several frames in a packet the first is taken",
        "a condition stands where a loop belongs",
        LIVENESS,
        &[edit(
            STREAMS,
            "bytes += cost(&frame); «frames.push(frame);»",
            "if frames.is_empty() { frames.push(frame); }",
        )],
    ),
    Bug::blind(
        "what is left of a packet is forgotten",
        "frames that follow the greeting in one packet are lost with it",
        LIVENESS,
        &[edit(
            STREAMS,
            "&& let Some(frame) = self.cutter.cut(&mut self.rest)? { «return Ok(Some(frame));» }",
            "self.rest.clear(); return Ok(Some(frame));",
        )],
    ),
    Bug::blind(
        "a length that spans two packets is misread",
        "its second part is taken for the first",
        LIVENESS,
        &[edit(
            CUTTER,
            "«self.prefix_bytes += available;»",
            "self.prefix_bytes = available;",
        )],
    ),
    Bug::blind(
        "the room for control frames leaks",
        "what the engine has taken goes on to count",
        LIVENESS,
        &[edit(
            ARRIVALS,
            "«self.control_bytes = 0;» self.peer_bytes = 0;",
            "",
        )],
    ),
    Bug::blind(
        "the room for values leaks",
        "the same of the other lanes",
        LIVENESS,
        &[edit(
            ARRIVALS,
            "self.control_bytes = 0; «self.peer_bytes = 0;»",
            "",
        )],
    ),
    Bug::blind(
        "a lane that waited for room is forgotten",
        "nobody reads it when there is room again",
        LIVENESS,
        &[edit(
            ENDPOINT,
            "if matches!(stage, Some(Stage::Peer(streams)) if «streams.waits()») {",
            "false && streams.waits()",
        )],
    ),
    Bug::blind(
        "a frame for a full lane takes the place of another",
        "a queue is emptied to make room",
        LIVENESS,
        &[edit(
            STREAMS,
            "if self.bytes > 0 && self.bytes + bytes > self.bytes_max { «return false;» }",
            "return true;",
        )],
    ),
    Bug::blind(
        "all lanes are taken for the first",
        "the byte that names a lane is not kept",
        LIVENESS,
        &[edit(PEER, "«self.input[at].lane = Some(lane);»", "")],
    ),
    Bug::blind(
        "nobody tells a peer that its connection is gone",
        "after a restart, packets for the life before are passed over in silence",
        LIVENESS,
        &[edit(
            ENDPOINT,
            "«self.responses.push_back((transmit, contents));»",
            "drop((transmit, contents));",
        )],
    ),
    Bug::blind(
        "an answer that QUIC owes waits for the next frame",
        "who has nothing to say acknowledges nothing",
        LIVENESS,
        &[edit(
            CONNECTIONS,
            "self.fresh.push(at); } «self.note_output(at);»",
            "",
        )],
    ),
    Bug::tested(
        "clients give up on a replica that is busy with others",
        "when many return at once, it works for those that have given up, and goes on to",
        STORM,
        &[edit(
            CLIENT_LINE,
            "is_there && «!std::mem::replace(&mut self.was_patient, true)»",
            "false",
        )],
    ),
    Bug::tested(
        "the engine is not told of a new connection",
        "what was lost with the former one is only sent again after a timeout",
        (TRANSPORT, "a_full_queue_drops_and_counts"),
        &[edit(
            GREETINGS,
            "«self.arrivals.push_link_ready(peer);»",
            "",
        )],
    ),
    Bug::tested(
        "the engine is not told of a queue that was full",
        "the last values that found no room are only sent again after a timeout",
        (TRANSPORT, "a_full_queue_drops_and_counts"),
        &[edit(
            PEER,
            "self.has_dropped |= «lane == Lane::Data»;",
            "false",
        )],
    ),
    Bug::tested(
        "a crowd hears nothing until it is its turn",
        "clients that wait for a replica cannot tell it from one that is gone, and begin again",
        STORM,
        &[edit(
            CALLERS,
            "false if «self.has_backlog()» => Verdict::Prove,",
            "false",
        )],
    ),
    Bug::tested(
        "tickets are spent on a closed port",
        "a client has none left when its replica returns",
        (TRANSPORT, "a_ticket_outlasts_the_absence_of_its_replica"),
        &[edit(
            DIALLING,
            "if «self.persistence.is_doubtful()» {",
            "false",
        )],
    ),
    Bug::tested(
        "a ticket outlasts its certificate",
        "a resumed connection is trusted whatever the date",
        (
            TRANSPORT,
            "a_ticket_does_not_outlast_the_certificate_of_the_client",
        ),
        &[edit(
            TICKETS,
            "|each| «now <= each.not_after»",
            "each.not_after > 0",
        )],
    ),
    Bug::tested(
        "fragments whatever is lost",
        "packets remain large on a path that loses one of their fragments in a hundred",
        (
            TRANSPORT,
            "packets_are_small_while_the_path_loses_some_and_grow_again_afterwards",
        ),
        &[edit(
            FRAGMENTATION,
            "let is_lossy = «100 * lost > LOST_PERCENT_MAX * sent»;",
            "false",
        )],
    ),
    Bug::tested(
        "peers always overtake clients",
        "one that keeps calling lets no client in",
        (
            TRANSPORT,
            "a_peer_that_keeps_calling_takes_turns_with_the_others",
        ),
        &[edit(CALLERS, "self.was_turn_of_peer = «true»", "false")],
    ),
    Bug::tested(
        "every call of a peer gets a handshake",
        "a replica that has fallen behind only ever answers calls that were given up",
        (
            TRANSPORT,
            "a_call_is_outdated_only_by_the_same_peer_with_the_same_proof",
        ),
        &[edit(CALLS, "before.is_outdated = «true»", "false")],
    ),
    Bug::tested(
        "a client gets the messages of another",
        "what came before a malformed frame remains in the buffer that connections share",
        (
            TRANSPORT,
            "what_precedes_a_malformed_frame_reaches_no_other_client",
        ),
        &[edit(
            "transport/src/client/line.rs",
            "«messages.clear();»",
            "",
        )],
    ),
];
