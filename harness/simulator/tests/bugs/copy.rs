//! A copy of the sources in which bugs wait behind switches, and what is built from it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::switches::{MODULE, Switch, render};

/// What the product's crates are called in the copy, where each takes in the switches.
const CRATES: [&str; 5] = [
    "engine",
    "storage",
    "transport",
    "harness/linearizability",
    "harness/simulator",
];

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

pub fn read(file: &str) -> String {
    let path = root().join(file);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The changed text of each file that has switches.
pub fn planted(switches: BTreeMap<&str, Vec<Switch>>) -> Result<BTreeMap<String, String>, String> {
    let mut files = BTreeMap::new();
    for (file, mut switches) in switches {
        let text = render(&read(file), &mut switches).map_err(|why| format!("{file}: {why}"))?;
        files.insert(file.to_string(), text);
    }
    Ok(files)
}

/// A workspace below the target folder. It stays there: what did not change is not built again.
pub struct Workspace {
    sources: PathBuf,
    target: PathBuf,
}

impl Workspace {
    /// Copies the sources, with these texts in place of their own.
    pub fn new(name: &str, mut files: BTreeMap<String, String>) -> Workspace {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let workspace = Workspace {
            sources: folder.join("sources"),
            target: folder.join("target"),
        };
        for part in CRATES {
            let library = format!("{part}/src/lib.rs");
            let text = files.remove(&library).unwrap_or_else(|| read(&library));
            files.insert(library, text + "\npub mod planted;\n");
            files.insert(format!("{part}/src/planted.rs"), MODULE.to_string());
        }
        workspace.copy(&root(), "", &files);
        for (file, text) in &files {
            write_news(&workspace.sources.join(file), text.as_bytes());
        }
        workspace
    }

    /// Without what was built or measured, and without the files that are `replaced`: written twice, they would be built again.
    fn copy(&self, root: &Path, folder: &str, replaced: &BTreeMap<String, String>) {
        for item in std::fs::read_dir(root.join(folder)).expect("the workspace can be listed") {
            let item = item.expect("an item of the workspace");
            let name = item.file_name();
            let skipped = ["target", "results", ".git", "baselines", "docs"];
            if skipped.iter().any(|skipped| name == *skipped) {
                continue;
            }
            let path = Path::new(folder).join(name);
            let kind = item.file_type().expect("its type");
            if kind.is_dir() {
                self.copy(root, &path.to_string_lossy(), replaced);
            } else if kind.is_file() && !replaced.contains_key(&*path.to_string_lossy()) {
                let content = std::fs::read(item.path()).expect("a file of the workspace");
                write_news(&self.sources.join(path), &content);
            }
        }
    }

    /// Runs cargo there and returns the programs that it made, by the names of their targets.
    pub fn build(&self, arguments: &[&str]) -> Result<BTreeMap<String, PathBuf>, Unbuilt> {
        let output = Command::new(env!("CARGO"))
            .args(arguments)
            .args(["--message-format", "json"])
            .current_dir(&self.sources)
            .env("CARGO_TARGET_DIR", &self.target)
            .env("RUSTFLAGS", "--cap-lints=allow")
            .output()
            .expect("cargo runs");
        let (mut programs, mut unbuilt) = (BTreeMap::new(), Unbuilt::default());
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let said: Value = serde_json::from_str(line).unwrap_or_default();
            let target = said["target"]["name"].as_str();
            if let (Some(name), Some(program)) = (target, said["executable"].as_str()) {
                programs.insert(name.replace('-', "_"), PathBuf::from(program));
            }
            if said["message"]["level"] == "error" {
                self.note_error(&said["message"], &mut unbuilt);
            }
        }
        if output.status.success() {
            return Ok(programs);
        }
        if unbuilt.messages.is_empty() {
            unbuilt.messages = String::from_utf8_lossy(&output.stderr).into_owned();
        }
        Err(unbuilt)
    }

    fn note_error(&self, message: &Value, unbuilt: &mut Unbuilt) {
        unbuilt.messages += message["rendered"].as_str().unwrap_or_default();
        for span in message["spans"].as_array().into_iter().flatten() {
            let file = span["file_name"].as_str().unwrap_or_default();
            let text = std::fs::read(self.sources.join(file)).unwrap_or_default();
            let end = span["byte_end"].as_u64().unwrap_or_default() as usize;
            let before = String::from_utf8_lossy(&text[..end.min(text.len())]).into_owned();
            let switch = before.rsplit("crate::planted::is(").next();
            let number = switch.and_then(|rest| rest.split(')').next()?.parse().ok());
            if span["is_primary"] == true {
                unbuilt.numbers.extend::<Option<usize>>(number);
            }
        }
    }
}

/// Why a copy is not built.
#[derive(Debug, Default)]
pub struct Unbuilt {
    pub messages: String,
    /// The changes that seem to be at fault.
    pub numbers: BTreeSet<usize>,
}

/// A file that stays as it is keeps its time, and cargo what it built of it.
fn write_news(path: &Path, content: &[u8]) {
    if std::fs::read(path).is_ok_and(|known| known == content) {
        return;
    }
    let folder = path.parent().expect("a file is in a folder");
    std::fs::create_dir_all(folder).expect("a folder of the copy");
    std::fs::write(path, content).expect("a file of the copy");
}

/// A program that was changed may eat memory. In KiB.
const MEMORY_MAX: u64 = 6 << 20;

/// A program of the copy with these changes switched on, which ends when it takes too much.
pub fn limited(program: &Path, switches: &str, cpu_seconds: u64) -> Command {
    let mut command = Command::new("sh");
    let limits = format!("ulimit -v {MEMORY_MAX}; ulimit -t {cpu_seconds}; exec \"$0\" \"$@\"");
    command
        .args(["-c", &limits])
        .arg(program)
        .env("SYNOD_PLANTED", switches)
        .env("RUST_BACKTRACE", "0")
        // That is meant for the hunt. Tests that read it as well would exceed their time, with a bug or without.
        .env_remove("SYNOD_SEEDS")
        // A property that fails is to say so, not to find the smallest case and write it down.
        .env("PROPTEST_MAX_SHRINK_ITERS", "0")
        .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    command
}

/// A program of tests, which may also wait for something that never comes.
pub fn limited_test(program: &Path, switches: &str, cpu_seconds: u64) -> Command {
    let mut command = limited(Path::new("timeout"), switches, cpu_seconds);
    command.arg((20 * cpu_seconds).to_string()).arg(program);
    command
}

#[test]
fn a_copy_that_is_made_again_has_nothing_to_build_again() {
    let [first, second] = [(); 2].map(|()| {
        let copy = Workspace::new("made-again", BTreeMap::new());
        let library = copy.sources.join("engine/src/lib.rs");
        let written = library.metadata().and_then(|file| file.modified());
        written.expect("it was copied")
    });
    assert_eq!(first, second);
}
