//! What the documents name exists: files, tests, settings, headings.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::repository::{File, files, root};

/// Files with these names are always ours; others may be a user's.
const OURS: [&str; 2] = [".rs", ".md"];

/// Marks of a place that the reader fills in.
const OPEN: [char; 6] = ['<', '*', '$', '…', '~', ' '];

pub fn missing(files: &[File]) -> Vec<String> {
    let mut problems = Vec::new();
    for file in files.iter().filter(|file| file.is("md")) {
        let prose = Document::read(&file.text).prose;
        for code in prose.split('`').skip(1).step_by(2) {
            for part in code.split([' ', '\n']) {
                let part = part.trim_end_matches([':', ',', '.']);
                if !exists(part, &file.path) {
                    problems.push(format!("{}: there is no `{part}`", file.path));
                }
            }
        }
        for link in prose.split("](").skip(1) {
            let target = link.split(')').next().unwrap_or("");
            if !target.contains("://") && !leads_somewhere(target, &file.path) {
                problems.push(format!("{}: the link to {target} leads nowhere", file.path));
            }
        }
    }
    problems
}

/// A page that no other page names is one that nobody finds.
pub fn unnamed(files: &[File]) -> Vec<String> {
    let pages = || files.iter().filter(|file| file.is("md"));
    let lost = pages().filter(|page| {
        let name = page.path.rsplit('/').next().unwrap_or("");
        page.path.starts_with("docs/")
            && !pages().any(|other| other.path != page.path && other.text.contains(name))
    });
    lost.map(|page| format!("{}: no other page names it", page.path))
        .collect()
}

/// The map names modules below the folder of their crate: "### `engine`", then "`driver` is the event loop".
pub fn strangers_on_the_map(map: &str) -> Vec<String> {
    let mut problems = Vec::new();
    for section in map.split("\n### `").skip(1) {
        let (folder, text) = section.split_once('`').unwrap_or((section, ""));
        let prose = text.split("\n- ").next().unwrap_or("");
        for name in prose.split('`').skip(1).step_by(2) {
            let is_module = |file: &File| {
                let within = file.path.strip_prefix(&format!("{folder}/src/"));
                let within = within.map(|path| format!("/{}/", path.trim_end_matches(".rs")));
                within.is_some_and(|path| path.contains(&format!("/{name}/")))
            };
            let is_word = name
                .chars()
                .all(|letter| letter.is_ascii_lowercase() || "_/".contains(letter));
            let is_crate = name.contains('/') && root().join(name).is_dir();
            if is_word && !is_crate && !files().iter().any(is_module) {
                problems.push(format!(
                    "ARCHITECTURE.md: `{folder}` has no module `{name}`"
                ));
            }
        }
    }
    problems
}

fn folder_of(document: &str) -> std::path::PathBuf {
    root().join(document.rsplit_once('/').map_or("", |(folder, _)| folder))
}

