//! Finds the programs of the systems that are compared; builds those of `harness/baselines` on demand, so that none of
//! their dependencies is ever part of the product's build.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use serde::Deserialize;
use synod_process::child::{Stderr, output, output_within};
use synod_process::environment::Build;
use synod_process::failure::{Usage, usage};
use synod_process::progress::Progress;
use synod_records::system::{Family, System, Transport};

/// The package that runs servers and clients of other projects.
const EXTERNAL_PACKAGE: &str = "synod-external";
const EXTERNAL_PROGRAM: &str = "external";
/// Names the folder of the baselines' sources where this program was not built from a checkout.
const SOURCES_VARIABLE: &str = "SYNOD_BASELINES";
/// A program that is only asked about itself ends within this time.
const ANSWER_MAX: Duration = Duration::from_secs(60);
/// The checkout that this program was built from.
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../baselines");

/// Where the programs are taken from.
#[derive(Debug)]
pub enum Programs {
    /// Given by the user: nothing is built then.
    Given(PathBuf),
    /// Those of a kind are built when the first is asked for.
    Built {
        /// The packages of the baselines that will be asked for.
        wanted: Vec<String>,
        baselines: OnceCell<Executables>,
        external: OnceCell<Executables>,
    },
}

type Executables = BTreeMap<String, PathBuf>;

/// What a program says about itself.
#[derive(Clone, Debug, Deserialize)]
pub struct Description {
    /// Name and version of the library.
    pub library: String,
    /// How it was set up, in one line.
    pub settings: String,
    #[serde(default)]
    profile_guided: bool,
}

impl Programs {
    /// Those in `directory`, or else those that `contestants` need are built.
    pub fn new(
        directory: Option<&Path>,
        contestants: &[(System, Transport)],
    ) -> anyhow::Result<Programs> {
        let baselines = contestants
            .iter()
            .filter(|(system, transport)| system.family(*transport) == Family::Baseline);
        let mut wanted: Vec<String> = baselines.map(|(system, _)| program(*system)).collect();
        wanted.sort();
        wanted.dedup();
        match directory {
            None => Ok(Programs::Built {
                wanted,
                baselines: OnceCell::new(),
                external: OnceCell::new(),
            }),
            Some(directory) if directory.is_dir() => Ok(Programs::Given(directory.to_owned())),
            Some(directory) => Err(usage(format!(
                "--programs {}: there is no such folder; without this flag, the programs are built",
                directory.display()
            ))),
        }
    }

    /// The program of a system: of the given folder, or built now if it is out of date.
    pub fn find(&self, system: System, progress: &Progress) -> anyhow::Result<PathBuf> {
        let name = program(system);
        match self {
            Programs::Given(directory) => {
                let path = directory.join(&name);
                path.canonicalize().map_err(|error| {
                    usage(format!(
                        "{}: {error}; build it with `cargo build --release` in harness/baselines, or leave \
                         --programs out",
                        path.display()
                    ))
                })
            }
            Programs::Built {
                wanted,
                baselines,
                external,
            } => {
                let adapter = [EXTERNAL_PACKAGE.to_owned()];
                let (cell, packages) = match system.is_external() {
                    true => (external, &adapter[..]),
                    false => {
                        // What is built here is never profile-guided.
                        expect_equal_optimisation(Build::current().commit, system, false)?;
                        (baselines, &wanted[..])
                    }
                };
                let built = match cell.get() {
                    Some(built) => built,
                    None => {
                        let built = build(packages, progress)?;
                        cell.get_or_init(|| built)
                    }
                };
                let path = built.get(&name).cloned();
                path.with_context(|| format!("cargo did not say where it put {name}"))
            }
        }
    }
}

/// Profile-guided optimisation is worth more than most differences between protocols, so both sides have it or neither does.
fn expect_equal_optimisation(
    commit: &str,
    baseline: System,
    is_guided: bool,
) -> anyhow::Result<()> {
    if commit.contains("+pgo") == is_guided {
        return Ok(());
    }
    let name = baseline.name();
    let (guided, ordinary) = match is_guided {
        true => (name.as_str(), "this program"),
        false => ("this program", name.as_str()),
    };
    Err(usage(format!(
        "{guided} is built with profile-guided optimisation, but {ordinary} is not: run `harness/scenarios/pgo.py {name}`, and \
         then target/pgo/synod with `--programs target/pgo`"
    )))
}

/// The name of the program of a system; that of a baseline is its package's as well.
fn program(system: System) -> String {
    match system.is_external() {
        true => EXTERNAL_PROGRAM.to_owned(),
        false => format!("synod-baseline-{}", system.name()),
    }
}

