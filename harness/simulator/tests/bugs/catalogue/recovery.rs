//! Restarts, holes, lost disks, and catching up.

use synod_simulator::checker::{AGREEMENT, DURABILITY, EXACTLY_ONCE, LIVENESS, MEMORY};

use super::{Bug, edit};

const FOLLOWING: &str = "engine/src/replica/follower.rs";
const MENDING: &str = "engine/src/paxos/repair.rs";
const RECOVERY: &str = "engine/src/recovery.rs";
const REJOINING: &str = "engine/src/replica/readmission.rs";
const REPLAY: &str = "engine/src/replica/replay.rs";

pub const BUGS: &[Bug] = &[
    Bug::seen(
        "session table not restored",
        "a restart begins without sessions",
        EXACTLY_ONCE,
        &[edit(
            RECOVERY,
            "self.replay.promise(disk.promised);«»",
            "self.state.sessions = Default::default();",
        )],
    ),
    Bug::seen(
        "a wiped replica votes at once",
        "an empty disk is a disk that accepted nothing (Paxos Made Live)",
        AGREEMENT,
        &[edit(
            REJOINING,
            "«members.incarnation(self.config.replica) == own \
             && (own == Incarnation::FOUNDING || self.acceptor.promised() > Ballot::ZERO)»",
            "own == self.acceptor.incarnation()",
        )],
    ),
    Bug::seen(
        "a hole is taken for nothing accepted",
        "records that are lost were never there",
        MEMORY,
        &[edit(MENDING, "«self.missing.insert(start, slot_max);»", "")],
    ),
    Bug::blind(
        "a restart forgets what was not chosen",
        "only the chosen part of the log is read back",
        MEMORY,
        &[edit(
            REPLAY,
            "self.acceptor.set_incarnation(disk.incarnation);«»",
            "self.slots.forget_open();",
        )],
    ),
    Bug::blind(
        "the WAL keeps the leader's commit index",
        "a record says what its leader knew as chosen, not what is applied here",
        AGREEMENT,
        &[edit(
            FOLLOWING,
            "let record = Record::Accepted(Accept { commit_index: «self.slots.commit_index()»,",
            "accept.commit_index",
        )],
    ),
    Bug::blind(
        "the promise in a hole is forgotten",
        "what the group behind a hole says of the promise is not looked at",
        MEMORY,
        &[edit(RECOVERY, "«self.replay.promise(hole.promised);»", "")],
    ),
    Bug::blind(
        "the promise before a snapshot is forgotten",
        "segments that a start passes over held a promise",
        MEMORY,
        &[edit(RECOVERY, "«self.replay.promise(disk.promised);»", "")],
    ),
    Bug::blind(
        "a replica votes while records are missing",
        "who is admitted may promise, whatever its disk lost",
        MEMORY,
        &[edit(
            REJOINING,
            "«self.is_member() && self.repair.is_none()»",
            "self.is_member()",
        )],
    ),
    Bug::blind(
        "mending ends with the chosen slots",
        "slots of a hole above what is chosen are taken for free",
        MEMORY,
        &[edit(
            MENDING,
            "«commit_index >= self.chosen && missing.is_none_or(|last| *last <= commit_index)»",
            "commit_index >= self.chosen",
        )],
    ),
    Bug::blind(
        "the leader that was promised settles a hole",
        "a replica that may have acknowledged to this very leader forgets it",
        MEMORY,
        &[edit(
            MENDING,
            "«ballot > self.promised» }",
            "ballot >= self.promised",
        )],
    ),
    Bug::blind(
        "a hole is settled for one life only",
        "after each restart, a replica waits anew for a leader that was elected without it",
        LIVENESS,
        &[edit(
            REPLAY,
            "«repair.settled(ballot, chosen);»",
            "let _ = (&repair, chosen);",
        )],
    ),
    Bug::blind(
        "values from before a hole are believed behind it",
        "what the hole may have replaced is reported as accepted",
        MEMORY,
        &[edit(MENDING, "«self.open.clear();» self.replaced", "")],
    ),
    Bug::blind(
        "a hole leaves what is in memory",
        "open slots that were read before a hole stay accepted",
        MEMORY,
        &[edit(
            REPLAY,
            "«self.slots.forget_open();» self.repair.get_or_insert_with(|| Repair::new(commit_index))",
            "",
        )],
    ),
    Bug::blind(
        "a readmitted replica votes before its readmission is chosen",
        "a leader that has only heard of it may count it",
        AGREEMENT,
        &[edit(
            REJOINING,
            "&& «chosen >= members.since(replica)»;",
            "true",
        )],
    ),
    Bug::blind(
        "a disk that was made anew votes at once",
        "a founding member with an empty disk is believed to be new (copycat#51)",
        AGREEMENT,
        &[edit(
            "engine/src/replica/newcomer.rs",
            "None if «newcomer.may_vote(now, &self.config, held)» =>",
            "true",
        )],
    ),
    Bug::blind(
        "what was fetched is not written",
        "chosen values that come from a peer are applied and acknowledged without a record",
        DURABILITY,
        &[edit(
            "engine/src/replica/catch_up.rs",
            "let lsn = «self.persist.append(now, record, out)»; self.slots.choose",
            "self.persist.appended()",
        )],
    ),
    Bug::blind(
        "accepted values are handed out as chosen",
        "a peer that asks for chosen slots gets all that is there",
        AGREEMENT,
        &[edit(
            FOLLOWING,
            "fetch.through.min(«self.slots.commit_index()»)",
            "self.slots.last()",
        )],
    ),
    Bug::blind(
        "an answer is taken for the oldest question",
        "answers to several fetches are told apart by their order",
        AGREEMENT,
        &[edit(
            "engine/src/paxos/fetches.rs",
            "|range: &&mut Range| «range.from == from && range.values.is_none()»;",
            "range.values.is_none()",
        )],
    ),
    Bug::blind(
        "a fetch reads from the WAL what may not be there yet",
        "a peer is answered from the disk for slots that are still in memory only",
        AGREEMENT,
        &[edit(
            FOLLOWING,
            "through: «through.min(self.slots.base().previous())»,",
            "through",
        )],
    ),
    Bug::blind(
        "a stall of the machine counts as silence",
        "who was not run for a while deposes its leader",
        LIVENESS,
        &[edit(
            "engine/src/driver.rs",
            "let input = Input::Paused { gap_ns }; «self.replica.step(now, input, &mut self.out);»",
            "",
        )],
    ),
];
