//! `calibration.json`: what a machine and the instrument on it can show, and what they can't.

use std::path::Path;

use serde::{Deserialize, Serialize};
use synod_process::environment::{Calibrated, Environment};
use synod_process::utc::unix_seconds_now;

use crate::generator::Lateness;
use crate::machine_use::MachineUse;
use crate::{file, names};

/// Raised when a key changes its meaning or goes away.
pub const SCHEMA_VERSION: u32 = 1;

/// What `synod calibrate` found. A part that was not asked for is absent or empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Calibration {
    /// The version of this format.
    pub schema_version: u32,
    /// The command that repeats it.
    pub command_line: String,
    /// When it ended, in seconds since 1970.
    pub unix_time_s: u64,
    /// The machine and the build.
    #[cfg_attr(test, schemars(with = "crate::schema::Environment"))]
    pub machine: Environment,
    /// One sentence for each reason not to trust figures that are measured here now.
    pub problems: Vec<String>,
    /// One sentence for each thing to keep in mind when reading such figures.
    pub cautions: Vec<String>,
    /// Whether a fault was planted, to see it found. No result refers to such a calibration.
    pub planted: bool,
    /// What happened while all cores were asked to work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cores: Option<BusyCores>,
    /// What it costs to read the clock, and how exactly a sleep ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
    /// Round trips of small packets.
    pub round_trips: Vec<RoundTrip>,
    /// Synced writes at rising rates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskLimits>,
    /// Figures of servers whose behaviour is known, as the load measured them.
    pub answers: Vec<Answer>,
    /// How fast and how punctual the load can be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generator: Option<GeneratorLimits>,
    /// How much equal runs of Synod differ.
    pub scatter: Vec<Scatter>,
}

/// Every core did the same work again and again.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BusyCores {
    /// Who got the cores.
    pub used: MachineUse,
    /// The work done in a slow tenth of a second (p10), divided by that of a fast one (p90): 1 on a steady machine.
    pub steadiness: f64,
    /// Whether the kernel counts interrupts apart. If not, they are part of the CPU time of whoever runs.
    pub counts_interrupts: bool,
}

/// The monotonic clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Clock {
    /// What the kernel reads the time from.
    pub source: String,
    /// One reading.
    pub read_ns: f64,
    /// How much too late a sleep of a millisecond ends.
    pub oversleep_us: Lateness,
}

/// There and back.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RoundTrip {
    /// `loopback`, the name of a network, or `peer` for the machine that `--peer` named.
    pub path: String,
    /// How long it took.
    pub time_us: Lateness,
}

/// The disk of the data.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskLimits {
    /// Synced writes of 4 KiB, from the lowest rate to the highest.
    pub steps: Vec<DiskStep>,
    /// The highest rate that it took without stalls; absent if it stalled at the lowest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calm_syncs_per_s: Option<u64>,
    /// The next rate, at which it stalled or fell behind; absent if it took all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttled_syncs_per_s: Option<u64>,
    /// What it takes in synced writes of 1 MiB.
    pub bytes_per_s: u64,
}

/// One rate of synced writes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskStep {
    /// What was asked for.
    pub asked_per_s: u64,
    /// What was done.
    pub done_per_s: u64,
    /// How long a write and its sync took.
    pub time_us: Lateness,
    /// The share of the time that the writers spent in writes that took ten times as long as the median of the lowest rate, and 5 ms at least.
    pub stalled_share: f64,
}

/// A figure whose true value is known.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Answer {
    /// How the server behaved.
    pub server: String,
    /// `open loop` or `closed loop`.
    pub loop_kind: String,
    /// Which figure, with its unit.
    pub figure: String,
    /// What follows from the behaviour.
    pub asked: f64,
    /// What the load measured.
    pub found: f64,
}

/// The load process against a server that answers at once.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GeneratorLimits {
    /// Commands per second that its one thread could send to a Redis if it never had to wait.
    pub ceiling_per_s: u64,
    /// The same with the client of Synod, from the equal runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub synod_ceiling_per_s: Option<u64>,
    /// The rate of an open loop.
    pub rate_per_s: u64,
    /// How long after their intended start its commands left.
    pub lateness_us: Lateness,
}

/// One figure over equal runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Scatter {
    /// `throughput_per_s`, `p50_us` or `p99_us`.
    pub figure: String,
    /// Of each run.
    pub runs: Vec<f64>,
    /// The standard deviation of their logarithms: 0.1 is about 10 %.
    pub scatter: f64,
    /// Runs on each side, and the smallest change as a share that so many would show in nine of ten cases.
    pub smallest_changes: Vec<(u32, f64)>,
}