/// Builds packages of `harness/baselines`, together, since cargo would build what they share once for each otherwise. It
/// knows whether anything is to be done, and takes a moment if not.
fn build(packages: &[String], progress: &Progress) -> anyhow::Result<Executables> {
    let sources = std::env::var_os(SOURCES_VARIABLE).map_or_else(|| SOURCES.into(), PathBuf::from);
    let manifest = sources.join("Cargo.toml");
    if !manifest.is_file() {
        return Err(usage(format!(
            "{} is missing, so the other systems cannot be built: name a folder with the built programs (--programs), \
             or that of the sources (environment variable {SOURCES_VARIABLE})",
            manifest.display()
        )));
    }
    progress.step(&format!(
        "building {} if out of date (the first time takes minutes)",
        packages.join(", ")
    ));
    let mut command = cargo_in(&sources);
    for package in packages {
        command.args(["--package", package]);
    }
    // The client of etcd can't be built without it; the adapter then says so when it is asked for etcd.
    if packages.iter().any(|package| package == EXTERNAL_PACKAGE) && !has_protoc() {
        command.arg("--no-default-features");
    }
    let output = output(&mut command, Stderr::Shown).map_err(|error| match error.is::<Usage>() {
        true => usage(format!(
            "{error}; the other systems cannot be built without it: name a folder with the built programs (--programs)"
        )),
        false => error,
    })?;
    anyhow::ensure!(
        output.status.success(),
        "the other systems could not be built: the messages of cargo above say what is wrong in {}",
        sources.display()
    );
    Ok(executables(&output.stdout))
}

/// Cargo looks for the repository's compiler flags from its working directory, and not from that of a manifest.
fn cargo_in(sources: &Path) -> Command {
    let mut command = Command::new("cargo");
    command
        .current_dir(sources)
        .args(["build", "--release", "--locked"])
        .arg("--message-format=json-render-diagnostics");
    command
}

/// Debian has the program and the definitions that it imports in separate packages, so it is not enough to find it.
fn has_protoc() -> bool {
    let protoc = std::env::var_os("PROTOC").unwrap_or_else(|| "protoc".into());
    let mut protoc = Command::new(protoc);
    protoc.args([
        "--descriptor_set_out=/dev/null",
        "google/protobuf/descriptor.proto",
    ]);
    output_within(&mut protoc, ANSWER_MAX).is_ok_and(|output| output.status.success())
}

/// The executables that cargo's messages name.
fn executables(messages: &[u8]) -> Executables {
    #[derive(Deserialize)]
    struct Message {
        executable: Option<PathBuf>,
    }
    let lines = messages.split(|byte| *byte == b'\n');
    let messages = lines.filter_map(|line| serde_json::from_slice::<Message>(line).ok());
    let paths = messages.filter_map(|message| message.executable);
    paths
        .filter_map(|path| Some((path.file_name()?.to_str()?.to_owned(), path)))
        .collect()
}

impl Description {
    /// Asks a baseline's program, and refuses one that was optimised differently from this one.
    pub fn ask(system: System, program: &Path) -> anyhow::Result<Description> {
        let output = output_within(Command::new(program).arg("--describe"), ANSWER_MAX)
            .map_err(|error| usage(format!("{}: {error}", program.display())))?;
        let description: Description = serde_json::from_slice(&output.stdout).map_err(|_| {
            usage(format!(
                "{} --describe printed no description: it is not a baseline of this version",
                program.display()
            ))
        })?;
        expect_equal_optimisation(Build::current().commit, system, description.profile_guided)?;
        Ok(description)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_builds_that_were_optimised_alike_are_compared() {
        let commits = ["abc", "abc+dirty", "abc+pgo", "abc+pgo+dirty"];
        let allowed = |is_guided| {
            commits
                .map(|commit| expect_equal_optimisation(commit, System::RaftRs, is_guided).is_ok())
        };
        assert_eq!(allowed(false), [true, true, false, false]);
        assert_eq!(allowed(true), [false, false, true, true]);
    }

    #[test]
    fn executables_are_found_among_messages() {
        let messages = br#"{"reason":"compiler-artifact","executable":null}
not json
{"reason":"compiler-artifact","executable":"/t/release/other"}
{"reason":"compiler-artifact","executable":"/t/release/synod-baseline-raft-rs"}
{"reason":"build-finished","success":true}
"#;
        let found = executables(messages);
        assert_eq!(found.len(), 2);
        let raft = Path::new("/t/release/synod-baseline-raft-rs");
        assert_eq!(found["synod-baseline-raft-rs"], raft);
    }
}
