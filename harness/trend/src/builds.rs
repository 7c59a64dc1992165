//! The program of each commit, built in a checkout of its own and kept.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use synod_process::child::{self, Stderr};
use synod_process::failure::usage;
use synod_process::folder_lock::FolderLock;
use synod_process::output::make_folder;
use synod_process::progress::Progress;
use synod_records::trend::Commit;

/// What a replica is made of, from the top of the repository.
const PRODUCT: [&str; 14] = [
    ":/engine/src",
    ":/storage/src",
    ":/transport/src",
    ":/harness/node/src",
    ":/harness/process/src/memory_settings.rs",
    ":/harness/process/src/resident_program.rs",
    ":/harness/src/main.rs",
    ":/harness/src/replica.rs",
    ":/engine/Cargo.toml",
    ":/storage/Cargo.toml",
    ":/transport/Cargo.toml",
    ":/.cargo",
    ":/Cargo.toml",
    ":/Cargo.lock",
];

/// The setting by which the checkout is known to be ours, so that nobody's files are discarded.
const MARK: &str = "synod.trend";

/// What makes git work on another repository than the one that it is run in. It sets these for its hooks.
const REDIRECTIONS: [&str; 5] = [
    "GIT_DIR",
    "GIT_COMMON_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_OBJECT_DIRECTORY",
];

pub struct Builds {
    folder: PathBuf,
    /// In a checkout that two commands share, one would keep the other's program under the name of its own commit.
    _lock: FolderLock,
}

pub struct Built {
    pub commit: Commit,
    pub program: PathBuf,
}

/// The oldest first.
pub fn last_commits(until: &str, count: u32) -> anyhow::Result<Vec<Commit>> {
    let count = format!("--max-count={count}");
    let flags = [
        "log",
        "--no-show-signature",
        "--first-parent",
        "--abbrev=12",
        "--format=%h %s",
    ];
    let words = [
        &flags[..],
        &[&count, "--end-of-options", until, "--"],
        &PRODUCT,
    ];
    let listed = git(Command::new("git"), &words.concat()).map_err(|error| {
        usage(format!(
            "{error}; run this in a clone of Synod that has {until}"
        ))
    })?;
    let commits = listed.lines().rev().filter_map(|line| {
        let (commit, subject) = line.split_once(' ')?;
        Some(Commit {
            commit: commit.to_owned(),
            subject: subject.to_owned(),
        })
    });
    Ok(commits.collect())
}

impl Builds {
    pub fn open(folder: &Path) -> anyhow::Result<Builds> {
        let folder = make_folder(folder).map_err(|error| usage(format!("--builds: {error}")))?;
        let _lock = FolderLock::take(&folder, "trend")?;
        Ok(Builds { folder, _lock })
    }

    /// A commit that does not compile is noted and left out.
    pub fn make(
        &self,
        commits: Vec<Commit>,
        notes: &mut Vec<String>,
        progress: &Progress,
    ) -> anyhow::Result<Vec<Built>> {
        let (count, mut built) = (commits.len(), Vec::new());
        for (commit, number) in commits.into_iter().zip(1..) {
            let name = &commit.commit;
            let program = self.folder.join(format!("synod-{name}"));
            if !program.exists() {
                progress.step(&format!(
                    "building {number} of {count}: {name} {}",
                    commit.subject
                ));
                if !self.build(name, &program)? {
                    notes.push(format!("{name} does not compile and is left out."));
                    continue;
                }
            }
            built.push(Built { commit, program });
        }
        Ok(built)
    }

    /// All commits share one checkout, so that cargo compiles only what differs.
    fn build(&self, commit: &str, program: &Path) -> anyhow::Result<bool> {
        let checkout = self.folder.join("checkout");
        let top = git(Command::new("git"), &["rev-parse", "--show-toplevel"])?;
        let top = top.trim_end();
        if !checkout.exists() {
            let mark = format!("--config={MARK}=true");
            let clone = ["clone", "--shared", "--no-checkout", &mark, top, "checkout"];
            git(command_in(&self.folder, "git"), &clone)?;
        }
        let git_there = || command_in(&checkout, "git");
        // Without the flag, git would take the repository above a folder that is none.
        let there = |words: &[&str]| git(git_there(), &[&["--git-dir=.git"], words].concat());
        let marked = [
            "config",
            "--file=.git/config",
            "--default=false",
            "--get",
            MARK,
        ];
        if git(git_there(), &marked)?.trim_end() != "true" {
            return Err(usage(format!(
                "--builds: {} does not have the mark of this command, which would discard its files: move it away, or name another folder",
                checkout.display()
            )));
        }
        // An interrupted checkout leaves files of two commits.
        there(&["checkout", "--force", "--detach", commit])?;
        there(&["clean", "--force", "-dx"])?;
        let target = self.folder.join("target");
        refuse_future(&target, &checkout.join(".git").join(MARK))?;
        // Within the clone, cargo would give today's flags to every commit.
        let mut cargo = command_in(Path::new(top).parent().unwrap_or(&checkout), "cargo");
        cargo.args([
            "build",
            "--release",
            "--locked",
            "--bin",
            "synod",
            "--target-dir",
        ]);
        cargo.arg(&target);
        cargo
            .arg("--manifest-path")
            .arg(checkout.join("Cargo.toml"));
        let flags = checkout.join(".cargo/config.toml");
        if flags.exists() {
            cargo.arg("--config").arg(flags);
        }
        if !child::output(&mut cargo, Stderr::Shown)?.status.success() {
            return Ok(false);
        }
        let partial = program.with_extension("partial");
        std::fs::copy(target.join("release/synod"), &partial)
            .and_then(|_| std::fs::rename(&partial, program))
            .with_context(|| format!("{}: cannot be written", program.display()))?;
        Ok(true)
    }
}

/// Cargo compiles only what is newer than its output, so after a step back of the clock it would take the last commit for this one.
/// `stamp` is written to read the clock of the file system, which may be that of a server.
fn refuse_future(target: &Path, stamp: &Path) -> anyhow::Result<()> {
    let now = std::fs::write(stamp, "\n").and_then(|()| stamp.metadata()?.modified());
    let now = now.with_context(|| format!("{}: cannot be written", stamp.display()))?;
    let built = target.join("release/deps").read_dir().into_iter().flatten();
    let mut times = built.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok());
    match times.any(|time| time > now) {
        true => Err(usage(format!(
            "--builds: {} has files from the future, so cargo can't tell what has changed: set the clock, or remove that folder",
            target.display()
        ))),
        false => Ok(()),
    }
}

/// A program that runs in this directory, and does not reach the user's repository through the environment.
fn command_in(directory: &Path, program: &str) -> Command {
    let mut command = Command::new(program);
    for name in REDIRECTIONS {
        command.env_remove(name);
    }
    command.current_dir(directory);
    command
}

fn git(mut git: Command, words: &[&str]) -> anyhow::Result<String> {
    let ended = child::output(git.args(words), Stderr::Kept)?;
    anyhow::ensure!(ended.status.success(), "git: {}", child::complaint(&ended));
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}
