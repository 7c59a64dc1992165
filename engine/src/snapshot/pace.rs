//! When a snapshot takes its next step.
//!
//! A snapshot takes disk and CPU time from commands, and nearly always it only has to be finished before the next one is due. So it is
//! spread over that distance, as PostgreSQL spreads its checkpoints (docs/decisions/90-paced-snapshots.md).

use crate::ids::Time;

/// The shortest interval between steps. Together with their size it bounds the share of the loop's time that they take.
const FAST_STEP_NS: u64 = 500_000;
/// The longest one, so that a snapshot ends though no command comes.
const SLOW_STEP_NS: u64 = 2_000_000;
/// A snapshot writes more than the log by this fraction. The distance is at least the size of the last one, so it ends in time unless
/// the state has grown much.
const LEAD_PART: u64 = 4;

/// The pace of one snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotPace {
    /// The position in the log where the snapshot began.
    begun_at_bytes: u64,
    stepped_at: Option<Time>,
}

/// How far a snapshot and the log are.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub snapshot_bytes: u64,
    pub appended_bytes: u64,
    /// Whether something waits for the snapshot.
    pub is_awaited: bool,
}

impl SnapshotPace {
    /// For a snapshot that begins when the log has had `appended_bytes`.
    pub fn new(appended_bytes: u64) -> SnapshotPace {
        SnapshotPace {
            begun_at_bytes: appended_bytes,
            stepped_at: None,
        }
    }

    /// When the next step is due, unless the log grows before that.
    pub fn step_at(&self, progress: Progress) -> Time {
        let Some(last) = self.stepped_at else {
            return Time::default();
        };
        let log_bytes = progress.appended_bytes - self.begun_at_bytes;
        let is_behind = progress.snapshot_bytes < log_bytes + log_bytes / LEAD_PART;
        last.plus(match is_behind || progress.is_awaited {
            true => FAST_STEP_NS,
            false => SLOW_STEP_NS,
        })
    }

    pub fn note_step(&mut self, now: Time) {
        self.stepped_at = Some(now);
    }
}
