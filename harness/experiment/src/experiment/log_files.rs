//! How many files of its log a replica prepares before the load begins. The log of a cluster that has been in use for some
//! minutes writes to files that it had before. A new one has to make them beside the load, which takes up to half of what a
//! disk can do. So a short run would measure the first seconds in the life of a cluster.

use std::path::Path;

use synod_engine::config::Limits;
use synod_records::load_file::Load;
use synod_records::system::System;
use synod_storage::config::SEGMENT_BYTES_DEFAULT;
use synod_storage::format::PAGE;

use super::Plan;
use crate::disk_speed::DiskSpeed;
use crate::fault::{Fault, Verb};

/// A closed loop takes at least as long as so many syncs to send each of its commands anew, beside the time for their bytes.
const TURN_SYNCS: u64 = 2;
/// A small load fills a slot no more often than in this percentage of the time of a sync.
const SLOT_SYNC_PERCENT: u64 = 125;
/// What the log has for a command beside its payload.
const OVERHEAD_BYTES: u64 = 16;
/// What is prepared on one disk for logs that are never trimmed. Three times as much has slowed down a virtual disk far more than new
/// files do (docs/decisions/95-files-for-a-fast-disk.md).
const GROWING_BYTES_MAX: u64 = 8 << 30;
/// This part of the free room is left for snapshots, results and other programs. The load may need far less than is expected.
const FREE_PART: u64 = 4;
/// No replica may have more.
const SEGMENTS_MAX: usize = 64;
/// As many as a replica has without being asked: one in use, and two that are ready.
const SEGMENTS_USUAL: u64 = 3;

impl Plan {
    /// Of the disk with this directory. A run without a warm-up is too short to be worth a look, and a disk that fails is reported
    /// by the replicas.
    pub(super) fn disk_speed(&self, data: &Path) -> DiskSpeed {
        let seen = self.awaits_files().then(|| DiskSpeed::measure(data));
        seen.and_then(Result::ok).unwrap_or(DiskSpeed::USUAL)
    }

    /// The files that the log needs in the whole run, or until it uses the first ones again, if those are more than usual. This machine's
    /// disk has `free_bytes`.
    pub fn segments_at_start(&self, speed: DiskSpeed, free_bytes: Option<u64>) -> Option<usize> {
        if !self.prepares_files() {
            return None;
        }
        let seconds = u64::from(self.warmup_s) + u64::from(self.seconds);
        let distance = self
            .snapshot_distance_bytes
            .unwrap_or(Limits::default().snapshot_distance_bytes);
        let kept = distance.saturating_mul(3);
        let expected = self.log_bytes_per_s(speed) * seconds;
        let bytes = match self.subject.system {
            // Twice the distance of two snapshots is kept for replicas that were away.
            System::Synod => expected.min(kept),
            // The logs of the libraries only grow, so one that is faster than expected would be slowed down for it.
            _ => (expected * 5 / 4).min((GROWING_BYTES_MAX / self.logs_on_one_disk()).max(kept)),
        };
        let segments = bytes.div_ceil(SEGMENT_BYTES_DEFAULT);
        // Two are always kept ready.
        let all = (segments + SEGMENTS_USUAL - 1).min(self.segments_with_room(free_bytes));
        (all > SEGMENTS_USUAL).then_some(SEGMENTS_MAX.min(all as usize))
    }

    /// The files that each log has before the load begins. Even the usual ones delay commands by milliseconds while they are filled
    /// with zeros. Only a run without a warm-up does not wait for those.
    pub fn segments_awaited(&self, speed: DiskSpeed, free_bytes: Option<u64>) -> Option<usize> {
        let usual = self.awaits_files().then_some(SEGMENTS_USUAL as usize);
        self.segments_at_start(speed, free_bytes).or(usual)
    }

    fn awaits_files(&self) -> bool {
        self.prepares_files() && self.warmup_s > 0
    }

    /// Other hosts are not limited here. `synod cluster check` warns of those that have little room.
    fn segments_with_room(&self, free_bytes: Option<u64>) -> u64 {
        let local = free_bytes.filter(|_| self.inventory.is_none());
        local.map_or(u64::MAX, |bytes| {
            (bytes - bytes / FREE_PART) / self.logs_on_one_disk() / SEGMENT_BYTES_DEFAULT
        })
    }

    /// Disks that can fail are small, and whoever chooses the size of the files wants to see them change.
    fn prepares_files(&self) -> bool {
        let fails = |fault: &Fault| fault.freezes_disks() || fault.verb() == Some(Verb::FillDisk);
        let is_chosen = self.tuning.segment_bytes.is_some();
        !(is_chosen || self.loses_power() || self.faults.iter().any(fails))
    }

    fn logs_on_one_disk(&self) -> u64 {
        match self.inventory {
            Some(_) => 1,
            None => u64::from(self.replicas),
        }
    }

