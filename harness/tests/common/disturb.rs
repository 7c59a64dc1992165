//! Finds the processes of a command that runs, and the moment to do something to them.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use rustix::process::Pid;

use super::{Finished, synod};

/// It is told when the first second of the window is over.
pub const FIRST_SECOND: &str = " measured ";

/// Calls `disturb` with the id of the process when that prints `cue`, if it ever does.
pub fn disturbed_at(cue: &str, arguments: &[&str], disturb: impl FnOnce(u32)) -> Finished {
    let mut child = synod()
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let lines = BufReader::new(child.stderr.take().expect("piped")).lines();
    let (mut stderr, mut disturb) = (String::new(), Some(disturb));
    for line in lines.map_while(Result::ok) {
        stderr.push_str(&format!("{line}\n"));
        if let Some(disturb) = disturb.take_if(|_| line.contains(cue)) {
            disturb(child.id());
        }
    }
    let output = child.wait_with_output().expect("our child");
    Finished {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).expect("utf-8"),
        stderr,
    }
}

/// The process that has this file of the run with results in `out`.
pub fn process_of(out: &Path, file: &str) -> Pid {
    let config = out.join("test").join(file);
    let all = std::fs::read_dir("/proc").expect("proc is mounted");
    let all = all.flatten().map(|entry| entry.path());
    one_with(all, config.to_str().expect("utf-8"))
}

/// The child of `process` that has this argument.
pub fn child_with(process: u32, word: &str) -> Pid {
    one_with(children(process).into_iter(), word)
}

fn one_with(processes: impl Iterator<Item = PathBuf>, word: &str) -> Pid {
    let has_it = |process: &PathBuf| {
        let line = std::fs::read(process.join("cmdline")).unwrap_or_default();
        let mut arguments = line.split(|byte| *byte == 0);
        arguments.any(|argument| argument == word.as_bytes())
    };
    let found = processes.filter(has_it).find_map(|it| id_of(&it));
    found.unwrap_or_else(|| panic!("no process has {word}"))
}

/// Their folders in `/proc`. All threads count: replicas are started by one of their own, which has ended.
pub fn children(process: u32) -> Vec<PathBuf> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task"));
    let threads = threads.into_iter().flatten().flatten();
    let lists = threads.map(|thread| std::fs::read_to_string(thread.path().join("children")));
    let lists: Vec<String> = lists.filter_map(Result::ok).collect();
    let ids = lists.iter().flat_map(|list| list.split_whitespace());
    ids.map(|id| Path::new("/proc").join(id)).collect()
}

/// The process that has this folder in `/proc`.
pub fn id_of(process: &Path) -> Option<Pid> {
    Pid::from_raw(process.file_name()?.to_str()?.parse().ok()?)
}
