//! Plots and their tables as parts of the page.

use maud::{Markup, PreEscaped, html};

use crate::report::names::capitalised;
use crate::report::page::section;
use crate::report::picture::Layout;
use crate::report::plot::{Plot, Section, Table, stem};
use crate::report::theme;

/// A section with more plots than this is shown on demand: it holds details, not the answer.
const OPEN_MAX: usize = 16;

/// The few plots of one run stand beside each other, many under headings of their own.
pub fn plots(sections: &[Section], together: bool) -> anyhow::Result<Markup> {
    let mut groups = Vec::new();
    for group in sections {
        let figures: anyhow::Result<Vec<Markup>> = group
            .plots
            .iter()
            .map(|plot| figure(plot, group.note, together))
            .collect();
        groups.push((group, figures?));
    }
    let all = groups.iter().flat_map(|(_, figures)| figures);
    Ok(match together {
        true if all.clone().next().is_none() => Markup::default(),
        true => section("Plots", "plots", &side_by_side(all)),
        false => html! {
            @for (group, figures) in &groups {
                (section(group.heading, &stem(group.heading), &content(group, figures)))
            }
        },
    })
}

fn content(group: &Section, figures: &[Markup]) -> Markup {
    html! {
        p.note {
            (group.note)
            @if group.left_out > 0 {
                " " b { (group.left_out) " more are left out: report fewer runs at once." }
            }
        }
        @if figures.len() > OPEN_MAX {
            details {
                summary { "Show all " (figures.len()) " plots" }
                (side_by_side(figures))
            }
        } @else {
            (side_by_side(figures))
        }
    }
}

fn side_by_side<'a>(figures: impl IntoIterator<Item = &'a Markup>) -> Markup {
    html! {
        div.plots {
            @for figure in figures { (figure) }
        }
    }
}

/// A plot for wide and for narrow screens, with its figures as a table. `note` holds for all plots of its kind.
pub fn figure(plot: &Plot, note: &str, with_note: bool) -> anyhow::Result<Markup> {
    let description = format!("{note} {}", plot.caption);
    let description = description.trim_end();
    Ok(html! {
        figure {
            h3 { (capitalised(&plot.title)) }
            (drawing(plot, Layout::Wide, description)?)
            (drawing(plot, Layout::Narrow, description)?)
            figcaption { (if with_note { description } else { plot.caption.as_str() }) }
            details {
                summary { "Figures" }
                (table(&plot.table))
            }
        }
    })
}

/// One of the two drawings; the style sheet shows the one that fits the screen.
fn drawing(plot: &Plot, layout: Layout, description: &str) -> anyhow::Result<Markup> {
    let class = match layout {
        Layout::Wide => "wide",
        Layout::Narrow => "narrow",
    };
    let svg = theme::follow_style_sheet(&plot.svg(layout, false)?);
    // The drawing's own start tag gives way to one with a role and a name; its size comes from the style sheet.
    let (start, rest) = svg.split_once('>').unwrap_or(("<svg", "</svg>"));
    let view_box = start
        .split("viewBox=\"")
        .nth(1)
        .and_then(|text| text.split('"').next());
    let inner = rest.trim().trim_end_matches("</svg>");
    let (title_id, description_id) = (
        format!("{}-{class}-t", plot.name),
        format!("{}-{class}-d", plot.name),
    );
    Ok(html! {
        svg class=(class) viewBox=(view_box.unwrap_or("0 0 600 300")) role="img"
            aria-labelledby={ (title_id) " " (description_id) } xmlns="http://www.w3.org/2000/svg" {
            title id=(title_id) { (capitalised(&plot.title)) }
            desc id=(description_id) { (description) }
            (PreEscaped(inner))
        }
    })
}

pub fn table(table: &Table) -> Markup {
    html! {
        div.scroll {
            table {
                thead {
                    tr {
                        @for cell in &table.header {
                            th scope="col" { (capitalised(cell)) }
                        }
                    }
                }
                tbody {
                    @for row in &table.rows {
                        tr {
                            @for cell in row { td { (cell) } }
                        }
                    }
                }
            }
        }
    }
}
