//! `synod publish site`: one folder that opens offline, with a front page, a page for each question, and all data.

mod exhibit;
mod front;

use std::path::Path;

use maud::{Markup, PreEscaped, html};
use synod_analysis::report::names::capitalised;
use synod_analysis::report::page::document;
use synod_analysis::report::write_beside;
use synod_process::output::{say, write_whole};
use synod_process::progress::{Progress, counted};
use synod_records::names;

use crate::arguments::SiteArguments;
use crate::contents::{Contents, Page};
use crate::files;
use crate::published::Published;

const STYLE: &str = include_str!("site/site.css");
/// The folder of the site that has a copy of every result.
const DATA: &str = "data";

/// Everything that pages are made from.
struct Site<'a> {
    contents: Contents,
    folder: &'a Path,
    /// In the order of the contents.
    results: Vec<Published>,
}

pub fn run(arguments: &SiteArguments) -> anyhow::Result<()> {
    let (site, out) = (Site::read(&arguments.folder)?, &arguments.out);
    let progress = Progress::within("copying the data:".into());
    for (listed, result) in site.contents.results.iter().zip(&site.results) {
        progress.step(&listed.name);
        let copy = out.join(DATA).join(&listed.name);
        files::copy(&site.folder.join(&listed.name), &copy)?;
        if let Published::Runs(_) = result {
            write_beside(&copy)?;
        }
    }
    progress.clear();
    for page in &site.contents.pages {
        let html = site.framed(&page.name, &page.question, &site.page(page)?);
        write_whole(&out.join(format!("{}.html", page.name)), &html)?;
    }
    let front = site.framed(
        "",
        "Synod: how fast, how fair, how sure",
        &front::page(&site)?,
    );
    let index = out.join(names::INDEX);
    write_whole(&index, &front)?;
    let pages = counted(site.contents.pages.len() as u64, "more page");
    say!("{} (and {pages})", index.display())
}

impl<'a> Site<'a> {
    fn read(folder: &'a Path) -> anyhow::Result<Site<'a>> {
        let contents = Contents::read(folder)?;
        let results = contents
            .results
            .iter()
            .map(|listed| Published::read(&folder.join(&listed.name)));
        Ok(Site {
            results: results.collect::<anyhow::Result<_>>()?,
            contents,
            folder,
        })
    }

    fn result(&self, name: &str) -> &Published {
        let mut listed = self.contents.results.iter();
        let at = listed.position(|listed| listed.name == name);
        &self.results[at.expect("contents name only results that they list")]
    }

    fn page(&self, page: &Page) -> anyhow::Result<Markup> {
        Ok(html! {
            header { h1 { (page.question) } }
            @for shown in &page.exhibits { (exhibit::section(self, shown)?) }
        })
    }

    /// With the menu, in which `name` is marked, and with the machine that all figures are of.
    fn framed(&self, name: &str, title: &str, body: &Markup) -> String {
        let machine = self.result(&self.contents.front.headline).machine();
        let framed = html! {
            style { (PreEscaped(STYLE)) }
            nav {
                a.home href=(names::INDEX) aria-current=[name.is_empty().then_some("page")] { "Synod" }
                @for page in &self.contents.pages {
                    a href={ (page.name) ".html" } aria-current=[(page.name == name).then_some("page")] {
                        (capitalised(&page.name))
                    }
                }
            }
            (body)
            footer.note {
                "Replicas and clients shared one machine: " (machine.summary()) ". Commit " (machine.commit) ". "
                code { "synod publish measure" } " measures it anew, apart from what is kept from an earlier edition."
            }
        };
        document(title, &framed)
    }
}

/// A text of the contents, in which backticks mark commands and names of files.
fn prose(text: &str) -> Markup {
    html! {
        @for (part, nth) in text.split('`').zip(0..) {
            @if nth % 2 == 0 { (part) } @else { code { (part) } }
        }
    }
}
