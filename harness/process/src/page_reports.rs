//! How often a virtual machine has given free memory back to its host (Linux, "Free Page Reporting").

use std::path::{Path, PathBuf};

/// The host acknowledges each report with an interrupt of this queue of the balloon device.
const QUEUE: &str = "-reporting_vq";

/// The kernel's count of those reports.
#[derive(Debug)]
pub struct PageReports {
    counts: PathBuf,
}

impl PageReports {
    /// `None` if the machine makes no reports, or if they have no interrupt of their own.
    pub fn find() -> Option<PageReports> {
        PageReports::find_in(Path::new("/sys/kernel/irq"))
    }

    fn find_in(interrupts: &Path) -> Option<PageReports> {
        let mut folders = std::fs::read_dir(interrupts).ok()?.flatten();
        let folder = folders.find(|folder| {
            let name = std::fs::read_to_string(folder.path().join("actions"));
            name.is_ok_and(|name| name.trim_end().ends_with(QUEUE))
        })?;
        let counts = folder.path().join("per_cpu_count");
        Some(PageReports { counts })
    }

    /// The reports that the host has finished since the machine began.
    pub fn count(&self) -> Option<u64> {
        let counts = std::fs::read_to_string(&self.counts).ok()?;
        let each = counts.trim_end().split(',');
        each.map(|count| count.parse::<u64>().ok()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interrupts_of_that_queue_are_added_up_over_all_cores() {
        let interrupts = tempfile::tempdir().unwrap();
        let add = |number: &str, name: &str, counts: &str| {
            let folder = interrupts.path().join(number);
            std::fs::create_dir(&folder).unwrap();
            std::fs::write(folder.join("actions"), name).unwrap();
            std::fs::write(folder.join("per_cpu_count"), counts).unwrap();
        };
        let count = || PageReports::find_in(interrupts.path())?.count();
        add("31", "virtio0-stats\n", "0,390\n");
        assert_eq!(count(), None);
        add("32", "virtio0-reporting_vq\n", "189,2\n");
        assert_eq!(count(), Some(191));
    }
}
