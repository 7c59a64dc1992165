//! `synod trend` over a repository whose commits build in a moment, and say how many instructions they take.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::common::{directory, synod};

const MANIFEST: &str = "[workspace]\n[package]\nname = \"synod\"\nversion = \"0.0.0\"\nedition = \"2024\"\n\
                        [[bin]]\nname = \"synod\"\npath = \"engine/src/main.rs\"\n";
const LOCK: &str = "version = 4\n\n[[package]]\nname = \"synod\"\nversion = \"0.0.0\"\n";

fn git(repository: &Path, words: &[&str]) {
    let mut git = Command::new("git");
    git.args([
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@example.org",
        "-c",
        "commit.gpgsign=false",
    ]);
    let ended = git
        .args(words)
        .current_dir(repository)
        .output()
        .expect("there is git");
    assert!(ended.status.success(), "{ended:?}");
}

fn commit(repository: &Path, subject: &str, file: &str, text: &str) {
    std::fs::write(repository.join(file), text).expect("written");
    git(repository, &["add", file]);
    git(repository, &["commit", "--message", subject]);
}

fn program(instructions: u32) -> String {
    let counted = json!({"schema_version": 1, "instructions_per_command": instructions, "commands": 1, "commit": "", "built_with": ""});
    format!(
        "fn main() {{ println!(\"{{}}\", {:?}); }}",
        counted.to_string()
    )
}

fn make_repository(repository: &Path) {
    std::fs::create_dir_all(repository.join("engine/src")).expect("made");
    git(repository, &["init"]);
    commit(repository, "manifest", "Cargo.toml", MANIFEST);
    commit(repository, "lock", "Cargo.lock", LOCK);
}

#[test]
fn each_commit_is_built_with_its_own_flags() {
    let folder = directory();
    let repository = folder.path();
    make_repository(repository);
    let (slow, fast) = (program(3_000), program(2_000));
    let source =
        format!("#![allow(unexpected_cfgs)]\n#[cfg(slow)] {slow}\n#[cfg(not(slow))] {fast}");
    commit(repository, "first", "engine/src/main.rs", &source);
    std::fs::create_dir(repository.join(".cargo")).expect("made");
    let flags = "[build]\nrustflags = [\"--cfg=slow\"]\n";
    commit(repository, "flags", ".cargo/config.toml", flags);
    let mut trend = synod();
    trend.args(["trend", "--commits", "2", "--repeat", "0"]);
    trend.env_remove("RUSTFLAGS").current_dir(repository);
    let ended = trend.output().expect("it starts");
    let printed = String::from_utf8_lossy(&ended.stdout);
    assert!(printed.contains("+50.0 %"), "{ended:?}");
}

#[test]
fn what_an_interrupted_checkout_has_left_is_not_built_into_the_next_commit() {
    let folder = directory();
    let repository = folder.path();
    make_repository(repository);
    commit(repository, "first", "engine/src/main.rs", &program(2_000));
    let trend = |subject| {
        commit(
            repository,
            subject,
            "Cargo.toml",
            &format!("{MANIFEST}# {subject}\n"),
        );
        let mut trend = synod();
        trend.args(["trend", "--commits", "2", "--repeat", "0"]);
        let ended = trend.current_dir(repository).output().expect("it starts");
        assert!(ended.status.success(), "{ended:?}");
        String::from_utf8_lossy(&ended.stdout).into_owned()
    };
    trend("second");
    let left = repository.join("target/trend/checkout/engine/src/main.rs");
    std::fs::write(left, program(3_000)).expect("written");
    let added = repository.join("target/trend/checkout/build.rs");
    std::fs::write(&added, "half of a file").expect("written");
    let printed = trend("third");
    assert!(!added.exists());
    assert!(!printed.contains("+50.0 %"), "{printed}");
}

/// Cargo would compile nothing, and the program of one commit would be kept under the name of the next.
#[test]
fn nothing_is_built_beside_files_from_the_future() {
    let folder = directory();
    let repository = folder.path();
    let mut trend = two_commits(repository);
    assert!(trend.output().expect("it starts").status.success());
    let mut ahead = Command::new("find");
    ahead.args("work/target -exec touch -d tomorrow {} +".split(' '));
    assert!(
        ahead
            .current_dir(repository)
            .status()
            .expect("find")
            .success()
    );
    commit(repository, "third", "engine/src/main.rs", &program(3_000));
    let ended = trend.output().expect("it starts");
    assert_eq!(ended.status.code(), Some(2), "{ended:?}");
    assert!(
        String::from_utf8_lossy(&ended.stderr).contains("clock"),
        "{ended:?}"
    );
}

