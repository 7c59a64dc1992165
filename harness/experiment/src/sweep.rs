//! `synod sweep`: a matrix from a file. The same command goes on where an earlier one was interrupted.

use std::ffi::OsStr;
use std::path::Path;

use anyhow::Context;
use synod_process::failure::{unread, usage};
use synod_process::folder_lock::FolderLock;
use synod_process::output::{self, expect_text, make_folder};
use synod_process::{command_line, toml_file};
use synod_records::comparison::Kind;
use synod_records::names::MATRIX;

use crate::layout::plain_name;
use crate::matrix::arguments::SweepArguments;
use crate::matrix::{Matrix, MatrixRunner, SystemsUnderTest};
use crate::system::Programs;

/// The machines, if it was not this one alone.
const INVENTORY: &str = "inventory.toml";

/// Whether the processes need hosts of their own, for which a process has to prepare before it does anything else. What is
/// wrong with the file is told later.
pub fn needs_hosts(arguments: &SweepArguments) -> bool {
    let matrix = toml_file::read::<Matrix>(&arguments.matrix);
    matrix.is_ok_and(|matrix| matrix.needs_hosts(arguments.places.inventory.as_deref()))
}

pub fn run(arguments: &SweepArguments) -> anyhow::Result<()> {
    expect_text(&arguments.places.out)?;
    let name = arguments.name.as_deref().map(plain_name).transpose()?;
    let matrix = toml_file::read::<Matrix>(&arguments.matrix)?.with_load();
    let matrix = matrix.with_network(arguments.places.inventory.as_deref());
    matrix
        .check(arguments.places.inventory.as_deref())
        .map_err(|error| usage(format!("{}: {error}", arguments.matrix.display())))?;
    let programs = Programs::new(
        arguments.places.programs.as_deref(),
        &matrix.systems_under_test(),
    )?;
    let name = match name {
        Some(name) => name.to_owned(),
        None => {
            let stem = arguments.matrix.file_stem().context("a file has a name")?;
            format!("sweep-{}", stem.to_string_lossy())
        }
    };
    let path = arguments.places.out.join(name);
    let machines = match &arguments.places.inventory {
        Some(inventory) => {
            std::fs::read_to_string(inventory).map_err(|error| unread(inventory, &error))?
        }
        None => String::new(),
    };
    expect_free_or_same(&path, &matrix, &machines)?;
    let systems =
        SystemsUnderTest::find(&matrix, &programs, arguments.places.inventory.as_deref())?;
    let directory = make_folder(&path).map_err(|error| usage(format!("--out: {error:#}")))?;
    // A run without a result is taken for an interrupted one, and removed.
    let _lock = FolderLock::take(&directory, "sweep")?;
    // To find the systems may have taken minutes, in which another sweep can come and go.
    expect_free_or_same(&path, &matrix, &machines)?;
    if arguments.places.inventory.is_some() {
        output::write_whole(&directory.join(INVENTORY), &machines)?;
    }
    toml_file::write(&directory.join(MATRIX), &matrix)?;
    let runner = MatrixRunner {
        matrix: &matrix,
        kind: Kind::Sweep,
        directory,
        data: arguments.places.data.clone(),
        inventory: arguments.places.inventory.clone(),
        systems,
        command_line: command_line::recorded(),
    };
    runner.run(arguments.places.json)
}

/// Fails if the folder holds anything but the beginning of this sweep.
fn expect_free_or_same(path: &Path, matrix: &Matrix, machines: &str) -> anyhow::Result<()> {
    let known = path.join(MATRIX);
    let before = std::fs::read_to_string(path.join(INVENTORY)).unwrap_or_default();
    if known.exists() && before != machines {
        return Err(usage(format!(
            "{}: this is a sweep on other machines; choose another --name, or remove it",
            path.display()
        )));
    }
    // Its network may follow from the machines.
    if known.exists() && toml_file::read::<Matrix>(&known)? != *matrix {
        return Err(usage(format!(
            "{}: this is the sweep of another matrix; choose another --name, or remove it",
            path.display()
        )));
    }
    // A full disk or SIGKILL may have ended a sweep before it had written its matrix.
    let is_early =
        |name: &OsStr| output::is_partial(name) || name == INVENTORY && before == machines;
    let has_barely_begun = std::fs::read_dir(path).is_ok_and(|mut entries| {
        entries.all(|entry| entry.is_ok_and(|it| is_early(&it.file_name())))
    });
    if path.exists() && !known.exists() && !has_barely_begun {
        return Err(usage(format!(
            "{}: exists already and is not a sweep; choose another --name",
            path.display()
        )));
    }
    Ok(())
}
