//! Small clusters under an adversary.
//!
//! The simulator has realistic delays, and the model check has neither damage nor changes of the voters. Between them lie
//! mistakes that need several faults in a certain order, or a message that arrives many elections late. So this test has only
//! the protocol, with lists for disks and links, and spends its time on such orders. It strikes just when a replica stands,
//! promises, or proposes a change, and it delivers old messages again, also to later lives and disks.
//!
//! A seed is a [`search`] through thousands of branches. The [`oracle`] sees everything, and objects to the first wrong step
//! instead of waiting for the damage. Sessions, acknowledgements from memory, lost snapshots and disks that are initialised again
//! are left to the simulator.
//!
//! ```text
//! cargo test -p synod-engine --test adversary -- --nocapture
//! SYNOD_SEEDS=1000        more seeds; each takes about a second of one core
//! SYNOD_FIRST_SEED=5000   other seeds
//! SYNOD_BRANCHES=30000    a deeper search in each
//! SYNOD_SEED=7            only this one; if it fails, every fault and message on the way is printed
//! ```

mod cluster;
mod dice;
mod disk;
mod faults;
mod links;
mod node;
mod operator;
mod oracle;
mod plan;
mod search;
mod situation;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Mutex;

use oracle::Event;
use search::Search;

/// The search allocates all the time, and this allocator does that faster than the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SEEDS: u64 = 32;
const BRANCHES: u64 = 3_000;
const FAILURES_SHOWN: usize = 20;

/// What became of some seeds.
#[derive(Default)]
struct Outcome {
    events: BTreeMap<Event, u64>,
    failures: BTreeMap<u64, String>,
}

/// Trap 21.
#[test]
fn no_order_of_faults_and_messages_breaks_the_protocol() {
    let only = number("SYNOD_SEED");
    let first = only.or(number("SYNOD_FIRST_SEED")).unwrap_or(1);
    let count = only.map_or(number("SYNOD_SEEDS").unwrap_or(SEEDS), |_| 1);
    let branches = number("SYNOD_BRANCHES").unwrap_or(BRANCHES);
    let Outcome { events, failures } = run(first..=first + count - 1, branches, only.is_some());
    println!("{count} seeds: {events:?}");
    let shown = failures.iter().take(FAILURES_SHOWN);
    let shown: String = shown
        .map(|(seed, why)| format!("\nSYNOD_SEED={seed} SYNOD_BRANCHES={branches}: {why}"))
        .collect();
    assert!(failures.is_empty(), "{} failed:{shown}", failures.len());
    if count >= SEEDS {
        for event in Event::ALL {
            let seen = events.get(&event).copied().unwrap_or(0);
            assert!(seen >= count, "{event:?} only happened {seen} times");
        }
    }
}

fn run(seeds: RangeInclusive<u64>, branches: u64, is_traced: bool) -> Outcome {
    let (seeds, outcome) = (Mutex::new(seeds), Mutex::new(Outcome::default()));
    let next = || seeds.lock().expect("panics are caught").next();
    let work = || {
        while let Some(seed) = next() {
            let mut search = Search::new(seed);
            let ended = search.run(branches, is_traced);
            let mut outcome = outcome.lock().expect("panics are caught");
            for (event, count) in search.events {
                *outcome.events.entry(event).or_default() += count;
            }
            outcome.failures.extend(ended.err().map(|why| (seed, why)));
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    outcome.into_inner().expect("panics are caught")
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().expect("a number"))
}
