//! Taking, keeping, sending and installing snapshots; the trim floor.

use synod_simulator::checker::{
    AGREEMENT, DURABILITY, EQUAL_STATE, EXACTLY_ONCE, LIVENESS, MEMORY, PANIC,
};

use super::{Bug, edit};

const DRIVER_SNAPSHOTS: &str = "engine/src/driver/snapshots.rs";
const RETENTION: &str = "engine/src/paxos/retention.rs";
const SNAPSHOTTING: &str = "engine/src/replica/snapshots.rs";
const TAKING: &str = "engine/src/snapshot/writer.rs";
const WALK: &str = "engine/src/sessions/snapshot.rs";

pub const BUGS: &[Bug] = &[
    Bug::seen(
        "snapshot installed before it is durable",
        "a snapshot is applied and acknowledged when it has arrived (NuRaft#121)",
        DURABILITY,
        &[edit(
            DRIVER_SNAPSHOTS,
            "«self.snapshots.task = StoreTask::Received(snapshot, Box::new(restored));»",
            "self.install(now, snapshot, restored);",
        )],
    ),
    Bug::seen(
        "session table missing from the snapshot",
        "only the state machine is saved",
        EXACTLY_ONCE,
        &[edit(TAKING, "phase: «Phase::Sessions»,", "Phase::Machine")],
    ),
    Bug::seen(
        "what changes under a snapshot is not saved",
        "a value that is overwritten while the snapshot is written goes into it as new",
        EQUAL_STATE,
        &[edit(
            "engine/src/machine/kv/table.rs",
            "if «self.walk.must_save(&mut place.stamp)» {",
            "false",
        )],
    ),
    Bug::seen(
        "trim past the snapshot",
        "the floor lies above what the older of the two snapshots covers",
        DURABILITY,
        &[edit(
            RETENTION,
            "let floor = «self.complete[older].slot.min(beyond).next()»;",
            "Slot(self.complete[older + 1].slot.0 + 2)",
        )],
    ),
    Bug::seen(
        "trim before the floor is durable",
        "segments are recycled when the new floor is decided, not when it is written",
        DURABILITY,
        &[edit(
            RETENTION,
            "«self.trimming.take_if(|(lsn, _)| *lsn <= durable)»?;",
            "self.trimming.take_if(|(lsn, _)| lsn.0 <= durable.0 + 1_000)",
        )],
    ),
    Bug::blind(
        "who belongs to the cluster is missing from the snapshot",
        "readmissions are found in the log only",
        AGREEMENT,
        &[edit(
            TAKING,
            "Writer::new(slot, «members»)",
            "&*Box::leak(Box::new(Members::founding(3)))",
        )],
    ),
    Bug::blind(
        "a snapshot says that it is older than it is",
        "the last slot before it is replayed on top of it",
        EQUAL_STATE,
        &[edit(
            TAKING,
            "let slot = «state.applied()»;",
            "state.applied().previous()",
        )],
    ),
    Bug::blind(
        "a session is saved as it is later",
        "what a session executes while the snapshot is written shows in it",
        EXACTLY_ONCE,
        &[edit(
            "engine/src/sessions.rs",
            "«session.save_to(&mut self.walk, id);» if session.outdated_rank",
            "",
        )],
    ),
    Bug::blind(
        "the order of eviction is lost by a restore",
        "a replica that was restored evicts other sessions than the rest",
        EXACTLY_ONCE,
        &[edit(
            WALK,
            "«self.ranks.insert(session.rank(id));» self.reply_bytes",
            "",
        )],
    ),
    Bug::blind(
        "cached replies are missing from the snapshot",
        "sessions are saved with their numbers and without their answers",
        EQUAL_STATE,
        &[
            edit(WALK, "out.put_u32_le(«self.replies.len() as u32»);", "0"),
            edit(
                WALK,
                "for cached in «self.replies.iter()» {",
                "Box::leak(Box::new(Queue::default())).iter()",
            ),
        ],
    ),
    Bug::blind(
        "the snapshot under the floor is deleted",
        "of two snapshots only the newer one stays when the log is trimmed to the older",
        DURABILITY,
        &[edit(
            DRIVER_SNAPSHOTS,
            "self.snapshots.store.drop_below(«floor.previous()»);",
            "floor",
        )],
    ),
    Bug::blind(
        "one snapshot is enough",
        "the log is trimmed to the newest snapshot, whether it can be read or not",
        DURABILITY,
        &[edit(
            RETENTION,
            "self.complete.len().checked_sub(«SNAPSHOTS_KEPT»)",
            "1",
        )],
    ),
    Bug::blind(
        "the WAL is not told of an installed snapshot",
        "a restart finds records with a gap between them",
        MEMORY,
        &[edit(
            SNAPSHOTTING,
            "«self.raise_floor(now, slot.next(), out);» self.acceptor.caught_up",
            "",
        )],
    ),
    Bug::blind(
        "a snapshot ahead of the WAL is trusted",
        "a start from a snapshot that the WAL says nothing of writes nothing down",
        MEMORY,
        &[edit(
            "engine/src/recovery.rs",
            "let is_ahead = «covers > Slot::ZERO && snapshots.origin(covers) == Origin::Ahead»;",
            "false",
        )],
    ),
    Bug::blind(
        "an unreadable snapshot stays on offer",
        "peers are sent to a file that cannot be read",
        LIVENESS,
        &[edit(
            DRIVER_SNAPSHOTS,
            "«self.step(now, Input::SnapshotUnreadable(slot));»",
            "",
        )],
    ),
    Bug::blind(
        "nothing is kept for a peer that installs a snapshot",
        "the log behind a snapshot is trimmed while it is on its way (openraft#1706)",
        LIVENESS,
        &[edit(RETENTION, "«needed.fold(floor, Slot::min)»", "floor")],
    ),
    Bug::blind(
        "a snapshot replaces a state that is newer",
        "nobody looks how far the log has come meanwhile",
        PANIC,
        &[edit(
            SNAPSHOTTING,
            "«!self.leads() && slot > self.slots.commit_index()»",
            "!self.leads()",
        )],
    ),
    Bug::blind(
        "the hash of the state is not restored",
        "a replica that was restored is taken for one that went astray",
        EQUAL_STATE,
        &[edit(
            "engine/src/machine/kv.rs",
            "«self.hash = u64::from_le_bytes(hash);»",
            "",
        )],
    ),
];
