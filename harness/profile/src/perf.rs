//! `perf` as a tool: what it may do on this machine, a recording of one process, and its samples as stacks.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use synod_process::child::{output_within, wait_or_kill};
use synod_process::failure::{one_line, usage};
use synod_process::interrupt;

use crate::stacks::Stacks;

/// Not a divisor of any timer's frequency, so that samples do not march in step with one. Often enough that a process
/// which uses a tenth of a CPU has thousands of samples in ten seconds: the error of its sum by chance is 2 %.
const SAMPLES_PER_S: u32 = 3_989;
/// perf ends within this time after its signal.
const STOP_MAX: Duration = Duration::from_secs(20);
/// An attempt to record nothing ends within this time.
const ATTEMPT_MAX: Duration = Duration::from_secs(60);
/// The same for reading a recording. perf may wait for a server of debug symbols meanwhile.
const SCRIPT_MAX: Duration = Duration::from_secs(1_800);

/// What perf may record here.
#[derive(Clone, Debug)]
pub struct Perf {
    scope: Scope,
    /// The kernel may allow fewer than we would like. It lowers its limit by itself when samples take long.
    pub samples_per_s: u32,
    /// What it may not record, each with the remedy.
    pub limits: Vec<String>,
}

/// What is sampled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// Every CPU, whoever runs there; our processes are picked out afterwards. Nothing is done at a context switch, so
    /// processes that switch often neither pay for it nor lose samples: with a timer per thread, a tenth is lost.
    Machine,
    /// Only our processes, kernel included.
    Processes,
    /// Only our processes, and only their user space.
    ProcessesInUserSpace,
}

impl Scope {
    const ALL: [Scope; 3] = [
        Scope::Machine,
        Scope::Processes,
        Scope::ProcessesInUserSpace,
    ];

    fn event(self) -> &'static str {
        match self {
            // Idle CPUs are not recorded.
            Scope::Machine => "cpu-clock:I",
            Scope::Processes => "cpu-clock",
            Scope::ProcessesInUserSpace => "cpu-clock:u",
        }
    }

    /// Where the kernel may not be recorded, perf leaves it out without a word, unless nothing else was asked for.
    fn tried_event(self) -> &'static str {
        match self {
            Scope::Processes => "cpu-clock:k",
            Scope::Machine | Scope::ProcessesInUserSpace => self.event(),
        }
    }

    fn limit(self, paranoid: &str) -> Option<String> {
        let remedy = "remedy: root, or `sysctl kernel.perf_event_paranoid=-1`";
        let set_to = format!("kernel.perf_event_paranoid is {paranoid}");
        match self {
            Scope::Machine => None,
            Scope::Processes => Some(format!(
                "each thread is sampled by itself ({set_to}): what happens around context switches is missed and \
                 part of the residual; {remedy}"
            )),
            Scope::ProcessesInUserSpace => Some(format!(
                "the kernel is not recorded ({set_to}): its stages are missing and the residual is what it spent; \
                 {remedy}"
            )),
        }
    }
}

impl Perf {
    /// Tries what the profile needs. An error is the caller's to correct: not installed, or not permitted at all.
    pub fn find(scratch: &Path) -> anyhow::Result<Perf> {
        let paranoid = setting("perf_event_paranoid");
        let samples_max = setting("perf_event_max_sample_rate")
            .parse()
            .unwrap_or(u32::MAX);
        let mut refusal = String::new();
        for scope in Scope::ALL {
            let mut perf = Perf {
                scope,
                samples_per_s: samples_max.clamp(1, SAMPLES_PER_S),
                limits: scope.limit(&paranoid).into_iter().collect(),
            };
            let tried = perf.attempt(scratch)?;
            if tried.status.success() {
                perf.limits
                    .extend(symbols_limit().filter(|_| perf.sees_kernel()));
                perf.limits.extend(hardware_limit());
                return Ok(perf);
            }
            refusal = last_words(&tried);
        }
        Err(usage(format!(
            "perf may not record (kernel.perf_event_paranoid is {paranoid}): {refusal}; remedy: root, or \
             `sysctl kernel.perf_event_paranoid=-1`"
        )))
    }

    /// Whether there are samples of what the processes do in the kernel.
    pub fn sees_kernel(&self) -> bool {
        self.scope != Scope::ProcessesInUserSpace
    }

    /// Starts recording the processes `pids`, at most for `seconds`.
    pub fn record(&self, pids: &[i32], data: &Path, seconds: u32) -> anyhow::Result<Recording> {
        let mut command = self.command(self.scope.event(), data);
        match self.scope {
            Scope::Machine => {
                command.arg("--all-cpus");
            }
            Scope::Processes | Scope::ProcessesInUserSpace => {
                let pids: Vec<String> = pids.iter().map(i32::to_string).collect();
                command.arg("--pid").arg(pids.join(","));
            }
        }
        command.args(["--", "sleep", &seconds.to_string()]);
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .context("perf does not start")?;
        Ok(Recording {
            child: Some(child),
            data: data.to_owned(),
        })
    }

