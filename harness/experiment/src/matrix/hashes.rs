//! Programs that the commit of a result does not tell apart: builds with uncommitted changes, and baselines, which are built from the
//! working tree whenever they are needed. A sweep must not go on with another one of them.

use std::path::Path;

use synod_cluster::folder::Executable;
use synod_process::failure::usage;
use synod_process::output::write_whole;
use synod_records::file;

/// In the folder of a sweep, a line for each program that it has measured: its hash and its name.
const HASHES: &str = "programs.txt";

/// Compares the programs with those that the runs in `directory` were made with, if it has any, and notes new ones.
pub fn expect_same_programs<'a>(
    directory: &Path,
    has_runs: bool,
    programs: impl Iterator<Item = &'a Path>,
) -> anyhow::Result<()> {
    let path = directory.join(HASHES);
    let mut lines = match has_runs {
        true => file::read_text(&path)?.unwrap_or_default(),
        false => String::new(),
    };
    let noted_bytes = lines.len();
    for program in programs {
        let name = program.file_name().unwrap_or_default().to_string_lossy();
        let line = format!("{:032x} {name}", Executable::of_replica(program)?.hash());
        match lines
            .lines()
            .find(|noted| noted.ends_with(&format!(" {name}")))
        {
            None => lines += &format!("{line}\n"),
            Some(noted) if noted == line => {}
            Some(_) => {
                return Err(usage(format!(
                    "{}: was measured with another build of {name}: choose another --name, or remove the earlier runs",
                    directory.display()
                )));
            }
        }
    }
    match lines.len() > noted_bytes {
        true => write_whole(&path, &lines),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_does_not_go_on_after_another_edit() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("synod");
        let check = |has_runs, contents: &str| {
            std::fs::write(&program, contents).unwrap();
            let programs = [program.as_path()].into_iter();
            expect_same_programs(directory.path(), has_runs, programs).is_ok()
        };
        assert!(check(false, "first"));
        assert!(check(true, "first"));
        assert!(!check(true, "second"));
        assert!(check(false, "third"), "its runs were removed");
        assert!(!check(true, "first"));
        std::fs::write(directory.path().join(HASHES), b"\xff").unwrap();
        assert!(!check(true, "first"), "nothing can be compared");
    }
}
