//! Every published result, and each one of an earlier release that tests keep, is read through the type of its format, and is as its schema says when it is written again.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::conformity::check;
use super::{all, repository};
use crate::calibration::Calibration;
use crate::chaos_result::{self, ChaosResult};
use crate::comparison::{self, Comparison};
use crate::environment_file::EnvironmentFile;
use crate::run_folder::RunFolder;
use crate::run_result::{self, RunResult};
use crate::trend::Trend;
use crate::{chaos_timeline, experiment, file, names};

fn conforms<T: Serialize>(schema: &str, value: &T, path: &Path) {
    let schemas = all();
    let (_, schema) = schemas.iter().find(|(name, _)| *name == schema).unwrap();
    let value = serde_json::to_value(value).unwrap();
    check(schema, schema, &value, "").unwrap_or_else(|wrong| panic!("{}: {wrong}", path.display()));
}

fn read<T: DeserializeOwned>(path: &Path, versions: std::ops::RangeInclusive<u32>) -> T {
    let bytes = file::read(path).unwrap().expect("it is there");
    file::parse(path, &bytes, versions).unwrap()
}

/// All folders with a file of this name.
fn folders_with(name: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut unseen = ["results/published", "harness/tests/results"]
        .map(|folder| repository().join(folder))
        .to_vec();
    while let Some(folder) = unseen.pop() {
        let entries = std::fs::read_dir(&folder).unwrap();
        unseen.extend(
            entries
                .map(|entry| entry.unwrap().path())
                .filter(|path| path.is_dir()),
        );
        if folder.join(name).is_file() {
            found.push(folder);
        }
    }
    assert!(!found.is_empty(), "{name}");
    found
}

#[test]
fn published_runs_are_read() {
    let mut runs = 0;
    for folder in folders_with(names::RESULT) {
        let path = folder.join(names::RESULT);
        if experiment::other_than_run(&folder).unwrap().is_some() {
            let result: ChaosResult = read(&path, 1..=chaos_result::SCHEMA_VERSION);
            conforms("chaos-result", &result, &path);
            let mut rows = csv::Reader::from_path(folder.join(names::TIMELINE)).unwrap();
            let rows: Result<Vec<chaos_timeline::Row>, _> = rows.deserialize().collect();
            assert_eq!(rows.unwrap().len() as u64, result.timeline.intervals);
            continue;
        }
        // With its timeline and its latencies, or, if it is long, with its minutes instead.
        let run = RunFolder::read(&folder).unwrap().expect("a run");
        let has_series = run.timeline.is_some() && run.latencies.is_some();
        assert!(has_series || run.result.minutes.len() > 5);
        let result: RunResult = read(&path, 1..=run_result::SCHEMA_VERSION);
        assert!(
            result.system.known().is_some()
                && result.transport.known().is_some()
                && result.durability.known().is_some(),
            "{}",
            path.display()
        );
        conforms("run-result", &result, &path);
        runs += 1;
    }
    assert!(runs > 100, "{runs}");
}

#[test]
fn published_comparisons_are_read() {
    for folder in folders_with(names::COMPARISON) {
        let path = folder.join(names::COMPARISON);
        let versions = comparison::OLDEST_SCHEMA_VERSION..=comparison::SCHEMA_VERSION;
        let comparison: Comparison = read(&path, versions);
        conforms("comparison", &comparison, &path);
    }
}

#[test]
fn published_calibrations_and_trends_are_read() {
    for folder in folders_with(names::CALIBRATION) {
        conforms("calibration", &Calibration::read(&folder).unwrap(), &folder);
    }
    for folder in folders_with(names::TREND) {
        conforms("trend", &Trend::read(&folder).unwrap(), &folder);
    }
}

#[test]
fn published_environments_are_read() {
    for folder in folders_with(names::ENVIRONMENT) {
        let path = folder.join(names::ENVIRONMENT);
        let text = std::fs::read(&path).unwrap();
        let environment: EnvironmentFile = serde_json::from_slice(&text).unwrap();
        conforms("environment", &environment, &path);
        let before: Value = serde_json::from_slice(&text).unwrap();
        let again = serde_json::to_value(&environment).unwrap();
        assert_eq!(again["cpu"], before["cpu"]);
    }
}
