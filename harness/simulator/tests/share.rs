//! A bounded share of what `synod simulate` does. The seeds are the same each time, so that the gate can't turn red by
//! chance; new ones are looked for with `synod simulate --first-seed N --seeds N`.

use synod_simulator::faults::{Fault, FaultSet, Strikes};
use synod_simulator::isolation::isolated;
use synod_simulator::run::{Outcome, simulate};
use synod_simulator::seams::Honest;
use synod_simulator::swarm::{Bounds, Plan};
use synod_simulator::sweep::{FIRST_SEED, Summary, Sweep, sweep};
use synod_simulator::trace::Trace;

const FIXED_SEEDS: u64 = 100;
const VIRTUAL_SECONDS: u64 = 24;

/// Edges that a hundred short seeds need not meet.
const RARE: &[&str] = &[
    "held-lost",
    "refused-over-limit",
    "executed-in-part",
    "behind-a-gap",
    "session-over",
    "value-malformed",
    "disk-stall",
    "progress-stall",
    "disk-handover",
    "promise-below-floor",
    "accept-too-far-ahead",
    "promise-without-room",
    "read-dropped",
    "read-damaged",
    "part-postponed",
    "snapshot-unreadable",
    "snapshot-over-limit",
    "wait-for-segment",
    "disk-unrepairable",
    "snapshot-ahead-lost-over-stale",
    "slot-unreadable",
    "forgotten-for-good",
    "former-life-heard",
    "storm-served",
    "datagram-without-room",
    "throttled",
    "write-slept-through",
    "read-ended-later",
];

fn bounds(replicas: &[u8], faults: FaultSet) -> Bounds {
    Bounds {
        replicas: replicas.to_vec(),
        faults,
        virtual_ns: VIRTUAL_SECONDS * 1_000_000_000,
    }
}

/// Runs one seed; a failure says how to see it again.
fn run(seed: u64, replicas: &[u8]) -> Outcome {
    let bounds = bounds(replicas, FaultSet::ALL);
    let outcome = isolated(move || simulate(Plan::draw(seed, &bounds), Honest, Trace::default()));
    outcome.unwrap_or_else(|violation| {
        let sizes: Vec<String> = replicas.iter().map(u8::to_string).collect();
        panic!(
            "seed {seed}: {violation}\nrepeat it with: synod simulate --seed {seed} --trace --replicas {} \
             --virtual-seconds {VIRTUAL_SECONDS}",
            sizes.join(",")
        )
    })
}

fn search(seeds: u64, virtual_seconds: u64) -> Sweep {
    let bounds = Bounds {
        virtual_ns: virtual_seconds * 1_000_000_000,
        ..Bounds::default()
    };
    Sweep {
        first_seed: FIRST_SEED,
        seeds,
        bounds,
        jobs: 2,
        keep_going: true,
        only_datagrams: false,
    }
}

#[test]
fn a_sweep_of_datagrams_has_the_same_seeds_as_a_longer_one_of_all() {
    let (all, mut few) = (search(1_000, 1), search(10, 1));
    few.only_datagrams = true;
    let has_datagrams = |seed: &u64| Plan::draw(*seed, &all.bounds).datagram_bytes.is_some();
    let expected: Vec<u64> = all.chosen_seeds().filter(has_datagrams).take(10).collect();
    assert_eq!(few.chosen_seeds().collect::<Vec<_>>(), expected);
    assert!(all.chosen_seeds().eq(1..=1_000));
}

/// Runs all of them; failures say how to see them again.
fn swept(search: &Sweep) -> Summary {
    let (summary, failed) = sweep(search, Honest, |_, _| {});
    let failures: Vec<String> = failed.iter().map(|failed| {
        let (seed, violation) = (failed.seed, &failed.violation);
        let seconds = search.bounds.virtual_ns / 1_000_000_000;
        format!("{violation}\nrepeat it with: synod simulate --seed {seed} --trace --virtual-seconds {seconds}")
    }).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    summary
}

