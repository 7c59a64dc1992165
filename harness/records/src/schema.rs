//! JSON Schemas, made from the types of the files and their comments, and the tables of keys in `docs/results.md`.
//!
//! `SYNOD_WRITE=1 cargo test -p synod-records schema` writes them; without the variable the same tests compare.

mod conformity;
mod foreign;
mod published;
mod tables;

use std::path::{Path, PathBuf};

pub use foreign::{Environment, Ratio, Spread};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

use crate::calibration::Calibration;
use crate::chaos_result::ChaosResult;
use crate::comparison::Comparison;
use crate::environment_file::EnvironmentFile;
use crate::peak::Peak;
use crate::profile::Profile;
use crate::run_result::RunResult;
use crate::summary_row::SummaryRow;
use crate::trend::Trend;
use crate::{chaos_timeline, timeline};

/// By the names of their files.
fn all() -> [(&'static str, Value); 11] {
    [
        ("run-result", of::<RunResult>()),
        ("chaos-result", of::<ChaosResult>()),
        ("environment", of::<EnvironmentFile>()),
        ("comparison", of::<Comparison>()),
        ("profile", of::<Profile>()),
        ("peak", of::<Peak>()),
        ("calibration", of::<Calibration>()),
        ("trend", of::<Trend>()),
        ("timeline", of::<timeline::Row>()),
        ("chaos-timeline", of::<chaos_timeline::Row>()),
        ("summary", of::<SummaryRow>()),
    ]
}

/// Of a value as this build writes it.
fn of<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().for_serialize();
    settings.into_generator().into_root_schema_for::<T>().into()
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Compares a file with what it should be, or writes it.
fn expect(path: &Path, made: &str) {
    if std::env::var_os("SYNOD_WRITE").is_some() {
        std::fs::create_dir_all(path.parent().expect("in a folder")).unwrap();
        return std::fs::write(path, made).unwrap();
    }
    let found = std::fs::read_to_string(path).unwrap_or_default();
    let differing = found
        .lines()
        .zip(made.lines())
        .find(|(old, new)| old != new);
    assert!(
        found == made,
        "{} is not what the types say ({differing:?}): SYNOD_WRITE=1 cargo test -p synod-records schema",
        path.display()
    );
}

#[test]
fn schemas_are_those_of_the_types() {
    let folder = repository().join("docs/schemas");
    for (name, schema) in all() {
        let text = serde_json::to_string_pretty(&schema).unwrap() + "\n";
        expect(&folder.join(format!("{name}.schema.json")), &text);
    }
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), all().len());
}
