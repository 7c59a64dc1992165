//! Whether a comparison that was measured twice gave the same figures both times.

use synod_analysis::collection::Collection;
use synod_analysis::figure::Figure;
use synod_analysis::report::format;
use synod_analysis::report::names::capitalised;
use synod_analysis::report::plot::Table;
use synod_analysis::report::view::View;
use synod_statistics::Spread;

/// The throughput of each system that both results have.
pub struct Agreement {
    pub pairs: Vec<(String, Spread, Spread)>,
    /// When or where the second one was measured: "122 minutes later", "on another machine (…)".
    pub occasion: String,
    /// What a hypervisor took in the median run of each result.
    pub stolen_cores: [f64; 2],
    /// Of each system in the second result: its throughput in the runs that lost most to a hypervisor, divided by that in the others.
    pub disturbed_shares: Vec<f64>,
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
        let measured = [first, second].map(usual_time_s);
        let [cpu, other_cpu] = [first, second].map(|it| &it.comparison.machine.cpu);
        let occasion = match cpu == other_cpu {
            true => format!("{} minutes later", measured[0].abs_diff(measured[1]) / 60),
            false => format!("on another machine ({other_cpu})"),
        };
        Agreement {
            pairs: pairs.collect(),
            occasion,
            stolen_cores: [first, second].map(stolen_cores),
            disturbed_shares: second
                .cells
                .iter()
                .filter_map(|loaded| {
                    let results = loaded.runs.iter().map(|run| &run.result);
                    let runs = results
                        .filter_map(|it| Some((it.machine_use?.stolen_cores, it.throughput_per_s)));
                    disturbed_share(runs.collect())
                })
                .collect(),
        }
    }

    pub fn table(&self) -> Table {
        let mut table = Table::new(&[
            "System",
            "Commands/s",
            &capitalised(&self.occasion),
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
        let effect = Spread::of(&self.disturbed_shares).map_or(String::new(), |shares| {
            let percent = shares.median * 100.0;
            format!(" The half of the later runs from which it took most had {percent:.0} % of the throughput of the other half.")
        });
        format!(
            "Measured again {}, medians moved by up to {:.0} % and their ratios by up to {:.0} %; for {agreeing} of {} systems \
             each median lay within the other's interval. A hypervisor took {stolen_then:.2} cores at first, and {stolen_later:.2} later.{effect}",
            self.occasion,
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

/// When the median run was made. A comparison may end much later, if one run was measured again.
fn usual_time_s(collection: &Collection) -> u64 {
    let runs = collection.cells.iter().flat_map(|loaded| &loaded.runs);
    let mut times: Vec<u64> = runs.map(|run| run.result.unix_time_s).collect();
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

fn stolen_cores(collection: &Collection) -> f64 {
    let runs = collection.cells.iter().flat_map(|loaded| &loaded.runs);
    let stolen = runs.filter_map(|run| Some(run.result.machine_use?.stolen_cores));
    Spread::of(&stolen.collect::<Vec<_>>()).map_or(0.0, |spread| spread.median)
}

/// Each run has the cores that were taken from it, and its throughput. `None` if all lost the same.
fn disturbed_share(mut runs: Vec<(f64, f64)>) -> Option<f64> {
    runs.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (stolen, throughputs): (Vec<f64>, Vec<f64>) = runs.into_iter().unzip();
    let (calm, disturbed) = throughputs.split_at(throughputs.len() / 2);
    let share = Spread::of(disturbed)?.median / Spread::of(calm)?.median;
    (stolen.first() < stolen.last()).then_some(share)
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
                occasion: String::new(),
                stolen_cores: [0.0, 0.5],
                disturbed_shares: Vec::new(),
            };
            agreement.sentence()
        };
        assert!(sentence(100.0).contains("up to 50 % and their ratios by up to 0 %"));
        assert!(sentence(200.0).contains("up to 50 % and their ratios by up to 50 %"));
    }

    #[test]
    fn runs_are_divided_by_what_was_taken_and_not_by_their_speed() {
        let share = |stolen: [f64; 2]| disturbed_share(vec![(stolen[0], 50.0), (stolen[1], 100.0)]);
        assert_eq!(share([0.5, 0.1]), Some(0.5));
        assert_eq!(share([0.1, 0.5]), Some(2.0));
        assert_eq!(share([0.0, 0.0]), None);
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
