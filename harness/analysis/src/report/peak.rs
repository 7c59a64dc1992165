//! What a search for the highest rate found, above the loads that it consisted of.

use std::path::Path;

use maud::{Markup, html};
use synod_records::peak::Peak;

use crate::figure::Figure;
use crate::report::format;

/// `None` if the folder is of no search.
pub fn section(folder: &Path) -> anyhow::Result<Option<Markup>> {
    let Some(peak) = Peak::read(folder)? else {
        return Ok(None);
    };
    let rate = |rate: u64| format::figure(Figure::Throughput, rate as f64);
    let found = match (peak.rate_per_s, peak.not_held_per_s) {
        (Some(held), Some(above)) => format!("{} held, {} did not.", rate(held), rate(above)),
        (Some(held), None) => format!("{} held. Nothing above was judged.", rate(held)),
        (None, Some(_)) => "No rate held.".to_owned(),
        (None, None) => "No rate was judged.".to_owned(),
    };
    Ok(Some(html! {
        p {
            b { (found) } " Judged by this rule: " (peak.rule) "."
            @if let Some(reason) = &peak.incomplete { " " b { "Incomplete: " (reason) "." } }
        }
        details {
            summary { "All loads in their order" }
            div.scroll {
                table {
                    thead {
                        tr {
                            @for name in ["Load", "Offered", "Answered", "p99", "In time", "Verdict"] {
                                th scope="col" { (name) }
                            }
                        }
                    }
                    tbody {
                        @for step in &peak.steps {
                            tr {
                                th scope="row" { (step.name) }
                                td { (step.rate_per_s.map_or_else(String::new, rate)) }
                                td { (format::figure(Figure::Throughput, step.throughput_per_s)) }
                                td { (format::micros(step.p99_us)) }
                                td {
                                    @if let Some(share) = step.in_time { (format!("{:.2} %", share * 100.0)) }
                                }
                                td {
                                    (step.verdict())
                                    @if let Some(note) = &step.note { "; " (note) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }))
}
