//! Many seeds on several threads, until all are done or one fails.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::checker::{PANIC, Violation};
use crate::distribution::Distribution;
use crate::faults::Strikes;
use crate::isolation::guarded;
use crate::milestones::Milestones;
use crate::run::{Outcome, simulate};
use crate::seams::Seams;
use crate::swarm::{Bounds, Plan};
use crate::trace::Trace;

/// The first seed of a sweep, unless another one is asked for: the same seeds every time.
pub const FIRST_SEED: u64 = 1;

/// A sweep that goes on after a failure ends at so many: a panic may cost a thread and what it held.
pub const FAILURES_MAX: usize = 100;

#[derive(Clone, Debug)]
pub struct Sweep {
    pub first_seed: u64,
    pub seeds: u64,
    pub bounds: Bounds,
    /// Threads; each runs whole seeds.
    pub jobs: usize,
    /// Whether a failure ends it.
    pub keep_going: bool,
    /// Seeds whose links carry frames are passed over, and don't count.
    pub only_datagrams: bool,
}

impl Sweep {
    /// The seeds that it runs.
    pub fn chosen_seeds(&self) -> impl Iterator<Item = u64> + use<> {
        let Sweep {
            first_seed,
            only_datagrams,
            ..
        } = *self;
        let bounds = self.bounds.clone();
        let all = (0..).map(move |index| first_seed.wrapping_add(index));
        all.filter(move |seed| {
            !only_datagrams || Plan::draw(*seed, &bounds).datagram_bytes.is_some()
        })
        .take(self.seeds as usize)
    }
}

/// What the seeds that passed so far gave together.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    pub seeds: u64,
    pub virtual_ns: u64,
    pub operations: u64,
    pub strikes: Strikes,
    pub milestones: Milestones,
    /// From the healing until a leader served, and until every client was done and all states equal.
    pub leader: Distribution,
    pub converged: Distribution,
    /// Wall time, in nanoseconds, and on how many threads.
    pub wall_ns: u64,
    pub jobs: usize,
}

/// A seed in which something was wrong.
#[derive(Clone, Debug)]
pub struct FailedSeed {
    pub seed: u64,
    pub violation: Violation,
}

struct Done {
    seed: u64,
    outcome: Result<Outcome, Violation>,
}

impl Summary {
    fn add(&mut self, seed: u64, outcome: &Outcome) {
        self.seeds += 1;
        self.virtual_ns += outcome.virtual_ns;
        self.operations += outcome.operations;
        self.strikes.merge(&outcome.strikes);
        self.milestones.merge(&outcome.milestones);
        self.leader.add(seed, outcome.leader_millitimeouts);
        self.converged.add(seed, outcome.converged_millitimeouts);
    }

    /// Virtual seconds per wall second and thread.
    pub fn speed(&self) -> u64 {
        let wall = self.wall_ns.max(1) * self.jobs.max(1) as u64;
        (u128::from(self.virtual_ns) / u128::from(wall)) as u64
    }
}

/// Runs the seeds; `progress` is told after each one, with the failures so far. Returns these in the order of their seeds.
pub fn sweep<S: Seams + Clone + Send>(
    sweep: &Sweep,
    seams: S,
    mut progress: impl FnMut(&Summary, &[FailedSeed]),
) -> (Summary, Vec<FailedSeed>) {
    let begun = Instant::now();
    let (outcomes, done) = sync_channel(sweep.jobs);
    let worker = Worker {
        sweep: sweep.clone(),
        seams,
        next: Arc::new(Mutex::new(sweep.chosen_seeds())),
        stop: Arc::new(AtomicBool::new(false)),
        outcomes,
    };
    for _ in 0..sweep.jobs {
        worker.start();
    }
    let mut summary = Summary {
        jobs: sweep.jobs,
        ..Summary::default()
    };
    let mut failed: Vec<FailedSeed> = Vec::new();
    let failures_max = if sweep.keep_going { FAILURES_MAX } else { 1 };
    while summary.seeds + (failed.len() as u64) < sweep.seeds && failed.len() < failures_max {
        let Ok(Done { seed, outcome }) = done.recv() else {
            break;
        };
        summary.wall_ns = begun.elapsed().as_nanos() as u64;
        match outcome {
            Ok(outcome) => summary.add(seed, &outcome),
            Err(violation) => {
                if violation.property == PANIC {
                    // The thread is lost.
                    worker.start();
                }
                failed.push(FailedSeed { seed, violation });
            }
        }
        progress(&summary, &failed);
    }
    worker.stop.store(true, Ordering::Relaxed);
    failed.sort_unstable_by_key(|failed| failed.seed);
    (summary, failed)
}

/// What each thread needs to take the next seed until there is none.
#[derive(Clone)]
struct Worker<S> {
    sweep: Sweep,
    seams: S,
    next: Arc<Mutex<dyn Iterator<Item = u64> + Send>>,
    stop: Arc<AtomicBool>,
    outcomes: SyncSender<Done>,
}

impl<S: Seams + Clone + Send> Worker<S> {
    fn start(&self) {
        let worker = self.clone();
        std::thread::spawn(move || worker.work());
    }

    fn work(&self) {
        while !self.stop.load(Ordering::Relaxed) {
            let next = self.next.lock().expect("no plan panics").next();
            if !next.is_some_and(|seed| self.run_one(seed)) {
                return;
            }
        }
    }

    /// Returns whether somebody still listens and this thread is sound.
    fn run_one(&self, seed: u64) -> bool {
        let panics = self.outcomes.clone();
        let tell = move |violation| {
            let outcome = Err(violation);
            panics.send(Done { seed, outcome }).unwrap_or_default();
        };
        let plan = Plan::draw(seed, &self.sweep.bounds);
        let seams = self.seams.clone();
        match guarded(tell, || simulate(plan, seams, Trace::default())) {
            Some(outcome) => self.outcomes.send(Done { seed, outcome }).is_ok(),
            None => false,
        }
    }
}