/// This machine with its disk at `data`, and what the newest calibration in the folder `results` says about it.
pub fn calibrated_machine(data: &Path, results: &Path) -> Environment {
    let machine = this_machine(data);
    Environment {
        calibration: Calibration::newest(results, &machine),
        ..machine
    }
}

/// This machine with its disk at `data`, and what it grants to the transport.
pub fn this_machine(data: &Path) -> Environment {
    Environment {
        udp_buffer_limit_bytes: synod_transport::receive_buffer_limit(),
        ..Environment::look(data)
    }
}

impl Answer {
    /// By which share the load was wrong.
    pub fn error(&self) -> f64 {
        self.found / self.asked - 1.0
    }
}

impl Calibration {
    /// That of a folder, if `synod calibrate` wrote it.
    pub fn read(folder: &Path) -> anyhow::Result<Option<Calibration>> {
        file::read_versioned(&folder.join(names::CALIBRATION), SCHEMA_VERSION)
    }

    /// The newest complete one of this machine among the folders in `results`.
    fn newest(results: &Path, machine: &Environment) -> Option<Calibrated> {
        let folders = std::fs::read_dir(results).ok()?.flatten();
        // One that can't be read must not keep anybody from measuring.
        let all = folders.filter_map(|folder| Calibration::read(&folder.path()).ok()?);
        let fitting = all.filter(|calibration| calibration.machine.is_same_machine(machine));
        let summaries = fitting.filter_map(|calibration| calibration.summary());
        // One that was made while the clock was ahead would hide all that were made since.
        let now = unix_seconds_now();
        summaries.max_by_key(|summary| (summary.unix_time_s <= now, summary.unix_time_s))
    }

    /// What results keep of it. `None` if a part is missing, or a fault was planted.
    pub fn summary(&self) -> Option<Calibrated> {
        let scatter = |figure: &str| {
            let found = self.scatter.iter().find(|it| it.figure == figure);
            found.map(|found| found.scatter)
        };
        let is_whole = self.cores.is_some() && !self.answers.is_empty();
        (is_whole && !self.planted).then_some(Calibrated {
            unix_time_s: self.unix_time_s,
            problems: self.problems.clone(),
            throughput_scatter: scatter("throughput_per_s")?,
            p50_scatter: scatter("p50_us")?,
            p99_scatter: scatter("p99_us")?,
            throttled_syncs_per_s: self.disk.as_ref()?.throttled_syncs_per_s,
            disk_bytes_per_s: self.disk.as_ref()?.bytes_per_s,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(unix_time_s: u64) -> Calibration {
        let scatter = |figure: &str| Scatter {
            figure: figure.into(),
            runs: Vec::new(),
            scatter: 0.1,
            smallest_changes: Vec::new(),
        };
        Calibration {
            schema_version: SCHEMA_VERSION,
            unix_time_s,
            cores: Some(BusyCores {
                used: MachineUse::default(),
                steadiness: 1.0,
                counts_interrupts: false,
            }),
            disk: Some(DiskLimits {
                steps: Vec::new(),
                calm_syncs_per_s: None,
                throttled_syncs_per_s: None,
                bytes_per_s: 1,
            }),
            answers: vec![Answer {
                server: String::new(),
                loop_kind: String::new(),
                figure: String::new(),
                asked: 1.0,
                found: 1.0,
            }],
            scatter: ["throughput_per_s", "p50_us", "p99_us"].map(scatter).into(),
            ..Calibration::default()
        }
    }

    #[test]
    fn results_refer_to_the_newest_whole_calibration_of_their_machine() {
        let results = tempfile::tempdir().unwrap();
        let newest = || Calibration::newest(results.path(), &Environment::default());
        assert!(newest().is_none());
        let changes: [fn(&mut Calibration); 8] = [
            |_| (),
            |_| (),
            |it| it.planted = true,
            |it| it.disk = None,
            |it| it.cores = None,
            |it| it.machine.cpu_quota_cores = Some(0.5),
            |it| it.schema_version = 99,
            |it| it.unix_time_s = u64::MAX,
        ];
        for (change, time) in changes.iter().zip(1..) {
            let mut calibration = complete(time);
            change(&mut calibration);
            let folder = results.path().join(time.to_string());
            file::write(&folder.join(names::CALIBRATION), &calibration).unwrap();
        }
        assert_eq!(newest().map(|found| found.unix_time_s), Some(2));
    }
}
