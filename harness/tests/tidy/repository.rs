//! The text files of the repository, read once.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// Of `results`, only the pages are read.
const SKIPPED: [&str; 2] = [".git", "results"];
/// What cargo builds is in folders that have this file.
const BUILT: &str = "CACHEDIR.TAG";
/// Cargo marks only a folder that it has made, and a scenario may make this one first, to build an old commit in it.
const TARGET: &str = "target";
const KINDS: [&str; 6] = ["rs", "md", "toml", "txt", "css", "sh"];

#[derive(Clone, Debug)]
pub struct File {
    /// From the repository's root, with slashes.
    pub path: String,
    pub text: String,
}

impl File {
    /// One that is made up.
    pub fn new(path: &str, text: &str) -> File {
        File {
            path: path.to_owned(),
            text: text.to_owned(),
        }
    }

    pub fn is(&self, extension: &str) -> bool {
        self.path
            .rsplit_once('.')
            .is_some_and(|(_, found)| found == extension)
    }
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

pub fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

pub fn files() -> &'static [File] {
    static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
        let mut files = Vec::new();
        collect("", &mut files);
        for page in [
            ".ci/run",
            ".ci/slow",
            "results/README.md",
            "results/published/README.md",
        ] {
            files.push(File {
                path: page.to_owned(),
                text: read(page),
            });
        }
        files
    });
    &FILES
}

/// The Rust files.
pub fn sources() -> &'static [File] {
    static SOURCES: LazyLock<Vec<File>> = LazyLock::new(|| {
        let rust = files().iter().filter(|file| file.is("rs"));
        rust.cloned().collect()
    });
    &SOURCES
}

fn collect(folder: &str, files: &mut Vec<File>) {
    let entries = std::fs::read_dir(root().join(folder)).expect("a folder of the repository");
    let mut names: Vec<String> = entries
        .map(|entry| entry.expect("an entry").file_name())
        .filter_map(|name| name.into_string().ok())
        .collect();
    names.sort_unstable();
    for name in names {
        let path = match folder {
            "" => name.clone(),
            _ => format!("{folder}/{name}"),
        };
        let full = root().join(&path);
        if full.is_dir() {
            let is_built = path == TARGET || full.join(BUILT).exists();
            if !SKIPPED.contains(&name.as_str()) && !is_built {
                collect(&path, files);
            }
            continue;
        }
        let kind = name.rsplit_once('.').map_or("", |(_, kind)| kind);
        if KINDS.contains(&kind)
            && let Ok(text) = std::fs::read_to_string(&full)
        {
            files.push(File { path, text });
        }
    }
}
