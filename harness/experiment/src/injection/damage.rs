//! Bit rot, made by hand.

use std::fs::DirEntry;
use std::io::{ErrorKind, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::Context;
use synod_engine::ids::Slot;
use synod_engine::message::{Accept, Record};
use synod_process::random::Random;
use synod_storage::{RecordAt, Replayed};

/// Flipped in a row; less than a sector.
const BYTES: usize = 16;
/// Groups at the end of the WAL that are left alone: a damaged tail cannot be told from a torn one. Four may be written at once.
pub const TAIL_GROUPS: usize = 12;
/// A record's own header is longer than this, so that the flipped bytes are inside the record.
const INTO_RECORD: u64 = 24;

/// Flips bytes of one record in a stopped replica's WAL. If possible, that is a value which no snapshot has, since others need no repair.
/// Says where, or `None` if the WAL is too short.
pub fn flip(directory: &Path, draw: u64) -> anyhow::Result<Option<String>> {
    let mut records: Vec<(RecordAt, Slot)> = Vec::new();
    let mut note = |replayed| {
        if let Replayed::Record(at, record) = replayed {
            let slot = match record {
                Record::Accepted(Accept { slot, .. }) | Record::Chosen { slot, .. } => slot,
                _ => Slot::ZERO,
            };
            records.push((at, slot));
        }
    };
    let report = synod_storage::scan(directory, &mut note)
        .with_context(|| format!("{} cannot be read", directory.display()))?;
    let groups = records.chunk_by(|(one, _), (next, _)| one.group_offset == next.group_offset);
    let whole: usize = groups.rev().skip(TAIL_GROUPS).map(<[_]>::len).sum();
    if whole < 4 {
        return Ok(None);
    }
    let covered = report.snapshots.last().map_or(Slot::ZERO, |last| last.slot);
    let needed: Vec<usize> = (whole / 4..whole)
        .filter(|at| records[*at].1 > covered)
        .collect();
    let (places, remark) = match needed.is_empty() {
        true => (
            Vec::from_iter(whole / 4..whole),
            ", which a snapshot covers",
        ),
        false => (needed, ""),
    };
    let at = places[Random::new(draw, 4).within(0..places.len() as u64) as usize];
    let RecordAt { file, offset, .. } = &records[at].0;
    flip_at(file, offset + INTO_RECORD)?;
    Ok(Some(format!(
        "{BYTES} bytes flipped in record {} of {}{remark}, {} at offset {}",
        at + 1,
        records.len(),
        file.display(),
        offset + INTO_RECORD
    )))
}

fn flip_at(path: &Path, offset: u64) -> anyhow::Result<()> {
    let flip = || -> std::io::Result<()> {
        let mut file = std::fs::File::options().read(true).write(true).open(path)?;
        let mut bytes = [0; BYTES];
        file.read_exact_at(&mut bytes, offset)?;
        file.seek(SeekFrom::Start(offset))?;
        file.write_all(&bytes.map(|byte| !byte))?;
        file.sync_data()
    };
    flip().with_context(|| format!("{}: cannot be damaged", path.display()))
}

/// Takes away everything in a directory, which itself may be where a file system is mounted. It goes to `aside`, in place of
/// what was there before: a disk that frees hundreds of megabytes lets the syncs of all others wait.
pub fn empty(directory: &Path, aside: &Path) -> std::io::Result<()> {
    if aside.is_dir() {
        std::fs::remove_dir_all(aside)?;
    }
    std::fs::create_dir(aside)?;
    for item in std::fs::read_dir(directory)? {
        let item = item?;
        match std::fs::rename(item.path(), aside.join(item.file_name())) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => remove(&item)?,
            moved => moved?,
        }
    }
    Ok(())
}

fn remove(item: &DirEntry) -> std::io::Result<()> {
    match item.file_type()?.is_dir() {
        true => std::fs::remove_dir_all(item.path()),
        false => std::fs::remove_file(item.path()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_disk_had_is_gone_and_only_the_last_loss_is_kept() {
        let folder = tempfile::tempdir().expect("a folder");
        let (data, aside) = (folder.path().join("data"), folder.path().join("aside"));
        for name in ["first", "second"] {
            std::fs::create_dir_all(data.join("snapshots")).expect("a folder");
            std::fs::write(data.join(name), name).expect("a file");
            empty(&data, &aside).expect("it can be emptied");
            assert_eq!(std::fs::read_dir(&data).expect("it stays").count(), 0);
        }
        assert!(aside.join("second").is_file() && aside.join("snapshots").is_dir());
        assert!(!aside.join("first").exists());
    }
}
