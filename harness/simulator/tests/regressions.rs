//! Seeds that failed once, each with its cause. What a seed draws changes with the simulator, so the situation itself is a
//! test of its own wherever one could be made; the seeds run as well, since they cost little.

use synod_simulator::faults::FaultSet;
use synod_simulator::isolation::isolated;
use synod_simulator::run::simulate;
use synod_simulator::seams::Honest;
use synod_simulator::swarm::{Bounds, Plan};
use synod_simulator::trace::Trace;

struct Regression {
    seed: u64,
    replicas: &'static [u8],
    cause: &'static str,
}

const DEFAULT: &[u8] = &[3, 5, 7];

const REGRESSIONS: &[Regression] = &[
    Regression {
        seed: 508,
        replicas: DEFAULT,
        cause: "The checker asked a replica that had lost records for everything it had acknowledged before. It may leave out \
                what no quorum can accept any more (checker/shadow/tests.rs: after_a_loss_…).",
    },
    Regression {
        seed: 1230,
        replicas: DEFAULT,
        cause: "A failed write and two failures of power, armed during the storm, struck all three replicas of the healed quorum \
                up to eight seconds behind the heal. Healing takes back what was still to come \
                (tests/cluster.rs: a_failure_that_was_to_come_…).",
    },
    Regression {
        seed: 2775,
        replicas: DEFAULT,
        cause: "Failures of power that were armed during the storm took one of the three healed replicas away for 2.4 seconds, and \
                another one 6.6 seconds behind the heal. As seed 1230. Later, parts of a snapshot that its place could not read \
                at once were dropped, and came a retry later each: the third replica of the quorum was not back in time. Now \
                they wait (synod_engine::snapshot::SnapshotServer::postpone).",
    },
    Regression {
        seed: 1607,
        replicas: DEFAULT,
        cause: "The jitter of a healed link had no bound in the model: a follower was not heard for an election timeout of 100 ms, and \
                its leader rightly gave way. Now it has one.",
    },
    Regression {
        seed: 7148,
        replicas: DEFAULT,
        cause: "Nobody led when a replica went deaf. It stood for election 0.7 seconds later and deposed the leader that the others had \
                chosen meanwhile. Now a replica that hears its leader, and a leader that hears a quorum, ignore such candidates \
                (synod_engine::replica, has_live_leader_besides).",
    },
    Regression {
        seed: 9142,
        replicas: DEFAULT,
        cause: "As seed 7148, with a candidate that was already asking when it went deaf.",
    },
    Regression {
        seed: 9769,
        replicas: DEFAULT,
        cause: "A candidate asked for promises 205 ms after it had stood, for its disk was slow. A leader was at work by then, and was \
                deposed. As seed 7148.",
    },
    Regression {
        seed: 1291,
        replicas: DEFAULT,
        cause: "Two of three healed replicas had chosen a leader while the third, which had promised a higher ballot in the storm, \
                could not be heard yet. For its sake the leader had to stand once more, 0.2 seconds behind the heal, which was \
                taken for a disturbance. Now the cluster is settled when no replica has promised more than its leader.",
    },
    Regression {
        seed: 136,
        replicas: &[2],
        cause: "A write that was to fail since the storm ended one of two replicas 18 ms behind the heal, and it was started again \
                two seconds later, of the three that a leader may take. Now healed replicas are started again at once.",
    },
    Regression {
        seed: 95,
        replicas: &[6],
        cause: "The power of one of six healed replicas failed 42 ms behind the heal, as was armed before, and it came back after 2.8 \
                seconds of the three that a leader may take. As seed 136.",
    },
    Regression {
        seed: 1679,
        replicas: DEFAULT,
        cause: "The session table was full, and no client got in any more. Replicas evicted sessions that had been idle for some slots, \
                and each client that was refused made the leader write thousands of entries that kept the others active. Now the \
                leader chooses who has to go, by the clock (synod_engine::admission, evictions).",
    },
    Regression {
        seed: 1900,
        replicas: DEFAULT,
        cause: "As seed 1679. Who fills the table in a storm also has to leave it at its end: a full table of connected clients \
                rightly has no room.",
    },
    Regression {
        seed: 1904,
        replicas: DEFAULT,
        cause: "The record that a hole is settled made a restart forget what the settling leader had proposed before it \
                (roles/repair.rs: a_settled_question_is_not_asked_again_…).",
    },
    Regression {
        seed: 2239,
        replicas: DEFAULT,
        cause: "A replica with a hanging disk had stood for election before the others had a leader, and deposed that one half a second \
                later by its higher promise. The check of a kept leader now begins when the leader has heard of every such promise.",
    },
    Regression {
        seed: 3153,
        replicas: DEFAULT,
        cause: "Three of five replicas had to download a snapshot in 2,171 parts before anything could be chosen, which takes fourteen \
                seconds at that round trip. The time allowed for catching up now counts snapshots as well as slots.",
    },
    Regression {
        seed: 3637,
        replicas: DEFAULT,
        cause: "A leader whose values reached nobody any more waited for 16 seconds before it stepped down, because it had given way \
                three times long before. Now a value that is chosen ends such a series (synod_engine::paxos::tenure).",
    },
    Regression {
        seed: 3088,
        replicas: DEFAULT,
        cause: "A peer that was half cut off kept calling the leader, and overtook its clients each time \
                (synod_transport: a_peer_that_keeps_calling_…).",
    },
    Regression {
        seed: 3930,
        replicas: DEFAULT,
        cause: "Whoever was behind fetched until its disk was full, and then waited for a timeout instead of the disk \
                (roles/fetches.rs: what_had_to_wait_for_the_disk_…).",
    },
    Regression {
        seed: 4223,
        replicas: DEFAULT,
        cause: "A leader that had waited long for its confirmation answered 15,000 queries in one turn. Heartbeats wait for the end of \
                a turn, so now it is 8,192 at most (synod_engine::queries).",
    },
    Regression {
        seed: 6443,
        replicas: DEFAULT,
        cause: "A new leader had settled what the hole in a log may have held. That was not in the log, so after the next restart the \
                replica withheld its vote again, which the healed quorum needed (roles/repair.rs: a_settled_question_is_not_asked_again_…).",
    },
    Regression {
        seed: 53345,
        replicas: DEFAULT,
        cause: "A slow replica had stood still. Its peers called faster than it could begin handshakes, so it only ever answered calls \
                that had been given up (tests/storms.rs: a_slow_replica_that_stood_still_…).",
    },
    Regression {
        seed: 55124,
        replicas: DEFAULT,
        cause: "A TakeOver was two seconds late. It had arrived and was not read yet when the checker began to count elections.",
    },
    Regression {
        seed: 550,
        replicas: DEFAULT,
        cause: "A snapshot covered the beginning of an open request for slots. That was repeated as it was, and answered with the \
                same snapshot for ever (paxos/fetches.rs: a_repeated_request_leaves_out_…).",
    },
    Regression {
        seed: 2922,
        replicas: DEFAULT,
        cause: "The first values of a new leader were lost, and its only follower stood for election. The leader sent it nothing more \
                and ignored it, for as long as a patience that had grown (roles/leading.rs: a_new_leader_gives_up_when_…).",
    },
];

#[test]
fn seeds_that_failed_once_hold() {
    for known in REGRESSIONS {
        let bounds = Bounds {
            replicas: known.replicas.to_vec(),
            faults: FaultSet::ALL,
            ..Bounds::default()
        };
        let seed = known.seed;
        let outcome =
            isolated(move || simulate(Plan::draw(seed, &bounds), Honest, Trace::default()));
        if let Err(violation) = outcome {
            panic!(
                "seed {seed} of sizes {:?} fails again: {violation}\nthen the cause was: {}",
                known.replicas, known.cause
            );
        }
    }
}
