//! Runs work in the background: on a thread for real files, or within the call for the memory disk.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, TrySendError, channel, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::operator_log::OperatorLog;
use crate::signal::Signal;

/// The delay before a job that met a shortage is repeated.
const SHORTAGE_PAUSE: Duration = Duration::from_millis(50);

/// Processes all waiting jobs in order, and passes on one result per job.
pub type Work<J, O> = Box<dyn FnMut(&mut Vec<J>, &mut dyn FnMut(O)) + Send>;

/// A job could not be done for lack of file handles or memory. The text is for the operator.
#[derive(Debug)]
pub struct Shortage(pub String);

pub struct Worker<J, O> {
    kind: Kind<J, O>,
    patience: Arc<Patience>,
    /// Jobs whose results have not been taken. Each turn looks for results, and nearly always there is no job.
    open_jobs: usize,
}

/// What a [`Worker::patient`] shares with its thread.
#[derive(Default)]
struct Patience {
    is_over: AtomicBool,
    shortages: AtomicU64,
}

enum Kind<J, O> {
    Inline {
        work: Work<J, O>,
        done: VecDeque<O>,
    },
    Thread {
        jobs: Option<SyncSender<J>>,
        done: Receiver<O>,
        handle: Option<JoinHandle<()>>,
    },
}

impl<J: Send + 'static, O: Send + 'static> Worker<J, O> {
    /// A thread that raises `signal` after each result, or no thread if there is no signal.
    pub fn new(
        name: &str,
        jobs_max: usize,
        signal: Option<Signal>,
        mut work: Work<J, O>,
    ) -> std::io::Result<Worker<J, O>> {
        let Some(signal) = signal else {
            let done = VecDeque::new();
            return Ok(Worker {
                kind: Kind::Inline { work, done },
                patience: Arc::default(),
                open_jobs: 0,
            });
        };
        let (jobs, queue) = sync_channel::<J>(jobs_max);
        #[expect(
            clippy::disallowed_methods,
            reason = "one result for each job, and callers limit their jobs"
        )]
        let (outcomes, done) = channel();
        let body = move || {
            let mut batch = Vec::new();
            while let Ok(job) = queue.recv() {
                batch.push(job);
                batch.extend(queue.try_iter());
                work(&mut batch, &mut |outcome| {
                    // The event loop has ended, so there is nobody to notify.
                    let _ = outcomes.send(outcome);
                    signal.notify();
                });
                assert!(batch.is_empty(), "a worker left jobs undone");
            }
        };
        let handle = std::thread::Builder::new()
            .name(name.to_string())
            .spawn(body)?;
        Ok(Worker {
            kind: Kind::Thread {
                jobs: Some(jobs),
                done,
                handle: Some(handle),
            },
            patience: Arc::default(),
            open_jobs: 0,
        })
    }

    /// The same for jobs that can be repeated. They wait for the end of a shortage as they would for a disk that hangs, since a read
    /// that fails is taken for damage.
    pub fn patient(
        name: &str,
        jobs_max: usize,
        (signal, log): (Option<Signal>, OperatorLog),
        mut attempt: impl FnMut(&J) -> Result<O, Shortage> + Send + 'static,
    ) -> std::io::Result<Worker<J, O>> {
        let patience = Arc::new(Patience::default());
        let shared = patience.clone();
        let mut outlast = move |job: J| {
            let mut log = Some(&log);
            while !shared.is_over.load(Ordering::Relaxed) {
                let what = match attempt(&job) {
                    Ok(outcome) => return Some(outcome),
                    Err(Shortage(what)) => what,
                };
                shared.shortages.fetch_add(1, Ordering::Relaxed);
                if let Some(log) = log.take() {
                    log.add(format!("{what}; this is repeated until it succeeds"));
                }
                std::thread::sleep(SHORTAGE_PAUSE);
            }
            None
        };
        let work: Work<J, O> =
            Box::new(move |jobs, done| jobs.drain(..).filter_map(&mut outlast).for_each(done));
        let mut worker = Worker::new(name, jobs_max, signal, work)?;
        worker.patience = patience;
        Ok(worker)
    }

    /// How many attempts have met a shortage.
    pub fn shortages(&self) -> u64 {
        self.patience.shortages.load(Ordering::Relaxed)
    }

    /// Never blocks. The queue is large enough for every correct caller.
    pub fn start(&mut self, job: J) {
        self.open_jobs += 1;
        match &mut self.kind {
            Kind::Inline { work, done } => {
                work(&mut vec![job], &mut |outcome| done.push_back(outcome));
            }
            Kind::Thread { jobs, .. } => {
                let jobs = jobs.as_ref().expect("a worker runs until it is dropped");
                match jobs.try_send(job) {
                    Ok(()) => {}
                    Err(TrySendError::Full(_)) => panic!("more jobs than the worker's limit"),
                    Err(TrySendError::Disconnected(_)) => panic!("a storage thread panicked"),
                }
            }
        }
    }

    #[inline]
    pub fn take(&mut self) -> Option<O> {
        if self.open_jobs == 0 {
            return None;
        }
        let outcome = self.next_outcome()?;
        self.open_jobs -= 1;
        Some(outcome)
    }

    fn next_outcome(&mut self) -> Option<O> {
        match &mut self.kind {
            Kind::Inline { done, .. } => done.pop_front(),
            Kind::Thread { done, .. } => match done.try_recv() {
                Ok(outcome) => Some(outcome),
                Err(TryRecvError::Empty) => None,
                Err(TryRecvError::Disconnected) => panic!("a storage thread panicked"),
            },
        }
    }
}

impl<J, O> Drop for Worker<J, O> {
    /// Waits for the thread, so that nothing accesses the directory after it has been unlocked.
    fn drop(&mut self) {
        self.patience.is_over.store(true, Ordering::Relaxed);
        if let Kind::Thread { jobs, handle, .. } = &mut self.kind {
            drop(jobs.take());
            if let Some(handle) = handle.take() {
                // A panic was already reported by the thread itself.
                let _ = handle.join();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_is_told_once_and_does_not_keep_a_worker_from_ending() {
        let (log, (tried, tries)) = (OperatorLog::default(), sync_channel(3));
        let lacking = move |(): &()| {
            let _ = tried.try_send(());
            Err::<(), _>(Shortage("no handle".to_owned()))
        };
        let reports = (Some(Signal::new().unwrap()), log.clone());
        let mut worker = Worker::patient("test", 1, reports, lacking).unwrap();
        worker.start(());
        assert_eq!(tries.iter().take(3).count(), 3);
        assert!(worker.take().is_none());
        drop(worker);
        let told = ["no handle; this is repeated until it succeeds"];
        assert_eq!(log.take(), told);
    }
}
