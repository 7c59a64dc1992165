//! What `synod profile` left in a run's folder: the table of CPU per command, and the flame graphs.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use maud::{Markup, html};
use synod_process::failure::usage;
use synod_records::profile::{ProcessProfile, Profile, Stage};
use synod_records::{file, names};

use crate::report::format::thousands;

/// `None` if the run was not profiled.
pub fn section(folder: &Path) -> anyhow::Result<Option<Markup>> {
    let Some(profile) = Profile::read(folder)? else {
        return Ok(None);
    };
    Ok(Some(html! {
        p {
            "CPU in µs per command by stage of the command path, over " (thousands(profile.commands)) " commands in "
            (format!("{:.1}", profile.recorded_s))
            " s. Each stage has the share of the measured CPU time that it has of the samples. If the kernel was not \
             sampled, that is a share of the sampled time."
        }
        (table(&profile))
        @if !profile.limits.is_empty() {
            ul { @for limit in &profile.limits { li { (limit) } } }
        }
        @for process in &profile.processes { (picture(folder, process)?) }
    }))
}

fn table(profile: &Profile) -> Markup {
    let row = |name: &str, cell: &dyn Fn(&ProcessProfile) -> String| {
        html! {
            tr {
                th scope="row" { (name) }
                @for process in &profile.processes { td { (cell(process)) } }
            }
        }
    };
    let stages = Stage::ALL.into_iter().filter(|stage| {
        let mut processes = profile.processes.iter();
        processes.any(|process| process.of(*stage).is_some())
    });
    html! {
        div.scroll {
            table {
                thead {
                    tr {
                        th scope="col" { "Stage" }
                        @for process in &profile.processes { th scope="col" { (process.role) ", µs" } }
                    }
                }
                tbody {
                    @for stage in stages {
                        (row(stage.name(), &|process| {
                            process.of(stage).map_or(String::new(), |share| {
                                format!("{:.3} ({:.1} %)", share.cpu_us_per_command, share.percent)
                            })
                        }))
                    }
                    (row("measured CPU", &|process| format!("{:.3}", process.cpu_us_per_command)))
                    (row("of that, copies", &|process| process.copies()))
                    (row("samples above measured", &|process| format!("{:+.1} %", process.residual_percent)))
                    (row("wait for a CPU", &|process| format!("{:.3}", process.wait_us_per_command)))
                }
            }
        }
    }
}

/// As an image, so that the page has no scripts; the file beside it can be searched and zoomed.
fn picture(folder: &Path, process: &ProcessProfile) -> anyhow::Result<Markup> {
    // It becomes part of a path.
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let role = &process.role;
    if role.is_empty() || !role.chars().all(plain) {
        return Err(usage(format!(
            "{}: role `{}`: lower-case letters, digits and `-` only; is the file ours?",
            folder.join(names::PROFILE).display(),
            role.escape_debug()
        )));
    }
    let name = names::flame_graph(role);
    let Some(svg) = file::read(&folder.join(&name))? else {
        return Ok(Markup::default());
    };
    Ok(html! {
        figure.flame {
            h3 { "CPU of the " (role) }
            div.scroll.wide {
                img alt={ "flame graph of the " (role) }
                    src={ "data:image/svg+xml;base64," (STANDARD.encode(svg)) };
            }
            figcaption {
                "Width is CPU time; a box stands on its caller. " code { (name) }
                " in the run's folder can be searched and zoomed."
            }
        }
    })
}
