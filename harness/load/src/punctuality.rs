//! How late the load process itself was: what a slow generator adds to a latency must not be blamed on the system.
//!
//! A beat of [`BEAT`] runs beside the clients on their one thread. When it comes later than it should, the thread did not
//! get round to it: it was stopped, it waited for a CPU, or it was busy with something else. Such a pause is the
//! generator's own, in either kind of loop: nothing was submitted in it and no reply was taken. In an open loop we also
//! know of each command how long after its intended start the loop first looked at it. What then waited because too much
//! was in flight is the system's, and not counted here.

use std::time::Duration;

use hdrhistogram::Histogram;
use rustix::time::{ClockId, clock_gettime};
use synod_records::generator::{Generator, Lateness};

use crate::schedule::Schedule;

pub const BEAT: Duration = Duration::from_millis(10);
/// A beat may be late by this much: it is what a busy but healthy loop shows on a shared core.
pub const PAUSE_NS_MIN: u64 = 20_000_000;
/// Of more than twice this many, the longest are kept.
const PAUSES_MAX: usize = 256;
/// Commands that became due since the last look are recorded in so many groups, each by its first.
const GROUPS_MAX: u64 = 8;
const LATENESS_NS_MAX: u64 = 3_600_000_000_000;

/// Watches from the start of the measured window to its end.
pub struct Punctuality {
    /// Nothing counts before and after the window.
    open: bool,
    last_beat_ns: u64,
    longest_ns: u64,
    pauses_ns: u64,
    pauses: Vec<(u64, u64)>,
    lateness: Histogram<u64>,
    began: Thread,
    generator: Option<Generator>,
}

impl Punctuality {
    pub fn new() -> anyhow::Result<Punctuality> {
        Ok(Punctuality {
            open: false,
            last_beat_ns: 0,
            longest_ns: 0,
            pauses_ns: 0,
            pauses: Vec::new(),
            lateness: Histogram::new_with_bounds(1_000, LATENESS_NS_MAX, 2)?,
            began: Thread::default(),
            generator: None,
        })
    }

    /// The window began `late_ns` ago. That is long if this process stood still across that moment.
    pub fn begin(&mut self, late_ns: u64) {
        self.open = true;
        self.last_beat_ns = monotonic_ns().saturating_sub(late_ns);
        self.began = Thread::now();
    }

    /// The loop ran.
    pub fn beat(&mut self) {
        self.beat_at(monotonic_ns());
    }

    fn beat_at(&mut self, now_ns: u64) {
        if !self.open {
            return;
        }
        let due_ns = self.last_beat_ns + BEAT.as_nanos() as u64;
        let late_ns = now_ns.saturating_sub(due_ns);
        self.longest_ns = self.longest_ns.max(late_ns);
        if late_ns >= PAUSE_NS_MIN {
            self.pauses_ns += late_ns;
            self.pauses.push((due_ns, now_ns));
            if self.pauses.len() > 2 * PAUSES_MAX {
                self.keep_longest();
            }
        }
        self.last_beat_ns = now_ns;
    }

    /// The loop of one client looked at its schedule at `now_ns`; `looked` is up to which command it had looked before.
    pub fn look(&mut self, schedule: &Schedule, looked: &mut u64, due: u64, now_ns: u64) {
        let fresh = due.saturating_sub(*looked);
        let groups = fresh.min(GROUPS_MAX);
        for group in 0..groups {
            let (from, to) = (fresh * group / groups, fresh * (group + 1) / groups);
            let intended_ns = schedule.intended_ns(*looked + from);
            if self.open {
                let late_ns = now_ns.saturating_sub(intended_ns).max(1);
                self.lateness.saturating_record_n(late_ns, to - from);
            }
        }
        *looked += fresh;
    }

    /// The window is over.
    pub fn end(&mut self) {
        self.beat();
        self.open = false;
        self.keep_longest();
        let spent = Thread::now();
        let window_ns = spent.at_ns.saturating_sub(self.began.at_ns).max(1) as f64;
        let share = |ns: u64| (ns as f64 / window_ns * 1e4).round() / 1e4;
        let waited = spent.waited_ns.zip(self.began.waited_ns);
        self.generator = Some(Generator {
            busy_share: share(spent.cpu_ns.saturating_sub(self.began.cpu_ns)),
            waited_share: waited.map(|(after, before)| share(after.saturating_sub(before))),
            longest_pause_ms: millis(self.longest_ns),
            pauses_ms: millis(self.pauses_ns),
            lateness_us: (!self.lateness.is_empty()).then(|| Lateness::of(&self.lateness)),
            pauses: self.pauses.clone(),
        });
    }

    /// Known after [`Punctuality::end`].
    pub fn generator(&self) -> Option<Generator> {
        self.generator.clone()
    }

