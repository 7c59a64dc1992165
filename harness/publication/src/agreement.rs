//! Whether a comparison that was measured twice gave the same figures both times.

use synod_analysis::collection::Collection;
use synod_analysis::figure::Figure;
use synod_analysis::report::format;
use synod_analysis::report::plot::Table;
use synod_analysis::report::view::View;
use synod_statistics::Spread;

/// The throughput of each system that both results have.
pub struct Agreement {
    pub pairs: Vec<(String, Spread, Spread)>,
    pub minutes_apart: u64,
    /// What a hypervisor took in the median run of each result.
    pub stolen_cores: [f64; 2],
}

impl Agreement {
    pub fn of(first: &Collection, second: &Collection) -> Agreement {
        let later = View::new(second);
        let pairs = View::new(first).entries.into_iter().filter_map(|entry| {
            let cell = &entry.loaded.cell;
            let mut others = later.entries.iter();
            let other = others.find(|it| {
                it.series.name == entry.series.name && it.loaded.cell.load == cell.load
            })?;
            let again = other.loaded.cell.summary.throughput_per_s;
            Some((entry.series.name, cell.summary.throughput_per_s, again))
        });
        let ended = [first, second].map(|it| it.comparison.unix_time_s);
        Agreement {
            pairs: pairs.collect(),
            minutes_apart: ended[0].abs_diff(ended[1]) / 60,
            stolen_cores: [first, second].map(stolen_cores),
        }
    }

    pub fn table(&self) -> Table {
        let later = format!("{} minutes later", self.minutes_apart);
        let mut table = Table::new(&[
            "System",
            "Commands/s",
            &later,
            "Each median within the other's interval",
            "The first row ÷ it, then and later",
        ]);
        for ((name, first, second), [then, later]) in self.pairs.iter().zip(self.ratios()) {
            let shown = |spread| format::with_interval(Figure::Throughput, spread);
            let verdict = if agree(first, second) { "yes" } else { "no" };
            table.row(vec![
                name.clone(),
                shown(first),
                shown(second),
                verdict.into(),
                format!("{then:.2}× and {later:.2}×"),
            ]);
        }
        table
    }

    pub fn sentence(&self) -> String {
        let agreeing = self.pairs.iter().filter(|(_, a, b)| agree(a, b)).count();
        let moved = self
            .pairs
            .iter()
            .map(|(_, a, b)| (b.median / a.median - 1.0).abs());
        let ratios_moved = self
            .ratios()
            .map(|[then, later]| (later / then - 1.0).abs());
        let [stolen_then, stolen_later] = self.stolen_cores;
        format!(
            "Measured again {} minutes later, medians moved by up to {:.0} % and their ratios by up to {:.0} %; for {agreeing} of {} systems \
             each median lay within the other's interval. A hypervisor took {stolen_then:.2} cores at first, and {stolen_later:.2} later.",
            self.minutes_apart,
            moved.fold(0.0, f64::max) * 100.0,
            ratios_moved.fold(0.0, f64::max) * 100.0,
            self.pairs.len()
        )
    }

    /// The median of the first system divided by that of each, in both results. A machine that slows all alike leaves these as they are.
    fn ratios(&self) -> impl Iterator<Item = [f64; 2]> {
        self.pairs.iter().map(|(_, then, later)| {
            let (_, first_then, first_later) = &self.pairs[0];
            [
                first_then.median / then.median,
                first_later.median / later.median,
            ]
        })
    }
}

fn stolen_cores(collection: &Collection) -> f64 {
    let runs = collection.cells.iter().flat_map(|loaded| &loaded.runs);
    let stolen = runs.filter_map(|run| Some(run.result.machine_use?.stolen_cores));
    Spread::of(&stolen.collect::<Vec<_>>()).map_or(0.0, |spread| spread.median)
}

fn agree(first: &Spread, second: &Spread) -> bool {
    let holds = |spread: &Spread, value: f64| (spread.low..=spread.high).contains(&value);
    holds(first, second.median) && holds(second, first.median)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_slows_all_alike_moves_no_ratio() {
        let of = |run: f64| Spread::of(&[run]).unwrap();
        let sentence = |second_later: f64| {
            let agreement = Agreement {
                pairs: vec![
                    ("a".into(), of(100.0), of(50.0)),
                    ("b".into(), of(200.0), of(second_later)),
                ],
                minutes_apart: 1,
                stolen_cores: [0.0, 0.5],
            };
            agreement.sentence()
        };
        assert!(sentence(100.0).contains("up to 50 % and their ratios by up to 0 %"));
        assert!(sentence(200.0).contains("up to 50 % and their ratios by up to 50 %"));
    }

    #[test]
    fn a_wide_interval_on_one_side_is_not_enough() {
        let of = |runs: [f64; 3]| Spread::of(&runs).unwrap();
        assert!(agree(&of([90.0, 100.0, 110.0]), &of([95.0, 108.0, 120.0])));
        assert!(!agree(
            &of([50.0, 100.0, 150.0]),
            &of([118.0, 120.0, 122.0])
        ));
    }
}
