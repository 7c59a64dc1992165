//! The clock of a replica. It goes on while the machine sleeps, because a lease ends then too ([`synod_engine::paxos::lease`]).

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use synod_engine::ids::Time;

/// Shows the time since it was started.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started_ns: u64,
}

impl Clock {
    /// A clock that shows zero now.
    pub fn start() -> Clock {
        Clock {
            started_ns: since_boot_ns(),
        }
    }

    /// The time that it shows.
    pub fn now(&self) -> Time {
        Time(since_boot_ns() - self.started_ns)
    }

    /// When it will show this time, for whoever sleeps until then. While the machine sleeps, that moment is put off.
    pub fn instant_at(&self, time: Time) -> Instant {
        Instant::now() + Duration::from_nanos(time.since(self.now()))
    }
}

fn since_boot_ns() -> u64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_shows_how_much_time_has_passed() {
        let (before, clock) = (Instant::now(), Clock::start());
        let first = clock.now();
        std::thread::sleep(Duration::from_millis(5));
        let passed = clock.now().since(first);
        let at_most = before.elapsed();
        assert!(passed >= 5_000_000 && u128::from(passed) <= at_most.as_nanos());
        assert!(clock.instant_at(clock.now().plus(1_000_000_000)) > Instant::now());
        assert!(clock.instant_at(Time(0)) <= Instant::now());
    }
}
