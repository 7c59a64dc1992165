//! The commands in the documents can be run.

use clap::Parser;
use clap::error::ErrorKind;
use synod_experiment::chaos::family::Family;
use synod_experiment::chaos::schedule::Schedule;
use synod_harness::cli::{Cli, Command};

use crate::documents::Document;
use crate::manifests::read_all;
use crate::programs;
use crate::repository::{File, files, root};

pub fn problems(files: &[File]) -> Vec<String> {
    let mut problems = Vec::new();
    for file in files.iter().filter(|file| file.is("md")) {
        let document = Document::read(&file.text);
        let spans = document.prose.split('`').skip(1).step_by(2);
        let spans = spans.map(|span| (span.replace('\n', " "), false));
        let lines = document.shell.into_iter().map(|line| (line, true));
        for (line, is_whole) in lines.chain(spans) {
            if let Err(reason) = check(&line, is_whole) {
                problems.push(format!("{}: `{}`: {reason}", file.path, line.trim()));
            }
        }
    }
    problems
}

/// Only what is a command of ours or of cargo's is looked at. A command in a sentence may be the beginning of one.
fn check(line: &str, is_whole: bool) -> Result<(), String> {
    let line = line.split(" #").next().unwrap_or("");
    let line = line.split(" > ").next().unwrap_or("");
    if line.contains('…') || line.contains(" | ") {
        return Ok(());
    }
    let words = shlex::split(line).ok_or("its quotes do not close")?;
    let words: Vec<&str> = words
        .iter()
        .map(String::as_str)
        .skip_while(|word| word.contains('=') && !word.starts_with('-'))
        .collect();
    match words.as_slice() {
        ["synod", arguments @ ..] => parse(arguments, is_whole),
        ["cargo", "run", arguments @ ..] => {
            let own = arguments.iter().skip_while(|word| **word != "--").skip(1);
            parse(&own.copied().collect::<Vec<_>>(), is_whole)
        }
        ["cargo", "test" | "bench", arguments @ ..] => check_test(arguments),
        _ => Ok(()),
    }
}

fn parse(arguments: &[&str], is_whole: bool) -> Result<(), String> {
    let parsed = Cli::try_parse_from(["synod"].iter().chain(arguments));
    let error = match parsed {
        Ok(cli) => return check_values(&cli.command),
        Err(error) => error,
    };
    let ends_with_flag = arguments.last().is_some_and(|last| last.starts_with('-'));
    let is_beginning = match error.kind() {
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => true,
        // Its value is missing.
        ErrorKind::InvalidValue => ends_with_flag,
        _ => false,
    };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Ok(()),
        _ if is_beginning && !is_whole => Ok(()),
        _ => Err(error.to_string().lines().next().unwrap_or("").to_owned()),
    }
}

/// What the parser does not see.
fn check_values(command: &Command) -> Result<(), String> {
    let Command::Chaos(chaos) = command else {
        return Ok(());
    };
    let families = match chaos.faults.is_empty() {
        true => Family::all().collect(),
        false => chaos.faults.clone(),
    };
    let schedule = Schedule::new(1, chaos.seconds, chaos.replicas, &families);
    schedule.map(drop).map_err(|error| error.to_string())
}

/// The packages, test programs and filters of `cargo test` exist.
fn check_test(arguments: &[&str]) -> Result<(), String> {
    let mut package = "synod-harness".to_owned();
    let mut tests = Vec::new();
    let mut rest = arguments.iter();
    while let Some(word) = rest.next() {
        let mut value = || rest.next().map_or("", |value| *value);
        match *word {
            "-p" | "--package" => package = value().to_owned(),
            "--test" => tests.push(value().to_owned()),
            "--manifest-path" => {
                let path = value();
                if !root().join(path).exists() {
                    return Err(format!("there is no {path}"));
                }
            }
            "--features" | "--profile" | "--exclude" | "--test-threads" => {
                value();
            }
            flag if flag.starts_with('-') => {}
            filter => {
                // `disks::` are all tests of a module.
                let name = filter.trim_end_matches("::");
                let names = |file: &File| {
                    let tests = file.text.split("test]").skip(1);
                    let mut names =
                        tests.filter_map(|test| test.split_once("fn ")?.1.split('(').next());
                    file.path.contains(name) || names.any(|test| test.contains(name))
                };
                if !files().iter().any(|file| file.is("rs") && names(file)) {
                    return Err(format!("no test is called {filter}"));
                }
            }
        }
    }
    let manifests = read_all(files());
    let manifest = manifests.iter().find(|manifest| manifest.name == package);
    let manifest = manifest.ok_or_else(|| format!("there is no package {package}"))?;
    let programs = programs::of(manifest, files());
    for test in tests {
        if !programs.iter().any(|program| program.name == test) {
            return Err(format!("{package} has no test program {test}"));
        }
    }
    Ok(())
}

#[test]
fn a_command_that_nobody_can_run_is_found() {
    let found = |line: &str| check(line, true).is_err();
    for right in [
        "synod run --outstanding 1        # one at a time",
        "synod run --help",
        "cargo run --release -- run --seconds 5",
        "cargo test -p synod-harness --test tidy a_command_that -- --ignored",
        "SYNOD_WRITE=1 cargo test --workspace",
        "ls -l",
    ] {
        assert!(!found(right), "{right}");
    }
    for wrong in [
        "synod run --outstandign 1",
        "synod report",
        "synod chaos --seconds 20",
        "cargo run --release -- rum",
        "cargo test -p synod-nothing",
        "cargo test -p synod-harness --test nothing",
        "cargo test -- --ignored unwrap_or",
        &format!("cargo test {}", ["no", "such", "test"].join("_of_")),
    ] {
        assert!(found(wrong), "{wrong}");
    }
    assert!(check("synod report", false).is_ok());
    assert!(check("synod run --network", false).is_ok());
}
