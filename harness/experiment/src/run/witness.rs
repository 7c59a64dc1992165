//! What the machine does to a run, as an idle thread beside the load sees it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use synod_load::punctuality::{BEAT, monotonic_ns};
use synod_process::page_reports::PageReports;
use synod_records::quota_pauses;

/// A thread that sleeps nearly all the time, on the same machine as a load.
pub struct Witness {
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<Seen>>,
}

/// What a witness has seen. Times are nanoseconds of the monotonic clock, in order. Each list grows by at most one for each [`BEAT`].
#[derive(Default)]
pub struct Seen {
    /// When it did not run.
    pub pauses: Vec<(u64, u64)>,
    /// When the host had taken back free memory.
    pub page_reports: Vec<u64>,
}

impl Witness {
    pub fn start() -> std::io::Result<Witness> {
        let reports = PageReports::find();
        Witness::counting(move || reports.as_ref()?.count())
    }

    fn counting(
        mut page_reports: impl FnMut() -> Option<u64> + Send + 'static,
    ) -> std::io::Result<Witness> {
        let over = Arc::new(AtomicBool::new(false));
        let is_over = Arc::clone(&over);
        let body = move || {
            let (mut seen, mut last_ns) = (Seen::default(), monotonic_ns());
            let mut reports = page_reports();
            while !is_over.load(Ordering::Relaxed) {
                std::thread::sleep(BEAT);
                let (due_ns, now_ns) = (last_ns + BEAT.as_nanos() as u64, monotonic_ns());
                if now_ns.saturating_sub(due_ns) >= quota_pauses::PAUSE_NS_MIN {
                    seen.pauses.push((due_ns, now_ns));
                }
                let count = page_reports();
                if count > reports {
                    seen.page_reports.push(now_ns);
                    reports = count;
                }
                last_ns = now_ns;
            }
            seen
        };
        let thread = std::thread::Builder::new()
            .name("witness".into())
            .spawn(body)?;
        Ok(Witness {
            over,
            thread: Some(thread),
        })
    }

    pub fn end(mut self) -> Seen {
        self.over.store(true, Ordering::Relaxed);
        let joined = self.thread.take().map(JoinHandle::join);
        joined.and_then(Result::ok).unwrap_or_default()
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_witness_notes_each_time_that_the_count_of_reports_has_grown() {
        let mut counts = [Some(7), Some(7), Some(9), None, Some(9), Some(10)].into_iter();
        let (done, all_read) = std::sync::mpsc::sync_channel(1);
        let witness = Witness::counting(move || {
            counts.next().unwrap_or_else(|| {
                let _ = done.try_send(());
                Some(10)
            })
        });
        all_read.recv().unwrap();
        let seen = witness.unwrap().end();
        assert_eq!(seen.page_reports.len(), 2);
        assert!(seen.pauses.iter().all(|(from, to)| from < to));
    }
}
