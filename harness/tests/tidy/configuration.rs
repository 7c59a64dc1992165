//! `docs/configuration.md` against the program: every key of every file, and the engine's defaults.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use synod_engine::config::{Limits, Timers};

const REPLICA: &str = "replica --config FILE";
const INVENTORY: &str = "cluster check --inventory FILE";

/// The heading of each table in the page, the table in a file, and the command that reads it.
const TABLES: [(&str, &str, &str); 12] = [
    ("## replica.toml", "", REPLICA),
    ("### [certificates]", "[certificates]", REPLICA),
    ("### [timers]", "[timers]", REPLICA),
    ("### [limits]", "[limits]", REPLICA),
    ("### [storage]", "[storage]", REPLICA),
    ("### [transport]", "[transport]", REPLICA),
    ("### [metrics]", "[metrics]", REPLICA),
    ("## client.toml", "", "admin --config FILE status"),
    ("## cluster.toml", "", INVENTORY),
    ("### [[host]]", "[[host]]", INVENTORY),
    ("## Network", "[all]", "network check FILE"),
    ("## Matrix", "", "sweep FILE"),
];

/// From the keys of the table below a heading to their defaults, as they are written there.
fn documented(page: &str, heading: &str) -> BTreeMap<String, String> {
    let section = page.split(&format!("\n{heading}\n")).nth(1).unwrap_or("");
    let section = section.split("\n#").next().unwrap_or("");
    let mut keys = BTreeMap::new();
    for row in section.lines() {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        if let [_, names, default, ..] = cells.as_slice() {
            for name in names.split('`').skip(1).step_by(2) {
                keys.insert(name.to_owned(), (*default).to_owned());
            }
        }
    }
    keys
}

/// What the program names when it meets a key that it does not know.
fn known(table: &str, reader: &str) -> BTreeSet<String> {
    let folder = tempfile::tempdir().expect("a folder");
    let text = format!("{table}\nno_such_key = 1\n");
    std::fs::write(folder.path().join("FILE"), text).expect("written");
    let output = Command::new(env!("CARGO_BIN_EXE_synod"))
        .args(reader.split(' '))
        .current_dir(folder.path())
        .output()
        .expect("synod starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{reader}: {said}");
    let (_, expected) = said
        .split_once("`no_such_key`, expected ")
        .unwrap_or_else(|| panic!("{said}"));
    let names = expected.split('`').skip(1).step_by(2);
    names.map(str::to_owned).collect()
}

fn differences(heading: &str, page: &str, known: &BTreeSet<String>) -> Vec<String> {
    let documented: BTreeSet<String> = documented(page, heading).into_keys().collect();
    let missing = known
        .difference(&documented)
        .map(|key| format!("docs/configuration.md: `{key}` is missing below \"{heading}\""));
    let gone = documented
        .difference(known)
        .map(|key| format!("docs/configuration.md: there is no `{key}`, below \"{heading}\""));
    missing.chain(gone).collect()
}

/// Every key of the program, and no other, with the right defaults.
pub fn problems(page: &str) -> Vec<String> {
    let mut problems = Vec::new();
    for (heading, table, reader) in TABLES {
        problems.extend(differences(heading, page, &known(table, reader)));
    }
    let limits = format!("{:?}", Limits::default());
    let limits = format!(
        "{limits}, clients_max: {}",
        synod_transport::Limits::default().clients_max
    );
    problems.extend(wrong_defaults(&documented(page, "### [limits]"), &limits));
    let timers = format!("{:?}", Timers::default())
        .replace("interval_ns", "lease_ns")
        .replace("drift_ppm", "clock_drift_ppm")
        .replace("margin_ns", "lease_margin_ns");
    problems.extend(wrong_defaults(&documented(page, "### [timers]"), &timers));
    problems
}

/// `defaults` is a struct as `{:?}` prints it, with times in nanoseconds.
fn wrong_defaults(documented: &BTreeMap<String, String>, defaults: &str) -> Vec<String> {
    let fields = defaults.split(['{', ',', '}']);
    let fields = fields.filter_map(|field| field.trim().split_once(": "));
    let fields: BTreeMap<&str, &str> = fields.collect();
    let wrong = documented.iter().filter_map(|(key, written)| {
        let (field, unit) = match key.rsplit_once('_') {
            Some((name, "ms")) => (format!("{name}_ns"), 1_000_000),
            Some((name, "us")) => (format!("{name}_ns"), 1_000),
            _ => (key.clone(), 1),
        };
        let value = fields.get(&*field).and_then(|it| it.parse::<u64>().ok());
        let value = value.map_or("unknown".to_owned(), |it| (it / unit).to_string());
        (value != *written).then(|| {
            format!("docs/configuration.md: the default of `{key}` is {value}, not {written}")
        })
    });
    wrong.collect()
}

#[test]
fn a_key_that_is_missing_gone_or_has_another_default_is_found() {
    let page = "# C\n\n## A\n\n| Key | Default |\n|--|--|\n| `old` | 1 |\n| `one`, `two` | 2 |\n\n## B\n\n| `three` | 3 |\n";
    let known = ["new", "one", "two"].map(str::to_owned);
    let found = differences("## A", page, &BTreeSet::from(known));
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(found[0].contains("`new` is missing") && found[1].contains("no `old`"));
    let keys = documented(&page.replace("`old`", "`wait_ms`"), "## A");
    let wrong =
        |fields: &str| wrong_defaults(&keys, &format!("Limits {{ one: 2, {fields} }}")).len();
    assert_eq!(wrong("two: 2, wait_ns: 1000000, other: 4"), 0);
    assert_eq!(wrong("two: 3, wait_ns: 1000"), 2);
    assert_eq!(wrong("two: 2"), 1, "a key is not passed over");
}