    fn attempt(&self, scratch: &Path) -> anyhow::Result<Output> {
        let folder = tempfile::tempdir_in(scratch)
            .with_context(|| format!("{}: cannot be written", scratch.display()))?;
        let data = folder.path().join("perf.data");
        let mut command = self.command(self.scope.tried_event(), &data);
        if self.scope == Scope::Machine {
            command.arg("--all-cpus");
        }
        let output = output_within(command.args(["--", "true"]), ATTEMPT_MAX);
        output.map_err(|error| {
            usage(format!(
                "perf does not work ({error}); remedy: install it (Debian: `apt install linux-perf`)"
            ))
        })
    }

    fn command(&self, event: &str, data: &Path) -> Command {
        let frequency = self.samples_per_s.to_string();
        let mut command = perf();
        command.args(["record", "--event", event, "--freq", &frequency]);
        command.args(["--call-graph", "fp", "--clockid", "CLOCK_MONOTONIC"]);
        if !self.sees_kernel() {
            // Recent kernels refuse an event that asks for their part of the stack, even if it never samples them.
            command.arg("--user-callchains");
        }
        command.args(["--no-buildid", "--no-buildid-cache", "--output"]);
        command.arg(data);
        command
    }
}

/// perf without the user's settings. One of them turns every stack upside down.
fn perf() -> Command {
    let mut command = Command::new("perf");
    command.env("PERF_CONFIG", "/dev/null");
    command
}

/// The value of a sysctl of the group `kernel`, or nothing.
fn setting(name: &str) -> String {
    let text = std::fs::read_to_string(format!("/proc/sys/kernel/{name}"));
    text.unwrap_or_default().trim().to_owned()
}

/// A kernel that hides its addresses lists all its functions at zero.
fn symbols_limit() -> Option<String> {
    let symbols = BufReader::new(File::open("/proc/kallsyms").ok()?);
    let mut lines = symbols.lines().map_while(Result::ok);
    let function = lines.find(|line| line.contains(" T "))?;
    function.trim_start_matches('0').starts_with(' ').then(|| {
        "the kernel hides the names of its functions: its time is not divided into stages, and may be counted for the \
         stage that called it; remedy: root, or `sysctl kernel.kptr_restrict=0`"
            .to_owned()
    })
}

/// No counters of the CPU: samples come from a timer, and nothing is known about cache misses.
fn hardware_limit() -> Option<String> {
    let words = ["stat", "--event", "cycles", "--", "true"];
    let output = output_within(perf().args(words), ATTEMPT_MAX).ok()?;
    let text = String::from_utf8_lossy(&output.stderr);
    (!output.status.success() || text.contains("not supported") || text.contains("not counted")).then(|| {
        "no hardware counters (usual in a virtual machine): samples come from a timer, cycles and cache misses are \
         unknown; remedy: bare metal, or `synod profile --instructions`"
            .to_owned()
    })
}

fn last_words(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    // The reason follows on the line after this word.
    let line = text
        .lines()
        .find(|line| !matches!(line.trim(), "" | "Error:"));
    line.map_or_else(|| output.status.to_string(), one_line)
}

/// A perf that records. Dropped before its end, it is stopped, and what it recorded goes.
pub struct Recording {
    child: Option<Child>,
    data: PathBuf,
}

impl Recording {
    /// Ends the recording and waits until its file is whole.
    pub fn stop(&mut self) -> anyhow::Result<()> {
        let mut child = self.child.take().context("perf was stopped twice")?;
        let pid = Pid::from_child(&child);
        // It may have ended by itself already.
        let _ = kill_process(pid, Signal::INT);
        wait_or_kill(&mut child, STOP_MAX).context("perf record")?;
        // perf passes on the signal that ended it: the file tells whether the recording is good.
        let recorded = std::fs::metadata(&self.data).map_or(0, |metadata| metadata.len());
        anyhow::ensure!(
            recorded > 0,
            "perf recorded nothing: {}",
            last_words(&child.wait_with_output()?)
        );
        Ok(())
    }

    /// The samples of the process `pid` from `from` until `until`, in seconds of the monotonic clock.
    pub fn stacks(&self, pid: i32, from: f64, until: f64) -> anyhow::Result<Stacks> {
        let mut script = perf();
        script.args(["script", "--no-inline", "--ns"]);
        script.args(["--fields", "time,ip,sym,dso", "--pid", &pid.to_string()]);
        script.arg("--input").arg(&self.data);
        let output = output_within(&mut script, SCRIPT_MAX).context("perf script")?;
        // Ctrl-C reaches perf too, which then ends with only a part of the samples.
        interrupt::check()?;
        anyhow::ensure!(
            output.status.success(),
            "perf script: {}",
            last_words(&output)
        );
        Stacks::of_script(&String::from_utf8_lossy(&output.stdout), from, until)
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        if self.child.is_some() {
            // The recording is given up: only that perf is gone matters, and `stop` sees to that.
            let _ = self.stop();
            let _ = std::fs::remove_file(&self.data);
        }
    }
}