fn never_met(summary: &Summary) -> Vec<&'static str> {
    let never = summary.milestones.iter().filter(|(_, count)| *count == 0);
    never.map(|(milestone, _)| milestone.name()).collect()
}

#[test]
fn fixed_seeds_hold_under_every_fault_and_meet_all_but_the_rare_edges() {
    let summary = swept(&search(FIXED_SEEDS, VIRTUAL_SECONDS));
    let never = never_met(&summary);
    let surprising: Vec<_> = never.iter().filter(|name| !RARE.contains(*name)).collect();
    assert!(surprising.is_empty(), "no seed came near {surprising:?}");
    assert!(
        summary.operations > 100 * FIXED_SEEDS,
        "only {} operations were checked",
        summary.operations
    );
}

/// `cargo test --release -p synod-simulator --test clusters share -- --ignored --nocapture`
#[test]
#[ignore = "half an hour; CONTRIBUTING.md has the command"]
fn ten_thousand_seeds_hold_and_meet_every_edge() {
    let summary = swept(&search(10_000, 60));
    let mut never = never_met(&summary);
    // A majority has to lose its power within a sync. `replicated` sees to that.
    never.retain(|name| *name != "held-lost");
    assert!(never.is_empty(), "no seed came near {never:?}");
}

#[test]
#[ignore = "slow; .ci/slow runs it"]
fn every_size_that_may_be_asked_for_holds() {
    for size in 1..=15 {
        for seed in 1..=2 {
            run(seed, &[size]);
        }
    }
}

/// Each fault alone, where it can strike alone.
#[test]
#[ignore = "slow; .ci/slow runs it"]
fn every_fault_strikes() {
    for fault in Fault::ALL {
        let mut faults = FaultSet::NONE;
        faults.insert(fault);
        let mut strikes = Strikes::default();
        for seed in 0..40 {
            let mut plan = Plan::draw(seed, &bounds(&[5], faults));
            if !plan.faults.contains(fault) {
                continue;
            }
            plan.every_ns = 1_000_000_000;
            match fault {
                // Only what dies can leave a torn write behind.
                Fault::TornWrite => plan.faults.insert(Fault::Crash),
                Fault::DamagedAgain => plan.faults.insert(Fault::BitRot),
                _ => {}
            }
            let outcome = isolated(move || simulate(plan, Honest, Trace::default()));
            let outcome = outcome.unwrap_or_else(|error| panic!("{fault}, seed {seed}: {error}"));
            strikes.merge(&outcome.strikes);
            if strikes.of(fault) > 0 {
                break;
            }
        }
        assert!(strikes.of(fault) > 0, "{fault} never struck");
    }
}

#[test]
fn no_fault_strikes_where_none_is_allowed() {
    let mut strikes = Strikes::default();
    for seed in 1..=5 {
        let bounds = bounds(&[3], FaultSet::NONE);
        let outcome = simulate(Plan::draw(seed, &bounds), Honest, Trace::default());
        strikes.merge(&outcome.expect("a calm cluster works").strikes);
    }
    assert_eq!(strikes, Strikes::default());
}

/// The fixed seeds are older than that.
#[test]
fn replicas_may_get_other_limits_at_each_start() {
    for seed in 1..=12 {
        let mut plan = Plan::draw(seed, &bounds(&[3, 5], FaultSet::ALL));
        plan.reconfigures = true;
        let outcome = isolated(move || simulate(plan, Honest, Trace::default()));
        if let Err(violation) = outcome {
            panic!("seed {seed}, with changing limits: {violation}");
        }
    }
}

/// The fixed seeds are older than that too.
#[test]
fn reads_and_snapshots_may_be_out_of_step_with_the_event_loop() {
    for seed in 13..=24 {
        let mut plan = Plan::draw(seed, &bounds(&[3, 5], FaultSet::ALL));
        plan.has_background = true;
        let outcome = isolated(move || simulate(plan, Honest, Trace::default()));
        if let Err(violation) = outcome {
            panic!("seed {seed}, with work in the background: {violation}");
        }
    }
}
