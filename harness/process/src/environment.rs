//! The machine and the build that a result belongs to.

mod disk;

use std::path::Path;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use crate::control_groups::ControlGroups;
use crate::proc_fs::{kibibytes, value};
pub use disk::Disk;

const UNKNOWN: &str = "unknown";

/// What this program was built from.
#[derive(Clone, Copy, Debug)]
pub struct Build {
    pub commit: &'static str,
    pub rustc: &'static str,
    /// `release` or `debug`.
    pub profile: &'static str,
}

static BUILD: OnceLock<Build> = OnceLock::new();

impl Build {
    /// Called once by `main`, whose crate is the only one that has to be compiled again for each commit.
    pub fn stamp(self) {
        BUILD.get_or_init(|| self);
    }

    pub fn current() -> Build {
        let unknown = Build {
            commit: UNKNOWN,
            rustc: UNKNOWN,
            profile: UNKNOWN,
        };
        BUILD.get().copied().unwrap_or(unknown)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Environment {
    pub kernel: String,
    pub architecture: String,
    pub cpu: String,
    pub cores: usize,
    pub memory_bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_quota_cores: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub udp_buffer_limit_bytes: Option<u64>,
    pub governor: String,
    pub data: Disk,
    pub rustc: String,
    pub build_profile: String,
    pub commit: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calibration: Option<Calibrated>,
}

/// What `synod calibrate` last found on a machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Calibrated {
    pub unix_time_s: u64,
    pub problems: Vec<String>,
    pub throughput_scatter: f64,
    pub p50_scatter: f64,
    pub p99_scatter: f64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttled_syncs_per_s: Option<u64>,
    pub disk_bytes_per_s: u64,
}

impl Environment {
    /// `data` is where the replicas write.
    pub fn look(data: &Path) -> Environment {
        let cpuinfo = read("/proc/cpuinfo");
        let cpu = value(&cpuinfo, "model name").unwrap_or(UNKNOWN);
        let build = Build::current();
        let memory_bytes = kibibytes(&read("/proc/meminfo"), "MemTotal").unwrap_or(0);
        let groups = ControlGroups::own();
        let memory_limit = groups.memory_limit().map(|(bytes, _)| bytes);
        Environment {
            kernel: line("/proc/sys/kernel/osrelease"),
            architecture: std::env::consts::ARCH.into(),
            cpu: cpu.to_owned(),
            cores: std::thread::available_parallelism().map_or(0, |cores| cores.get()),
            memory_bytes,
            cpu_quota_cores: groups.cpu_quota_cores(),
            memory_limit_bytes: memory_limit.filter(|bytes| *bytes < memory_bytes),
            udp_buffer_limit_bytes: None,
            governor: line("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
            data: Disk::of(data),
            rustc: build.rustc.into(),
            build_profile: build.profile.into(),
            commit: build.commit.into(),
            calibration: None,
        }
    }

    /// Whether what was found out about one holds for the other, whatever was built there.
    pub fn is_same_machine(&self, other: &Environment) -> bool {
        self.summary() == other.summary()
    }

    /// Machine, disk and profile of the build. Runs that differ in these are no repeats of each other.
    pub fn conditions(&self) -> String {
        let limit = |bytes| format!(", UDP buffers of {} KiB", bytes >> 10);
        let limit = self.udp_buffer_limit_bytes.map(limit).unwrap_or_default();
        format!("{}, {} build{limit}", self.summary(), self.build_profile)
    }

    /// Reasons why figures of this machine or build would mislead.
    pub fn caveats(&self) -> Vec<String> {
        let mut caveats = Vec::new();
        if let Some(why) = self.data.why_not_durable() {
            caveats.push(format!(
                "the data directory is {why}: nothing is durable, use --data on a disk that syncs"
            ));
        }
        if self.data.delays_shared_syncs() {
            caveats.push(format!(
                "replicas that share this btrfs wait for each other at every sync: use `mount -o remount,ssd {}`",
                self.data.mount_point
            ));
        }
        if self.build_profile != "release" {
            caveats.push(format!(
                "this is a {} build: its figures mean nothing, use --release",
                self.build_profile
            ));
        }
        if self.governor == "powersave" {
            caveats.push("the CPU governor is powersave: figures will vary".into());
        }
        if let Some(cores) = self.cpu_quota_cores {
            caveats.push(format!(
                "a control group allows {cores} cores: beyond that everything stands still for a while, which shows in the tails"
            ));
        }
        if let Some(bytes) = self.udp_buffer_limit_bytes {
            caveats.push(format!(
                "UDP buffers are limited to {} KiB, which slows QUIC under heavy loads, but not TCP: \
                 use `sysctl -w net.core.rmem_max=4194304 net.core.wmem_max=4194304`",
                bytes >> 10
            ));
        }
        let calibrated = self.calibration.iter().flat_map(|it| &it.problems);
        caveats.extend(calibrated.map(|problem| format!("the last calibration found: {problem}")));
        caveats
    }

    /// One line for a report.
    pub fn summary(&self) -> String {
        let cores = self
            .cpu_quota_cores
            .map(|cores| format!(", limited to {cores} cores"));
        let memory = self
            .memory_limit_bytes
            .map(|bytes| format!(", limited to {} MiB", bytes >> 20));
        format!(
            "{} x {}{}, {} GiB{}, {} on {} ({}), kernel {}",
            self.cores,
            self.cpu,
            cores.unwrap_or_default(),
            self.memory_bytes >> 30,
            memory.unwrap_or_default(),
            self.data.filesystem,
            self.data.device,
            self.data.scheduler,
            self.kernel
        )
    }
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

fn line(path: &str) -> String {
    match read(path).trim() {
        "" => UNKNOWN.into(),
        text => text.into(),
    }
}
