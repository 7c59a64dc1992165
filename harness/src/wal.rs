//! `synod wal inspect` and `synod wal verify`: a stopped replica's log, read without changing it.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context;
use serde_json::{Value, json};
use synod_engine::message::Record;
use synod_process::failure::usage;
use synod_process::output::say;
use synod_process::progress::{counted, thousands};
use synod_storage::snapshot::Body;
use synod_storage::{Hole, OpenError, READMISSION, Replayed, ScanReport, scan, scan_snapshots};

use crate::cli::{WalArguments, WalCommand, WalTarget};

pub fn run(arguments: &WalArguments) -> anyhow::Result<()> {
    match &arguments.command {
        WalCommand::Inspect(target) => inspect(target),
        WalCommand::Verify(target) => verify(target),
    }
}

/// Records by kind, and the slots that they are about.
#[derive(Default)]
struct Census {
    promised: u64,
    accepted: u64,
    chosen: u64,
    trimmed: u64,
    value_bytes: u64,
    slot_min: Option<u64>,
    slot_max: Option<u64>,
}

impl Census {
    fn count(&mut self, record: &Record) {
        let (slot, bytes) = match record {
            Record::Promised { .. } | Record::Settled { .. } => {
                self.promised += 1;
                return;
            }
            Record::Trimmed { .. } => {
                self.trimmed += 1;
                return;
            }
            Record::Accepted(accept) => {
                self.accepted += 1;
                (accept.slot.0, accept.value.len())
            }
            Record::Chosen { slot, value } => {
                self.chosen += 1;
                (slot.0, value.len())
            }
        };
        self.value_bytes += bytes as u64;
        self.slot_min = Some(self.slot_min.map_or(slot, |min| min.min(slot)));
        self.slot_max = Some(self.slot_max.map_or(slot, |max| max.max(slot)));
    }
}

fn read(target: &WalTarget) -> Result<(ScanReport, Census), OpenError> {
    let mut census = Census::default();
    let report = scan(&target.directory, &mut |replayed| match replayed {
        Replayed::Record(_, record) => census.count(&record),
        Replayed::Hole(_) => {}
    })?;
    Ok((report, census))
}

fn inspect(target: &WalTarget) -> anyhow::Result<()> {
    let (report, census) = read(target).map_err(|error| classify(error, &target.directory))?;
    if target.json {
        say!(
            "{}",
            serde_json::to_string_pretty(&describe(&report, &census))?
        )?;
        return Ok(());
    }
    let identity = &report.identity;
    say!("cluster      {}", identity.cluster)?;
    say!("replica      {}", identity.replica.0)?;
    say!(
        "records      {} in {}, last LSN {}",
        thousands(report.records),
        counted(report.bytes, "byte"),
        report.last_lsn.0
    )?;
    say!(
        "             {} accepted, {} chosen, {} promised, {} trimmed; {} of values",
        thousands(census.accepted),
        thousands(census.chosen),
        thousands(census.promised),
        thousands(census.trimmed),
        counted(census.value_bytes, "byte")
    )?;
    say!(
        "slots        {} to {}",
        census.slot_min.unwrap_or(0),
        census.slot_max.unwrap_or(0)
    )?;
    say!("promised     {}", report.promised)?;
    say!("trim floor   {}", lowest_kept(&report))?;
    tell_files(&report)?;
    for hole in &report.holes {
        say!("hole         {}", describe_hole(hole))?;
    }
    if let Some(tail) = &report.tail {
        say!("cut short    {}", describe_tail(tail))?;
    }
    say!(
        "last stop    {}",
        match report.stopped_at {
            Some(last) => format!("clean, at lsn {}", last.0),
            None => "a crash, or none yet: nothing tells whether the last records are all here"
                .to_owned(),
        }
    )?;
    Ok(())
}

fn tell_files(report: &ScanReport) -> anyhow::Result<()> {
    for segment in &report.segments {
        say!(
            "segment      {}: {}, {}, up to LSN {}",
            segment.sequence.0,
            counted(segment.groups, "group"),
            counted(segment.end, "byte"),
            segment.last.0
        )?;
    }
    say!(
        "prepared     {}, {}",
        counted(report.empty_segments.len() as u64, "empty segment"),
        counted(report.ready_files.len() as u64, "ready file")
    )?;
    for snapshot in &report.snapshots {
        say!(
            "snapshot     up to slot {}, {}",
            snapshot.slot.0,
            counted(snapshot.bytes, "byte")
        )?;
    }
    for refused in &report.snapshots_refused {
        say!("not used     {refused}")?;
    }
    Ok(())
}

