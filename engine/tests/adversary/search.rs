//! The search of one seed. Faults that are drawn blindly hardly ever come in the order that a deep mistake needs. So the search keeps
//! a cluster for each situation that it has seen, and goes on from those of the rarest ones (Ecoffet et al., "First return, then
//! explore", Nature 2021).

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use crate::cluster::Cluster;
use crate::dice::Dice;
use crate::oracle::Event;
use crate::plan::Plan;
use crate::situation::Situation;

/// Long enough for an election.
const BRANCH_TICKS: u64 = 24;
/// Older clusters take long to copy.
const TICKS_MAX: u64 = 1_500;
/// A branch begins with the rarest of this many situations.
const CANDIDATES: usize = 4;
/// The cluster of a situation is replaced after about this many visits, or sooner.
const RENEWAL_INTERVAL: u64 = 64;
/// A cluster that must recover is healed after one in this many branches.
const HEALING_INTERVAL: u64 = 8;

pub struct Search {
    pub events: BTreeMap<Event, u64>,
    plan: Plan,
    dice: Dice,
    /// By the number of their hazards.
    archive: BTreeMap<usize, Vec<Kept>>,
    /// Where in its list each situation is.
    places: HashMap<(usize, u64), usize>,
}

/// A cluster in some situation.
struct Kept {
    history: Rc<History>,
    /// How many branches have begun with this situation or have come by it.
    visits: u64,
    last_visitor: u64,
}

/// A cluster and how it came about.
#[derive(Clone)]
struct History {
    cluster: Cluster,
    /// The number of each branch, and its ticks.
    branches: Vec<(u64, u64)>,
}

impl Search {
    pub fn new(seed: u64) -> Search {
        let mut dice = Dice::new(seed);
        let plan = Plan::draw(seed, &mut dice);
        let history = Rc::new(History {
            cluster: Cluster::new(plan, false),
            branches: Vec::new(),
        });
        let first = Kept {
            history,
            visits: 0,
            last_visitor: 0,
        };
        Search {
            events: BTreeMap::new(),
            plan,
            dice,
            archive: BTreeMap::from([(0, vec![first])]),
            places: HashMap::new(),
        }
    }

    /// Returns what the oracle or the engine has objected to. The way there is printed if it `is_traced`.
    pub fn run(&mut self, branches: u64, is_traced: bool) -> Result<(), String> {
        for count in 1..=branches {
            let mut history = self.rarest();
            let ended = catch_unwind(AssertUnwindSafe(|| self.explore(&mut history, count)));
            for (event, count) in std::mem::take(&mut history.cluster.oracle.events) {
                *self.events.entry(event).or_default() += count;
            }
            if let Err(panic) = ended {
                let why = words(panic);
                if is_traced {
                    let again = catch_unwind(AssertUnwindSafe(|| self.repeat(&history)));
                    assert_eq!(
                        again.err().map(words),
                        Some(why.clone()),
                        "the trace differs"
                    );
                }
                return Err(why);
            }
        }
        if is_traced {
            let counts = self.archive.iter().map(|(hazards, it)| (hazards, it.len()));
            let counts: BTreeMap<_, _> = counts.collect();
            println!("{:?}\nsituations by their hazards: {counts:?}", self.plan);
        }
        Ok(())
    }

    fn rarest(&mut self) -> History {
        let level = self.dice.index(self.archive.len());
        let level = self
            .archive
            .values_mut()
            .nth(level)
            .expect("it was counted");
        let drawn = (0..CANDIDATES).map(|_| self.dice.index(level.len()));
        let rarest = drawn.min_by_key(|at| level[*at].visits);
        let kept = &mut level[rarest.expect("some were drawn")];
        kept.visits += 1;
        let mut history = History::clone(&kept.history);
        history.cluster.oracle.events.clear();
        history
    }

    fn explore(&mut self, history: &mut History, count: u64) {
        let number = self.dice.below(u64::MAX);
        history.cluster.branch(number);
        history.branches.push((number, 0));
        for ticks in 1..=BRANCH_TICKS {
            *history.branches.last_mut().expect("it was pushed") = (number, ticks);
            history.cluster.tick_with_faults();
            if history.cluster.tick < TICKS_MAX {
                self.visit(history, count);
            }
        }
        if self.plan.is_careful && count.is_multiple_of(HEALING_INTERVAL) {
            history.cluster.recover();
        }
    }

    /// Keeps this cluster for its new situations. Now and then it replaces that of a known one, which may lead nowhere.
    fn visit(&mut self, history: &History, visitor: u64) {
        let mut copy = None;
        let mut shared = || Rc::clone(copy.get_or_insert_with(|| Rc::new(history.clone())));
        for Situation { key, hazards } in Situation::all(&history.cluster) {
            let level = self.archive.entry(hazards).or_default();
            let at = *self.places.entry((hazards, key)).or_insert(level.len());
            match level.get_mut(at) {
                None => level.push(Kept {
                    history: shared(),
                    visits: 1,
                    last_visitor: visitor,
                }),
                Some(kept) if kept.last_visitor != visitor => {
                    kept.last_visitor = visitor;
                    kept.visits += 1;
                    if self.dice.below(kept.visits.min(RENEWAL_INTERVAL)) == 0 {
                        kept.history = shared();
                    }
                }
                Some(_) => {}
            }
        }
    }

    /// Runs the branches that led to a failure again, with a trace.
    fn repeat(&self, history: &History) {
        println!("{:?}", self.plan);
        let mut cluster = Cluster::new(self.plan, true);
        for (number, ticks) in &history.branches {
            cluster.branch(*number);
            (0..*ticks).for_each(|_| cluster.tick_with_faults());
        }
        cluster.recover();
    }
}

fn words(panic: Box<dyn Any + Send>) -> String {
    let fixed = panic.downcast_ref::<&str>().map(|it| it.to_string());
    let words = fixed.or(panic.downcast_ref::<String>().cloned());
    words.unwrap_or_default()
}
