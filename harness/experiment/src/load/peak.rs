//! The search for the highest rate that a system holds.
//!
//! Rates are tried on a fixed ladder, whose rungs are 5 % apart, so that two searches try the same ones. A single load may be
//! wrong about its rate, since machines have hiccups. So the search narrows down by single loads, and ends only when two of up
//! to three loads agree, both about a rung and about the next one above. Nothing here measures anything.

use std::collections::BTreeMap;
use std::time::Duration;

/// Commands leave in steps of a millisecond, which is part of their latency.
pub const LIMIT_MIN: Duration = Duration::from_millis(3);

const RUNGS_PER_DECADE: f64 = 48.0;
/// Two loads of three decide.
const MAJORITY: u32 = 2;
/// Rungs that the search goes at most in one step, while it only knows one side.
const STRIDE_MAX: u32 = 48;

/// A rate on the ladder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rung(u32);

impl Rung {
    /// A hundred commands a second: with fewer, a p99 says little.
    const LOWEST: Rung = Rung(96);

    /// The highest one that is not above `rate_per_s`.
    pub fn below(rate_per_s: f64) -> Rung {
        let rung = (rate_per_s.max(1.0).log10() * RUNGS_PER_DECADE).floor();
        Rung(rung as u32).max(Rung::LOWEST)
    }

    /// With three digits that count, as people write rates.
    pub fn rate_per_s(self) -> u64 {
        let exact = 10f64.powf(f64::from(self.0) / RUNGS_PER_DECADE);
        let unit = 10f64.powf(exact.log10().floor() - 2.0);
        ((exact / unit).round() * unit).round() as u64
    }

    fn up(self, rungs: u32) -> Rung {
        Rung(self.0 + rungs)
    }

    fn down(self, rungs: u32) -> Rung {
        Rung(self.0.saturating_sub(rungs)).max(Rung::LOWEST)
    }
}

/// What loads of one rate said.
#[derive(Clone, Copy, Debug, Default)]
struct Votes {
    held: u32,
    failed: u32,
}

pub struct Search {
    first: Rung,
    votes: BTreeMap<Rung, Votes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Try(Rung),
    /// The highest rung that holds; `None` if not even the lowest one does.
    Found(Option<Rung>),
}

impl Search {
    /// Begins at a rate that is probably not far away.
    pub fn new(first: Rung) -> Search {
        Search {
            first,
            votes: BTreeMap::new(),
        }
    }

    /// A load of this rate held, or it did not.
    pub fn note(&mut self, rung: Rung, held: bool) {
        let votes = self.votes.entry(rung).or_default();
        match held {
            true => votes.held += 1,
            false => votes.failed += 1,
        }
    }

    pub fn next(&self) -> Next {
        let tied = self
            .votes
            .iter()
            .find(|(_, votes)| votes.held == votes.failed);
        if let Some((rung, _)) = tied {
            return Next::Try(*rung);
        }
        let stride = (1 << self.votes.len().min(16)).min(STRIDE_MAX);
        let mut failures = self
            .votes
            .iter()
            .filter(|(_, votes)| votes.failed > votes.held);
        let Some((&failed, above)) = failures.next() else {
            let highest = self.votes.last_key_value();
            return Next::Try(highest.map_or(self.first, |(held, _)| held.up(stride)));
        };
        // A higher rate that held casts doubt on what failed once.
        let is_doubtful = self
            .votes
            .range(failed..)
            .any(|(_, votes)| votes.held > votes.failed);
        if is_doubtful && above.failed < MAJORITY {
            return Next::Try(failed);
        }
        // All below the lowest failure have held.
        match self.votes.range(..failed).next_back() {
            None if failed > Rung::LOWEST => Next::Try(failed.down(stride)),
            Some((&held, _)) if failed.0 - held.0 > 1 => {
                Next::Try(held.up((failed.0 - held.0) / 2))
            }
            Some((&held, below)) if below.held < MAJORITY => Next::Try(held),
            _ if above.failed < MAJORITY => Next::Try(failed),
            below => Next::Found(below.map(|(held, _)| *held)),
        }
    }

    /// The highest rung that has held so far, and nothing below it failed.
    pub fn so_far(&self) -> Option<Rung> {
        let leading = self
            .votes
            .iter()
            .take_while(|(_, votes)| votes.held > votes.failed);
        leading.last().map(|(rung, _)| *rung)
    }
}

#[cfg(test)]
mod tests {
    use synod_engine::random::SplitMix64;

    use super::*;

    /// What is found by loads of a system that holds up to `peak`, of which `wrong` in a hundred say the opposite; and how many
    /// loads that takes.
    fn search(peak: Rung, first: Rung, wrong: u64, seed: u64) -> (Option<Rung>, u32) {
        let (mut search, mut random) = (Search::new(first), SplitMix64::new(seed));
        let mut loads = 0;
        loop {
            match search.next() {
                Next::Found(found) => return (found, loads),
                Next::Try(rung) => {
                    search.note(rung, (rung <= peak) != (random.below(100) < wrong));
                    loads += 1;
                    assert!(loads < 100, "it does not end");
                }
            }
        }
    }

    #[test]
    fn rungs_are_rates_that_people_write() {
        assert_eq!(Rung::LOWEST.rate_per_s(), 100);
        assert_eq!(Rung::below(1_000.0).rate_per_s(), 1_000);
        assert_eq!(Rung::below(1_049.0).rate_per_s(), 1_000);
        assert_eq!(Rung::below(123_456.0).rate_per_s(), 121_000);
        assert_eq!(Rung::below(0.0), Rung::LOWEST);
        for rung in 96..400 {
            let (this, next) = (Rung(rung).rate_per_s(), Rung(rung + 1).rate_per_s());
            let step = next as f64 / this as f64;
            assert!((1.03..1.07).contains(&step), "{this} {next}");
        }
    }

    #[test]
    fn without_noise_the_peak_is_found_exactly() {
        for peak in [96, 97, 150, 219, 220, 300] {
            for first in [96, 190, 221, 330] {
                let (found, loads) = search(Rung(peak), Rung(first), 0, 1);
                assert_eq!(found, Some(Rung(peak)));
                assert!(loads <= 20, "{loads} loads from {first} to {peak}");
            }
        }
        assert_eq!(search(Rung(95), Rung(200), 0, 1).0, None);
    }

    #[test]
    fn loads_that_err_move_it_little() {
        let peak = Rung(220);
        let (mut far, mut most) = (0, 0);
        for seed in 0..1_000 {
            let (found, loads) = search(peak, Rung(224), 5, seed);
            let found = found.expect("it holds the lowest rung");
            far += u32::from(found.0.abs_diff(peak.0) > 2);
            most = most.max(loads);
        }
        assert!(
            far < 30,
            "{far} of 1,000 searches were off by more than 10 %"
        );
        assert!(most < 40, "{most} loads");
    }
}
