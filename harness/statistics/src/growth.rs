//! How a figure grows with a size: the best of a few laws with two parameters, and how well it fits.

use crate::CONFIDENCE;
use crate::student::{pooled_scatter, student_two_sided_p};

/// With fewer sizes, every law with two parameters fits.
const SIZES_MIN: usize = 3;

/// The shape of a law. Each one is a straight line after a change of its variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Law {
    /// `a`
    Constant,
    /// `a + b·x`: a fixed cost, and one for each unit.
    Linear,
    /// `a + b/x`: a fixed cost that the units share.
    Shared,
    /// `a + b·log₂ x`
    Logarithmic,
    /// `a·xᵇ`
    Power,
    /// `1 / (a + b·x)`: the rate of work whose cost is linear.
    Reciprocal,
    /// `x / (a + b·x)`: a rate that grows until it approaches `1/b`.
    Saturating,
}

const CANDIDATES: [Law; 6] = [
    Law::Linear,
    Law::Shared,
    Law::Logarithmic,
    Law::Power,
    Law::Reciprocal,
    Law::Saturating,
];

/// A law, fitted by least squares of relative errors.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Growth {
    pub law: Law,
    pub a: f64,
    pub b: f64,
    /// How far runs lie from the law: the standard deviation of the logarithms of their quotients, so 0.1 is about 10 %.
    pub residue: f64,
    /// How far runs of one size lie from each other. A residue far above it says that the law is only a rough one.
    pub scatter: Option<f64>,
}

impl Growth {
    /// `sizes` has the figures of the runs for each size. The law is constant unless the best other one is better than chance would make it
    /// (F-test, corrected for the number of candidates). `None` for too few sizes, or a figure that is not above 0.
    pub fn fit(sizes: &[(f64, Vec<f64>)]) -> Option<Growth> {
        let runs = sizes
            .iter()
            .flat_map(|(x, figures)| figures.iter().map(move |y| (*x, *y)));
        let runs: Vec<(f64, f64)> = runs.collect();
        let measured = sizes.iter().filter(|(_, figures)| !figures.is_empty());
        if measured.count() < SIZES_MIN {
            return None;
        }
        let scatter = pooled_scatter(sizes.iter().map(|(_, figures)| &figures[..]));
        let scatter = scatter.map(|(scatter, _)| scatter);
        let constant = Law::Constant.fit(&runs, scatter)?;
        let fitted = CANDIDATES.iter().filter_map(|law| law.fit(&runs, scatter));
        let best = fitted.min_by(|a, b| a.residue.total_cmp(&b.residue))?;
        let degrees = runs.len() as f64 - 2.0;
        let explained = constant.residue.powi(2) * (degrees + 1.0) - best.residue.powi(2) * degrees;
        let t = explained.max(0.0).sqrt() / best.residue.max(1e-12);
        let level = (1.0 - CONFIDENCE) / CANDIDATES.len() as f64;
        Some(match student_two_sided_p(t, degrees) < level {
            true => best,
            false => constant,
        })
    }

    /// What the law says for a size.
    pub fn at(&self, x: f64) -> f64 {
        let line = self.a + self.b * self.law.across(x);
        match self.law {
            Law::Constant | Law::Linear | Law::Shared | Law::Logarithmic => line,
            Law::Power => self.a * x.powf(self.b),
            Law::Reciprocal => 1.0 / line,
            Law::Saturating => x / (self.a + self.b * x),
        }
    }
}

impl Law {
    /// A size on the axis over which the law is a line.
    fn across(self, x: f64) -> f64 {
        match self {
            Law::Constant => 0.0,
            Law::Linear | Law::Reciprocal => x,
            Law::Shared | Law::Saturating => 1.0 / x,
            Law::Logarithmic => x.log2(),
            Law::Power => x.ln(),
        }
    }

    /// A figure on the other axis, and the weight that makes its error a relative one.
    fn up(self, y: f64) -> (f64, f64) {
        match self {
            Law::Linear | Law::Shared | Law::Logarithmic => (y, y.powi(-2)),
            Law::Constant | Law::Power => (y.ln(), 1.0),
            Law::Reciprocal | Law::Saturating => (1.0 / y, y.powi(2)),
        }
    }

