//! `synod publish measure`: every listed command, one after the other.

use std::path::Path;

use synod_process::child::{self, Stderr};
use synod_process::environment::Build;
use synod_process::failure::{EXIT_USAGE, usage};
use synod_process::folder_lock::FolderLock;
use synod_process::interrupt;
use synod_process::progress::Progress;
use synod_records::calibration::Calibration;

use crate::arguments::MeasureArguments;
use crate::check::{self, CommandCheck};
use crate::contents::{self, Contents, Listed};
use crate::files;
use crate::published::Published;

pub fn run(arguments: &MeasureArguments, can_run: CommandCheck) -> anyhow::Result<()> {
    let contents = Contents::read(&arguments.folder)?;
    let file = arguments.folder.join(contents::FILE);
    if let Some(name) = arguments.only.iter().find(|name| !contents.has(name)) {
        return Err(usage(format!(
            "--only: {} lists no `{name}`",
            file.display()
        )));
    }
    // With logs and reports. Each build has its own, so that no result is continued by another one.
    let out = format!("results/measured-{}", Build::current().commit);
    let (mut commands, mut elsewhere) = (Vec::new(), Vec::new());
    for listed in &contents.results {
        let words = words(listed, &out, can_run)
            .map_err(|why| usage(format!("{}: `{}`: {why}", file.display(), listed.command)))?;
        let is_due = arguments.only.is_empty() && listed.kept_from.is_none();
        if is_due && listed.elsewhere {
            elsewhere.push(&*listed.name);
        } else if is_due || arguments.only.contains(&listed.name) {
            commands.push((&listed.name, words));
        }
    }
    // A second command would take the result under way for an interrupted one, and advise removing it.
    let _lock = FolderLock::take(&arguments.folder, "`synod publish measure`")?;
    interrupt::listen()?;
    let progress = Progress::new();
    for ((name, words), number) in commands.iter().zip(1..) {
        progress.step(&format!(
            "\nresult {number} of {}: {}",
            commands.len(),
            words.join(" ")
        ));
        let measured = Path::new(&out).join(name);
        measure(words, &measured)?;
        expect_trust(&measured)?;
        files::copy(&measured, &arguments.folder.join(name))?;
    }
    if !elsewhere.is_empty() {
        progress.step(&format!(
            "\nleft for a second machine, with the same commit: synod publish measure --only {}",
            elsewhere.join(",")
        ));
    }
    check::run(&arguments.folder, false, can_run)
}

fn words(listed: &Listed, out: &str, can_run: CommandCheck) -> Result<Vec<String>, String> {
    let mut words = shlex::split(&listed.command).ok_or("its quotes do not close")?;
    words.extend(["--out", out, "--name", &listed.name].map(str::to_owned));
    can_run(&words)?;
    Ok(words)
}

/// A sweep finds out by itself which of its runs are missing.
fn measure(words: &[String], folder: &Path) -> anyhow::Result<()> {
    if folder.exists() && words[1] != "sweep" {
        anyhow::ensure!(
            Published::is_in(folder),
            "{}: was interrupted or has failed; remove this folder, and the same command goes on from here",
            folder.display()
        );
        let published = Published::read(folder)?;
        let then = shlex::split(published.command_line()).unwrap_or_default();
        anyhow::ensure!(
            then.get(1..) == words.get(1..),
            "{}: was measured by `{}`, and the contents have changed since; remove this folder, and the same command goes on from here",
            folder.display(),
            published.command_line()
        );
        return Ok(());
    }
    let ended = child::output(child::synod()?.args(&words[1..]), Stderr::Shown)?;
    // A run that did not hold its rate is a result. Whether it can be admitted is for the check to say.
    anyhow::ensure!(
        ended.status.code() != Some(EXIT_USAGE.into()) && Published::is_in(folder),
        "{}: there is no result, and the line above says why; the same command goes on from here",
        folder.display()
    );
    Ok(())
}

/// Nothing that follows a failed calibration would be admitted, so the hour is not spent.
fn expect_trust(folder: &Path) -> anyhow::Result<()> {
    let problems = Calibration::read(folder)?.map_or_else(Vec::new, |found| found.problems);
    anyhow::ensure!(
        problems.is_empty(),
        "{}: {}; remove this folder, and begin again when the machine is quiet",
        folder.display(),
        problems.join("; ")
    );
    Ok(())
}