fn verify(target: &WalTarget) -> anyhow::Result<()> {
    match read(target) {
        Ok((report, census)) => {
            let unusable = snapshot_problems(&report, &target.directory)?;
            let is_intact =
                report.holes.is_empty() && !is_cut_short(&report) && unusable.is_empty();
            if target.json {
                let mut description = describe(&report, &census);
                description["ok"] = json!(is_intact);
                description["snapshot_problems"] = json!(unusable);
                say!("{}", serde_json::to_string_pretty(&description)?)?;
            } else if is_intact {
                say!(
                    "ok: {} in {}, up to slot {}",
                    counted(report.records, "record"),
                    counted(report.bytes, "byte"),
                    census.slot_max.unwrap_or(0)
                )?;
                if let Some(tail) = &report.tail {
                    say!(
                        "the next start removes a write that was cut short: {}",
                        describe_tail(tail)
                    )?;
                }
            }
            refuse_holes(&report, &target.directory)?;
            refuse_short(&report, &target.directory)?;
            anyhow::ensure!(unusable.is_empty(), "{}", unusable.join("; "));
            Ok(())
        }
        Err(error) => {
            if target.json {
                let problem = json!({"ok": false, "error": error.to_string()});
                say!("{}", serde_json::to_string_pretty(&problem)?)?;
            }
            Err(classify(error, &target.directory))
        }
    }
}

/// Each snapshot is read to its end. A trimmed log is of no use without one.
fn snapshot_problems(report: &ScanReport, directory: &Path) -> anyhow::Result<Vec<String>> {
    let (files, refused) = scan_snapshots(directory).map_err(|error| classify(error, directory))?;
    let mut problems: Vec<String> = refused.iter().map(|(_, error)| error.to_string()).collect();
    let mut covered = 0;
    for file in files {
        let (slot, mut body) = (file.info().slot, Body::new(file));
        body.by_ref().for_each(drop);
        match body.finish() {
            Ok(()) => covered = slot.0,
            Err(error) => {
                let damage = error.of_file().map_err(|it| classify(it, directory))?;
                problems.push(damage.to_string());
            }
        }
    }
    let first = lowest_kept(report);
    if first > covered + 1 {
        let directory = directory.display();
        problems.push(format!(
            "{directory}: the log begins at slot {first}, and no snapshot has what came before"
        ));
    }
    if report.identity.is_restored && covered == 0 {
        let directory = directory.display();
        problems.push(format!(
            "{directory}: began with a backup, and has no snapshot that can be used"
        ));
    }
    Ok(problems)
}

/// The lowest slot that no trim has dropped, as the engine counts it: slot 1 while nothing was trimmed.
fn lowest_kept(report: &ScanReport) -> u64 {
    report.trim_floor.0.max(1)
}

/// Whether less is left than a clean stop said.
fn is_cut_short(report: &ScanReport) -> bool {
    report.stopped_at.is_some_and(|last| report.last_lsn < last)
}

/// Such a replica does not start: promises may be among what is missing.
fn refuse_short(report: &ScanReport, directory: &Path) -> anyhow::Result<()> {
    let Some(last) = report.stopped_at.filter(|_| is_cut_short(report)) else {
        return Ok(());
    };
    let end = report.tail.as_ref().map_or_else(String::new, |tail| {
        format!("; it ends in {}", describe_tail(tail))
    });
    anyhow::bail!(
        "{}: damaged: records {} to {} are missing at the end, which were durable when the replica was stopped{end}; \
         {READMISSION}",
        directory.display(),
        report.last_lsn.0 + 1,
        last.0
    )
}

