//! The same seed gives the same trace, byte for byte, here and elsewhere: the traces' hashes are kept in a file.
//! After a change of the engine, write it anew with `SYNOD_UPDATE_GOLDEN=1 cargo test -p synod-simulator`.

use std::cell::RefCell;
use std::fmt::Write;
use std::rc::Rc;

use synod_simulator::run::simulate;
use synod_simulator::seams::Honest;
use synod_simulator::swarm::{Bounds, Plan};
use synod_simulator::trace::Trace;
use xxhash_rust::xxh3::xxh3_64;

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/traces.txt");
const SEEDS: [u64; 4] = [1, 2, 3, 8];

fn trace(seed: u64) -> String {
    trace_of(seed, None)
}

/// With these datagrams on the links, if any size is given.
fn trace_of(seed: u64, datagram_bytes: Option<u16>) -> String {
    let bounds = Bounds {
        virtual_ns: 12_000_000_000,
        ..Bounds::default()
    };
    let mut plan = Plan::draw(seed, &bounds);
    plan.datagram_bytes = datagram_bytes.or(plan.datagram_bytes);
    trace_of_plan(plan)
}

fn trace_of_plan(plan: Plan) -> String {
    let text = Rc::new(RefCell::new(String::new()));
    let sink = {
        let text = text.clone();
        Box::new(move |line: &str| writeln!(text.borrow_mut(), "{line}").unwrap_or_default())
    };
    let seed = plan.seed;
    let outcome = simulate(plan, Honest, Trace::to(sink));
    outcome.unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    text.take()
}

#[test]
fn the_same_seed_gives_the_same_trace_here_and_elsewhere() {
    let mut now = String::new();
    for seed in SEEDS {
        let first = trace(seed);
        assert!(
            first.lines().count() > 1_000,
            "seed {seed} does nearly nothing"
        );
        // Not assert_eq: a trace has megabytes.
        assert!(first == trace(seed), "seed {seed} gives two traces");
        let (lines, hash) = (first.lines().count(), xxh3_64(first.as_bytes()));
        writeln!(now, "seed {seed}: {lines} lines, {hash:016x}").expect("strings take everything");
    }
    if std::env::var_os("SYNOD_UPDATE_GOLDEN").is_some() {
        std::fs::write(GOLDEN, &now).expect("the golden file can be written");
    }
    let known = std::fs::read_to_string(GOLDEN).unwrap_or_default();
    assert_eq!(
        known, now,
        "rewrite it with SYNOD_UPDATE_GOLDEN=1 if the engine changed on purpose"
    );
}

#[test]
fn different_seeds_give_different_traces() {
    assert!(trace(1) != trace(2));
}

/// Seed 1439 once failed, and not the next time: signatures of different lengths moved everything after a handshake.
#[test]
fn the_same_seed_gives_the_same_trace_over_quic() {
    for seed in [2, 5, 1439] {
        let first = trace_of(seed, Some(1_452));
        for _ in 0..3 {
            assert!(
                first == trace_of(seed, Some(1_452)),
                "seed {seed} gives two traces"
            );
        }
        assert!(first != trace(seed), "seed {seed} does not use QUIC");
    }
}

/// Seed 3088 has slow handshakes, whose packets still come when they are forgotten. What QUIC made of those depended on random ids.
#[test]
fn late_packets_of_a_handshake_have_the_same_effect_each_time() {
    let trace = || trace_of_plan(Plan::draw(3088, &Bounds::default()));
    assert!(trace() == trace(), "seed 3088 gives two traces");
}
