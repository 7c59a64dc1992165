//! The names of the files in a result folder. Nothing else spells them.

pub const RESULT: &str = "result.json";
pub const CONFIGURATION: &str = "config.toml";
pub const ENVIRONMENT: &str = "environment.json";
pub const LATENCIES: &str = "latency.hlog";
pub const TIMELINE: &str = "timeline.csv";
/// Why a run of a comparison has no result.
pub const FAILURE: &str = "failure.txt";
pub const HISTORY: &str = "history.jsonl";
pub const LOAD: &str = "load.toml";
pub const LOAD_LOG: &str = "load.log";
pub const NETWORK: &str = "network.toml";
pub const DISKS: &str = "disks.toml";
pub const DISKS_LOG: &str = "disks.log";
pub const PROFILE: &str = "profile.json";
pub const PEAK: &str = "peak.json";
pub const CALIBRATION: &str = "calibration.json";
pub const TREND: &str = "trend.json";
pub const COMPARISON: &str = "comparison.json";
pub const MATRIX: &str = "matrix.toml";
pub const REPORT: &str = "report.html";
/// The page that leads to all results of a folder.
pub const INDEX: &str = "index.html";
pub const SUMMARY: &str = "summary.csv";
/// A folder.
pub const PLOTS: &str = "plots";
/// The folder with the runs of a comparison.
pub const RUNS: &str = "runs";
/// The folder with the replicas' data, unless `--data` names another one.
pub const DATA: &str = "data";

/// The configuration of a replica, whose id may also be `N` for any.
pub fn replica(id: impl std::fmt::Display) -> String {
    format!("replica-{id}.toml")
}

pub fn replica_log(id: impl std::fmt::Display) -> String {
    format!("replica-{id}.log")
}

/// The flame graph of a process by its role, such as `leader`.
pub fn flame_graph(role: &str) -> String {
    format!("flame-{role}.svg")
}

/// What a flame graph is drawn from.
pub fn stacks(role: &str) -> String {
    format!("stacks-{role}.collapsed")
}
