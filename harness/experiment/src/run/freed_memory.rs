//! Waiting until the host of a virtual machine has taken back the memory that a build has freed, which can stop the disk
//! (docs/decisions/86-freed-memory.md).

use std::time::Duration;

use synod_process::page_reports::PageReports;
use synod_process::progress::Progress;
use tokio::time::Instant;

use crate::experiment::Plan;

/// The kernel's pause between two rounds of reports. A round has only one report unless much is left to do.
const PAUSE: Duration = Duration::from_secs(2);
/// This covers a pause and the round after it.
const LOOK: Duration = Duration::from_millis(2_500);
/// Shorter runs are trials, which should end soon.
const RUN_MIN: Duration = Duration::from_secs(5);
/// The load begins after this time in any case, or after twice its own length. Another program may free memory all the time.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Counts the reports of free memory while a cluster starts, so that a run on a calm machine does not have to wait.
pub struct FreedMemory {
    reports: PageReports,
    /// When the reports were last counted, and how many there were.
    counted: (Instant, u64),
    patience: Duration,
}

impl FreedMemory {
    /// `None` if this run will not wait.
    pub fn watch(plan: &Plan) -> Option<FreedMemory> {
        let run = Duration::from_secs(u64::from(plan.warmup_s) + u64::from(plan.seconds));
        if plan.inventory.is_some() || run < RUN_MIN {
            return None;
        }
        let reports = PageReports::find()?;
        Some(FreedMemory {
            counted: (Instant::now(), reports.count()?),
            reports,
            patience: WAIT_MAX.min(2 * run),
        })
    }

    pub async fn wait(mut self, progress: &Progress) {
        if !self.is_reported() {
            return;
        }
        progress.step("waiting until the host of this virtual machine has taken back free memory");
        let deadline = Instant::now() + self.patience;
        while Instant::now() < deadline {
            tokio::time::sleep(LOOK).await;
            if !self.is_reported() {
                return;
            }
        }
        progress.step("the load begins although the host is not done");
    }

    /// Whether much was reported since the last call.
    fn is_reported(&mut self) -> bool {
        let (then, before) = self.counted;
        let count = self.reports.count().unwrap_or(before);
        self.counted = (Instant::now(), count);
        is_backlog(count.saturating_sub(before), then.elapsed())
    }
}

fn is_backlog(reports: u64, within: Duration) -> bool {
    reports > (within.as_secs() / PAUSE.as_secs()).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_report_in_each_round_is_no_backlog() {
        assert_eq!([1, 2].map(|it| is_backlog(it, PAUSE / 2)), [false, true]);
        assert_eq!([1, 2].map(|it| is_backlog(it, LOOK)), [false, true]);
        assert_eq!([5, 6].map(|it| is_backlog(it, 5 * PAUSE)), [false, true]);
    }
}
