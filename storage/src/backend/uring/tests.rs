//! The real ring on a real file, with some of the kernel's answers replaced.

use std::collections::VecDeque;
use std::fs::OpenOptions;

use rustix::event::{PollFd, PollFlags, poll};
use synod_engine::metrics::{Metric, Readings};

use super::*;
use crate::metrics;

/// Answers that replace the kernel's, in this order. After them, its own are used.
#[derive(Default)]
pub struct Script {
    /// Errors of `io_uring_enter`, which then accepts nothing.
    pub enters: VecDeque<i32>,
    /// Results that replace those of completions.
    pub results: VecDeque<i32>,
}

const BYTES: usize = 16 << 10;
/// A generous limit, only reached if something hangs.
const GUARD: Duration = Duration::from_secs(60);

struct Bench {
    writer: UringWriter,
    signal: Signal,
    file: Arc<File>,
    _directory: tempfile::TempDir,
}

fn bench() -> Bench {
    let directory = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
    let signal = Signal::new().unwrap();
    let writer = UringWriter::new(&signal, 2 * BYTES, 2, true).expect("the kernel allows io_uring");
    let mut options = OpenOptions::new();
    let options = options.read(true).write(true).create_new(true);
    let file = Arc::new(options.open(directory.path().join("segment")).unwrap());
    Bench {
        writer,
        signal,
        file,
        _directory: directory,
    }
}

impl Bench {
    /// Starts a write whose pages can be told apart.
    fn start(&mut self, ticket: u64) {
        let mut buffer = self.writer.take_buffer().unwrap();
        buffer.next_part(BYTES).copy_from_slice(&content(ticket));
        self.writer.start_write(GroupWrite {
            ticket,
            file: self.file.clone(),
            offset: ticket * BYTES as u64,
            buffer,
        });
    }

    /// Acts like the event loop until the next write has completed.
    fn next(&mut self) -> FinishedWrite {
        let started = Instant::now();
        loop {
            self.writer.flush().unwrap();
            if let Some(written) = self.writer.take_written() {
                return written;
            }
            assert!(started.elapsed() < GUARD);
            std::thread::sleep(TRANSIENT_PAUSE);
        }
    }

    fn check(&self, ticket: u64) {
        use std::os::unix::fs::FileExt;
        let mut found = vec![0; BYTES];
        let at = ticket * BYTES as u64;
        self.file.read_exact_at(&mut found, at).unwrap();
        assert!(found == content(ticket));
    }
}

fn content(ticket: u64) -> Vec<u8> {
    let page = |i: usize| (i / 512) as u8 ^ (ticket as u8 + 1);
    (0..BYTES).map(page).collect()
}

fn counter(retries: &Retries, metric: &Metric) -> u64 {
    let readings = Readings::of(|report| retries.report_metrics(report));
    readings.get(metric).expect("it is reported")
}

#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn what_the_kernel_calls_transient_is_tried_again() {
    for code in [libc::EINTR, libc::EAGAIN, libc::EBUSY, libc::ENOMEM] {
        let mut bench = bench();
        bench.writer.kernel.enters = [code; 3].into();
        bench.writer.kernel.results = [-code; 3].into();
        bench.start(0);
        let written = bench.next();
        assert_eq!(written.ticket, 0);
        written.outcome.unwrap();
        bench.check(0);
        assert!(counter(&bench.writer.retries(), metrics::WAL_WRITE_RETRIES) >= 3);
        // The other buffer was available all the time.
        bench.start(1);
        bench.next().outcome.unwrap();
        bench.check(1);
    }
}

#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn a_short_write_goes_on_behind_what_is_written() {
    let mut bench = bench();
    // Three of four pages, the last one partly; one of the remaining two; nothing; and then the rest.
    bench.writer.kernel.results = [10_000, 4096, 0].into();
    bench.start(0);
    bench.next().outcome.unwrap();
    bench.check(0);
    assert_eq!(
        counter(&bench.writer.retries(), metrics::WAL_SHORT_WRITES),
        2
    );
    // The first attempt never wrote the second page, so a false claim that it did would be visible.
    bench.file.set_len(0).unwrap();
    bench.writer.kernel.results = [4096].into();
    bench.start(1);
    bench.next().outcome.unwrap();
    bench.check(1);
}

