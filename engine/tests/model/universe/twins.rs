//! A check of the fingerprint: a local state that was merged into an earlier one, its *twin*, has to behave like it.
//!
//! The search goes on only from the earlier state, so a field that is left out wrongly would hide behaviour without any sign.

use synod_engine::ids::{Ballot, Slot};

use super::{Move, Step, Universe};
use crate::model::agreement::Facts;
use crate::model::intern::QuickMap;
use crate::model::node::Node;
use crate::model::property::{Property, Violation, check};
use crate::model::scope::REPLICAS;
use crate::model::words;

/// So many twins of a state are checked: the first ones that differ from each other.
const TWINS_MAX: usize = 4;

/// For each local state, its twins, each with a hash of all that its core holds.
#[derive(Default)]
pub struct Twins(QuickMap<u32, Vec<(u64, Node)>>);

/// What has to be the same after a move. What stays in the cache, and what has been measured, may differ.
#[derive(Debug, PartialEq)]
struct Outcome {
    posts: [u16; REPLICAS as usize],
    promised: Ballot,
    commit_index: Slot,
    serves: bool,
    unsynced_records: usize,
    facts: Facts,
}

impl Twins {
    pub fn note(&mut self, core: u32, hash: u64, twin: Node) {
        let twins = self.0.entry(core).or_default();
        if twins.len() < TWINS_MAX && twins.iter().all(|(known, _)| *known != hash) {
            twins.push((hash, twin));
        }
    }
}

impl Universe {
    /// Repeats every step of the search with the twins of the state that took it. Returns the number of repeated steps.
    pub fn check_twins(&mut self) -> Result<usize, Violation> {
        let Twins(twins) = std::mem::take(&mut self.twins);
        let mut repeated = 0;
        for ((core, by), step) in std::mem::take(&mut self.steps) {
            for (_, twin) in twins.get(&core).into_iter().flatten() {
                self.check_twin(core, by, step, twin)?;
                repeated += 1;
            }
        }
        Ok(repeated)
    }

    fn check_twin(
        &mut self,
        core: u32,
        by: Move,
        step: Option<Step>,
        twin: &Node,
    ) -> Result<(), Violation> {
        let expected = step.map(|step| Outcome::of(&self.core(step.core).node, step.posts));
        let after = self.after(twin, for_twin(by, &self.core(core).node, twin))?;
        let found = after.map(|(node, sent)| Outcome::of(&node, self.posts_of(node.id(), sent)));
        check(found == expected, Property::Merging, || {
            let [expected, found] = [expected, found].map(|outcome| self.tell(outcome));
            let (id, event) = (twin.id(), self.words(twin.id(), by));
            format!("two states of {id} are merged. {event}, and then\n- {expected}\n- {found}")
        })
    }

    fn tell(&self, outcome: Option<Outcome>) -> String {
        let Some(outcome) = outcome else {
            return "that is not possible".to_owned();
        };
        let sent = outcome.posts.map(|post| {
            let envelopes = self.mail(post).iter().map(|it| self.envelope(*it));
            Vec::from_iter(envelopes.map(|it| words::of_message(&it.message)))
        });
        format!("{outcome:?}, where the posts are {sent:?}")
    }
}

impl Outcome {
    fn of(node: &Node, posts: [u16; REPLICAS as usize]) -> Outcome {
        Outcome {
            posts,
            promised: node.replica.promised(),
            commit_index: node.replica.commit_index(),
            serves: node.replica.serves(),
            unsynced_records: node.wal().len() - node.durable(),
            facts: Facts::of(node),
        }
    }
}

/// A twin may have another number of durable records, so moves of its disk count from there.
fn for_twin(by: Move, node: &Node, twin: &Node) -> Move {
    let shifted = |records: u32| records + twin.durable() as u32 - node.durable() as u32;
    match by {
        Move::Durable(count) => Move::Durable(shifted(count)),
        Move::Crash { keep } => Move::Crash {
            keep: shifted(keep),
        },
        _ => by,
    }
}