    fn log_bytes_per_s(&self, speed: DiskSpeed) -> u64 {
        let disk_bytes_per_s = speed.bytes_per_s / self.logs_on_one_disk();
        let command_bytes = u64::from(self.payload_bytes) + OVERHEAD_BYTES;
        let commands_per_s = match self.load {
            Load::Closed {
                outstanding,
                greedy,
                ..
            } => {
                let commands = u64::from(outstanding) + u64::from(greedy.unwrap_or(0));
                let bytes_us = commands * command_bytes / (disk_bytes_per_s / 1_000_000);
                commands * 1_000_000 / (TURN_SYNCS * speed.sync_us + bytes_us)
            }
            Load::Open { rate, .. } => rate,
        };
        // Each slot takes whole pages.
        let slots_per_s = 1_000_000 / (speed.sync_us * SLOT_SYNC_PERCENT / 100);
        let pages = commands_per_s.min(slots_per_s) * PAGE as u64;
        (commands_per_s * command_bytes + pages).min(disk_bytes_per_s)
    }
}

#[cfg(test)]
mod tests {
    use synod_process::progress::Progress;

    use super::*;
    use crate::experiment::{Experiment, RequestedFault};

    const USUAL: DiskSpeed = DiskSpeed::USUAL;

    fn plan(load: Load, change: impl FnOnce(&mut Experiment)) -> Plan {
        let mut experiment = Experiment {
            load,
            seconds: 5,
            warmup_s: 1,
            ..Experiment::default()
        };
        change(&mut experiment);
        Plan::find(&experiment, &Progress::new()).expect("it can be run")
    }

    fn ready(load: Load, change: impl FnOnce(&mut Experiment)) -> Option<usize> {
        plan(load, change).segments_at_start(USUAL, None)
    }

    #[test]
    fn a_light_load_waits_for_the_usual_files_if_it_has_a_warm_up() {
        let awaited = |warmup_s| {
            plan(Load::closed(1, 1), |it| it.warmup_s = warmup_s).segments_awaited(USUAL, None)
        };
        assert_eq!((awaited(1), awaited(0)), (Some(3), None));
    }

    #[test]
    fn files_that_may_never_be_needed_do_not_fill_the_disk() {
        let mut busy = plan(Load::closed(1024, 4), |_| ());
        let ready = [64, 2, 0].map(|gib| busy.segments_at_start(USUAL, Some(gib << 30)));
        assert_eq!(ready, [Some(14), Some(8), None]);
        busy.inventory = Some("hosts.toml".into());
        assert_eq!(busy.segments_at_start(USUAL, Some(0)), Some(14));
    }

    /// The rates are a little above what each load has reached on such a disk.
    #[test]
    fn a_fast_disk_gets_the_files_that_a_library_fills_on_it() {
        let fast = DiskSpeed {
            sync_us: 55,
            bytes_per_s: 3_000_000_000,
        };
        for (outstanding, bytes_per_s) in [(1, 30e6), (64, 90e6), (1024, 400e6)] {
            let mut library = plan(Load::closed(outstanding, 1), |it| it.warmup_s = 2);
            library.subject.system = System::RaftRs;
            let files = library.segments_at_start(fast, None).expect("not few");
            let filled = 7.0 * bytes_per_s / SEGMENT_BYTES_DEFAULT as f64;
            let spare = files as f64 - 2.0 - filled;
            assert!((0.0..=filled).contains(&spare), "{outstanding}: {files}");
        }
    }

    #[test]
    fn as_many_files_are_prepared_as_the_load_will_fill() {
        let busy = Load::closed(1024, 4);
        assert_eq!(ready(Load::closed(1, 1), |_| ()), None);
        assert_eq!(ready(busy, |it| it.seconds = 1), Some(8));
        let beside_greedy = Load::closed(24, 4).beside(Some(1000));
        assert_eq!(ready(beside_greedy, |it| it.seconds = 1), Some(8));
        // From here on, the first files are used again.
        assert_eq!(ready(busy, |experiment| experiment.seconds = 600), Some(14));
        let mut library = plan(busy, |experiment| experiment.seconds = 20);
        library.subject.system = System::RaftRs;
        assert_eq!(
            library.segments_at_start(USUAL, None),
            Some(45),
            "it uses none again"
        );
        library.seconds = 5;
        assert_eq!(
            library.segments_at_start(USUAL, None),
            Some(25),
            "it has some to spare"
        );
        assert_eq!(ready(Load::open(1000, 4), |_| ()), None);
        // Two are ready behind the last one.
        assert_eq!(ready(Load::closed(64, 4), |_| ()), Some(6));
        // The replicas share a disk, and none has more than its part of it.
        let many = ready(Load::closed(65_536, 4), |experiment| {
            experiment.replicas = 9
        });
        assert_eq!(many, Some(13));
        let small_disks = ready(busy, |experiment| {
            experiment.faults = vec![RequestedFault {
                fault: "power-cut leader at 1s".parse().expect("a fault"),
                request: String::new(),
            }];
        });
        assert_eq!(small_disks, None);
    }
}
