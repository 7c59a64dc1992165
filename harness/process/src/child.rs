//! Runs another program to its end, for a command that consists of others.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};

use crate::failure::{one_line, usage};
use crate::{interrupt, log};

const POLL: Duration = Duration::from_millis(20);
const POLL_MIN: Duration = Duration::from_micros(200);
/// A process that waits for a disk outlives SIGKILL, and is left behind after this time.
const KILL_MAX: Duration = Duration::from_secs(5);

/// What becomes of a program's stderr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stderr {
    /// Its progress is ours.
    Shown,
    Kept,
}

/// This program, under the name that its results record.
pub fn synod() -> anyhow::Result<Command> {
    let own = std::env::current_exe().context("the path of this program is unknown")?;
    let mut command = Command::new(own);
    command.arg0("synod");
    Ok(command)
}

/// Returns when the program has ended, whatever its exit code. After a signal, it is told to end and has its time to clean up.
pub fn output(command: &mut Command, stderr: Stderr) -> anyhow::Result<Output> {
    interrupt::check()?;
    let name = command.get_program().display().to_string();
    // Unlike a pipe, a file is never full.
    let file = || tempfile::tempfile().context("no temporary file");
    let (out, errors) = (file()?, file()?);
    command.stdin(Stdio::null()).stdout(out.try_clone()?);
    match stderr {
        Stderr::Shown => log::flush(),
        Stderr::Kept => drop(command.stderr(errors.try_clone()?)),
    }
    let started = command.spawn();
    let mut child = started.map_err(|error| usage(format!("{name} does not start: {error}")))?;
    let lost = || format!("{name} was lost");
    while child.try_wait().with_context(lost)?.is_none() {
        if interrupt::is_heard() {
            tell_to_end(&child).with_context(lost)?;
            break;
        }
        std::thread::sleep(POLL);
    }
    let status = child.wait().with_context(lost)?;
    interrupt::check()?;
    Ok(Output {
        status,
        stdout: content(out)?,
        stderr: content(errors)?,
    })
}

/// A process that is stopped gets SIGTERM only when it goes on.
fn tell_to_end(child: &Child) -> rustix::io::Result<()> {
    kill_process(Pid::from_child(child), Signal::TERM)?;
    kill_process(Pid::from_child(child), Signal::CONT)
}

/// Like [`Command::output`], for a program that is not ours and may hang. It is killed after `max`, and the error is [`too_slow`].
pub fn output_within(command: &mut Command, max: Duration) -> io::Result<Output> {
    let (out, errors) = (tempfile::tempfile()?, tempfile::tempfile()?);
    command.stdout(out.try_clone()?).stderr(errors.try_clone()?);
    let mut child = command.stdin(Stdio::null()).spawn()?;
    Ok(Output {
        status: wait_or_kill(&mut child, max)?,
        stdout: content(out)?,
        stderr: content(errors)?,
    })
}

/// Waits for a program to end. It is killed after `max`, and the error is [`too_slow`].
pub fn wait_or_kill(child: &mut Child, max: Duration) -> io::Result<ExitStatus> {
    wait_within(child, max).inspect_err(|_| {
        let _ = child.kill().and_then(|()| wait_within(child, KILL_MAX));
    })
}

/// Waits for a program to end. After `max`, it is left running, and the error is [`too_slow`].
pub fn wait_within(child: &mut Child, max: Duration) -> io::Result<ExitStatus> {
    let began = Instant::now();
    loop {
        match child.try_wait()? {
            Some(status) => return Ok(status),
            None if began.elapsed() >= max => return Err(too_slow(max)),
            // Faults are timed with short programs, so their end must not be noticed late.
            None => std::thread::sleep((began.elapsed() / 16).clamp(POLL_MIN, POLL)),
        }
    }
}

/// The error for a program that has not ended after `max`.
pub fn too_slow(max: Duration) -> io::Error {
    let why = format!("it did not end within {} s", max.as_secs_f64());
    io::Error::new(io::ErrorKind::TimedOut, why)
}

/// Why a program failed: the last thing that it said, and the signal if one has ended it.
pub fn complaint(output: &Output) -> String {
    let errors = String::from_utf8_lossy(&output.stderr);
    let ended = format!("it ended with {}", output.status);
    match (errors.lines().last().map(one_line), output.status.code()) {
        (Some(line), Some(_)) => line,
        (Some(line), None) => format!("{ended} after `{line}`"),
        (None, _) => ended,
    }
}

fn content(mut file: File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_a_pipe_holds_arrives_and_so_does_the_complaint() {
        let script = "head -c 300000 /dev/zero; echo a >&2; echo why >&2; exit 3";
        let ended = output(Command::new("sh").args(["-c", script]), Stderr::Kept).unwrap();
        assert_eq!(
            (ended.status.code(), ended.stdout.len()),
            (Some(3), 300_000)
        );
        assert_eq!(complaint(&ended), "why");
        let missing = output(&mut Command::new("no-such-program"), Stderr::Kept);
        assert!(missing.unwrap_err().to_string().contains("no-such-program"));
    }

    #[test]
    fn a_killed_program_is_told_by_its_signal() {
        let script = "echo measuring >&2; kill -9 $$";
        let ended = output(Command::new("sh").args(["-c", script]), Stderr::Kept).unwrap();
        assert_eq!(
            complaint(&ended),
            "it ended with signal: 9 (SIGKILL) after `measuring`"
        );
    }

    #[test]
    fn a_program_that_hangs_is_killed() {
        let run = |script, max| output_within(Command::new("sh").args(["-c", script]), max);
        let ended = run("head -c 300000 /dev/zero", Duration::from_secs(600));
        assert_eq!(ended.unwrap().stdout.len(), 300_000);
        let error = run("exec sleep 60", Duration::from_millis(50)).unwrap_err();
        assert_eq!(error.to_string(), "it did not end within 0.05 s");
    }

    #[test]
    fn a_program_that_is_stopped_ends_when_it_is_told_to() {
        let script = "trap 'exit 7' TERM; kill -STOP $$; exit 1";
        let mut child = Command::new("sh").args(["-c", script]).spawn().unwrap();
        let stopped = rustix::process::WaitOptions::UNTRACED;
        rustix::process::waitpid(Some(Pid::from_child(&child)), stopped).unwrap();
        tell_to_end(&child).unwrap();
        let ended = wait_or_kill(&mut child, Duration::from_secs(60));
        assert_eq!(ended.unwrap().code(), Some(7));
    }

    #[test]
    fn only_one_of_the_two_waits_ends_a_program() {
        let mut child = Command::new("sleep").arg("600").spawn().unwrap();
        assert!(wait_within(&mut child, POLL).is_err());
        assert!(child.try_wait().unwrap().is_none());
        assert!(wait_or_kill(&mut child, POLL).is_err());
        assert!(!child.wait().unwrap().success());
    }
}
