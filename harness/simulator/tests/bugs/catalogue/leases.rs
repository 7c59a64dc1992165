//! Leases: what others got wrong about them, and what this kind of them makes possible.

use synod_simulator::checker::LINEARIZABLE;

use super::{Bug, Catcher, edit};

const ASKING: &str = "engine/src/paxos/confirmations.rs";
const CONFIG: &str = "engine/src/config.rs";
const DRIVER: &str = "engine/src/driver.rs";
const INTAKE: &str = "engine/src/driver/queries.rs";
const LEADER: &str = "engine/src/replica/leader.rs";
const LEASE: &str = "engine/src/paxos/lease.rs";
const QUEUE: &str = "engine/src/queries.rs";
const REPLICA: &str = "engine/src/replica.rs";
const SIDES: &str = "engine/src/replica/lease.rs";

pub const BUGS: &[Bug] = &[
    Bug::new(
        "a lease counts from the answer",
        "the leader looks at its clock when it is confirmed, not when it asked (yugabyte#16)",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "a_lease_counts_from_the_question_and_not_from_the_answer",
            },
        ),
        &[edit(
            REPLICA,
            "«self.on_confirmed(from, confirmed, out)»",
            "{ if let Role::Leader(leader) = &mut self.role { leader.confirmations.asked_at.fill(now); } self.on_confirmed(from, confirmed, out) }",
        )],
    ),
    Bug::blind(
        "a lease is judged by an old reading of the clock",
        "the time of the last turn is good enough, although the process may have stood still since (tikv#964, etcd#20418)",
        LINEARIZABLE,
        &[
            edit(DRIVER, "«self.turned_at = Some(now);»", ""),
            edit(
                DRIVER,
                "«self.serving = self.replica.serves();»",
                "self.serving = self.replica.serves(); self.turned_at = Some(now);",
            ),
            edit(
                INTAKE,
                "self.replica.has_lease(«now»)",
                "self.turned_at.unwrap_or(now)",
            ),
        ],
    ),
    Bug::blind(
        "a new leader obeys its own lease settings",
        "one with shorter leases, or none, goes to work while the one before it still answers (scylladb#30777)",
        LINEARIZABLE,
        &[edit(
            SIDES,
            "leases_until(members, «hold_ns»)",
            "hold_ns.min(self.config.timers.lease.hold_ns())",
        )],
    ),
    Bug::blind(
        "a new leader does not wait for leases",
        "it has a quorum of promises, so it chooses at once",
        LINEARIZABLE,
        &[edit(
            LEADER,
            "&& «self.leases.others_until().is_none()»",
            "true",
        )],
    ),
    Bug::blind(
        "a leader has leases that nobody knows of",
        "it does not wait until the log says how long they last",
        LINEARIZABLE,
        &[edit(
            SIDES,
            "«is_obeyed».then(",
            "(is_obeyed || since > Time(0))",
        )],
    ),
    Bug::blind(
        "an acceptor forgets whom it confirmed",
        "after a restart it says that no leader has had a lease because of it",
        LINEARIZABLE,
        &[edit(
            LEASE,
            "confirmed: Confirmation::default(), confirmed_at: «now»,",
            "Time(now.0 / 2)",
        )],
    ),
    Bug::blind(
        "clocks are taken to run at the same rate",
        "new leaders wait as long as a lease lasts by their own clock",
        LINEARIZABLE,
        &[edit(
            CONFIG,
            "«interval_ns * (ONE + self.drift_ppm) / (ONE - self.drift_ppm)»",
            "interval_ns",
        )],
    ),
    Bug::blind(
        "a new leader answers from what it has applied",
        "while it waits for leases it answers all queries, also those about what it has recovered and the leader before may have chosen",
        LINEARIZABLE,
        &[edit(
            QUEUE,
            "let is_certain = |query: &&[u8]| «!open.include(state.machine.part(query))»;",
            "true",
        )],
    ),
    Bug::new(
        "a new leader that waits is not confirmed",
        "it knows that nobody chooses anything, and forgets that a later leader does not wait for it",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "a_new_leader_that_is_not_confirmed_answers_nothing",
            },
        ),
        &[edit(
            "engine/src/driver/elected.rs",
            "«»self.queries.answer_early(",
            "self.queries.confirm(crate::message::Confirmation { ballot, number: u64::MAX });",
        )],
    ),
    Bug::new(
        "a new leader does not look at who votes",
        "it is confirmed by the voters that it knows, while a change of them may be chosen",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "while_it_is_open_who_votes_nothing_is_answered",
            },
        ),
        &[edit(
            "engine/src/replica/lease.rs",
            "«self.leases.has_open_members» && self.awaits_leases()",
            "false",
        )],
    ),
    Bug::new(
        "a lease outlives its voters",
        "a leader that was confirmed before the voters changed twice may be unknown to all who elect the next one",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "a_change_of_voters_ends_the_lease",
            },
        ),
        &[edit(
            "engine/src/replica/voters.rs",
            "«leader.confirmations.void_lease();»",
            "",
        )],
    ),
    Bug::new(
        "answers from before a transfer renew a lease",
        "the successor was told that the lease is given up, and then a late answer brings it back",
        (
            true,
            Catcher::Test {
                package: "synod-engine",
                name: "a_leader_that_hands_over_gives_its_lease_up",
            },
        ),
        &[edit(
            ASKING,
            "if «confirmed > self.void_through» &&",
            "confirmed > 0",
        )],
    ),
];
