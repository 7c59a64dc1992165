//! Leaders that hand over: what others got wrong about it, and what they could have.

use synod_simulator::checker::{AGREEMENT, DURABILITY, LIVENESS};

use super::{Bug, Catcher, edit};

const SUCCESSION: &str = "engine/src/replica/handover.rs";
const CANDIDATE: &str = "engine/src/paxos/candidate.rs";
const FOLLOWER: &str = "engine/src/replica/follower.rs";
const LEADER: &str = "engine/src/replica/leader.rs";

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "a successor needs no votes",
        "who was asked to take over leads at once, as the old leader has agreed",
        AGREEMENT,
        &[edit(
            CANDIDATE,
            "if «self.promised(members).len() < usize::from(quorums.prepare)» {",
            "self.promised(members).len() < usize::from(quorums.prepare) && self.successor_of.ballot == Ballot::ZERO",
        )],
    ),
    Bug::blind(
        "a successor asks before its ballot is on disk",
        "there is no time to lose, so the others are asked while the successor's own promise is being written",
        DURABILITY,
        &[
            edit(
                LEADER,
                "if «!candidate.announced» || now < candidate.ask_at {",
                "!candidate.announced && candidate.successor_of.ballot == Ballot::ZERO",
            ),
            edit(
                LEADER,
                "self.to_self.push_back(Message::Prepare(prepare)); self.deliver_to_self(now, out);«»",
                "if successor_of.ballot != Ballot::ZERO { self.ask_for_promises(now, out); }",
            ),
        ],
    ),
    Bug::blind(
        "a leader that hands over calls everything chosen",
        "what is in flight when the handover begins is answered at once, because the successor will propose it anyway",
        AGREEMENT,
        &[
            edit(
                SUCCESSION,
                "handover.ask(now);«»",
                "let last = leader.next().previous(); self.slots.advance(last, out); leader.on_chosen(now, last);",
            ),
            edit(
                SUCCESSION,
                "&& «leader.in_flight_slots() == 0»",
                "leader.in_flight_slots() > 0",
            ),
            edit(
                SUCCESSION,
                "&& «(leader.acknowledged_by(to) >= commit_index || has_fetched(to))»",
                "true",
            ),
        ],
    ),
    Bug::blind(
        "a handover has no end",
        "a leader whose successor never takes over refuses its clients for ever, and keeps the others from standing",
        LIVENESS,
        &[edit(
            SUCCESSION,
            "if «handover.is_overdue(now, leader.progress_at(), self.timeout_ns())» {",
            "false",
        )],
    ),
    Bug::blind(
        "a successor does not give up",
        "a candidate that was asked by the leader waits for its promises for ever, and holds on to what it promised itself",
        LIVENESS,
        &[edit(
            LEADER,
            "if «hopeless» {",
            "hopeless && candidate.successor_of.ballot == Ballot::ZERO",
        )],
    ),
    Bug::new(
        "a leader is protected from its own successor",
        "acceptors refuse every candidate while they hear a leader, so no handover ever succeeds",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "acceptors_let_the_successor_pass_and_no_other_candidate",
            },
        ),
        &[edit(
            FOLLOWER,
            "ballot.replica != candidate && «ballot != prepare.successor_of»",
            "true",
        )],
    ),
    Bug::new(
        "a successor is asked before it has everything",
        "the handover begins with the message, so the successor has to fetch before it can lead",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "the_successor_is_asked_once_everything_is_chosen_and_it_holds_all_of_it",
            },
        ),
        &[edit(
            SUCCESSION,
            "&& «(leader.acknowledged_by(to) >= commit_index || has_fetched(to))»",
            "true",
        )],
    ),
];
