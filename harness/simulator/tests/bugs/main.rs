//! Planted bugs: the simulator has to find each of them, by the property that it breaks.
//!
//! Each bug is a change of the product's source, or of the simulator's own. A copy of the sources is built once with every
//! change behind a switch; then the control runs, with none switched on, and one bug after the other:
//!
//! ```text
//! cargo test -p synod-simulator --test bugs planted_bug -- --ignored --nocapture
//! SYNOD_BUG=quorum     only those whose name or file contains `quorum`, whether they were hunted before or not
//! SYNOD_SEEDS=1000     seeds of the control, and at most for each bug (300); 0 only makes the page
//! SYNOD_JOBS=4         bugs at a time (2)
//! SYNOD_AGAIN=1        all of them anew; else the hunt goes on where it ended
//! ```
//! The results are kept in `docs/planted-bugs.json` after each bug, and `docs/planted-bugs.md` is made from them. The other
//! tests here run always, and check that each change still finds its place in the source.

mod catalogue;
mod copy;
mod hunt;
mod mutants;
mod page;
mod reached;
mod results;
mod switches;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::time::Instant;

use catalogue::{Bug, Catcher, REMARKS, bugs};
use copy::{Workspace, planted, root};
use hunt::{Programs, enough_after};
use results::{Control, Entry, Results, Verdict, changes_of, page_path};
use switches::{Switch, find};

/// The tests that hunt broken checkers, bugs in files that the simulator does without, and what no seed finds.
const TESTS: [(&str, &[&str]); 5] = [
    (
        "synod-engine",
        &[
            // First, because it is of more interest than a test that was written for the very bug.
            "adversary",
            "synod_engine",
            "client_session",
            "golden",
            "regressions",
            "roles",
            "traps",
        ],
    ),
    (
        "synod-simulator",
        &["synod_simulator", "checkers", "clusters"],
    ),
    (
        "synod-linearizability",
        &["synod_linearizability", "histories"],
    ),
    ("synod-storage", &["synod_storage", "snapshot_store", "wal"]),
    (
        "synod-transport",
        &["synod_transport", "own_driver", "network"],
    ),
];

fn switches() -> Result<BTreeMap<&'static str, Vec<Switch>>, String> {
    let mut files: BTreeMap<&str, (String, Vec<Switch>)> = BTreeMap::new();
    for (number, bug) in bugs() {
        for edit in bug.edits {
            let (text, switches) = files
                .entry(edit.file)
                .or_insert_with(|| (copy::read(edit.file), Vec::new()));
            let span = find(text, edit.find)
                .map_err(|why| format!("bug `{}`, {}: {why}", bug.name, edit.file))?;
            switches.push(Switch {
                number,
                span,
                replace: edit.replace.to_string(),
            });
        }
    }
    let files = files.into_iter();
    Ok(files
        .map(|(file, (_, switches))| (file, switches))
        .collect())
}

#[test]
fn every_bug_has_its_place_in_the_source() {
    let files = switches().and_then(planted);
    let files = files.unwrap_or_else(|why| panic!("{why}"));
    assert!(
        files.len() > 20,
        "the catalogue changes {} files",
        files.len()
    );
    // One change that is no expression or statement would keep all the others from being hunted.
    for (file, text) in files {
        if let Err(why) = syn::parse_file(&text) {
            panic!("{file} is not Rust with its bugs in it: {why}");
        }
    }
}

#[test]
fn the_catalogue_is_complete() {
    let names: BTreeSet<&str> = bugs().map(|(_, bug)| bug.name).collect();
    assert_eq!(names.len(), bugs().count(), "two bugs have one name");
    let blind = bugs().filter(|(_, bug)| bug.blind).count();
    assert!(names.len() >= 60 && 2 * blind >= names.len());
    for (_, bug) in bugs() {
        assert!(
            !bug.edits.is_empty() && !bug.mistake.is_empty(),
            "{}",
            bug.name
        );
    }
    for (name, _) in REMARKS {
        assert!(
            names.contains(name),
            "a remark on `{name}`, which is no bug"
        );
    }
}

#[test]
fn the_page_says_what_was_found() {
    let page = std::fs::read_to_string(page_path()).expect("docs/planted-bugs.md");
    let made = page::page(&Results::read());
    assert!(
        page == made,
        "docs/planted-bugs.md is not what the results give; SYNOD_SEEDS=0 with the command at the head of this file makes it"
    );
}

fn number(name: &str, default: u64) -> u64 {
    let value = std::env::var(name).ok();
    value.map_or(default, |value| {
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} is a number, not `{value}`"))
    })
}

/// The last commit that changed what is hunted in, with a mark if the sources differ from it.
fn commit() -> String {
    let git = |arguments: &[&str]| {
        let sources = [
            "engine/src",
            "storage/src",
            "transport/src",
            "harness/simulator/src",
        ];
        let mut command = Command::new("git");
        let command = command.args(arguments).arg("--").args(sources);
        let output = command.current_dir(root()).output();
        let output = output.expect("git tells the commit");
        String::from_utf8_lossy(&output.stdout).trim().to_string()
    };
    let changed = git(&["status", "--porcelain"]);
    let mark = if changed.is_empty() { "" } else { "+" };
    git(&["log", "-1", "--abbrev=7", "--format=%h"]) + mark
}

/// The copy of the sources with every bug in it.
fn workspace() -> Workspace {
    let files = switches().and_then(planted);
    let files = files.unwrap_or_else(|why| panic!("{why}"));
    Workspace::new("planted-bugs", files)
}

