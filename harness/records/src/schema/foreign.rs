//! Types of other crates as results have them. That they are the same is checked with values of the real ones, in
//! `published.rs`.
#![allow(dead_code, reason = "only their schemas are used")]

use schemars::JsonSchema;

/// A machine, and the build that ran there.
#[derive(JsonSchema)]
pub struct Environment {
    /// The release of the kernel.
    kernel: String,
    /// The architecture of the processor.
    architecture: String,
    /// The processor.
    cpu: String,
    /// How many CPUs a process may use.
    cores: usize,
    /// Main memory.
    memory_bytes: u64,
    /// The CPU time that a container or another control group allows, as a number of cores; absent without a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cpu_quota_cores: Option<f64>,
    /// The memory that it allows, if that is less than the machine has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    memory_limit_bytes: Option<u64>,
    /// The receive buffer of a UDP socket, if the system grants less than the transport asks for. The hosts of an inventory have `rmem_max_bytes` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    udp_buffer_limit_bytes: Option<u64>,
    /// The frequency governor of the processor.
    governor: String,
    /// The disk that the replicas write to.
    data: Disk,
    /// The compiler of the build.
    rustc: String,
    /// `release` or `debug`.
    build_profile: String,
    /// The commit of the build.
    commit: String,
    /// What `synod calibrate` last found on this machine, if its folder lay beside that of the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    calibration: Option<Calibrated>,
}

/// What results keep of a calibration.
#[derive(JsonSchema)]
struct Calibrated {
    /// When it ended, in seconds since 1970.
    unix_time_s: u64,
    /// Why it found figures of this machine untrustworthy.
    problems: Vec<String>,
    /// The standard deviation of the logarithm of the throughput over equal runs.
    throughput_scatter: f64,
    /// The same of the median latency.
    p50_scatter: f64,
    /// The same of the p99 latency.
    p99_scatter: f64,
    /// The rate of synced writes at which the disk stalled or fell behind; absent if it took all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    throttled_syncs_per_s: Option<u64>,
    /// What the disk takes in large synced writes.
    disk_bytes_per_s: u64,
}

/// The file system of a directory, and its device.
#[derive(JsonSchema)]
struct Disk {
    /// Where it is mounted.
    mount_point: String,
    /// Its type.
    filesystem: String,
    /// Its device.
    device: String,
    /// How it is mounted.
    mount_options: String,
    /// The IO scheduler of the device.
    scheduler: String,
}

/// Where the runs of one figure lie.
#[derive(JsonSchema)]
pub struct Spread {
    /// The median of the runs.
    median: f64,
    /// The lower end of the interval for the true median.
    low: f64,
    /// The upper end.
    high: f64,
    /// How often such an interval holds the true median.
    coverage: f64,
    /// The smallest figure.
    min: f64,
    /// The largest.
    max: f64,
    /// How many runs there are.
    n: u32,
}

/// A quotient of geometric means with its interval.
#[derive(JsonSchema)]
pub struct Ratio {
    /// The quotient.
    ratio: f64,
    /// The lower end of its interval.
    low: f64,
    /// The upper end.
    high: f64,
    /// The confidence of this interval: so high that all ratios of a comparison hold together at 0.95.
    confidence: f64,
}