/// A repository of two commits to compare, and the command that does so.
fn two_commits(repository: &Path) -> Command {
    make_repository(repository);
    for (subject, instructions) in [("first", 2_000), ("second", 2_001)] {
        let source = program(instructions);
        commit(repository, subject, "engine/src/main.rs", &source);
    }
    let mut trend = synod();
    trend.args(["trend", "--commits", "2", "--repeat", "0"]);
    trend.args(["--builds", "work"]).current_dir(repository);
    trend
}

/// Git sets these variables for its hooks.
#[test]
fn the_work_tree_that_the_environment_names_is_left_alone() {
    let folder = directory();
    let repository = folder.path();
    let mut trend = two_commits(repository);
    let (notes, index) = (repository.join("notes.txt"), repository.join(".git/index"));
    std::fs::write(&notes, "mine").expect("written");
    git(repository, &["add", "notes.txt"]);
    let staged = std::fs::read(&index).expect("there is one");
    trend.env("GIT_DIR", repository.join(".git"));
    trend.env("GIT_WORK_TREE", repository);
    let ended = trend.env("GIT_INDEX_FILE", &index).output();
    let ended = ended.expect("it starts");
    assert!(notes.exists() && ended.status.success(), "{ended:?}");
    assert_eq!(std::fs::read(&index).expect("it stays"), staged);
}

#[test]
fn two_commands_do_not_build_in_one_checkout() {
    let folder = directory();
    let mut trend = two_commits(folder.path());
    let builds = folder.path().join("work");
    std::fs::create_dir(&builds).expect("made");
    let first = std::fs::File::open(&builds).expect("opened");
    first.lock().expect("locked");
    let ended = trend.output().expect("it starts");
    assert_eq!(ended.status.code(), Some(2), "{ended:?}");
    assert!(!builds.join("checkout").exists());
}

#[test]
fn a_clone_of_the_user_in_the_folder_of_the_builds_is_left_alone() {
    let folder = directory();
    let repository = folder.path();
    let mut trend = two_commits(repository);
    git(repository, &["clone", "--shared", ".", "work/checkout"]);
    let notes = repository.join("work/checkout/notes.txt");
    std::fs::write(&notes, "mine").expect("written");
    let ended = trend.output().expect("it starts");
    assert!(notes.exists(), "{ended:?}");
    assert_eq!(ended.status.code(), Some(2), "{ended:?}");
}

#[test]
fn the_commit_that_costs_three_percent_is_named() {
    let folder = directory();
    let repository = folder.path();
    make_repository(repository);
    let source = "engine/src/main.rs";
    for (subject, file, text) in [
        ("first", source, program(2_000)),
        ("the same", source, program(2_001)),
        ("broken", source, "fn main(".to_owned()),
        ("slower", source, program(2_060)),
        ("words", "README.md", "nothing to measure".to_owned()),
        ("last", source, program(2_061)),
    ] {
        commit(repository, subject, file, &text);
    }
    let trend = || {
        let flags = [
            "trend",
            "--commits",
            "5",
            "--repeat",
            "0",
            "--json",
            "--fail-on-regression",
        ];
        synod()
            .args(flags)
            .current_dir(repository)
            .output()
            .expect("it starts")
    };
    let ended = trend();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{said}");
    let found: Value = serde_json::from_slice(&ended.stdout).expect(&said);
    let commits = found["commits"].as_array().expect("commits");
    let subjects: Vec<&Value> = commits.iter().map(|commit| &commit["subject"]).collect();
    assert_eq!(subjects, ["first", "the same", "slower", "last"]);
    let slower = commits[2]["commit"].as_str().expect("a name");
    assert!(
        said.contains(&format!("+3.0 % from {slower} on, which is worse")),
        "{said}"
    );
    assert!(found["notes"].to_string().contains("does not compile"));
    let again = String::from_utf8(trend().stderr).expect("text");
    assert_eq!(
        again.matches("building ").count(),
        1,
        "only the broken one: {again}"
    );
    commit(repository, "broken again", source, "fn main(");
    let said = String::from_utf8(trend().stderr).expect("text");
    assert!(said.contains("newest commit can't be judged"), "{said}");
}
