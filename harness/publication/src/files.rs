//! Which files of a result are published, and how they get there.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Deserialize;
use synod_process::failure::unread;
use synod_process::output::write_whole;
use synod_records::names;

/// Everything that figures are made from. Logs and the files of single processes are full of the machine's paths, and pages are made again.
const PUBLISHED: [&str; 9] = [
    names::RESULT,
    names::CONFIGURATION,
    names::ENVIRONMENT,
    names::LATENCIES,
    names::TIMELINE,
    names::COMPARISON,
    names::MATRIX,
    names::CALIBRATION,
    names::TREND,
];
/// These grow with every second of a run.
pub const SERIES: [&str; 2] = [names::LATENCIES, names::TIMELINE];
/// A longer run is published without its series, which take megabytes. Its result has the figures of each minute.
pub const SERIES_SECONDS_MAX: u32 = 300;
/// Where a run had its programs and files. They change none of its figures.
const PLACES: [&str; 3] = ["out = ", "data = ", "program = "];
/// The folder of a comparison, its `runs`, and each run.
const DEPTH_MAX: usize = 4;

/// All files below a folder, relative to it and in order.
pub fn files_below(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let (mut files, mut unseen) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(below) = unseen.pop() {
        let path = folder.join(&below);
        let unreadable = |error| unread(&path, &error);
        for entry in std::fs::read_dir(&path).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let relative = below.join(entry.file_name());
            match entry.file_type().map_err(unreadable)?.is_dir() {
                true if relative.components().count() < DEPTH_MAX => unseen.push(relative),
                true => {}
                false => files.push(relative),
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Those of them that are published.
pub fn published_below(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = files_below(folder)?;
    // A calibration and a trend have the figures of their runs in their own file, and one of these runs has its server's port in its command.
    let is_summary = [names::CALIBRATION, names::TREND].map(|name| folder.join(name).exists());
    files.retain(|file| {
        PUBLISHED.iter().any(|name| file.ends_with(name))
            && !(is_summary.contains(&true) && file.starts_with(names::RUNS))
    });
    Ok(files)
}

/// Makes `to` the published form of the result in `from`. Of what was there before, only files that this function writes are removed.
pub fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut files = published_below(from)?;
    files.retain(|file| !is_long_series(&from.join(file)));
    if to.exists() {
        for old in published_below(to)?
            .iter()
            .filter(|old| !files.contains(old))
        {
            let path = to.join(old);
            std::fs::remove_file(&path)
                .with_context(|| format!("{}: not removed", path.display()))?;
            // Only a folder that is empty now goes.
            let _ = path.parent().map(std::fs::remove_dir);
        }
    }
    // The evidence of a fault names files of the run. Where the run itself was is nobody's business.
    let place = format!("{}/", std::path::absolute(from)?.display());
    for file in files {
        let path = from.join(&file);
        let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        let text = text.replace(&place, "");
        let lines = text.split_inclusive('\n').filter_map(without_places);
        write_whole(&to.join(file), &lines.collect::<String>())?;
    }
    Ok(())
}

fn is_long_series(path: &Path) -> bool {
    #[derive(Deserialize)]
    struct Length {
        seconds: u32,
    }
    let length = || {
        let result = std::fs::read(path.with_file_name(names::RESULT)).ok()?;
        serde_json::from_slice::<Length>(&result).ok()
    };
    SERIES.iter().any(|name| path.ends_with(name))
        && length().is_some_and(|length| length.seconds > SERIES_SECONDS_MAX)
}

/// Settings and JSON have a line for each key.
fn without_places(line: &str) -> Option<String> {
    if PLACES.iter().any(|key| line.starts_with(key)) {
        return None;
    }
    Some(match line.split_once("\"mount_point\": \"/") {
        Some((indent, rest)) if !rest.starts_with('"') => {
            format!("{indent}\"mount_point\": \"(left out)\",\n")
        }
        Some(_) | None => line.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_runs_lose_their_series() {
        for (seconds, expected) in [(SERIES_SECONDS_MAX, 3), (SERIES_SECONDS_MAX + 1, 1)] {
            let folder = tempfile::tempdir().unwrap();
            let (from, to) = (folder.path().join("from"), folder.path().join("to"));
            for name in [names::RESULT, names::LATENCIES, names::TIMELINE] {
                write_whole(&from.join(name), &format!("{{\"seconds\": {seconds}}}")).unwrap();
            }
            copy(&from, &to).unwrap();
            assert_eq!(files_below(&to).unwrap().len(), expected);
        }
    }

    #[test]
    fn data_is_copied_without_places_and_only_its_own_kind_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let (from, to) = (folder.path().join("from"), folder.path().join("to"));
        let machine = "{\n  \"mount_point\": \"/mnt/alice\",\n  \"a\": 1\n}\n";
        let evidence = format!("flipped in {}/data/wal", from.display());
        for (path, text) in [
            (from.join("result.json"), &*evidence),
            (
                from.join("runs/1/config.toml"),
                "name = \"1\"\nout = \"/mnt/alice\"\n",
            ),
            (from.join("runs/1/environment.json"), machine),
            (from.join("runs/1/replica-1.log"), "/mnt/alice"),
            (to.join("runs/9/result.json"), "{}"),
            (to.join("notes.txt"), "mine"),
        ] {
            write_whole(&path, text).unwrap();
        }
        copy(&from, &to).unwrap();
        let files = files_below(&to).unwrap();
        let expected = [
            "notes.txt",
            "result.json",
            "runs/1/config.toml",
            "runs/1/environment.json",
        ];
        assert_eq!(files, expected.map(PathBuf::from));
        assert!(!to.join("runs/9").exists());
        let read = |file: &str| std::fs::read_to_string(to.join(file)).unwrap();
        assert_eq!(read(expected[1]), "flipped in data/wal");
        assert_eq!(read(expected[2]), "name = \"1\"\n");
        assert_eq!(
            read(expected[3]),
            machine.replace("/mnt/alice", "(left out)")
        );
    }
}
