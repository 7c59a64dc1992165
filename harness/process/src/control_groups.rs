//! The limits that a container or a service manager puts on this process, in either version of the kernel's control groups.

use std::path::{Path, PathBuf};

/// The groups that this process is in, and those above them. Within a container the groups above are not seen, and its own looks like the
/// first one.
pub struct ControlGroups {
    folders: Vec<PathBuf>,
}

impl ControlGroups {
    pub fn own() -> ControlGroups {
        let listed = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        ControlGroups::of(&listed, Path::new("/sys/fs/cgroup"))
    }

    /// `listed` has lines such as `0::/a/b` for version 2, and `4:cpu,cpuacct:/a/b` for version 1.
    fn of(listed: &str, root: &Path) -> ControlGroups {
        let mut folders = Vec::new();
        for line in listed.lines() {
            let mut fields = line.splitn(3, ':').skip(1);
            let (Some(controllers), Some(group)) = (fields.next(), fields.next()) else {
                continue;
            };
            let top = root.join(controllers);
            let own = top.join(group.trim_start_matches('/'));
            let above = own.ancestors().take_while(|path| path.starts_with(&top));
            folders.extend(above.map(Path::to_owned));
        }
        ControlGroups { folders }
    }

    /// The lowest limit on memory in bytes, and the file that sets it. Version 1 writes a huge number for none.
    pub fn memory_limit(&self) -> Option<(u64, PathBuf)> {
        let files = self.folders.iter().flat_map(|folder| {
            ["memory.max", "memory.limit_in_bytes"].map(|name| folder.join(name))
        });
        let limits = files.filter_map(|file| Some((read(&file).trim().parse().ok()?, file)));
        limits.min()
    }

    /// The lowest limit on CPU time, as a number of cores.
    pub fn cpu_quota_cores(&self) -> Option<f64> {
        let quotas = self.folders.iter().filter_map(|folder| {
            let files = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"];
            let text = files.map(|name| read(&folder.join(name))).join(" ");
            // Neither `max` nor -1 is a limit.
            let mut numbers = text.split_whitespace().map(str::parse::<u64>);
            let (quota, period) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
            Some(quota as f64 / period.max(1) as f64)
        });
        quotas.min_by(f64::total_cmp)
    }

    /// For how long a quota has kept a group from running so far, summed over all cores.
    pub fn throttled_us(&self) -> u64 {
        let times = self.folders.iter().filter_map(|folder| {
            let text = read(&folder.join("cpu.stat"));
            let number = |name: &str| {
                let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
                rest.trim().parse::<u64>().ok()
            };
            number("throttled_usec").or_else(|| Some(number("throttled_time")? / 1_000))
        });
        times.sum()
    }
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(listed: &str, files: &[(&str, &str)]) -> (Option<u64>, Option<f64>, u64) {
        let root = tempfile::tempdir().expect("a folder");
        for (name, content) in files {
            crate::output::write_whole(&root.path().join(name), content).expect("written");
        }
        let groups = ControlGroups::of(listed, root.path());
        let memory = groups.memory_limit().map(|(bytes, _)| bytes);
        (memory, groups.cpu_quota_cores(), groups.throttled_us())
    }

    #[test]
    fn the_lowest_limit_of_all_groups_counts() {
        let listed = "0::/system.slice/synod.service\n";
        let mut files = vec![
            ("system.slice/synod.service/memory.max", "max\n"),
            ("system.slice/synod.service/cpu.max", "max 100000\n"),
            ("user.slice/memory.max", "1\n"),
        ];
        assert_eq!(with(listed, &files), (None, None, 0));
        files.extend([
            ("memory.max", "8192\n"),
            ("system.slice/memory.max", "4096\n"),
            ("system.slice/cpu.max", "150000 100000\n"),
            ("system.slice/cpu.stat", "nr_periods 3\nthrottled_usec 70\n"),
        ]);
        assert_eq!(with(listed, &files), (Some(4_096), Some(1.5), 70));
    }

    #[test]
    fn version_one_has_a_hierarchy_for_each_limit() {
        let files = [
            ("cpu,cpuacct/cpu.cfs_quota_us", "-1\n"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
            ("cpu,cpuacct/a/cpu.cfs_quota_us", "50000\n"),
            ("cpu,cpuacct/a/cpu.cfs_period_us", "100000\n"),
            ("cpu,cpuacct/a/cpu.stat", "throttled_time 9000\n"),
            ("memory/b/memory.limit_in_bytes", "1024\n"),
        ];
        let listed = "4:memory:/b\n1:cpu,cpuacct:/a\n0::/\n";
        assert_eq!(with(listed, &files), (Some(1_024), Some(0.5), 9));
    }
}
