//! Quorum sizes. Every prepare quorum must intersect every accept quorum (Flexible Paxos, Howard et al. 2016).

use crate::ids::{REPLICAS_MAX, ReplicaId, ReplicaSet, Slot};

/// The quorum sizes of a cluster; see [`Quorums::intersect`] for the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    /// The size of the cluster.
    pub replicas: u8,
    /// Promises needed to become leader.
    pub prepare: u8,
    /// Acceptances needed to choose a value.
    pub accept: u8,
}

impl Quorums {
    /// Majorities for both.
    pub fn majority(replicas: u8) -> Quorums {
        let majority = replicas / 2 + 1;
        Quorums {
            replicas,
            prepare: majority,
            accept: majority,
        }
    }

    /// Whether every prepare quorum intersects every accept quorum and every other prepare quorum.
    pub fn intersect(&self) -> bool {
        let within = |size: u8| size >= 1 && size <= self.replicas;
        within(self.prepare)
            && within(self.accept)
            && u16::from(self.prepare) + u16::from(self.accept) > u16::from(self.replicas)
            && u16::from(self.prepare) * 2 > u16::from(self.replicas)
    }

    /// The sizes after the cluster has become one of `replicas`. Majorities remain majorities. Otherwise as many replicas
    /// choose a value as before, and the others follow from that.
    pub fn resized(&self, replicas: u8) -> Quorums {
        if replicas == self.replicas {
            return *self;
        }
        if *self == Quorums::majority(self.replicas) {
            return Quorums::majority(replicas);
        }
        let accept = self.accept.min(replicas);
        Quorums {
            replicas,
            prepare: (replicas - accept + 1).max(replicas / 2 + 1),
            accept,
        }
    }

    /// Whether `next` may follow after one replica was added or removed: every prepare quorum of these sizes meets every
    /// accept quorum of the next ones ([`crate::members`]).
    pub fn precede(&self, next: &Quorums) -> bool {
        let all = self.replicas.max(next.replicas);
        next.intersect() && u16::from(self.prepare) + u16::from(next.accept) > u16::from(all)
    }

    /// The number of replicas, including itself, that a leader must hear to be effective.
    pub fn connected(&self) -> usize {
        usize::from(self.prepare.max(self.accept))
    }
}

/// The highest slot that each replica has acknowledged. Acknowledgements are cumulative.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    through: [Slot; REPLICAS_MAX as usize + 1],
}

impl Tally {
    /// Adds an acknowledgement. Repeated and late ones have no effect, since each replica counts once.
    pub fn acknowledge(&mut self, replica: ReplicaId, through: Slot) {
        let known = &mut self.through[usize::from(replica.0)];
        *known = (*known).max(through);
    }

    /// The highest slot acknowledged by `replica`.
    pub fn through(&self, replica: ReplicaId) -> Slot {
        self.through[usize::from(replica.0)]
    }

    /// The highest slot acknowledged by `quorum` of the voters.
    pub fn chosen(&self, voters: ReplicaSet, quorum: u8) -> Slot {
        highest(voters, quorum, |replica| self.through(replica))
    }

    /// The same if `replica` had acknowledged everything.
    pub fn chosen_with(&self, replica: ReplicaId, voters: ReplicaSet, quorum: u8) -> Slot {
        highest(voters, quorum, |voter| match voter == replica {
            true => Slot(u64::MAX),
            false => self.through[usize::from(voter.0)],
        })
    }
}

/// The highest value that `quorum` of the voters have reached.
pub(crate) fn highest<T: Ord + Copy + Default>(
    voters: ReplicaSet,
    quorum: u8,
    reached: impl Fn(ReplicaId) -> T,
) -> T {
    let mut sorted = [T::default(); REPLICAS_MAX as usize];
    let mut count = 0;
    for voter in voters.iter() {
        sorted[count] = reached(voter);
        count += 1;
    }
    let sorted = &mut sorted[..count];
    sorted.sort_unstable();
    sorted[count - usize::from(quorum)]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn majorities_intersect_for_every_size() {
        for replicas in 1..=15 {
            assert!(Quorums::majority(replicas).intersect(), "{replicas}");
        }
    }

    /// Trap 22.
    #[test]
    fn quorums_that_miss_each_other_are_refused() {
        let quorums = |replicas, prepare, accept| Quorums {
            replicas,
            prepare,
            accept,
        };
        assert!(!quorums(4, 2, 2).intersect());
        assert!(!quorums(3, 1, 3).intersect());
        assert!(!quorums(3, 4, 2).intersect());
        assert!(!quorums(3, 2, 0).intersect());
        assert!(quorums(4, 3, 2).intersect());
        assert!(quorums(5, 4, 2).intersect());
    }

    /// A replica that has just started has these sizes, so one that has seen the cluster grow and shrink must have them too.
    #[test]
    fn the_founding_number_of_replicas_has_the_founding_sizes() {
        let generous = Quorums {
            replicas: 3,
            prepare: 3,
            accept: 2,
        };
        assert_eq!(generous.resized(3), generous);
    }

    #[test]
    fn majorities_may_grow_and_shrink_by_one_and_others_only_as_long_as_they_meet() {
        for replicas in 1..15 {
            let (small, large) = (Quorums::majority(replicas), Quorums::majority(replicas + 1));
            assert_eq!(small.resized(replicas + 1), large);
            assert!(small.precede(&large) && large.precede(&small), "{replicas}");
        }
        let flexible = Quorums {
            replicas: 5,
            prepare: 4,
            accept: 2,
        };
        assert!(flexible.precede(&flexible.resized(4)));
        assert!(!flexible.precede(&flexible.resized(6)));
        assert!(!Quorums::majority(3).precede(&Quorums::majority(5)));
    }

    /// The oracle: a slot is chosen when enough replicas have acknowledged it, counted one by one.
    fn naive(acks: &[(u8, u64)], replicas: u8, quorum: u8) -> u64 {
        (0..=20)
            .rev()
            .find(|slot| {
                let supporters = (1..=replicas)
                    .filter(|r| {
                        acks.iter()
                            .any(|(from, through)| from == r && through >= slot)
                    })
                    .count();
                *slot == 0 || supporters >= usize::from(quorum)
            })
            .unwrap_or(0)
    }

    proptest! {
        #[test]
        fn tally_agrees_with_a_naive_count(
            replicas in 1u8..=9,
            acks in proptest::collection::vec((1u8..=9, 0u64..20), 0..40),
        ) {
            let acks: Vec<(u8, u64)> = acks.into_iter().filter(|(r, _)| *r <= replicas).collect();
            let mut tally = Tally::default();
            for (from, through) in &acks {
                tally.acknowledge(ReplicaId(*from), Slot(*through));
            }
            let quorum = Quorums::majority(replicas).accept;
            let chosen = tally.chosen(ReplicaSet::first(replicas), quorum);
            prop_assert_eq!(chosen, Slot(naive(&acks, replicas, quorum)));
        }
    }
}
