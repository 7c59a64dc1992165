//! `synod report`: one HTML file that opens offline, with the same plots as SVG files and as columns, and the figures as CSV. Of a
//! folder with several results, there is also a page that leads to each.

pub mod arguments;
mod bands;
mod bars;
mod csv;
mod data;
pub mod dimension;
pub mod format;
mod index;
mod legend;
pub mod names;
pub mod page;
mod peak;
mod picture;
pub mod plot;
pub mod plots;
mod profile;
mod scale;
pub mod summary;
mod theme;
mod tiles;
pub mod view;

use std::path::{Path, PathBuf};

use synod_process::failure::usage;
use synod_process::log::note;
use synod_process::output::{say, write_whole};
use synod_process::progress::counted;
use synod_records::names as file_names;

use crate::collection::Collection;
use crate::report::arguments::ReportArguments;
use index::Index;
use picture::Layout;
use view::View;

pub fn run(arguments: &ReportArguments) -> anyhow::Result<()> {
    if arguments.out.is_none()
        && index::is_of_many(&arguments.directory)
        && !write_index(&arguments.directory)?
    {
        return Ok(());
    }
    let collection = Collection::read(&arguments.directory)?;
    for note in &collection.notes {
        note!("note: {note}");
    }
    let html = match &arguments.out {
        Some(file) => file.clone(),
        None => arguments.directory.join(file_names::REPORT),
    };
    if html.is_dir() {
        return Err(usage(format!(
            "--out {}: is a folder; name a file",
            html.display()
        )));
    }
    let plots = write(&collection, &html)?;
    say!(
        "{} ({plots} plots, also in {})",
        html.display(),
        beside(&html, file_names::PLOTS).display()
    )
}

/// Returns whether there is more to report: runs that one page can have together, or nothing at all, which is a mistake.
fn write_index(directory: &Path) -> anyhow::Result<bool> {
    let index = Index::read(directory)?;
    let (count, has_runs) = (index.len(), index.has_runs);
    if count == 0 {
        return Ok(true);
    }
    let path = directory.join(file_names::INDEX);
    index::expect_replaceable(&path)?;
    for (path, content) in index.into_files(directory) {
        write_whole(&path, &content)?;
    }
    say!("{} ({})", path.display(), counted(count as u64, "result"))?;
    Ok(has_runs)
}

/// The report of a folder, inside it.
pub fn write_beside(directory: &Path) -> anyhow::Result<()> {
    let collection = Collection::read(directory)?;
    write(&collection, &directory.join(file_names::REPORT))?;
    Ok(())
}

/// Returns how many plots there are.
fn write(collection: &Collection, html: &Path) -> anyhow::Result<usize> {
    let files = files(collection, html)?;
    for (path, content) in &files {
        write_whole(path, content)?;
    }
    let is_plot = |(path, _): &&(PathBuf, String)| path.extension().is_some_and(|it| it == "svg");
    Ok(files.iter().filter(is_plot).count())
}

/// Everything is made before anything is written.
fn files(collection: &Collection, html: &Path) -> anyhow::Result<Vec<(PathBuf, String)>> {
    let view = View::new(collection);
    let sections = plots::sections(&view);
    let mut files = vec![
        (html.to_owned(), page::page(&view, &sections)?),
        (beside(html, file_names::SUMMARY), csv::summary(&view)?),
    ];
    for plot in sections.iter().flat_map(|section| &section.plots) {
        let path = |extension| {
            let name = format!("{}.{extension}", plot.name);
            beside(html, file_names::PLOTS).join(name)
        };
        files.push((path("svg"), plot.svg(Layout::Wide, true)?));
        files.push((path("dat"), data::columns(&plot.drawing)));
    }
    Ok(files)
}

fn beside(html: &Path, name: &str) -> PathBuf {
    html.parent().unwrap_or(Path::new("")).join(name)
}