/// Builds a part of the copy.
fn build(workspace: &Workspace, arguments: &[&str]) -> BTreeMap<String, PathBuf> {
    let built = workspace.build(arguments);
    built.unwrap_or_else(|unbuilt| {
        let names = bugs().filter(|(number, _)| unbuilt.numbers.contains(number));
        let names: Vec<&str> = names.map(|(_, bug)| bug.name).collect();
        panic!(
            "the copy is not built, see {names:?}:\n{}",
            unbuilt.messages
        )
    })
}

fn is_for_tests(bug: &Bug) -> bool {
    matches!(bug.caught_by, Catcher::Test { .. })
}

/// Whether the name of a bug, or of a file that it changes, contains this.
fn is_about(bug: &Bug, wanted: &str) -> bool {
    bug.name.contains(wanted) || bug.edits.iter().any(|edit| edit.file.contains(wanted))
}

/// Whether a bug is still to be hunted with up to `seeds`.
fn is_due(bug: &Bug, results: &Results, seeds: u64) -> bool {
    match results.of(bug).map(|entry| &entry.verdict) {
        None => true,
        Some(Verdict::Found { .. } | Verdict::FoundByTest) => false,
        Some(Verdict::Missed { seeds: tried, .. }) => (1..seeds).contains(tried),
        Some(Verdict::FoundOtherwise {
            seed, seeds: tried, ..
        }) => match seed {
            Some(first) => *tried < seeds.min(enough_after(*first)),
            None => (1..seeds).contains(tried),
        },
    }
}

/// The results so far without those that are asked for anew.
fn begin() -> Results {
    let mut results = Results::read();
    if number("SYNOD_AGAIN", 0) > 0 {
        results.bugs.clear();
    }
    if let Ok(wanted) = std::env::var("SYNOD_BUG") {
        for (_, bug) in bugs().filter(|(_, bug)| is_about(bug, &wanted)) {
            results.bugs.remove(bug.name);
        }
    }
    let known: BTreeSet<&str> = bugs().map(|(_, bug)| bug.name).collect();
    results.bugs.retain(|name, _| known.contains(name.as_str()));
    results
}

#[test]
#[ignore = "builds a copy of the workspace and simulates for an hour; see the head of this file"]
fn the_simulator_finds_every_planted_bug() {
    let seeds = number("SYNOD_SEEDS", 300);
    let commit = commit();
    let mut results = begin();
    if seeds == 0 {
        return results.write();
    }
    if results.control.commit != commit {
        results.control = Control {
            commit,
            ..Control::default()
        };
    }
    println!("building one copy with {} bugs", bugs().count());
    let programs = Programs::new(workspace(), &TESTS);
    // What is easy to find is found first.
    for seeds in [seeds.div_ceil(10), seeds.div_ceil(3), seeds] {
        println!("control: {seeds} seeds without a bug");
        programs.control(&mut results.control, seeds, number("SYNOD_JOBS", 2));
        println!("these fail: {:?}", results.control.failing);
        results = hunt_all(&programs, results, seeds);
    }
    ask_tests(&programs, results);
}

/// What no seed finds may still be known to a test.
fn ask_tests(programs: &Programs, mut results: Results) {
    let wanted = std::env::var("SYNOD_BUG").unwrap_or_default();
    for (number, bug) in bugs().filter(|(_, bug)| is_about(bug, &wanted)) {
        let Some(entry) = results.bugs.get_mut(bug.name) else {
            continue;
        };
        if let Some(verdict) = programs.ask_tests(number, bug, &entry.verdict) {
            println!("{}: {verdict:?}", bug.name);
            entry.verdict = verdict;
            results.write();
        }
    }
}

fn hunt_all(programs: &Programs, results: Results, seeds: u64) -> Results {
    let wanted = std::env::var("SYNOD_BUG").unwrap_or_default();
    let due = bugs().filter(|(_, bug)| is_about(bug, &wanted) && is_due(bug, &results, seeds));
    let (tested, simulated): (Vec<_>, Vec<_>) = due.partition(|(_, bug)| is_for_tests(bug));
    let due: VecDeque<_> = simulated.into_iter().chain(tested).collect();
    let (all, begun, control) = (due.len(), Instant::now(), results.control.clone());
    let (queue, results) = (Mutex::new(due), Mutex::new((results, 0)));
    let next = || queue.lock().expect("no hunter panics").pop_front();
    let hunt = || {
        while let Some((number, bug)) = next() {
            let known = {
                let (results, _) = &*results.lock().expect("no hunter panics");
                results.of(bug).map(|entry| entry.verdict.clone())
            };
            let verdict = programs.hunt(number, bug, known, &control);
            let (results, done) = &mut *results.lock().expect("no hunter panics");
            *done += 1;
            let left = begun.elapsed().as_secs() as usize * (all - *done) / *done;
            println!(
                "{done}/{all} with {seeds} seeds, {left} s left: {}: {verdict:?}",
                bug.name
            );
            let entry = Entry {
                commit: control.commit.clone(),
                changes: changes_of(bug),
                verdict,
            };
            results.bugs.insert(bug.name.to_string(), entry);
            results.write();
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..number("SYNOD_JOBS", 2) {
            scope.spawn(hunt);
        }
    });
    let (results, _) = results.into_inner().expect("no hunter panics");
    results.write();
    results
}

#[test]
#[ignore = "builds a copy of the engine and runs its quick tests some thousand times; see tests/SURVIVORS.md there"]
fn mutants_of_the_engine() {
    let seconds = number("SYNOD_SECONDS", 7_200);
    let modules = std::env::var("SYNOD_MODULE").unwrap_or_default();
    mutants::ENGINE.run(&modules, &commit(), seconds, number("SYNOD_JOBS", 2));
}
