//! Builds that their commit does not tell apart. A sweep must not go on with another one of them.

use std::path::Path;

use synod_cluster::folder::Executable;
use synod_process::failure::usage;
use synod_process::output::write_whole;

/// In the folder of a sweep, a line for each program that it has measured: its hash and its name.
const HASHES: &str = "uncommitted-build.txt";

/// Compares the programs with those that the runs in `directory` were made with, if it has any, and notes new ones.
pub fn expect_same_programs<'a>(
    directory: &Path,
    commit: &str,
    has_runs: bool,
    programs: impl Iterator<Item = &'a Path>,
) -> anyhow::Result<()> {
    if commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(());
    }
    let path = directory.join(HASHES);
    let earlier = std::fs::read_to_string(&path).ok().filter(|_| has_runs);
    let mut lines = earlier.unwrap_or_default();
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
                    "{}: was measured with another {name} of {commit}: choose another --name, or remove the earlier runs",
                    directory.display()
                )));
            }
        }
    }
    write_whole(&path, &lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_does_not_go_on_after_another_edit() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("synod");
        let check = |commit, has_runs, contents: &str| {
            std::fs::write(&program, contents).unwrap();
            let programs = [program.as_path()].into_iter();
            expect_same_programs(directory.path(), commit, has_runs, programs).is_ok()
        };
        assert!(check("abc+dirty", false, "first"));
        assert!(check("abc+dirty", true, "first"));
        assert!(!check("abc+dirty", true, "second"));
        assert!(check("abc+dirty", false, "third"), "its runs were removed");
        assert!(
            check("abc", true, "second"),
            "the commit says that it is the same"
        );
    }
}
