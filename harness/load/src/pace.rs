//! Wakes clients at the intended starts of an open loop, more finely than the runtime's own timers, which count
//! in milliseconds.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::task::{Poll, Waker};
use std::time::Instant;

use anyhow::Context;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use synod_process::counter_fd::CounterFd;
use tokio::sync::Notify;

/// Where commands come more often than this, those within it leave together, unless a reply wakes their client. That bounds the wake-ups, and with
/// them what the generator takes from the machine under test; the delay, up to half of this on average, is part of the
/// measured latency.
const QUANTUM_NS: u64 = 1_000_000;
/// From so many clients on, that holds for the commands of all of them together.
const CROWD_FROM: usize = 128;

/// When to wake up for a command that is due at `next_ns`. Frequent wake-ups fall on a common grid, so that the clients of a
/// process share them.
fn wake_ns(now_ns: u64, next_ns: u64) -> u64 {
    next_ns.max((now_ns / QUANTUM_NS + 1) * QUANTUM_NS)
}

/// One timer for all clients of a process. Times are in nanoseconds since the origin of the load.
pub struct Pacer {
    origin: Instant,
    /// By their time and their task.
    sleepers: RefCell<BTreeMap<(u64, usize), Waker>>,
    /// Told when there is a sleeper before all others.
    earlier: Notify,
    /// Nobody sleeps for a time up to this one.
    reached_ns: Cell<u64>,
}

impl Pacer {
    pub fn new(origin: Instant) -> Pacer {
        Pacer {
            origin,
            sleepers: RefCell::default(),
            earlier: Notify::new(),
            reached_ns: Cell::new(0),
        }
    }

    /// Sleeps from `now_ns` until the command at `next_ns` is to be submitted, or the load is over.
    pub async fn sleep(&self, now_ns: u64, next_ns: u64) {
        let at_ns = wake_ns(now_ns, next_ns);
        let sleep = std::future::poll_fn(|context| {
            if at_ns <= self.reached_ns.get() {
                return Poll::Ready(());
            }
            if self.first_ns().is_none_or(|first_ns| at_ns < first_ns) {
                self.earlier.notify_one();
            }
            // A task that a reply has interrupted finds its entry again.
            let (waker, mut sleepers) = (context.waker(), self.sleepers.borrow_mut());
            let entry = sleepers.entry((at_ns, waker.data().addr()));
            entry.or_insert_with(|| waker.clone());
            Poll::Pending
        });
        sleep.await;
    }

    /// Wakes the sleepers when their time has come. It only returns if the timer fails.
    pub async fn run(&self) -> anyhow::Result<Infallible> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags).context("no timer")?;
        let timer = CounterFd::new(timer).context("no timer")?;
        let now_ns = || self.origin.elapsed().as_nanos() as u64;
        loop {
            if let Some(next_ns) = self.reach(now_ns()) {
                set(&timer, next_ns.saturating_sub(now_ns()))?;
            }
            tokio::select! {
                counted = timer.counted() => counted.context("the timer is gone")?,
                () = self.earlier.notified() => {}
            }
        }
    }

    /// Ends all sleeps, now and from now on. The next command may be due in an hour.
    pub fn stop(&self) {
        self.reach(u64::MAX);
    }

    /// Wakes those whose time has come, and returns when to do so again.
    fn reach(&self, now_ns: u64) -> Option<u64> {
        self.reached_ns.set(self.reached_ns.get().max(now_ns));
        let mut sleepers = self.sleepers.borrow_mut();
        let is_crowded = sleepers.len() >= CROWD_FROM;
        loop {
            let first = sleepers.first_entry()?;
            match first.key().0 {
                at_ns if at_ns <= now_ns => first.remove().wake(),
                at_ns if is_crowded => return Some(wake_ns(now_ns, at_ns)),
                at_ns => return Some(at_ns),
            }
        }
    }

    fn first_ns(&self) -> Option<u64> {
        self.sleepers.borrow().keys().next().map(|(at, _)| *at)
    }
}

/// Lets the timer count once, after `nanos`.
fn set(timer: &CounterFd, nanos: u64) -> anyhow::Result<()> {
    let once = Itimerspec {
        it_interval: Timespec::default(),
        it_value: Timespec {
            tv_sec: (nanos / 1_000_000_000) as i64,
            // Zero would turn it off.
            tv_nsec: (nanos % 1_000_000_000).max(1) as i64,
        },
    };
    let set = timerfd_settime(timer.fd(), TimerfdTimerFlags::empty(), &once);
    set.map(drop).context("the timer cannot be set")
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    const HOUR_NS: u64 = 3_600_000_000_000;

    fn is_due(pacer: &Pacer, next_ns: u64) -> bool {
        let mut context = std::task::Context::from_waker(Waker::noop());
        pin!(pacer.sleep(0, next_ns)).poll(&mut context).is_ready()
    }

    #[test]
    fn rare_commands_leave_on_time_and_frequent_ones_together() {
        let later = 10 * QUANTUM_NS + 7;
        assert_eq!(wake_ns(5, later), later);
        assert_eq!(wake_ns(5, 6), QUANTUM_NS);
        assert_eq!(wake_ns(QUANTUM_NS, 3), 2 * QUANTUM_NS);
    }

    #[test]
    fn a_crowd_is_woken_together_and_nobody_early() {
        for (clients, next_ns) in [(4, QUANTUM_NS + 1), (CROWD_FROM, 2 * QUANTUM_NS)] {
            let pacer = Pacer::new(Instant::now());
            assert!((0..clients).all(|nth| !is_due(&pacer, QUANTUM_NS + nth as u64)));
            assert_eq!(pacer.reach(QUANTUM_NS), Some(next_ns));
            assert!(is_due(&pacer, QUANTUM_NS) && !is_due(&pacer, QUANTUM_NS + 1));
            assert_eq!(pacer.sleepers.borrow().len(), clients - 1);
        }
    }

    #[tokio::test]
    async fn a_long_sleep_holds_up_neither_a_short_one_nor_the_end() {
        let pacer = Pacer::new(Instant::now());
        let short = async {
            tokio::task::yield_now().await;
            pacer.sleep(0, 20 * QUANTUM_NS).await;
            pacer.stop();
        };
        tokio::select! {
            Err(error) = pacer.run() => panic!("{error}"),
            _ = async { tokio::join!(pacer.sleep(0, HOUR_NS), short) } => {}
        }
    }
}
