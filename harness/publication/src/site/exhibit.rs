//! A section of a page: plots with their intervals, the table, what was not equal, the commands and the data.

use maud::{Markup, html};
use synod_analysis::collection::Collection;
use synod_analysis::report::page::{figures, notes};
use synod_analysis::report::plot::{Plot, stem};
use synod_analysis::report::plots::{figures as bars, growth, hockey_stick, minutes};
use synod_analysis::report::summary;
use synod_analysis::report::view::View;
use synod_process::failure::usage;
use synod_records::names;

use super::{DATA, Site, prose};
use crate::agreement::Agreement;
use crate::contents::{Exhibit, Form};
use crate::published::{Published, together};

pub fn section(site: &Site<'_>, exhibit: &Exhibit) -> anyhow::Result<Markup> {
    let wanted = exhibit.figures();
    let drawn = |note: &str, draw: &dyn Fn(&View<'_>) -> Vec<Plot>| {
        let collection = together(site.folder, &exhibit.results)?;
        let view = View::new(&collection);
        plots(exhibit, &view, draw(&view), note)
    };
    let shown = match exhibit.form {
        Form::Bars => drawn(bars::NOTE, &|view| bars::plots(view, &wanted))?,
        Form::Saturation => drawn(hockey_stick::NOTE, &hockey_stick::plots)?,
        Form::Growth(along) => drawn(growth::NOTE, &|view| growth::plots(view, along, &wanted))?,
        Form::Minutes => drawn(minutes::NOTE, &minutes::plots)?,
        Form::Agreement => agreement(site, exhibit)?,
        Form::Printed => html! {
            @for name in &exhibit.results { pre.printed { (site.result(name).printed()) } }
        },
    };
    Ok(html! {
        section id=(stem(&exhibit.title)) {
            h2 { (exhibit.title) }
            p.lead { (prose(&exhibit.text)) }
            @for name in &exhibit.results { (age(site, name)) }
            (shown)
            @for name in &exhibit.results { (source(name, site.result(name))) }
        }
    })
}

/// The foot of each page names the commit and the machine of this edition, which a kept result does not share.
fn age(site: &Site<'_>, name: &str) -> Markup {
    html! {
        @if let Some(commit) = site.contents.kept_from(name) {
            p.note {
                code { (name) } " is kept from an earlier edition. It was measured at " (commit) " on "
                (site.result(name).machine().summary()) "."
            }
        }
    }
}

fn plots(
    exhibit: &Exhibit,
    view: &View<'_>,
    mut plots: Vec<Plot>,
    note: &str,
) -> anyhow::Result<Markup> {
    if plots.is_empty() {
        let title = &exhibit.title;
        return Err(usage(format!(
            "`{title}`: its results have nothing to draw in this form"
        )));
    }
    // A page may have the same plot of several results.
    for plot in &mut plots {
        plot.name = stem(&format!("{} {}", exhibit.title, plot.name));
    }
    Ok(html! {
        (notes::not_durable(view))
        div.plots {
            @for plot in &plots { (figures::figure(plot, note, false)?) }
        }
        p.note { (note) }
        details {
            summary { "All figures, with ratios and flags" }
            (summary::tables(view))
        }
        (summary::differences(view))
    })
}

fn agreement(site: &Site<'_>, exhibit: &Exhibit) -> anyhow::Result<Markup> {
    let [first, second] = &exhibit.results[..] else {
        return Err(usage(format!(
            "`{}`: two results are needed",
            exhibit.title
        )));
    };
    let read = |name: &String| Collection::read(&site.folder.join(name));
    let agreement = Agreement::of(&read(first)?, &read(second)?);
    Ok(html! {
        p { (agreement.sentence()) }
        (figures::table(&agreement.table()))
    })
}

/// The command of a result, and links to its data.
pub fn source(name: &str, result: &Published) -> Markup {
    let folder = format!("{DATA}/{name}");
    let files: &[&str] = match result {
        Published::Runs(_) if result.runs().len() > 1 => {
            &[names::REPORT, names::SUMMARY, names::COMPARISON]
        }
        Published::Runs(_) => &[names::REPORT, names::RESULT],
        Published::Chaos(_) => &[names::RESULT, names::TIMELINE],
        Published::Calibration(_) => &[names::CALIBRATION],
        Published::Trend(_) => &[names::TREND],
    };
    let runs = result.runs();
    html! {
        div.source {
            code { (result.command_line()) }
            @for file in files { a href={ (folder) "/" (file) } { (file) } }
            @if runs.len() > 1 {
                details {
                    summary { "Each of its " (runs.len()) " runs" }
                    ul {
                        @for run in &runs {
                            li {
                                (run.name())
                                @for file in [names::RESULT, names::LATENCIES, names::TIMELINE] {
                                    " " a href={ (folder) "/" (names::RUNS) "/" (run.name()) "/" (file) } { (file) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