/// Holes are damage, though not the end of this replica: its peers have what it lost.
fn refuse_holes(report: &ScanReport, directory: &Path) -> anyhow::Result<()> {
    let Some(first) = report.holes.first() else {
        return Ok(());
    };
    let more = match report.holes.len() as u64 - 1 {
        0 => String::new(),
        more => format!(", and {} more", counted(more, "hole")),
    };
    anyhow::bail!(
        "{}: damaged: {}{more}; start the replica, which repairs this from its peers",
        directory.display(),
        describe_hole(first)
    )
}

fn describe_hole(hole: &Hole) -> String {
    format!(
        "{} at offset {} ({}); lost: LSN {} to {}, slots up to {}, promises up to {}",
        hole.file.display(),
        hole.offset,
        hole.why,
        hole.first.0,
        hole.next.0 - 1,
        hole.carried.slot_max.0,
        hole.carried.promised
    )
}

fn describe_tail(tail: &synod_storage::recovery::Cut) -> String {
    format!(
        "{} at offset {} ({})",
        tail.file.display(),
        tail.offset,
        tail.why
    )
}

fn describe(report: &ScanReport, census: &Census) -> Value {
    json!({
        "cluster": report.identity.cluster.to_string(),
        "replica": report.identity.replica.0,
        "records": report.records,
        "bytes": report.bytes,
        "last_lsn": report.last_lsn.0,
        "promised": report.promised.to_string(),
        "trim_floor": lowest_kept(report),
        "accepted": census.accepted,
        "chosen": census.chosen,
        "promises": census.promised,
        "trims": census.trimmed,
        "value_bytes": census.value_bytes,
        "slot_min": census.slot_min,
        "slot_max": census.slot_max,
        "segments": report.segments.iter().map(|segment| json!({
            "sequence": segment.sequence.0,
            "groups": segment.groups,
            "bytes": segment.end,
            "last_lsn": segment.last.0,
        })).collect::<Vec<_>>(),
        "empty_segments": report.empty_segments.len(),
        "ready_files": report.ready_files.len(),
        "snapshots": report.snapshots.iter().map(|snapshot| json!({
            "slot": snapshot.slot.0,
            "bytes": snapshot.bytes,
        })).collect::<Vec<_>>(),
        "snapshots_refused": report.snapshots_refused,
        "holes": report.holes.iter().map(|hole| json!({
            "file": hole.file.display().to_string(),
            "offset": hole.offset,
            "why": hole.why,
            "first_lsn": hole.first.0,
            "next_lsn": hole.next.0,
            "slot_max": hole.carried.slot_max.0,
            "promised": hole.carried.promised.to_string(),
        })).collect::<Vec<_>>(),
        "stopped_at_lsn": report.stopped_at.map(|last| last.0),
        "tail": report.tail.as_ref().map(|tail| json!({
            "file": tail.file.display().to_string(),
            "offset": tail.offset,
            "why": tail.why,
        })),
    })
}

/// Only damage is a failed check. A wrong directory or a limit of this process is for the caller to correct.
fn classify(error: OpenError, directory: &Path) -> anyhow::Error {
    match &error {
        OpenError::NotADirectory { .. } | OpenError::NotInitialised { .. } => usage(format!(
            "{error}; name the data directory of a replica (`data` in its configuration)"
        )),
        OpenError::Locked { .. }
        | OpenError::BeingRead { .. }
        | OpenError::Link { .. }
        | OpenError::Version { .. }
        | OpenError::NewerFormat { .. } => usage(error),
        OpenError::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            usage(format!("{error}, or run this as the user of the replica"))
        }
        OpenError::Io { .. } if !error.is_disk_failure() => {
            usage(format!("the check is incomplete: {error}"))
        }
        _ => Err::<(), _>(error)
            .with_context(|| format!("{}: damaged", directory.display()))
            .expect_err("an error stays one"),
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;
    use synod_process::failure::{describe, exit_code};

    use super::*;

    #[test]
    fn a_log_is_not_called_damaged_because_of_a_limit() {
        for errno in [Errno::MFILE, Errno::NOMEM, Errno::ACCESS, Errno::IO] {
            let error = OpenError::io("reading", "data".into())(errno.into());
            let error = classify(error, Path::new("data"));
            let (said, is_damage) = (describe(&error), errno == Errno::IO);
            assert_eq!(said.contains("damaged"), is_damage, "{said}");
            assert_eq!(exit_code(&error) == 1, is_damage, "{said}");
        }
    }
}
