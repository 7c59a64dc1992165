//! Mutation testing with one build: every mutant of a package waits behind a switch, and those of the package's quick tests
//! that come by its place run once for each. What no test notices is listed in the package's `tests/SURVIVORS.md`.

mod find;
mod page;
mod reasons;
mod survey;
mod tally;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use xxhash_rust::xxh3::xxh3_64;

use crate::copy::{Workspace, planted, read, root};
use crate::switches::Switch;
use find::mutants;
use survey::Survey;
use tally::Tally;

/// Of each property; its own tests run more.
const PROPERTY_CASES: u32 = 32;

pub struct Package {
    /// Its folder in the workspace.
    pub folder: &'static str,
    pub name: &'static str,
    /// Test programs, that of the library first.
    pub tests: &'static [&'static str],
    pub skipped: &'static [&'static str],
}

pub const ENGINE: Package = Package {
    folder: "engine",
    name: "synod-engine",
    tests: &[
        "synod_engine",
        "client_protocol",
        "client_session",
        "golden",
        "roles",
    ],
    // Words without deeds, and what only people read.
    skipped: &["ids.rs", "message.rs", "seams.rs", "output.rs", "lib.rs"],
};

struct Numbered {
    file: String,
    mutant: find::Mutant,
    /// The same as long as the function does not change.
    key: u64,
}

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for item in std::fs::read_dir(folder).expect("the package's sources") {
        let path = item.expect("an item of the package").path();
        let name = path.file_name().unwrap_or_default();
        if path.is_dir() {
            sources(&path, found);
        } else if name != "tests.rs" {
            found.push(path);
        }
    }
    found.sort();
}

impl Package {
    /// All mutants in an order that has nothing to do with the sources, so that any beginning of it is a fair sample.
    fn mutants(&self) -> Vec<Numbered> {
        let folder = root().join(self.folder).join("src");
        let mut files = Vec::new();
        sources(&folder, &mut files);
        let mut all = Vec::new();
        for path in files {
            let module = path.strip_prefix(&folder).expect("it was found there");
            let module = module.to_string_lossy().into_owned();
            if self.skipped.contains(&module.as_str()) {
                continue;
            }
            let mut times: BTreeMap<String, u64> = BTreeMap::new();
            for mutant in mutants(&read(&format!("{}/src/{module}", self.folder))) {
                let what = format!("{module} {} {}", mutant.function, mutant.change);
                let time = times.entry(what.clone()).or_default();
                *time += 1;
                all.push(Numbered {
                    file: module.clone(),
                    key: xxh3_64(format!("{what} {time}").as_bytes()),
                    mutant,
                });
            }
        }
        all.sort_by_key(|numbered| numbered.key);
        all
    }

    /// Builds the tests with every mutant that compiles. Mutants have the numbers of their places in the list, from 1 on.
    fn build(&self, all: &[Numbered]) -> (BTreeMap<String, PathBuf>, BTreeSet<usize>) {
        let mut unviable = BTreeSet::new();
        // This build is optimised, since a mutant that survives runs nearly all the tests.
        let mut arguments = vec!["test", "--no-run", "-p", self.name, "--lib"];
        for test in &self.tests[1..] {
            arguments.extend(["--test", test]);
        }
        loop {
            let mut files: BTreeMap<String, Vec<Switch>> = BTreeMap::new();
            for (number, numbered) in (1..).zip(all) {
                if unviable.contains(&number) {
                    continue;
                }
                let file = format!("{}/src/{}", self.folder, numbered.file);
                files.entry(file).or_default().push(Switch {
                    number,
                    span: numbered.mutant.span.clone(),
                    replace: numbered.mutant.replace.clone(),
                });
            }
            let files = files.iter().map(|(file, all)| (file.as_str(), all.clone()));
            let files = planted(files.collect()).unwrap_or_else(|why| panic!("{why}"));
            let workspace = Workspace::new(&format!("mutants-of-{}", self.folder), files);
            match workspace.build(&arguments) {
                Ok(programs) => return (programs, unviable),
                Err(unbuilt) => {
                    println!("{} mutants do not compile", unbuilt.numbers.len());
                    let known = unviable.len();
                    unviable.extend(&unbuilt.numbers);
                    assert!(unviable.len() > known, "{}", unbuilt.messages);
                }
            }
        }
    }

    /// Goes on where the last run ended, for at most so many seconds, with the modules whose names contain one of `wanted`,
    /// which are separated by commas.
    pub fn run(&self, wanted: &str, commit: &str, seconds: u64, jobs: u64) {
        let all = self.mutants();
        println!("building {} with {} mutants", self.name, all.len());
        let (programs, unviable) = self.build(&all);
        let survey = Survey::of(&programs, &root().join(self.folder), jobs);
        let mut tally = Tally::read(self.folder);
        let of_wanted =
            |numbered: &&Numbered| wanted.split(',').any(|part| numbered.file.contains(part));
        tally.renew(&all.iter().filter(of_wanted).collect::<Vec<_>>(), commit);
        tally.count(&all, &unviable);
        let due: VecDeque<_> = (1..)
            .zip(&all)
            .filter(|(number, numbered)| {
                of_wanted(numbered)
                    && !unviable.contains(number)
                    && !tally.tried.contains(&numbered.key)
            })
            .collect();
        let (begun, count) = (Instant::now(), due.len());
        let state = Mutex::new((due, tally, 0_usize));
        let next = || {
            let (due, ..) = &mut *state.lock().expect("nobody panics");
            due.pop_front()
                .filter(|_| begun.elapsed().as_secs() < seconds)
        };
        let work = || {
            while let Some((number, numbered)) = next() {
                let noticed = survey.notices(number, &numbered.file);
                let (_, tally, done) = &mut *state.lock().expect("nobody panics");
                tally.note(numbered, noticed);
                *done += 1;
                if done.is_multiple_of(50) {
                    let left = begun.elapsed().as_secs() as usize * (count - *done) / *done;
                    println!("{done} of {count} mutants, {left} s left");
                    tally.write(self);
                }
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(work);
            }
        });
        let (_, tally, _) = state.into_inner().expect("nobody panics");
        tally.write(self);
    }
}

fn page_path(package: &Package) -> PathBuf {
    root().join(package.folder).join("tests/SURVIVORS.md")
}
