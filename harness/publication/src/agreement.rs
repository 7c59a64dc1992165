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
        }
    }

    pub fn table(&self) -> Table {
        let later = format!("{} minutes later", self.minutes_apart);
        let mut table = Table::new(&[
            "System",
            "Commands/s",
            &later,
            "Each median within the other's interval",
        ]);
        for (name, first, second) in &self.pairs {
            let shown = |spread| format::with_interval(Figure::Throughput, spread);
            let verdict = if agree(first, second) { "yes" } else { "no" };
            table.row(vec![
                name.clone(),
                shown(first),
                shown(second),
                verdict.into(),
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
        format!(
            "Measured again {} minutes later, medians moved by up to {:.0} %; for {agreeing} of {} systems each lay within the other's interval.",
            self.minutes_apart,
            moved.fold(0.0, f64::max) * 100.0,
            self.pairs.len()
        )
    }
}

fn agree(first: &Spread, second: &Spread) -> bool {
    let holds = |spread: &Spread, value: f64| (spread.low..=spread.high).contains(&value);
    holds(first, second.median) && holds(second, first.median)
}

#[cfg(test)]
mod tests {
    use super::*;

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
