//! What is known of bugs that no seed finds, or that another property finds: which edge is missing, or why the change
//! changes nothing.

/// The name of a bug, and the remark.
pub const REMARKS: &[(&str, &str)] = &[
    (
        "session table not restored",
        "Replicas compare their states with each other, and that comparison speaks first.",
    ),
    (
        "what was fetched is not written",
        "It is noticed one step earlier: a replica commits a slot without a record of it.",
    ),
    (
        "snapshot installed before it is durable",
        "It is noticed at the install: a replica's snapshots must cover what it installs.",
    ),
    (
        "the leader's window has no bound",
        "The simulator counts no memory. `trap_26_…` in `engine/src/paxos/leader/tests.rs` is about it.",
    ),
    (
        "a slow follower is sent everything at once",
        "The simulator counts no memory. `trap_30_…` in `engine/src/paxos/leader/tests.rs` is about it.",
    ),
    (
        "a stall of the machine counts as silence",
        "It costs an election, and a seed may have any number of them. `tests/grey_leaders.rs` counts them.",
    ),
    (
        "only whole requests are known as repeated",
        "Admission cuts off what was executed before, so no request that was executed in part comes to the session table. The next bug takes that away as well.",
    ),
    (
        "nothing stays in reserve on a full disk",
        "A simulated disk has room again once it is healed, so nobody has to start on a full one.",
    ),
    (
        "one snapshot is enough",
        "What a lost snapshot held comes from peers: only a cluster that loses all of them would notice.",
    ),
    (
        "a disk that was made anew votes at once",
        "It is noticed one step earlier: a replica that lost its disk votes as if it were new.",
    ),
    (
        "a segment is recycled before the next one is durable",
        "An assertion of the WAL speaks first: the segment that is written is gone.",
    ),
    (
        "the index keeps an older record of a slot",
        "A replica reads the older value back and applies it, and its commands are not those of the log.",
    ),
    (
        "what a killed process had written counts as durable",
        "No test kills a process first and cuts the power later.",
    ),
    (
        "of several frames in a packet the first is taken",
        "Frames that are lost cost time only: the engine sends again what was not answered.",
    ),
    (
        "a peer that does not answer is called once",
        "A call that found nobody is followed by another one.",
    ),
    (
        "a lane that waited for room is forgotten",
        "No simulated cluster sends enough to fill the room for what arrives.",
    ),
    (
        "the room for values leaks",
        "No simulated cluster sends enough to use the room up.",
    ),
    (
        "what is left of a packet is forgotten",
        "No simulated cluster sends so much at once that a lane is read in parts.",
    ),
    (
        "a frame for a full lane takes the place of another",
        "No simulated cluster fills a lane.",
    ),
    (
        "nobody tells a peer that its connection is gone",
        "The peer notices the silence a few seconds later, and until then a quorum does without it.",
    ),
    (
        "a length that spans two packets is misread",
        "What begins at the wrong byte may still be a message, and then it says what nobody said.",
    ),
    (
        "the room for control frames leaks",
        "The lane waits for room that never comes, and its connection is looked at for ever.",
    ),
    (
        "a connection that was looked at is not looked at again",
        "At 2b91219 the same seed broke liveness. Why it now uses up its minute of CPU time instead is not known.",
    ),
];

pub fn remark(bug: &str) -> Option<&'static str> {
    let known = REMARKS.iter().find(|(name, _)| *name == bug);
    known.map(|(_, remark)| *remark)
}
