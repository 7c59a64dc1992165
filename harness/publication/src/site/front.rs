//! The front page: how fast, how fair and how sure, on one screen.

use maud::{Markup, html};
use synod_analysis::collection::Collection;
use synod_analysis::figure::Figure;
use synod_analysis::report::format;
use synod_analysis::report::page::figures;
use synod_analysis::report::plots::figures as bars;
use synod_analysis::report::view::{View, load_label, replicas_label};
use synod_process::failure::usage;
use synod_records::calibration::Calibration;
use synod_statistics::Family;

use super::exhibit::source;
use super::{Site, prose};
use crate::agreement::Agreement;
use crate::published::Published;

pub fn page(site: &Site<'_>) -> anyhow::Result<Markup> {
    let front = &site.contents.front;
    let named = [&front.headline, &front.again, &front.calibration].map(|name| site.result(name));
    let [
        Published::Runs(headline),
        Published::Runs(again),
        Published::Calibration(calibration),
    ] = named
    else {
        return Err(usage(
            "[front]: `headline` and `again` are comparisons, and `calibration` is a calibration",
        ));
    };
    let mut sure = how_sure(site, calibration, headline);
    sure.push(Agreement::of(headline, again).sentence());
    Ok(html! {
        header {
            h1 { "How fast can durable replication be?" }
            p { (prose(&front.introduction)) }
        }
        div.answers {
            section {
                h2 { "How fast" }
                (how_fast(&View::new(headline))?)
                (source(&front.headline, named[0]))
            }
            div {
                section {
                    h2 { "How fair" }
                    ul { @for sentence in &front.fairness { li { (prose(sentence)) } } }
                }
                section {
                    h2 { "How sure" }
                    ul { @for sentence in &sure { li { (sentence) } } }
                }
            }
        }
    })
}

/// The first row is Synod as its users get it.
fn how_fast(view: &View<'_>) -> anyhow::Result<Markup> {
    let mut plots = bars::plots(view, &[Figure::Throughput]);
    let (Some(first), Some(mut plot)) = (view.entries.first(), plots.pop()) else {
        return Err(usage("[front]: `headline` compares nothing"));
    };
    let cell = &first.loaded.cell;
    plot.title = format!(
        "{}, {}, {} B, {}, {}",
        replicas_label(cell.replicas),
        cell.promise(),
        cell.payload_bytes,
        load_label(&cell.load),
        first.loaded.surroundings()
    );
    let tiles = [Figure::Throughput, Figure::P99, Figure::ReplicaCpu];
    let tiles = tiles.map(|figure| Some((figure, figure.of_summary(&cell.summary)?)));
    let unattributed = Figure::UnattributedCpu.of_summary(&cell.summary);
    Ok(html! {
        dl.tiles {
            @for (figure, spread) in tiles.iter().flatten() {
                div {
                    dt { (first.series.name) ": " (figure.label()) }
                    dd {
                        (format::figure(*figure, spread.median))
                        small {
                            (format::interval(*figure, spread))
                            @if let (Figure::ReplicaCpu, Some(more)) = (figure, unattributed) {
                                ", and " (format::micros(more.median)) " unattributed"
                            }
                        }
                    }
                }
            }
        }
        (figures::figure(&plot, bars::NOTE, true)?)
    })
}

fn how_sure(site: &Site<'_>, calibration: &Calibration, headline: &Collection) -> Vec<String> {
    // The front page names one commit, so it does not count what is kept from others.
    let listed = site.contents.results.iter().zip(&site.results);
    let edition = listed.filter(|(listed, _)| listed.kept_from.is_none());
    let runs: Vec<_> = edition.flat_map(|(_, result)| result.runs()).collect();
    let results = || runs.iter().map(|run| &run.result);
    let checks = || results().filter_map(|run| run.verification.as_ref());
    let replayed: u64 = checks().map(|check| check.commands_executed).sum();
    let vouched: u64 = checks().map(|check| check.commands_vouched).sum();
    let wrong: u64 = results()
        .map(|run| run.lost + run.duplicated + run.disordered)
        .sum();
    let errors = calibration
        .answers
        .iter()
        .map(|answer| answer.error().abs());
    let mut sentences = vec![
        format!(
            "Each of the {} runs was checked afterwards: {} commands were replayed or read back, and a snapshot vouched for {} more. \
             The checks found {wrong} that were lost, repeated or reordered; servers of other projects are only checked for losses, \
             and reads outside the log only where a history was recorded.",
            runs.len(),
            format::count(replayed as f64),
            format::count(vouched as f64)
        ),
        format!(
            "Against servers whose behaviour is known, the load found {} figures to within {:.1} %.",
            calibration.answers.len(),
            errors.fold(0.0, f64::max) * 100.0
        ),
    ];
    let repeats = headline
        .cells
        .iter()
        .map(|loaded| loaded.runs.len() as u32)
        .min();
    let mut scatters = calibration.scatter.iter();
    let throughput = scatters.find(|it| it.figure == Figure::Throughput.key());
    if let Some((repeats, throughput)) = repeats.zip(throughput) {
        sentences.push(format!(
            "Equal runs scatter by {:.0} % on this machine, so {repeats} of each show no difference below {:.0} %.",
            throughput.scatter * 100.0,
            Family::of(1).smallest_change(repeats, throughput.scatter) * 100.0
        ));
    }
    let ratios = || headline.cells.iter().filter_map(|loaded| loaded.cell.ratio);
    let decided = || {
        ratios()
            .map(|it| it.throughput)
            .filter(|it| it.is_decided())
    };
    let ahead = decided().filter(|ratio| ratio.ratio > 1.0).count();
    let (behind, all) = (decided().count() - ahead, ratios().count());
    sentences.push(match ahead + behind {
        0 => "Over the same transport, these runs can't tell Synod from any of the libraries.".into(),
        _ => format!(
            "Over the same transport Synod is certainly ahead of {ahead} of the {all} libraries, and certainly behind {behind}."
        ),
    });
    sentences
}
