//! `contents.toml`: the command of every published result, and the pages that show them.

use std::path::Path;

use serde::Deserialize;
use synod_analysis::figure::Figure;
use synod_analysis::report::dimension::Dimension;
use synod_process::failure::usage;
use synod_process::toml_file;

pub const FILE: &str = "contents.toml";

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contents {
    /// In the order in which they are measured.
    #[serde(rename = "result")]
    pub results: Vec<Listed>,
    pub front: Front,
    #[serde(rename = "page")]
    pub pages: Vec<Page>,
}

/// A result, whose name is that of its folder.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listed {
    pub name: String,
    /// Without `--out` and `--name`.
    pub command: String,
    /// It belongs on another machine than the rest, and is measured only when it is asked for by name.
    #[serde(default)]
    pub elsewhere: bool,
    /// The commit of the earlier edition that measured it. Such a result is held to that commit, and is measured only when it is asked for by name.
    pub kept_from: Option<String>,
}

/// What the front page answers from.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Front {
    pub introduction: String,
    /// The comparison that says how fast, and the same one measured again.
    pub headline: String,
    pub again: String,
    pub calibration: String,
    /// How fair it is, in a few sentences.
    pub fairness: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Page {
    /// The stem of its file, and its word in the menu.
    pub name: String,
    pub question: String,
    #[serde(rename = "exhibit")]
    pub exhibits: Vec<Exhibit>,
}

/// A section of a page: some results, shown in one way.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exhibit {
    pub title: String,
    /// What to know when reading it. Figures have no place in it: nothing would compare them with their files.
    pub text: String,
    pub results: Vec<String>,
    pub form: Form,
    /// The figures to draw, by their keys in `comparison.json`.
    #[serde(default)]
    figures: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Form {
    /// A bar for each system.
    Bars,
    /// Latency against throughput.
    Saturation,
    /// Curves over a size, with their laws.
    Growth(Dimension),
    /// A long run, minute by minute.
    Minutes,
    /// Whether two results of one comparison agree.
    Agreement,
    /// What its command printed, of a calibration or a trend.
    Printed,
}

impl Contents {
    pub fn read(folder: &Path) -> anyhow::Result<Contents> {
        let path = folder.join(FILE);
        let contents: Contents = toml_file::read(&path)?;
        let checked = contents.check();
        checked.map_err(|mistake| usage(format!("{}: {mistake}", path.display())))?;
        Ok(contents)
    }

    pub fn has(&self, name: &str) -> bool {
        self.listed(name).is_some()
    }

    /// The commit of the earlier edition from which this result is kept.
    pub fn kept_from(&self, name: &str) -> Option<&str> {
        self.listed(name)?.kept_from.as_deref()
    }

    fn listed(&self, name: &str) -> Option<&Listed> {
        self.results.iter().find(|listed| listed.name == name)
    }

    pub fn exhibits(&self) -> impl Iterator<Item = &Exhibit> {
        self.pages.iter().flat_map(|page| &page.exhibits)
    }

    fn check(&self) -> Result<(), String> {
        let pages = self.pages.iter().map(|page| &page.name);
        let mut names = self.results.iter().map(|listed| &listed.name).chain(pages);
        // They become files and folders.
        let is_plain = |name: &str| {
            let mut letters = name.chars();
            !name.is_empty() && letters.all(|it| it.is_ascii_alphanumeric() || it == '-')
        };
        if let Some(name) = names.find(|name| !is_plain(name)) {
            return Err(format!("`{name}`: a name has only letters, digits and `-`"));
        }
        let front = [
            &self.front.headline,
            &self.front.again,
            &self.front.calibration,
        ];
        let mut shown = self.exhibits().flat_map(|it| &it.results).chain(front);
        if let Some(name) = shown.find(|name| !self.has(name)) {
            return Err(format!(
                "`{name}` is shown, and no [[result]] has this name"
            ));
        }
        if let Some(name) = front.iter().find(|name| self.kept_from(name).is_some()) {
            return Err(format!(
                "`{name}` is on the front page, so it can't be kept from an earlier edition"
            ));
        }
        let mut keys = self.exhibits().flat_map(|exhibit| &exhibit.figures);
        if let Some(key) = keys.find(|key| Figure::of_key(key).is_none()) {
            let known = Figure::ALL.map(Figure::key).join(", ");
            return Err(format!("there is no figure `{key}`; there are {known}"));
        }
        match self.exhibits().find(|exhibit| exhibit.results.is_empty()) {
            Some(exhibit) => Err(format!("`{}` shows no result", exhibit.title)),
            None => Ok(()),
        }
    }
}

impl Exhibit {
    pub fn figures(&self) -> Vec<Figure> {
        let keys = self.figures.iter();
        keys.filter_map(|key| Figure::of_key(key)).collect()
    }
}
