//! Where a series of measurements changes its level.
//!
//! The method is optimal partitioning (Jackson et al., "An algorithm for optimal partitioning of data on an interval", 2005), which PELT only
//! makes faster: the series is cut into stretches so that the squared deviations from their means, plus a penalty for each cut, are least. The
//! noise is learned from the repeats of each point, so a short series is enough. A slow leak shows as a cut as soon as its sum is above the noise.

use crate::student::{pooled_scatter, student_quantile};
use crate::{CONFIDENCE, geometric_mean};

/// The first point of a new level.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ChangePoint {
    pub at: usize,
    /// The geometric mean of the stretch that begins here, divided by that of the stretch before.
    pub ratio: f64,
}

/// `points` has the figures of each point, one from each round. `floor` is the noise that repeats do not show, as a share: counts of instructions
/// are the same each time and still differ between two builds of the same code. `None` if a point has no figure above 0.
pub fn change_points(points: &[Vec<f64>], floor: f64) -> Option<Vec<ChangePoint>> {
    let points = within_rounds(points);
    let means = points.iter().map(|runs| Some(geometric_mean(runs)?.ln()));
    let means: Vec<f64> = means.collect::<Option<_>>()?;
    let (scatter, degrees) =
        pooled_scatter(points.iter().map(|runs| &runs[..])).unwrap_or((0.0, 1e3));
    let repeats = points.iter().map(Vec::len).min()? as f64;
    let places = (means.len() as f64 - 1.0).max(1.0);
    // The mean of a round has taken up this share of its noise, and as many degrees of freedom.
    let taken = 1.0 / (places + 1.0);
    let degrees = degrees * (1.0 - taken);
    let variance = scatter.powi(2) / (1.0 - taken) / repeats + floor.powi(2);
    // Of series without a change, one in twenty gets a cut, wherever that is.
    let level = 1.0 - (1.0 - CONFIDENCE) / places / 2.0;
    let penalty = student_quantile(level, degrees).powi(2) * variance;
    let mean = |from: usize, to: usize| means[from..to].iter().sum::<f64>() / (to - from) as f64;
    let cost = |from: usize, to: usize| {
        let mean = mean(from, to);
        let squares = means[from..to].iter().map(|log| (log - mean).powi(2));
        squares.sum::<f64>() + penalty
    };
    // For the first so many points: the least cost, and where the last stretch begins.
    let mut best = vec![(0.0, 0)];
    for to in 1..=means.len() {
        let choices = (0..to).map(|from| (best[from].0 + cost(from, to), from));
        best.push(choices.min_by(|a: &(f64, usize), b| a.0.total_cmp(&b.0))?);
    }
    let mut changes = Vec::new();
    let mut to = means.len();
    while let at @ 1.. = best[to].1 {
        let ratio = (mean(at, to) - mean(best[at].1, at)).exp();
        changes.insert(0, ChangePoint { at, ratio });
        to = at;
    }
    Some(changes)
}

/// Each figure divided by the geometric mean of its round, which takes out what the machine did to all of them.
pub fn within_rounds(runs: &[Vec<f64>]) -> Vec<Vec<f64>> {
    let mean = |round: usize| {
        let figures = runs.iter().filter_map(|point| point.get(round).copied());
        geometric_mean(&figures.collect::<Vec<_>>()).unwrap_or(f64::NAN)
    };
    let relative = |point: &Vec<f64>| {
        let rounds = point.iter().enumerate();
        rounds.map(|(round, figure)| figure / mean(round)).collect()
    };
    runs.iter().map(relative).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::Rng;
    use proptest::test_runner::{RngAlgorithm, TestRng};

    use super::*;

    /// Five runs at each level, whose logarithms scatter by `scatter`.
    fn series(levels: &[f64], scatter: f64, random: &mut TestRng) -> Vec<Vec<f64>> {
        let mut run = |level: f64| {
            let uniform = (0..12).map(|_| f64::from(random.next_u32()) / f64::from(u32::MAX));
            level * (scatter * (uniform.sum::<f64>() - 6.0)).exp()
        };
        let runs = |level: &f64| (0..5).map(|_| run(*level)).collect();
        levels.iter().map(runs).collect()
    }

    /// Of 400 series, how many have changes that are as expected.
    fn count(levels: &[f64], scatter: f64, expected: impl Fn(&[ChangePoint]) -> bool) -> usize {
        let mut random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        let found = (0..400).map(|_| change_points(&series(levels, scatter, &mut random), 0.0));
        found
            .filter(|found| expected(found.as_ref().unwrap()))
            .count()
    }

    #[test]
    fn noise_is_rarely_a_change() {
        for points in [2, 3, 5, 20] {
            let wrong = count(&vec![1.0; points], 0.05, |changes| !changes.is_empty());
            // One in twenty, and two deviations for chance.
            assert!(wrong <= 29, "{points} points: {wrong} of 400");
        }
    }

    #[test]
    fn a_slow_minute_of_the_machine_hides_no_change() {
        let machine = [1.0, 0.5, 0.9, 0.6];
        let point = |speed: f64| machine.map(|share| share * speed).to_vec();
        let changes = change_points(&[100.0, 100.0, 97.0, 97.0].map(point), 0.002).unwrap();
        let found = changes.iter().map(|it| (it.at, (it.ratio * 100.0).round()));
        assert_eq!(found.collect::<Vec<_>>(), [(2, 97.0)]);
    }

    #[test]
    fn a_step_is_found_where_it_is_and_a_leak_somewhere() {
        let step = [&[1.0; 12][..], &[0.85; 8]].concat();
        let exact = count(&step, 0.05, |changes| changes.iter().any(|it| it.at == 12));
        assert!(exact >= 390, "{exact} of 400");
        // No commit of these costs a tenth of the noise of a run.
        let leak: Vec<f64> = (0..20).map(|nth| 0.995f64.powi(nth)).collect();
        let seen = count(&leak, 0.05, |changes| {
            changes.iter().any(|it| it.ratio < 1.0)
        });
        assert!(seen >= 360, "{seen} of 400");
    }

    #[test]
    fn counts_without_noise_show_three_percent_and_not_what_a_build_moves() {
        let counts = [1_000.0, 1_001.0, 999.0, 1_030.0, 1_031.0, 1_000.0];
        let changes = change_points(&counts.map(|count| vec![count]), 0.002).unwrap();
        let found = changes.iter().map(|it| (it.at, (it.ratio * 100.0).round()));
        assert_eq!(found.collect::<Vec<_>>(), [(3, 103.0), (5, 97.0)]);
        assert_eq!(change_points(&[vec![1.0], vec![]], 0.002), None);
    }
}