    /// `None` if the law is not defined for one of the sizes, predicts nothing above 0 for it, or becomes infinite at some size.
    fn fit(self, runs: &[(f64, f64)], scatter: Option<f64>) -> Option<Growth> {
        let mean = |of: &dyn Fn(f64, f64) -> f64| {
            let (mut sum, mut weights) = (0.0, 0.0);
            for (x, y) in runs {
                let (up, weight) = self.up(*y);
                sum += weight * of(self.across(*x), up);
                weights += weight;
            }
            sum / weights
        };
        let (x0, y0) = (mean(&|x, _| x), mean(&|_, y| y));
        let slope = mean(&|x, y| (x - x0) * (y - y0)) / mean(&|x, _| (x - x0).powi(2));
        let start = y0 - slope * x0;
        let (a, b, parameters) = match self {
            Law::Constant => (y0.exp(), 0.0, 1.0),
            Law::Power => (start.exp(), slope, 2.0),
            Law::Saturating => (slope, start, 2.0),
            Law::Linear | Law::Shared | Law::Logarithmic | Law::Reciprocal => (start, slope, 2.0),
        };
        if matches!(self, Law::Reciprocal | Law::Saturating) && a * b < 0.0 {
            return None;
        }
        let mut growth = Growth {
            law: self,
            a,
            b,
            residue: 0.0,
            scatter,
        };
        let squares = runs.iter().map(|(x, y)| (y / growth.at(*x)).ln().powi(2));
        growth.residue = (squares.sum::<f64>() / (runs.len() as f64 - parameters)).sqrt();
        growth.residue.is_finite().then_some(growth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three runs of each size, 2 % apart.
    fn measured(sizes: &[f64], law: impl Fn(f64) -> f64) -> Vec<(f64, Vec<f64>)> {
        let runs = |x: f64| [0.98, 1.0, 1.02].map(|noise| law(x) * noise).to_vec();
        sizes.iter().map(|x| (*x, runs(*x))).collect()
    }

    #[test]
    fn each_law_is_found_with_its_parameters() {
        for law in CANDIDATES {
            let truth = Growth {
                law,
                a: 3.0,
                b: 0.5,
                residue: 0.0,
                scatter: None,
            };
            let sizes = measured(&[0.1, 1.0, 10.0, 100.0, 1_000.0], |x| truth.at(x));
            let found = Growth::fit(&sizes).expect("enough sizes");
            assert_eq!(found.law, law);
            assert!((found.a / 3.0 - 1.0).abs() < 0.01, "{found:?}");
            assert!((found.b / 0.5 - 1.0).abs() < 0.01, "{found:?}");
            assert!(found.residue < 0.02, "{found:?}");
        }
    }

    #[test]
    fn noise_is_no_growth_and_a_bump_leaves_a_residue() {
        let flat = Growth::fit(&measured(&[3.0, 5.0, 7.0, 9.0], |x| 100.0 + x / 10.0));
        assert_eq!(flat.map(|flat| flat.law), Some(Law::Constant));
        let bump = measured(&[1.0, 2.0, 3.0, 4.0], |x| if x == 2.0 { 9.0 } else { x });
        let bump = Growth::fit(&bump).expect("enough sizes");
        assert!(bump.residue > 10.0 * bump.scatter.expect("repeated"));
        assert_eq!(Growth::fit(&measured(&[1.0, 2.0], |x| x)), None);
        assert_eq!(Growth::fit(&measured(&[1.0, 2.0, 3.0], |x| x - 1.0)), None);
    }

    #[test]
    fn steep_growth_is_not_explained_by_a_law_with_a_pole() {
        let sizes = measured(&[3.0, 5.0, 7.0, 9.0], |x| 7.0 * x / (17.0 - x));
        let found = Growth::fit(&sizes).expect("enough sizes");
        assert!(found.at(20.0) > found.at(9.0), "{found:?}");
    }

    #[test]
    fn a_size_of_zero_leaves_the_laws_that_allow_it() {
        let found = Growth::fit(&measured(&[0.0, 2.0, 80.0, 560.0], |x| 1.0 + x));
        assert_eq!(found.map(|found| found.law), Some(Law::Linear));
    }
}
