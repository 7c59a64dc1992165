//! The session of the client library, which the simulator's clients run.

use synod_simulator::checker::{LINEARIZABLE, LIVENESS};

use super::{Bug, edit};

const ANSWERS: &str = "engine/src/client/session/answers.rs";
const RUNS: &str = "engine/src/client/runs.rs";
const SESSION: &str = "engine/src/client/session.rs";

const SILENCE: &str = "engine/src/client/session/silence.rs";

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "the client acknowledges what it has not seen",
        "everything that was submitted counts as answered",
        LINEARIZABLE,
        &[edit(
            RUNS,
            "acknowledged: «self.acknowledged», count, commands: Bytes::new()",
            "self.next",
        )],
    ),
    Bug::blind(
        "replies that overlap are handed out twice",
        "what was answered before is not cut off",
        LINEARIZABLE,
        &[edit(
            ANSWERS,
            "«skip_items(&mut replies.replies, seen); replies.first = acknowledged; replies.count -= seen;»",
            "let _ = seen;",
        )],
    ),
    Bug::blind(
        "replies are matched by the order in which they come",
        "a reply that was lost is not noticed, and the next one takes its place",
        LINEARIZABLE,
        &[
            edit(ANSWERS, "if «replies.first > acknowledged» {", "false"),
            edit(
                ANSWERS,
                "let seen = «(acknowledged.0 - replies.first.0) as u32»;",
                "acknowledged.0.saturating_sub(replies.first.0) as u32",
            ),
        ],
    ),
    Bug::blind(
        "a session is not attached again on a new connection",
        "who was let in once is believed to be known for ever",
        LIVENESS,
        &[edit(
            SESSION,
            "self.attach_due = «self.id().is_some()»;",
            "false",
        )],
    ),
    Bug::blind(
        "what is not answered is not sent again",
        "the retry timer finds another replica and forgets the commands",
        LIVENESS,
        &[edit(
            SILENCE,
            "self.counters.redirects += 1; } «self.restart(now);»",
            "self.waiting_since = now;",
        )],
    ),
    Bug::tested(
        "a leader's resignation is not heard",
        "its clients wait for what it has forgotten",
        (
            "synod-engine",
            "a_leader_that_resigns_and_carries_on_gets_everything_again",
        ),
        &[edit(
            "engine/src/client/routing.rs",
            "«*leader == from»",
            "false",
        )],
    ),
    Bug::tested(
        "a silent leader gets no ping",
        "its death goes unnoticed",
        (
            "synod-transport",
            "a_client_of_a_crowd_soon_gives_up_a_leader_that_has_taken_its_request_and_died",
        ),
        &[edit(
            "transport/src/client/replica.rs",
            "«quic.ping();»",
            "",
        )],
    ),
    Bug::tested(
        "news of a leader ends the handshake with it",
        "a far client loses three round trips",
        (
            "synod-transport",
            "news_of_a_leader_does_not_interrupt_a_call_that_it_answers",
        ),
        &[edit(
            "transport/src/client/replica.rs",
            "Attempt::Answered => «false»",
            "self.is_missed()",
        )],
    ),
    Bug::blind(
        "an old announcement of a leader is believed",
        "ballots of announcements are not compared",
        LIVENESS,
        &[edit(
            "engine/src/client/routing.rs",
            "let news = «ballot > self.ballot || (ballot == self.ballot && self.leader.is_none())»;",
            "leader.is_some()",
        )],
    ),
    Bug::blind(
        "replies to another session are taken",
        "only the numbers are compared",
        LINEARIZABLE,
        &[edit(
            ANSWERS,
            "if «self.id() != Some(replies.session)» || end >",
            "false",
        )],
    ),
];
