//! Reads TOML files so that a mistake names its file, line, key and value.

use std::ops::Range;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::failure::{one_line, unread, usage};

/// A longer value would hide what is wrong with it.
const VALUE_BYTES_MAX: usize = 80;

pub fn read<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let text = std::fs::read_to_string(path).map_err(|error| unread(path, &error))?;
    parse(&path.display().to_string(), &text)
}

/// The same of a text that is there already; `name` is that of its file.
pub fn parse<T: DeserializeOwned>(name: &str, text: &str) -> anyhow::Result<T> {
    toml::from_str(text).map_err(|error| {
        let message = words(&one_line(error.message()));
        match error.span() {
            Some(span) => mistake(name, text, &span, &message),
            None => usage(format!("{name}: {message}")),
        }
    })
}

/// What is wrong at a place of a text whose syntax is right.
pub fn mistake(name: &str, text: &str, span: &Range<usize>, message: &str) -> anyhow::Error {
    usage(format!("{name}{}: {message}", place(text, span)))
}

/// `:3: listen = "nowhere"`: the line of a mistake, with the key and the value if the value is wrong.
fn place(text: &str, span: &Range<usize>) -> String {
    let before = text.get(..span.start).unwrap_or("");
    let number = before.matches('\n').count() + 1;
    let key = before.rsplit('\n').next().unwrap_or("");
    let value = text.get(span.clone()).unwrap_or("");
    match key.trim().strip_suffix('=') {
        Some(key) if value.len() <= VALUE_BYTES_MAX && !value.contains('\n') => {
            format!(":{number}: {} = {value}", key.trim_end())
        }
        Some(_) | None => format!(":{number}"),
    }
}

/// The types of this program, as people call them.
fn words(message: &str) -> String {
    let types = [
        ("expected u8", "expected a whole number from 0 to 255"),
        ("expected u16", "expected a whole number from 0 to 65535"),
        ("expected u32", "expected a whole number"),
        ("expected u64", "expected a whole number"),
        ("expected usize", "expected a whole number"),
        ("expected f64", "expected a number"),
        ("expected a sequence", "expected a list in [ ]"),
        ("expected a map", "expected a table"),
        ("expected path string", "expected a path in quotes"),
        ("expected a string", "expected text in quotes"),
    ];
    let found = types.into_iter().find(|(name, _)| message.ends_with(name));
    match found {
        Some((name, words)) => message.replace(name, words),
        None => message.to_owned(),
    }
}

pub fn write<T: Serialize>(path: &Path, value: &T) -> anyhow::Result<()> {
    let text = toml::to_string(value)
        .map_err(|error| anyhow::anyhow!("{}: cannot be encoded: {error}", path.display()))?;
    crate::output::write_whole(path, &text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct File {
        #[allow(dead_code, reason = "only read")]
        replica: u8,
        #[allow(dead_code, reason = "only read")]
        peers: BTreeMap<String, u16>,
    }

    #[test]
    fn a_mistake_is_told_with_its_place_and_in_words() {
        let directory = tempfile::tempdir().expect("a folder");
        let path = directory.path().join("x.toml");
        for (text, expected) in [
            (
                "replica = \"one\"\n",
                "x.toml:1: replica = \"one\": invalid type: string \"one\", expected a whole number from 0 to 255",
            ),
            (
                "replica = 1\n[peers]\n1 = 70000\n",
                "x.toml:3: 1 = 70000: invalid value",
            ),
            ("replica = 1\nfrob = 2\n", "x.toml:2: unknown field `frob`"),
            ("replica = 1\n", "missing field `peers`"),
            ("replica = \n", "x.toml:1"),
        ] {
            std::fs::write(&path, text).expect("written");
            let error = read::<File>(&path).expect_err(text).to_string();
            assert!(error.contains(expected), "{error} lacks {expected}");
            assert!(!error.contains('\n'));
        }
    }
}
