//! Every file format of the harness, one type each: what is written and what is read back are the same code.
//!
//! [`names`] lists the files of a result folder. `result.json` is a [`run_result`] or a [`chaos_result`]; beside it are
//! `environment.json` ([`environment_file`]), `timeline.csv` ([`timeline`]) and `latency.hlog` ([`latency_log`]). A
//! comparison adds `comparison.json` ([`comparison`]), a profile `profile.json` ([`profile`]), a search for the highest rate
//! `peak.json` ([`peak`]). `calibration.json` is a [`calibration`], `trend.json` a [`trend`].
//! A [`recipe`] passes between two
//! programs. Each has a schema version of its own. Keys that a reader does not know are ignored, and words that it does not
//! know are kept ([`word`]).
//!
//! The schemas in `docs/schemas` and the tables in `docs/results.md` are made from the types and their comments; after a
//! change, `SYNOD_WRITE=1 cargo test -p synod-records schema` writes them again.
//!
//! Absent: anything that measures, judges or draws. Begin with [`run_result`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod calibration;
pub mod chaos_result;
pub mod chaos_timeline;
pub mod comparison;
pub mod environment_file;
pub mod experiment;
pub mod fault_report;
pub mod file;
pub mod full_disk;
pub mod generator;
pub mod history;
pub mod host;
pub mod host_stalls;
pub mod latencies;
pub mod latency_log;
pub mod links_report;
pub mod load_file;
pub mod load_result;
pub mod machine_use;
pub mod minute;
pub mod mix;
pub mod names;
pub mod offer;
pub mod peak;
pub mod power_cut;
pub mod profile;
pub mod quota_pauses;
pub mod recipe;
pub mod run_folder;
pub mod run_result;
#[cfg(test)]
mod schema;
pub mod summary_row;
pub mod surge;
pub mod system;
pub mod tcp_metrics;
pub mod timeline;
pub mod trend;
pub mod verdict;
pub mod verification;
pub mod word;
