//! Where the replicas write, and whether a sync means anything there.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{UNKNOWN, read};

/// With these, a sync does not reach the medium: ext4 and btrfs have the first, F2FS the second, and overlays the others.
/// Podman with `--rm` and CRI-O mount the root of a container that way.
const SYNCLESS_OPTIONS: [&str; 4] = [
    "nobarrier",
    "fsync_mode=nobarrier",
    "volatile",
    "fsync=volatile",
];
/// Without one of these, btrfs delays a sync while another process writes.
const SSD_OPTIONS: [&str; 2] = ["ssd", "ssd_spread"];

/// The file system under a directory, and the device under that.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Disk {
    pub mount_point: String,
    pub filesystem: String,
    pub device: String,
    /// Those of the mount, and those of the file system that bear on syncs.
    pub mount_options: String,
    pub scheduler: String,
}

impl Disk {
    pub fn of(directory: &Path) -> Disk {
        Disk::in_mounts(&read("/proc/self/mountinfo"), &existing_part(directory))
    }

    /// Why a power cut would lose what was synced, in words that follow "the directory is".
    pub fn why_not_durable(&self) -> Option<String> {
        let (kind, point) = (&self.filesystem, &self.mount_point);
        if matches!(kind.as_str(), "tmpfs" | "ramfs") {
            return Some(format!("in memory ({kind} on {point})"));
        }
        let option = self.option_among(&SYNCLESS_OPTIONS)?;
        Some(format!(
            "on a mount that skips syncs ({kind} on {point}, with {option})"
        ))
    }

    /// Whether processes that sync here wait for each other longer than the device demands.
    pub fn delays_shared_syncs(&self) -> bool {
        self.filesystem == "btrfs" && self.option_among(&SSD_OPTIONS).is_none()
    }

    fn option_among(&self, options: &[&str]) -> Option<&str> {
        self.mount_options
            .split(',')
            .find(|it| options.contains(it))
    }

    /// The mount whose point is the longest prefix of `path`; of equal ones the last, which covers the others.
    fn in_mounts(mountinfo: &str, path: &Path) -> Disk {
        let mounts = mountinfo.lines().filter_map(|line| {
            let (left, right) = line.split_once(" - ")?;
            let mut left = left.split(' ').skip(2);
            let number = left.next()?;
            let point = left.nth(1)?.replace("\\040", " ");
            let options = left.next()?;
            let mut right = right.split(' ');
            let (filesystem, device) = (right.next()?, right.next()?);
            // The others may be long, and name private folders.
            let of_syncs = right.next()?.split(',');
            let of_syncs =
                of_syncs.filter(|it| SYNCLESS_OPTIONS.contains(it) || SSD_OPTIONS.contains(it));
            let options: Vec<&str> = std::iter::once(options).chain(of_syncs).collect();
            path.starts_with(&point).then(|| Disk {
                mount_point: point,
                filesystem: filesystem.into(),
                device: device.into(),
                mount_options: options.join(","),
                scheduler: scheduler(number),
            })
        });
        let found = mounts.max_by_key(|disk| disk.mount_point.len());
        found.unwrap_or_else(Disk::unknown)
    }

    fn unknown() -> Disk {
        Disk {
            mount_point: UNKNOWN.into(),
            filesystem: UNKNOWN.into(),
            device: UNKNOWN.into(),
            mount_options: UNKNOWN.into(),
            scheduler: UNKNOWN.into(),
        }
    }
}

/// The IO scheduler in use: the one in brackets. A partition has none of its own but its disk's.
fn scheduler(device_number: &str) -> String {
    let device = format!("/sys/dev/block/{device_number}");
    let text = [
        format!("{device}/queue/scheduler"),
        format!("{device}/../queue/scheduler"),
    ]
    .into_iter()
    .find_map(|path| std::fs::read_to_string(path).ok());
    let chosen = text.as_deref().and_then(|text| {
        let (_, rest) = text.split_once('[')?;
        Some(rest.split_once(']')?.0.to_owned())
    });
    chosen.unwrap_or_else(|| UNKNOWN.into())
}

/// The directory or, if it is yet to be made, the nearest one above it.
fn existing_part(directory: &Path) -> PathBuf {
    // The ancestors of a relative path end before the working directory.
    let directory = std::path::absolute(directory).unwrap_or_default();
    let mut ancestors = directory.ancestors();
    let existing = ancestors.find_map(|path| path.canonicalize().ok());
    existing.unwrap_or_else(|| PathBuf::from("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_directory_that_is_yet_to_be_made_is_on_the_disk_of_the_working_directory() {
        let working = Path::new(".").canonicalize().unwrap();
        assert_eq!(existing_part(Path::new("not/made/yet")), working);
    }

    #[test]
    fn the_longest_mount_point_wins() {
        let mounts = "22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw\n\
                      30 22 0:27 / /tmp rw,nosuid shared:2 - tmpfs tmpfs rw,size=1g\n\
                      31 22 0:28 / /tmpx rw - xfs /dev/vdb rw\n";
        let root = Disk::in_mounts(mounts, Path::new("/work/data"));
        assert_eq!((&*root.filesystem, &*root.device), ("ext4", "/dev/vda"));
        assert_eq!(root.mount_options, "rw,relatime");
        assert_eq!(
            Disk::in_mounts(mounts, Path::new("/tmp/data")).filesystem,
            "tmpfs"
        );
        assert_eq!(Disk::in_mounts("", Path::new("/")).filesystem, UNKNOWN);
    }

    /// What the kernel lists after the dash.
    fn mounted(file_system: &str) -> Disk {
        let line = format!("9 1 0:7 / /my\\040disk rw,relatime - {file_system}");
        Disk::in_mounts(&line, Path::new("/my disk/data"))
    }

    #[test]
    fn a_mount_that_skips_syncs_is_not_durable() {
        for (file_system, named) in [
            ("tmpfs tmpfs rw", "in memory (tmpfs on /my disk)"),
            ("ext4 /dev/vdb rw,nobarrier", "with nobarrier"),
            ("overlay overlay rw,lowerdir=/a,volatile", "with volatile"),
            ("overlay overlay rw,fsync=volatile", "with fsync=volatile"),
        ] {
            let why = mounted(file_system).why_not_durable();
            assert!(
                why.as_ref().is_some_and(|why| why.contains(named)),
                "{why:?}"
            );
        }
        let usual = mounted("overlay overlay rw,lowerdir=/volatile");
        assert_eq!(usual.why_not_durable(), None);
        assert_eq!(usual.mount_options, "rw,relatime");
    }

    #[test]
    fn btrfs_delays_syncs_unless_it_takes_its_disk_for_an_ssd() {
        let mounts = [
            "btrfs /dev/vdb rw,nossd",
            "btrfs /dev/vdb rw,ssd",
            "xfs /dev/vdb rw",
        ];
        let delays = mounts.map(|it| mounted(it).delays_shared_syncs());
        assert_eq!(delays, [true, false, false]);
    }
}
