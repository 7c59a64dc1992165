//! `profile.json`: CPU per command by stage of the command path.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::{file, names};

/// Raised when a key changes its meaning or goes away.
pub const SCHEMA_VERSION: u32 = 1;

/// Where the CPU time of a run went.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Profile {
    /// The version of this format.
    pub schema_version: u32,
    /// How long the processes were recorded, inside the measured window.
    pub recorded_s: f64,
    /// How often each CPU was sampled.
    pub samples_per_s: u32,
    /// Commands that were applied meanwhile.
    pub commands: u64,
    /// What the machine does not permit, and what was done instead.
    pub limits: Vec<String>,
    /// The leader, a follower and the load.
    pub processes: Vec<ProcessProfile>,
}

impl Profile {
    /// The profile in a result folder, if there is one.
    pub fn read(folder: &Path) -> anyhow::Result<Option<Profile>> {
        let path = folder.join(names::PROFILE);
        match file::read(&path)? {
            Some(bytes) => file::parse(&path, &bytes, SCHEMA_VERSION..=SCHEMA_VERSION).map(Some),
            None => Ok(None),
        }
    }

    /// Stages as rows, processes as columns.
    pub fn table(&self) -> String {
        let mut text = format!("{:<16}", "µs per command");
        for process in &self.processes {
            text.push_str(&format!("{:>12} {:>6}", process.role, "%"));
        }
        for stage in Stage::ALL {
            if !self
                .processes
                .iter()
                .any(|process| process.of(stage).is_some())
            {
                continue;
            }
            text.push_str(&format!("\n{:<16}", stage.name()));
            for process in &self.processes {
                let (us, percent) = process.of(stage).map_or((0.0, 0.0), |share| {
                    (share.cpu_us_per_command, share.percent)
                });
                text.push_str(&format!("{us:>12.3} {percent:>6.1}"));
            }
        }
        self.add_sums(&mut text);
        self.add_events(&mut text);
        for limit in &self.limits {
            text.push_str(&format!("\nnote: {limit}"));
        }
        text
    }

    /// Events as rows. A command has few of them, so they are told for a thousand.
    fn add_events(&self, text: &mut String) {
        let replicas = || self.processes.iter().filter(|each| !each.events.is_empty());
        let Some(first) = replicas().next() else {
            return;
        };
        text.push_str(&format!(
            "\n\nevents per slot, and per 1,000 commands\n{:<22}",
            ""
        ));
        for replica in replicas() {
            text.push_str(&format!("{:>12} {:>9}", replica.role, ""));
        }
        for EventRate { metric, .. } in &first.events {
            text.push_str(&format!("\n{metric:<22}"));
            for replica in replicas() {
                let rate = replica.events.iter().find(|rate| rate.metric == *metric);
                let rate = rate.map_or((0.0, 0.0), |rate| (rate.per_slot, rate.per_command));
                text.push_str(&format!("{:>12.2} {:>9.2}", rate.0, 1_000.0 * rate.1));
            }
        }
    }

    fn add_sums(&self, text: &mut String) {
        let mut row = |name: &str, value: &dyn Fn(&ProcessProfile) -> String| {
            text.push_str(&format!("\n{name:<16}"));
            for process in &self.processes {
                text.push_str(&format!("{:>12} {:>6}", value(process), ""));
            }
        };
        row("all stages", &|process| {
            format!(
                "{:.3}",
                process
                    .stages
                    .iter()
                    .map(|share| share.cpu_us_per_command)
                    .sum::<f64>()
            )
        });
        row("measured CPU", &|process| {
            format!("{:.3}", process.cpu_us_per_command)
        });
        row("of that, copies", &ProcessProfile::copies);
        row("residual", &|process| {
            format!("{:+.1} %", process.residual_percent)
        });
        row("wait for a CPU", &|process| {
            format!("{:.3}", process.wait_us_per_command)
        });
    }
}

