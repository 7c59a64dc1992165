//! Mistakes that Synod itself had. Each needs a rare order of faults, so reviews found them and the simulator did not.

use super::{Bug, edit};

const ADVERSARY: (&str, &str) = (
    "synod-engine",
    "no_order_of_faults_and_messages_breaks_the_protocol",
);

const CANDIDATE: &str = "engine/src/paxos/candidate.rs";
const FOLLOWER: &str = "engine/src/replica/follower.rs";
const LEASE: &str = "engine/src/paxos/lease.rs";
const REPAIR: &str = "engine/src/paxos/repair.rs";

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "a deposed leader overwrites what a repair reads back",
        "a slot is accepted again although the log has its chosen value",
        ADVERSARY,
        &[edit(FOLLOWER, "has_room() && «!is_taken»;", "true")],
    ),
    Bug::tested(
        "any value fills a hole",
        "a replay takes what was accepted for a missing slot for the chosen value",
        ADVERSARY,
        &[edit(REPAIR, "if «slot <= self.chosen» {", "false")],
    ),
    Bug::tested(
        "one record settles later holes too",
        "they may hold what the leader that settled the first one has proposed",
        ADVERSARY,
        &[edit(REPAIR, "if «!self.settled_by(ballot)» {", "false")],
    ),
    Bug::tested(
        "a record lacks the leader's commit index",
        "a replica accepts a slot above a change of voters without noting that the change is chosen",
        ADVERSARY,
        &[edit(
            FOLLOWER,
            "let told = «accept.commit_index.min(slot.previous())»;",
            "Slot::ZERO",
        )],
    ),
    Bug::tested(
        "a record is ahead of its replica",
        "what it calls chosen stays open in memory, and is written again",
        ADVERSARY,
        &[edit(
            FOLLOWER,
            "self.advance_to(now, «told», out);",
            "Slot::ZERO",
        )],
    ),
    Bug::tested(
        "an open readmission overrides a chosen one",
        "a candidate counts the promise of a disk that was replaced",
        ADVERSARY,
        &[
            edit(
                CANDIDATE,
                "&& «promised.commit_index >= members.since(promised.replica)»",
                "true",
            ),
            edit(
                CANDIDATE,
                "self.readmissions(replica, «members.since(replica)»)",
                "Slot::ZERO",
            ),
            edit(
                CANDIDATE,
                "self.readmissions(promised.replica, «promised.commit_index»)",
                "Slot(u64::MAX)",
            ),
        ],
    ),
    Bug::tested(
        "only the highest readmission voids a promise",
        "a deposed leader of an earlier release may have left that one",
        (
            "synod-engine",
            "a_later_readmission_voids_a_promise_whatever_is_open_above_it",
        ),
        &[edit(
            CANDIDATE,
            "&& «!self.may_be_replaced(promised)»",
            "true",
        )],
    ),
    Bug::tested(
        "a deposed leader counts a later disk",
        "a replica that was removed and added again has promised nothing",
        ADVERSARY,
        &[edit(
            "engine/src/members.rs",
            "member_since == self.since(replica)",
            "member_since >= self.since(replica)",
        )],
    ),
    Bug::tested(
        "quorums depend on a replica's history",
        "one that has seen the cluster grow and shrink has other sizes than one that has just started",
        ADVERSARY,
        &[edit(
            "engine/src/quorum.rs",
            "if «replicas == self.replicas» { return *self;",
            "false",
        )],
    ),
    Bug::tested(
        "a late question hides a later lease",
        "a successor takes that lease for given up",
        ADVERSARY,
        &[edit(
            LEASE,
            "self.confirmed = «self.confirmed.max(confirmation)»;",
            "confirmation",
        )],
    ),
    Bug::tested(
        "a late question hides a lease from before a start",
        "an acceptor names the only question that it has answered since",
        ADVERSARY,
        &[edit(
            LEASE,
            "let is_last = «now.since(self.started) >= hold_ns»;",
            "true",
        )],
    ),
];