/// To a file or folder, and if it names a heading, to one that is in the file.
fn leads_somewhere(target: &str, document: &str) -> bool {
    let (path, heading) = target.split_once('#').unwrap_or((target, ""));
    let path = match path {
        "" => root().join(document),
        path => folder_of(document).join(path),
    };
    if heading.is_empty() {
        return path.exists();
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let headings = text.lines().filter(|line| line.starts_with('#'));
    let mut anchors = headings.map(|line| {
        let words = line.trim_start_matches('#').trim().to_lowercase();
        let letters = words.chars().filter_map(|letter| match letter {
            ' ' => Some('-'),
            letter => (letter.is_alphanumeric() || "-_".contains(letter)).then_some(letter),
        });
        letters.collect::<String>()
    });
    anchors.any(|anchor| anchor == heading)
}

/// Whether a word in `code` is a file or a name of ours that is there, or none of ours.
fn exists(part: &str, document: &str) -> bool {
    let is_path = part.contains('/') || OURS.iter().any(|ending| part.ends_with(ending));
    if !is_path {
        return is_known(part);
    }
    if part.contains(OPEN) || part.contains("NAME") || part.contains("://") {
        return true;
    }
    alternatives(part).iter().all(|path| {
        let here = folder_of(document);
        let first = path.split('/').next().unwrap_or("");
        let is_ours = OURS.iter().any(|ending| path.ends_with(ending))
            || (!first.is_empty() && (root().join(first).exists() || here.join(first).exists()));
        let is_made =
            ["results", "target"].contains(&first) && !path.starts_with("results/published");
        let known = |known: &File| known.path.ends_with(&format!("/{path}"));
        !is_ours
            || is_made
            || root().join(path).exists()
            || here.join(path).exists()
            || files().iter().any(known)
    })
}

/// `a/{b,c}.rs` is two files.
fn alternatives(path: &str) -> Vec<String> {
    let braces = path
        .split_once('{')
        .and_then(|(before, rest)| Some((before, rest.split_once('}')?)));
    match braces {
        Some((before, (list, after))) => {
            let paths = list.split(',').map(|one| format!("{before}{one}{after}"));
            paths.collect()
        }
        None => vec![path.to_owned()],
    }
}

/// A long name with underscores stands in some source, maybe as that of a constant, as a metric does; `a_long_one_…` is the
/// beginning of one.
fn is_known(word: &str) -> bool {
    static NAMES: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
        let code = files().iter().filter(|file| !file.is("md"));
        let words = code.flat_map(|file| {
            let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
            file.text.split(move |letter: char| !is_part(letter))
        });
        let names = words.filter(|word| word.contains('_'));
        names.map(str::to_ascii_lowercase).collect()
    });
    let begins = word.ends_with('…');
    let name = word.trim_end_matches('…');
    let is_name = name
        .chars()
        .all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '_');
    if !is_name || name.matches('_').count() < 2 {
        return true;
    }
    match begins {
        true => {
            let next = NAMES.range(name.to_owned()..).next();
            next.is_some_and(|next| next.starts_with(name))
        }
        false => NAMES.contains(name),
    }
}

pub struct Document {
    /// Everything but blocks of code.
    pub prose: String,
    /// The lines of blocks that a shell is to run.
    pub shell: Vec<String>,
}

impl Document {
    pub fn read(text: &str) -> Document {
        let (mut prose, mut shell) = (String::new(), Vec::new());
        let mut block: Option<&str> = None;
        for line in text.lines() {
            match (line.trim_start().strip_prefix("```"), block) {
                (Some(kind), None) => block = Some(kind),
                (Some(_), Some(_)) => block = None,
                (None, Some("sh")) => shell.push(line.to_owned()),
                (None, Some(_)) => {}
                (None, None) => {
                    prose.push_str(line);
                    prose.push('\n');
                }
            }
        }
        Document { prose, shell }
    }
}

#[test]
fn a_name_of_nothing_is_found() {
    let text = "See `docs/traps.md`, `harness/{src,tests}`, `tidy/nothing.rs`, `my/own.txt`.\n\
                `a_name_of_nothing_is_found`, `a_name_of_noth…`, [a](none.md), [b](../README.md)\n\
                [c](measure.md#the-check), [d](measure.md#no-such-heading)\n\
                ```\n`engine/not/looked/at.rs`\n```\n";
    let found = missing(&[File::new("docs/x.md", text)]);
    let expected = [
        "docs/x.md: there is no `tidy/nothing.rs`",
        "docs/x.md: the link to none.md leads nowhere",
        "docs/x.md: the link to measure.md#no-such-heading leads nowhere",
    ];
    assert_eq!(found, expected);
    assert!(!is_known(&["no", "such", "name", "anywhere"].join("_")));
}

#[test]
fn a_page_that_nobody_finds_is_found() {
    let page = |path, text| File::new(path, text);
    let files = [
        page("docs/a.md", "[b](b.md)"),
        page("docs/b.md", "`b.md` is this one"),
        page("README.md", ""),
    ];
    assert_eq!(unnamed(&files), ["docs/a.md: no other page names it"]);
}

#[test]
fn a_module_that_is_gone_is_found_on_the_map() {
    let map = "# Map\n### `engine`\n`driver`, `paxos/relay` and `paxos/nothing` in `some/file.rs`\n- `this` is no module\n";
    let found = strangers_on_the_map(map);
    assert_eq!(
        found,
        ["ARCHITECTURE.md: `engine` has no module `paxos/nothing`"]
    );
}