/// Where the CPU time of a process went.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProcessProfile {
    /// `leader`, `follower` or `client`.
    pub role: String,
    /// Its process id.
    pub pid: i32,
    /// How many samples were taken of it.
    pub samples: u64,
    /// Its CPU time by the kernel's account.
    pub measured_cpu_us: u64,
    /// Its CPU time by the samples: their number times their period.
    pub sampled_cpu_us: u64,
    /// By how much the sampled CPU differs from the measured one, in percent of the latter.
    pub residual_percent: f64,
    /// Its CPU time by the kernel's account, for each command.
    pub cpu_us_per_command: f64,
    /// How long its threads were ready to run and waited for a CPU, for each command.
    pub wait_us_per_command: f64,
    /// The part of its CPU time for each command that went into copying memory, over all stages.
    #[serde(default)]
    pub copy_us_per_command: Option<f64>,
    /// Its CPU time by stage of the command path.
    pub stages: Vec<StageShare>,
    /// How often it did what costs time however much is done at once. Only a replica counts this.
    #[serde(default)]
    pub events: Vec<EventRate>,
    /// Functions that no row of the table of stages names, most frequent first: the leaves of `other` and `kernel
    /// other`, and those that fell to `event loop` only because it called them.
    pub unknown: Vec<Unknown>,
}

impl ProcessProfile {
    /// The time for copies as a cell of a table. Earlier releases did not record it.
    pub fn copies(&self) -> String {
        self.copy_us_per_command
            .map_or(String::new(), |us| format!("{us:.3}"))
    }

    pub fn of(&self, stage: Stage) -> Option<&StageShare> {
        self.stages.iter().find(|share| share.stage == stage)
    }
}

/// The CPU time of a stage.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StageShare {
    /// The stage.
    pub stage: Stage,
    /// How many samples fell into it.
    pub samples: u64,
    /// Their share of all samples of the process.
    pub percent: f64,
    /// The same share of the process's measured CPU time, for each command. Of its sampled time, if the kernel was not sampled.
    pub cpu_us_per_command: f64,
}

/// How often something happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EventRate {
    /// The name of the metric that counts it.
    pub metric: String,
    /// For each command.
    pub per_command: f64,
    /// For each slot of the log.
    pub per_slot: f64,
}

/// A function that belongs to no stage by its name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Unknown {
    /// Its name.
    pub function: String,
    /// Its share of the samples of the process.
    pub percent: f64,
}

/// Where CPU time goes, in the order in which a command meets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    Load,
    Intake,
    Batch,
    Propose,
    Persist,
    Replicate,
    Accept,
    Choose,
    Apply,
    Reply,
    Quic,
    Crypto,
    /// The runtime between all these: polling tasks, timers, looking whether something has arrived.
    EventLoop,
    KernelNetwork,
    KernelDisk,
    /// Waiting, waking, and switching from one thread to another.
    KernelScheduling,
    KernelMemory,
    KernelOther,
    Other,
}

impl Stage {
    pub const ALL: [Stage; 19] = [
        Stage::Load,
        Stage::Intake,
        Stage::Batch,
        Stage::Propose,
        Stage::Persist,
        Stage::Replicate,
        Stage::Accept,
        Stage::Choose,
        Stage::Apply,
        Stage::Reply,
        Stage::Quic,
        Stage::Crypto,
        Stage::EventLoop,
        Stage::KernelNetwork,
        Stage::KernelDisk,
        Stage::KernelScheduling,
        Stage::KernelMemory,
        Stage::KernelOther,
        Stage::Other,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Stage::Load => "load generator",
            Stage::Intake => "intake",
            Stage::Batch => "batch",
            Stage::Propose => "propose",
            Stage::Persist => "persist",
            Stage::Replicate => "replicate",
            Stage::Accept => "accept",
            Stage::Choose => "choose",
            Stage::Apply => "apply",
            Stage::Reply => "reply",
            Stage::Quic => "QUIC",
            Stage::Crypto => "crypto",
            Stage::EventLoop => "event loop",
            Stage::KernelNetwork => "kernel network",
            Stage::KernelDisk => "kernel disk",
            Stage::KernelScheduling => "kernel switching",
            Stage::KernelMemory => "kernel memory",
            Stage::KernelOther => "kernel other",
            Stage::Other => "other",
        }
    }

    /// Whether samples fall here because no row knew better.
    pub fn catches_all(self) -> bool {
        matches!(self, Stage::EventLoop | Stage::KernelOther | Stage::Other)
    }
}
