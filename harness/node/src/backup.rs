//! A snapshot as a file by itself: saved from the data directory of a replica, and restored as the beginning of a new cluster.
//!
//! ```text
//! synod-snapshot 1 cluster=1f… state_machine=kv slot=1234 bytes=5678
//! the snapshot itself, as `synod_engine::snapshot` describes it, with its checksum at the end
//! ```
//! A restored replica is the only member of its cluster, and the others are added to it. So none of them can begin without
//! what was restored.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;

use anyhow::{Context, ensure};
use synod_engine::ids::Slot;
use synod_engine::snapshot::Refounding;
use synod_process::failure::{unread, usage};
use synod_process::interrupt;
use synod_process::output::unwritten;
use synod_storage::snapshot::Body;
use synod_storage::{OpenError, identity_of, scan_snapshots};

use crate::directory::unusable;
use crate::replica_config::ReplicaConfig;

const MAGIC: &str = "synod-snapshot 1";
/// More than the first line ever has.
const LINE_BYTES_MAX: u64 = 256;
const PART_BYTES: usize = 256 << 10;

/// What the first line of such a file says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Label {
    pub cluster: String,
    pub machine: String,
    /// The snapshot covers every slot up to this one.
    pub slot: u64,
    pub bytes: u64,
}

impl Label {
    fn line(&self) -> String {
        let Label {
            cluster,
            machine,
            slot,
            bytes,
        } = self;
        format!("{MAGIC} cluster={cluster} state_machine={machine} slot={slot} bytes={bytes}\n")
    }

    fn parse(line: &str) -> Option<Label> {
        let rest = line.strip_prefix(MAGIC)?.strip_suffix('\n')?;
        let value = |name: &str| {
            let mut words = rest.split(' ');
            words.find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
        };
        Some(Label {
            cluster: value("cluster")?.to_owned(),
            machine: value("state_machine")?.to_owned(),
            slot: value("slot")?.parse().ok()?,
            bytes: value("bytes")?.parse().ok()?,
        })
    }
}

/// Copies the newest snapshot of a data directory, whose replica may be running, into a new file, and checks it on the way.
pub fn save(directory: &Path, file: &Path) -> anyhow::Result<Label> {
    let unusable = |error| unusable(&error, "");
    let identity = identity_of(directory).map_err(unusable)?;
    let (snapshots, refused) = scan_snapshots(directory).map_err(unusable)?;
    // The others are closed, or they would keep their space.
    let newest = snapshots.into_iter().next_back();
    let is_newer = |slot| newest.as_ref().is_none_or(|file| file.info().slot < slot);
    if let Some((_, why)) = refused.iter().find(|(slot, _)| is_newer(*slot)) {
        anyhow::bail!("{why}; it is the newest snapshot, so save that of another replica");
    }
    let Some(newest) = newest else {
        return Err(usage(format!(
            "{}: there is no snapshot yet; `synod admin snapshot {}` has the replica take one",
            directory.display(),
            identity.replica.0
        )));
    };
    let info = newest.info();
    let label = Label {
        cluster: identity.cluster.to_string(),
        machine: identity.machine.to_string().trim_matches('"').to_owned(),
        slot: info.slot.0,
        bytes: info.bytes,
    };
    let cannot = |error| unwritten(file, error);
    let folder = match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        Some(_) | None => Path::new("."),
    };
    // A signal would otherwise leave a part of the state behind.
    interrupt::listen()?;
    // Only its owner can read it. It holds what the clients have stored, and the tokens of their sessions.
    let mut partial = tempfile::NamedTempFile::new_in(folder).map_err(cannot)?;
    partial.write_all(label.line().as_bytes()).map_err(cannot)?;
    let mut body = Body::new(newest);
    for part in body.by_ref() {
        interrupt::check()?;
        partial.write_all(&part).map_err(cannot)?;
    }
    body.finish()?;
    partial.as_file().sync_all().map_err(cannot)?;
    partial
        .persist_noclobber(file)
        .map_err(|error| cannot(error.error))?;
    File::open(folder)
        .and_then(|folder| folder.sync_all())
        .map_err(cannot)?;
    Ok(label)
}

/// Makes the data directory of the first replica of a new cluster from such a file.
pub fn restore(file: &Path, config: &Path) -> anyhow::Result<Label> {
    let name = file.display();
    let cannot = |error| unread(file, &error);
    let mut open = BufReader::new(File::open(file).map_err(cannot)?);
    let mut line = Vec::new();
    let mut start = open.by_ref().take(LINE_BYTES_MAX);
    start.read_until(b'\n', &mut line).map_err(cannot)?;
    let label = Label::parse(&String::from_utf8_lossy(&line))
        .ok_or_else(|| usage(format!("{name}: this is no file of `synod snapshot save`")))?;
    let config = ReplicaConfig::read_file(config, &label.machine)?;
    check(&label, &config)?;
    let slot = Slot(label.slot);
    interrupt::listen()?;
    let made = synod_storage::restore(&config.storage, slot, |put| {
        copy(&mut open, slot, put).map_err(|error| format!("{name}: {error:#}"))
    });
    made.map_err(|error| {
        let remedy = match error {
            OpenError::AlreadyInitialised { .. } => "; name another directory as `data`",
            OpenError::Remains { .. } => "; remove the directory only if an interrupted restore has left it, and otherwise name another one as `data`",
            // Unlike the start of a replica, nobody repeats this.
            OpenError::Locked { .. } => return usage(error),
            _ => "",
        };
        unusable(&error, remedy)
    })?;
    Ok(label)
}

/// Refuses what would be no new cluster.
fn check(label: &Label, config: &ReplicaConfig) -> anyhow::Result<()> {
    if config.cluster.to_string() == label.cluster {
        return Err(usage(format!(
            "cluster = \"{}\" is where the snapshot comes from: make certificates for a new cluster with `synod certs`, or \
             start the replica with --readmit if the others still run",
            config.file.cluster
        )));
    }
    if config.engine.replicas != 1 || config.file.replica != 1 {
        return Err(usage(
            "a restored cluster begins with one replica: set `replica = 1` and `founders = 1`, in the files of the others \
             `founders = 1` as well, and add them with `synod admin add`",
        ));
    }
    Ok(())
}

/// Passes on what the new cluster begins with, and returns the checksum of that.
fn copy(
    from: &mut impl Read,
    slot: Slot,
    put: &mut dyn FnMut(bytes::Bytes) -> Result<(), String>,
) -> anyhow::Result<u64> {
    let mut copying = Refounding::new(1);
    let mut part = vec![0; PART_BYTES];
    loop {
        interrupt::check()?;
        let length = from.read(&mut part).context("it cannot be read")?;
        if length == 0 {
            let (found, checksum) = copying.finish()?;
            ensure!(found == slot, "its first line is of another snapshot");
            return Ok(checksum);
        }
        for copied in copying.take(&part[..length])? {
            put(copied).map_err(anyhow::Error::msg)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_says_what_the_file_is() {
        let label = Label {
            cluster: "1f".to_owned(),
            machine: "kv".to_owned(),
            slot: 12,
            bytes: 345,
        };
        assert_eq!(Label::parse(&label.line()), Some(label.clone()));
        for wrong in [
            "",
            "synod-snapshot 2 slot=1\n",
            "synod-snapshot 1 cluster=1f\n",
        ] {
            assert_eq!(Label::parse(wrong), None, "{wrong}");
        }
        assert_eq!(Label::parse(label.line().trim_end()), None, "cut short");
    }
}
