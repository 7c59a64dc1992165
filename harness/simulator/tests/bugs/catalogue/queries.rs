//! Queries: reads that cost no slot, and what others got wrong about them.

use synod_simulator::checker::{LINEARIZABLE, LIVENESS, MEMORY};

use super::{Bug, Catcher, edit};

const ASKING: &str = "engine/src/paxos/confirmations.rs";
const DRIVER: &str = "engine/src/driver/queries.rs";
const QUEUE: &str = "engine/src/queries.rs";
const FOLLOWERS: &str = "engine/src/replica/read_index.rs";
const REPLICA: &str = "engine/src/replica/confirmations.rs";

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "a leader reads without asking",
        "a leader answers queries from its state at once, whoever else may lead by now",
        LINEARIZABLE,
        &[edit(
            DRIVER,
            "return Ok(«Wait::Confirmation(confirmation)»);",
            "Wait::Nothing",
        )],
    ),
    Bug::blind(
        "a query is covered by an earlier question",
        "the answers to what was asked before a query came count for it as well",
        LINEARIZABLE,
        &[edit(ASKING, "«self.asked + 1»", "self.asked.max(1)")],
    ),
    Bug::blind(
        "a leader confirms itself",
        "one answer is enough to go on leading, and the leader's own one is the first",
        LINEARIZABLE,
        &[edit(
            ASKING,
            "highest(config.voters, «config.quorums.accept», answered)",
            "1",
        )],
    ),
    Bug::blind(
        "an acceptor confirms whoever asks",
        "the question is answered like a heartbeat, whatever was promised since",
        MEMORY,
        &[edit(
            REPLICA,
            "if «confirmation.ballot < self.acceptor.promised()» {",
            "false",
        )],
    ),
    Bug::blind(
        "a leader is read before its own value is chosen",
        "who has a prepare quorum answers queries, and lacks what the leader before it had chosen (d-engine#381)",
        LINEARIZABLE,
        &[
            edit(
                REPLICA,
                "if «leader.established(self.slots.commit_index())» ||",
                "leader.next().0 > 0",
            ),
            edit(DRIVER, "let may_answer = «self.serves()» ||", "true"),
            edit(
                DRIVER,
                "if «self.replica.serves()» { self.queries.release();",
                "self.replica.next_confirmation().is_some()",
            ),
        ],
    ),
    Bug::blind(
        "any replica answers from its own state",
        "a follower reads up to its commit index without asking the leader for one (apache/iggy)",
        LINEARIZABLE,
        &[edit(
            DRIVER,
            "Ok(«Wait::ReadIndex(Following { question, index: None, since: now })»)",
            "Wait::Nothing",
        )],
    ),
    Bug::blind(
        "a follower does not wait until it has applied",
        "it asks the leader for an index, and then answers from what it has",
        LINEARIZABLE,
        &[edit(
            QUEUE,
            "is_some_and(|index| «index <= applied»)",
            "index.0 < u64::MAX || index <= applied",
        )],
    ),
    Bug::blind(
        "a follower's question is covered by an earlier one",
        "the leader answers it with the next confirmation, whatever that was asked for",
        LINEARIZABLE,
        &[edit(
            FOLLOWERS,
            "confirmation: «leader.confirmations.next()»",
            "0",
        )],
    ),
    Bug::new(
        "an answer to an earlier life counts",
        "a follower that starts again numbers its questions from 1, and takes a late answer for a new one",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "answers_to_another_life_or_to_nothing_do_not_count",
            },
        ),
        &[edit(
            FOLLOWERS,
            "if «question.life != self.config.life» ||",
            "false",
        )],
    ),
    Bug::blind(
        "a question is asked once",
        "a lost question, or lost answers, leave all later queries waiting (openraft#1851)",
        LIVENESS,
        &[edit(
            "engine/src/replica/follower.rs",
            "«self.repeat_confirmation(out);»",
            "",
        )],
    ),
    Bug::new(
        "queries are not counted",
        "nothing bounds how many queries wait for a leader that is cut off",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "only_so_many_queries_wait_and_the_others_are_told_to_come_back",
            },
        ),
        &[edit(QUEUE, "self.room.take(client, «bytes»);", "0")],
    ),
    Bug::tested(
        "one client's answers come first",
        "a run is answered in frames of megabytes while the other clients wait",
        (
            "synod-engine",
            "clients_take_turns_and_each_gets_its_answers_in_order",
        ),
        &[edit(
            QUEUE,
            "if «buffer.len() >= FRAME_BYTES_FULL» {",
            "false",
        )],
    ),
    Bug::seen(
        "postponed queries are forgotten",
        "a client whose backlog has ended gets no further turn",
        LIVENESS,
        &[edit(
            "engine/src/queries/ready.rs",
            "«self.postponed.push(client);»",
            "",
        )],
    ),
];
