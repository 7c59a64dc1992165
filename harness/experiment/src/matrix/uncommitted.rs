//! Builds that their commit does not tell apart. A sweep must not go on with another one of them.

use std::path::Path;

use anyhow::Context;
use synod_cluster::folder::Executable;
use synod_process::failure::usage;

/// In the folder of a sweep, the hashes of the programs that it has measured.
const HASHES: &str = "uncommitted-build.txt";

/// Notes the programs in `directory` if it has no runs yet, and otherwise compares them with what was noted.
pub fn expect_same_programs<'a>(
    directory: &Path,
    commit: &str,
    has_runs: bool,
    programs: impl Iterator<Item = &'a Path>,
) -> anyhow::Result<()> {
    if commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(());
    }
    let line = |program| {
        Ok(format!(
            "{:032x}\n",
            Executable::of_replica(program)?.hash()
        ))
    };
    let ours: String = programs.map(line).collect::<anyhow::Result<_>>()?;
    let path = directory.join(HASHES);
    if !has_runs {
        return std::fs::write(&path, ours).with_context(|| path.display().to_string());
    }
    match std::fs::read_to_string(&path) {
        Ok(theirs) if theirs == ours => Ok(()),
        Ok(_) | Err(_) => Err(usage(format!(
            "{}: was measured with another build of {commit}: choose another --name, or remove the earlier runs",
            directory.display()
        ))),
    }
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
        assert!(
            check("abc", true, "second"),
            "the commit says that it is the same"
        );
    }
}
