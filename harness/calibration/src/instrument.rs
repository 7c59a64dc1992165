//! `synod load` and `synod run`, started as anybody would start them.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use synod_process::child::{self, Stderr};
use synod_process::proc_fs::{all_processes, descends_from};
use synod_process::progress::Progress;
use synod_records::names;
use synod_records::run_result::{RATE_PROBLEM, RunResult};

use crate::arguments::Plant;
use crate::stub::{Behaviour, Stub};

const PLANTED_STRETCH: f64 = 1.03;
const PLANTED_STALL: Duration = Duration::from_millis(500);
/// Within the window, and after the stall of a server.
const PLANTED_STALL_AFTER: Duration = Duration::from_millis(2_800);

pub struct Instrument<'a> {
    folder: &'a Path,
    data: Option<&'a Path>,
    plant: Option<Plant>,
    progress: &'a Progress,
    /// What the loads and runs have said about themselves.
    pub problems: Vec<String>,
    /// What a reader should know about how they were made.
    pub cautions: Vec<String>,
}

impl<'a> Instrument<'a> {
    /// Every load and run is kept below `folder`.
    pub fn new(
        folder: &'a Path,
        data: Option<&'a Path>,
        plant: Option<Plant>,
        progress: &'a Progress,
    ) -> Instrument<'a> {
        Instrument {
            folder,
            data,
            plant,
            progress,
            problems: Vec::new(),
            cautions: Vec::new(),
        }
    }

    /// Loads a server that behaves like this. `flags` are separated by blanks.
    pub fn load(
        &mut self,
        name: &str,
        behaviour: Behaviour,
        flags: &str,
    ) -> anyhow::Result<RunResult> {
        let is_slow = self.plant == Some(Plant::Slowdown);
        let stretch = if is_slow { PLANTED_STRETCH } else { 1.0 };
        let stub = Stub::start(behaviour, stretch).context("the stub does not start")?;
        let mut command = child::synod()?;
        command.args(["load", &format!("redis://{}", stub.address)]);
        std::thread::scope(|scope| {
            if self.plant == Some(Plant::Stall) {
                scope.spawn(stall_load_process);
            }
            self.perform(command, name, flags)
        })
    }

    /// Runs a cluster of Synod.
    pub fn run(&mut self, name: &str, flags: &str) -> anyhow::Result<RunResult> {
        let mut command = child::synod()?;
        command.arg("run");
        if let Some(data) = self.data {
            command.arg("--data").arg(data);
        }
        self.perform(command, name, flags)
    }

    fn perform(
        &mut self,
        mut command: Command,
        name: &str,
        flags: &str,
    ) -> anyhow::Result<RunResult> {
        self.progress.live(&format!("  {name}"));
        command
            .args(flags.split(' '))
            .args(["--json", "--name", name]);
        command.arg("--out").arg(self.folder.join(names::RUNS));
        let ended = child::output(&mut command, Stderr::Kept)?;
        let result: RunResult = serde_json::from_slice(&ended.stdout)
            .map_err(|_| anyhow::anyhow!("{name}: {}", child::complaint(&ended)))?;
        // Some of these servers are meant to fall behind.
        let problems = result.problems.iter();
        let problems = problems.filter(|problem| !problem.starts_with(RATE_PROBLEM));
        self.problems
            .extend(problems.map(|problem| format!("{name}: {problem}")));
        Ok(result)
    }
}

/// Stops the process that plays the clients for a moment, as a busy machine might.
fn stall_load_process() {
    std::thread::sleep(PLANTED_STALL_AFTER);
    let (processes, own) = (all_processes(), std::process::id().cast_signed());
    let is_load = |id: &&i32| {
        let words = std::fs::read_to_string(format!("/proc/{id}/cmdline")).unwrap_or_default();
        descends_from(&processes, **id, own) && words.contains("\0load-process\0")
    };
    let found = processes.keys().find(is_load);
    if let Some(load) = found.and_then(|id| Pid::from_raw(*id)) {
        // If it has ended, the fault is not found, and that is what the calibration shows.
        let _ = kill_process(load, Signal::STOP);
        std::thread::sleep(PLANTED_STALL);
        let _ = kill_process(load, Signal::CONT);
    }
}
