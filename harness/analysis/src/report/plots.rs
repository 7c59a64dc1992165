//! All plots that the data of a report allows.

mod cdf;
pub mod figures;
pub mod growth;
pub mod hockey_stick;
pub mod minutes;
mod overlay;
mod steps;
mod timeline;

use crate::report::dimension::Dimension;
use crate::report::plot::Section;
use crate::report::view::View;

/// More plots than this make a page that nobody reads.
const PLOTS_MAX: usize = 240;

pub fn sections(view: &View<'_>) -> Vec<Section> {
    let dimensions = Dimension::ALL.into_iter();
    let grown = dimensions.flat_map(|dimension| growth::plots(view, dimension, &growth::FIGURES));
    let mut sections: Vec<Section> = [
        (
            "Latency against throughput",
            hockey_stick::NOTE,
            hockey_stick::plots(view),
        ),
        ("Growth", growth::NOTE, grown.collect()),
        (
            "Side by side",
            figures::NOTE,
            figures::plots(view, &figures::FIGURES),
        ),
        ("Latency distribution", cdf::NOTE, cdf::plots(view)),
        ("Under faults", overlay::NOTE, overlay::plots(view)),
        ("Over time", timeline::NOTE, timeline::plots(view)),
        ("Minute by minute", minutes::NOTE, minutes::plots(view)),
    ]
    .into_iter()
    .filter(|(_, _, plots)| !plots.is_empty())
    .map(|(heading, note, plots)| Section {
        heading,
        note,
        plots,
        left_out: 0,
    })
    .collect();
    make_names_unique(&mut sections);
    let mut left = PLOTS_MAX;
    for section in &mut sections {
        section.left_out = section.plots.len().saturating_sub(left);
        section.plots.truncate(left);
        left -= section.plots.len();
    }
    sections
}

fn make_names_unique(sections: &mut [Section]) {
    let mut taken: Vec<String> = Vec::new();
    let plots = sections.iter_mut().flat_map(|section| &mut section.plots);
    for plot in plots {
        let base = plot.name.clone();
        let mut number = 2;
        while taken.contains(&plot.name) {
            plot.name = format!("{base}-{number}");
            number += 1;
        }
        taken.push(plot.name.clone());
    }
}