#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn a_full_disk_is_waited_for_while_other_writes_go_on() {
    let mut bench = bench();
    bench.writer.kernel.results = [-libc::ENOSPC, -libc::EDQUOT, -libc::ENOSPC].into();
    bench.start(0);
    bench.writer.flush().unwrap();
    let retries = bench.writer.retries();
    let started = Instant::now();
    while !retries.is_full() {
        assert!(bench.writer.take_written().is_none());
        assert!(started.elapsed() < GUARD);
    }
    bench.next().outcome.unwrap();
    bench.check(0);
    assert!(!retries.is_full());
    assert_eq!(retries.full_tries(), 3);
}

#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn anything_else_is_final() {
    for code in [libc::EIO, libc::EFBIG, libc::EROFS] {
        let mut bench = bench();
        bench.writer.kernel.results = [-code].into();
        bench.start(0);
        let error = bench.next().outcome.unwrap_err();
        assert_eq!(error.raw_os_error(), Some(code));
    }
    let mut bench = bench();
    bench.writer.kernel.enters = [libc::EBADF].into();
    bench.start(0);
    let error = bench.writer.flush().unwrap_err();
    assert_eq!(error.raw_os_error(), Some(libc::EBADF));
}

#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn a_writer_goes_while_a_write_rests_and_another_is_under_way() {
    let mut bench = bench();
    bench.writer.kernel.results = [-libc::ENOSPC].into();
    bench.start(0);
    bench.writer.flush().unwrap();
    let started = Instant::now();
    while !bench.writer.retries().is_full() {
        assert!(bench.writer.take_written().is_none());
        assert!(started.elapsed() < GUARD);
    }
    bench.writer.kernel.enters = [libc::EAGAIN; 2].into();
    bench.start(1);
    let Bench { writer, .. } = bench;
    drop(writer);
    assert!(started.elapsed() < GUARD);
}

/// How often this thread has gone to sleep.
fn sleeps() -> u64 {
    let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
    let mut lines = status.lines();
    let count = lines.find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
    count.unwrap().trim().parse().unwrap()
}

fn is_signalled(signal: &Signal, wait: Duration) -> bool {
    let mut sources = [PollFd::new(signal, PollFlags::IN)];
    poll(&mut sources, Some(&wait.try_into().unwrap())).unwrap() > 0
}

#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn a_bound_thread_sleeps_through_its_writes() {
    let mut bench = bench();
    bench.writer.bind_to_thread(&bench.signal).unwrap();
    let woken = (0..20).filter(|ticket| {
        bench.start(*ticket);
        bench.writer.flush().unwrap();
        let before = sleeps();
        std::thread::sleep(Duration::from_millis(20));
        let slept = sleeps() - before;
        bench.next().outcome.unwrap();
        bench.check(*ticket);
        slept > 1
    });
    // Otherwise nearly each write does it. A page fault may, too.
    assert!(woken.count() < 5);
}

/// Writes finish while others are taken, which is when a signal could be lost.
#[test]
#[ignore = "needs io_uring; see CONTRIBUTING.md"]
fn every_write_of_a_bound_thread_is_signalled() {
    let mut bench = bench();
    bench.start(0);
    assert!(bench.writer.bind_to_thread(&bench.signal).is_err());
    bench.next().outcome.unwrap();
    bench.writer.bind_to_thread(&bench.signal).unwrap();
    for _ in 0..5_000 {
        (0..2).for_each(|ticket| bench.start(ticket));
        bench.writer.flush().unwrap();
        while !bench.writer.is_idle() {
            assert!(is_signalled(&bench.signal, GUARD));
            bench.signal.acknowledge();
            while let Some(written) = bench.writer.take_written() {
                written.outcome.unwrap();
            }
        }
    }
    (0..2).for_each(|ticket| bench.check(ticket));
}

#[test]
fn a_write_takes_the_buffer_that_has_been_free_for_longest() {
    let mut bench = bench();
    for ticket in 0..6 {
        bench.start(ticket);
        assert!(bench.writer.under_way[ticket as usize % 2].is_some());
        bench.next().outcome.unwrap();
        bench.check(ticket);
    }
}