    fn keep_longest(&mut self) {
        self.pauses
            .sort_unstable_by_key(|(begin, end)| std::cmp::Reverse(end - begin));
        self.pauses.truncate(PAUSES_MAX);
    }
}

/// What the kernel counts of the thread that asks.
#[derive(Clone, Copy, Default)]
struct Thread {
    at_ns: u64,
    cpu_ns: u64,
    /// On a run queue, without a CPU.
    waited_ns: Option<u64>,
}

impl Thread {
    fn now() -> Thread {
        let cpu = clock_gettime(ClockId::ThreadCPUTime);
        let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
        let waited = text.split_whitespace().nth(1);
        Thread {
            at_ns: monotonic_ns(),
            cpu_ns: cpu.tv_sec as u64 * 1_000_000_000 + cpu.tv_nsec as u64,
            waited_ns: waited.and_then(|waited| waited.parse().ok()),
        }
    }
}

fn millis(ns: u64) -> f64 {
    (ns as f64 / 1e4).round() / 1e2
}

pub fn monotonic_ns() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    #[test]
    fn a_late_beat_is_a_pause_and_what_is_outside_the_window_is_none() {
        let mut watch = Punctuality::new().unwrap();
        watch.beat_at(5_000 * MS);
        watch.open = true;
        watch.last_beat_ns = 6_000 * MS;
        for at in [6_010, 6_025, 6_044, 6_560, 6_570, 6_605] {
            watch.beat_at(at * MS);
        }
        assert_eq!(watch.longest_ns, 506 * MS);
        assert_eq!(
            watch.pauses,
            [(6_054 * MS, 6_560 * MS), (6_580 * MS, 6_605 * MS)]
        );
        assert_eq!(watch.pauses_ns, 531 * MS);
    }

    #[test]
    fn of_an_open_loop_each_command_is_late_by_its_own_time() {
        let schedule = Schedule::new(0, 1_000, 1, 0);
        let mut watch = Punctuality::new().unwrap();
        watch.open = true;
        let mut looked = 0;
        for ms in 0..1_000u64 {
            // The loop stands still for half a second.
            if (200..700).contains(&ms) {
                continue;
            }
            let now_ns = ms * MS + 300_000;
            watch.look(&schedule, &mut looked, schedule.due(now_ns), now_ns);
        }
        let lateness = Lateness::of(&watch.lateness);
        assert_eq!(watch.lateness.len(), 1_000);
        assert!(
            lateness.max > 495_000.0 && lateness.max < 505_000.0,
            "{lateness:?}"
        );
        assert!(lateness.p50 < 70_000.0, "{lateness:?}");
        assert!(lateness.p99 > 430_000.0, "{lateness:?}");
    }

    #[test]
    fn a_pause_across_the_start_of_the_window_is_seen() {
        let mut watch = Punctuality::new().unwrap();
        watch.begin(450 * MS);
        watch.end();
        assert!(watch.generator().unwrap().longest_pause_ms >= 440.0);
    }

    #[test]
    fn the_excuse_of_one_process_does_not_cover_a_pause_of_another() {
        let paused = |longest_pause_ms, pauses: &[(u64, u64)]| {
            let pauses = pauses.to_vec();
            Some(Generator {
                longest_pause_ms,
                pauses,
                ..Generator::default()
            })
        };
        let first = paused(401.0, &[(0, 401 * MS)]);
        let second = paused(400.0, &[(0, 400 * MS), (900 * MS, 1_200 * MS)]);
        let mut both = Generator::worst([first, second].into_iter()).unwrap();
        assert_eq!(both.without(&[(0, 400 * MS)]), 401.0);
        assert_eq!(both.longest_pause_ms, 300.0);
    }

    #[test]
    fn a_machine_that_stood_still_excuses_and_a_moment_of_another_does_not() {
        let generator = Generator {
            longest_pause_ms: 500.0,
            pauses_ms: 800.0,
            pauses: vec![(0, 500 * MS), (900 * MS, 1_200 * MS)],
            ..Generator::default()
        };
        let mut stood = generator.clone();
        assert_eq!(stood.without(&[(10 * MS, 490 * MS)]), 500.0);
        assert_eq!((stood.longest_pause_ms, stood.pauses_ms), (300.0, 300.0));
        let mut alone = generator.clone();
        assert_eq!(alone.without(&[(100 * MS, 130 * MS)]), 0.0);
        assert_eq!(alone, generator);
        let both = Generator::worst([Some(generator.clone()), Some(stood)].into_iter());
        assert_eq!(both.map(|worst| worst.longest_pause_ms), Some(500.0));
        assert_eq!(Generator::worst([Some(generator), None].into_iter()), None);
    }
}
