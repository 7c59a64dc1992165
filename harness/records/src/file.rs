//! Files as JSON and CSV. One that is read may be anybody's: what is wrong with it is said in a line.

use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::Path;

use anyhow::{Context, anyhow};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_process::failure::{one_line, unread, usage};
use synod_process::output::write_whole;

/// No result comes near this; what is larger is something else.
const BYTES_MAX: u64 = 256 << 20;

/// The content of a file, or `None` if there is no such file.
pub fn read(path: &Path) -> anyhow::Result<Option<Vec<u8>>> {
    match std::fs::metadata(path) {
        Ok(metadata) if metadata.len() > BYTES_MAX => {
            let path = path.display();
            return Err(usage(format!(
                "{path}: over {BYTES_MAX} bytes: not a result"
            )));
        }
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unread(path, &error)),
    }
    let bytes = std::fs::read(path).map_err(|error| unread(path, &error))?;
    Ok(Some(bytes))
}

/// The same for a file of text.
pub fn read_text(path: &Path) -> anyhow::Result<Option<String>> {
    let text = read(path)?.map(String::from_utf8).transpose();
    text.map_err(|_| usage(format!("{}: is not text", path.display())))
}

/// A file of a format that has only this version, or `None` if there is no such file.
pub fn read_versioned<T: DeserializeOwned>(path: &Path, version: u32) -> anyhow::Result<Option<T>> {
    let parsed = read(path)?.map(|bytes| parse(path, &bytes, version..=version));
    parsed.transpose()
}

/// Writes `value` as JSON. A reader never sees half of it.
pub fn write(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    let text = serde_json::to_string_pretty(value)
        .with_context(|| format!("{}: cannot be written as JSON", path.display()))?;
    write_whole(path, &(text + "\n"))
}

/// Rows below the names of their fields, which are there without any row as well.
pub fn csv<T: Serialize + Default>(rows: impl IntoIterator<Item = T>) -> anyhow::Result<String> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let mut rows = rows.into_iter().peekable();
    let is_empty = rows.peek().is_none();
    for row in rows {
        writer.serialize(row)?;
    }
    if is_empty {
        writer.serialize(T::default())?;
    }
    let mut text = String::from_utf8(writer.into_inner().map_err(|error| anyhow!("{error}"))?)?;
    if is_empty {
        text.truncate(text.find('\n').map_or(0, |end| end + 1));
    }
    Ok(text)
}

#[derive(Deserialize)]
struct Versioned {
    schema_version: Option<u32>,
}

/// Parses JSON whose `schema_version` has to be one of `expected`; the version is looked at first, since in another one
/// anything else may be different.
pub fn parse<T: DeserializeOwned>(
    path: &Path,
    bytes: &[u8],
    expected: RangeInclusive<u32>,
) -> anyhow::Result<T> {
    let refuse = |error: serde_json::Error| {
        if error.is_eof() {
            usage(format!(
                "{}: cut off at line {}: its writer did not finish; repeat the run, or remove the folder",
                path.display(),
                error.line()
            ))
        } else {
            usage(format!(
                "{}: not a Synod result: {}",
                path.display(),
                one_line(&error.to_string())
            ))
        }
    };
    let versioned: Versioned = serde_json::from_slice(bytes).map_err(refuse)?;
    match versioned.schema_version {
        Some(version) if expected.contains(&version) => {
            serde_json::from_slice(bytes).map_err(refuse)
        }
        Some(version) => Err(usage(format!(
            "{}: schema_version {version} found, {} expected: use the build that wrote it, or measure again",
            path.display(),
            expected.end()
        ))),
        None => Err(usage(format!(
            "{}: no schema_version in it: not a Synod result",
            path.display()
        ))),
    }
}
