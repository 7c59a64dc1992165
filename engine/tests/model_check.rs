//! Every interleaving of a small cluster of production cores; what is modelled, and what is not, is told in
//! `model/mod.rs`. Each search prints how much it explored.
//!
//! A larger scope, some minutes and some gigabytes:
//! `cargo test --release -p synod-engine --test model_check larger_scope -- --ignored --nocapture`

mod model;

use model::property::Property;
use model::scope::{Bug, Scope};
use model::search::{Explored, Search};
use synod_engine::ids::ReplicaSet;

/// The search allocates all the time, and this allocator does that faster than the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Replica 1 leads and a client's value reaches it, replica 2 stands: slot 1 is chosen, slots 2 and 3 are fought for.
const HANDOVER: Scope = Scope {
    name: "handover",
    led: true,
    stands: [0, 1],
    requests: 1,
    crashing: ReplicaSet(0b1110),
    crashes: 0,
    resends: false,
    rejects: false,
    fetches: false,
    evicts: false,
    references: false,
    relays: false,
    bug: None,
    agreement_only: false,
};

/// The same, with one crash and restart.
const CRASH: Scope = Scope {
    name: "handover, a crash",
    crashes: 1,
    ..HANDOVER
};

/// Explores the whole scope. The floor is somewhat below what was found when this was written: a space that shrinks
/// unnoticed would prove less, and one that grows takes minutes.
fn explore(scope: &Scope, states_min: usize) -> Explored {
    match Search::run(scope) {
        Ok(explored) => {
            println!("{explored}");
            println!("  in {scope:?}");
            assert!(
                explored.states >= states_min,
                "{} states, and there were {states_min} at least",
                explored.states
            );
            assert!(
                explored.states < 2 * states_min,
                "{} states take too long; if a new field makes no difference, leave it out in model/fingerprint.rs",
                explored.states
            );
            explored
        }
        Err(found) => panic!("{found}"),
    }
}

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn a_new_leader_crashes_while_it_takes_over() {
    let scope = Scope {
        name: "handover, the new leader crashes",
        crashing: ReplicaSet(0b0100),
        ..CRASH
    };
    explore(&scope, 800_000);
}

#[test]
fn the_old_leader_crashes_while_a_new_one_takes_over() {
    explore(&LEADER_CRASHES, 1_000_000);
}

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn an_acceptor_crashes_while_the_leader_changes() {
    explore(&ACCEPTOR_CRASHES, 1_700_000);
}

#[test]
fn followers_fetch_what_they_miss_from_the_wal() {
    let scope = Scope {
        name: "handover, fetches",
        fetches: true,
        evicts: true,
        ..HANDOVER
    };
    explore(&scope, 470_000);
}

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn values_are_recovered_by_reference() {
    let scope = Scope {
        name: "handover, references",
        references: true,
        ..HANDOVER
    };
    explore(&scope, 1_000_000);
}

const RELAYS: Scope = Scope {
    name: "handover, relays",
    relays: true,
    ..HANDOVER
};

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn followers_relay_while_the_leader_changes() {
    explore(&RELAYS, 1_200_000);
}

#[test]
fn two_proposers_stand_in_an_empty_cluster() {
    let scope = Scope {
        name: "duel",
        led: false,
        stands: [1, 1],
        requests: 0,
        ..HANDOVER
    };
    explore(&scope, 300_000);
}

#[test]
fn the_same_scope_is_explored_the_same_way_twice() {
    let scope = Scope {
        name: "handover of an idle cluster, a crash",
        requests: 0,
        ..CRASH
    };
    let (one, two) = (explore(&scope, 55_000), explore(&scope, 55_000));
    assert_eq!(
        (one.states, one.transitions, one.depth),
        (two.states, two.transitions, two.depth)
    );
}

const ACCEPTOR_CRASHES: Scope = Scope {
    name: "handover, the acceptor crashes",
    crashing: ReplicaSet(0b1000),
    ..CRASH
};

const LEADER_CRASHES: Scope = Scope {
    name: "handover, the old leader crashes",
    crashing: ReplicaSet(0b0010),
    ..CRASH
};

/// Replica 1 crashes and stands again, against nobody but its own past.
const ONE_PROPOSER: Scope = Scope {
    name: "one proposer, which crashes",
    stands: [1, 0],
    crashing: ReplicaSet(0b0010),
    ..CRASH
};

/// The same, standing twice: three ballots, and so two that differ in a Promise.
const TWO_RETURNS: Scope = Scope {
    stands: [2, 0],
    ..ONE_PROPOSER
};

fn caught(bug: Bug, scope: &Scope) -> Property {
    match Search::run(&scope.with_bug(bug)) {
        Ok(explored) => panic!("{bug:?} goes unnoticed: {explored}"),
        Err(found) => {
            println!("{bug:?}, {}: {found}", scope.name);
            found.violation.property
        }
    }
}

#[test]
fn each_bug_breaks_a_property() {
    let bugs = [
        (Bug::DiskLosesDurable, &CRASH, Property::DurablePromise),
        (Bug::PromisesNotWritten, &HANDOVER, Property::DurablePromise),
        (Bug::RepliesBeforeSync, &HANDOVER, Property::DurablePromise),
        (Bug::StaleAcknowledgement, &ONE_PROPOSER, Property::Validity),
        (Bug::AcknowledgedTwice, &HANDOVER, Property::Validity),
        (Bug::PromiseWithoutValues, &HANDOVER, Property::Agreement),
        (
            Bug::RestartForgetsAccepted,
            &CRASH,
            Property::DurablePromise,
        ),
        (Bug::AcceptTakenForChosen, &HANDOVER, Property::Validity),
        (Bug::OpenSlotRelayed, &RELAYS, Property::Validity),
        (Bug::HeldRepliesAreMerged, &HANDOVER, Property::Merging),
    ];
    for (bug, scope, property) in bugs {
        assert_eq!(caught(bug, scope), property, "{bug:?}");
    }
}

/// The stricter properties above are not all: with nothing but agreement to go by, these still end in two values
/// chosen for one slot.
#[test]
#[ignore = "slow; .ci/slow runs it"]
fn bugs_end_in_disagreement() {
    let bugs = [
        (Bug::DiskLosesDurable, &ACCEPTOR_CRASHES),
        (Bug::PromisesNotWritten, &ACCEPTOR_CRASHES),
        (Bug::RepliesBeforeSync, &ACCEPTOR_CRASHES),
        (Bug::RestartForgetsAccepted, &ACCEPTOR_CRASHES),
        (Bug::AcknowledgedTwice, &LEADER_CRASHES),
        (Bug::AcceptTakenForChosen, &LEADER_CRASHES),
    ];
    for (bug, scope) in bugs {
        ends_in_disagreement(bug, scope);
    }
}

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn the_value_of_a_lower_ballot_ends_in_disagreement() {
    ends_in_disagreement(Bug::LowestBallotWins, &TWO_RETURNS);
}

fn ends_in_disagreement(bug: Bug, scope: &Scope) {
    let scope = Scope {
        agreement_only: true,
        ..scope.clone()
    };
    assert_eq!(caught(bug, &scope), Property::Agreement, "{bug:?}");
}

#[test]
#[ignore = "takes minutes and gigabytes; see CONTRIBUTING.md"]
fn the_larger_scope() {
    let everything_travels = Scope {
        name: "handover, Rejects arrive and everything is sent again",
        resends: true,
        rejects: true,
        ..HANDOVER
    };
    explore(&everything_travels, 16_000_000);
}
